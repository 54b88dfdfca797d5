//! Blocking work of clients, on a few threads that they share fairly.

use super::fair::{ClientId, FairQueue};
use drystone_api::errors::EtcdError;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Runs one kind of work.
#[derive(Debug)]
pub struct Pool(Arc<FairQueue>);

impl Pool {
    /// Has a thread for each two processors, within `threads`. The others stay free for short calls
    /// and for the traffic of members.
    pub fn new(threads: RangeInclusive<usize>) -> Self {
        let processors = drystone_go::process::processors();
        Self(FairQueue::new((processors / 2).clamp(*threads.start(), *threads.end())))
    }

    /// The number of running jobs, and of waiting ones.
    pub fn load(&self) -> (usize, usize) {
        self.0.load()
    }

    /// Runs `work` when it is the client's turn. There is no timeout: the caller cancels or sets a
    /// deadline, as with etcd.
    ///
    /// # Errors
    /// [`EtcdError::Stopped`].
    pub async fn run<T: Send + 'static>(
        &self,
        client: ClientId,
        cost: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, EtcdError> {
        let permit = self.0.acquire(client, 1, cost).await;
        // The permit is released when the work ends, even if the caller was cancelled before.
        let done = tokio::task::spawn_blocking(move || {
            let result = work();
            drop(permit);
            result
        });
        done.await.map_err(|_| EtcdError::Stopped)
    }
}
