//! Answers the requests of other members that are not raft messages.

use super::PeerHandler;
use crate::membership::convert::member_info;
use crate::membership::version::reported;
use crate::services::lease::{renew_here, time_to_live_here};
use drystone_access::{Authority, Caller};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
    MemberPromoteRequest,
};
use drystone_mvcc::OpError;
use drystone_peer::requests::{
    ClusterView, Hashes, LeaseRequests, Lineage, MemberChanges, Recovery,
};
use drystone_peer::{
    CommitProof, DigestMark, ForwardedClient, HashKv, HashKvRefused, LeaseRefused, MemberInfo,
    Position, PromoteRefused, ReplaceRefused, Replacement, VersionInfo,
};
use drystone_types::MemberId;
use futures::future::BoxFuture;

impl ClusterView for PeerHandler {
    fn members(&self) -> Vec<MemberInfo> {
        let Ok(services) = self.services() else { return Vec::new() };
        services.cluster.members().into_iter().map(member_info).collect()
    }

    fn version(&self) -> VersionInfo {
        let membership = self.services().ok().map(|services| services.cluster.membership());
        let mut info = drystone_datadir::version::info(membership.as_deref());
        if let (Some(membership), Ok(services)) = (membership, self.services()) {
            info.server = reported(&membership, services.cluster.member).to_string();
        }
        info
    }

    fn is_sound(&self) -> bool {
        self.services().is_ok_and(|services| services.cluster.can_be_counted_on())
    }

    fn feature_level(&self) -> u32 {
        drystone_machine::FeatureLevel::SUPPORTED.0
    }

    fn is_open_to_etcd(&self) -> bool {
        self.services().is_ok_and(|services| services.cluster.is_open_to_etcd())
    }

    fn downgrade_enabled(&self) -> BoxFuture<'static, Result<bool, String>> {
        let services = self.services();
        Box::pin(async move {
            let services = services.map_err(|error| error.to_string())?;
            services.reader.confirm_read().await.map_err(|error| error.message().to_owned())?;
            Ok(drystone_datadir::version::downgrade(&services.cluster.view().membership).is_some())
        })
    }
}

impl Lineage for PeerHandler {
    fn history(&self) -> Option<String> {
        Some(self.services().ok()?.cluster.history_text())
    }

    fn set_peer_history(&self, peer: MemberId, history: Option<&str>) {
        if let Ok(services) = self.services() {
            services.cluster.histories.peers.set(peer, history);
        }
    }

    fn refuses_history(&self, peer: MemberId) -> Option<&'static str> {
        self.services().ok()?.cluster.refuses(peer).map(crate::member::cluster::explain)
    }
}

impl LeaseRequests for PeerHandler {
    fn lease_keep_alive(
        &self,
        request: LeaseKeepAliveRequest,
    ) -> BoxFuture<'static, Result<LeaseKeepAliveResponse, LeaseRefused>> {
        let services = self.services();
        Box::pin(async move {
            let services = services.map_err(|error| LeaseRefused::Other(error.to_string()))?;
            match renew_here(&services.proposer, &[request.id]).await.map(|ttls| ttls[0]) {
                Ok(0) => Err(LeaseRefused::NotFound),
                Ok(ttl) => Ok(LeaseKeepAliveResponse {
                    header: services.cluster.header(services.cluster.revision()),
                    id: request.id,
                    ttl,
                }),
                Err(error) => Err(refused(error)),
            }
        })
    }

    fn renew_leases(
        &self,
        ids: Vec<i64>,
    ) -> Option<BoxFuture<'static, Result<Vec<i64>, LeaseRefused>>> {
        let services = self.services();
        Some(Box::pin(async move {
            let services = services.map_err(|error| LeaseRefused::Other(error.to_string()))?;
            renew_here(&services.proposer, &ids).await.map_err(refused)
        }))
    }

    fn lease_time_to_live(
        &self,
        request: LeaseTimeToLiveRequest,
    ) -> BoxFuture<'static, Result<LeaseTimeToLiveResponse, LeaseRefused>> {
        let services = self.services();
        Box::pin(async move {
            let services = services.map_err(|error| LeaseRefused::Other(error.to_string()))?;
            match time_to_live_here(&services.proposer, &request).await {
                Ok(response) if response.ttl == -1 => Err(LeaseRefused::NotFound),
                Ok(response) => Ok(response),
                Err(error) => Err(refused(error)),
            }
        })
    }
}

impl Hashes for PeerHandler {
    fn hash_kv(&self, revision: i64) -> BoxFuture<'static, Result<HashKv, HashKvRefused>> {
        let services = self.services();
        Box::pin(async move {
            let services = services.map_err(|error| HashKvRefused::Other(error.to_string()))?;
            // A differing hash would make the leader raise CORRUPT, which stops all members, and
            // would count against a sound member that starts.
            if services.cluster.quarantine.get().is_some() {
                return Err(HashKvRefused::Other("the member is quarantined".to_owned()));
            }
            let own = Authority::of_this_member();
            let snapshot = services
                .reader
                .snapshot(&own)
                .map_err(|error| HashKvRefused::Other(error.to_string()))?;
            let current = snapshot.revision();
            let hashed =
                crate::integrity::corrupt::hash_for_members(&services.reader, snapshot, revision)
                    .await;
            match hashed.map_err(|error| HashKvRefused::Other(error.to_string()))? {
                Ok(hash) => Ok(HashKv {
                    revision: current,
                    hash: hash.hash,
                    compact_revision: hash.compact_revision,
                    hash_revision: hash.revision,
                }),
                Err(OpError::Compacted { .. }) => Err(HashKvRefused::Compacted),
                Err(OpError::FutureRevision { .. }) => Err(HashKvRefused::Future),
                Err(error) => Err(HashKvRefused::Other(error.to_string())),
            }
        })
    }

    fn digests(&self, revisions: &[i64]) -> Vec<DigestMark> {
        let Ok(services) = self.services() else { return Vec::new() };
        services.cluster.peer_has_applied(revisions.iter().copied().max().unwrap_or(0));

        let marks = crate::integrity::digest::marks_at(&services.cluster, revisions);
        let mark = |mark: &drystone_mvcc::DigestMark| DigestMark {
            revision: mark.revision,
            sum: mark.sum,
        };
        marks.iter().map(mark).collect()
    }

    fn position(&self) -> Option<Position> {
        let position = self.services().ok()?.cluster.applied.position();
        Some(Position { index: position.index.0, revision: position.revision })
    }
}

impl MemberChanges for PeerHandler {
    fn promote_member(
        &self,
        id: MemberId,
        caller: ForwardedClient,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, PromoteRefused>> {
        let services = self.services();
        Box::pin(async move {
            let services = services.map_err(|error| PromoteRefused::Other(error.to_string()))?;
            // The only request of another member that needs the permissions of a client.
            let origin = caller.origin.clone();
            let caller = Caller::passed_on(caller);
            let request = MemberPromoteRequest { id: id.0 };
            let allowed = services.authorizer.authorize_change(&caller, request).await;
            let allowed = allowed.map_err(|error| PromoteRefused::Other(error.to_string()))?;
            let authority = allowed.1.forwarded_from(origin);
            match services.reconfigurer.promote_here(&authority, id).await {
                Ok(()) => Ok(services.cluster.members().into_iter().map(member_info).collect()),
                Err(EtcdError::MemberNotFound) => Err(PromoteRefused::NotFound),
                Err(EtcdError::MemberNotLearner) => Err(PromoteRefused::NotLearner),
                Err(EtcdError::LearnerNotReady) => Err(PromoteRefused::NotReady),
                Err(error) => Err(PromoteRefused::Other(error.message().to_owned())),
            }
        })
    }

    fn replace_member(
        &self,
        replacement: Replacement,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, ReplaceRefused>> {
        let services = self.services();
        Box::pin(async move {
            let services = services.map_err(|error| ReplaceRefused::Later(error.to_string()))?;
            let members = services.reconfigurer.replace_member(replacement).await?;
            Ok(members.into_iter().map(member_info).collect())
        })
    }

    fn promote_replacement(
        &self,
        id: MemberId,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, ReplaceRefused>> {
        let services = self.services();
        Box::pin(async move {
            let services = services.map_err(|error| ReplaceRefused::Later(error.to_string()))?;
            let members = services.reconfigurer.promote_replacement(id).await?;
            Ok(members.into_iter().map(member_info).collect())
        })
    }
}

impl Recovery for PeerHandler {
    fn report(&self) -> BoxFuture<'static, Option<Vec<u8>>> {
        let services = self.services();
        Box::pin(async move {
            Some(prost::Message::encode_to_vec(&services.ok()?.surveyor.report().await))
        })
    }

    fn promise_recovery(&self, candidate: MemberId) -> Option<MemberId> {
        Some(self.services().ok()?.surveyor.promise_recovery(candidate))
    }

    fn prove_commit(&self) -> BoxFuture<'static, Result<CommitProof, String>> {
        let services = self.services();
        let prover = self.prover.clone();
        Box::pin(async move {
            let services = services.map_err(|error| error.to_string())?;
            prover.prove_commit(&services.proposer).await
        })
    }
}

fn refused(error: EtcdError) -> LeaseRefused {
    match error {
        EtcdError::TimeoutWaitAppliedIndex => LeaseRefused::ApplyTimeout,
        other => LeaseRefused::Other(other.message().to_owned()),
    }
}
