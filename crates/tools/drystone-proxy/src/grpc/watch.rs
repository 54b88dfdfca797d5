//! The watch service. Watchers of the same range and identity share one watch of the cluster.
//!
//! A shared watch is up to date, and on a stream with other shared watches of its identity. A new
//! watcher joins it at once if it starts now. Otherwise it first reads a watch of its own, on a stream
//! of its own, until it has every event that the shared one has delivered. A watcher whose client is
//! slow leaves the shared watch and catches up in the same way.

mod broadcast;
mod feed;
mod group;
mod pool;
mod progress;
mod queue;
mod requests;
mod routes;
mod slots;
mod stream;
mod subscriber;
mod watcher;

use super::namespace::Namespace;
use super::upstream::Upstream;
use pool::Pool;
use queue::{Queue, Responses};
use slots::Slots;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::{Request, Response, Status, Streaming, async_trait};

use crate::grpc::identity::Identity;
use drystone_api::etcdserverpb::WatchRequest;
use drystone_api::raw::watch_server::Watch;

/// Watchers that read history from the servers at the same time. Others wait.
const CATCHING_UP_MAX: usize = 128;
/// Watches of new watchers that the servers have not confirmed yet. Others wait.
const UNCONFIRMED_MAX: usize = 256;

/// The state of all watchers.
#[derive(Debug)]
pub(crate) struct Shared {
    upstream: Arc<Upstream>,
    namespace: Namespace,
    pool: Pool,
    slots: Slots,
    catching_up: Arc<Semaphore>,
    unconfirmed: Semaphore,
}

impl Shared {
    async fn catch_up_permit(&self) -> Option<OwnedSemaphorePermit> {
        // The semaphore is never closed.
        self.catching_up.clone().acquire_owned().await.ok()
    }
}

/// The service.
#[derive(Clone, Debug)]
pub(crate) struct WatchService(Arc<Shared>);

impl WatchService {
    pub(crate) fn new(upstream: Arc<Upstream>, namespace: Namespace) -> Self {
        let pool = Pool::new(upstream.clone());
        let slots = Slots::default();
        let catching_up = Arc::new(Semaphore::new(CATCHING_UP_MAX));
        let unconfirmed = Semaphore::new(UNCONFIRMED_MAX);
        Self(Arc::new(Shared { upstream, namespace, pool, slots, catching_up, unconfirmed }))
    }

    /// How many different ranges are watched.
    pub(crate) fn subjects(&self) -> usize {
        self.0.slots.count()
    }
}

#[async_trait]
impl Watch for WatchService {
    type WatchStream = Responses;

    async fn watch(
        &self,
        request: Request<Streaming<WatchRequest>>,
    ) -> Result<Response<Responses>, Status> {
        let identity = Identity::of(request.metadata());
        let (queue, responses) = Queue::new();
        let steps = requests::steps(self.0.clone(), identity, queue.clone(), request.into_inner());
        let task = tokio::spawn(stream::ClientStream::new(queue).run(steps));
        Ok(Response::new(responses.with_task(task)))
    }
}
