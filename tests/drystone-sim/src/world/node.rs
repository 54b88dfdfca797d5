//! Drives the consensus loop.

use super::World;
use super::log::promise;
use crate::checkers::stall::Tick;
use crate::host::{Actor, ApplyInput, ByNumber, Input, Process, Token};
use crate::random::Draw;
use drystone_api::errors::EtcdError;
use drystone_judge::Outcome;
use drystone_machine::FeatureLevel;
use drystone_member::drive::{ConsensusAnswer, ConsensusDriver, LogInput, Progress};
use drystone_member::{Leadership, Work};
use drystone_raft::{Message, MessageKind, StepError};
use drystone_types::LogIndex;

/// The read that a member waits for when it starts; requests of clients have other numbers.
pub(super) const START: Token = 0;

/// Ticks in a hundred at which a member does what the server does every few seconds.
const PERIODIC_PERCENT: u32 = 10;

/// Carries out what the loops of one member decide. A crash may come in the middle: what follows
/// it finds no process and does nothing.
pub(super) struct Driver<'a> {
    pub(super) world: &'a mut World,
    pub(super) m: usize,
}

impl ConsensusDriver<ByNumber> for Driver<'_> {
    fn answer(&mut self, answer: ConsensusAnswer<ByNumber>) {
        let world = &mut *self.world;
        let m = self.m;
        match answer {
            ConsensusAnswer::Refused(id, EtcdError::TimeoutDueToLeaderFail) => {
                world.finish_request(m, id, Outcome::Unknown)
            }
            ConsensusAnswer::Refused(id, error) | ConsensusAnswer::ReadRefused(id, error) => {
                world.turn_away(m, id, error);
            }
            ConsensusAnswer::Membership { index, counted, .. } => {
                world.members_counted(m, index, counted);
            }
            ConsensusAnswer::Learner(id, checked) => world.learner_checked(m, id, checked),
            ConsensusAnswer::Transfer(_, Ok(())) => world.counts.fault("leadership moved"),
            ConsensusAnswer::HandOver(_, Some(_)) => world.counts.fault("leadership handed over"),
            ConsensusAnswer::Transfer(..)
            | ConsensusAnswer::HandOver(..)
            | ConsensusAnswer::TakeOver(_) => {}
        }
    }

    fn leadership_changed(&mut self, leadership: Leadership) {
        let world = &mut *self.world;
        let m = self.m;
        let by_itself = if leadership.is_leader { ", itself" } else { "" };
        let Leadership { leader, term, .. } = leadership;
        world
            .trace
            .record(world.now, format_args!("m{m} follows {leader} in term {term}{by_itself}"));
        world.checkers.raft.leadership(world.now, m, leadership);
        let Some(process) = &mut world.hosts[m].process else { return };
        match (
            std::mem::replace(&mut process.leadership, leadership).is_leader,
            leadership.is_leader,
        ) {
            (false, true) => world.counts.leaders += 1,
            (true, false) => world.check_cause(m),
            _ => {}
        }
    }

    fn committed(&mut self, index: LogIndex) {
        self.world.checkers.raft.committed(self.world.now, self.m, index);
    }

    fn applied(&self) -> LogIndex {
        self.world.hosts[self.m].process.as_ref().map_or(LogIndex(0), |p| LogIndex(p.applied))
    }

    fn send(&mut self, messages: Vec<Message>) {
        self.world.send(self.m, messages);
    }

    fn log(&mut self, input: LogInput) {
        if let Some(process) = &mut self.world.hosts[self.m].process {
            process.log_inputs.push_back(input);
            self.world.wake(self.m, Actor::Log);
        }
    }

    fn apply(&mut self, input: ApplyInput) {
        let world = &mut *self.world;
        let m = self.m;
        if world.hosts[m].process.is_none() {
            return;
        }
        if let ApplyInput::Work(work) = &input {
            for item in work {
                if let Work::Entries(entries) = item {
                    world.checkers.raft.handed_out(world.now, m, entries);
                }
                world.note_committed(m, item);
            }
            world.follow_members();
        }
        world.apply_input(m, input);
    }

    fn release(&mut self, reads: Vec<Token>) {
        self.world.release(self.m, reads);
    }
}

impl World {
    pub(super) fn run_node(&mut self, m: usize) {
        let clock = self.hosts[m].clock.duration(self.now);
        let Some(process) = &self.hosts[m].process else { return };
        let is_tick_due = clock >= process.consensus.next_tick();
        let unreachable_voters = is_tick_due.then(|| self.unreachable_voters(m));
        let Some(process) = &mut self.hosts[m].process else { return };
        let mut tick = Tick::Alone;
        while !process.consensus.is_full() {
            let Some(input) = process.inbox.pop(clock) else { break };
            if self.proposals.is_abandoned(&input) {
                continue;
            }
            tick = Tick::AfterInputs;
            let mut heartbeat_from = None;
            match &input {
                Input::Lead(command) => self.checkers.expiry.decided(m, command),
                Input::Peer(message) => {
                    self.checkers.expiry.received(m, message);
                    if message.kind == MessageKind::Heartbeat {
                        heartbeat_from = Some(message.from);
                    }
                }
                Input::Propose { id, .. } | Input::Change { id, .. } => {
                    process.waiters.extend([*id])
                }
                _ => {}
            }
            match process.consensus.take(input) {
                Ok(()) if heartbeat_from.is_some() => {
                    if process.consensus.node().status().leader == heartbeat_from {
                        process.leaderless_ticks = 0;
                    }
                }
                Ok(()) => {}
                Err(StepError::UnknownLeader { leader, .. })
                    if process.apply.machine().membership().is_removed(leader) => {}
                // Its disks are a copy from the time when it was alone.
                Err(StepError::UnknownLeader { .. }) if self.checkers.raft.lacks_entries(m) => {
                    return self.lost(m, true);
                }
                Err(error) => return self.give_up(m, &error.to_string()),
            }
        }
        process.load.is_in_round = true;
        let is_quarantined = process.is_quarantined();
        let must_not_win = process.consensus.reported().is_quarantined
            && !process.leadership.is_leader
            && process.leaderless_ticks < 3 * self.knobs.election_ticks;
        if process.apply.machine().membership().migration() != drystone_machine::Migration::Never {
            process.consensus.withhold_first_entry();
        }
        let level = process.apply.machine().membership().feature_level();
        process
            .consensus
            .set_fast_failover(level >= FeatureLevel::FAST_FAILOVER, process.answered_term);
        process
            .consensus
            .set_priorities(process.apply.machine().membership().priorities().current());
        if let Some(unreachable_voters) = unreachable_voters {
            process.consensus.erase_log(&process.log_erasure);
            process.consensus.set_bytes_arrived(self.network.bytes_arrived(m, self.now));
            process.consensus.set_unreachable_voters(unreachable_voters);
            if process.serving {
                process.consensus.serves_clients();
            }
        }
        let Process { consensus, requests, waiters, announcement, own_change, proofs, .. } =
            process;
        let progress = Progress {
            persisted: process.persisted,
            applied: LogIndex(process.applied),
            flushed: LogIndex(process.flushed),
            is_quarantined,
        };
        let is_waiting = |id| {
            waiters.contains(&id)
                && (requests.contains_key(&id)
                    || proofs.contains_key(&id)
                    || [*announcement, *own_change, self.proposals.awaited].contains(&Some(id)))
        };
        let round = consensus.finish_round(clock, progress, is_waiting);
        if !consensus.node().has_lost_entries() {
            self.checkers.raft.votes(self.now, m);
        }
        if process.leadership.is_leader || !is_quarantined {
            process.leaderless_ticks = 0;
        } else if round.has_ticked {
            process.leaderless_ticks += 1;
        }
        let seen = (&*process, &self.checkers.raft.memberships);
        self.checkers.stall.round(
            self.now,
            m,
            process,
            &round.effects,
            round.has_ticked.then_some(tick),
        );
        self.checkers.expiry.round(self.now, m, seen, &round.effects);
        for append in &round.effects.append {
            self.checkers.raft.promised(m, promise(append));
        }
        if must_not_win && is_quarantined && round.effects.leadership.is_some_and(|it| it.is_leader)
        {
            let text = format!("m{m} at {} us", self.now);
            let rule = "a quarantined member is elected only if no other is";
            self.checkers.add_violation("quarantine", rule, text);
        }
        for append in &round.effects.append {
            self.appending(m, &append.entries);
        }
        let has_ticked = round.has_ticked;
        round.carry_out(&mut Driver { world: self, m });
        self.round_ended(m);
        if has_ticked {
            self.note_disturbances();
            self.contact_as_removed(m);
            self.decide_for_tenants(m);
            self.collect_deltas(m);
            if self.timing.percent(PERIODIC_PERCENT) {
                self.raise_feature_level(m);
                self.open_or_close(m);
                self.change_priority(m);
                self.false_alarm(m);
                self.keep_health(m);
                self.compare_hashes(m);
                self.compare_digests(m);
            }
        }
        self.await_inputs(m);
    }

    /// The voters to which a member's transport would have no connection.
    fn unreachable_voters(&self, m: usize) -> usize {
        let Some(process) = &self.hosts[m].process else { return 0 };
        let is_reachable = |other: &usize| {
            self.hosts[*other].process.is_some()
                && !self.network.is_cut(m, *other, self.now)
                && !self.network.is_cut(*other, m, self.now)
        };
        let voters = process.apply.machine().membership().conf_state().voters;
        voters.iter().filter(|id| !self.numbers.get(id).is_some_and(is_reachable)).count()
    }

    /// The connections of a leader that lives may close too.
    fn false_alarm(&mut self, m: usize) {
        let Some(process) = &self.hosts[m].process else { return };
        if self.knobs.incidents > 0 && !self.settle.has_begun() && self.timing.percent(10) {
            self.counts.fault("false alarm of a disconnection");
            self.input(m, Input::disconnected(process.leadership.leader));
        }
    }

    /// Lets the consensus loop go on with what waits, or at its next tick.
    pub(super) fn await_inputs(&mut self, m: usize) {
        let clock = self.hosts[m].clock.duration(self.now);
        let Some(process) = &self.hosts[m].process else { return };
        let due_at = process.inbox.due_at();
        let next_tick = process.consensus.next_tick();
        if due_at <= clock {
            self.wake(m, Actor::Node);
        } else {
            self.set_timer(m, Actor::Node, due_at.min(next_tick).saturating_sub(clock));
        }
    }

    /// A member that starts serves no clients before it has published its name and URLs, or, if
    /// they are known, before one read was confirmed: it must not show older state than it did
    /// before it stopped (the server's `announce`).
    pub(super) fn confirm_start(&mut self, m: usize) {
        let Some(process) = &self.hosts[m].process else { return };
        if process.serving {
            return;
        }
        if self.is_known_by_name(m) {
            self.input(m, Input::Read(START));
        } else {
            self.announce(m);
        }
    }

    pub(super) fn apply_input(&mut self, m: usize, input: ApplyInput) {
        if let Some(process) = &mut self.hosts[m].process {
            process.apply_inputs.push_back(input);
            self.wake(m, Actor::Apply);
        }
    }

    /// Refuses a request that had no effect.
    pub(super) fn turn_away(&mut self, m: usize, id: u64, error: EtcdError) {
        if id == START {
            return self.confirm_start(m);
        }
        self.finish_request(m, id, Outcome::TurnedAway(error));
    }
}
