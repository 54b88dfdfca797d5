//! Holds back the answers to grpc-go's bandwidth pings while they could not change anything.
//!
//! grpc-go sends a ping whenever it receives data and has none outstanding. That doubles the system calls for a short
//! response. It counts the bytes until the answer, and widens its windows if they are two thirds of a window
//! (`bdp_estimator.go`). An answer always precedes the data that would reach that threshold. So holding it never makes
//! the client buffer more, and a transfer that needs wider windows gets its answers at once.

use super::Connection;
use crate::frame::{self, CONNECTION, flag};

/// Keepalive pings have another payload.
const PAYLOAD: [u8; 8] = [2, 4, 16, 16, 9, 14, 7, 7];
/// grpc-go averages its first round-trip times. It forgets a later one after a few more.
const AVERAGED_PINGS: u8 = 10;

#[derive(Debug, Default)]
pub(super) struct BandwidthPings {
    may_hold: bool,
    is_held: bool,
    answered: u8,
    /// Since the last answer: the bytes of data that were sent, and whether any had to wait.
    sent_bytes: i64,
    was_blocked: bool,
}

#[doc(hidden)]
impl<H: Clone> Connection<H> {
    /// From now on, the caller must call [`Connection::answer_held_ping`] soon after a ping is held.
    pub fn hold_bandwidth_pings(&mut self) {
        self.bandwidth_pings.may_hold = true;
    }

    #[must_use]
    pub fn has_held_ping(&self) -> bool {
        self.bandwidth_pings.is_held
    }

    pub fn answer_held_ping(&mut self) {
        let BandwidthPings { may_hold, is_held: true, answered, .. } = self.bandwidth_pings else {
            return;
        };
        let answered = answered.saturating_add(1);
        self.bandwidth_pings = BandwidthPings { may_hold, answered, ..BandwidthPings::default() };
        self.write(frame::PING, flag::ACK, CONNECTION, &PAYLOAD);
    }

    pub(super) fn on_ping(&mut self, payload: [u8; 8]) {
        self.answer_held_ping();
        if payload != PAYLOAD || !self.bandwidth_pings.may_hold {
            return self.write(frame::PING, flag::ACK, CONNECTION, &payload);
        }

        self.bandwidth_pings.is_held = true;
        let BandwidthPings { answered, was_blocked, .. } = self.bandwidth_pings;
        if answered < AVERAGED_PINGS || was_blocked || self.could_widen_windows(0) {
            self.answer_held_ping();
        }
    }

    /// Call it before so many bytes of data are written.
    pub(super) fn count_for_bandwidth(&mut self, bytes: usize, is_blocked: bool) {
        if self.has_held_ping() && (is_blocked || self.could_widen_windows(bytes)) {
            self.answer_held_ping();
        }
        self.bandwidth_pings.sent_bytes += bytes as i64;
        self.bandwidth_pings.was_blocked |= is_blocked;
    }

    fn could_widen_windows(&self, more_bytes: usize) -> bool {
        // grpc-go's threshold is 0.66.
        self.bandwidth_pings.sent_bytes + more_bytes as i64 >= self.initial_send_window * 65 / 100
    }
}
