//! The thread that takes lines from the queue, and writes and syncs them in rounds.

use super::{ROUND_BYTES, ROUND_PAUSE, SLOW_ROUND, Shared, now_ms};
use crate::files::{Rotation, TrailFile};
use crate::line::{Heads, MORE, TrailId};
use crate::position::{FileEnd, PositionFile, Saved};
use crate::trail::{Position, write_gap};
use crate::truncation::{WrittenLines, position_after};
use std::io::{self, Write as _};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

pub(super) struct Writer {
    shared: Arc<Shared>,
    id: TrailId,
    file: TrailFile,
    position_file: PositionFile,
    rotation: Rotation,
    /// The lines of this round. A round that fails keeps them, and goes on after the written bytes.
    lines: Vec<u8>,
    written_bytes: usize,
    /// How far the trail goes with them.
    target: Position,
    /// Whether only the position shows that the trail goes so far.
    needs_synced_position: bool,
    has_failed_sync: bool,
    /// The length that the file has unless another program has truncated it.
    file_bytes: u64,
    /// The file after the last synced line.
    end: FileEnd,
    written: WrittenLines,
}

impl Writer {
    pub(super) fn new(
        shared: Arc<Shared>,
        saved: Saved,
        file: TrailFile,
        position_file: PositionFile,
        rotation: Rotation,
    ) -> io::Result<Self> {
        let last_line = Position { index: saved.end.index, ..saved.position }.min(saved.position);
        Ok(Self {
            shared,
            id: saved.id,
            file_bytes: file.len()?,
            end: saved.end,
            file,
            position_file,
            rotation,
            lines: Vec::new(),
            written_bytes: 0,
            target: saved.position,
            needs_synced_position: false,
            has_failed_sync: false,
            written: WrittenLines::new(saved.id, last_line),
        })
    }

    pub(super) fn run(mut self) {
        while self.await_round() {
            let outcome = self.write_round();
            self.report(&outcome);
            if outcome.is_ok() {
                self.shared.report_dropped_lines();
            }
        }

        if let Err(error) = self.finish() {
            tracing::warn!(%error, "cannot check whether the audit log was truncated");
        }
    }

    /// The store is flushed when the member stops, so the next start could only report truncated lines as a gap.
    fn finish(&mut self) -> io::Result<()> {
        let length = self.file.len()?;
        if length >= self.file_bytes || !self.lines.is_empty() || self.has_failed_sync {
            return Ok(());
        }

        self.rewrite_lost_lines(length)?;
        let synced = self.shared.queue.lock().synced;
        self.write_position(synced)
    }

    fn report(&self, outcome: &io::Result<()>) {
        let mut queue = self.shared.queue.lock();
        let is_slow = queue.round_began.is_some_and(|began| began.elapsed() > SLOW_ROUND);
        match outcome {
            Ok(()) => {
                // The store has already been released for everything up to `synced`.
                assert!(self.target.index >= queue.synced.index, "the trail never goes back");
                queue.synced = self.target;

                if !is_slow && std::mem::take(&mut queue.is_failing) {
                    tracing::info!("resumed writing the audit log");
                }
                self.shared.gauges.failing.set(f64::from(u8::from(queue.is_failing)));
            }
            Err(error) => self.shared.fail(&mut queue, error),
        }

        self.shared.check_pace(&mut queue);
        queue.round_began = None;
        self.shared.progressed.notify_all();
    }

    /// Waits until a round is due, and takes its lines. False when the trail is closed.
    fn await_round(&mut self) -> bool {
        let mut queue = self.shared.queue.lock();
        while queue.queued == queue.synced
            && queue.lines.is_empty()
            && self.lines.is_empty()
            && self.written.is_empty()
            && !queue.is_failing
            && !queue.is_closed
        {
            queue.is_idle = true;
            self.shared.has_work.wait(&mut queue);
        }
        let deadline = Instant::now() + ROUND_PAUSE;
        while !queue.is_closed && (!queue.is_urgent || queue.is_failing) {
            if self.shared.has_work.wait_until(&mut queue, deadline).timed_out() {
                break;
            }
        }
        queue.is_urgent = false;
        if self.lines.is_empty() {
            std::mem::swap(&mut self.lines, &mut queue.lines);
            self.target = queue.queued;
            self.needs_synced_position |= std::mem::take(&mut queue.ends_without_line);
            self.shared.progressed.notify_all();
        }
        queue.round_began = Some(Instant::now());
        !queue.is_closed
    }

    fn write_round(&mut self) -> io::Result<()> {
        self.follow_rotation()?;
        // Only a sync shows whether a failing disk has recovered.
        if !self.lines.is_empty() || self.has_failed_sync || self.shared.queue.lock().is_failing {
            self.write_lines()?;
        }
        self.written.add(&self.lines);
        self.note_end(position_after(&self.lines, self.id))?;

        let is_between_entries = !self.lines.ends_with(MORE.as_bytes());
        self.lines.clear();
        self.lines.shrink_to(2 * ROUND_BYTES);
        self.written_bytes = 0;

        // The lines are synced, so the position cannot claim more than the file has.
        self.write_position(self.target)?;

        let bytes_max = self.rotation.file_bytes_max;
        let is_full = bytes_max > 0 && is_between_entries && self.file_bytes >= bytes_max;
        // A new file has no last line either.
        if self.needs_synced_position || is_full {
            self.position_file.sync()?;
            self.needs_synced_position = false;
        }
        if is_full {
            if let Err(error) = self.file.rotate(self.rotation.backups_max, now_ms()) {
                tracing::warn!(%error, "cannot rotate the audit log");
            }
            self.begin_file()?;
        }
        Ok(())
    }

    fn begin_file(&mut self) -> io::Result<()> {
        self.written = WrittenLines::new(self.id, Position::default());
        self.file_bytes = self.file.len()?;
        Ok(())
    }

    /// Continues after another program has moved or truncated the file, or after its disk was read-only.
    fn follow_rotation(&mut self) -> io::Result<()> {
        if self.file.read_only_cause.is_some() || self.file.is_replaced()? {
            // logrotate moves the file before it creates the next one, and must not find one of ours.
            if self.lines.is_empty() && self.file.read_only_cause.is_none() {
                return Ok(());
            }
            self.position_file.sync()?;
            self.file.reopen()?;
            // The new file must not begin in the middle of a line.
            self.written_bytes = self.whole_bytes();
            return self.begin_file();
        }

        let length = self.file.len()?;
        if length < self.file_bytes { self.rewrite_lost_lines(length) } else { Ok(()) }
    }

    /// The file has the `length` bytes that were written since its truncation.
    fn rewrite_lost_lines(&mut self, length: u64) -> io::Result<()> {
        self.position_file.sync()?;
        let lost = self.written.lost(&self.file.path);
        let mut text = Vec::new();
        if let Some((from, to)) = lost.gap {
            write_gap(&mut text, &mut Heads::new(self.id), now_ms(), from, to);
            self.shared.note_gap(from, to);
        }
        text.extend(lost.lines);

        // Those bytes are repeated too, so that the file ends with its newest line.
        self.file_bytes = if text.len() as u64 > length {
            let rewritten =
                self.file.file.write_all(&text).and_then(|()| self.file.file.sync_data());
            if rewritten.is_err() {
                return self.file.cut_to_whole_lines().and(rewritten);
            }
            length + text.len() as u64
        } else {
            length
        };

        self.written = WrittenLines::new(self.id, Position::default());
        self.written.add(&text);
        self.end.bytes = self.file_bytes;
        Ok(())
    }

    /// Call it with the position after the last line that was synced just now, if there is one.
    fn note_end(&mut self, last: Option<Position>) -> io::Result<()> {
        if let Some(Position { index, .. }) = last {
            self.end = FileEnd { inode: self.file.inode()?, bytes: self.file_bytes, index };
        }
        Ok(())
    }

    fn write_lines(&mut self) -> io::Result<()> {
        if self.has_failed_sync {
            // Until the disk works, each round would add the same gap line.
            self.file.file.sync_data()?;
        }

        while self.written_bytes < self.lines.len() {
            match self.file.file.write(&self.lines[self.written_bytes..]) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(bytes) => {
                    self.written_bytes += bytes;
                    self.file_bytes += bytes as u64;
                }
                Err(error) => return self.keep_whole_lines().and(Err(error)),
            }
        }
        self.sync_lines()
    }

    fn write_position(&self, position: Position) -> io::Result<()> {
        assert!(!self.has_failed_sync, "a position covers only synced lines");
        let gap_ms = self.shared.gap_ms.load(Ordering::Relaxed);
        self.position_file.write(Saved { id: self.id, position, gap_ms, end: self.end })
    }

    /// The written bytes up to the end of the last whole line.
    fn whole_bytes(&self) -> usize {
        let written = &self.lines[..self.written_bytes];
        written.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1)
    }

    /// After a failed write. To free space, an operator may empty the file or move it away. So it must not end
    /// within a line, and the position must show what it has.
    fn keep_whole_lines(&mut self) -> io::Result<()> {
        let whole_bytes = self.whole_bytes();
        if whole_bytes < self.written_bytes {
            self.file.cut_to_whole_lines()?;
            self.file_bytes = self.file.len()?;
            self.written_bytes = whole_bytes;
        }

        let Some(last) = position_after(&self.lines[..whole_bytes], self.id) else { return Ok(()) };
        self.sync_lines()?;
        self.note_end(Some(last))?;
        self.write_position(last)
    }

    fn sync_lines(&mut self) -> io::Result<()> {
        let synced = self.file.file.sync_data();
        self.has_failed_sync = synced.is_err();
        if synced.is_err() && !self.lines.is_empty() {
            self.replace_lines_by_gap();
        }
        synced
    }

    /// After a failed sync the kernel may have dropped the lines, or may still write them.
    fn replace_lines_by_gap(&mut self) {
        let from = self.shared.queue.lock().synced;
        self.lines.clear();
        self.written_bytes = 0;
        write_gap(&mut self.lines, &mut Heads::new(self.id), now_ms(), from, self.target);
        self.shared.note_gap(from, self.target);
    }
}

#[cfg(test)]
mod tests {
    use super::super::Gauges;
    use super::*;
    use drystone_metrics::Gauge;
    use drystone_types::ClusterId;

    #[test]
    fn after_a_failed_write_the_file_has_whole_lines_and_the_position_has_them_too() {
        let id = TrailId { cluster: ClusterId(1), trail: 2 };
        let line = |index| format!("{{\"trail\":\"2\",\"index\":{index},\"revision\":5}}\n");
        let lines = [line(1), line(2), line(3)].concat().into_bytes();
        for written_bytes in 0..lines.len() {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join("audit.log");
            std::fs::write(&path, &lines[..written_bytes]).unwrap();
            let saved =
                Saved { id, position: Position::default(), gap_ms: 0, end: FileEnd::default() };
            let gauges = Gauges { failing: Gauge::noop(), gap_seconds: Gauge::noop() };
            let mut writer = Writer::new(
                Arc::new(Shared::new(saved, gauges)),
                saved,
                TrailFile::open(&path).unwrap(),
                PositionFile::open(&dir.path().join("position")).unwrap(),
                Rotation::default(),
            )
            .unwrap();
            writer.lines = lines.clone();
            writer.written_bytes = written_bytes;
            writer.keep_whole_lines().unwrap();
            let whole = written_bytes / line(1).len();
            let saved = writer.position_file.read().map_or(0, |saved| saved.position.index.0);
            assert_eq!(saved, whole as u64);
            // As logrotate's `copytruncate`.
            let copied = std::fs::read(&path).unwrap();
            std::fs::write(&path, "").unwrap();
            writer.write_lines().unwrap();
            assert_eq!(copied, lines[..whole * line(1).len()]);
            assert_eq!([copied, std::fs::read(&path).unwrap()].concat(), lines);
        }
    }
}
