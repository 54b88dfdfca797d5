//! The Maintenance service: status, hashes, alarms, snapshots and downgrades.

pub(crate) mod defragment;

use crate::member::cluster::Cluster;
use crate::member::proposer::Proposer;
use crate::member::reader::Reader;
use crate::membership::reconfigure::Reconfigurer;
use crate::range::read_error;
use crate::services::Services;
use crate::services::authorizer::Authorizer;
use crate::services::kv::unexpected;
use crate::services::snapshot;
use drystone_access::Authority;
use drystone_access::split;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    AlarmRequest, AlarmResponse, DefragmentRequest, DefragmentResponse, DowngradeInfo,
    DowngradeRequest, DowngradeResponse, HashKvRequest, HashKvResponse, HashRequest, HashResponse,
    MoveLeaderRequest, MoveLeaderResponse, SnapshotRequest, SnapshotResponse, StatusRequest,
    StatusResponse, alarm_request::AlarmAction, maintenance_server::Maintenance,
};
use drystone_backend::{Backend, BackendError, Table};
use drystone_machine::command::Command;
use drystone_machine::{Answer, ClusterOrigin};
use drystone_member::health::Health;
use drystone_types::MemberId;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;
use std::time::Duration;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

/// For how long `Status` says nothing about data that cannot be compared with a majority.
const UNCONFIRMED_MAX: Duration = Duration::from_secs(300);
/// Keys of the table `meta` that differ between members and are not hashed.
const UNHASHED: [&[u8]; 4] =
    [b"consistent_index", b"term", b"storageVersion", ClusterOrigin::FIRST_REQUEST];

/// Serves `etcdserverpb.Maintenance`.
#[derive(Clone, Debug)]
pub(crate) struct MaintenanceService {
    cluster: Arc<Cluster>,
    reader: Arc<Reader>,
    proposer: Arc<Proposer>,
    authorizer: Arc<Authorizer>,
    reconfigurer: Arc<Reconfigurer>,
    downloads: Arc<snapshot::Downloads>,
}

impl MaintenanceService {
    pub(crate) fn new(services: &Services) -> Self {
        Self {
            cluster: services.cluster.clone(),
            reader: services.reader.clone(),
            proposer: services.proposer.clone(),
            authorizer: services.authorizer.clone(),
            reconfigurer: services.reconfigurer.clone(),
            downloads: services.downloads.clone(),
        }
    }

    /// The bytes that the store takes, those in use, and its quota. For a tenant they are its own.
    fn sizes(&self, authority: &Authority) -> Result<(u64, u64, i64), EtcdError> {
        let Some(tenant) = authority.tenant() else {
            let (allocated_bytes, in_use_bytes) = self.cluster.db_bytes();
            return Ok((allocated_bytes, in_use_bytes, self.cluster.config.quota_backend_bytes));
        };
        let own =
            self.reader.with_keys(authority, |keys| keys.prefix_use(tenant.prefix.as_bytes()))?;
        let own = own.unwrap_or_default();
        Ok((own.used_bytes, own.used_bytes, i64::try_from(own.quota_bytes).unwrap_or(i64::MAX)))
    }

    fn errors(&self) -> Vec<String> {
        let mut errors = Vec::new();
        if self.cluster.raft.leader().is_none() {
            errors.push(EtcdError::NoLeader.message().to_owned());
        }
        if let Some(quarantine) = self.cluster.quarantine.get() {
            errors.push(format!(
                "quarantined: data differs from the majority starting at revision {}",
                quarantine.revision
            ));
        }
        for member in self.cluster.forked_members() {
            errors.push(format!("forked from member {member}: {}", crate::member::cluster::FORKED));
        }
        if self.cluster.health() == Health::Degraded {
            errors.push("degraded: the WAL is corrupted".to_owned());
        }
        // Members of etcd have no digests. `migrate status` shows the comparison with them.
        if self.cluster.unconfirmed_for() > UNCONFIRMED_MAX && !self.cluster.is_open_to_etcd() {
            errors.push("unconfirmed: no majority has confirmed this member's data".to_owned());
        }
        let alarms = self.cluster.view().alarms.clone();
        errors.extend(
            alarms
                .list(None)
                .map(|(member, alarm)| format!("memberID:{} alarm:{}", member.0, alarm.name())),
        );
        errors
    }
}

/// CRC-32C over the name of every table and the keys and values in it, as etcd's
/// `backend.Hash`; for debugging one member, not for comparing two.
fn hash(backend: &dyn Backend) -> Result<u32, BackendError> {
    let view = backend.view()?;
    let mut sum = 0;
    for table in Table::ALL {
        sum = crc32c::crc32c_append(sum, table.name().as_bytes());
        view.scan(table, (Bound::Unbounded, Bound::Unbounded), &mut |key, value| {
            if table != Table::Meta || !UNHASHED.contains(&key) {
                sum = crc32c::crc32c_append(crc32c::crc32c_append(sum, key), value);
            }
            ControlFlow::Continue(())
        })?;
    }
    Ok(sum)
}

#[tonic::async_trait]
impl Maintenance for MaintenanceService {
    async fn status(
        &self,
        request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        let cluster = &self.cluster;
        let (_, authority) = self.authorizer.authorize_request(request).await?;
        let membership = cluster.membership();
        let is_learner = membership.member(cluster.member).is_some_and(|member| member.is_learner);
        let (allocated_bytes, in_use_bytes, quota_bytes) = self.sizes(&authority)?;
        Ok(Response::new(StatusResponse {
            header: cluster.header(cluster.revision()),
            version: drystone_config::ETCD_VERSION.to_owned(),
            db_size: i64::try_from(allocated_bytes).unwrap_or(i64::MAX),
            leader: cluster.raft.leader().map_or(0, |id| id.0),
            raft_index: cluster.raft.committed(),
            raft_term: cluster.applied.term(),
            raft_applied_index: cluster.applied.index(),
            errors: self.errors(),
            db_size_in_use: i64::try_from(in_use_bytes).unwrap_or(i64::MAX),
            is_learner,
            storage_version: drystone_datadir::version::storage(&membership).unwrap_or_default(),
            db_size_quota: quota_bytes,
            downgrade_info: Some(DowngradeInfo {
                enabled: membership.downgrade().enabled,
                target_version: membership.downgrade().target.clone(),
            }),
        }))
    }

    async fn hash(&self, request: Request<HashRequest>) -> Result<Response<HashResponse>, Status> {
        let (_, authority) = self.authorizer.authorize_request(request).await?;
        let metrics = self.cluster.metrics.clone();
        let permit = self.reader.hashing.clone().acquire_owned().await;
        let permit = permit.map_err(|_| Status::from(EtcdError::Stopped))?;
        let hashed = self.reader.take_from_store(&authority, move |store| {
            let _permit = permit;
            metrics.timed_hash(|| hash(store))
        });

        let hash = hashed.await?;
        let header = self.cluster.header(self.cluster.revision());
        Ok(Response::new(HashResponse { header, hash }))
    }

    async fn hash_kv(
        &self,
        request: Request<HashKvRequest>,
    ) -> Result<Response<HashKvResponse>, Status> {
        let (HashKvRequest { revision }, authority) =
            self.authorizer.authorize_request(request).await?;
        let snapshot = self.reader.snapshot(&authority)?;
        let header = self.cluster.header(snapshot.revision());
        let hash = crate::integrity::corrupt::hash(&self.reader, snapshot, revision).await?;
        let hash = hash.map_err(read_error)?;
        Ok(Response::new(HashKvResponse {
            header,
            hash: hash.hash,
            compact_revision: hash.compact_revision,
            hash_revision: hash.revision,
        }))
    }

    async fn alarm(
        &self,
        request: Request<AlarmRequest>,
    ) -> Result<Response<AlarmResponse>, Status> {
        let (caller, request) = split(request);
        if AlarmAction::try_from(request.action).is_err() {
            // etcd's own handler crashes on an action it does not know.
            return Err(Status::invalid_argument(format!(
                "unknown alarm action {}; use GET, ACTIVATE or DEACTIVATE",
                request.action
            )));
        }
        let (request, mut authority) = self.authorizer.authorize_change(&caller, request).await?;
        crate::member::etcd_checks::check_alarm(&self.cluster, &request)?;
        // A certificate without a common name may list alarms, but an entry cannot name it.
        let is_nameless = authority.who().is_some_and(|who| who.user.is_empty());
        if is_nameless && request.action() == AlarmAction::Get {
            authority = authority.in_own_name();
        }
        match self.proposer.propose(&authority, Command::Alarm(request)).await? {
            Answer::Alarm(mut response) => {
                self.cluster.complete(&mut response.header);
                Ok(Response::new(response))
            }
            other => Err(unexpected(&other)),
        }
    }

    /// As in etcd the response has no header.
    async fn defragment(
        &self,
        request: Request<DefragmentRequest>,
    ) -> Result<Response<DefragmentResponse>, Status> {
        let (_, authority) = self.authorizer.authorize_request(request).await?;
        let warning = defragment::run(&self.proposer, &authority).await?;

        // etcd does not erase its WAL at all, so this is no error.
        let mut response = Response::new(DefragmentResponse::default());
        if let Some(text) = warning.and_then(|text| text.parse().ok()) {
            response.metadata_mut().insert(drystone_admin::WARNING_HEADER, text);
        }
        Ok(response)
    }

    type SnapshotStream = ReceiverStream<Result<SnapshotResponse, Status>>;

    async fn snapshot(
        &self,
        request: Request<SnapshotRequest>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        let (caller, _) = split(request);
        self.downloads.start(&self.reader, &self.authorizer, &caller).await.map(Response::new)
    }

    async fn move_leader(
        &self,
        request: Request<MoveLeaderRequest>,
    ) -> Result<Response<MoveLeaderResponse>, Status> {
        let (request, authority) = self.authorizer.authorize_request(request).await?;
        self.reconfigurer.move_leader(&authority, MemberId(request.target_id)).await?;
        Ok(Response::new(MoveLeaderResponse { header: None }))
    }

    async fn downgrade(
        &self,
        request: Request<DowngradeRequest>,
    ) -> Result<Response<DowngradeResponse>, Status> {
        let (caller, request) = split(request);
        let request = self.authorizer.authorize_change(&caller, request).await?;
        let response = crate::services::downgrade::serve(&self.proposer, request).await?;
        Ok(Response::new(response))
    }
}
