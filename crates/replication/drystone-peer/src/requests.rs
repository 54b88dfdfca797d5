//! The requests of peers that are not raft messages, with one trait for each kind of caller.

use crate::handler::{
    ForwardedClient, HashKvRefused, Inbox, LeaseRefused, PromoteRefused, ReplaceRefused, Snapshots,
};
use crate::{CommitProof, DigestMark, HashKv, MemberInfo, Position, Replacement, VersionInfo};
use drystone_api::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use drystone_types::MemberId;
use futures::future::BoxFuture;
use std::sync::Arc;

/// The parts of a member that its transport calls.
#[expect(missing_debug_implementations, reason = "it has only trait objects")]
pub struct Parts {
    /// Takes raft messages.
    pub inbox: Arc<dyn Inbox>,
    /// Provides and takes snapshots.
    pub snapshots: Arc<dyn Snapshots>,
    /// Describes the cluster.
    pub view: Arc<dyn ClusterView>,
    /// Decides which peers belong to it.
    pub lineage: Arc<dyn Lineage>,
    /// Renews and reads leases.
    pub leases: Arc<dyn LeaseRequests>,
    /// Hashes the data.
    pub hashes: Arc<dyn Hashes>,
    /// Changes the membership.
    pub changes: Arc<dyn MemberChanges>,
    /// Reports its state, and supports repairs and recoveries.
    pub recovery: Arc<dyn Recovery>,
}

/// What a peer asks before it joins, and to agree on versions.
pub trait ClusterView: Send + Sync {
    /// All members, in any order.
    fn members(&self) -> Vec<MemberInfo>;

    /// The versions for `/version`.
    fn version(&self) -> VersionInfo;

    /// Whether a damaged member may count on this one for its repair, for `/members`.
    fn is_sound(&self) -> bool;

    /// The highest feature level that this member supports, for `/version`.
    fn feature_level(&self) -> u32;

    /// Whether this member's cluster is open to etcd. Then etcd gets no hashes: for one that differs it
    /// would stop the writes of the whole cluster.
    fn is_open_to_etcd(&self) -> bool;

    /// Whether a downgrade is in progress, after a linearizable check. The error is that of the
    /// check.
    fn downgrade_enabled(&self) -> BoxFuture<'static, Result<bool, String>>;
}

/// Keeps members with different histories apart. Called for raft traffic.
pub trait Lineage: Send + Sync {
    /// Where this member's data comes from, in visible ASCII. It is sent with every raft request.
    fn history(&self) -> Option<String>;

    /// A peer has named its history, or has sent a request without one.
    fn set_peer_history(&self, peer: MemberId, history: Option<&str>);

    /// Why the messages and requests of a peer are refused, by the history that it has named last.
    fn refuses_history(&self, peer: MemberId) -> Option<&'static str>;
}

/// Lease requests that followers forward to the leader.
pub trait LeaseRequests: Send + Sync {
    /// Renews a lease on this member, which the caller assumes to be the leader. Waits until this
    /// member has applied everything that was committed on arrival.
    fn lease_keep_alive(
        &self,
        request: LeaseKeepAliveRequest,
    ) -> BoxFuture<'static, Result<LeaseKeepAliveResponse, LeaseRefused>>;

    /// Renews up to [`RENEWALS_MAX`](crate::RENEWALS_MAX) leases at once. Returns the TTL of each, or
    /// 0 if it does not exist. With `None` the peer renews them one by one.
    fn renew_leases(
        &self,
        ids: Vec<i64>,
    ) -> Option<BoxFuture<'static, Result<Vec<i64>, LeaseRefused>>>;

    /// Reads a lease on this member, which the caller assumes to be the leader.
    fn lease_time_to_live(
        &self,
        request: LeaseTimeToLiveRequest,
    ) -> BoxFuture<'static, Result<LeaseTimeToLiveResponse, LeaseRefused>>;
}

/// What consistency checks compare between members.
pub trait Hashes: Send + Sync {
    /// Hashes the key space at a revision; 0 is the newest.
    fn hash_kv(&self, revision: i64) -> BoxFuture<'static, Result<HashKv, HashKvRefused>>;

    /// The marks of the rolling digest for those of `revisions` that it still has; empty on members
    /// that keep no digest.
    fn digests(&self, revisions: &[i64]) -> Vec<DigestMark>;

    /// The last applied entry and the revision after it, for `/drystone/digest`.
    fn position(&self) -> Option<Position>;
}

/// Membership changes that other members forward to the leader.
pub trait MemberChanges: Send + Sync {
    /// Promotes a learner, if this member leads and `caller` has the permission.
    fn promote_member(
        &self,
        id: MemberId,
        caller: ForwardedClient,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, PromoteRefused>>;

    /// Replaces a member that lost its data by a new learner, if this member leads. Idempotent.
    fn replace_member(
        &self,
        replacement: Replacement,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, ReplaceRefused>>;

    /// Promotes the learner that replaced a member, if this member leads and the learner has caught
    /// up.
    fn promote_replacement(
        &self,
        id: MemberId,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, ReplaceRefused>>;
}

/// What status reports, repairs and recoveries ask of a member.
pub trait Recovery: Send + Sync {
    /// This member's state, as an encoded `adminpb.Report`.
    fn report(&self) -> BoxFuture<'static, Option<Vec<u8>>>;

    /// Agrees that `candidate` recovers the cluster, unless another survivor has asked first. Returns the first.
    fn promise_recovery(&self, candidate: MemberId) -> Option<MemberId>;

    /// Proposes an entry and waits until this member has synced and applied it, for a member that is
    /// about to give up its data. The error says why this member cannot be counted on.
    fn prove_commit(&self) -> BoxFuture<'static, Result<CommitProof, String>>;
}
