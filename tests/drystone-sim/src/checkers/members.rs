//! The members of the cluster by the log: a reference model of the membership at every index.
//! Other checkers count their majorities by it, and each member's own membership is compared with
//! it.

use super::extension::Extension;
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{InternalRaftRequest, MemberListResponse};
use drystone_api::raftpb::{ConfChange, ConfChangeType};
use drystone_machine::Membership;
use drystone_types::{Entry, EntryKind, MemberId};
use prost::Message as _;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// The member in a change of membership, in etcd's JSON.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Context {
    #[serde(rename = "peerURLs")]
    peer_urls: Option<Vec<String>>,
    name: String,
    #[serde(rename = "isPromote")]
    is_promote: bool,
    #[serde(rename = "drystoneMaxLearners")]
    learners_max: Option<usize>,
}

/// One member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Member {
    pub(crate) urls: Vec<String>,
    pub(crate) learner: bool,
    pub(crate) name: String,
    pub(crate) client_urls: Vec<String>,
}

/// All members at one index, and all that were.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Members {
    pub(crate) members: BTreeMap<MemberId, Member>,
    pub(crate) removed: BTreeSet<MemberId>,
}

/// What a change of membership did, for the operators of the machines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MembershipChange {
    Added(MemberId, Vec<String>),
    Promoted(MemberId),
    Removed(MemberId),
}

impl Members {
    /// The members that vote.
    pub(crate) fn voters(&self) -> impl Iterator<Item = MemberId> {
        self.members.iter().filter(|(_, member)| !member.learner).map(|(id, _)| *id)
    }

    /// The members that do not vote.
    pub(crate) fn learners(&self) -> impl Iterator<Item = MemberId> {
        self.members.iter().filter(|(_, member)| member.learner).map(|(id, _)| *id)
    }

    /// True when more than half of the voters fulfil `who`.
    pub(crate) fn majority(&self, who: impl Fn(MemberId) -> bool) -> bool {
        let voters = self.voters().count();
        self.voters().filter(|id| who(*id)).count() * 2 > voters
    }

    fn is_taken(&self, urls: &[String], by_others_than: MemberId) -> bool {
        let others = self.members.iter().filter(|(id, _)| **id != by_others_than);
        let mut taken = others.flat_map(|(_, member)| &member.urls);
        taken.any(|url| urls.contains(url))
    }

    fn add(
        &mut self,
        id: MemberId,
        new: Member,
        learners_max: usize,
    ) -> Result<MembershipChange, EtcdError> {
        if self.removed.contains(&id) {
            return Err(EtcdError::MemberNotFound);
        }
        if self.members.contains_key(&id) {
            return Err(EtcdError::MemberExist);
        }
        if self.is_taken(&new.urls, id) {
            return Err(EtcdError::PeerURLExist);
        }
        if new.learner && self.learners().count() >= learners_max {
            return Err(EtcdError::TooManyLearners);
        }
        let urls = new.urls.clone();
        self.members.insert(id, new);
        Ok(MembershipChange::Added(id, urls))
    }

    fn change(
        &mut self,
        change: &ConfChange,
        learners_max: usize,
    ) -> Result<Option<MembershipChange>, EtcdError> {
        let id = MemberId(change.node_id);
        let context: Context = serde_json::from_slice(&change.context).unwrap_or_default();
        let urls = context.peer_urls.unwrap_or_default();
        let kind = ConfChangeType::try_from(change.r#type);
        let adds = kind == Ok(ConfChangeType::ConfChangeAddNode) && !context.is_promote;
        let learner = kind == Ok(ConfChangeType::ConfChangeAddLearnerNode);
        if adds || learner {
            let name = context.name;
            let new = Member { urls, learner, name, client_urls: Vec::new() };
            return self.add(id, new, context.learners_max.unwrap_or(learners_max)).map(Some);
        }
        let voters = self.voters().count();
        let taken = self.is_taken(&urls, id);
        let member = self.members.get_mut(&id).ok_or(EtcdError::MemberNotFound)?;
        Ok(match kind {
            Ok(ConfChangeType::ConfChangeRemoveNode) => {
                // A cluster without voters could never do anything again.
                if !member.learner && voters == 1 {
                    return Err(EtcdError::MemberNotEnoughStarted);
                }
                self.members.remove(&id);
                self.removed.insert(id);
                Some(MembershipChange::Removed(id))
            }
            Ok(ConfChangeType::ConfChangeUpdateNode) => {
                if taken {
                    return Err(EtcdError::PeerURLExist);
                }
                member.urls = urls;
                None
            }
            _ => {
                if !member.learner {
                    return Err(EtcdError::MemberNotLearner);
                }
                member.learner = false;
                Some(MembershipChange::Promoted(id))
            }
        })
    }

    fn set_attributes(&mut self, data: &Bytes) -> bool {
        let command = InternalRaftRequest::decode(data.clone()).unwrap_or_default();
        let Some(set) = command.cluster_member_attr_set else { return false };
        let Some(member) = self.members.get_mut(&MemberId(set.member_id)) else { return false };
        let attributes = set.member_attributes.unwrap_or_default();
        (member.name, member.client_urls) = (attributes.name, attributes.client_urls);
        true
    }

    /// Where a member's own membership differs, as text.
    pub(crate) fn differs(&self, found: &Membership) -> Option<String> {
        let listed: BTreeMap<MemberId, Member> = found
            .members()
            .map(|member| {
                let plain = Member {
                    urls: member.peer_urls.clone(),
                    learner: member.is_learner,
                    name: member.name.clone(),
                    client_urls: member.client_urls.clone(),
                };
                (member.member_id(), plain)
            })
            .collect();
        if listed != self.members {
            return Some(format!("{listed:?}, not {:?}", self.members));
        }
        let forgotten = self.removed.iter().find(|id| !found.is_removed(**id))?;
        Some(format!("it does not know that {forgotten} was removed"))
    }
}

/// The membership at every index that some member has reached.
#[derive(Debug)]
pub(crate) struct MembershipHistory {
    /// For entries that carry no limit.
    learners_max: usize,
    /// The entry that raised the feature level.
    raised_at: Option<u64>,
    /// The entries that opened the cluster to etcd and closed it, in turns.
    switched_at: Vec<u64>,
    /// Entries up to here were seen.
    upto: u64,
    /// The membership after each entry that changed it; before the first there is none.
    after: BTreeMap<u64, Members>,
    /// What each change of membership was answered.
    answers: BTreeMap<u64, Option<EtcdError>>,
    changes: Vec<MembershipChange>,
}

impl MembershipHistory {
    pub(crate) fn new(learners_max: usize) -> Self {
        Self {
            learners_max,
            raised_at: None,
            switched_at: Vec::new(),
            upto: 0,
            after: BTreeMap::from([(0, Members::default())]),
            answers: BTreeMap::new(),
            changes: Vec::new(),
        }
    }

    /// Takes in an entry that is to be applied. Each counts once; the first member that applies one
    /// has applied all before it.
    pub(crate) fn learn(&mut self, entry: &Entry) {
        if entry.index.0 != self.upto + 1 {
            return;
        }
        self.upto = entry.index.0;
        let mut members = self.newest().clone();
        match entry.kind {
            EntryKind::Normal if entry.data.is_empty() => return,
            EntryKind::Normal => {
                let Extension { feature_level, supported_by, is_open, .. } =
                    Extension::of(&entry.data);
                let is_supported = members.members.keys().all(|id| supported_by.contains(&id.0));
                if feature_level > 0 && is_supported && !self.is_raised() {
                    (self.raised_at, self.learners_max) = (Some(self.upto), 1);
                }
                let was_open = self.is_open_at(self.upto);
                if self.is_raised() && is_open == Some(!was_open) && (is_supported || !was_open) {
                    self.switched_at.push(self.upto);
                }
                if !members.set_attributes(&entry.data) {
                    return;
                }
            }
            _ => {
                let change = ConfChange::decode(entry.data.clone()).unwrap_or_default();
                match members.change(&change, self.learners_max) {
                    Ok(done) => {
                        self.changes.extend(done);
                        self.answers.insert(self.upto, None);
                    }
                    Err(error) => {
                        self.answers.insert(self.upto, Some(error));
                    }
                }
            }
        }
        self.after.insert(self.upto, members);
    }

    pub(crate) fn is_raised(&self) -> bool {
        self.raised_at.is_some()
    }

    pub(crate) fn raised_at(&self) -> Option<u64> {
        self.raised_at
    }

    /// Whether the cluster is open to etcd after an entry.
    pub(crate) fn is_open_at(&self, index: u64) -> bool {
        self.switched_at.partition_point(|at| *at <= index) % 2 == 1
    }

    /// The changes since the last call.
    pub(crate) fn take_changes(&mut self) -> Vec<MembershipChange> {
        std::mem::take(&mut self.changes)
    }

    /// The membership after the newest entry that was seen.
    pub(crate) fn newest(&self) -> &Members {
        self.after.last_key_value().expect("it begins with one").1
    }

    /// The membership after an entry.
    pub(crate) fn at(&self, index: u64) -> &Members {
        self.after.range(..=index).next_back().expect("it begins with one at 0").1
    }

    /// The memberships by which an entry may have been committed: that after the entry before
    /// it, and the one before the newest change that came before, which its leader may not have
    /// applied yet. There is never more than one such.
    pub(crate) fn before(&self, index: u64) -> [&Members; 2] {
        let change = self.answers.range(..index).next_back().map_or(0, |(index, _)| *index);
        [self.at(index.saturating_sub(1)), self.at(change.saturating_sub(1))]
    }

    /// The first entry from an index on after which a list of members holds.
    pub(crate) fn find(&self, from: u64, list: &MemberListResponse) -> Option<u64> {
        let listed: BTreeMap<MemberId, Member> = list
            .members
            .iter()
            .map(|member| {
                let plain = Member {
                    urls: member.peer_ur_ls.clone(),
                    learner: member.is_learner,
                    name: member.name.clone(),
                    client_urls: member.client_ur_ls.clone(),
                };
                (MemberId(member.id), plain)
            })
            .collect();
        let from = self.after.range(..=from).next_back().map_or(0, |(index, _)| *index);
        let mut after = self.after.range(from..);
        after.find(|(_, members)| members.members == listed).map(|(index, _)| *index)
    }

    /// All memberships from that at an index on.
    pub(crate) fn since(&self, index: u64) -> impl Iterator<Item = &Members> {
        let from = self.after.range(..=index).next_back().map_or(0, |(index, _)| *index);
        self.after.range(from..).map(|(_, members)| members)
    }

    /// How the change of membership at an index was to be answered.
    pub(crate) fn answer(&self, index: u64) -> Option<EtcdError> {
        self.answers.get(&index).copied().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_machine::{Change, Member as MachineMember};
    use drystone_types::{LogIndex, Term};

    fn member(id: u64, is_learner: bool) -> MachineMember {
        let peer_urls = vec![format!("http://m{id}:2380")];
        MachineMember { id, peer_urls, is_learner, ..MachineMember::default() }
    }

    fn memberships(changes: &[Change]) -> MembershipHistory {
        let mut memberships = MembershipHistory::new(1);
        for (index, change) in (1..).zip(changes) {
            let data = change.encode(0);
            let kind = EntryKind::ConfChange;
            memberships.learn(&Entry { term: Term(1), index: LogIndex(index), kind, data });
        }
        memberships
    }

    #[test]
    fn an_id_that_was_removed_never_comes_back() {
        let add = |id| Change::Add(member(id, false));
        let memberships = memberships(&[add(1), add(2), Change::Remove(MemberId(2)), add(2)]);
        assert_eq!(memberships.newest().voters().collect::<Vec<_>>(), [MemberId(1)]);
        assert_eq!(memberships.answer(4), Some(EtcdError::MemberNotFound));
    }

    #[test]
    fn an_entry_is_committed_by_the_newest_membership_before_it_or_the_one_before_that() {
        let add = |id, learner| Change::Add(member(id, learner));
        let memberships = memberships(&[add(1, false), add(2, true), Change::Promote(MemberId(2))]);
        let voters = |index| memberships.before(index).map(|members| members.voters().count());
        assert_eq!(voters(3), [1, 1], "a learner does not vote");
        assert_eq!(voters(4), [2, 1]);
        assert!(memberships.newest().majority(|_| true));
        assert!(!memberships.newest().majority(|id| id == MemberId(1)));
    }
}
