//! Members whose digests differ from the majority's.
//!
//! Only the digests are changed, not the keys. So the other checkers still hold for the member in the
//! time before it is found.

use super::World;
use crate::host::Process;
use drystone_member::open_cluster::{Compared, Decision, decide};
use drystone_member::{Difference, DigestStatus, Digests, HashVerdict, Position};
use drystone_mvcc::DigestMark;
use drystone_types::MemberId;

impl Process {
    fn revision(&self) -> i64 {
        self.apply.machine().reader().revision()
    }

    fn differs_at(&self, revision: i64) -> bool {
        self.differs_after.is_some_and(|last_equal| revision > last_equal)
    }

    /// `marks` of this member's store, as it reports them.
    fn digests(&self, mut marks: Vec<DigestMark>) -> Digests {
        for mark in &mut marks {
            mark.sum = mark.sum.wrapping_add(self.differs_at(mark.revision).into());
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
            return self.blame(m, "quarantine", "a sound member serves", format!("{status:?}"));
        };
        self.quarantine(m, revision + 1);
    }

    /// A member of an open cluster also compares hashes, because etcd has no digests. No member here is etcd, so
    /// those with odd numbers count as if they were.
    pub(super) fn compare_hashes(&mut self, m: usize) {
        let Some(process) = &self.hosts[m].process else { return };
        let own = self.hosts[m].id;
        let membership = process.apply.machine().membership();
        if !membership.is_open_to_etcd() || process.is_quarantined() {
            return;
        }
        let mut round = Vec::new();
        let mut wrong_voters = 0;
        for member in membership.members() {
            let id = member.member_id();
            let Some(&number) = self.numbers.get(&id) else { continue };
            let Some(other) = &self.hosts[number].process else { continue };
            wrong_voters += usize::from(!member.is_learner && other.differs_after.is_some());
            if id == own || !self.reaches(m, id) {
                continue;
            }
            let revision = process.revision().min(other.revision());
            let is_equal = process.differs_at(revision) == other.differs_at(revision);
            round.push(Compared {
                member: id,
                is_voter: !member.is_learner,
                is_etcd: number % 2 == 1,
                verdict: if is_equal {
                    HashVerdict::Equal
                } else {
                    HashVerdict::Differs(Difference::Hash)
                },
                revision,
                hashing: None,
            });
        }
        let voters = membership.conf_state().voters;
        let decision = decide(own, &voters, &round);
        let suspects = match &decision {
            Decision::Nothing => return,
            Decision::Quarantine { .. } => vec![own],
            Decision::Corrupt(members) => members.clone(),
        };
        let is_sound = |id: &MemberId| {
            let process = self.hosts[self.numbers[id]].process.as_ref();
            process.is_some_and(|process| process.differs_after.is_none())
        };
        // Without a sound majority, no vote can tell which side is right.
        if 2 * wrong_voters < voters.len() && suspects.iter().any(is_sound) {
            return self.blame(m, "quarantine", "a sound member serves", format!("{decision:?}"));
        }
        if let (Decision::Quarantine { .. }, Some(revision)) = (decision, process.differs_after) {
            self.quarantine(m, revision + 1);
        }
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
