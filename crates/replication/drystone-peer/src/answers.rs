//! The released form of [`Parts`], in which one type answers all requests.

use crate::handler::{
    ForwardedClient, HashKvRefused, Inbox, LeaseRefused, PromoteRefused, ReplaceRefused, Snapshots,
};
use crate::headers::PeerHistory;
use crate::requests::{
    ClusterView, Hashes, LeaseRequests, Lineage, MemberChanges, Parts, Recovery,
};
use crate::{CommitProof, DigestMark, HashKv, MemberInfo, Position, Replacement, VersionInfo};
use drystone_api::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use drystone_go::origin::Origin;
use drystone_types::MemberId;
use futures::future::BoxFuture;
use std::sync::Arc;

/// Everything that a [`Transport`](crate::Transport) needs from its member. Implemented
/// automatically for types that implement the parts.
pub trait Handler: Inbox + Snapshots + Answers {}

impl<T: Inbox + Snapshots + Answers> Handler for T {}

/// Answers the requests of peers that are not raft messages.
pub trait Answers: Send + Sync + 'static {
    /// All members, in any order.
    fn members(&self) -> Vec<MemberInfo>;

    /// The versions for `/version`.
    fn version(&self) -> VersionInfo;

    /// Whether a damaged member may count on this one for its repair, for `/members`.
    fn is_sound(&self) -> bool {
        false
    }

    /// The highest feature level that this member supports, for `/version`.
    fn feature_level(&self) -> u32 {
        0
    }

    /// Whether this member's cluster is open to etcd. Then etcd gets no hashes: for one that differs it
    /// would stop the writes of the whole cluster.
    fn is_open_to_etcd(&self) -> bool {
        false
    }

    /// A hash of the data that this member's cluster was restored from, if it is known. Peers with
    /// another one are refused. It is asked for once.
    fn restored_state(&self) -> Option<u64> {
        None
    }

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
        _ids: Vec<i64>,
    ) -> Option<BoxFuture<'static, Result<Vec<i64>, LeaseRefused>>> {
        None
    }

    /// Reads a lease on this member, which the caller assumes to be the leader.
    fn lease_time_to_live(
        &self,
        request: LeaseTimeToLiveRequest,
    ) -> BoxFuture<'static, Result<LeaseTimeToLiveResponse, LeaseRefused>>;

    /// Hashes the key space at a revision; 0 is the newest.
    fn hash_kv(&self, revision: i64) -> BoxFuture<'static, Result<HashKv, HashKvRefused>>;

    /// The marks of the rolling digest for those of `revisions` that it still has; empty on members
    /// that keep no digest.
    fn digests(&self, _revisions: &[i64]) -> Vec<DigestMark> {
        Vec::new()
    }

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

    /// Whether a downgrade is in progress, after a linearizable check. The error is that of the
    /// check.
    fn downgrade_enabled(&self) -> BoxFuture<'static, Result<bool, String>>;
}

struct Adapter(Arc<dyn Answers>);

/// Requests that [`Answers`] has no method for are refused.
#[doc(hidden)]
pub fn parts_of(handler: Arc<dyn Handler>) -> Parts {
    let adapter = Arc::new(Adapter(handler.clone()));
    Parts {
        inbox: handler.clone(),
        snapshots: handler,
        view: adapter.clone(),
        lineage: adapter.clone(),
        leases: adapter.clone(),
        hashes: adapter.clone(),
        changes: adapter.clone(),
        recovery: adapter,
    }
}

impl ClusterView for Adapter {
    fn members(&self) -> Vec<MemberInfo> {
        self.0.members()
    }

    fn version(&self) -> VersionInfo {
        self.0.version()
    }

    fn is_sound(&self) -> bool {
        self.0.is_sound()
    }

    fn feature_level(&self) -> u32 {
        self.0.feature_level()
    }

    fn is_open_to_etcd(&self) -> bool {
        self.0.is_open_to_etcd()
    }

    fn downgrade_enabled(&self) -> BoxFuture<'static, Result<bool, String>> {
        self.0.downgrade_enabled()
    }
}

impl Lineage for Adapter {
    fn restored_state(&self) -> Option<u64> {
        self.0.restored_state()
    }

    fn history(&self) -> Option<String> {
        None
    }

    fn set_peer_history(&self, _: MemberId, _: PeerHistory<'_>) {}

    fn refuses_history(&self, _: MemberId) -> Option<&'static str> {
        None
    }
}

impl LeaseRequests for Adapter {
    fn lease_keep_alive(
        &self,
        request: LeaseKeepAliveRequest,
    ) -> BoxFuture<'static, Result<LeaseKeepAliveResponse, LeaseRefused>> {
        self.0.lease_keep_alive(request)
    }

    fn renew_leases(
        &self,
        ids: Vec<i64>,
    ) -> Option<BoxFuture<'static, Result<Vec<i64>, LeaseRefused>>> {
        self.0.renew_leases(ids)
    }

    fn lease_time_to_live(
        &self,
        request: LeaseTimeToLiveRequest,
    ) -> BoxFuture<'static, Result<LeaseTimeToLiveResponse, LeaseRefused>> {
        self.0.lease_time_to_live(request)
    }
}

impl Hashes for Adapter {
    fn hash_kv(&self, revision: i64) -> BoxFuture<'static, Result<HashKv, HashKvRefused>> {
        self.0.hash_kv(revision)
    }

    fn digests(&self, revisions: &[i64]) -> Vec<DigestMark> {
        self.0.digests(revisions)
    }

    fn position(&self) -> Option<Position> {
        None
    }
}

impl MemberChanges for Adapter {
    fn promote_member(
        &self,
        id: MemberId,
        caller: ForwardedClient,
        _: Option<Origin>,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, PromoteRefused>> {
        self.0.promote_member(id, caller)
    }

    fn replace_member(
        &self,
        replacement: Replacement,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, ReplaceRefused>> {
        self.0.replace_member(replacement)
    }

    fn promote_replacement(
        &self,
        id: MemberId,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, ReplaceRefused>> {
        self.0.promote_replacement(id)
    }
}

impl Recovery for Adapter {
    fn report(&self) -> BoxFuture<'static, Option<Vec<u8>>> {
        Box::pin(std::future::ready(None))
    }

    fn promise_recovery(&self, _: MemberId) -> Option<MemberId> {
        None
    }

    fn prove_commit(&self) -> BoxFuture<'static, Result<CommitProof, String>> {
        Box::pin(std::future::ready(Err("not supported".to_owned())))
    }
}
