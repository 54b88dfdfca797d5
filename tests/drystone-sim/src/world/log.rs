//! Drives the log loop: an append takes effect when its sync ends, and a crash may come before.

use super::{Local, World};
use crate::host::{Actor, Input, Process, Promise};
use crate::plan::Moment;
use drystone_backend::Backend;
use drystone_member::{Append, Persisted};

impl World {
    pub(super) fn run_log(&mut self, m: usize) {
        let Some(process) = &self.hosts[m].process else { return };
        if !process.syncing && !process.log_inputs.is_empty() {
            self.begin_sync(m);
        }
    }

    pub(super) fn begin_sync(&mut self, m: usize) {
        let Some(process) = &mut self.hosts[m].process else { return };
        process.syncing = true;
        let Process { log, log_reader, log_inputs, inbox, .. } = process;
        let waiting = inbox.len();
        let inputs = std::iter::from_fn(|| log_inputs.pop_front());
        let gathered = log.gather(inputs, |wanted| {
            inbox.push(Input::LogRead(log_reader.read(&wanted)));
        });
        let has_read = inbox.len() > waiting;
        if let Err(error) = gathered {
            return self.give_up(m, &format!("the log: {error}"));
        }
        if has_read {
            self.wake(m, Actor::Node);
        }
        let mut span = self.between(self.knobs.sync_us);
        let (extra, until) = self.hosts[m].slow_disk;
        if self.now < until {
            // A disk that hangs goes on when the fault ends.
            span = span.saturating_add(extra).min(until - self.now + span);
        }
        let hung = &self.hosts[m].hung_disk;
        if hung.contains(&self.now) {
            span += hung.end - self.now;
        }
        self.after(span, self.for_process(m, Local::Synced));
    }

    pub(super) fn synced(&mut self, m: usize) {
        if self.is_crash_due(m, Moment::InSync) {
            return self.crash_in_sync(m);
        }
        let Some(process) = &mut self.hosts[m].process else { return };
        process.syncing = false;
        let Persisted { number, send } = match process.log.sync() {
            Ok(persisted) => persisted,
            Err(error) => return self.give_up(m, &format!("the log: {error}")),
        };
        self.counts.syncs += 1;
        if let Some(number) = number {
            process.persisted = number;
            self.checkers.raft.durable(m, number);
        }
        if self.is_crash_due(m, Moment::AfterSync) {
            return self.crash_as_scheduled(m);
        }
        if number.is_some() {
            self.run_round_or_wake(m, Input::Wake);
            // The apply loop installs a snapshot only after this.
            self.wake(m, Actor::Apply);
        }
        self.send(m, send);
        let host = &mut self.hosts[m];
        let (Some(process), Some(disks)) = (&mut host.process, &host.disks) else { return };
        match process.log.compact() {
            Ok(Some(upto)) => {
                let flushed = disks.store.durable().index;
                self.checkers.raft.log_cut(self.now, m, upto, flushed);
            }
            Ok(None) => {}
            Err(error) => return self.give_up(m, &format!("the log: {error}")),
        }

        if self.knobs.erases_logs && number.is_some() && process.log_erasure.obstacle().is_none() {
            process.log_erasure.request();
        }
        if let Err(error) = process.log.erase(&process.log_erasure) {
            return self.give_up(m, &format!("the log: {error}"));
        }
        self.await_log(m);
    }

    /// Lets the log loop go on with what waits, or with its idle work after a pause.
    pub(super) fn await_log(&mut self, m: usize) {
        let Some(process) = &self.hosts[m].process else { return };
        if !process.log_inputs.is_empty() {
            self.wake(m, Actor::Log);
        } else if let Some(pause) = process.log.idle_pause() {
            self.set_timer(m, Actor::Log, pause);
        }
    }

    /// The log had no input for a while.
    pub(super) fn log_idle(&mut self, m: usize) {
        let Some(process) = &mut self.hosts[m].process else { return };
        if process.syncing || !process.log_inputs.is_empty() {
            return;
        }
        if let Err(error) = process.log.idle() {
            return self.give_up(m, &format!("the log: {error}"));
        }
        self.await_log(m);
    }
}

pub(super) fn promise(append: &Append) -> Promise {
    Promise {
        number: append.number,
        snapshot: append.snapshot.as_ref().map(|snapshot| (snapshot.index, snapshot.term)),
        entries: append.entries.iter().map(|entry| (entry.index, entry.term)).collect(),
        hard_state: append.hard_state,
        must_sync: append.must_sync || append.snapshot.is_some(),
    }
}
