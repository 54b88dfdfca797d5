//! Members whose digests differ from the majority's.
//!
//! Only the digests are changed, not the keys. So the other checkers still hold for the member in the
//! time before it is found.

use super::World;
use crate::host::Process;
use drystone_member::{DigestStatus, Digests, Position};
use drystone_mvcc::DigestMark;

impl Process {
    /// `marks` of this member's store, as it reports them.
    fn digests(&self, mut marks: Vec<DigestMark>) -> Digests {
        for mark in &mut marks {
            let differs = self.differs_after.is_some_and(|revision| mark.revision > revision);
            mark.sum = mark.sum.wrapping_add(differs.into());
        }
        let machine = self.apply.machine();
        let position =
            Position { index: machine.applied().index, revision: machine.reader().revision() };
        Digests { marks, position: Some(position) }
    }
}

impl World {
    /// The next revision of a member differs from the others'. One member at a time.
    pub(super) fn diverge(&mut self, m: usize) {
        if (0..self.hosts.len()).any(|m| self.has_diverged(m)) || !self.can_do_without(m) {
            return;
        }
        let Some(process) = &mut self.hosts[m].process else { return };
        process.differs_after = Some(process.apply.machine().reader().revision());
        self.counts.fault("diverged store");
    }

    /// Whether a member is damaged or quarantined, or may be soon.
    pub(super) fn has_diverged(&self, m: usize) -> bool {
        let host = &self.hosts[m];
        host.disks.as_ref().is_some_and(|disks| disks.is_quarantined || disks.is_damaged)
            || host.process.as_ref().is_some_and(|process| process.differs_after.is_some())
    }

    /// A member compares its digests with those of the members that it reaches.
    pub(super) fn compare_digests(&mut self, m: usize) {
        let Some(process) = &self.hosts[m].process else { return };
        let machine = process.apply.machine();
        let own = process.digests(machine.reader().digest_marks());
        let revisions: Vec<i64> = own.marks.iter().map(|mark| mark.revision).collect();
        let ids = || machine.membership().members().map(|member| member.member_id());
        let reached = ids().filter(|id| *id != self.hosts[m].id && self.reaches(m, *id));
        let others = reached.filter_map(|id| {
            let other = self.hosts[self.numbers[&id]].process.as_ref()?;
            Some((id, other.digests(other.apply.machine().reader().digests_at(&revisions))))
        });
        let status = own.judge(&others.collect::<Vec<_>>(), ids().count());
        if !matches!(status, Some(DigestStatus::Minority(_))) {
            return;
        }
        let Some(revision) = process.differs_after else {
            let text = format!("m{m} at {} us: {status:?}", self.now);
            return self.checkers.add_violation("quarantine", "a sound member serves", text);
        };
        self.quarantine(m, revision + 1);
    }

    /// A running member finds that its store is wrong from `revision` on.
    pub(super) fn quarantine(&mut self, m: usize, revision: i64) {
        let host = &mut self.hosts[m];
        let (Some(process), Some(disks)) = (&mut host.process, &mut host.disks) else { return };
        if process.quarantine.differs(disks.store_index, revision) {
            (disks.quarantine, disks.is_quarantined) = (process.quarantine.record(), true);
            self.trace.record(self.now, format_args!("m{m} is quarantined"));
        }
    }

    /// A member has started, or has installed a snapshot.
    pub(super) fn check_quarantine(&mut self, m: usize) {
        let host = &self.hosts[m];
        let (Some(process), Some(disks)) = (&host.process, &host.disks) else { return };
        if process.is_quarantined() != disks.is_quarantined {
            let text = format!("m{m} at {} us: {:?}", self.now, process.quarantine);
            let rule = "a quarantine lasts as long as its store";
            self.checkers.add_violation("quarantine", rule, text);
        }
    }
}
