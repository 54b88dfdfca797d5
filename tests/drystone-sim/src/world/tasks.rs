//! A member's background tasks: decisions about tenants, the delta layer's collections, and the feed of the archiver.

use super::World;
use crate::host::{Deltas, Process};
use crate::knobs::Scenario;
use crate::random::Draw as _;
use drystone_api::adminpb::restore_step::Action;
use drystone_backend::Backend as _;
use drystone_delta::{Collection, Mode, Progress};
use drystone_machine::command::{Command, Proposal, TenancyChange};
use drystone_machine::restore::is_complete;
use drystone_machine::tenancy::Lifecycle;
use drystone_machine::tenancy::Tenancy as _;
use drystone_mvcc::DigestMark;
use drystone_probe::mark;
use drystone_types::{Entry, Term};
use std::time::Duration;

/// How long the history that a tenant has compacted stays.
pub(crate) const GRACE: Duration = Duration::from_secs(1);

/// What the server's threads tell the archiver.
#[derive(Debug)]
pub(crate) enum Notice {
    Started,
    Appending(Vec<Entry>, Term),
    Applied(Vec<Entry>, Option<Term>, DigestMark),
}

impl Notice {
    pub(super) fn applied(process: &Process, entries: &[Entry]) -> Self {
        let reader = process.apply.machine().reader();
        let mark = reader.digests_at(&[reader.revision()]).pop().unwrap_or_default();
        Self::Applied(entries.to_vec(), process.leader_term(), mark)
    }
}

impl Process {
    pub(crate) fn leader_term(&self) -> Option<Term> {
        let leadership = self.consensus.node().leadership();
        leadership.is_leader.then_some(leadership.term)
    }

    /// Records which procedure the death of a leader interrupts.
    pub(super) fn mark_death(&self) {
        if self.leader_term().is_none() {
            return;
        }

        let machine = self.apply.machine();
        if machine.restores().staged.as_ref().is_some_and(|staged| !is_complete(staged)) {
            mark!("sim.leader_died_during_staging");
        }
        if self.applied < self.switch_index {
            mark!("sim.leader_died_during_switch");
        }
        if machine.auth().tenants().any(|it| matches!(it.lifecycle(), Lifecycle::Held { .. })) {
            mark!("sim.leader_died_during_hold");
        }
    }
}

impl World {
    pub(super) fn notify_archiver(&mut self, m: usize, notice: impl FnOnce(&Process) -> Notice) {
        if let (Scenario::Backup, Some(process)) = (self.knobs.scenario, &self.hosts[m].process) {
            self.notices.push((self.now, m, notice(process)));
        }
    }

    pub(super) fn appending(&mut self, m: usize, entries: &[Entry]) {
        let Some(process) = &mut self.hosts[m].process else { return };
        let (Some(term), Some(_)) = (process.leader_term(), &self.checkers.replay) else { return };
        for entry in entries {
            if let Ok(Proposal { command: Command::Restore(step), .. }) = Proposal::decode(entry)
                && matches!(step.action, Some(Action::Switch(_)))
                && process
                    .apply
                    .machine()
                    .restores()
                    .staged
                    .as_ref()
                    .is_some_and(|it| it.id == step.id && is_complete(it))
            {
                process.switch_index = entry.index.0;
            }
        }
        self.notify_archiver(m, |_| Notice::Appending(entries.to_vec(), term));
    }

    pub(super) fn decide_for_tenants(&mut self, m: usize) {
        let now = self.hosts[m].clock.duration(self.now);
        let Some(Process { apply, grace, holds, leadership, .. }) = &mut self.hosts[m].process
        else {
            return;
        };
        let auth = apply.machine().auth();
        let compaction = grace.turn(now, auth, &apply.machine().reader(), leadership.is_leader);

        for step in holds.turn(now, auth, leadership.is_leader) {
            mark!("sim.abandoned_hold_released");
            self.submit(m, Command::Transfer(Box::new(step)));
        }
        if let Some(compaction) = compaction {
            self.submit(m, Command::Tenancy(TenancyChange::CompactTenant(compaction)));
        }
    }

    pub(super) fn collect_deltas(&mut self, m: usize) {
        let Some(process) = &mut self.hosts[m].process else { return };
        let Deltas { store, collection } = &mut process.deltas;
        if !self.knobs.collects_deltas || !store.is_enabled() || !self.timing.percent(10) {
            return;
        }

        let mode = self.timing.pick(&[Mode::Reclaim, Mode::Erase]);
        let begin = || Collection::begin(store.clone(), mode, [].into());
        let outcome = collection.get_or_insert_with(begin).step(8_000).and_then(|progress| {
            let Progress::Done(report) = progress else { return Ok(()) };
            *collection = None;
            store.flush()?;
            store.engine().purge(report.garbage)
        });
        if let Err(error) = outcome {
            self.give_up(m, &format!("a collection: {error}"));
        }
    }
}
