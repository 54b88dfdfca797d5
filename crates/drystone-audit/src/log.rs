//! The trail of a running member: the apply thread queues lines, and another thread writes them.
//!
//! A crash loses no line, because the store waits at [`Barrier::wait_for`] until the lines of a batch are
//! synced. So the store never survives with an entry whose lines are lost, and the restart applies that
//! entry again. If the trail's disk is full or hangs, the member goes on without waiting. Lines that do not
//! fit into the queue then, or that a crash takes, become a gap.

use crate::files::{Rotation, TrailFile};
use crate::line::{Heads, Line, MORE, TrailId};
use crate::position::{PositionFile, Saved};
use crate::trail::{Position, Sink, Trail, write_gap};
use drystone_api::activitypb::Authorship;
use drystone_backend::Barrier;
use drystone_machine::{AppliedEntry, Auditor};
use drystone_metrics::Gauge;
use drystone_types::{ClusterId, LogIndex};
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, UNIX_EPOCH};

/// Lines collect for this time, unless the store waits for them. It is also the pause after a failure.
const ROUND_PAUSE: Duration = Duration::from_secs(1);
/// The longest wait for the disk. A leader whose apply thread stands still for a second hands over.
const WAIT_MAX: Duration = Duration::from_millis(500);
/// The longest wait when the member stops.
const CLOSE_WAIT_MAX: Duration = Duration::from_secs(5);
/// The queue, and the lines that are being written, have at most so many bytes each.
const QUEUE_BYTES_MAX: usize = 8 << 20;
/// With so many bytes in the queue, a round begins at once.
const ROUND_BYTES: usize = 1 << 20;

/// The metrics of a trail.
#[derive(Clone, Debug)]
pub struct Gauges {
    /// 1 while it cannot be written.
    pub failing: Gauge,
    /// When it last got a gap, in seconds since 1970.
    pub gap_seconds: Gauge,
}

/// The member that a trail belongs to.
#[derive(Clone, Copy, Debug)]
pub struct Member<'a> {
    /// Its cluster.
    pub cluster: ClusterId,
    /// The file for the position, in its data directory.
    pub position_path: &'a Path,
    /// Whether its log may have other entries than before at the same indexes.
    pub has_new_history: bool,
    /// The last entry in its log.
    pub last_index: LogIndex,
    /// A random number, which names the trail if it is new.
    pub seed: u32,
}

/// An open trail.
#[derive(Debug)]
pub struct AuditLog {
    id: TrailId,
    path: PathBuf,
    trail: Mutex<Trail>,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    queue: Mutex<Queue>,
    /// Wakes the writer.
    has_work: Condvar,
    /// Wakes those who wait for the writer.
    progressed: Condvar,
    gauges: Gauges,
    /// When the trail last got a gap.
    gap_ms: AtomicU64,
}

#[derive(Debug, Default)]
struct Queue {
    lines: Vec<u8>,
    /// How far the trail goes with these lines.
    queued: Position,
    /// Whether the entries at the end of `queued` have no line.
    ends_without_line: bool,
    synced: Position,
    /// Whether the writer is to begin its next round now.
    is_urgent: bool,
    /// Whether the writer waits for the next entry, without a timeout.
    is_idle: bool,
    /// The last round has failed or takes too long, so nobody waits for the writer.
    is_failing: bool,
    is_closed: bool,
}

fn now_ms() -> u64 {
    u64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or_default()
}

/// The trail that a member goes on with: the saved one, or a new one.
fn resume(saved: Option<Saved>, last_line: &[u8], member: Member<'_>) -> Saved {
    let id = TrailId { cluster: member.cluster, trail: member.seed.max(1) };
    let new = Saved { id, position: Position::default(), gap_ms: 0 };
    let is_same = |saved: &Saved| saved.id.cluster == member.cluster && !member.has_new_history;
    let Some(saved) = saved.filter(is_same) else { return new };
    let Some(line) = Line::parse(last_line, saved.id) else { return saved };
    // The data directory was put back from a copy, so other entries may get the indexes of these lines.
    if LogIndex(line.index) > member.last_index.max(saved.position.index) {
        tracing::warn!(
            trail_index = line.index,
            log_index = member.last_index.0,
            "the audit trail has entries that the data directory lacks; a new trail begins"
        );
        return new;
    }
    Saved { position: saved.position.max(Position::after(&line)), ..saved }
}

impl AuditLog {
    /// Continues the trail of a member, or begins one, and starts the thread that writes it.
    ///
    /// # Errors
    /// Those of the two files.
    pub fn open(
        file: TrailFile,
        rotation: Rotation,
        member: Member<'_>,
        gauges: Gauges,
    ) -> io::Result<Self> {
        let position_file = PositionFile::open(member.position_path)?;
        let last_line = file.repair_end()?;
        let saved = resume(position_file.read(), &last_line, member);
        let Saved { id, position, gap_ms } = saved;
        gauges.gap_seconds.set(Duration::from_millis(gap_ms).as_secs_f64());
        position_file.write(saved)?;
        position_file.sync()?;

        let queue = Mutex::new(Queue { queued: position, synced: position, ..Queue::default() });
        let shared = Arc::new(Shared {
            queue,
            has_work: Condvar::new(),
            progressed: Condvar::new(),
            gauges,
            gap_ms: AtomicU64::new(gap_ms),
        });

        let path = file.path.clone();
        let writer = Writer {
            shared: shared.clone(),
            id,
            file,
            position_file,
            rotation,
            lines: Vec::new(),
            written_bytes: 0,
            target: position,
            needs_synced_position: false,
            has_failed_sync: false,
        };
        std::thread::Builder::new().name("audit".to_owned()).spawn(move || writer.run())?;
        Ok(Self { id, path, trail: Mutex::new(Trail::new(id, position)), shared })
    }

    /// Who made these revisions, as far as the trail's files have them. Blocks.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn authors(&self, revisions: BTreeSet<i64>) -> io::Result<Vec<Authorship>> {
        self.sync(WAIT_MAX);
        crate::search::authors(&self.path, self.id, revisions)
    }

    /// Writes the queued lines, and ends the thread. Blocks.
    pub fn close(&self) {
        // A disk that has failed gets one more try.
        self.shared.queue.lock().is_failing = false;
        self.sync(CLOSE_WAIT_MAX);
        self.shared.queue.lock().is_closed = true;
        self.shared.has_work.notify_one();
    }

    fn sync(&self, limit: Duration) {
        let mut queue = self.shared.queue.lock();
        let index = queue.queued.index;
        self.shared.wait_until(&mut queue, limit, |queue| queue.synced.index >= index);
    }

    fn advance(&self, step: impl FnOnce(&mut Trail, &mut QueueSink<'_>)) {
        let mut trail = self.trail.lock();
        let mut sink =
            QueueSink { shared: &self.shared, queue: self.shared.queue.lock(), has_added: false };
        step(&mut trail, &mut sink);
        let QueueSink { mut queue, has_added, .. } = sink;
        if trail.position() > queue.queued {
            queue.queued = trail.position();
            queue.ends_without_line = !has_added;
        }
        if std::mem::take(&mut queue.is_idle) {
            self.shared.has_work.notify_one();
        }
    }
}

impl Auditor for AuditLog {
    fn resumed(&self, index: LogIndex, revision: i64) {
        self.advance(|trail, sink| _ = trail.resume(index, revision, sink));
    }

    fn applied(&self, applied: &AppliedEntry<'_>) {
        self.advance(|trail, sink| trail.record(applied, sink));
    }
}

impl Barrier for AuditLog {
    fn wait_for(&self, index: LogIndex) {
        let mut queue = self.shared.queue.lock();
        // Entries beyond that are part of a gap.
        let index = index.min(queue.queued.index);
        self.shared.wait_until(&mut queue, WAIT_MAX, |queue| queue.synced.index >= index);
    }
}

impl Shared {
    /// Hurries the writer until `is_done`. False if it fails or takes too long.
    fn wait_until(
        &self,
        queue: &mut MutexGuard<'_, Queue>,
        limit: Duration,
        is_done: impl Fn(&Queue) -> bool,
    ) -> bool {
        let deadline = Instant::now() + limit;
        while !is_done(queue) && !queue.is_failing && !queue.is_closed {
            queue.is_urgent = true;
            self.has_work.notify_one();
            if self.progressed.wait_until(queue, deadline).timed_out() && !is_done(queue) {
                self.fail(queue, &io::Error::other("the disk does not answer in time"));
            }
        }
        is_done(queue)
    }

    fn fail(&self, queue: &mut Queue, error: &io::Error) {
        if !std::mem::replace(&mut queue.is_failing, true) {
            tracing::warn!(%error, "cannot write the audit trail; its lines wait in memory while there is room");
            self.gauges.failing.set(1.0);
        }
    }

    fn note_gap(&self, from: Position, to: Position) {
        tracing::error!(
            first_index = from.index.next().0,
            last_index = to.index.0,
            "the audit trail of this member lacks entries; take them from another member's trail, or from `drystone utl backup log`"
        );
        let time_ms = now_ms();
        self.gap_ms.store(time_ms, Ordering::Relaxed);
        self.gauges.gap_seconds.set(Duration::from_millis(time_ms).as_secs_f64());
    }
}

struct QueueSink<'a> {
    shared: &'a Shared,
    queue: MutexGuard<'a, Queue>,
    has_added: bool,
}

impl Sink for QueueSink<'_> {
    fn add(&mut self, line: &[u8]) -> bool {
        let has_room = |queue: &Queue| queue.lines.len() < QUEUE_BYTES_MAX;
        if !has_room(&self.queue) && !self.shared.wait_until(&mut self.queue, WAIT_MAX, has_room) {
            return false;
        }
        self.queue.lines.extend_from_slice(line);
        self.has_added = true;
        if self.queue.lines.len() >= ROUND_BYTES && !self.queue.is_urgent {
            self.queue.is_urgent = true;
            self.shared.has_work.notify_one();
        }
        true
    }

    fn now_ms(&mut self) -> u64 {
        now_ms()
    }

    fn gap(&mut self, from: Position, to: Position) {
        self.shared.note_gap(from, to);
    }
}

/// The thread that writes.
struct Writer {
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
}

impl Writer {
    fn run(mut self) {
        while self.await_round() {
            let written = self.write_round();
            let mut queue = self.shared.queue.lock();
            match written {
                Ok(()) => {
                    // The store has already been released for everything up to `synced`.
                    assert!(self.target.index >= queue.synced.index, "the trail never goes back");
                    queue.synced = self.target;
                    if std::mem::take(&mut queue.is_failing) {
                        tracing::info!("the audit trail is written again");
                    }
                    self.shared.gauges.failing.set(0.0);
                }
                Err(error) => self.shared.fail(&mut queue, &error),
            }
            self.shared.progressed.notify_all();
        }
    }

    /// Waits until a round is due, and takes its lines. False when the trail is closed.
    fn await_round(&mut self) -> bool {
        let mut queue = self.shared.queue.lock();
        while queue.queued == queue.synced
            && queue.lines.is_empty()
            && self.lines.is_empty()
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
            self.needs_synced_position = queue.ends_without_line;
            self.shared.progressed.notify_all();
        }
        !queue.is_closed
    }

    fn write_round(&mut self) -> io::Result<()> {
        if !self.lines.is_empty() {
            self.write_lines()?;
        }
        let is_between_entries = !self.lines.ends_with(MORE.as_bytes());
        self.lines.clear();
        self.lines.shrink_to(2 * ROUND_BYTES);
        self.written_bytes = 0;

        // The lines are synced, so the position cannot claim more than the file has.
        self.write_position(self.target)?;

        let bytes_max = self.rotation.file_bytes_max;
        let is_full =
            bytes_max > 0 && is_between_entries && self.file.file.metadata()?.len() >= bytes_max;
        // A new file has no last line either.
        if self.needs_synced_position || is_full {
            self.position_file.sync()?;
        }
        if is_full && let Err(error) = self.file.rotate(self.rotation.backups_max, now_ms()) {
            tracing::warn!(%error, "cannot rotate the audit trail");
        }
        Ok(())
    }

    fn write_lines(&mut self) -> io::Result<()> {
        if self.file.is_replaced()? {
            self.position_file.sync()?;
            self.file = TrailFile::open(&self.file.path)?;
            // The new file must not begin in the middle of a line.
            self.written_bytes = self.whole_bytes();
        }
        if self.has_failed_sync {
            // Until the disk works, each round would add the same gap line.
            self.file.file.sync_data()?;
        }

        while self.written_bytes < self.lines.len() {
            match self.file.file.write(&self.lines[self.written_bytes..]) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(bytes) => self.written_bytes += bytes,
                Err(error) => return self.keep_whole_lines().and(Err(error)),
            }
        }
        self.sync_lines()
    }

    fn write_position(&self, position: Position) -> io::Result<()> {
        assert!(!self.has_failed_sync, "a position covers only synced lines");
        let gap_ms = self.shared.gap_ms.load(Ordering::Relaxed);
        self.position_file.write(Saved { id: self.id, position, gap_ms })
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
            self.written_bytes = whole_bytes;
        }

        let mut lines = self.lines[..whole_bytes].split_inclusive(|byte| *byte == b'\n');
        let Some(last) = lines.next_back().and_then(|line| Line::parse(line, self.id)) else {
            return Ok(());
        };
        self.sync_lines()?;
        self.write_position(Position::after(&last))
    }

    fn sync_lines(&mut self) -> io::Result<()> {
        let synced = self.file.file.sync_data();
        self.has_failed_sync = synced.is_err();
        if synced.is_err() {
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
    use super::*;

    #[test]
    fn after_a_failed_write_the_file_has_whole_lines_and_the_position_has_them_too() {
        let id = TrailId { cluster: ClusterId(1), trail: 2 };
        let line = |index| format!("{{\"trail\":\"2\",\"index\":{index},\"revision\":5}}\n");
        let lines = [line(1), line(2), line(3)].concat().into_bytes();
        for written_bytes in 0..lines.len() {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join("audit.log");
            std::fs::write(&path, &lines[..written_bytes]).unwrap();
            let shared = Shared {
                queue: Mutex::default(),
                has_work: Condvar::new(),
                progressed: Condvar::new(),
                gauges: Gauges { failing: Gauge::noop(), gap_seconds: Gauge::noop() },
                gap_ms: AtomicU64::new(0),
            };
            let mut writer = Writer {
                shared: Arc::new(shared),
                id,
                file: TrailFile::open(&path).unwrap(),
                position_file: PositionFile::open(&dir.path().join("position")).unwrap(),
                rotation: Rotation::default(),
                lines: lines.clone(),
                written_bytes,
                target: Position::default(),
                needs_synced_position: false,
                has_failed_sync: false,
            };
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
