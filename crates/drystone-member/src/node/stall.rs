//! Detects when this member's log or apply side stalls, and transfers leadership if others do better.
//!
//! Heartbeats need neither side, so a leader with a hung disk would otherwise keep its followers from
//! electing a new one (etcd issue 15247). But a stall alone is no reason to step down: on overloaded
//! shared storage every member stalls, and a slow leader is better than none. So the leader needs
//! evidence. A follower must have completed the stalled work several times faster, and enough voters must
//! be responsive to elect it. Without that evidence, the followers decide (`watchdog.rs`).
//!
//! Time is counted in ticks, so a suspended process does not mistake the pause for a hung disk.

use super::Node;
use super::peers::other_voters;
use super::progress::Progress;
use drystone_probe::{mark, mutant};
use drystone_raft::{PeerStatus, Role};
use drystone_types::LogIndex;
use std::fmt;

/// Which side of a member it is that has work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Log,
    Apply,
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Log => "log",
            Self::Apply => "apply",
        })
    }
}

/// Both sides, and what was logged about them.
#[derive(Debug)]
pub(super) struct Stall {
    pub(super) log: Progress,
    pub(super) apply: Progress,
    /// See [`Node::set_apply_progress`].
    apply_progress: u64,
    /// The side that is stalled, once that was logged.
    reported: Option<Side>,
    /// Ticks of the current stall in which a follower would have made a better leader.
    outpaced_ticks: usize,
}

impl Stall {
    pub(super) fn new(applied: LogIndex) -> Self {
        let mut apply = Progress::default();
        apply.done(applied.0);
        Self {
            log: Progress::default(),
            apply,
            apply_progress: 0,
            reported: None,
            outpaced_ticks: 0,
        }
    }

    fn waiting_ticks(&self, side: Side) -> usize {
        match side {
            Side::Log => self.log.waiting_ticks(),
            Side::Apply => self.apply.waiting_ticks(),
        }
    }
}

impl<R> Node<R> {
    /// Sets a number that changes after each applied entry. Without it, a batch of expensive entries would look like
    /// a stall.
    #[doc(hidden)]
    pub fn set_apply_progress(&mut self, progress: u64) {
        if std::mem::replace(&mut self.stall.apply_progress, progress) != progress {
            self.stall.apply.advanced();
        }
    }

    fn is_stalled(&self, side: Side) -> bool {
        self.stall.waiting_ticks(side) > self.replica.election_ticks()
    }

    /// Tells Raft whether this member may campaign.
    pub(super) fn hold_back(&mut self) {
        self.hold_back_if(self.is_stalled(Side::Log) || self.is_stalled(Side::Apply));
    }

    /// Lets a candidate count a vote even during another slow sync. It has just synced its own vote, so its
    /// disk works.
    pub(super) fn accept_vote(&mut self) {
        self.hold_back_if(self.is_stalled(Side::Apply));
    }

    fn hold_back_if(&mut self, is_stalled: bool) {
        let stalled = is_stalled && !mutant!("member.campaigns_while_stalled");
        let is_arbiter = || self.replica.priorities().of(self.replica.id()).get() == 0;
        let never_leads = mutant!("member.arbiter_never_leads") && is_arbiter();
        let was_deposed = self.watchdog.stays_out_of_elections();
        self.replica
            .hold_back(stalled || was_deposed || never_leads || self.is_held_back_by_quarantine());
    }

    /// Counts one tick for both sides, and acts on a stall or a quarantine.
    pub(super) fn check_for_stalls(&mut self) {
        self.stall.log.tick();
        self.stall.apply.tick();
        let stalled = [Side::Log, Side::Apply].into_iter().find(|side| self.is_stalled(*side));
        self.log_stall(stalled);
        self.tick_watchdog();
        self.hold_back();

        let leads = self.replica.role() == Role::Leader;
        let mut overdue_ticks = self.quarantine.as_ref().map(|ticks| ticks.leading);
        if stalled.is_none() || !leads || mutant!("member.stalled_leader_stays") {
            self.stall.outpaced_ticks = 0;
        } else if self.is_outpaced(Side::Log)
            || self.is_outpaced(Side::Apply)
            || mutant!("member.slow_leader_steps_down")
        {
            self.stall.outpaced_ticks += 1;
            overdue_ticks = overdue_ticks.max(Some(self.stall.outpaced_ticks));
        } else {
            mark!("member.stalled_leader_kept");
        }

        if leads && let Some(overdue_ticks) = overdue_ticks {
            self.give_up_leadership(overdue_ticks);
        }
    }

    fn log_stall(&mut self, stalled: Option<Side>) {
        if std::mem::replace(&mut self.stall.reported, stalled) == stalled {
            return;
        }
        let leads = self.leadership.is_leader;
        match stalled {
            Some(side) => {
                tracing::warn!(%side, leads, "no progress for an entire election timeout; the disk may be stalled");
            }
            None => tracing::info!("WAL writes and the apply loop are making progress again"),
        }
    }

    /// Whether `side` is stalled, a follower has completed its work much faster, and that follower could be
    /// elected.
    fn is_outpaced(&self, side: Side) -> bool {
        if !self.is_stalled(side) {
            return false;
        }
        let status = self.replica.status();
        let ticks = self.stall.waiting_ticks(side);

        let is_successor = |peer: &PeerStatus| {
            let Some(follower) = self.connected.get(peer.id) else { return false };
            let is_ahead = match side {
                Side::Log => peer.matched > status.persisted,
                Side::Apply => {
                    follower.applied(peer) > self.applied && follower.apply.applies_faster(ticks)
                }
            };
            is_ahead && follower.log.beats(ticks) && self.connected.reaches_as_many(peer, &status)
        };
        let can_vote = |peer: &&PeerStatus| {
            // A follower that waits for entries from the leader's disk is not slow itself.
            let waits_for_leader = !self.replica.has_in_memory_after(peer.matched);
            self.connected.get(peer.id).is_some_and(|it| it.log.beats(ticks) || waits_for_leader)
        };

        let own_vote = usize::from(!self.is_stalled(Side::Log));
        let votes = other_voters(&status).filter(can_vote).count() + own_vote;
        let voters = other_voters(&status).count() + 1;
        votes > voters / 2 && other_voters(&status).any(is_successor)
    }

    /// Transfers leadership, which spares clients an election timeout. If no follower has taken over
    /// after half an election timeout, this member steps down and the others hold an election.
    fn give_up_leadership(&mut self, overdue_ticks: usize) {
        if self.is_alone() {
            return;
        }
        if overdue_ticks > self.replica.election_ticks() / 2 {
            mark!("member.stalled_leader_stepped_down");
            self.replica.step_down();
        } else if self.hand_over().is_some() {
            mark!("member.stalled_leader_handed_over");
        }
    }
}
