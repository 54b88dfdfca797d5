//! The members that etcd had at the last entry in its database.
//!
//! The database's own buckets cannot be trusted. etcd 3.4 and 3.5 do not read them, and leave members
//! there that a restore or `--force-new-cluster` has removed, and learners that were promoted (etcd's
//! issues 20967, 20793 and 19557). Later versions inherit these records. So the members are those of
//! raft: the last snapshot, and the changes in the log after it.

use anyhow::{Context as _, anyhow, ensure};
use drystone_backend::{Backend as _, Batch, MemBackend};
use drystone_etcd::{DataDir, SnapshotMembers};
use drystone_machine::command::{Command, Proposal};
use drystone_machine::{Change, ChangeError, Member, Membership};
use drystone_types::{Entry, EntryKind, MemberId};
use std::collections::BTreeSet;

/// The limit of etcd 3.4 and 3.5.
const LEARNERS_MAX: usize = 1;
const ADVICE: &str = "Import a different member's data directory, or restore a snapshot";

/// The members of an imported store.
#[derive(Debug, Default)]
pub(super) struct Members {
    /// What the database says.
    stored: Membership,
    actual: Membership,
    /// The records of `actual`.
    batch: Batch,
    /// Since etcd 3.6 the database decides whether a member may be added.
    database_decides: bool,
    /// The subjects of changes after the last entry. The buckets of etcd 3.4 may have them already.
    changed_later: BTreeSet<MemberId>,
}

impl Members {
    pub(super) fn find(dir: &DataDir) -> anyhow::Result<Self> {
        let snapshot = dir.snapshot_members()?;
        let mut members = Self::at(&snapshot, Membership::load(dir.database())?)?;
        members.database_decides = dir.minor_version().is_some_and(|minor| minor >= 6);

        // Replay only what the database has applied. The later entries stay in the imported log,
        // and the member applies them if they commit.
        let applied = dir.applied().index;
        dir.entries_after(snapshot.index, |entry| {
            let unreadable = |reason| anyhow!("cannot read entry {}: {reason}", entry.index);
            if entry.kind == EntryKind::ConfChange {
                let (_, change) = Change::decode(&entry.data).map_err(unreadable)?;
                if entry.index <= applied {
                    members.change(change);
                } else {
                    members.changed_later.insert(subject(&change));
                }
            } else if entry.index <= applied {
                members.publish(&entry);
            }
            anyhow::Ok(())
        })?;

        // Without the last entries of the log nothing shows which side is right.
        let is_logged = applied <= dir.log().last().unwrap_or_default().max(snapshot.index);
        ensure!(
            is_logged || members.actual.conf_state() == members.stored.conf_state(),
            "the WAL is behind etcd's database, and the two list different members. {ADVICE}"
        );
        members.complete().map_err(|error| anyhow!("{error}. {ADVICE}"))
    }

    /// The members in a snapshot that etcd has sent with a database, which has `stored`.
    pub(super) fn sent(snapshot: &SnapshotMembers, stored: Membership) -> anyhow::Result<Self> {
        let mut members = Self::at(snapshot, stored)?;
        if let Some(version) = &snapshot.version {
            members.actual.set_version(version.clone(), &mut members.batch);
        }
        members.complete()
    }

    /// Adds the removed members of the database.
    fn complete(mut self) -> anyhow::Result<Self> {
        if let Some(member) = self.actual.members().find(|member| member.peer_urls.is_empty()) {
            anyhow::bail!("cannot find the peer URLs of member {} in any file", member.member_id());
        }
        for id in self.stored.removed() {
            if self.actual.member(id).is_none() && !self.changed_later.contains(&id) {
                self.actual.apply(Change::Remove(id), &mut self.batch);
            }
        }
        Ok(self)
    }

    fn at(snapshot: &SnapshotMembers, stored: Membership) -> anyhow::Result<Self> {
        let mut members = Self { stored, ..Self::default() };
        let conf = &snapshot.conf_state;
        let ids = || conf.voters.iter().chain(&conf.learners);
        for id in ids() {
            let member = match snapshot.records.get(id) {
                Some(json) => serde_json::from_str(json).with_context(|| {
                    format!("the v2 store has a corrupted record for member {id}")
                })?,
                None => members.stored.member(*id).cloned().unwrap_or_default(),
            };
            let is_learner = conf.learners.contains(id);
            members.apply(Change::Add(Member { id: id.0, is_learner, ..member }));
        }
        for id in snapshot.removed.iter().filter(|removed| ids().all(|id| id != *removed)) {
            members.apply(Change::Remove(*id));
        }
        Ok(members)
    }

    /// Applies a change of the log, unless etcd refused it.
    fn change(&mut self, change: Change) {
        let id = subject(&change);
        let is_stored = self.stored.member(id).is_some() || self.stored.is_removed(id);
        let is_accepted = match (&change, self.actual.check(&change, LEARNERS_MAX)) {
            (Change::Add(_), Ok(())) => is_stored || !self.database_decides,
            // The limit is a flag, and without a v2 store the URLs are those of a later time.
            (Change::Add(_), Err(ChangeError::TooManyLearners | ChangeError::PeerUrlExists)) => {
                is_stored
            }
            (_, checked) => checked.is_ok(),
        };
        if is_accepted {
            self.apply(change);
        }
    }

    fn apply(&mut self, change: Change) {
        self.actual.apply(change, &mut self.batch);
    }

    /// Takes the name and the client URLs from an entry that has them.
    fn publish(&mut self, entry: &Entry) {
        if let Ok(Command::Publish(set, _)) = Proposal::decode(entry).map(|it| it.command) {
            let id = MemberId(set.member_id);
            let to = set.member_attributes.unwrap_or_default();
            self.actual.set_attributes(id, to.name, to.client_urls, &mut self.batch);
        }
    }

    /// A store with the tables of members and of removed members.
    pub(super) fn tables(&self) -> anyhow::Result<MemBackend> {
        let store = MemBackend::new();
        store.write(&self.batch)?;
        Ok(store)
    }

    /// A line for each member, and for each record of the database that is wrong.
    pub(super) fn describe(&self) -> Vec<String> {
        let role = |member: &Member| if member.is_learner { "learner" } else { "voter" };
        let text = |member: &Member| {
            format!("{} {:?} at {}", member.member_id(), member.name, member.peer_urls.join(","))
        };
        let actual = self.actual.members().map(|member| {
            let stored = self.stored.member(member.member_id());
            let note = match stored.filter(|stored| stored.is_learner != member.is_learner) {
                Some(stored) => {
                    format!("; etcd's database incorrectly lists it as a {}", role(stored))
                }
                None => String::new(),
            };
            format!("{} {}{note}", role(member), text(member))
        });
        let stale = self.stored.members().filter(|it| self.actual.member(it.member_id()).is_none());
        let stale = stale.map(|it| match self.changed_later.contains(&it.member_id()) {
            true => {
                format!("member {}: its membership depends on the remaining WAL entries", text(it))
            }
            false => format!("left out {}: listed only in etcd's database", text(it)),
        });
        actual.chain(stale).collect()
    }
}

fn subject(change: &Change) -> MemberId {
    match change {
        Change::Add(member) | Change::Update(member) => member.member_id(),
        Change::Promote(id) | Change::Remove(id) => *id,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, is_learner: bool) -> Member {
        Member { id, is_learner, peer_urls: vec![format!("http://m{id}:1")], ..Member::default() }
    }

    /// The log has the additions of a voter and three learners. The database has all but one.
    #[test]
    fn the_database_shows_which_additions_etcd_accepted() {
        for (database_decides, lacking, learners) in
            [(false, 4, [2, 3]), (true, 4, [2, 3]), (true, 2, [3, 4])]
        {
            let added = || (1..=4).map(|id| member(id, id > 1));
            let mut stored = Membership::default();
            for member in added().filter(|member| member.id != lacking) {
                stored.apply(Change::Add(member), &mut Batch::new());
            }
            let mut members = Members::at(&SnapshotMembers::default(), stored).unwrap();
            members.database_decides = database_decides;
            added().for_each(|member| members.change(Change::Add(member)));
            let conf = Membership::load(&members.tables().unwrap()).unwrap().conf_state();
            assert_eq!(conf.voters, [MemberId(1)]);
            assert_eq!(conf.learners, learners.map(MemberId));
        }
    }
}
