//! A tenant in a real cluster, for the procedures of `drystone-transfer`.

use super::{Tenancy, explained, persistently};
use crate::cluster::{Cluster, request};
use crate::error::Error;
use crate::progress::Progress;
use drystone_api::drystonepb as pb;
use drystone_api::etcdserverpb::RangeRequest;
use drystone_api::limits::RESPONSE_BYTES_MAX;
use drystone_api::transferpb::step::Action;
use drystone_api::transferpb::transfer_client::TransferClient;
use drystone_api::transferpb::{
    ChangesRequest, ChangesResponse, DescribeRequest, Description, Step,
};
use drystone_client::raw::Transport;
use drystone_client::{Code, ErrorKind, EtcdError};
use drystone_common::text::escape;
use drystone_machine::tenancy::Tenant;
use drystone_transfer::{self as transfer, Keys, Page, Result, Site};
use drystone_types::KeyRange;
use prost::Message as _;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The most bytes of keys in one entry. The writes of all other tenants wait for it.
const BATCH_BYTES_MAX: usize = 256 << 10;

/// A tenant in a cluster, which need not have it yet.
#[derive(Debug)]
pub struct TenantSite {
    pub(super) cluster: Cluster,
    /// Only its name, prefix and ID.
    pub(super) tenant: Tenant,
    pub(super) progress: Progress,
    batch_bytes_max: usize,
    /// Follows the size of the values.
    page_keys: AtomicUsize,
    began: Instant,
    /// The upper half of its transfer IDs, which the cluster keeps for a later command to read.
    pub id_tag: Option<u64>,
}

impl TenantSite {
    /// `tenancy` is that of `cluster`.
    #[must_use]
    pub fn new(
        cluster: &Cluster,
        tenancy: &Tenancy,
        tenant: &pb::Tenant,
        progress: &Progress,
    ) -> Self {
        let pb::Tenant { name, prefix, id, .. } = tenant.clone();
        let request_bytes_max = usize::try_from(tenancy.0.max_request_bytes).unwrap_or(usize::MAX);
        Self {
            cluster: cluster.clone(),
            tenant: Tenant { name, prefix, id: id.cast_signed(), ..Tenant::default() },
            progress: progress.clone(),
            batch_bytes_max: BATCH_BYTES_MAX.min(request_bytes_max / 2),
            page_keys: AtomicUsize::new(crate::view::FIRST_PAGE_KEYS),
            began: Instant::now(),
            id_tag: None,
        }
    }

    /// Asks the cluster whether a transfer could begin with this step, if the tenant has this version.
    pub(super) async fn check(&self, tenant_version: u64, action: Action) -> crate::Result<()> {
        let name = self.tenant.name.clone();
        let step =
            Step { name, transfer_id: super::new_id(), tenant_version, action: Some(action) };
        let attempt = |to, request| async { service(to).check(request).await };
        let send = || self.cluster.client.read_with("tenancy", step.clone(), attempt);
        match persistently(send).await {
            Err(Error::Call(error)) if error.code() == Code::Unimplemented => Err(Error::Invalid(
                "the member that responded runs an older release, so the cluster's feature level \
                 is too low for this command. Upgrade all members, or remove the older ones with \
                 `drystone ctl member remove`"
                    .to_owned(),
            )),
            outcome => outcome.map(drop),
        }
    }
}

pub(super) fn service(transport: Transport) -> TransferClient<Transport> {
    TransferClient::new(transport).max_decoding_message_size(RESPONSE_BYTES_MAX)
}

/// Far above the limit, gRPC refuses the message before the member sees it.
fn is_too_large(error: &drystone_client::Error) -> bool {
    error.is(EtcdError::RequestTooLarge)
        || matches!(error, drystone_client::Error::RequestTooLarge { .. })
}

pub(super) fn to_transfer(error: Error) -> transfer::Error {
    match error {
        Error::Call(error)
            if error.code() == Code::Aborted || error.kind() == ErrorKind::Compacted =>
        {
            transfer::Error::Changed(error.to_string())
        }
        Error::Call(error) => transfer::Error::Failed(explained(error).to_string()),
        error => transfer::Error::Failed(error.to_string()),
    }
}

impl From<transfer::Error> for Error {
    fn from(error: transfer::Error) -> Self {
        Self::Unreadable(error.to_string())
    }
}

impl Keys for TenantSite {
    async fn page(&self, start: &[u8]) -> Result<Page> {
        let prefix = self.tenant.prefix.as_bytes();
        let range = KeyRange { start: [prefix, start].concat().into(), ..self.tenant.range() };
        let limit = self.page_keys.load(Relaxed) as i64;
        let request = RangeRequest { limit, serializable: false, ..request(&range, 0) };
        let response =
            persistently(|| self.cluster.range(request.clone())).await.map_err(to_transfer)?;

        let mut page = crate::view::Page { pairs: response.kvs, next: None };
        self.page_keys.store(page.next_limit(), Relaxed);
        for pair in &mut page.pairs {
            pair.key = pair.key.slice(prefix.len()..);
            pair.lease = self.tenant.translate_lease(pair.lease);
        }
        Ok((page.pairs, response.more))
    }
}

impl Site for TenantSite {
    fn name(&self) -> &str {
        &self.tenant.name
    }

    async fn describe(&self, scan: bool) -> Result<Description> {
        self.cluster.describe_tenant(self.name(), scan).await.map_err(to_transfer)
    }

    async fn changes(&self, from: i64) -> Result<ChangesResponse> {
        let request = ChangesRequest { name: self.name().to_owned(), from };
        let attempt = |to, request| async { service(to).changes(request).await };
        let read = || self.cluster.client.read_with("tenancy", request.clone(), attempt);
        persistently(|| self.cluster.hedged(read)).await.map_err(to_transfer)
    }

    async fn advance(&self, step: Step) -> Result<i64> {
        // A step can be repeated as safely as a read.
        let attempt = |to, request| async { service(to).advance(request).await };
        let send = || self.cluster.client.read_with("tenancy", step.clone(), attempt);
        match (persistently(send).await, &step.action) {
            (Err(Error::Call(error)), Some(Action::Write(write))) if is_too_large(&error) => {
                // A large value is alone in its batch.
                let key = write.pairs.first().map(|it| escape(&it.key)).unwrap_or_default();
                let needed = step.encoded_len() + super::ENTRY_OVERHEAD_BYTES;
                Err(transfer::Error::Failed(format!(
                    "key {key} is too large for the target cluster. Raise --max-request-bytes to \
                     {needed} on the target's members"
                )))
            }
            (Err(Error::Call(error)), Some(Action::Write(_))) if error.is(EtcdError::NoSpace) => {
                Err(transfer::Error::Failed(format!(
                    "{error}: other clients have used the space that tenant {} needs. Free up \
                     space or raise --quota-backend-bytes, then run the command again",
                    self.name()
                )))
            }
            (response, _) => Ok(response.map_err(to_transfer)?.revision),
        }
    }

    fn batch_bytes_max(&self) -> usize {
        self.batch_bytes_max
    }

    fn random(&self) -> u64 {
        self.id_tag.map_or_else(super::new_id, |tag| tag << 32 | super::new_id() >> 32)
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn progress(&self, step: &'static str, count: u64) {
        self.progress.set(step, count);
    }
}

impl Cluster {
    /// Describes a tenant.
    ///
    /// # Errors
    /// Those of the call.
    pub async fn describe_tenant(&self, name: &str, scan: bool) -> crate::Result<Description> {
        let request = DescribeRequest { name: name.to_owned(), scan };
        let attempt = |to, request| async { service(to).describe(request).await };
        let read = || self.client.read_with("tenancy", request.clone(), attempt);
        persistently(|| self.hedged(read)).await
    }
}
