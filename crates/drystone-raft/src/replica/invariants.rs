//! The crate's invariants, as a debug build checks them for each [`Ready`].

use super::{Ready, Replica};
use crate::message::MessageKind;
use drystone_probe::mutant;

impl Replica {
    pub(super) fn check_invariants(&self, ready: &Ready) {
        let raft = &self.raw.raft;
        let log = &raft.raft_log;

        debug_assert!(
            ready.committed.is_sorted_by(|earlier, later| earlier.index.next() == later.index),
            "committed entries are returned in order, without gaps"
        );
        debug_assert!(
            ready
                .committed
                .iter()
                .all(|it| log.applied < it.index.0 && it.index.0 <= log.persisted),
            "a committed entry is returned once, and only after it is durable here"
        );
        debug_assert!(
            ready.read_states.iter().all(|it| !self.leads() || it.index.0 <= log.committed),
            "a leader confirms a read only at a committed index"
        );

        for message in ready.messages.iter().filter(|it| !it.reject) {
            // The simulator's judge must catch these two mutants by their effects.
            debug_assert!(
                message.kind != MessageKind::AppendResponse
                    || message.index.0 <= log.persisted
                    || mutant!("raft.entries_acknowledged_unsynced"),
                "entries are acknowledged only after they are durable"
            );
            debug_assert!(
                message.kind != MessageKind::VoteResponse
                    || !self.in_flight.iter().any(|it| it.promises)
                    || mutant!("raft.vote_given_unsynced"),
                "a vote is granted only after it is durable"
            );
        }

        debug_assert!(
            !(self.leads() && self.has_lost_entries()),
            "a replica that has lost acknowledged entries does not lead"
        );
        debug_assert!(
            !self.leads() || raft.prs().iter().all(|(_, peer)| peer.next_idx > peer.matched),
            "a peer's next index is greater than its match index"
        );
        debug_assert!(
            self.reads.waiting() <= self.config.reads_max.max(1),
            "the reads that wait are bounded"
        );
    }
}
