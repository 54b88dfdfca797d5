//! Detects when this member's log or apply side stalls, and keeps it out of elections meanwhile.
//!
//! Time is counted in ticks, so a suspended process does not mistake the pause for a hung disk.

use super::Node;
use super::progress::Progress;
use drystone_probe::mutant;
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
}

impl Stall {
    pub(super) fn new(applied: LogIndex) -> Self {
        let mut apply = Progress::default();
        apply.done(applied.0);
        Self { log: Progress::default(), apply, apply_progress: 0, reported: None }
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
    pub fn set_apply_progress(&mut self, progress: u64) {
        if std::mem::replace(&mut self.stall.apply_progress, progress) != progress {
            self.stall.apply.advanced();
        }
    }

    pub(super) fn is_stalled(&self, side: Side) -> bool {
        self.stall.waiting_ticks(side) > self.replica.election_ticks()
    }

    pub(super) fn stalled_side(&self) -> Option<Side> {
        [Side::Log, Side::Apply].into_iter().find(|side| self.is_stalled(*side))
    }

    /// Tells Raft whether this member may campaign.
    pub(super) fn hold_back(&mut self) {
        self.hold_back_if(self.is_stalled(Side::Log) || self.is_held_back_by_apply());
    }

    /// Lets a candidate count a vote even during another slow sync. It has just synced its own vote, so its
    /// disk works.
    pub(super) fn accept_vote(&mut self) {
        self.hold_back_if(self.is_held_back_by_apply());
    }

    /// If it wins as a last resort, the watchdog hands over as soon as a follower has caught up.
    fn is_held_back_by_apply(&self) -> bool {
        let is_needed = || self.is_last_resort() && !mutant!("member.stalled_apply_never_leads");
        self.is_stalled(Side::Apply) && !is_needed()
    }

    fn hold_back_if(&mut self, is_stalled: bool) {
        let stalled = is_stalled && !mutant!("member.campaigns_while_stalled");
        let is_arbiter = || self.replica.priorities().of(self.replica.id()).get() == 0;
        let never_leads = mutant!("member.arbiter_never_leads") && is_arbiter();
        let was_deposed = self.watchdog.stays_out_of_elections();
        self.replica
            .hold_back(stalled || was_deposed || never_leads || self.is_held_back_by_quarantine());
    }

    /// Counts one tick for both sides.
    pub(super) fn check_for_stalls(&mut self) {
        self.stall.log.tick();
        self.stall.apply.tick();

        let stalled = self.stalled_side();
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
}
