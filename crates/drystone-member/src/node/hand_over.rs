//! Hands leadership to a follower: when this member stops, is removed, stalls, is quarantined, or cannot
//! make snapshots.
//!
//! The successor is the connected voter with the most of the log. Raft's own mark of activity outlives a
//! peer by up to an election timeout, so it is not used. A successor may still be gone, or unable to lead.
//! If it has not called an election after a few ticks, the next one is tried.

use super::Node;
use drystone_raft::Role;
use drystone_types::MemberId;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Ticks that a successor gets. It needs a round trip and a sync.
const ATTEMPT_TICKS: usize = 3;

/// Peers that have responded within an election timeout, and to which no message was lost since.
#[derive(Debug, Default)]
pub(super) struct Connected {
    silent_ticks: BTreeMap<MemberId, usize>,
}

impl Connected {
    pub(super) fn responded(&mut self, peer: MemberId) {
        self.silent_ticks.insert(peer, 0);
    }

    pub(super) fn lost(&mut self, peer: MemberId) {
        self.silent_ticks.remove(&peer);
    }

    fn tick(&mut self, election_ticks: usize) {
        self.silent_ticks.retain(|_, ticks| {
            *ticks += 1;
            *ticks <= election_ticks
        });
    }
}

/// A hand-over in progress. It is given up after an election timeout.
#[derive(Debug, Default)]
pub(super) struct HandOver {
    ticks: usize,
    /// The successor that is being tried, and the tick at which that began.
    attempt: Option<(MemberId, usize)>,
    /// Successors that have had their turn.
    tried: Vec<MemberId>,
}

impl<R> Node<R> {
    /// Begins to hand leadership over, if this member leads. Returns the follower that is being tried.
    /// If that one does not take over, or none is connected yet, others are tried for an election
    /// timeout.
    pub fn hand_over(&mut self) -> Option<MemberId> {
        if self.replica.role() != Role::Leader || self.is_alone() {
            return None;
        }
        let hand_over = self.hand_over.take().unwrap_or_default();
        self.go_on_with(hand_over)
    }

    pub(super) fn tick_hand_over(&mut self) {
        self.connected.tick(self.replica.election_ticks());
        let Some(mut hand_over) = self.hand_over.take() else { return };
        if self.replica.role() != Role::Leader {
            return;
        }
        hand_over.ticks += 1;
        if hand_over.ticks > self.replica.election_ticks() {
            tracing::warn!("no other member has taken over the leadership");
            self.abort_transfer();
            return;
        }
        self.go_on_with(hand_over);
    }

    /// Tries the next successor, unless the current one still has time.
    fn go_on_with(&mut self, mut hand_over: HandOver) -> Option<MemberId> {
        let has_time = hand_over.attempt.is_some_and(|(to, began)| {
            hand_over.ticks < began + ATTEMPT_TICKS && self.connected.silent_ticks.contains_key(&to)
        });
        if !has_time && let Some(to) = self.successor(&hand_over.tried) {
            // Raft ignores a second transfer to the same member.
            self.abort_transfer();
            if self.replica.transfer_leader(to).is_ok() {
                tracing::info!(%to, "transferring leadership");
                hand_over.attempt = Some((to, hand_over.ticks));
                hand_over.tried.push(to);
            }
        }
        let successor = hand_over.attempt.map(|(to, _)| to);
        self.hand_over = Some(hand_over);
        successor
    }

    /// Of the connected voters that were tried least often, the one with the most of the log, and then
    /// the one that has responded last. One that lacks the start of the log would need a snapshot first.
    fn successor(&self, tried: &[MemberId]) -> Option<MemberId> {
        let status = self.replica.status();
        let voters = status.peers.iter().filter(|peer| !peer.learner && peer.id != status.id);
        let candidates = voters.filter(|peer| peer.next >= status.first);
        let ranked = candidates.filter_map(|peer| {
            let silent_ticks = *self.connected.silent_ticks.get(&peer.id)?;
            let turns = tried.iter().filter(|id| **id == peer.id).count();
            Some((Reverse(turns), peer.matched, Reverse(silent_ticks), peer.id))
        });
        ranked.max().map(|(.., id)| id)
    }

    /// A transfer to the leader itself ends the one in progress.
    fn abort_transfer(&mut self) {
        let _ = self.replica.transfer_leader(self.replica.id());
    }
}
