//! The membership of the cluster: members, removed members, the cluster's version and downgrades.
//!
//! Part of the replicated state: it changes only by applied entries, and it is stored in etcd's
//! format (`server/etcdserver/api/membership`), so that a store can be converted in both
//! directions.

use crate::corrupt::corrupt;
use crate::extension::SetPriority;
use crate::history::HistoryId;
use crate::level::FeatureLevel;
use crate::migration::Migration;
use crate::origin::ClusterOrigin;
use crate::priority::Priorities;
use bytes::Bytes;
use drystone_backend::own::records;
use drystone_backend::{BackendError, Batch, Read, Table};
use drystone_probe::mutant;
use drystone_types::{ClusterId, ConfState, Entry, EntryKind, LogIndex, MemberId};
use serde::{Deserialize, Serialize};
use sha1::{Digest, Sha1};
use std::collections::{BTreeMap, BTreeSet};

/// The most members of a cluster: the limit of the consensus layer, far above a sensible size.
pub const MEMBERS_MAX: usize = 1024;
/// What is stored for a removed member.
const REMOVED: &[u8] = b"removed";
/// Key of the cluster's version in [`Table::Cluster`].
const CLUSTER_VERSION: &[u8] = b"clusterVersion";
/// Key of the current downgrade in [`Table::Cluster`].
const DOWNGRADE: &[u8] = b"downgrade";

/// A downgrade of the cluster, as etcd stores it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Downgrade {
    /// The target version, such as `3.6.0`; empty while no downgrade is in progress.
    #[serde(rename = "target-version", default)]
    pub target: String,
    /// True while a downgrade is in progress.
    #[serde(default)]
    pub enabled: bool,
}

/// One member as etcd's peers and stores write it in JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The member's id.
    pub id: u64,
    /// Its peer URLs, sorted.
    #[serde(
        rename = "peerURLs",
        default,
        serialize_with = "empty_as_null",
        deserialize_with = "null_as_default"
    )]
    pub peer_urls: Vec<String>,
    /// True for a learner.
    #[serde(rename = "isLearner", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_learner: bool,
    /// Its name; empty until it has started.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Its client URLs; empty until it has started.
    #[serde(
        rename = "clientURLs",
        default,
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "null_as_default"
    )]
    pub client_urls: Vec<String>,
}

/// Reads Go's `null` list as an empty one.
fn null_as_default<'de, D>(deserializer: D) -> Result<Vec<String>, D::Error>
where
    D: serde::Deserializer<'de>,
{
    Ok(Option::<Vec<String>>::deserialize(deserializer)?.unwrap_or_default())
}

/// Writes an empty list as Go's `null`.
fn empty_as_null<S: serde::Serializer>(urls: &[String], serializer: S) -> Result<S::Ok, S::Error> {
    (!urls.is_empty()).then_some(urls).serialize(serializer)
}

impl Member {
    /// The member's id as a newtype.
    #[must_use]
    pub fn member_id(&self) -> MemberId {
        MemberId(self.id)
    }
}

/// The context of a membership entry: a member, and whether it is a promotion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeContext {
    /// The member.
    #[serde(flatten)]
    pub member: Member,
    /// True when a learner becomes a voter.
    #[serde(rename = "isPromote", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_promote: bool,
}

/// One change of membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// A new member, voting or learning.
    Add(Member),
    /// A learner that becomes a voter.
    Promote(MemberId),
    /// The removal of a member.
    Remove(MemberId),
    /// New peer URLs of a member.
    Update(Member),
}

/// Why a change of membership is refused. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// There is no member with this id, or it was removed.
    #[error("the member does not exist or was removed")]
    NotFound,
    /// A member with this id exists.
    #[error("a member with this ID already exists")]
    IdExists,
    /// Another member has one of the peer URLs.
    #[error("another member already uses one of the peer URLs")]
    PeerUrlExists,
    /// The member to promote is a voter already.
    #[error("the member is not a learner")]
    NotLearner,
    /// The cluster has the maximum number of learners.
    #[error("the cluster already has the maximum number of learners")]
    TooManyLearners,
    /// No voter would be left. etcd's members panic on such an entry.
    #[error("the last voter cannot be removed")]
    LastVoter,
    /// The cluster has [`MEMBERS_MAX`] members.
    #[error("the cluster already has the maximum of {MEMBERS_MAX} members")]
    TooManyMembers,
}

/// The cluster's membership.
#[derive(Clone, Debug, Default)]
pub struct Membership {
    members: BTreeMap<MemberId, Member>,
    removed: BTreeSet<MemberId>,
    version: Option<String>,
    downgrade: Downgrade,
    feature_level: FeatureLevel,
    history: HistoryId,
    migration: Migration,
    origin: ClusterOrigin,
    priorities: Priorities,
}

impl Membership {
    /// Reads the membership that a store holds.
    ///
    /// # Errors
    /// [`BackendError::Corrupt`] when a record cannot be read.
    pub fn load(store: &dyn Read) -> Result<Self, BackendError> {
        let mut loaded = Self {
            feature_level: FeatureLevel::of(store)?,
            history: HistoryId::of(store)?,
            migration: Migration::of(store)?,
            origin: ClusterOrigin::of(store)?,
            priorities: Priorities::load(store)?,
            ..Self::default()
        };

        for (key, value) in records(store, Table::Members, b"")? {
            let member: Member = serde_json::from_slice(&value)
                .map_err(|error| corrupt(Table::Members, &key, &error.to_string()))?;
            loaded.members.insert(member.member_id(), member);
        }

        // A removed ID is never accepted again, because that member's votes and log no longer count.
        for (key, _) in records(store, Table::MembersRemoved, b"")? {
            let id = str::from_utf8(&key).ok().and_then(|hex| u64::from_str_radix(hex, 16).ok());
            let id =
                id.ok_or_else(|| corrupt(Table::MembersRemoved, &key, "not a valid member ID"))?;
            if !mutant!("machine.removed_forgotten_after_reopening") {
                loaded.removed.insert(MemberId(id));
            }
        }

        if let Some(version) = store.get(Table::Cluster, CLUSTER_VERSION)? {
            loaded.version = Some(String::from_utf8_lossy(&version).into_owned());
        }
        if let Some(downgrade) = store.get(Table::Cluster, DOWNGRADE)? {
            loaded.downgrade = serde_json::from_slice(&downgrade)
                .map_err(|error| corrupt(Table::Cluster, DOWNGRADE, &error.to_string()))?;
        }
        Ok(loaded)
    }

    /// The members, by ascending id.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    /// One member.
    #[must_use]
    pub fn member(&self, id: MemberId) -> Option<&Member> {
        self.members.get(&id)
    }

    /// True when the member once belonged to the cluster and was removed.
    #[must_use]
    pub fn is_removed(&self, id: MemberId) -> bool {
        self.removed.contains(&id)
    }

    /// The removed members, by ascending id.
    pub fn removed(&self) -> impl Iterator<Item = MemberId> {
        self.removed.iter().copied()
    }

    /// The cluster's version, such as `3.7.0`, once the leader has set it.
    #[must_use]
    pub fn version(&self) -> Option<&str> {
        self.version.as_deref()
    }

    /// The cluster's feature level.
    #[must_use]
    pub fn feature_level(&self) -> FeatureLevel {
        self.feature_level
    }

    /// The id of the cluster's history.
    #[must_use]
    pub fn history(&self) -> HistoryId {
        self.history
    }

    /// How the cluster began.
    #[must_use]
    pub fn origin(&self) -> ClusterOrigin {
        self.origin
    }

    /// The leader priorities of the members.
    #[must_use]
    pub fn priorities(&self) -> &Priorities {
        &self.priorities
    }

    /// Whether any member has published its client URLs, which each does at its first start.
    #[must_use]
    pub fn has_published_member(&self) -> bool {
        self.members().any(|member| !member.client_urls.is_empty())
    }

    /// Whether the cluster is or was open to etcd.
    #[must_use]
    pub fn migration(&self) -> Migration {
        self.migration
    }

    /// True while members may be etcd.
    #[must_use]
    pub fn is_open_to_etcd(&self) -> bool {
        self.migration == Migration::Open
    }

    /// The downgrade in progress, if there is one.
    #[must_use]
    pub fn downgrade(&self) -> &Downgrade {
        &self.downgrade
    }

    /// The membership in raft's terms.
    #[must_use]
    pub fn conf_state(&self) -> ConfState {
        let mut conf = ConfState::default();
        for (id, member) in &self.members {
            if member.is_learner { &mut conf.learners } else { &mut conf.voters }.push(*id);
        }
        conf
    }

    /// Checks whether `change` is allowed, given the maximum number of learners.
    ///
    /// # Errors
    /// The reason why not, as etcd decides it when it applies the entry.
    pub fn check(&self, change: &Change, learners_max: usize) -> Result<(), ChangeError> {
        match change {
            Change::Add(member) => {
                let id = member.member_id();
                if self.is_removed(id) && !mutant!("machine.removed_id_taken_back") {
                    return Err(ChangeError::NotFound);
                }
                if self.members.contains_key(&id) {
                    return Err(ChangeError::IdExists);
                }
                if self.members.len() >= MEMBERS_MAX {
                    return Err(ChangeError::TooManyMembers);
                }
                self.check_urls_free(member)?;
                let learners = self.members.values().filter(|member| member.is_learner).count();
                if member.is_learner && learners >= learners_max {
                    return Err(ChangeError::TooManyLearners);
                }
                Ok(())
            }
            Change::Promote(id) => match self.existing(*id)? {
                member if member.is_learner => Ok(()),
                _ => Err(ChangeError::NotLearner),
            },
            Change::Remove(id) => {
                let voters = self.members.values().filter(|member| !member.is_learner).count();
                match self.existing(*id)? {
                    member if !member.is_learner && voters == 1 => Err(ChangeError::LastVoter),
                    _ => Ok(()),
                }
            }
            Change::Update(member) => {
                self.existing(member.member_id())?;
                self.check_urls_free(member)
            }
        }
    }

    /// The membership after the changes in `entries`. `learners_max` is the limit for those that
    /// carry none.
    ///
    /// # Errors
    /// The first entry that cannot be decoded, and what is wrong with it.
    pub fn after<'a>(
        &self,
        entries: impl IntoIterator<Item = &'a Entry>,
        learners_max: usize,
    ) -> Result<Self, (LogIndex, String)> {
        let mut after = self.clone();
        for entry in entries.into_iter().filter(|entry| entry.kind == EntryKind::ConfChange) {
            let (_, change, limit) =
                Change::decode_with_limit(&entry.data).map_err(|reason| (entry.index, reason))?;
            if after.check(&change, limit.unwrap_or(learners_max)).is_ok() {
                after.apply(change, &mut Batch::new());
            }
        }
        Ok(after)
    }

    /// Applies a change that passed [`Membership::check`].
    pub fn apply(&mut self, change: Change, out: &mut Batch) {
        match change {
            Change::Add(member) => self.store(member, out),
            Change::Promote(id) => self.edit(id, out, |member| member.is_learner = false),
            Change::Remove(id) => {
                self.members.remove(&id);
                self.removed.insert(id);
                self.priorities.remove(id, out);
                out.delete(Table::Members, id.to_string());
                out.put(Table::MembersRemoved, id.to_string(), REMOVED);
            }
            Change::Update(new) => {
                self.edit(new.member_id(), out, |member| member.peer_urls = new.peer_urls);
            }
        }
    }

    /// Sets the attributes that a member publishes when it starts. Ignored for a removed member.
    pub fn set_attributes(
        &mut self,
        id: MemberId,
        name: String,
        client_urls: Vec<String>,
        out: &mut Batch,
    ) {
        self.edit(id, out, |member| {
            member.name = name;
            member.client_urls = client_urls;
        });
    }

    /// Sets the cluster's version.
    pub fn set_version(&mut self, version: String, out: &mut Batch) {
        out.put(Table::Cluster, CLUSTER_VERSION, Bytes::from(version.clone()));
        self.version = Some(version);
    }

    pub(crate) fn set_feature_level(&mut self, level: FeatureLevel, out: &mut Batch) {
        level.store(out);
        self.feature_level = level;
    }

    pub(crate) fn set_priority(&mut self, set: SetPriority, out: &mut Batch) {
        self.priorities.set(set, out);
    }

    pub(crate) fn clear_priorities(&mut self, out: &mut Batch) {
        self.priorities.clear(out);
    }

    pub(crate) fn set_migration(&mut self, migration: Migration, out: &mut Batch) {
        migration.store(out);
        self.migration = migration;
    }

    pub(crate) fn set_history(&mut self, history: HistoryId, out: &mut Batch) {
        history.store(out);
        self.history = history;
    }

    /// Records the entry in which a member publishes itself, if it is the first one in this cluster. A
    /// store of an earlier release lacks the record, and must not take a later entry for the first.
    pub(crate) fn note_first_request(&mut self, entry: &[u8], out: &mut Batch) {
        let is_new = self.feature_level == FeatureLevel::INITIAL
            && self.migration == Migration::Never
            && !self.has_published_member();
        if is_new && self.origin.first_request.is_none() {
            self.origin.set_first_request(entry, out);
        }
        // From now on the store does not show it by itself.
        if self.origin.is_restored_by_etcd && !self.has_published_member() {
            self.origin.set_restored_by_etcd(true, out);
        }
    }

    /// Recognises a store that was converted right after etcdutl had restored it: it has keys, although
    /// no member has ever served.
    pub(crate) fn note_revision(&mut self, revision: i64) {
        if self.is_open_to_etcd() && !self.has_published_member() && revision > 1 {
            self.origin.is_restored_by_etcd = true;
        }
    }

    /// Members that go to etcd drop the record, so none may keep it.
    pub(crate) fn forget_restore_by_etcd(&mut self, out: &mut Batch) {
        self.origin.set_restored_by_etcd(false, out);
    }

    /// Starts a downgrade to `target`, or ends the current one.
    pub fn set_downgrade(&mut self, target: Option<String>, out: &mut Batch) {
        let enabled = target.is_some();
        self.downgrade = Downgrade { target: target.unwrap_or_default(), enabled };
        let json = serde_json::to_vec(&self.downgrade).expect("a text and a flag are JSON");
        out.put(Table::Cluster, DOWNGRADE, json);
    }

    fn existing(&self, id: MemberId) -> Result<&Member, ChangeError> {
        self.members.get(&id).ok_or(ChangeError::NotFound)
    }

    fn check_urls_free(&self, new: &Member) -> Result<(), ChangeError> {
        let taken = self
            .members
            .values()
            .filter(|member| member.id != new.id)
            .flat_map(|member| &member.peer_urls)
            .any(|url| new.peer_urls.contains(url));
        if taken { Err(ChangeError::PeerUrlExists) } else { Ok(()) }
    }

    fn edit(&mut self, id: MemberId, out: &mut Batch, edit: impl FnOnce(&mut Member)) {
        if let Some(mut member) = self.members.get(&id).cloned() {
            edit(&mut member);
            self.store(member, out);
        }
    }

    fn store(&mut self, member: Member, out: &mut Batch) {
        let id = member.member_id();
        let json = serde_json::to_vec(&member).expect("a member of strings and numbers is JSON");
        out.put(Table::Members, id.to_string(), json);
        self.members.insert(id, member);
    }
}

/// The id of a member: the first eight bytes of the SHA-1 over its sorted peer URLs, the
/// cluster's token and, for a member added to a running cluster, the seconds since 1970 in
/// decimal (etcd's `membership.NewMember`).
#[must_use]
pub fn member_id(peer_urls: &[String], token: &str, added_at_seconds: Option<u64>) -> MemberId {
    let mut urls: Vec<&String> = peer_urls.iter().collect();
    urls.sort();
    let mut hash = Sha1::new();
    for url in urls {
        hash.update(url.as_bytes());
    }
    hash.update(token.as_bytes());
    if let Some(seconds) = added_at_seconds {
        hash.update(seconds.to_string().as_bytes());
    }
    MemberId(first_eight(&hash.finalize()))
}

/// The id of a cluster: the first eight bytes of the SHA-1 over its first members' ids in
/// ascending order, eight bytes big-endian each.
#[must_use]
pub fn cluster_id(members: impl IntoIterator<Item = MemberId>) -> ClusterId {
    let ordered: BTreeSet<MemberId> = members.into_iter().collect();
    let mut hash = Sha1::new();
    for id in ordered {
        hash.update(id.0.to_be_bytes());
    }
    ClusterId(first_eight(&hash.finalize()))
}

fn first_eight(digest: &[u8]) -> u64 {
    u64::from_be_bytes(digest[..8].try_into().expect("a SHA-1 digest has twenty bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id_of(urls: &[&str], token: &str, seconds: Option<u64>) -> MemberId {
        let urls: Vec<String> = urls.iter().map(|url| (*url).to_owned()).collect();
        member_id(&urls, token, seconds)
    }

    #[test]
    fn ids_are_etcds() {
        let default = id_of(&["http://localhost:2380"], "etcd-cluster", None);
        assert_eq!(default.to_string(), "8e9e05c52164694d");
        assert_eq!(cluster_id([default]).to_string(), "cdf818194e3a8c32");

        let three = ["10", "11", "12"]
            .map(|host| id_of(&[&format!("http://10.0.1.{host}:2380")], "etcd-cluster-1", None));
        let names = three.map(|id| id.to_string());
        assert_eq!(names, ["140fedbeeb74765d", "d5dc5f8d75d04e29", "8a0a11c6194fc77"]);
        assert_eq!(cluster_id(three).to_string(), "acccc8912db0cd57");

        let added = id_of(&["http://10.0.1.10:2380"], "", Some(1_700_000_000));
        assert_eq!(added.to_string(), "af18fb9ef008dc91");
        let two_urls = id_of(&["http://b:2380", "http://a:2380"], "tkn", None);
        assert_eq!(two_urls.to_string(), "9627641b585a835f");
    }

    #[test]
    fn the_last_voter_stays() {
        let mut membership = Membership::default();
        let mut out = Batch::new();
        for id in 1..=3 {
            let member = Member { id, is_learner: id == 3, ..Member::default() };
            membership.apply(Change::Add(member), &mut out);
        }
        let remove = |id| Change::Remove(MemberId(id));
        assert_eq!(membership.check(&remove(1), 1), Ok(()));
        membership.apply(remove(1), &mut out);
        assert_eq!(membership.check(&remove(2), 1), Err(ChangeError::LastVoter));
        assert_eq!(membership.check(&remove(3), 1), Ok(()));
    }

    #[test]
    fn members_are_written_as_etcd_writes_them() {
        let context: ChangeContext = serde_json::from_str(
            r#"{"id":4692948113871219194,"peerURLs":["http://127.0.0.1:53431"],"name":"m3"}"#,
        )
        .unwrap();
        assert_eq!(context.member.id, 4_692_948_113_871_219_194);
        assert_eq!(
            serde_json::to_string(&context.member).unwrap(),
            r#"{"id":4692948113871219194,"peerURLs":["http://127.0.0.1:53431"],"name":"m3"}"#
        );
        let promote: ChangeContext =
            serde_json::from_str(r#"{"id":7,"peerURLs":null,"isPromote":true}"#).unwrap();
        assert!(promote.is_promote);
        let written = serde_json::to_string(&promote).unwrap();
        assert_eq!(written, r#"{"id":7,"peerURLs":null,"isPromote":true}"#);
        assert_eq!(promote.member.peer_urls, Vec::<String>::new());
    }
}
