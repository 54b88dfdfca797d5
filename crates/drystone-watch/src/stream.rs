//! One stream: its watchers' ids and its queued responses.

use crate::index::Slot;
use crate::response::{events_bytes, fragments};
use crate::watcher::{Pending, State, Watcher};
use crate::{Config, QueueMeter, Response, ResponseKind, WatchId};
use bytes::Bytes;
use drystone_probe::{mark, mutant};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// Capacity for responses that an empty queue keeps.
const IDLE_RESPONSES_MAX: usize = 4;

/// Capacity of a response that a second event joins. More of them usually follow.
const JOINED_EVENTS: usize = 16;

/// A longer list of events is queued without spare capacity.
const SPARE_EVENTS_MAX: usize = 32;

/// Identifies an open stream; never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub(crate) u64);

#[derive(Debug)]
pub(crate) struct Stream {
    pub(crate) id: StreamId,
    pub(crate) watchers: BTreeMap<WatchId, Slot>,
    next_auto_id: i64,
    /// Watchers with history to catch up on.
    pub(crate) backlog: Backlog,
    /// Watchers that requested progress notifications.
    pub(crate) notified: BTreeSet<Slot>,
    /// Watchers that start in the future.
    pub(crate) future: usize,
    /// Watchers that compaction ended and the client has not cancelled.
    pub(crate) compacted: usize,
    /// The queue was full and has not been half emptied since: no events until then.
    pub(crate) stalled: bool,
    /// If it stalled for lack of memory, the most that one of its watchers could not queue.
    pub(crate) refused_bytes: usize,
    /// The caller was notified that there is output.
    pub(crate) announced: bool,
    /// The stream is in the list for the next [`Hub::ready_streams`](crate::Hub::ready_streams).
    pub(crate) listed: bool,
    /// A progress request waits until every watcher is synced.
    pub(crate) progress_wanted: bool,
    pub(crate) tick_interval: Duration,
    pub(crate) tick_at: Duration,
    pub(crate) queue: Queue,
    /// The share of its tenant.
    pub(crate) share: Option<Slot>,
}

impl Stream {
    pub(crate) fn new(id: StreamId, tick_interval: Duration, tick_at: Duration) -> Self {
        Self {
            id,
            watchers: BTreeMap::new(),
            next_auto_id: 0,
            backlog: Backlog::default(),
            notified: BTreeSet::new(),
            future: 0,
            compacted: 0,
            stalled: false,
            refused_bytes: 0,
            announced: false,
            listed: false,
            progress_wanted: false,
            tick_interval,
            tick_at,
            queue: Queue::default(),
            share: None,
        }
    }

    /// The next id from 0 on that is not in use.
    pub(crate) fn auto_id(&mut self) -> WatchId {
        while self.watchers.contains_key(&WatchId(self.next_auto_id)) {
            self.next_auto_id += 1;
        }
        self.next_auto_id += 1;
        WatchId(self.next_auto_id - 1)
    }

    /// True when all events up to the hub's revision are queued for every watcher.
    pub(crate) fn complete(&self) -> bool {
        self.backlog.is_empty() && self.future == 0 && self.compacted == 0
    }
}

/// A stream's unsynced watchers, each as (ticket, slot). Those that wait go in the order of their tickets.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    /// Those that may read history now.
    pub(crate) runnable: BTreeSet<(u64, Slot)>,
    pub(crate) waiting: BTreeSet<(u64, Slot)>,
    pub(crate) next_ticket: u64,
}

impl Backlog {
    pub(crate) fn is_empty(&self) -> bool {
        self.runnable.is_empty() && self.waiting.is_empty()
    }

    pub(crate) fn slots(&self) -> impl Iterator<Item = Slot> {
        self.runnable.iter().chain(&self.waiting).map(|(_, slot)| *slot)
    }
}

/// Queued responses, in the order in which they are to be sent. Each has a number, counted from the
/// stream's first.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    waiting: VecDeque<Waiting>,
    bytes: usize,
    /// The sum of [`Response::own_bytes`].
    own_bytes: usize,
    /// The number of the first queued response.
    first: u64,
    /// No events may be merged into a response before this number: they would overtake a progress
    /// notification.
    join_min: u64,
    pub(crate) meter: Option<Box<dyn QueueMeter>>,
}

#[derive(Debug)]
struct Waiting {
    response: Response,
    bytes: usize,
    revisions: usize,
}

impl Queue {
    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The response that has waited longest.
    pub(crate) fn oldest(&self) -> Option<&Response> {
        self.waiting.front().map(|waiting| &waiting.response)
    }

    /// True when no further events may be queued.
    pub(crate) fn is_full(&self, config: &Config) -> bool {
        self.len() >= config.queue_responses_max.max(1)
            || self.bytes >= config.queue_bytes_max.max(1)
    }

    /// True when a stalled stream may continue.
    pub(crate) fn has_room(&self, config: &Config) -> bool {
        // Waiting for half of the room lets the next read from history fill many responses instead of one.
        self.len() <= config.queue_responses_max / 2 && self.bytes <= config.queue_bytes_max / 2
    }

    /// Reports the queue's size, as it would be with events of this [`Pending::size`]. False if there is no memory for
    /// them. Unless they are then queued, the caller must report again.
    pub(crate) fn report(&mut self, [bytes, own]: [usize; 2], last: Option<&mut Bytes>) -> bool {
        let (bytes, own) = (self.bytes + bytes, self.own_bytes + own);
        self.meter.as_mut().is_none_or(|meter| meter.resize(bytes, own, last))
    }

    /// Queues a response without events.
    pub(crate) fn push_control(&mut self, response: Response, total: &mut usize) {
        let broadcast =
            response.kind == ResponseKind::Progress && response.watch_id == WatchId::NONE;
        self.push(response, 0, total);
        if broadcast && !mutant!("watch.progress_overtaken") {
            self.join_min = self.next_number();
        }
    }

    /// Queues a watcher's pending events, which have so many `bytes`, unless the queue is full: then they stay with
    /// the watcher. They are merged into its last response if that is still queued and stays small enough.
    pub(crate) fn offer(
        &mut self,
        config: &Config,
        total: &mut usize,
        watcher: &mut Watcher,
        header_revision: i64,
        bytes: usize,
    ) -> bool {
        debug_assert!(watcher.state != State::Compacted, "no event follows `canceled`");
        watcher.is_busy = watcher.pending.events.len() > 1;
        if let Some(last) = self.joinable(config, watcher, bytes) {
            mark!("watch.events_joined_a_response");
            let Pending { mut events, revisions, .. } = std::mem::take(&mut watcher.pending);
            let own_bytes = last.response.own_bytes();
            if last.response.events.len() == 1 {
                last.response.events.reserve(JOINED_EVENTS - 1);
            }
            last.response.events.append(&mut events);
            if events.capacity() == 1 {
                // The next event probably joins too, and then needs no allocation.
                watcher.pending.events = events;
            }
            last.response.header_revision = last.response.header_revision.max(header_revision);
            last.revisions += revisions;
            last.bytes += bytes;
            self.own_bytes += last.response.own_bytes() - own_bytes;
            self.bytes += bytes;
            *total += bytes;
            return true;
        }
        if self.is_full(config) {
            return false;
        }

        // Events are collected until they reach the limit, so only the last revision can exceed it.
        if bytes > config.response_bytes_max && watcher.pending.revisions > 1 {
            let (events, revisions) = watcher.pending.take_earlier();
            self.push_events(config, total, watcher, header_revision, events, revisions);
        }
        let Pending { events, revisions, .. } = std::mem::take(&mut watcher.pending);
        self.push_events(config, total, watcher, header_revision, events, revisions);
        true
    }

    fn push_events(
        &mut self,
        config: &Config,
        total: &mut usize,
        watcher: &mut Watcher,
        header_revision: i64,
        mut events: Vec<Bytes>,
        revisions: usize,
    ) {
        events.shrink_to(SPARE_EVENTS_MAX);
        let response = Response {
            watch_id: watcher.id,
            header_revision,
            kind: ResponseKind::Events,
            events,
            fragment: false,
        };
        debug_assert!(!response.events.is_empty(), "an empty response would read as progress");
        debug_assert!(
            revisions == 1 || events_bytes(&response.events) <= config.response_bytes_max,
            "only a single revision can exceed the size of a response"
        );

        let cut = watcher.wants.fragment
            && response.events.len() > 1
            && response.bytes() >= config.fragment_bytes;
        if cut {
            mark!("watch.response_cut");
            // Later events must not be merged into a fragment.
            watcher.last_response = None;
            self.push_fragments(config, response, total);
        } else {
            watcher.last_response = Some(self.next_number());
            self.push(response, revisions, total);
        }
    }

    fn joinable(
        &mut self,
        config: &Config,
        watcher: &Watcher,
        bytes: usize,
    ) -> Option<&mut Waiting> {
        let number = watcher.last_response.filter(|number| *number >= self.join_min)?;
        let bytes_max = match watcher.wants.fragment {
            true => config.response_bytes_max.min(config.fragment_bytes),
            false => config.response_bytes_max,
        };
        let room = self.bytes + bytes <= config.queue_bytes_max;
        let place = usize::try_from(number.checked_sub(self.first)?).ok()?;
        self.waiting.get_mut(place).filter(|last| {
            room && last.bytes + bytes < bytes_max
                && last.revisions + watcher.pending.revisions <= config.response_revisions_max
        })
    }

    fn push_fragments(&mut self, config: &Config, response: Response, total: &mut usize) {
        let mut pieces = fragments(response.events, config.fragment_bytes);
        if mutant!("watch.last_fragment_loses_an_event")
            && let Some(piece) = pieces.last_mut()
        {
            piece.pop();
        }
        let last = pieces.len() - 1;
        for (place, events) in pieces.into_iter().enumerate() {
            let fragment = place < last;
            let kind = ResponseKind::Events;
            let Response { watch_id, header_revision, .. } = response;
            let piece = Response { watch_id, header_revision, kind, events, fragment };
            self.push(piece, 0, total);
        }
    }

    fn push(&mut self, response: Response, revisions: usize, total: &mut usize) {
        let bytes = response.bytes();
        self.own_bytes += response.own_bytes();
        self.bytes += bytes;
        *total += bytes;
        self.waiting.push_back(Waiting { response, bytes, revisions });
    }

    /// Takes responses from the front: at least one if there is any, and as many as `bytes_max`
    /// allows.
    pub(crate) fn take(&mut self, bytes_max: usize, total: &mut usize) -> Vec<Response> {
        let mut taken = Vec::new();
        let mut bytes = 0;
        while let Some(next) = self.waiting.front() {
            if !taken.is_empty() && bytes + next.bytes > bytes_max {
                break;
            }
            bytes += next.bytes;
            self.own_bytes -= next.response.own_bytes();
            taken.extend(self.waiting.pop_front().map(|waiting| waiting.response));
            self.first += 1;
        }
        self.bytes -= bytes;
        *total -= bytes;
        if self.is_empty() {
            debug_assert_eq!(
                (self.bytes, self.own_bytes),
                (0, 0),
                "all that was counted is released"
            );
            // Free the memory of a burst, so that an idle stream does not keep it.
            self.waiting.shrink_to(IDLE_RESPONSES_MAX);
        }
        taken
    }

    fn next_number(&self) -> u64 {
        self.first + self.waiting.len() as u64
    }
}
