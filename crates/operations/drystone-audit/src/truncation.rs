//! Makes up for logrotate's `copytruncate`, which loses the lines that are written between its copy and its truncation.
//!
//! The writer remembers its last lines. When the file shrinks, it writes those that the copy lacks once more. If the
//! member stops before it notices, the next start continues from the end of the copy.

use crate::files::TrailFile;
use crate::line::{Line, TrailId};
use crate::position::Saved;
use crate::segments::{Segment, rotated};
use crate::trail::Position;
use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

/// logrotate syncs its copy before it truncates, which can take a while.
const KEPT_AGE_MAX: Duration = Duration::from_secs(30);
const KEPT_BYTES_MAX: usize = 4 << 20;
/// A file that is so much older than the truncation is from an earlier rotation.
const COPY_AGE_MAX: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub(crate) struct WrittenLines {
    id: TrailId,
    /// The lines of each round, the oldest first.
    rounds: VecDeque<(Instant, Vec<u8>)>,
    bytes: usize,
    /// The last line that is no longer in `rounds`.
    forgotten: Position,
}

/// What a truncation has removed, and the copy does not have.
#[derive(Debug)]
pub(crate) struct Lost {
    /// The entries after the first position, up to the second, whose lines are no longer known.
    pub(crate) gap: Option<(Position, Position)>,
    pub(crate) lines: Vec<u8>,
}

fn split(lines: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    lines.split_inclusive(|byte| *byte == b'\n')
}

/// Unlike a whole [`Position`], this is ordered like the lines.
fn place(position: Position) -> (u64, u32) {
    (position.index.0, position.parts)
}

impl WrittenLines {
    /// For a file whose lines already go up to `forgotten`.
    pub(crate) fn new(id: TrailId, forgotten: Position) -> Self {
        Self { id, rounds: VecDeque::new(), bytes: 0, forgotten }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rounds.is_empty()
    }

    /// Forgets old lines, and adds new ones. Call it after a check for a truncation.
    pub(crate) fn add(&mut self, lines: &[u8]) {
        while let Some((time, oldest)) = self.rounds.front()
            && (self.bytes + lines.len() > KEPT_BYTES_MAX || time.elapsed() > KEPT_AGE_MAX)
        {
            self.bytes -= oldest.len();
            self.forgotten = position_after(oldest, self.id).unwrap_or(self.forgotten);
            self.rounds.pop_front();
        }

        if !lines.is_empty() {
            self.bytes += lines.len();
            self.rounds.push_back((Instant::now(), lines.to_vec()));
        }
    }

    /// Without a copy beside `path`, as with logrotate's `olddir`, all remembered lines count as lost. Duplicates are
    /// harmless.
    pub(crate) fn lost(&self, path: &Path) -> Lost {
        let copied = end_of_copy(path, self.id);
        let is_lost = |line: &&[u8]| position_after(line, self.id).map(place) > copied.map(place);
        let lines = self.rounds.iter().flat_map(|(_, lines)| split(lines)).filter(is_lost);
        Lost {
            gap: copied
                .filter(|it| place(*it) < place(self.forgotten))
                .map(|it| (it, self.forgotten)),
            lines: Vec::from_iter(lines).concat(),
        }
    }
}

/// The end of the copy, if the file was truncated after `saved` was written, and the copy lacks some of its lines.
pub(crate) fn lost_after(file: &TrailFile, saved: Saved) -> io::Result<Option<Position>> {
    if file.inode()? != saved.end.inode || file.len()? >= saved.end.bytes {
        return Ok(None);
    }
    Ok(end_of_copy(&file.path, saved.id).filter(|copied| copied.index < saved.end.index))
}

fn end_of_copy(path: &Path, id: TrailId) -> Option<Position> {
    let truncated = path.metadata().and_then(|it| it.modified()).ok()?;
    let files = rotated(path).ok()?.into_iter().filter(|it| !it.is_own && it.is_readable);
    let mut recent = files
        .take_while(|it| truncated.duration_since(it.modified).unwrap_or_default() < COPY_AGE_MAX);

    // A copy is empty if nothing was written since the rotation before it.
    recent.find_map(|file| position_after(&Segment::open(&file.path).ok()??.last_line().ok()?, id))
}

/// The position after the last of these lines.
pub(crate) fn position_after(lines: &[u8], id: TrailId) -> Option<Position> {
    Line::parse(split(lines).next_back()?, id).map(|line| Position::after(&line))
}
