//! Hands leadership to a follower: when this member stops, is removed, stalls, is quarantined, cannot
//! make snapshots, or has a lower priority.
//!
//! [`Node::successor`] chooses the follower. It may still be gone, or unable to lead. If it has not called an
//! election after a few ticks, the next one is tried.

use super::Node;
use super::peers::other_voters;
use drystone_probe::mark;
use drystone_raft::Role;
use drystone_types::MemberId;
use std::cmp::Reverse;

/// Ticks that a successor gets. It needs a round trip and a sync.
const ATTEMPT_TICKS: usize = 3;

/// A hand-over in progress. It is given up after an election timeout.
#[derive(Debug, Default)]
pub(super) struct HandOver {
    ticks: usize,
    /// The successor that is being tried, and the tick at which that began.
    attempt: Option<(MemberId, usize)>,
    /// Successors that have had their turn.
    tried: Vec<MemberId>,
    /// True if this member can go on leading. Then no second successor is tried.
    pub(super) is_optional: bool,
}

impl<R> Node<R> {
    /// Begins to hand leadership over, if this member leads. Returns the follower that is being tried.
    /// If that one does not take over, or none is connected yet, others are tried for an election
    /// timeout.
    pub fn hand_over(&mut self) -> Option<MemberId> {
        if self.replica.role() != Role::Leader || self.is_alone() {
            return None;
        }
        self.decline_for_a_while();
        let hand_over = self.hand_over.take().filter(|it| !it.is_optional).unwrap_or_default();
        self.go_on_with(hand_over)
    }

    /// Hands over, which spares clients an election timeout. If no follower has taken over after half of one, this
    /// member steps down and the others hold an election.
    pub(super) fn give_up_leadership(&mut self) {
        if self.hand_over().is_some() {
            mark!("member.stalled_leader_handed_over");
        }
        if self.hand_over.as_ref().is_some_and(|it| it.ticks >= self.replica.election_ticks() / 2) {
            mark!("member.stalled_leader_stepped_down");
            self.replica.step_down();
        }
    }

    pub(super) fn hand_over_only_to(&mut self, to: MemberId) {
        let mut hand_over = HandOver { is_optional: true, ..HandOver::default() };
        self.try_successor(to, &mut hand_over);
        self.hand_over = Some(hand_over);
    }

    pub(super) fn tick_hand_over(&mut self) {
        self.connected.tick(self.replica.election_ticks(), self.replica.last_index());
        let Some(mut hand_over) = self.hand_over.take() else { return };
        if self.replica.role() != Role::Leader {
            return;
        }
        hand_over.ticks += 1;
        let has_failed = hand_over.is_optional && !self.has_time(&hand_over);
        if has_failed || hand_over.ticks > self.replica.election_ticks() {
            tracing::warn!("no other member took over as leader");
            self.abort_transfer();
            return;
        }
        self.go_on_with(hand_over);
    }

    /// Whether the current successor may still take over.
    fn has_time(&self, hand_over: &HandOver) -> bool {
        // The only successor gets longer. If it campaigns after new writes, it loses, and the cluster has no leader.
        let ticks = if hand_over.is_optional {
            2 * ATTEMPT_TICKS
        } else {
            // On slow disks, a second successor would split the vote with the first.
            ATTEMPT_TICKS + 2 * self.replica.last_sync_ticks()
        };
        hand_over.attempt.is_some_and(|(to, began)| {
            hand_over.ticks < began + ticks && self.connected.silent_ticks(to).is_some()
        })
    }

    /// Tries the next successor, unless the current one still has time.
    fn go_on_with(&mut self, mut hand_over: HandOver) -> Option<MemberId> {
        if !self.has_time(&hand_over)
            && let Some(to) = self.successor(&hand_over.tried, |_| true)
        {
            self.try_successor(to, &mut hand_over);
        }
        let successor = hand_over.attempt.map(|(to, _)| to);
        self.hand_over = Some(hand_over);
        successor
    }

    fn try_successor(&mut self, to: MemberId, hand_over: &mut HandOver) {
        // Raft ignores a second transfer to the same member.
        self.abort_transfer();
        if self.replica.transfer_leader(to).is_ok() {
            tracing::info!(%to, "transferring leadership");
            hand_over.attempt = Some((to, hand_over.ticks));
            hand_over.tried.push(to);
        }
    }

    /// The best of the connected voters that are `eligible`. In this order, it is one that was tried least often,
    /// could lead now, has the highest priority, has been connected longest, has the most of the log, and has
    /// responded last. One that lacks the start of the log would need a snapshot first.
    pub(super) fn successor(
        &self,
        tried: &[MemberId],
        eligible: impl Fn(MemberId) -> bool,
    ) -> Option<MemberId> {
        let status = self.replica.status();
        let candidates =
            other_voters(&status).filter(|peer| peer.next >= status.first && eligible(peer.id));
        let ranked = candidates.filter_map(|peer| {
            let silent_ticks = self.connected.silent_ticks(peer.id)?;
            let turns = tried.iter().filter(|id| **id == peer.id).count();
            // Of those that could not lead now, the one with the most of the log can do so first.
            let standing = self.connected.could_lead(peer, &status).then(|| {
                // A member that has just restarted may have an address that the others cannot resolve yet.
                (self.replica.priorities().of(peer.id), Reverse(self.connected.seniors_of(peer.id)))
            });
            Some((Reverse(turns), standing, peer.matched, Reverse(silent_ticks), peer.id))
        });
        ranked.max().map(|(.., id)| id)
    }

    /// A transfer to the leader itself ends the one in progress.
    fn abort_transfer(&mut self) {
        let _ = self.replica.transfer_leader(self.replica.id());
    }
}
