//! Members that lose their store, their log or both, and return with `--auto-join`.

use super::members::url;
use super::{Event, World};
use crate::clock::{MILLISECOND, Micros};
use crate::host::Input;
use crate::network::HOSTS_MAX;
use crate::plan::Crash;
use drystone_backend::{MemBackend, MemConfig};
use drystone_machine::{Change, Member};
use drystone_member::rejoin::{Decision, Note, Situation};
use drystone_types::{LogIndex, MemberId};

/// Pause between two tries, as in the server.
const PAUSE: Micros = 500 * MILLISECOND;

impl World {
    /// A member loses its store or its log alone, and is started again.
    pub(super) fn lose_part(&mut self, m: usize, is_log: bool) {
        if self.hosts[m].process.is_none() || !self.can_do_without(m) {
            return;
        }
        self.counts.fault(if is_log { "lost log" } else { "lost store" });
        self.crash(m, Crash::Kill);
        let unflushed_batches_max = self.knobs.unflushed_batches_max;
        let Some(disks) = &mut self.hosts[m].disks else { return };
        if is_log {
            disks.has_log = false;
        } else {
            disks.replace_store(
                LogIndex(0),
                MemBackend::with_config(MemConfig { unflushed_batches_max }),
            );
            (disks.has_store, disks.quarantine) = (false, None);
            disks.received.clear();
        }
        self.start(m);
    }

    /// A member cannot run under its id any more. `has_leftovers` if a part of its data is there.
    pub(super) fn lost(&mut self, m: usize, has_leftovers: bool) {
        self.trace.record(self.now, format_args!("m{m} has lost its data"));
        self.crash(m, Crash::Kill);
        (self.hosts[m].disks, self.hosts[m].copy) = (None, None);
        if self.knobs.auto_join {
            self.after(PAUSE, Event::Rejoin(m, has_leftovers, None));
        }
    }

    /// Takes the next step of a member that rejoins. The leader's part is the server's
    /// `replace_member`; the new member starts like any that was added.
    pub(super) fn rejoin(&mut self, m: usize, has_leftovers: bool, note: Option<Note>) {
        if self.hosts[m].is_retired || self.settle.is_quiet() {
            return;
        }
        let Some(leader) = self.leader() else {
            return self.after(PAUSE, Event::Rejoin(m, has_leftovers, note));
        };
        let id = self.hosts[m].id;
        let unused_id = MemberId(self.fresh_id());
        let Some(process) = &self.hosts[leader].process else { return };
        let membership = process.apply.machine().membership();
        let entry = membership.member(id);
        let cluster = self.founding.cluster;
        let ran_as = has_leftovers.then_some(id);
        let note = match (Situation { cluster, entry, note, ran_as, unused_id }).decide() {
            Decision::Replace(note) => note,
            Decision::FirstStart(_) if entry.is_some_and(|own| !own.client_urls.is_empty()) => {
                let text = format!("m{m} at {} us", self.now);
                return self.checkers.add_violation(
                    "life",
                    "a member that has run gets a new id",
                    text,
                );
            }
            // No member has seen it run. That is left to the operators.
            _ => return,
        };
        let change = match membership.member(note.new) {
            None if membership.is_removed(note.new) || self.hosts.len() + 4 > HOSTS_MAX => return,
            None if entry.is_some() => Some(Change::Remove(note.old)),
            None => {
                let id = note.new.0;
                let peer_urls = vec![url(self.hosts[m].address)];
                Some(Change::Add(Member { id, peer_urls, is_learner: true, ..Member::default() }))
            }
            Some(new) if new.is_learner && note.votes => {
                let is_ready = process.consensus.node().check_learner(note.new).is_ok();
                (is_ready && !new.client_urls.is_empty()).then_some(Change::Promote(note.new))
            }
            Some(_) => return drystone_probe::mark!("sim.member_rejoined"),
        };
        if let Some(change) = change {
            self.propose_change(leader, change);
        }
        self.after(PAUSE, Event::Rejoin(m, has_leftovers, Some(note)));
    }

    pub(super) fn propose_change(&mut self, m: usize, change: Change) {
        let id = self.fresh_id();
        if let Some(process) = &mut self.hosts[m].process {
            process.own_change = Some(id);
        }
        self.input(m, Input::Change { id, change });
    }
}
