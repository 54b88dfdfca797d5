//! Handles requests and messages of other members.

use crate::member::inbox::INBOX_MAX;
use crate::member::inputs::Input;
use crate::member::snapshots::{outgoing, remove_outgoing, room};
use crate::membership::convert::member_info;
use crate::membership::version::reported;
use crate::migration::programs::refusal;
use crate::migration::snapshots::Converter;
use crate::repair::proof::Prover;
use crate::services::Services;
use crate::services::lease::{renew_here, time_to_live_here};
use drystone_access::{Authority, Caller};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::alarm_request::AlarmAction;
use drystone_api::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
    MemberPromoteRequest,
};
use drystone_datadir::{Layout, move_folder};
use drystone_go::origin::Origin;
use drystone_machine::Alarm;
use drystone_mvcc::OpError;
use drystone_peer::{
    Answers, ApiVersion, CommitProof, DigestMark, EtcdSnapshots, ForwardedClient, HashKv,
    HashKvRefused, Inbox, LeaseRefused, MemberInfo, PeerHistory, Position, PromoteRefused,
    ReplaceRefused, Replacement, SnapshotFile, SnapshotSource, Snapshots, StepRefused, Transfer,
    VersionInfo,
};
use drystone_raft::Message;
use drystone_types::{Entry, LogIndex, MemberId};
use futures::future::BoxFuture;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

/// The handler of the transport. The reference is weak, because the transport is reachable from the
/// services.
pub(crate) struct PeerHandler {
    pub(crate) services: Weak<Services>,
    pub(crate) layout: Layout,
    pub(crate) restored_state: Option<u64>,
    pub(crate) prover: Prover,
}

impl PeerHandler {
    fn services(&self) -> Result<Arc<Services>, StepRefused> {
        self.services.upgrade().ok_or(StepRefused::Stopped)
    }

    fn send(&self, input: Input) -> Result<(), StepRefused> {
        self.services()?.proposer.consensus.offer(input, INBOX_MAX).map_err(step_refused)
    }
}

fn step_refused(error: EtcdError) -> StepRefused {
    if error == EtcdError::Stopped { StepRefused::Stopped } else { StepRefused::Full }
}

impl Inbox for PeerHandler {
    fn step(&self, message: Message) -> Result<(), StepRefused> {
        self.services()?
            .proposer
            .consensus
            .submit(Input::Peer(message), INBOX_MAX)
            .map_err(step_refused)
    }

    fn report_unreachable(&self, id: MemberId) {
        // This is only a hint and may be lost.
        let _ = self.send(Input::Unreachable(id));
    }

    fn report_disconnected(&self, id: MemberId) {
        // If this is lost, an election timeout passes.
        let _ = self.send(Input::disconnected(id));
    }

    fn report_snapshot(&self, id: MemberId, delivered: bool) {
        // This must not be lost: raft sends nothing else to that member before.
        let Ok(services) = self.services() else { return };
        remove_outgoing(&services.cluster.layout, id);
        services.proposer.consensus.send(Input::SnapshotSent(id, delivered));

        // etcd does not advance its applied index for a snapshot. Until the next entry it believes that it is far
        // behind and refuses all proposals, including the one that it needs to start serving.
        if delivered && services.cluster.is_open_to_etcd() {
            let _ = services.proposer.propose_own_alarm(AlarmAction::Get, Alarm::NoSpace);
        }
    }

    fn is_damaged(&self, entry: &Entry) -> bool {
        drystone_machine::seal::is_broken(&entry.data)
    }

    fn is_removed(&self, id: MemberId) -> bool {
        self.services().is_ok_and(|services| services.cluster.view().membership.is_removed(id))
    }

    fn refuses_etcd(&self, version: ApiVersion) -> Option<String> {
        match self.services() {
            Ok(services) => refusal(&services.cluster.membership(), version),
            Err(stopped) => Some(stopped.to_string()),
        }
    }

    fn removal_reported_by(&self, peer: MemberId) {
        if let Ok(services) = self.services()
            && drystone_member::reconfigure::can_confirm_removal(
                &services.cluster.membership(),
                peer,
            )
        {
            services.cluster.lifecycle.removal_confirmed.send_replace(true);
        }
    }

    fn removed_from_cluster(&self) {
        if let Ok(services) = self.services() {
            // Lineages cannot be compared in mixed mode, or before a new cluster's log is replayed.
            if !services.cluster.lifecycle.is_ready() || services.cluster.is_open_to_etcd() {
                tracing::warn!(
                    "if this member was removed by --force-new-cluster, keep a copy of its data \
                     directory: it may have writes that the cluster lacks"
                );
            }
            services.cluster.lifecycle.leave();
        }
    }
}

impl Snapshots for PeerHandler {
    fn transferred(&self, transfer: &Transfer) {
        if let Ok(services) = self.services() {
            services.cluster.metrics.transferred(transfer);
        }
    }

    fn snapshot_dir(&self) -> PathBuf {
        self.layout.snapshots()
    }

    fn snapshot_room(&self) -> io::Result<Option<u64>> {
        room(&self.layout).map(Some)
    }

    fn for_etcd(&self) -> Option<Box<dyn EtcdSnapshots>> {
        let cluster = self.services().ok()?.cluster.clone();
        cluster.is_open_to_etcd().then(|| Box::new(Converter::new(cluster)) as _)
    }

    fn open_snapshot(&self, message: &Message) -> io::Result<SnapshotSource> {
        let index = message
            .snapshot
            .as_ref()
            .ok_or_else(|| io::Error::other("the message has no snapshot"))?
            .index;
        let dir = outgoing(&self.layout, index, message.to);
        let mut files = Vec::new();
        for entry in std::fs::read_dir(&dir)? {
            let entry = entry?;
            let name = entry
                .file_name()
                .into_string()
                .map_err(|name| io::Error::other(format!("{name:?} is not a valid file name")))?;
            files.push(SnapshotFile { name, path: entry.path(), bytes: entry.metadata()?.len() });
        }
        files.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(SnapshotSource { files, guard: Box::new(()) })
    }

    fn snapshot_received(&self, message: Message, dir: PathBuf) -> Result<(), StepRefused> {
        let services = self.services()?;
        let index = message.snapshot.as_ref().map_or(LogIndex(0), |snapshot| snapshot.index);
        if index.0 <= services.cluster.applied.index() {
            return Err(StepRefused::Full);
        }
        let store = self.layout.store_at(index);
        if services.received.lock().contains_key(&index) {
            return Err(StepRefused::Full);
        }

        self.layout.own_stores().map_err(|_| StepRefused::Stopped)?;
        move_folder(&dir, &store).map_err(|error| {
            tracing::error!(%error, "failed to store a received snapshot");
            StepRefused::Stopped
        })?;
        services.received.lock().insert(index, store);
        self.send(Input::Peer(message))
    }
}

impl Answers for PeerHandler {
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

    fn is_open_to_etcd(&self) -> bool {
        self.services().is_ok_and(|services| services.cluster.is_open_to_etcd())
    }

    fn restored_state(&self) -> Option<u64> {
        self.restored_state
    }

    fn is_sound(&self) -> bool {
        self.services().is_ok_and(|services| services.cluster.can_be_counted_on())
    }

    fn prove_commit(&self) -> BoxFuture<'static, Result<CommitProof, String>> {
        let services = self.services();
        let prover = self.prover.clone();
        Box::pin(async move {
            let services = services.map_err(|error| error.to_string())?;
            prover.prove_commit(&services.proposer).await
        })
    }

    fn report(&self) -> BoxFuture<'static, Option<Vec<u8>>> {
        let services = self.services();
        Box::pin(async move {
            Some(prost::Message::encode_to_vec(&services.ok()?.surveyor.report().await))
        })
    }

    fn promise_recovery(&self, candidate: MemberId) -> Option<MemberId> {
        Some(self.services().ok()?.surveyor.promise_recovery(candidate))
    }

    fn history(&self) -> Option<String> {
        Some(self.services().ok()?.cluster.history_text())
    }

    fn set_peer_history(&self, peer: MemberId, history: PeerHistory<'_>) {
        if let Ok(services) = self.services() {
            services.cluster.histories.peers.set(peer, history);
        }
    }

    fn refuses_history(&self, peer: MemberId) -> Option<&'static str> {
        self.services().ok()?.cluster.refuses(peer).map(crate::member::cluster::explain)
    }

    fn position(&self) -> Option<Position> {
        let position = self.services().ok()?.cluster.applied.position();
        Some(Position { index: position.index.0, revision: position.revision })
    }

    fn feature_level(&self) -> u32 {
        drystone_machine::FeatureLevel::SUPPORTED.0
    }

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
        let marks = crate::integrity::digest::marks_at(&services.cluster, revisions);
        let mark = |mark: &drystone_mvcc::DigestMark| DigestMark {
            revision: mark.revision,
            sum: mark.sum,
        };
        marks.iter().map(mark).collect()
    }

    fn promote_member(
        &self,
        id: MemberId,
        caller: ForwardedClient,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, PromoteRefused>> {
        self.promote_member_for(id, caller, None)
    }

    fn promote_member_for(
        &self,
        id: MemberId,
        caller: ForwardedClient,
        origin: Option<Origin>,
    ) -> BoxFuture<'static, Result<Vec<MemberInfo>, PromoteRefused>> {
        let services = self.services();
        Box::pin(async move {
            let services = services.map_err(|error| PromoteRefused::Other(error.to_string()))?;
            // The only request of another member that needs the permissions of a client.
            let caller = Caller::passed_on(caller);
            let request = MemberPromoteRequest { id: id.0 };
            let allowed = services.authorizer.authorize_change(&caller, request).await;
            let allowed = allowed.map_err(|error| PromoteRefused::Other(error.to_string()))?;
            let authority = allowed.into_parts().1.forwarded_from(origin);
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

    fn downgrade_enabled(&self) -> BoxFuture<'static, Result<bool, String>> {
        let services = self.services();
        Box::pin(async move {
            let services = services.map_err(|error| error.to_string())?;
            services.reader.confirm_read().await.map_err(|error| error.message().to_owned())?;
            Ok(drystone_datadir::version::downgrade(&services.cluster.view().membership).is_some())
        })
    }
}

fn refused(error: EtcdError) -> LeaseRefused {
    match error {
        EtcdError::TimeoutWaitAppliedIndex => LeaseRefused::ApplyTimeout,
        other => LeaseRefused::Other(other.message().to_owned()),
    }
}
