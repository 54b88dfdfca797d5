//! Availability drills at the end of a run.
//!
//! While random faults are active, only safety can be checked. A drill starts from a healthy cluster and adds
//! one kind of trouble that the cluster must work through: after each step, every member must serve a write.

use super::World;
use crate::clock::{MILLISECOND, Micros};
use crate::plan::Crash;
use crate::random::Draw;
use drystone_judge::liveness::{Call, Span};
use drystone_types::Term;
use rand::RngExt;
use rand::seq::SliceRandom;
use std::time::Duration;

/// How long the members get to serve after a step, in election timeouts.
pub(super) const STEP_TIMEOUTS_MAX: u64 = 150;
/// How long a leader's disk or apply side hangs, in election timeouts.
const HANG_TIMEOUTS: u64 = 5;
const FAST_US: (Micros, Micros) = (100, 1_000);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Every sync on every member takes longer than an election timeout.
    SlowAllDisks,
    /// The same on a random subset of the members.
    SlowSomeDisks,
    /// Checks that there has been no election since this term.
    ExpectTerm(Term),
    KillLeader,
    HangLeader,
    SnapshotVolume(usize),
    /// Restarts all members, each from its volume snapshot if it has one.
    RestoreVolumes,
}

impl Step {
    pub(super) fn rule(self) -> &'static str {
        match self {
            Self::SlowAllDisks | Self::SlowSomeDisks | Self::ExpectTerm(_) => {
                "members serve writes on slow disks"
            }
            Self::KillLeader => "members on slow disks elect a leader",
            Self::HangLeader => "members serve writes after the leader hangs",
            Self::SnapshotVolume(_) | Self::RestoreVolumes => {
                "members serve writes after a restore of volume snapshots"
            }
        }
    }
}

impl World {
    /// Chooses a drill, or none if the cluster is too small or not fully healthy.
    pub(super) fn plan_drill(&mut self) -> Vec<Step> {
        let members = self.checkers.raft.memberships.newest();
        let healthy = |id| self.can_run(id).then(|| self.numbers[&id]);
        let voters: Option<Vec<usize>> = members.voters().map(healthy).collect();
        let Some(mut voters) = voters.filter(|voters| voters.len() >= 3) else { return Vec::new() };
        let Some(term) = self.leader_term() else { return Vec::new() };
        // A disk fault from earlier in the run may still be armed.
        if self.hosts.iter().any(|host| host.impaired && host.process.is_some()) {
            return Vec::new();
        }

        // The drill's fault must be the only source of delay, and clients must outwait slow syncs.
        self.network.set_link(FAST_US);
        self.knobs.sync_us = FAST_US;
        self.knobs.apply_us = FAST_US;
        self.knobs.request_timeout_ms =
            self.knobs.request_timeout_ms.max(30 * self.knobs.election_ms());

        if let Some(failure) = self.knobs.gray_failure {
            self.settle.gray = Some(self.plan_gray_drill(failure, voters));
            return Vec::new();
        }
        match self.timing.random_range(0..4) {
            0 => vec![Step::SlowAllDisks, Step::ExpectTerm(term), Step::KillLeader],
            1 => vec![Step::SlowSomeDisks, Step::KillLeader],
            2 => vec![Step::HangLeader],
            _ => {
                // One voter keeps its current data, so no acknowledged write may be lost.
                voters.shuffle(&mut self.timing);
                let snapshots = voters.into_iter().skip(1).map(Step::SnapshotVolume);
                snapshots.chain([Step::RestoreVolumes]).collect()
            }
        }
    }

    /// Returns the member that the step leaves down, if any.
    pub(super) fn run_drill_step(&mut self, step: Step) -> Option<usize> {
        self.trace.record(self.now, format_args!("drill: {step:?}"));
        match step {
            Step::SlowAllDisks => self.slow_down_disks(100),
            Step::SlowSomeDisks => self.slow_down_disks(60),
            Step::ExpectTerm(term) => self.expect_term(term),
            Step::KillLeader => {
                let leader = self.leader()?;
                self.crash(leader, Crash::Kill);
                return Some(leader);
            }
            Step::HangLeader => self.hang_leader(),
            Step::SnapshotVolume(m) => self.hosts[m].copy = self.fork_disks(m),
            Step::RestoreVolumes => self.restore_volumes(),
        }
        None
    }

    pub(super) fn leader_term(&self) -> Option<Term> {
        Some(self.hosts[self.leader()?].process.as_ref()?.leadership.term)
    }

    fn slow_down_disks(&mut self, percent: u32) {
        self.counts.fault("drill: slow disks");
        let election = self.knobs.election_ms() * MILLISECOND;
        let sync = self.timing.random_range(election..=3 * election);
        for host in &mut self.hosts {
            if self.timing.percent(percent) {
                host.slow_disk = (sync, Micros::MAX / 2);
            }
        }
    }

    fn expect_term(&mut self, term: Term) {
        // For this rule, equally slow disks are as good as fast ones.
        let mut record = self.liveness_record(Duration::ZERO..self.duration(), false);
        let before = Call { member: 0, span: Span::default(), answer: Some(term.0) };
        record.terms = vec![before, self.last_term_call()];
        self.checkers.liveness(&record, |rule| rule == "leader-stays");
    }

    fn hang_leader(&mut self) {
        let Some(leader) = self.leader() else { return };
        self.counts.fault("drill: hung leader");
        self.checkers.stall.expect_failover();

        let span = HANG_TIMEOUTS * self.knobs.election_ms() * MILLISECOND;
        let hang = (span, self.now + span);
        if self.timing.percent(50) {
            self.hosts[leader].slow_disk = hang;
        } else {
            self.hosts[leader].slow_apply = hang;
        }
    }

    fn restore_volumes(&mut self) {
        self.counts.fault("drill: volume snapshots restored");
        for m in 0..self.hosts.len() {
            if self.hosts[m].process.is_none() {
                continue;
            }
            self.crash(m, Crash::Kill);
            if let Some(copy) = self.hosts[m].copy.take() {
                self.hosts[m].disks = Some(copy);
                self.checkers.raft.put_back_unnoticed(m);
            }
            let delay_ms = self.timing.random_range(1..=self.knobs.election_ms());
            self.come_back(m, delay_ms);
        }
    }
}
