//! Drives the apply loop, and the flushes of the store.

use super::node::Driver;
use super::tasks::Notice;
use super::{Local, World};
use crate::host::{Actor, ApplyInput, ByNumber, Deltas, Input, Process, Token};
use crate::plan::Moment;
use crate::random::Draw;
use drystone_api::errors::EtcdError;
use drystone_judge::Outcome;
use drystone_machine::{Answer, TokenChange};
use drystone_member::drive::{AppliedBatch, ApplyAnswer, ApplyDriver, ApplyStep, Swept};
use drystone_raft::{ConfChange, SnapshotMeta};
use drystone_types::{Applied, LogIndex, MemberId, RevisionEvents};
use std::time::Duration;

/// How often a member looks at a compaction that is held.
const HELD_SWEEP_PAUSE: Duration = Duration::from_millis(10);

impl ApplyDriver<ByNumber> for Driver<'_> {
    fn publish(&mut self, events: Vec<RevisionEvents>, revision: i64, compacted: i64) {
        self.world.checkers.audit.published(self.m, &events);
        if let Some(process) = &mut self.world.hosts[self.m].process {
            process.feed.publish(events, revision, compacted);
            self.world.wake(self.m, Actor::Hub);
        }
    }

    fn store_replaced(&mut self, revision: i64, compacted: i64) {
        if let Some(process) = &mut self.world.hosts[self.m].process {
            process.feed.replaced(revision, compacted);
            self.world.wake(self.m, Actor::Hub);
        }
    }

    fn tokens_changed(&mut self, _: Vec<TokenChange>) {}

    fn applied(&mut self, applied: Applied) {
        if let Some(process) = &mut self.world.hosts[self.m].process {
            process.applied_term = applied.term.0;
            process.applied = applied.index.0;
        }
    }

    fn cluster_changed(&mut self) {
        self.world.end_if_removed(self.m);
    }

    fn membership_changed(&mut self, index: LogIndex, change: ConfChange) {
        self.world.input(self.m, Input::Membership(index, change, None));
    }

    fn answer(&mut self, id: u64, answer: Result<Answer, EtcdError>) {
        self.world.command_applied(self.m, id, answer);
    }

    fn answered(&mut self, upto: Applied) {
        let Some(process) = &mut self.world.hosts[self.m].process else { return };
        if std::mem::replace(&mut process.answered_term, upto.term) != upto.term {
            self.wake_consensus();
        }
    }

    fn release(&mut self, reads: Vec<Token>) {
        self.world.release(self.m, reads);
    }

    fn flush(&mut self) {
        self.world.flush(self.m);
    }

    fn wake_consensus(&mut self) {
        self.world.wake(self.m, Actor::Node);
    }
}

impl World {
    pub(super) fn run_apply(&mut self, m: usize) {
        let now = self.now;
        let Some(process) = &mut self.hosts[m].process else { return };
        if process.unreported.is_some() {
            return;
        }
        if now < process.apply_busy_until {
            let until = process.apply_busy_until;
            if let Some(process) = &mut self.hosts[m].process {
                process.awake[Actor::Apply as usize] = true;
            }
            self.at(until, self.for_process(m, Local::Run(Actor::Apply)));
            return;
        }
        let mut span = self.between(self.knobs.apply_us);
        let (extra, until) = self.hosts[m].slow_apply;
        if now < until {
            span = span.saturating_add(extra);
        }
        let clock = self.hosts[m].clock.duration(now);
        let Some(process) = &mut self.hosts[m].process else { return };
        process.apply_busy_until = now + span;
        if !process.apply.has_work()
            && let Some(input) = process.apply_inputs.pop_front()
            && let Some(answer) = process.apply.take(input, clock)
        {
            self.reply(m, answer);
        }
        let Some(process) = &mut self.hosts[m].process else { return };
        // As in the server, entries that are queued next share the batch.
        if matches!(process.apply_inputs.front(), Some(ApplyInput::Work(_)))
            && let Some(work) = process.apply_inputs.pop_front()
        {
            process.apply.take(work, clock);
        }
        match process.apply.advance(clock, process.persisted) {
            Ok(ApplyStep::Idle) => {}
            Ok(ApplyStep::Applied(batch)) => self.applied(m, batch),
            // The log's next sync wakes this actor.
            Ok(ApplyStep::WaitForLog) => return,
            Ok(ApplyStep::Install(snapshot)) => self.install(m, &snapshot),
            Err(error) => return self.give_up(m, &format!("applying: {error}")),
        }
        self.await_work(m);
    }

    /// Schedules the next run of the apply loop: at once if inputs wait, else by its timer.
    pub(super) fn await_work(&mut self, m: usize) {
        let clock = self.hosts[m].clock.duration(self.now);
        let Some(process) = &self.hosts[m].process else { return };
        if process.unreported.is_some() {
            return;
        }
        if process.apply.has_work() {
            return self.wake(m, Actor::Apply);
        }
        self.lead_leases(m);
        let is_sweep_held = self.knobs.are_sweeps_held && !self.settle.has_begun();
        if !is_sweep_held {
            self.sweep(m);
        }
        let Some(process) = &self.hosts[m].process else { return };
        let mut wait = process.apply.wait(clock);
        if is_sweep_held {
            wait = wait.max(HELD_SWEEP_PAUSE);
        }
        if !process.apply_inputs.is_empty() {
            self.wake(m, Actor::Apply);
        }
        self.set_timer(m, Actor::Apply, wait);
    }

    fn reply(&mut self, m: usize, answer: ApplyAnswer<ByNumber>) {
        match answer {
            ApplyAnswer::Released(reads) => self.release(m, reads),
            ApplyAnswer::Renewed(..) => unreachable!("renewals do not go through the apply loop"),
            ApplyAnswer::TimeToLive(id, found) => self.time_to_live_found(m, id, found),
            ApplyAnswer::Leases(id, Ok(leases)) => self.leases_listed(m, id, leases),
            ApplyAnswer::Leases(id, Err(error)) | ApplyAnswer::MayRenew(id, Err(error)) => {
                self.finish_request(m, id, Outcome::Refused(error));
            }
            ApplyAnswer::MayRenew(_, Ok(())) => {}
            ApplyAnswer::MakeSnapshot(to) => self.make_snapshot(m, to),
            ApplyAnswer::Consensus(input) => self.input(m, input),
        }
    }

    /// Entries are in the store: they are checked, then a crash or a pause may come, and only then
    /// are they reported.
    fn applied(&mut self, m: usize, batch: AppliedBatch<ByNumber>) {
        let AppliedBatch { entries, done, .. } = &batch;
        self.counts.entries += entries.len() as u64;
        self.trace.record(
            self.now,
            format_args!("m{m} applied {} entries up to {}", entries.len(), done.applied.index),
        );
        self.notify_archiver(m, |process| Notice::applied(process, entries));

        let is_compared = self.compare_with_replay(m, entries, &done.outcomes);
        let process = self.hosts[m].process.as_ref().expect("it has just applied");
        if !is_compared {
            self.checkers.store.applied(
                self.now,
                m,
                entries,
                &done.outcomes,
                (process, &self.checkers.raft.memberships),
                &mut self.history.log,
            );
        }
        self.checkers.hashes.applied(m, process);
        self.checkers.bounds.inbox(self.now, m, process, &self.knobs);
        if self.is_crash_due(m, Moment::AfterApply) {
            return self.crash_as_scheduled(m);
        }
        if self.timing.percent(self.knobs.late_news_percent) {
            // The thread is held up here: readers see the new state, and no caller has an answer.
            let span = self.between(self.knobs.apply_us);
            if let Some(process) = &mut self.hosts[m].process {
                process.unreported = Some(batch);
                self.after(span, self.for_process(m, Local::Report));
            }
            return;
        }
        batch.carry_out(&mut Driver { world: self, m });
    }

    /// Reports a batch that was held back.
    pub(super) fn report_applied(&mut self, m: usize) {
        let Some(process) = &mut self.hosts[m].process else { return };
        if let Some(batch) = process.unreported.take() {
            batch.carry_out(&mut Driver { world: self, m });
            self.await_work(m);
        }
    }

    fn lead_leases(&mut self, m: usize) {
        let clock = self.hosts[m].clock.duration(self.now);
        let inbox_max = self.knobs.inbox_max;
        let Some(process) = &mut self.hosts[m].process else { return };
        let mut commands = process.apply.lease_commands(clock);
        // Half of the members propose everything, as earlier releases do. The machine must bear that too.
        if m % 2 == 1 {
            let membership = process.apply.machine().membership();
            commands.retain(|command| command.decision.may_be_proposed(membership));
        }
        for command in commands {
            let Some(process) = &mut self.hosts[m].process else { return };
            if process.inbox.len() >= inbox_max {
                return;
            }
            self.input(m, Input::Lead(command));
        }
    }

    /// Takes one step of a compaction, if it is due.
    fn sweep(&mut self, m: usize) {
        let clock = self.hosts[m].clock.duration(self.now);
        let Some(process) = &mut self.hosts[m].process else { return };
        if !process.apply.is_sweep_due(clock) {
            return;
        }
        match process.apply.sweep(|| clock) {
            Ok(Some(Swept { waiters, .. })) => {
                for id in waiters {
                    self.swept(m, id);
                }
            }
            Ok(None) => {}
            Err(error) => self.give_up(m, &format!("compaction: {error}")),
        }
    }

    fn flush(&mut self, m: usize) {
        let span = self.between(self.knobs.flush_us);
        let Some(process) = &mut self.hosts[m].process else { return };
        if std::mem::replace(&mut process.flushing, true) {
            process.flush_again = true;
            return;
        }
        self.after(span, self.for_process(m, Local::Flushed));
    }

    pub(super) fn store_flushed(&mut self, m: usize) {
        if self.is_crash_due(m, Moment::InFlush) {
            return self.crash_as_scheduled(m);
        }
        let Some(process) = &mut self.hosts[m].process else { return };
        process.flushing = false;
        match process.apply.machine().backend().flush() {
            Ok(durable) => process.flushed = process.flushed.max(durable.index.0),
            Err(error) => return self.give_up(m, &format!("the store's flush: {error}")),
        }
        self.counts.flushes += 1;
        if std::mem::take(&mut process.flush_again) {
            self.flush(m);
        }
        self.wake(m, Actor::Node);
    }

    /// Copies the store for a member. What was taken in meanwhile is applied before the copy is
    /// offered.
    fn make_snapshot(&mut self, m: usize, to: MemberId) {
        let host = &mut self.hosts[m];
        let (Some(process), Some(disks)) = (&mut host.process, &host.disks) else { return };
        let copy = process.apply.machine().applied();
        self.offered.insert((m, copy.index), disks.store.fork());
        process.apply_inputs.push_back(ApplyInput::SnapshotMade(to, Ok(copy)));
        self.trace.record(self.now, format_args!("m{m} makes snapshot {} for {to}", copy.index));
    }

    /// Replaces the store by a snapshot that came in.
    fn install(&mut self, m: usize, snapshot: &SnapshotMeta) {
        let host = &mut self.hosts[m];
        let clock = host.clock.duration(self.now);
        let (Some(process), Some(disks)) = (&mut host.process, &mut host.disks) else { return };
        let later = disks.received.split_off(&snapshot.index.next());
        let received = disks.received.remove(&snapshot.index);
        disks.received = later;
        let Some(store) = received else {
            return self.give_up(m, &format!("the files of snapshot {} are gone", snapshot.index));
        };
        disks.replace_store(snapshot.index, store);
        process.quarantine.store_replaced(snapshot.index);
        process.differs_after = None;
        let installed = process.apply.clear().and_then(|()| {
            process.deltas = Deltas::open(disks.store.clone())?;
            process.apply.install(process.deltas.store.clone(), clock)
        });
        let batch = match installed {
            Ok(batch) => batch,
            Err(error) => return self.give_up(m, &format!("installing: {error}")),
        };
        let applied = batch.done.applied;
        process.flushed = applied.index.0;
        process.flushing = false;
        self.counts.snapshots += 1;
        self.trace.record(self.now, format_args!("m{m} installed snapshot {}", applied.index));
        if !self.compare_with_replay(m, &[], &[]) {
            let seen = (self.hosts[m].process.as_ref(), &self.checkers.raft.memberships);
            self.checkers.store.installed(self.now, m, seen, applied);
        }
        self.checkers.raft.installed(m, applied.index);
        self.check_quarantine(m);
        if self.is_crash_due(m, Moment::AfterInstall) {
            return self.crash_as_scheduled(m);
        }
        batch.carry_out(&mut Driver { world: self, m });
    }
}

impl Process {
    /// The newest entry that was applied.
    pub(crate) fn applied_index(&self) -> LogIndex {
        self.apply.machine().applied().index
    }
}
