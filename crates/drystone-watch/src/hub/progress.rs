//! Progress notifications: no event up to the given revision will follow.

use super::Hub;
use crate::index::Slot;
use crate::watcher::State;
use crate::{Response, ResponseKind, StreamId, WatchId};
use drystone_probe::{mark, mutant};
use std::time::Duration;

/// The shortest interval between two ticks of a stream (etcd's `v3rpc/watch.go`).
const INTERVAL_MIN: Duration = Duration::from_millis(100);

impl Hub {
    /// Handles a client's progress request for its stream. One response with [`WatchId::NONE`] is
    /// sent as soon as all of the stream's watchers are synced. The request is dropped if the
    /// stream has no watchers, has a watcher that starts in the future, or has a watcher ended by a
    /// compaction. Pending requests are answered together.
    pub fn request_progress(&mut self, stream: StreamId) {
        let Some(&slot) = self.stream_slots.get(&stream) else { return };
        let stream = &mut self.streams[slot];
        stream.progress_wanted = !stream.watchers.is_empty();
        self.answer_progress(slot);
    }

    /// Answers a pending progress request, if all conditions are met.
    pub(super) fn answer_progress(&mut self, stream_slot: Slot) {
        let stream = &mut self.streams[stream_slot];
        if !stream.progress_wanted {
            return;
        }
        if stream.watchers.is_empty() || stream.future > 0 || stream.compacted > 0 {
            stream.progress_wanted = false;
            return;
        }
        let early = stream.future == 0 && mutant!("watch.progress_ahead_of_events");
        if !(stream.complete() || early) {
            mark!("watch.progress_waits_for_history");
        }
        if !(stream.complete() || early) || stream.queue.is_full(&self.config) {
            return;
        }
        debug_assert!(
            early || stream.watchers.values().all(|it| self.watchers[*it].state == State::Synced),
            "progress comes after every event up to its revision"
        );
        mark!("watch.progress_on_request");
        stream.progress_wanted = false;
        let progress = Response::control(WatchId::NONE, self.revision, ResponseKind::Progress);
        self.push_control(stream_slot, progress);
    }

    /// Sends progress notifications that are due: to watchers that requested them, are synced, and
    /// received nothing since their stream's last tick. Takes time proportional to the number of
    /// streams that are due. `now` has the same origin as in [`Hub::open_stream`].
    pub fn tick(&mut self, now: Duration) {
        while let Some(&(at, id)) = self.ticks.first() {
            if at > now {
                break;
            }
            self.ticks.pop_first();
            let Some(&slot) = self.stream_slots.get(&id) else { continue };
            let stream = &mut self.streams[slot];
            // After a pause, missed ticks are skipped.
            stream.tick_at = now.max(at).saturating_add(stream.tick_interval);
            self.ticks.insert((stream.tick_at, id));
            self.tick_stream(slot);
        }
    }

    /// When [`Hub::tick`] next has something to do; `None` without streams.
    #[must_use]
    pub fn next_tick(&self) -> Option<Duration> {
        self.ticks.first().map(|(at, _)| *at)
    }

    fn tick_stream(&mut self, stream_slot: Slot) {
        let notified: Vec<Slot> = self.streams[stream_slot].notified.iter().copied().collect();
        for slot in notified {
            let watcher = &mut self.watchers[slot];
            let quiet = std::mem::replace(&mut watcher.quiet, true);
            let future = self.positions.future.contains(&(watcher.revision_min, slot));
            let future = future && !mutant!("watch.future_watcher_gets_progress");
            let current = watcher.state == State::Synced && !future;
            let stream = &self.streams[stream_slot];
            if !quiet || !current || stream.queue.is_full(&self.config) {
                continue;
            }
            debug_assert!(watcher.pending.events.is_empty(), "progress overtakes no event");
            mark!("watch.progress_when_idle");
            // Later events must not be merged into a response before the notification.
            if !mutant!("watch.progress_overtaken") {
                watcher.last_response = None;
            }
            let progress = Response::control(watcher.id, self.revision, ResponseKind::Progress);
            self.push_control(stream_slot, progress);
        }
    }

    pub(super) fn jittered_interval(&mut self) -> Duration {
        let interval = self.config.progress_interval.max(INTERVAL_MIN);
        let tenth = u64::try_from(interval.as_nanos() / 10).unwrap_or(u64::MAX);
        let jitter = self.random.next() % tenth.max(1);
        interval.saturating_add(Duration::from_nanos(jitter))
    }
}
