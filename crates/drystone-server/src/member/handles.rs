//! Restricted access to the shared state, for code that needs only a part of it.
//!
//! A handle costs the same as an `Arc` of the shared state itself.

use crate::limits::pool::Pool;
use crate::member::access::Authority;
use crate::member::shared::Shared;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::ResponseHeader;
use drystone_mvcc::Snapshot;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The state of the cluster that decides whether a call is served.
#[derive(Clone, Debug)]
pub(crate) struct ClusterView(Arc<Shared>);

impl ClusterView {
    pub(crate) fn new(shared: &Arc<Shared>) -> Self {
        Self(shared.clone())
    }

    pub(crate) fn has_leader(&self) -> bool {
        self.0.status.leader().is_some()
    }

    /// Whether this member is a learner.
    pub(crate) fn is_learner(&self) -> bool {
        self.0.status.is_learner.load(Ordering::Acquire)
    }

    /// Whether this member must not serve clients, because its data differs from the majority's.
    pub(crate) fn is_quarantined(&self) -> bool {
        self.0.quarantine.get().is_some()
    }

    pub(crate) fn election_timeout(&self) -> Duration {
        self.0.config.election_timeout()
    }
}

/// Reads keys for responses that are sent in several parts.
#[derive(Clone, Debug)]
pub(crate) struct RangeReader(Arc<Shared>);

impl RangeReader {
    pub(crate) fn new(shared: &Arc<Shared>) -> Self {
        Self(shared.clone())
    }

    /// A snapshot, if the caller's permissions still hold.
    ///
    /// # Errors
    /// As [`Shared::snapshot`].
    pub(crate) fn snapshot(&self, authority: &Authority) -> Result<Snapshot, EtcdError> {
        self.0.snapshot(authority)
    }

    /// A snapshot for the rest of a read whose revision the caller was allowed to read.
    pub(crate) fn snapshot_for_rest(&self, authority: &Authority) -> Snapshot {
        self.0.view.read().reader(authority).snapshot()
    }

    pub(crate) fn header(&self, revision: i64) -> Option<ResponseHeader> {
        self.0.header(revision)
    }

    /// Records the time that a read spent in the store.
    pub(crate) fn note_read(&self, success: bool, began: std::time::Instant) {
        self.0.metrics.requests.range_read(success, began);
    }

    /// The threads for large reads.
    pub(crate) fn pool(&self) -> &Pool {
        &self.0.range_pool
    }

    /// The size to which chunks are adapted, as in etcd.
    pub(crate) fn chunk_bytes(&self) -> usize {
        self.0.config.max_request_bytes
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.0.stopping.load(Ordering::Acquire)
    }
}
