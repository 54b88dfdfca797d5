//! Reads: their confirmation by the leader, and snapshots of the keys.

use crate::member::cluster::Cluster;
use crate::member::inbox::{self, Class};
use crate::member::inputs::{Input, ReadToken};
use crate::member::threads::Consensus;
use crate::member::view::ThisMember;
use drystone_access::Authority;
use drystone_api::errors::EtcdError;
use drystone_backend::{Backend, BackendError};
use drystone_limits::pool::Pool;
use drystone_limits::read_batch::ReadBatch;
use drystone_mvcc::Snapshot;
use drystone_types::LeaseId;
use std::sync::Arc;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::Instant;
use tonic::Status;

/// Upper bound on concurrent large reads, for machines with many processors.
const READING_THREADS_MAX: usize = 8;

/// Reads the store of this member.
#[derive(Debug)]
pub(crate) struct Reader {
    pub(crate) cluster: Arc<Cluster>,
    consensus: Arc<Consensus>,
    /// Runs large range reads.
    pub(crate) range_pool: Pool,
    /// Held while the whole store is hashed: one hash at a time.
    pub(crate) hashing: Arc<Semaphore>,
}

impl Reader {
    pub(crate) fn new(cluster: Arc<Cluster>, consensus: Arc<Consensus>) -> Self {
        Self {
            cluster,
            consensus,
            range_pool: Pool::new(1..=READING_THREADS_MAX),
            hashing: Arc::new(Semaphore::new(1)),
        }
    }

    /// Waits until everything that any member acknowledged before this call is applied here.
    pub(crate) async fn confirm_read(&self) -> Result<(), EtcdError> {
        let began = std::time::Instant::now();
        let outcome = self.confirm(|token| self.submit_read(token)).await;
        self.cluster.metrics.requests.read_confirmed(outcome, began);
        outcome
    }

    /// [`Self::confirm_read`] on the leader that waits only for the entries that concern these leases.
    pub(crate) async fn confirm_renewal(&self, leases: &[LeaseId]) -> Result<(), EtcdError> {
        let began = std::time::Instant::now();
        let outcome =
            self.confirm(|token| self.consensus.submit_renewal(leases.to_vec(), token)).await;
        self.cluster.metrics.requests.read_confirmed(outcome, began);
        outcome
    }

    /// [`Self::confirm_read`] for a read of a batch.
    pub(crate) async fn confirm_read_in(&self, batch: &ReadBatch) -> Result<(), EtcdError> {
        let began = std::time::Instant::now();
        // Boxed, so that only the first read of a batch needs the memory.
        let outcome =
            batch.confirm(|| Box::pin(self.confirm(|token| self.submit_read(token)))).await;
        self.cluster.metrics.requests.read_confirmed(outcome, began);
        outcome
    }

    fn submit_read(&self, token: ReadToken) -> Result<(), EtcdError> {
        self.consensus.submit(Input::Read(token), Class::Client.waiting_max())
    }

    async fn confirm(
        &self,
        submit: impl Fn(ReadToken) -> Result<(), EtcdError>,
    ) -> Result<(), EtcdError> {
        let deadline = Instant::now() + self.cluster.config.request_timeout();
        loop {
            match Self::confirm_once(&submit, deadline).await {
                Err(EtcdError::RequestTooManyRequests) => inbox::wait_for_room(deadline).await?,
                outcome => return outcome,
            }
        }
    }

    async fn confirm_once(
        submit: &impl Fn(ReadToken) -> Result<(), EtcdError>,
        deadline: Instant,
    ) -> Result<(), EtcdError> {
        let (token, confirmed) = oneshot::channel();
        submit(token)?;
        match tokio::time::timeout_at(deadline, confirmed).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(EtcdError::Stopped),
            Err(_) => Err(EtcdError::Timeout),
        }
    }

    /// A snapshot of the keys for an authorized read.
    ///
    /// # Errors
    /// [`EtcdError::AuthOldRevision`] when the caller has lost a permission for the read;
    /// [`EtcdError::TimeoutWaitAppliedIndex`], which clients try again, while a snapshot is
    /// installed.
    pub(crate) fn snapshot(&self, authority: &Authority) -> Result<Snapshot, EtcdError> {
        if self.cluster.quarantine.get().is_some() {
            return Err(EtcdError::Corrupt);
        }
        // The state machine publishes permissions before keys, so they are checked after the
        // snapshot was taken.
        let snapshot = self.cluster.view().reader(ThisMember)?.snapshot();
        authority.holds(&self.cluster.auth())?;
        Ok(match authority.tenant() {
            Some(tenant) => snapshot.for_tenant(tenant.prefix.as_bytes()),
            None => snapshot,
        })
    }

    /// A snapshot for the rest of a read whose revision the caller was allowed to read.
    pub(crate) fn snapshot_for_rest(&self, _: &Authority) -> Result<Snapshot, EtcdError> {
        Ok(self.cluster.view().reader(ThisMember)?.snapshot())
    }

    /// Reads sizes and quotas for a caller who still has its permission afterwards.
    pub(crate) fn with_keys<T>(
        &self,
        authority: &Authority,
        read: impl FnOnce(&drystone_mvcc::Reader) -> T,
    ) -> Result<T, EtcdError> {
        let keys = self.cluster.view().reader(ThisMember)?.clone();
        let found = read(&keys);
        authority.holds(&self.cluster.auth()).map(|()| found)
    }

    /// Takes something that no longer changes, such as a view or a checkpoint, from the whole store. The caller gets it
    /// only if it still has its permission afterwards. It waits while a snapshot is installed.
    pub(crate) async fn take_from_store<T: Send + 'static>(
        &self,
        authority: &Authority,
        take: impl FnOnce(&dyn Backend) -> Result<T, BackendError> + Send + 'static,
    ) -> Result<T, Status> {
        let store = self.cluster.await_own_store().await;
        let taken = tokio::task::spawn_blocking(move || take(&*store)).await;
        let taken = taken.or(Err(EtcdError::Stopped))?;

        authority.holds(&self.cluster.auth())?;
        taken.map_err(|error| Status::internal(error.to_string()))
    }
}
