//! The trail of a running member: the apply thread queues lines, and another thread writes them.
//!
//! A crash loses no line, because each flush of the store waits at [`Barrier::wait`] until the lines are synced. So
//! the store never survives with an entry whose lines are lost, and the restart applies that entry again. Writes do not
//! wait for a flush. If the trail's disk is full, very slow or hung, flushes continue without it. Lines that do not
//! fit into the queue then, or that a crash takes, become a gap.

mod writer;

use crate::files::{Rotation, TrailFile};
use crate::line::{Line, TrailId};
use crate::position::{FileEnd, PositionFile, Saved};
use crate::search::Search;
use crate::trail::{Position, Sink, Trail};
use crate::truncation::{lost_after, position_after};
use drystone_api::activitypb::{AuditRequest, Authorship};
use drystone_backend::Barrier;
use drystone_machine::{AppliedEntry, Auditor};
use drystone_metrics::Gauge;
use drystone_types::{ClusterId, LogIndex};
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, UNIX_EPOCH};
use writer::Writer;

/// Lines collect for this time, unless somebody waits for them. It is also the pause after a failure.
const ROUND_PAUSE: Duration = Duration::from_secs(1);
/// A disk counts as failing while its rounds take longer.
const SLOW_ROUND: Duration = Duration::from_secs(1);
/// The longest wait for a sync: the rest of one round, and the next one.
const SYNC_WAIT_MAX: Duration = Duration::from_millis(2_500);
/// The longest wait of the apply thread for room in the queue. A leader that stands still for a second steps down.
const ROOM_WAIT_MAX: Duration = Duration::from_millis(500);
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
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    /// Locked before `queue`.
    trail: Mutex<Trail>,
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
    /// Set while the writer is in a round.
    round_began: Option<Instant>,
    is_closed: bool,
    /// The writer has released its files.
    has_ended: bool,
}

impl Queue {
    fn has_room(&self) -> bool {
        self.lines.len() < QUEUE_BYTES_MAX
    }
}

fn too_slow() -> io::Error {
    io::Error::other("the audit log's disk is too slow or not responding")
}

fn now_ms() -> u64 {
    u64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or_default()
}

/// The trail that a member goes on with: the saved one, or a new one.
fn resume(saved: Option<Saved>, last_line: &[u8], member: Member<'_>) -> Saved {
    let id = TrailId { cluster: member.cluster, trail: member.seed.max(1) };
    let new = Saved { id, position: Position::default(), gap_ms: 0, end: FileEnd::default() };
    let is_same = |saved: &Saved| saved.id.cluster == member.cluster && !member.has_new_history;
    let Some(saved) = saved.filter(is_same) else { return new };
    let Some(line) = Line::parse(last_line, saved.id) else { return saved };
    // The data directory was put back from a copy, so other entries may get the indexes of these lines.
    if LogIndex(line.index) > member.last_index.max(saved.position.index) {
        tracing::warn!(
            trail_index = line.index,
            log_index = member.last_index.0,
            "the audit log is ahead of the data directory, which may have been restored from a \
             copy; starting a new trail"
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
        let mut saved = resume(position_file.read(), &last_line, member);
        if let Some(copied) = lost_after(&file, saved)? {
            // The lost entries are applied again, or become a gap. Until then, `end` still shows the loss.
            saved.position = copied;
        } else {
            let index = position_after(&last_line, saved.id).unwrap_or_default().index;
            saved.end = FileEnd { inode: file.inode()?, bytes: file.len()?, index };
        }
        position_file.write(saved)?;
        position_file.sync()?;

        let shared = Arc::new(Shared::new(saved, gauges));
        if let Some(cause) = &file.read_only_cause {
            shared.fail(&mut shared.queue.lock(), cause);
        }

        let path = file.path.clone();
        let writer = Writer::new(shared.clone(), saved, file, position_file, rotation)?;
        let for_writer = shared.clone();
        std::thread::Builder::new().name("audit".to_owned()).spawn(move || {
            writer.run();
            for_writer.queue.lock().has_ended = true;
            for_writer.progressed.notify_all();
        })?;
        Ok(Self { id: saved.id, path, shared })
    }

    /// Who made these revisions, as far as the trail's files have them. Blocks.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn authors(&self, revisions: BTreeSet<i64>) -> io::Result<Vec<Authorship>> {
        self.sync(SYNC_WAIT_MAX);
        crate::authors::authors(&self.path, self.id, revisions)
    }

    /// Begins a search of all files, including those of earlier trails. Blocks.
    ///
    /// # Errors
    /// If a file cannot be opened.
    pub fn search(&self, request: &AuditRequest) -> io::Result<Search> {
        let is_behind = !self.sync(SYNC_WAIT_MAX);
        Search::open(&self.path, request, is_behind)
    }

    /// Writes the queued lines, and waits until the thread has released the files. Blocks, but gives up if the disk
    /// hangs.
    pub fn close(&self) {
        let deadline = Instant::now() + CLOSE_WAIT_MAX;
        let mut queue = self.shared.queue.lock();
        if queue.is_closed {
            return;
        }

        // A disk that has failed gets one more try.
        queue.is_failing = false;
        let index = queue.queued.index;
        self.shared.wait_until(&mut queue, CLOSE_WAIT_MAX, |queue| queue.synced.index >= index);

        queue.is_closed = true;
        self.shared.has_work.notify_one();
        self.shared.progressed.wait_while_until(&mut queue, |queue| !queue.has_ended, deadline);
    }

    fn sync(&self, limit: Duration) -> bool {
        let mut queue = self.shared.queue.lock();
        let index = queue.queued.index;
        self.shared.wait_until(&mut queue, limit, |queue| queue.synced.index >= index)
    }
}

impl Drop for AuditLog {
    fn drop(&mut self) {
        self.close();
    }
}

impl Auditor for AuditLog {
    fn resumed(&self, index: LogIndex, revision: i64) {
        self.shared.advance(&mut self.shared.trail.lock(), |trail, sink| {
            _ = trail.resume(index, revision, sink)
        });
    }

    fn applied(&self, applied: &AppliedEntry<'_>) {
        self.shared
            .advance(&mut self.shared.trail.lock(), |trail, sink| trail.record(applied, sink));
    }
}

impl Barrier for AuditLog {
    fn wait(&self) {
        self.sync(SYNC_WAIT_MAX);
    }
}

impl Shared {
    fn new(Saved { id, position, gap_ms, .. }: Saved, gauges: Gauges) -> Self {
        gauges.gap_seconds.set(Duration::from_millis(gap_ms).as_secs_f64());
        Self {
            trail: Mutex::new(Trail::new(id, position)),
            queue: Mutex::new(Queue { queued: position, synced: position, ..Queue::default() }),
            has_work: Condvar::new(),
            progressed: Condvar::new(),
            gauges,
            gap_ms: AtomicU64::new(gap_ms),
        }
    }

    fn advance(&self, trail: &mut Trail, step: impl FnOnce(&mut Trail, &mut QueueSink<'_>)) {
        let mut sink = QueueSink { shared: self, queue: self.queue.lock(), has_added: false };
        step(trail, &mut sink);

        let QueueSink { mut queue, has_added, .. } = sink;
        if trail.position() > queue.queued {
            queue.queued = trail.position();
            queue.ends_without_line = !has_added;
        }
        self.check_pace(&mut queue);
        if std::mem::take(&mut queue.is_idle) {
            self.has_work.notify_one();
        }
    }

    /// Queues the gap for lines that did not fit, so that it does not depend on another entry.
    fn report_dropped_lines(&self) {
        // The writer must not wait for the apply thread or for room, because both can be waiting for the writer.
        if let Some(mut trail) = self.trail.try_lock()
            && self.queue.lock().has_room()
        {
            self.advance(&mut trail, |trail, sink| trail.catch_up(sink));
        }
    }

    /// A writer whose disk hangs cannot report that itself.
    fn check_pace(&self, queue: &mut Queue) {
        if !queue.is_failing && queue.round_began.is_some_and(|began| began.elapsed() > SLOW_ROUND)
        {
            self.fail(queue, &too_slow());
        }
    }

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
                self.fail(queue, &too_slow());
            }
        }
        is_done(queue)
    }

    fn fail(&self, queue: &mut Queue, error: &io::Error) {
        if !std::mem::replace(&mut queue.is_failing, true) {
            tracing::warn!(%error, "cannot write the audit log; buffering entries in memory until the buffer is full");
            self.gauges.failing.set(1.0);
        }
    }

    fn note_gap(&self, from: Position, to: Position) {
        tracing::error!(
            first_index = from.index.next().0,
            last_index = to.index.0,
            "this member's audit log has a gap; get the missing entries from another member's \
             audit log, or from `drystone utl backup log`"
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
        if !self.queue.has_room()
            && !self.shared.wait_until(&mut self.queue, ROOM_WAIT_MAX, Queue::has_room)
        {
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
