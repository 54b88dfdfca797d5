//! Metrics of watch streams.

use drystone_metrics::{Counter, Gauge, Histogram, Registry, metric};
use drystone_watch::{Response, ResponseKind, Stats};
use std::time::Instant;

/// Handles of the hub and of its streams.
#[derive(Debug)]
pub struct WatchMetrics {
    streams: Gauge,
    watchers: Gauge,
    unsynced: Gauge,
    queued_bytes: Gauge,
    pending: Gauge,
    events: Counter,
    event_seconds: Histogram,
    per_event_seconds: Histogram,
    control_seconds: Histogram,
    progress_seconds: Histogram,
}

/// Counts responses that wait for a stream's task, until it has sent them or ended.
#[derive(Debug)]
pub struct PendingResponses {
    pending: Gauge,
    responses: f64,
}

impl Drop for PendingResponses {
    fn drop(&mut self) {
        self.pending.decrement(self.responses);
    }
}

/// The numbers of responses of each kind, and of their events.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sent {
    with_events: usize,
    progress: usize,
    control: usize,
    events: usize,
}

impl Sent {
    pub fn of(responses: &[Response]) -> Self {
        let mut sent = Self::default();
        for response in responses {
            sent.events += response.events.len();
            match response.kind {
                ResponseKind::Events => sent.with_events += 1,
                ResponseKind::Progress => sent.progress += 1,
                _ => sent.control += 1,
            }
        }
        sent
    }
}

impl WatchMetrics {
    pub(super) fn new(registry: &Registry) -> Self {
        let gauge = |name| registry.gauge(name, &[]);
        let histogram = |name| registry.histogram(name, &[]);
        Self {
            streams: gauge(metric!("etcd_debugging_mvcc_watch_stream_total")),
            watchers: gauge(metric!("etcd_debugging_mvcc_watcher_total")),
            unsynced: gauge(metric!("etcd_debugging_mvcc_slow_watcher_total")),
            queued_bytes: gauge(metric!("drystone_watch_queued_bytes")),
            pending: gauge(metric!("etcd_debugging_mvcc_pending_events_total")),
            events: registry.counter(metric!("etcd_debugging_mvcc_events_total"), &[]),
            event_seconds: histogram(metric!(
                "etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds"
            )),
            per_event_seconds: histogram(metric!(
                "etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds"
            )),
            control_seconds: histogram(metric!(
                "etcd_debugging_server_watch_send_loop_control_stream_duration_seconds"
            )),
            progress_seconds: histogram(metric!(
                "etcd_debugging_server_watch_send_loop_progress_duration_seconds"
            )),
        }
    }

    /// Updates the hub's statistics.
    #[expect(clippy::cast_precision_loss, reason = "a gauge is a float")]
    pub fn hub(&self, stats: Stats) {
        self.streams.set(stats.streams as f64);
        self.watchers.set(stats.watchers as f64);
        self.unsynced.set(stats.unsynced as f64);
        self.queued_bytes.set(stats.queued_bytes as f64);
    }

    /// Counts responses that the hub passes to a stream's task.
    pub fn held(&self, with_events: usize) -> PendingResponses {
        let responses = f64::from(u32::try_from(with_events).unwrap_or(u32::MAX));
        self.pending.increment(responses);
        PendingResponses { pending: self.pending.clone(), responses }
    }

    /// Records responses that were offered to the client's stream from `began` on and are sent now.
    /// The time is divided equally among them.
    pub fn sent(&self, sent: Sent, began: Instant) {
        let Sent { with_events, progress, control, events } = sent;
        let each = began.elapsed().as_secs_f64() / (with_events + progress + control).max(1) as f64;
        self.events.increment(events as u64);
        for (histogram, seconds, count) in [
            (&self.event_seconds, each, with_events),
            (
                &self.per_event_seconds,
                each * with_events as f64 / events.max(1) as f64,
                with_events,
            ),
            (&self.control_seconds, each, control),
            (&self.progress_seconds, each, progress),
        ] {
            if count > 0 {
                histogram.record_many(seconds, count);
            }
        }
    }
}
