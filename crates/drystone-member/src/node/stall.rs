//! Detects when the log or the apply side of this member stalls, and gives up leadership then.
//!
//! Heartbeats need neither, so without this a leader with a hung disk would keep its followers from
//! electing another one and commit nothing, for as long as the disk hangs (etcd issue 15247). Time
//! is counted in ticks, so that a process that was suspended does not take that for a hung disk.

use super::Node;
use drystone_probe::{mark, mutant};
use drystone_raft::Role;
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

/// Work that one side was given and work that it finished, by numbers that only grow.
#[derive(Debug, Default)]
pub(super) struct Progress {
    given: u64,
    done: u64,
    /// Ticks in which there was work and none of it was finished.
    ticks_without_progress: usize,
}

impl Progress {
    pub(super) fn given(&mut self, number: u64) {
        self.given = self.given.max(number);
    }

    pub(super) fn was_given(&self, number: u64) -> bool {
        number <= self.given
    }

    /// Any part of the work that comes back is progress: a slow disk is not a hung one.
    pub(super) fn done(&mut self, number: u64) {
        if number > self.done {
            self.done = number;
            self.ticks_without_progress = 0;
        }
    }

    fn tick(&mut self) {
        self.ticks_without_progress =
            if self.given > self.done { self.ticks_without_progress + 1 } else { 0 };
    }
}

/// Both sides, and what was logged about them.
#[derive(Debug)]
pub(super) struct Stall {
    pub(super) log: Progress,
    pub(super) apply: Progress,
    /// The side that is stalled, once that was logged.
    reported: Option<Side>,
}

impl Stall {
    pub(super) fn new(applied: LogIndex) -> Self {
        let apply = Progress { given: applied.0, done: applied.0, ticks_without_progress: 0 };
        Self { log: Progress::default(), apply, reported: None }
    }

    /// Counts one tick; returns the side that has been stalled for more than `election_ticks`, and
    /// for how many.
    fn tick(&mut self, election_ticks: usize) -> Option<(Side, usize)> {
        self.log.tick();
        self.apply.tick();
        [
            (Side::Log, self.log.ticks_without_progress),
            (Side::Apply, self.apply.ticks_without_progress),
        ]
        .into_iter()
        .filter(|(_, ticks_without_progress)| *ticks_without_progress > election_ticks)
        .max_by_key(|(_, ticks_without_progress)| *ticks_without_progress)
    }
}

impl<R> Node<R> {
    /// Tells raft whether this member may campaign.
    pub(super) fn hold_back(&mut self) {
        let stalled = self.stall.reported.is_some() && !mutant!("member.campaigns_while_stalled");
        let is_arbiter = || self.replica.priorities().of(self.replica.id()).get() == 0;
        let never_leads = mutant!("member.arbiter_never_leads") && is_arbiter();
        self.replica.hold_back(stalled || never_leads || self.is_held_back_by_quarantine());
    }

    /// Counts one tick for both sides. While one is stalled, this member does not campaign, and
    /// gives up leadership.
    pub(super) fn check_for_stalls(&mut self) {
        let election_ticks = self.replica.election_ticks();
        let stalled = self.stall.tick(election_ticks);
        let side = stalled.map(|(side, _)| side);
        if side != self.stall.reported {
            self.stall.reported = side;
            let leads = self.leadership.is_leader;
            match side {
                Some(side) => tracing::warn!(
                    %side, leads, "no progress for an election timeout: is the disk stuck?"
                ),
                None => tracing::info!("log and apply make progress again"),
            }
        }
        self.hold_back();
        let quarantined = self.quarantine.as_ref().map(|ticks| ticks.leading);
        let stalled = if mutant!("member.stalled_leader_stays") { None } else { stalled };
        let overdue = stalled.map(|(_, ticks)| ticks - election_ticks).max(quarantined);
        if let Some(overdue_ticks) = overdue
            && self.replica.role() == Role::Leader
        {
            self.give_up_leadership(overdue_ticks);
        }
    }

    /// Hands leadership to a follower, which spares clients an election timeout. If that has not
    /// worked after half an election timeout, the follower may hang as well: this member steps down,
    /// and the others elect a leader.
    fn give_up_leadership(&mut self, overdue_ticks: usize) {
        if self.is_alone() {
            mark!("member.stalled_alone");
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
