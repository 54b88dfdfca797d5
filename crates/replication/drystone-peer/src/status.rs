//! The status of a peer.

use crate::PeerUrl;
use drystone_api::adminpb::Link;
use drystone_types::MemberId;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// One peer as seen by this member. Counters only grow.
#[derive(Clone, Debug)]
pub struct PeerStatus {
    /// The peer.
    pub id: MemberId,
    /// Its URLs.
    pub urls: Vec<PeerUrl>,
    /// False for a peer that is answered although it is not in the membership.
    pub is_peer: bool,
    /// Since when calls to it succeed; `None` while they fail.
    pub active_since: Option<Instant>,
    /// When bytes from it last arrived.
    pub last_contact: Option<Instant>,
    /// The error of the last failed call, if none succeeded since.
    pub last_failure: Option<String>,
    /// Whether it has opened the stream for appends.
    pub msgapp_stream: bool,
    /// Whether it has opened the stream for other messages.
    pub message_stream: bool,
    /// Smoothed round-trip time of a small request.
    pub round_trip: Option<Duration>,
    /// Successful probes.
    pub probes: u64,
    /// Its wall clock minus this one's at the last probe, in nanoseconds; with an error of up to
    /// half a round trip.
    pub clock_difference_nanos: Option<i64>,
    /// How often it went from active to inactive.
    pub disconnects: u64,
    /// Bytes of messages sent to it.
    pub sent_bytes: u64,
    /// Failed calls to it.
    pub sent_failures: u64,
    /// Bytes of messages received from it.
    pub received_bytes: u64,
    /// Messages from it that were malformed or refused.
    pub received_failures: u64,
    /// Messages to it that were dropped because of a full queue or a lost stream.
    pub dropped_messages: u64,
    /// Snapshots that it installed.
    pub snapshots_sent: u64,
    /// Snapshots that it did not install.
    pub snapshots_failed: u64,
    /// Snapshots that are being sent to it.
    pub snapshots_in_flight: u64,
}

/// A counter that several tasks increment.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, n: u64) {
        self.0.fetch_add(n, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) disconnects: Counter,
    pub(crate) sent_bytes: Counter,
    pub(crate) sent_failures: Counter,
    pub(crate) received_bytes: Counter,
    pub(crate) received_failures: Counter,
    pub(crate) dropped_messages: Counter,
    pub(crate) snapshots_sent: Counter,
    pub(crate) snapshots_failed: Counter,
}

#[derive(Debug, Default)]
struct State {
    active_since: Option<Instant>,
    last_contact: Option<Instant>,
    last_failure: Option<String>,
    /// Since when this member's own calls to the peer's URL have been failing, and the last error. Unlike the peer's
    /// activity, it ignores the connections that the peer opens, which also work with a wrong URL.
    unreachable: Option<(Instant, String)>,
    /// The same for probes. They are large, so a stream that opens does not show that they would pass.
    failing_probes: Option<(Instant, String)>,
    round_trip: Option<Duration>,
    /// The newest first. A single slow probe proves nothing.
    latest_round_trips: [Duration; 3],
    probes: u64,
    clock_difference_nanos: Option<i64>,
    log: ActivityLog,
}

/// Decides which changes of a peer's activity are logged. A peer that takes some calls and refuses others,
/// as one that is being repaired does, changes ten times a second.
#[derive(Debug, Default)]
struct ActivityLog {
    /// What the last line has said.
    says_active: bool,
    last_failure: Option<Instant>,
    last_warning: Option<Instant>,
}

impl ActivityLog {
    /// A failure after so long without one is always logged.
    const STEADY: Duration = Duration::from_secs(1);
    /// Other failures are logged once in this time.
    const PAUSE: Duration = Duration::from_secs(10);

    fn logs_success(&mut self) -> bool {
        !std::mem::replace(&mut self.says_active, true)
    }

    fn logs_failure(&mut self, now: Instant) -> bool {
        let is_older = |time: Option<Instant>, age| time.is_none_or(|time| now - time >= age);
        let is_due =
            is_older(self.last_failure, Self::STEADY) || is_older(self.last_warning, Self::PAUSE);
        self.last_failure = Some(now);
        if !self.says_active || !is_due {
            return false;
        }
        self.says_active = false;
        self.last_warning = Some(now);
        true
    }
}

/// Activity of one peer, determined by every call to it.
#[derive(Debug)]
pub(crate) struct Health {
    id: MemberId,
    state: Mutex<State>,
    pub(crate) counters: Counters,
}

impl Health {
    pub(crate) fn new(id: MemberId) -> Self {
        Self { id, state: Mutex::default(), counters: Counters::default() }
    }

    pub(crate) fn is_active(&self) -> bool {
        self.state.lock().active_since.is_some()
    }

    pub(crate) fn was_heard_within(&self, time: Duration) -> bool {
        self.state.lock().last_contact.is_some_and(|last| last.elapsed() < time)
    }

    /// A call succeeded.
    pub(crate) fn activate(&self) {
        let mut state = self.state.lock();
        let now = Instant::now();
        state.last_contact = Some(now);
        state.last_failure = None;
        state.active_since.get_or_insert(now);
        if state.log.logs_success() {
            drop(state);
            tracing::info!(peer = %self.id, "peer became active");
        }
    }

    /// A call failed.
    pub(crate) fn deactivate(&self, action: &'static str, reason: &str) {
        self.counters.sent_failures.add(1);
        let mut state = self.state.lock();
        state.last_failure = Some(format!("{action}: {reason}"));
        let was_active = state.active_since.take().is_some();
        let is_logged = state.log.logs_failure(Instant::now());
        drop(state);
        if was_active {
            self.counters.disconnects.add(1);
        }
        if is_logged {
            tracing::warn!(
                peer = %self.id, action, error = reason,
                "peer became inactive (message send to peer failed)"
            );
        } else {
            tracing::debug!(peer = %self.id, action, error = reason, "request to peer failed");
        }
    }

    /// Bytes of a message arrived.
    pub(crate) fn received(&self, bytes: usize) {
        self.counters.received_bytes.add(bytes as u64);
        self.state.lock().last_contact = Some(Instant::now());
    }

    /// The outcome of opening a stream.
    pub(crate) fn dialed(&self, error: Option<String>) {
        let unreachable = &mut self.state.lock().unreachable;
        let since = unreachable.take().map_or_else(Instant::now, |(since, _)| since);
        *unreachable = error.map(|error| (since, error));
    }

    pub(crate) fn probe_failed(&self, began: Instant, error: String) {
        let failing = &mut self.state.lock().failing_probes;
        let since = failing.take().map_or(began, |(since, _)| since);
        *failing = Some((since, error));
    }

    /// A probe succeeded.
    pub(crate) fn probed(&self, round_trip: Duration, clock_difference_nanos: Option<i64>) {
        let mut state = self.state.lock();
        state.unreachable = None;
        state.failing_probes = None;

        // The same smoothing as in etcd's probing: a weight of one eighth for new values.
        state.round_trip = Some(match state.round_trip {
            Some(old) => old * 7 / 8 + round_trip / 8,
            None => round_trip,
        });
        state.latest_round_trips.rotate_right(1);
        state.latest_round_trips[0] = round_trip;
        state.probes += 1;
        state.clock_difference_nanos = clock_difference_nanos;
    }

    pub(crate) fn link(&self) -> Link {
        let state = self.state.lock();
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let skew = Duration::from_nanos(state.clock_difference_nanos.unwrap_or(0).unsigned_abs());
        let failure = state.unreachable.iter().chain(&state.failing_probes).min();
        Link {
            to: self.id.0,
            failing_ms: failure.map_or(0, |(since, _)| ms(since.elapsed())),
            error: failure.map(|(_, error)| error.clone()).unwrap_or_default(),
            last_contact_ms: state.last_contact.map(|time| ms(time.elapsed())),
            round_trip_ms: state.latest_round_trips.into_iter().min().map_or(0, ms),
            clock_skew_ms: ms(skew.saturating_sub(state.latest_round_trips[0] / 2)),
        }
    }

    pub(crate) fn fill(&self, id: MemberId, urls: Vec<PeerUrl>, is_peer: bool) -> PeerStatus {
        let state = self.state.lock();
        let counters = &self.counters;
        PeerStatus {
            id,
            urls,
            is_peer,
            active_since: state.active_since,
            last_contact: state.last_contact,
            last_failure: state.last_failure.clone(),
            msgapp_stream: false,
            message_stream: false,
            round_trip: state.round_trip,
            probes: state.probes,
            clock_difference_nanos: state.clock_difference_nanos,
            disconnects: counters.disconnects.get(),
            sent_bytes: counters.sent_bytes.get(),
            sent_failures: counters.sent_failures.get(),
            received_bytes: counters.received_bytes.get(),
            received_failures: counters.received_failures.get(),
            dropped_messages: counters.dropped_messages.get(),
            snapshots_sent: counters.snapshots_sent.get(),
            snapshots_failed: counters.snapshots_failed.get(),
            snapshots_in_flight: 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_fails_every_other_call_is_logged_once_in_ten_seconds() {
        let mut log = ActivityLog::default();
        let began = Instant::now();
        let at = |tenths: u64| began + Duration::from_millis(100 * tenths);
        let mut warnings = Vec::new();
        for tenths in 0..250 {
            log.logs_success();
            if log.logs_failure(at(tenths)) {
                warnings.push(tenths);
            }
        }
        assert_eq!(warnings, [0, 100, 200]);
        // It works for a while, and then stops for good.
        assert!(!log.logs_success(), "the last line says that it is active");
        assert!(log.logs_failure(at(270)));
        assert!(!log.logs_failure(at(400)));
        assert!(log.logs_success());
    }
}
