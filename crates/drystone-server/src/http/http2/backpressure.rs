//! Makes uploads wait at the client while memory is short.
//!
//! The connection's window cannot do that. Clients interleave their requests, so with 200 puts of 1 MB none is
//! complete before 200 MB have arrived. Instead the windows of all streams are narrowed, and the window of an upload
//! is widened when the ledger admits it. A request that fits into a narrow window never waits.
//!
//! A proxy has already accepted data for the waiting uploads. That data can fill its buffers, so that nothing else
//! from its client arrives: neither the admitted uploads nor lease renewals. So the waiting uploads are refused when
//! their connection stops advancing.

use super::{CONNECTION_WINDOW_BYTES, Protocol};
use drystone_http2::{NARROW_WINDOW_BYTES, StreamId};
use drystone_limits::memory::{Reservation, Upload};
use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;
use tokio::time::{Sleep, sleep};

/// How long admitted uploads may stand still while others wait.
const ADMITTED_PATIENCE: Duration = Duration::from_secs(2);
/// How long a connection may wait without any admitted upload.
const WAITING_PATIENCE: Duration = Duration::from_secs(10);

/// The incomplete requests of one connection.
pub(super) struct Backpressure {
    connection: Arc<Reservation>,
    admitted: BTreeSet<StreamId>,
    waiting: BTreeSet<StreamId>,
    open: BTreeSet<StreamId>,
    pub(super) is_narrowed: bool,
    /// Set once narrow windows have blocked admitted uploads. An upload without room is then refused at once.
    is_proxy: bool,
    /// Runs while uploads wait and none advances.
    standstill: Option<Pin<Box<Sleep>>>,
}

impl Backpressure {
    pub(super) fn new(connection: Arc<Reservation>) -> Self {
        let [admitted, waiting, open] = Default::default();
        Self {
            connection,
            admitted,
            waiting,
            open,
            is_narrowed: false,
            is_proxy: false,
            standstill: None,
        }
    }

    pub(super) fn set(&mut self, stream: StreamId, upload: Upload, protocol: &mut Protocol) {
        let sets = [&mut self.admitted, &mut self.waiting, &mut self.open];
        for (set, state) in sets.into_iter().zip([Upload::Admitted, Upload::Waiting, Upload::Open])
        {
            let _ = if upload == state { set.insert(stream) } else { set.remove(&stream) };
        }
        if self.is_narrowed && matches!(upload, Upload::Admitted | Upload::Open) {
            protocol.widen_window(stream);
        }
        if upload == Upload::Admitted || self.waiting.is_empty() {
            self.standstill = None;
        }

        // A client that interleaves uploads may send a whole window of them before it learns that some must wait.
        match self.admitted.len() + self.waiting.len() {
            0 => self.connection.set_credit(0),
            2.. if !self.is_narrowed && !self.admitted.is_empty() => {
                self.connection.set_credit(CONNECTION_WINDOW_BYTES as usize);
            }
            _ => {}
        }
    }

    pub(super) fn received(&mut self, stream: StreamId, bytes: usize) {
        // On a slow link, the data that was in flight for waiting uploads comes first.
        let was_in_flight =
            || bytes > NARROW_WINDOW_BYTES as usize && self.waiting.contains(&stream);
        if self.standstill.is_some() && (self.admitted.contains(&stream) || was_in_flight()) {
            self.standstill = None;
        }
    }

    /// Returns the waiting uploads if they must be refused.
    pub(super) fn take_refused(&mut self, cx: &mut Context<'_>) -> Option<BTreeSet<StreamId>> {
        if self.waiting.is_empty() {
            return None;
        }

        let patience = if self.admitted.is_empty() { WAITING_PATIENCE } else { ADMITTED_PATIENCE };
        let timer = self.standstill.get_or_insert_with(|| Box::pin(sleep(patience)));
        if !self.is_proxy && timer.as_mut().poll(cx).is_pending() {
            return None;
        }
        self.is_proxy |= !self.admitted.is_empty();
        self.standstill = None;
        Some(std::mem::take(&mut self.waiting))
    }

    /// Sets the windows for the memory that is free now.
    pub(super) fn adjust(&mut self, protocol: &mut Protocol) {
        let is_short = self.connection.memory.is_short();
        let must_narrow = !self.is_proxy && (is_short || !self.waiting.is_empty());
        if std::mem::replace(&mut self.is_narrowed, must_narrow) != must_narrow {
            protocol.narrow_windows(must_narrow);
            self.admitted
                .iter()
                .chain(&self.open)
                .for_each(|stream| protocol.widen_window(*stream));
        }
    }
}
