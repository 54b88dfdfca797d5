//! Sends the responses and events of an applied batch.
//!
//! Under light load, the apply thread writes them to the sockets itself, because waking a worker costs more than the
//! write. A connection limits the work that it does on this thread (`Driver::short_turn`).

use super::{ApplyThread, is_short};
use crate::member::inputs::Oneshot;
use drystone_member::drive::AppliedBatch;
use std::task::Waker;

/// More connections are served faster by the workers together.
const CONNECTIONS_MAX: usize = 4;

impl ApplyThread {
    pub(super) fn carry_out(&mut self, batch: AppliedBatch<Oneshot>) {
        let is_light = is_short(batch.entries.iter().map(|entry| entry.data.len()));
        let connections = crate::wakeups::collect(|| {
            batch.carry_out(self);
            // After the responses, so that their connections are woken first.
            if let Some(are_few) = self.undispatched.take() {
                self.links.hub.dispatch(are_few);
            }
        });

        let is_light = is_light && connections.len() <= CONNECTIONS_MAX;
        for connection in connections {
            self.respond(connection, is_light);
        }
    }

    fn respond(&mut self, connection: Waker, is_light: bool) {
        let began = self.proposer.consensus.now();
        let has_entries = self.apply.has_work() || !self.inputs.is_empty();
        if !is_light || has_entries || !self.inline_budget.allows(began) {
            return connection.wake();
        }

        drystone_peer::poll_here(connection);
        self.inline_budget.spend(began, self.proposer.consensus.now());
    }
}
