//! Admission of clients' writes. The log keeps the order of proposals, so each waits for all earlier
//! ones. Only a few MiB are therefore proposed at a time, and the rest wait where clients take turns.

use drystone_api::errors::EtcdError;
use drystone_limits::fair::{ClientId, FairQueue, Permit};
use std::sync::Arc;
use std::time::Duration;

/// A proposal above this is large.
const SMALL_BYTES_MAX: usize = 32 << 10;
/// A shorter proposal costs as much as one of this size.
const BYTES_MIN: usize = 1 << 10;
/// Bytes of small proposals that may be in progress: 100,000 a second with a round trip of 40 ms.
const SMALL_IN_PROGRESS_BYTES_MAX: usize = 4 << 20;
/// The same for large ones: 50 MB a second with that round trip. Every other write, and every
/// linearizable read, may have to wait until this much is synced.
const LARGE_IN_PROGRESS_BYTES_MAX: usize = 2 << 20;

/// Small writes have their own queue, so that they never wait for room behind large ones.
#[derive(Debug)]
pub(crate) struct WriteQueues {
    small: Arc<FairQueue>,
    large: Arc<FairQueue>,
}

impl WriteQueues {
    pub(crate) fn new() -> Self {
        let [small, large] =
            [SMALL_IN_PROGRESS_BYTES_MAX, LARGE_IN_PROGRESS_BYTES_MAX].map(FairQueue::new);
        Self { small, large }
    }

    /// Waits until a client may propose so many bytes.
    ///
    /// # Errors
    /// [`EtcdError::Busy`] if the queue stands still for `patience`. Nothing was proposed, so clients may repeat the write.
    pub(crate) async fn admit(
        &self,
        client: ClientId,
        bytes: usize,
        patience: Duration,
    ) -> Result<Permit, EtcdError> {
        let queue = if bytes > SMALL_BYTES_MAX { &self.large } else { &self.small };
        let bytes = bytes.max(BYTES_MIN);
        if let Some(permit) = queue.try_acquire(bytes) {
            return Ok(permit);
        }
        // Boxed, so that the future of each usual call is small.
        Box::pin(queue.acquire_while_moving(client, bytes, patience)).await.ok_or(EtcdError::Busy)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn a_write_passes_those_of_a_greedy_client_and_is_refused_only_if_its_queue_stands_still()
    {
        let greedy = ClientId::named("greedy");
        let light = ClientId::named("light");
        for (bytes, in_progress, other_bytes) in [(100, 4_096, 1 << 20), (1 << 20, 2, 100)] {
            let queues = WriteQueues::new();
            let began = Instant::now();
            let patience = Duration::from_secs(7);
            let admit = |client, bytes| queues.admit(client, bytes, patience).boxed();
            let mut permits: Vec<_> =
                std::iter::from_fn(|| admit(greedy, bytes).now_or_never()).collect();
            assert_eq!(permits.len(), in_progress);
            assert!(admit(greedy, other_bytes).now_or_never().is_some(), "the other queue");
            let mut writes = [greedy, greedy, greedy, light].map(|client| admit(client, bytes));
            assert!(writes.iter_mut().all(|write| write.now_or_never().is_none()));
            permits.truncate(in_progress - 2);
            let outcomes = futures::future::join_all(writes).await;
            let errors: Vec<_> = outcomes.iter().map(|it| it.as_ref().err().copied()).collect();
            assert_eq!(errors, [None, Some(EtcdError::Busy), Some(EtcdError::Busy), None]);
            assert_eq!(began.elapsed(), patience);
        }
    }
}
