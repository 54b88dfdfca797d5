//! The hub: streams, watchers, and the movement of events between them.

mod backlog;
mod catch_up;
mod lag;
mod meters;
mod progress;
mod publish;
#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;
mod turns;

pub use lag::Lag;

use crate::encode::Encoder;
use crate::index::{Index, Slot};
use crate::random::Random;
use crate::response::reason;
use crate::share::Shares;
use crate::stream::Stream;
use crate::watcher::{Pending, State, Watcher};
use crate::{Config, Create, Response, ResponseKind, StreamId, WatchId};
use backlog::Positions;
use drystone_probe::{mark, mutant};
use drystone_types::KeyRange;
use slab::Slab;
use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// Counts for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Open streams.
    pub streams: usize,
    /// Watchers, including those ended by a compaction that the client has not canceled yet.
    pub watchers: usize,
    /// Watchers with history to catch up on.
    pub unsynced: usize,
    /// Bytes queued on all streams; shared bytes count once per stream.
    pub queued_bytes: usize,
}

#[expect(clippy::disallowed_types, reason = "never iterated, so its order has no effect")]
type StreamSlots = std::collections::HashMap<StreamId, Slot>;

/// Dispatches events to watchers. See the crate's documentation.
#[derive(Debug)]
pub struct Hub {
    config: Config,
    revision: i64,
    compacted: i64,
    /// The first revision without published events since [`Hub::cancel_cut_off`] was last called.
    skipped_from: Option<i64>,
    /// See [`Hub::take_cut_off`].
    cut_off: BTreeSet<StreamId>,
    streams: Slab<Stream>,
    stream_slots: StreamSlots,
    next_stream: u64,
    watchers: Slab<Watcher>,
    /// The synced watchers, except those with a share that start in the future.
    index: Index,
    positions: Positions,
    ready: Vec<StreamId>,
    queued_bytes: usize,
    ticks: BTreeSet<(Duration, StreamId)>,
    random: Random,
    encoder: Encoder,
    /// Watchers with pending live events, and the first revision of those.
    touched: Vec<(Slot, i64)>,
    /// Position of the sweep through history.
    sweep_at: (i64, Slot),
    /// Revisions of which unsynced watchers need so many that all keys are read, once for all of them.
    dense: std::ops::Range<i64>,
    sweep_next: bool,
    shares: Shares,
    /// The time for the rates of shares.
    now: Duration,
    /// Stalled streams that have nothing to drain, and when they are tried again.
    starved: VecDeque<StreamId>,
    retry_at: Duration,
}

impl Hub {
    /// A hub without streams over a store with the current revision `revision` and the compacted
    /// revision `compacted` (-1: never). `seed` determines the jitter of progress notifications and
    /// the shape of the index, and nothing else that is visible.
    #[must_use]
    pub fn new(config: Config, seed: u64, revision: i64, compacted: i64) -> Self {
        let mut random = Random(seed);
        let index_seed = random.next();
        Self {
            config,
            revision,
            compacted,
            skipped_from: None,
            cut_off: BTreeSet::new(),
            streams: Slab::new(),
            stream_slots: StreamSlots::new(),
            next_stream: 0,
            watchers: Slab::new(),
            index: Index::new(Random(index_seed)),
            positions: Positions::new(Random(index_seed)),
            ready: Vec::new(),
            queued_bytes: 0,
            ticks: BTreeSet::new(),
            random,
            encoder: Encoder::default(),
            touched: Vec::new(),
            sweep_at: (0, 0),
            dense: 0..0,
            sweep_next: false,
            shares: Shares::default(),
            now: Duration::ZERO,
            starved: VecDeque::new(),
            retry_at: Duration::ZERO,
        }
    }

    /// The newest revision that was published.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// The newest compaction that was reported to the hub; -1 for none.
    #[must_use]
    pub fn compacted_revision(&self) -> i64 {
        self.compacted
    }

    /// The current counts.
    #[must_use]
    pub fn stats(&self) -> Stats {
        Stats {
            streams: self.streams.len(),
            watchers: self.watchers.len(),
            unsynced: self.positions.unsynced.len(),
            queued_bytes: self.queued_bytes,
        }
    }

    /// How many watchers a stream has.
    #[doc(hidden)]
    #[must_use]
    pub fn watchers_of(&self, stream: StreamId) -> usize {
        self.stream_slots.get(&stream).map_or(0, |slot| self.streams[*slot].watchers.len())
    }

    /// Opens a stream. The interval of its progress notifications starts at `now`.
    pub fn open_stream(&mut self, now: Duration) -> StreamId {
        let id = StreamId(self.next_stream);
        self.next_stream += 1;
        let interval = self.jittered_interval();
        let tick_at = now.saturating_add(interval);
        let slot = self.streams.insert(Stream::new(id, interval, tick_at));
        self.stream_slots.insert(id, slot);
        self.ticks.insert((tick_at, id));
        id
    }

    /// Closes a stream with its watchers and drops its queue. Nothing happens when it is closed
    /// already.
    pub fn close_stream(&mut self, stream: StreamId) {
        let Some(slot) = self.stream_slots.remove(&stream) else { return };
        let watchers: Vec<Slot> = self.streams[slot].watchers.values().copied().collect();
        for watcher in watchers {
            self.remove_watcher(watcher);
        }
        self.leave_share(slot);
        let stream = self.streams.remove(slot);
        self.queued_bytes -= stream.queue.bytes();
        self.ticks.remove(&(stream.tick_at, stream.id));
    }

    /// True while the stream is open and further requests may be passed on. The caller stops
    /// reading requests from a client that does not read responses, which keeps the queue bounded.
    #[must_use]
    pub fn accepts(&self, stream: StreamId) -> bool {
        self.stream_slots
            .get(&stream)
            .is_some_and(|slot| !self.streams[*slot].queue.is_full(&self.config))
    }

    /// Creates a watcher and queues one response: created (with its ID) or refused. As in etcd, a
    /// watcher that starts before the compacted revision is created and immediately canceled.
    /// Returns the ID if the watcher now exists, even if it was canceled by compaction.
    pub fn create(&mut self, stream: StreamId, create: Create) -> Option<WatchId> {
        let slot = *self.stream_slots.get(&stream)?;
        let refusal = if create.start_revision < 0 {
            Some(reason::NEGATIVE_START)
        } else if create.range.is_empty() {
            Some(reason::EMPTY_RANGE)
        } else if create.watch_id != WatchId::AUTO
            && self.streams[slot].watchers.contains_key(&create.watch_id)
        {
            Some(reason::DUPLICATE_ID)
        } else {
            None
        };
        if let Some(reason) = refusal {
            self.refuse(stream, reason);
            return None;
        }
        Some(self.admit(slot, create))
    }

    /// Cancels each watcher of a stream for whose start revision `compacted` returns a compaction revision.
    #[doc(hidden)]
    pub fn cancel_as_compacted(
        &mut self,
        stream: StreamId,
        compacted: impl Fn(i64) -> Option<i64>,
    ) {
        let Some(&stream_slot) = self.stream_slots.get(&stream) else { return };
        for slot in Vec::from_iter(self.streams[stream_slot].watchers.values().copied()) {
            let watcher = &self.watchers[slot];
            if watcher.state != State::Compacted
                && let Some(revision) = compacted(watcher.wants.start_revision)
            {
                self.end_by_compaction(slot, revision);
            }
        }
    }

    /// Queues the response to a create request that the caller refuses (a missing permission, an
    /// invalid token), in order with the other responses.
    pub fn refuse(&mut self, stream: StreamId, reason: impl Into<Cow<'static, str>>) {
        let Some(&slot) = self.stream_slots.get(&stream) else { return };
        let kind = ResponseKind::Refused { reason: reason.into() };
        self.push_control(slot, Response::control(WatchId::NONE, self.revision, kind));
    }

    fn admit(&mut self, stream_slot: Slot, create: Create) -> WatchId {
        let stream = &mut self.streams[stream_slot];
        let id = match create.watch_id {
            WatchId::AUTO => stream.auto_id(),
            given => given,
        };
        let share = stream.share;
        let start = create.start_revision;
        let late = i64::from(start > 0 && mutant!("watch.start_off_by_one"));
        let start = start + late;
        let past = start != 0 && start <= self.revision;
        let notify = create.progress_notify;
        let floor = create.floor.max(self.compacted);
        let slot = self.watchers.insert(Watcher {
            stream: stream_slot,
            id,
            wants: Create { floor, ..create },
            state: State::Synced,
            revision_min: if past { start } else { start.max(self.revision + 1) },
            quiet: true,
            last_response: None,
            is_busy: false,
            catching_up: false,
            pending: Pending::default(),
            share,
            free_revision: 0,
            is_indexed: false,
            ticket: 0,
        });
        let stream = &mut self.streams[stream_slot];
        stream.watchers.insert(id, slot);
        if notify {
            stream.notified.insert(slot);
        }
        let is_indexed = !past && (share.is_none() || start == 0);
        self.watchers[slot].set_indexed(&mut self.index, slot, is_indexed);
        let created = Response::control(id, self.revision, ResponseKind::Created);
        self.push_control(stream_slot, created);
        if past && start < floor {
            mark!("watch.start_was_compacted");
            self.end_by_compaction(slot, floor);
        } else if past {
            self.set_unsynced(slot, start);
        } else if start > self.revision {
            mark!("watch.starts_in_the_future");
            self.positions.future.insert((start, slot));
            self.streams[stream_slot].future += 1;
        }
        id
    }

    /// Cancels a watcher and queues the response; responses that are queued for it already are
    /// still sent. An unknown watcher gets no response. Returns whether the watcher existed.
    pub fn cancel(&mut self, stream: StreamId, watch_id: WatchId) -> bool {
        let Some(&stream_slot) = self.stream_slots.get(&stream) else { return false };
        let Some(&slot) = self.streams[stream_slot].watchers.get(&watch_id) else {
            return false;
        };
        self.remove_watcher(slot);
        let kind = ResponseKind::Canceled { compact_revision: 0 };
        self.push_control(stream_slot, Response::control(watch_id, self.revision, kind));
        self.answer_progress(stream_slot);
        true
    }

    /// Removes the watchers of a stream whose keys its client may no longer read, and queues a
    /// response for each, also for those that compaction ended. Responses that are queued already
    /// are still sent. Returns how many were removed.
    pub fn revoke(
        &mut self,
        stream: StreamId,
        reason: &str,
        mut lost: impl FnMut(&KeyRange) -> bool,
    ) -> usize {
        let Some(&stream_slot) = self.stream_slots.get(&stream) else { return 0 };
        let watchers = self.streams[stream_slot].watchers.iter().map(|(id, slot)| (*id, *slot));
        let ended: Vec<(WatchId, Slot)> =
            watchers.filter(|(_, slot)| lost(&self.watchers[*slot].wants.range)).collect();
        for (watch_id, slot) in &ended {
            self.remove_watcher(*slot);
            let kind = ResponseKind::Revoked { reason: reason.to_owned().into() };
            self.push_control(stream_slot, Response::control(*watch_id, self.revision, kind));
        }
        self.answer_progress(stream_slot);
        ended.len()
    }

    /// The store compacted all revisions before `revision`: watchers that still need some of them
    /// are cancelled. An older revision than the last reported one is ignored.
    pub fn compacted(&mut self, revision: i64) {
        if revision <= self.compacted {
            return;
        }
        self.compacted = revision;
        while let Some(&(next, slot)) = self.positions.unsynced.first() {
            if next >= revision {
                break;
            }
            if mutant!("watch.compaction_skips_history") {
                self.set_unsynced(slot, revision);
                continue;
            }
            mark!("watch.compaction_passed_a_watcher");
            self.end_by_compaction(slot, revision);
        }
    }

    /// Takes queued responses of a stream, in order: at least one response if there is any, and as
    /// many as `bytes_max` allows. The freed space lets the stream's watchers continue: see
    /// [`Hub::wants_catch_up`]. [`Hub::ready_streams`] returns a stream again only after it has
    /// been emptied.
    pub fn drain(&mut self, stream: StreamId, bytes_max: usize) -> Vec<Response> {
        let Some(&slot) = self.stream_slots.get(&stream) else { return Vec::new() };
        let taken = self.streams[slot].queue.take(bytes_max, &mut self.queued_bytes);
        let stream = &mut self.streams[slot];
        if stream.queue.is_empty() {
            // The next response makes the stream ready again, unless it is in the list already.
            stream.announced = stream.listed;
        }
        let was_full = stream.stalled && stream.refused_bytes == 0;
        if was_full && stream.queue.has_room(&self.config) {
            self.unstall(slot);
        }
        self.answer_progress(slot);
        taken
    }

    /// True when the stream has queued responses.
    #[must_use]
    pub fn has_output(&self, stream: StreamId) -> bool {
        let slot = self.stream_slots.get(&stream);
        slot.is_some_and(|slot| !self.streams[*slot].queue.is_empty())
    }

    /// The streams to wake: those whose queue went from empty to non-empty since the last call, in
    /// that order.
    pub fn ready_streams(&mut self) -> Vec<StreamId> {
        let mut ready = std::mem::take(&mut self.ready);
        ready.retain(|id| {
            let Some(slot) = self.stream_slots.get(id) else { return false };
            let stream = &mut self.streams[*slot];
            stream.listed = false;
            stream.announced = !stream.queue.is_empty();
            stream.announced
        });
        ready
    }

    fn push_control(&mut self, stream_slot: Slot, response: Response) {
        let stream = &mut self.streams[stream_slot];
        stream.queue.push_control(response, &mut self.queued_bytes);
        self.announce(stream_slot);
    }

    fn announce(&mut self, stream_slot: Slot) {
        let stream = &mut self.streams[stream_slot];
        if !stream.announced {
            (stream.announced, stream.listed) = (true, true);
            self.ready.push(stream.id);
        }
    }

    fn remove_watcher(&mut self, slot: Slot) {
        self.leave_position(slot);
        let mut watcher = self.watchers.remove(slot);
        watcher.set_indexed(&mut self.index, slot, false);
        let stream = &mut self.streams[watcher.stream];
        stream.watchers.remove(&watcher.id);
        stream.notified.remove(&slot);
        if watcher.state == State::Compacted {
            stream.compacted -= 1;
        }
    }

    /// Everything before `next` is queued for the watcher.
    fn advance(&mut self, slot: Slot, next: i64) {
        if next <= self.revision {
            self.set_unsynced(slot, next);
            return;
        }
        self.leave_position(slot);
        let watcher = &mut self.watchers[slot];
        watcher.state = State::Synced;
        if !mutant!("watch.resynced_watcher_not_indexed") {
            watcher.set_indexed(&mut self.index, slot, true);
        }
        let stream = watcher.stream;
        self.answer_progress(stream);
    }

    fn end_by_compaction(&mut self, slot: Slot, compact_revision: i64) {
        self.leave_position(slot);
        let watcher = &mut self.watchers[slot];
        watcher.state = State::Compacted;
        let stream = watcher.stream;
        let id = watcher.id;
        watcher.set_indexed(&mut self.index, slot, false);
        self.streams[stream].compacted += 1;
        self.streams[stream].notified.remove(&slot);
        let kind = ResponseKind::Canceled { compact_revision };
        self.push_control(stream, Response::control(id, 0, kind));
    }

    /// Moves a watcher's pending events to its stream's queue. False when there is no room; the
    /// events are dropped then, and the stream stalls.
    fn hand_over(&mut self, slot: Slot, header_revision: i64) -> bool {
        let watcher = &mut self.watchers[slot];
        let stream_slot = watcher.stream;
        let stream = &mut self.streams[stream_slot];
        let size @ [bytes, own] = watcher.pending.size();
        if !stream.stalled && !stream.queue.report(size, watcher.pending.events.last_mut()) {
            self.starved.push_back(stream.id);
            stream.refused_bytes = bytes + own;
        }

        let (config, total) = (&self.config, &mut self.queued_bytes);
        let taken = !stream.stalled
            && stream.refused_bytes == 0
            && stream.queue.offer(config, total, watcher, header_revision, bytes);
        if taken {
            watcher.quiet = false;
            self.announce(stream_slot);
        } else {
            if stream.refused_bytes > 0 {
                stream.refused_bytes = stream.refused_bytes.max(bytes + own);
            }
            stream.queue.report([0; 2], None);
            watcher.pending = Pending::default();
            self.stall(stream_slot);
        }
        taken
    }
}
