//! Limits how long the answer to a bandwidth ping is held (`drystone-http2/src/connection/bandwidth.rs`).

use super::Protocol;
use std::pin::Pin;
use std::task::Context;
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep};

const HOLD_MAX: Duration = Duration::from_millis(100);
/// On a connection with longer pauses, the timer would cost more than the pings that it saves.
const PAUSE_MAX: Duration = Duration::from_millis(25);

#[derive(Default)]
pub(super) struct HeldPing {
    /// The last turn in which a ping was held.
    last_turn: Option<Instant>,
    /// It keeps running after an earlier answer, so that it is set rarely.
    timer: Option<Pin<Box<Sleep>>>,
}

impl HeldPing {
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, protocol: &mut Protocol) {
        if !protocol.has_held_ping() {
            return;
        }

        let now = Instant::now();
        let is_quiet = self.last_turn.replace(now).is_none_or(|last| now > last + PAUSE_MAX);
        if is_quiet
            || self
                .timer
                .get_or_insert_with(|| Box::pin(sleep(HOLD_MAX)))
                .as_mut()
                .poll(cx)
                .is_ready()
        {
            self.timer = None;
            protocol.answer_held_ping();
        }
    }
}
