//! Finds who made a revision, by bisection: revisions never fall within a trail.

use crate::files::{LINE_BYTES_MAX, line_start};
use crate::line::{Line, TrailId};
use drystone_api::activitypb::Authorship;
use drystone_go::rotation::backups;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};
use std::path::Path;

/// Looks in the current file, and then in ever older ones.
pub(crate) fn authors(
    path: &Path,
    id: TrailId,
    mut wanted: BTreeSet<i64>,
) -> io::Result<Vec<Authorship>> {
    let rotated = backups(path, "")?.into_iter().map(|(_, path)| path);
    let mut found = Vec::new();
    for path in rotated.chain([path.to_owned()]).rev() {
        if wanted.is_empty() {
            break;
        }
        let file = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            file => file?,
        };
        // The last line may be in the middle of being written.
        let end = line_start(&file, file.metadata()?.len())?;
        let first_revision = line_at(&file, 0, id)?.0.map_or(0, |line| line.newest_revision());
        for revision in Vec::from_iter(wanted.range(first_revision..).copied()) {
            let line = first_line_from(&file, end, id, revision)?;
            if let Some(line) = line.filter(|line| line.revision == Some(revision)) {
                wanted.remove(&revision);
                let time_ms = line.time_ms();
                let Line { operation, user, address, .. } = line;
                found.push(Authorship { revision, time_ms, operation, user, address });
            }
        }
    }
    Ok(found)
}

/// The first line with that revision or a later one. Lines of other trails count as earlier.
fn first_line_from(
    file: &File,
    mut end: u64,
    id: TrailId,
    revision: i64,
) -> io::Result<Option<Line>> {
    let mut start = 0;
    let mut found = None;
    while start < end {
        let middle = line_start(file, start.midpoint(end))?;
        let (line, bytes) = line_at(file, middle, id)?;
        if line.as_ref().is_some_and(|line| line.newest_revision() >= revision) {
            (end, found) = (middle, line);
        } else {
            // A file that was cut meanwhile has no bytes here.
            start = (middle + bytes).max(start + 1);
        }
        if bytes == 0 {
            break;
        }
    }
    Ok(found)
}

/// The line that begins at an offset, and its length.
fn line_at(mut file: &File, offset: u64, id: TrailId) -> io::Result<(Option<Line>, u64)> {
    file.seek(SeekFrom::Start(offset))?;
    let mut text = Vec::new();
    BufReader::new(file.take(LINE_BYTES_MAX)).read_until(b'\n', &mut text)?;
    Ok((Line::parse(&text, id), text.len() as u64))
}
