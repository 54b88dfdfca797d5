//! The end of a run: the faults are over, and the cluster must recover.

use super::World;
use super::drill::{STEP_TIMEOUTS_MAX, Step};
use super::gray::GrayDrill;
use super::priority::SETTLED_TIMEOUTS_MAX;
use crate::clock::{Micros, SECOND};
use crate::plan::{Ask, Op, Put, Range};
use crate::report::Report;
use drystone_judge::{Outcome, Request};
use std::collections::BTreeSet;

/// How long a healed cluster may take until it serves writes at every member. Elections take
/// one or two timeouts; a receiver of a snapshot, or a log that was held up, takes longer.
const SERVE_MAX: Micros = 60 * SECOND;
/// How long leases are given to end by themselves: the longest, twice an election timeout, and
/// a few looks at the clock.
const LEASES_END: Micros = 20 * SECOND;
/// How long members and watchers may take to become equal after that.
const EVEN_MAX: Micros = 30 * SECOND;
/// How long members may take to find a majority before the run ends without one.
const QUORUM_GRACE: Micros = 10 * SECOND;
/// How long nothing is written before the power fails.
const QUIET: Micros = 3 * SECOND;
const PAUSE_MS: u64 = 250;

/// Which part of the end has been reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Faults,
    /// Waiting until each member has served a write since the faults ended.
    Serving,
    /// Waiting for leases to end.
    Leases,
    /// Waiting until a member of the highest priority leads, and stays the leader.
    Leader,
    /// Waiting until all members and watchers have everything.
    Even,
    /// Waiting until all members have applied this much, and nothing more, for a while.
    Quiet(Option<u64>),
    /// Waiting until a bare majority serves again.
    Majority,
    /// Waiting until each member has served a write after this step of a drill.
    Drill(Step),
}

/// How far the end of a run is.
#[derive(Debug, Default)]
pub(super) struct Settle {
    phase: Phase,
    since: Micros,
    /// Members that have answered a write since the faults ended, learners a read.
    served: BTreeSet<usize>,
    /// Values of the last writes are numbered from here.
    writes: u32,
    /// Whether the quiet end has begun.
    is_quiet: bool,
    /// Members that stay down while a bare majority must serve.
    absent: Vec<usize>,
    /// The remaining steps of the drill, once it has been planned.
    drill: Option<std::vec::IntoIter<Step>>,
    /// While there is one, it runs instead of the phase.
    pub(super) gray: Option<GrayDrill>,
}

/// Numbers of the values of these writes; the plan's are far below.
const VALUES_FROM: u32 = 3_000_000_000;

impl Settle {
    pub(super) fn has_begun(&self) -> bool {
        self.phase != Phase::Faults
    }

    pub(super) fn is_quiet(&self) -> bool {
        self.is_quiet
    }
}

impl World {
    pub(super) fn settle(&mut self) {
        if let Some(mut drill) = self.settle.gray.take() {
            self.settle.gray = self.continue_gray_drill(&mut drill).then_some(drill);
            self.settle.since = self.now;
            return self.settle_in(self.knobs.election_ms() / 2);
        }

        let waited = self.now - self.settle.since;
        match self.settle.phase {
            Phase::Faults => {
                self.trace.record(self.now, format_args!("the faults end"));
                self.heal();
                self.clients.iter_mut().for_each(super::Client::clear_queue);
                self.enter(Phase::Serving);
            }
            Phase::Serving | Phase::Majority => {
                // Stalled streams are read again, so that watchers get everything too.
                self.unstall_streams();
                if self.have_all_served() {
                    for m in std::mem::take(&mut self.settle.absent) {
                        self.come_back(m, 1);
                    }
                    self.enter(if self.settle.is_quiet { Phase::Even } else { Phase::Leases });
                } else if waited > QUORUM_GRACE && !self.settle.is_quiet && !self.can_recover() {
                    return self.without_majority();
                } else if waited > SERVE_MAX {
                    let text = format!("served: {:?}", self.settle.served);
                    let rule = match self.settle.phase {
                        Phase::Majority => {
                            "a majority serves after a quiet time and a power failure"
                        }
                        _ => "every member serves writes again",
                    };
                    return self.stuck(rule, text);
                } else {
                    self.disarm();
                    self.write_everywhere();
                }
            }
            Phase::Leases if waited > LEASES_END => {
                self.enter(if self.knobs.priorities { Phase::Leader } else { Phase::Even });
            }
            Phase::Leases => self.disarm(),
            Phase::Leader => {
                let waited_max = SETTLED_TIMEOUTS_MAX * self.knobs.election_ms() * 1_000;
                if self.has_settled_leader()
                    || !self.can_recover()
                    || self.are_all_voters_quarantined()
                {
                    self.enter(Phase::Even);
                } else if waited > waited_max {
                    let text = format!("leader: {:?}", self.leader());
                    return self
                        .stuck("leadership settles on a member of the highest priority", text);
                }
            }
            // They elect each other in turn, and each writes an entry.
            Phase::Quiet(_) if self.are_all_voters_quarantined() => return self.without_majority(),
            Phase::Quiet(applied) if applied != self.applied_by_all() => {
                self.enter(Phase::Quiet(self.applied_by_all()));
            }
            Phase::Quiet(Some(_)) if waited > QUIET && self.is_even() => {
                let Some(absent) = self.restart_a_majority() else { return self.finish_run() };
                (self.settle.absent, self.settle.served) = (absent, BTreeSet::new());
                self.enter(Phase::Majority);
            }
            Phase::Quiet(_) if waited > EVEN_MAX => self.enter(Phase::Even),
            Phase::Quiet(_) => {}
            Phase::Even if self.knobs.quiet_end && !self.settle.is_quiet && self.is_even() => {
                self.settle.is_quiet = true;
                self.last_change();
                self.enter(Phase::Quiet(None));
            }
            Phase::Even
                if !self.settle.is_quiet && self.settle.drill.is_none() && self.is_even() =>
            {
                self.settle.drill = Some(self.plan_drill().into_iter());
                self.next_drill_step();
            }
            Phase::Drill(_) if self.have_all_served() => self.next_drill_step(),
            Phase::Drill(step) => {
                if waited > STEP_TIMEOUTS_MAX * self.knobs.election_ms() * 1_000 {
                    return self.stuck(step.rule(), format!("served: {:?}", self.settle.served));
                }
                self.write_everywhere();
            }
            Phase::Even => {
                if self.is_even() {
                    return self.finish_run();
                }
                if waited > EVEN_MAX && !self.can_recover() {
                    return self.without_majority();
                }
                if waited > EVEN_MAX {
                    let applied: Vec<_> = self
                        .hosts
                        .iter()
                        .map(|host| host.process.as_ref().map(|process| process.applied))
                        .collect();
                    let text = format!("applied: {applied:?}; watches: {}", self.watches_open());
                    return self.stuck("members and watchers become equal", text);
                }
            }
        }
        self.settle_in(PAUSE_MS);
    }

    fn have_all_served(&self) -> bool {
        (0..self.hosts.len()).all(|m| self.settle.served.contains(&m) || !self.serves(m))
    }

    fn next_drill_step(&mut self) {
        let Some(step) = self.settle.drill.as_mut().and_then(Iterator::next) else {
            self.hosts.iter_mut().for_each(|host| host.slow_disk = (0, 0));
            for m in std::mem::take(&mut self.settle.absent) {
                self.come_back(m, 1);
            }
            return self.enter(Phase::Even);
        };

        let stopped = self.run_drill_step(step);
        self.settle.absent.extend(stopped);
        self.settle.served.clear();
        self.enter(Phase::Drill(step));
        self.write_everywhere();
    }

    fn are_all_voters_quarantined(&self) -> bool {
        self.checkers.raft.memberships.newest().voters().all(|id| {
            let disks = self.numbers.get(&id).and_then(|m| self.hosts[*m].disks.as_ref());
            disks.is_none_or(|disks| disks.is_quarantined)
        })
    }

    fn enter(&mut self, phase: Phase) {
        self.settle.phase = phase;
        self.settle.since = self.now;
    }

    /// Whether a member is to serve at the end: those whose disks are lost or quarantined cannot.
    fn serves(&self, m: usize) -> bool {
        let is_sound = self.hosts[m].disks.as_ref().is_some_and(|disks| !disks.is_quarantined);
        self.belongs(m) && is_sound && !self.settle.absent.contains(&m)
    }

    /// Operators have removed, and faults destroyed, so many members that there is no majority.
    /// Safety is checked then, and liveness is not.
    fn without_majority(&mut self) {
        self.trace.record(self.now, format_args!("there is no majority any more"));
        self.counts.without_majority += 1;
        self.finished = true;
    }

    fn stuck(&mut self, rule: &'static str, text: String) {
        self.checkers.add_violation("liveness", rule, format!("at {} us: {text}", self.now));
        self.finished = true;
    }

    /// Lets each idle client write once at a member that has not served yet.
    fn write_everywhere(&mut self) {
        for m in 0..self.hosts.len() {
            let client = m % self.clients.len();
            if self.settle.served.contains(&m) || !self.serves(m) {
                continue;
            }
            if !self.clients[client].is_idle() {
                continue;
            }
            self.settle.writes += 1;
            let put =
                Put { value: VALUES_FROM + self.settle.writes, prev_kv: true, ..Put::default() };
            let number = |n: usize| u8::try_from(n).unwrap_or(0);
            let read = Range { serializable: true, ..Range::default() };
            let op = if self.is_learner(m) { Op::Range(read) } else { Op::Put(put) };
            let client = number(client);
            let member = number(m);
            self.enqueue(Ask { client, member, retries: 0, op });
        }
    }

    /// Records which member answered one of the last writes.
    pub(super) fn note_served(&mut self, operation: usize) {
        if !self.settle.has_begun() {
            return;
        }
        let record = &self.history.operations[operation];
        let Some(m) = self.numbers.get(&record.member) else { return };
        let counts = match &record.request {
            Request::Put(_) => true,
            Request::Range(range) => range.serializable && self.is_learner(*m),
            _ => false,
        };
        if counts && matches!(record.outcome, Outcome::Answered(_)) {
            self.settle.served.insert(*m);
        }
    }

    /// True when all members have applied the same, and no watcher has anything to come.
    fn is_even(&self) -> bool {
        let idle = self.clients.iter().all(super::Client::is_idle);
        let here = || (0..self.hosts.len()).filter(|m| self.serves(*m)).map(|m| &self.hosts[m]);
        let mut applied: Vec<u64> = here()
            .filter_map(|host| host.process.as_ref().map(|process| process.applied))
            .collect();
        applied.dedup();
        // Removed members have ended.
        let gone = self.hosts.iter().all(|host| !host.is_removed || host.process.is_none());
        let up = gone && here().all(|host| host.process.is_some());
        up && applied.len() == 1 && self.undelivered() == 0 && idle
    }

    /// The state of members' watchers, as text.
    fn watches_open(&self) -> String {
        let of = |host: &crate::host::Host| {
            let process = host.process.as_ref()?;
            let pieces: usize = process.outlets.values().map(|outlet| outlet.pieces).sum();
            Some(format!(
                "{} of {}: {:?}, {pieces} pieces, {} commands",
                process.watches.hub().revision(),
                process.feed.position().0,
                process.watches.hub().stats(),
                process.commands.len(),
            ))
        };
        format!("{:?}", self.hosts.iter().filter_map(of).collect::<Vec<_>>())
    }

    /// Members whose watchers do not have everything yet.
    fn undelivered(&self) -> usize {
        let behind = |process: &crate::host::Process| {
            let (revision, _) = process.feed.position();
            let stats = process.watches.hub().stats();
            process.watches.hub().revision() < revision
                || stats.unsynced > 0
                || stats.queued_bytes > 0
                || !process.commands.is_empty()
        };
        self.hosts.iter().filter_map(|host| host.process.as_ref()).filter(|p| behind(p)).count()
            + self.events_travel()
    }

    fn finish_run(&mut self) {
        self.finished = true;
        self.drain_streams();
        self.history.settled_at = Some(self.duration());
        self.checkers.hashes.finish(&self.hosts);
    }

    pub(crate) fn report(mut self) -> Report {
        if self.checkers.replay.is_some() {
            self.checkers.verdict.extend(self.check_segments());
        } else {
            self.counts.searched += u64::from(self.checkers.history(&self.history, self.seed));
        }

        let mut marks = drystone_probe::take_marks();
        marks.retain(|_, count| *count > 0);
        Report {
            seed: self.seed,
            trace_hash: self.trace.hash(),
            events: self.trace.events(),
            simulated: self.duration(),
            violations: self.checkers.violations(),
            counts: self.counts,
            marks,
            trace: self.trace.take_lines(),
        }
    }
}
