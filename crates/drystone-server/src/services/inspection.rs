//! The Inspection service: load, space and history, as this member knows them.

use crate::member::hub::{Command, HubHandle};
use crate::member::reader::Reader;
use crate::range::read_error;
use crate::services::Services;
use crate::services::authorizer::Authorizer;
use drystone_access::ClientRequest;
use drystone_api::drystonepb::{self as pb, inspection_server::Inspection};
use drystone_api::errors::EtcdError;
use drystone_common::KeySelection;
use drystone_mvcc::{Snapshot, Space};
use drystone_observability::calls::Sampler;
use drystone_types::KeyRange;
use std::sync::Arc;
use tokio::sync::oneshot;
use tonic::{Request, Response, Status};

const VERSIONS_MAX: u32 = 1_000_000;
/// Each key is compared with all patterns.
const PATTERN_BYTES_MAX: usize = 4 << 10;

type Answer<T> = Result<Response<T>, Status>;

/// Serves `drystonepb.Inspection`.
#[derive(Clone, Debug)]
pub(crate) struct InspectionService {
    reader: Arc<Reader>,
    authorizer: Arc<Authorizer>,
    sampler: Arc<Sampler>,
    hub: HubHandle,
}

impl InspectionService {
    pub(crate) fn new(services: &Services) -> Self {
        Self {
            reader: services.reader.clone(),
            authorizer: services.authorizer.clone(),
            sampler: services.observers.sampler.clone(),
            hub: services.hub.clone(),
        }
    }

    /// Reads the key index in turn with other clients' long lists.
    async fn read<Q: ClientRequest + Send + 'static, R: Send + 'static>(
        &self,
        request: Request<Q>,
        read: fn(&Snapshot, Q) -> Result<R, Status>,
    ) -> Answer<R> {
        let (request, authority) = self.authorizer.authorize_request(request).await?;
        let reader = self.reader.clone();
        let client = authority.client();
        let cost = reader.snapshot(&authority)?.keys();
        let work = move || read(&reader.snapshot(&authority)?, request);
        self.reader.range_pool.run(client, cost, work).await?.map(Response::new)
    }
}

fn usage(snapshot: &Snapshot, request: pb::UsageRequest) -> Result<pb::UsageResponse, Status> {
    if request.patterns.iter().map(|pattern| pattern.len() + 1).sum::<usize>() > PATTERN_BYTES_MAX {
        let text =
            format!("the patterns exceed {PATTERN_BYTES_MAX} bytes in total: use fewer patterns");
        return Err(Status::invalid_argument(text));
    }
    if snapshot.revision() < request.min_revision {
        return Err(EtcdError::FutureRev.into());
    }
    let usage = snapshot.usage(&KeySelection::new(request.prefix, request.patterns));
    let one = |Space { name, keys, live_bytes, history_bytes, versions }| pb::Space {
        name,
        keys,
        live_bytes,
        history_bytes,
        versions,
    };
    let [prefixes, largest_keys, most_rewritten_keys] =
        [usage.prefixes, usage.largest_keys, usage.most_rewritten_keys]
            .map(|list| list.into_iter().map(one).collect());
    Ok(pb::UsageResponse {
        total: Some(one(usage.total)),
        prefixes,
        largest_keys,
        most_rewritten_keys,
    })
}

fn versions(
    snapshot: &Snapshot,
    request: pb::VersionsRequest,
) -> Result<pb::VersionsResponse, Status> {
    let limit = request.limit.min(VERSIONS_MAX) as usize;
    let revisions = snapshot.versions(&request.key, request.revision, limit).map_err(read_error)?;
    let compact_revision = snapshot.compacted_in(&KeyRange::key(request.key));
    Ok(pb::VersionsResponse { revisions, compact_revision })
}

fn next_change(
    snapshot: &Snapshot,
    request: pb::NextChangeRequest,
) -> Result<pb::NextChangeResponse, Status> {
    let range = KeyRange::from_fields(request.key, request.range_end);
    let key = snapshot.next_change(&range, request.from_revision, request.to_revision);
    Ok(pb::NextChangeResponse { key: key.map_err(read_error)?.unwrap_or_default() })
}

#[tonic::async_trait]
impl Inspection for InspectionService {
    async fn load(&self, request: Request<pb::LoadRequest>) -> Answer<pb::LoadResponse> {
        let (_, authority) = self.authorizer.authorize_request(request).await?;
        let calls = self.sampler.measure().recv().await.or(Err(EtcdError::Stopped))?;
        let (reply, lags) = oneshot::channel();
        self.hub.send(Command::Lags(reply)).await;
        let (watchers, watch_streams) = lags.await.or(Err(EtcdError::Stopped))?;
        authority.holds(&self.reader.cluster.auth())?;
        Ok(Response::new(pb::LoadResponse { watchers: watchers as u64, watch_streams, ..calls }))
    }

    async fn times(&self, request: Request<pb::TimesRequest>) -> Answer<pb::TimesResponse> {
        self.authorizer.authorize_request(request).await?;
        Ok(Response::new(pb::TimesResponse { times: self.reader.cluster.times.encode().into() }))
    }

    async fn usage(&self, request: Request<pb::UsageRequest>) -> Answer<pb::UsageResponse> {
        self.read(request, usage).await
    }

    async fn versions(
        &self,
        request: Request<pb::VersionsRequest>,
    ) -> Answer<pb::VersionsResponse> {
        self.read(request, versions).await
    }

    async fn next_change(
        &self,
        request: Request<pb::NextChangeRequest>,
    ) -> Answer<pb::NextChangeResponse> {
        self.read(request, next_change).await
    }
}
