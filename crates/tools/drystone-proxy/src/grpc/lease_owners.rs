//! Which leases belong to the namespace.
//!
//! Ids of leases are the same for the whole cluster, and revoking or renewing a lease decides about
//! all its keys. So a lease whose keys are all outside the namespace does not exist for its clients.

use super::identity::{message, passed_on};
use super::namespace::Namespace;
use super::upstream::Upstream;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::LeaseTimeToLiveRequest;
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use parking_lot::Mutex;
use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use tonic::metadata::MetadataMap;
use tonic::{Code, Extensions, Request, Status};

/// The most leases that are known to have been granted here. Older ones are looked up.
const GRANTED_MAX: usize = 65_536;

/// Looks up leases. Without a namespace all belong to its clients.
#[derive(Debug)]
pub(crate) struct LeaseOwners {
    upstream: Arc<Upstream>,
    namespace: Namespace,
    /// These are used without a look-up, which takes a round trip and the permission to read the keys.
    granted: Mutex<Granted>,
}

#[derive(Debug, Default)]
struct Granted {
    ids: HashSet<i64>,
    oldest_first: VecDeque<i64>,
}

/// Where the keys of a lease are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Keys {
    /// In the namespace, if it has any.
    Inside,
    Both,
    Outside,
}

impl LeaseOwners {
    pub(crate) fn new(upstream: Arc<Upstream>, namespace: Namespace) -> Self {
        Self { upstream, namespace, granted: Mutex::default() }
    }

    /// Notes a lease that was granted here. Only for ids that a server chose: another client may choose
    /// the same id when the lease has ended.
    pub(crate) fn granted(&self, id: i64) {
        let mut granted = self.granted.lock();
        if self.namespace.is_set() && granted.ids.insert(id) {
            granted.oldest_first.push_back(id);
            if granted.ids.len() > GRANTED_MAX
                && let Some(oldest) = granted.oldest_first.pop_front()
            {
                granted.ids.remove(&oldest);
            }
        }
    }

    fn was_granted(&self, id: i64) -> bool {
        self.granted.lock().ids.contains(&id)
    }

    /// Whether a lease does not exist for the client with this metadata.
    pub(crate) async fn is_hidden(&self, metadata: &MetadataMap, id: i64) -> Result<bool, Status> {
        if !self.namespace.is_set() || id == 0 || self.was_granted(id) {
            return Ok(false);
        }
        Ok(self.keys(metadata, id).await? == Keys::Outside)
    }

    /// Refuses to attach a key to a hidden lease, which would make it visible.
    pub(crate) async fn may_attach(&self, metadata: &MetadataMap, id: i64) -> Result<(), Status> {
        match self.is_hidden(metadata, id).await? {
            true => Err(EtcdError::LeaseNotFound.into()),
            false => Ok(()),
        }
    }

    /// Refuses to revoke a lease if that would delete a key outside the namespace.
    pub(crate) async fn may_revoke(&self, metadata: &MetadataMap, id: i64) -> Result<(), Status> {
        if !self.namespace.is_set() {
            return Ok(());
        }
        match self.keys(metadata, id).await {
            Ok(Keys::Inside) => Ok(()),
            Ok(Keys::Outside) if !self.was_granted(id) => Err(EtcdError::LeaseNotFound.into()),
            Ok(Keys::Outside | Keys::Both) => Err(Status::permission_denied(
                "the lease has keys outside this proxy's namespace; let the lease expire, or \
                 revoke it directly on a cluster member",
            )),
            // A user may be allowed to write keys that it may not read.
            Err(status) if status.code() == Code::PermissionDenied && self.was_granted(id) => {
                Ok(())
            }
            Err(status) => Err(status),
        }
    }

    async fn keys(&self, metadata: &MetadataMap, id: i64) -> Result<Keys, Status> {
        let request = LeaseTimeToLiveRequest { id, keys: true };
        let request = Request::from_parts(passed_on(metadata), Extensions::new(), request);
        // A renewal may be waiting for this.
        let mut client = LeaseClient::new(self.upstream.transport().for_renewals())
            .max_decoding_message_size(self.upstream.config().response_bytes_max);
        let mut keys = message(client.lease_time_to_live(request).await)?.keys;
        let all = keys.len();
        self.namespace.keep_own(&mut keys);
        Ok(match keys.len() {
            inside if inside == all => Keys::Inside,
            0 => Keys::Outside,
            _ => Keys::Both,
        })
    }
}
