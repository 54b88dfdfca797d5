//! Drills with gray failures, in which every member keeps sending heartbeats.
//!
//! A client holds a short lease throughout. It renews the lease and writes at every voter, as a client with
//! several endpoints would, and the judge checks how long the answers take. Another client has died, and its lease
//! must expire.

use super::World;
use super::live::LiveCall;
use crate::clock::{MILLISECOND, Micros, SECOND};
use crate::network::LargeMessages;
use crate::plan::{Crash, Op, Put};
use crate::random::Draw;
use crate::requests::{self, Seen};
use drystone_api::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
};
use drystone_judge::liveness::{Call, Conditions, Lease, Phase, Record, Slack, Span};
use drystone_judge::{Outcome, Request, Response};
use rand::RngExt;
use rand::seq::SliceRandom;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Simulated machines never stall, and have next to nothing to catch up with.
const SLACK: Slack = Slack { catch_up: Duration::ZERO, late_timeouts: 0.5 };
/// Twice the election timeouts that a recovery may take.
const FAILURE_TIMEOUTS: u64 = 10;
/// Members remember a slow sync for up to so many election timeouts, and earlier faults must not count.
pub(super) const REST_TIMEOUTS: u64 = 12;
const LEASE: i64 = 1 << 50;
const DEAD_LEASE: i64 = LEASE + 1;
/// Far from the values of the plan, and from those of the last writes.
const VALUES_FROM: u32 = 3_500_000_000;

/// The trouble in a drill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GrayFailure {
    /// A random majority works. The other voters get hung disks and bad links, in any combination.
    FaultyMinority,
    /// One follower reaches a working majority that includes the leader, but the leader does not reach all of it.
    HungFollowers,
    /// The apply side of one follower hangs. Only that follower gets the last entries, and then all but a bare majority
    /// are killed, including the leader.
    HungSuccessor,
    /// The disk or the apply side of one member after another hangs, each time for less than the patience.
    RecurringStalls,
    /// Entries take several election timeouts to arrive, but they do arrive.
    SlowLinks,
    /// Every member takes longer than a TTL to apply a write.
    BusyApply,
    /// The leader applies slowly, and the lease is revoked at a follower.
    LaggingLeader,
    /// All members and the client are paused for longer than a TTL.
    PauseAll,
}

impl GrayFailure {
    /// Each with its weight.
    pub(crate) const CHOICES: [Self; 11] = [
        Self::FaultyMinority,
        Self::FaultyMinority,
        Self::FaultyMinority,
        Self::FaultyMinority,
        Self::HungFollowers,
        Self::HungSuccessor,
        Self::RecurringStalls,
        Self::SlowLinks,
        Self::BusyApply,
        Self::LaggingLeader,
        Self::PauseAll,
    ];

    /// Whether writes queue up, while renewals must not.
    pub(crate) fn is_busy(self) -> bool {
        matches!(self, Self::SlowLinks | Self::BusyApply)
    }

    pub(crate) fn needs_writes(self) -> bool {
        matches!(
            self,
            Self::FaultyMinority
                | Self::HungFollowers
                | Self::HungSuccessor
                | Self::RecurringStalls
        )
    }
}

/// A drill in progress.
#[derive(Debug)]
pub(super) struct GrayDrill {
    failure: GrayFailure,
    voters: Vec<usize>,
    /// When the lease is granted. The failure begins one election timeout later.
    granted_at: Micros,
    /// As granted. A member may have a higher minimum.
    ttl: Duration,
    stage: Stage,
    terms: Vec<Call<u64>>,
    stalled_until: Micros,
    /// The number of writes before the leader was killed.
    writes_before_kill: Option<usize>,
    writes: Vec<LiveCall>,
    renewals: Vec<LiveCall>,
    lookups: Vec<LiveCall>,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    Resting,
    Holding { grant: LiveCall },
    Failing { since: Micros },
}

impl World {
    pub(super) fn plan_gray_drill(&self, failure: GrayFailure, voters: Vec<usize>) -> GrayDrill {
        GrayDrill {
            failure,
            voters,
            granted_at: self.now + REST_TIMEOUTS * self.election(),
            ttl: Duration::ZERO,
            stage: Stage::Resting,
            terms: Vec::new(),
            stalled_until: 0,
            writes_before_kill: None,
            writes: Vec::new(),
            renewals: Vec::new(),
            lookups: Vec::new(),
        }
    }

    /// Call it twice per election timeout. False when the drill is over.
    pub(super) fn continue_gray_drill(&mut self, drill: &mut GrayDrill) -> bool {
        match drill.stage {
            Stage::Resting if self.now < drill.granted_at => {}
            Stage::Resting => {
                let ttl = self.drill_ttl_seconds();
                let [_, grant] = [DEAD_LEASE, LEASE].map(|id| {
                    self.call(drill.voters[0], Request::LeaseGrant(LeaseGrantRequest { id, ttl }))
                });
                drill.granted_at = self.now;
                drill.stage = Stage::Holding { grant };
            }
            Stage::Holding { .. } if self.now < drill.granted_at + self.election() => {}
            Stage::Holding { grant } => {
                // An alarm or a quarantine may be left from the plan.
                let (Some(Outcome::Answered(Response::LeaseGrant(granted))), Some(_)) =
                    (self.outcome(grant), self.leader())
                else {
                    return false;
                };
                drill.ttl = Duration::from_secs(granted.ttl.cast_unsigned());
                drill.stage = Stage::Failing { since: self.now };
                self.begin_gray_failure(drill);
            }
            Stage::Failing { since }
                if self.now < since + self.failure_span() + self.election() =>
            {
                match drill.failure {
                    GrayFailure::RecurringStalls => self.stall_briefly(drill),
                    GrayFailure::HungSuccessor => self.strand_newest_entries(drill, since),
                    _ => {}
                }
                self.use_cluster(drill);
            }
            Stage::Failing { since } => {
                match drill.writes_before_kill {
                    Some(count) => self.expect_any_write(&drill.writes[count..]),
                    None => self.judge_gray_drill(drill, since),
                }
                self.heal();
                self.call(drill.voters[0], Request::LeaseRevoke(LeaseRevokeRequest { id: LEASE }));
                return false;
            }
        }
        true
    }

    pub(super) fn election(&self) -> Micros {
        self.knobs.election_ms() * MILLISECOND
    }

    fn drill_ttl_seconds(&self) -> i64 {
        (2 * self.election()).div_ceil(SECOND).max(2).cast_signed()
    }

    /// Long enough to recover, and to lose a lease.
    fn failure_span(&self) -> Micros {
        let ttl = self.drill_ttl_seconds().cast_unsigned() * SECOND;
        (2 * ttl).max(FAILURE_TIMEOUTS * self.election())
    }

    fn begin_gray_failure(&mut self, drill: &mut GrayDrill) {
        self.trace.record(self.now, format_args!("drill: {:?}", drill.failure));
        let leader = self.leader().expect("it was checked");
        let span = self.failure_span();
        let until = self.now + span;

        match drill.failure {
            GrayFailure::FaultyMinority => {
                self.counts.fault("drill: faulty minority");
                self.break_minority(drill.voters.clone(), leader, until);
            }
            GrayFailure::HungFollowers => {
                self.counts.fault("drill: hung followers");
                let mut followers = Vec::from_iter(drill.voters.iter().filter(|m| **m != leader));
                followers.shuffle(&mut self.timing);
                let (hung, working) = followers.split_at(followers.len() / 2);
                hung.iter().for_each(|m| self.hosts[**m].hung_disk = self.now..until);
                for m in &working[1..] {
                    self.network.cut(leader, **m, until);
                    self.network.cut(**m, leader, until);
                }
            }
            GrayFailure::HungSuccessor => {
                self.counts.fault("drill: hung successor");
                drill.voters.shuffle(&mut self.timing);
                drill.voters.sort_by_key(|m| *m == leader);
                let hung = &mut self.hosts[drill.voters[0]];
                hung.process.iter_mut().for_each(|it| it.apply_busy_until = until + span);
            }
            GrayFailure::RecurringStalls => self.counts.fault("drill: recurring stalls"),
            GrayFailure::SlowLinks => {
                self.counts.fault("drill: slow links");
                let slow = LargeMessages::Delayed(3 * self.election());
                (0..self.hosts.len()).for_each(|to| self.network.limit(leader, to, slow, until));
            }
            GrayFailure::BusyApply => {
                self.counts.fault("drill: busy apply");
                for process in self.hosts.iter_mut().filter_map(|host| host.process.as_mut()) {
                    process.apply_busy_until = until;
                }
            }
            GrayFailure::LaggingLeader => {
                self.counts.fault("drill: lagging leader");
                let busy_until = self.now + self.election() * 3 / 4;
                self.hosts[leader]
                    .process
                    .iter_mut()
                    .for_each(|it| it.apply_busy_until = busy_until);
                let follower =
                    drill.voters.iter().find(|m| **m != leader).expect("there are three");
                self.call(*follower, Request::LeaseRevoke(LeaseRevokeRequest { id: LEASE }));
                return;
            }
            GrayFailure::PauseAll => {
                self.counts.fault("drill: pause of all");
                let resumed_at = until - self.election();
                self.hosts.iter_mut().for_each(|host| host.paused_until = resumed_at);
            }
        }
        self.use_cluster(drill);
    }

    fn break_minority(&mut self, mut voters: Vec<usize>, leader: usize, until: Micros) {
        voters.shuffle(&mut self.timing);
        if self.timing.percent(80) {
            voters.sort_by_key(|m| *m != leader);
        }

        for &faulty in &voters[..(voters.len() - 1) / 2] {
            let host = &mut self.hosts[faulty];
            match self.timing.random_range(0..4) {
                0 | 1 => host.hung_disk = self.now..until,
                2 => host.process.iter_mut().for_each(|it| it.apply_busy_until = until),
                _ => {}
            }

            let drops_large = self.timing.percent(30);
            for &other in voters.iter().filter(|other| **other != faulty) {
                let (outward, inward) = ((faulty, other), (other, faulty));
                let cut: &[(usize, usize)] = match self.timing.random_range(0..8) {
                    0 | 1 => &[outward, inward],
                    2 => &[outward],
                    3 => &[inward],
                    _ => &[],
                };
                cut.iter().for_each(|(from, to)| self.network.cut(*from, *to, until));
                if drops_large {
                    self.network.limit(faulty, other, LargeMessages::Dropped, until);
                }
            }
        }
    }

    /// The later steps of [`GrayFailure::HungSuccessor`]. The first voter is the hung one, and the last one leads.
    fn strand_newest_entries(&mut self, drill: &mut GrayDrill, since: Micros) {
        let (survivors, killed) = drill.voters.split_at(drill.voters.len() / 2 + 1);
        let leader = *killed.last().expect("there are three");
        let stranded_at = since + 3 * self.election() / 2;
        if self.now < stranded_at || drill.writes_before_kill.is_some() {
            return;
        }

        if drill.stalled_until == 0 {
            drill.stalled_until = self.now + self.election();
            survivors[1..].iter().for_each(|m| self.network.cut(leader, *m, drill.stalled_until));
            return;
        }

        // A follower with a full backlog acknowledges nothing, so it would be no part of a majority. Without the
        // kills, this remains an ordinary faulty minority.
        let hung = self.hosts[survivors[0]].process.as_ref();
        if hung.is_some_and(|it| it.consensus.node().has_apply_backlog()) {
            return;
        }

        drill.writes_before_kill = Some(drill.writes.len());
        for &m in killed {
            self.crash(m, Crash::Kill);
            self.come_back(m, self.failure_span() / MILLISECOND);
        }
    }

    /// The five election timeouts are not guaranteed here, because the working voters are no majority.
    fn expect_any_write(&mut self, writes: &[LiveCall]) {
        if !writes.iter().any(|it| matches!(self.outcome(*it), Some(Outcome::Answered(_)))) {
            let rule = "members elect a leader although the newest log's member cannot apply";
            self.checkers.add_violation("liveness", rule, format!("at {} us", self.now));
        }
    }

    /// Begins the next stall, unless the last one has only just ended.
    fn stall_briefly(&mut self, drill: &mut GrayDrill) {
        if self.now < drill.stalled_until + self.election() / 2 {
            return;
        }

        // A stall can begin just before a tick, and clocks drift.
        let ticks = self.knobs.election_ticks as u64;
        let span_max = self.election() * (ticks * 3 / 2 - 1) / ticks * 94 / 100;
        let until = self.now + self.timing.random_range(self.election() / 2..=span_max);
        drill.stalled_until = until;

        let any = self.timing.pick(&drill.voters);
        let m = self.leader().filter(|_| self.timing.percent(70)).unwrap_or(any);
        let host = &mut self.hosts[m];
        match self.timing.percent(50) {
            true => host.hung_disk = self.now..until,
            false => host.process.iter_mut().for_each(|it| it.apply_busy_until = until),
        }
    }

    fn use_cluster(&mut self, drill: &mut GrayDrill) {
        drill.terms.push(self.term_call());
        for &m in &drill.voters {
            if self.now < self.hosts[m].paused_until {
                continue;
            }
            drill
                .renewals
                .push(self.call(m, Request::LeaseKeepAlive(LeaseKeepAliveRequest { id: LEASE })));

            if drill.failure.needs_writes() {
                let lookup = LeaseTimeToLiveRequest { id: DEAD_LEASE, keys: false };
                drill.lookups.push(self.call(m, Request::LeaseTimeToLive(lookup)));
            }

            // A few are enough where they only queue up.
            if drill.failure.needs_writes() || drill.writes.len() < 3 {
                let value =
                    VALUES_FROM + u32::try_from(drill.writes.len()).expect("a drill is short");
                let put =
                    requests::request(&Op::Put(Put { value, ..Put::default() }), &Seen::default());
                drill.writes.push(self.call(m, put.expect("a put is a request")));
            }
        }
    }

    /// The newest term of any member.
    fn term_call(&self) -> Call<u64> {
        let terms = self.hosts.iter().filter_map(|it| Some(it.process.as_ref()?.leadership.term.0));
        Call { member: 0, span: self.duration()..self.duration(), answer: terms.max() }
    }

    /// The leader's term at the end of a drill. A leader that has stepped down counts as replaced.
    pub(super) fn last_term_call(&self) -> Call<u64> {
        Call { answer: Some(self.leader_term().map_or(u64::MAX, |it| it.0)), ..self.term_call() }
    }

    /// Begins a record of this `span` for the judge.
    ///
    /// The client asks all voters at once, and needs one response. So the record has a single member, which must serve.
    pub(super) fn liveness_record(&self, span: Span, is_busy: bool) -> Record {
        let conditions = Conditions { is_busy, ..Conditions::healthy(1) };
        Record {
            election_timeout: Duration::from_micros(self.election()),
            slack: SLACK,
            phases: vec![Phase { span, conditions }],
            ..Record::default()
        }
    }

    /// Of the calls that were sent together, the fastest success counts, unless one says that the lease is lost.
    fn rounds<T: Copy + Ord>(&self, calls: &[LiveCall], read: fn(&Response) -> T) -> Vec<Call<T>> {
        let calls = Vec::from_iter(calls.iter().map(|call| {
            let it = &self.history.operations[call.operation];
            let answer =
                if let Outcome::Answered(it) = &it.outcome { Some(read(it)) } else { None };
            Call { member: 0, span: it.called_at..it.returned_at, answer }
        }));
        let rounds = calls.chunk_by(|one, next| one.span.start == next.span.start);
        let rank = |it: &&Call<T>| (it.answer.is_none(), it.answer, it.span.end);
        rounds.filter_map(|round| round.iter().min_by_key(rank).cloned()).collect()
    }

    fn judge_gray_drill(&mut self, drill: &GrayDrill, since: Micros) {
        let end = since + self.failure_span();
        // No time passes for the lease while everything is paused.
        let start =
            if drill.failure == GrayFailure::PauseAll { end - self.election() } else { since };
        let [start, end] = [start, end].map(Duration::from_micros);
        let mut record = self.liveness_record(start..end, drill.failure.is_busy());
        record.terms = Vec::from_iter(drill.terms.iter().cloned().chain([self.last_term_call()]));

        let is_alive = |it: &Response| match it {
            Response::LeaseKeepAlive(it) => it.ttl > 0,
            other => matches!(other, Response::LeaseTimeToLive(it) if it.granted_ttl > 0),
        };
        let [renewals, lookups] =
            [&drill.renewals, &drill.lookups].map(|it| self.rounds(it, is_alive));
        let (ttl, granted) = (drill.ttl, Duration::from_micros(drill.granted_at)..start);
        record.writes = self.rounds(&drill.writes, |_| ());
        record.leases = vec![
            Lease { id: LEASE, ttl, granted: start..start, renewals, lookups: Vec::new() },
            Lease { id: DEAD_LEASE, ttl, granted, renewals: Vec::new(), lookups },
        ];

        self.checkers.liveness(&record, |rule| match rule {
            // The lease was revoked. The witness checks that no renewal succeeded after that.
            _ if drill.failure == GrayFailure::LaggingLeader => false,
            "leader-stays" => {
                drill.failure.is_busy() || drill.failure == GrayFailure::RecurringStalls
            }
            // It is for clusters without faults.
            "lease-punctual" => false,
            _ => true,
        });
    }
}
