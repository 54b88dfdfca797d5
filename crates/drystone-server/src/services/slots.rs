//! Scarce slots for streams whose speed depends on their client: snapshot downloads and audit searches.
//!
//! A client that reads too slowly loses its slot, and a wait for a slot ends if the queue does not move.

use drystone_limits::fair::{ClientId, FairQueue, Permit};
use futures::{Stream, StreamExt as _};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// The slowest rate at which a client may read, and how far it may fall behind that rate.
const BYTES_PER_SECOND_MIN: u32 = 32 << 10;
const LAG_MAX: Duration = Duration::from_secs(60);
/// How often a stream that has fallen behind checks whether its slot is needed.
const RECHECK: Duration = Duration::from_secs(1);
/// A wait fails when nobody has received a slot for this long.
const STANDSTILL_MAX: Duration = Duration::from_secs(600);
/// Messages that may wait for a client.
pub(crate) const WAITING_MAX: usize = 8;

#[derive(Debug)]
pub(crate) struct Slots {
    /// What they are for, in the plural.
    purpose: &'static str,
    count: usize,
    queue: Arc<FairQueue>,
}

/// A slot is free again when all its clones are dropped.
#[derive(Clone, Debug)]
pub(crate) struct Slot {
    slots: Arc<Slots>,
    _permit: Arc<Permit>,
}

/// When a slow client loses its slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Eviction {
    Always,
    WhenOthersWait,
}

impl Slots {
    pub(crate) fn new(purpose: &'static str, count: usize) -> Arc<Self> {
        Arc::new(Self { purpose, count, queue: FairQueue::new(count) })
    }

    pub(crate) fn in_use(&self) -> usize {
        self.queue.load().0
    }

    pub(crate) async fn acquire(self: &Arc<Self>) -> Result<Slot, Status> {
        // All count as one client, so they are served in order, except that a newcomer replaces one that gave up.
        let permit = self.queue.acquire_while_moving(ClientId::default(), 1, STANDSTILL_MAX).await;
        let permit = permit.ok_or_else(|| {
            Status::resource_exhausted(format!(
                "too many {} are running (the limit is {}), and none has finished in {} minutes: \
                 try again later, or use another member",
                self.purpose,
                self.count,
                STANDSTILL_MAX.as_secs() / 60
            ))
        })?;
        Ok(Slot { slots: self.clone(), _permit: Arc::new(permit) })
    }
}

impl Slot {
    /// Whether another client is waiting for a slot.
    pub(crate) fn is_wanted(&self) -> bool {
        self.slots.queue.load().1 > 0
    }

    /// Passes `messages` on to a client. They are dropped with the slot if the client is too slow.
    pub(crate) fn relay<T: prost::Message + 'static>(
        self,
        eviction: Eviction,
        messages: impl Stream<Item = Result<T, Status>> + Send + 'static,
    ) -> ReceiverStream<Result<T, Status>> {
        let (out, stream) = mpsc::channel(1);
        tokio::spawn(async move {
            let failure = tokio::select! {
                outcome = self.pass_on(eviction, messages, &out) => outcome.err(),
                () = out.closed() => None,
            };
            if let Some(failure) = failure {
                let _ = out.send(Err(failure)).await;
            }
        });
        ReceiverStream::new(stream)
    }

    async fn pass_on<T: prost::Message>(
        self,
        eviction: Eviction,
        messages: impl Stream<Item = Result<T, Status>>,
        out: &mpsc::Sender<Result<T, Status>>,
    ) -> Result<(), Status> {
        let mut messages = pin!(messages);
        let mut allowance = LAG_MAX;
        while let Some(message) = messages.next().await.transpose()? {
            let began = Instant::now();
            let room = loop {
                let patience = allowance.saturating_sub(began.elapsed()).max(RECHECK);
                let room = timeout(patience, out.reserve()).await;
                let is_behind = began.elapsed() >= allowance;
                if is_behind && (eviction == Eviction::Always || self.is_wanted()) {
                    return Err(self.too_slow());
                }
                if let Ok(room) = room {
                    break room;
                }
            };

            let bytes = u32::try_from(message.encoded_len()).unwrap_or(u32::MAX);
            let earned = Duration::from_secs(bytes.into()) / BYTES_PER_SECOND_MIN;
            allowance = (allowance.saturating_sub(began.elapsed()) + earned).min(LAG_MAX);
            let Ok(room) = room else { break };
            room.send(Ok(message));
        }
        Ok(())
    }

    fn too_slow(&self) -> Status {
        let purpose = self.slots.purpose;
        tracing::warn!(purpose, "canceled a stream whose client has stopped reading");
        Status::deadline_exceeded(
            "the download was canceled because the client read less than 32 KiB per second",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::stream;
    use tokio::time::sleep;

    type Download = ReceiverStream<Result<Vec<u8>, Status>>;

    async fn endless(slots: &Arc<Slots>, eviction: Eviction) -> Download {
        slots.acquire().await.unwrap().relay(eviction, stream::repeat(Ok(vec![0; 32 << 10])))
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_client_keeps_its_slot_only_until_another_needs_it() {
        let slots = Slots::new("downloads", 1);
        let stalled = endless(&slots, Eviction::WhenOthersWait).await;
        sleep(10 * LAG_MAX).await;
        assert_eq!(slots.in_use(), 1);

        let began = Instant::now();
        let _tenant = endless(&slots, Eviction::Always).await;
        assert!(began.elapsed() <= RECHECK);
        let last = stalled.collect::<Vec<_>>().await.pop().unwrap();
        assert_eq!(last.unwrap_err().code(), tonic::Code::DeadlineExceeded);
        sleep(LAG_MAX + RECHECK).await;
        assert_eq!(slots.in_use(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_ends_with_a_slot_behind_a_slow_client_and_with_a_reason_behind_a_fast_one() {
        for (pause_ms, gets_slot) in [(1_500, true), (900, false)] {
            let slots = Slots::new("downloads", 1);
            let mut download = endless(&slots, Eviction::WhenOthersWait).await;
            tokio::spawn(async move {
                while download.next().await.is_some() {
                    sleep(Duration::from_millis(pause_ms)).await;
                }
            });

            let refusal = slots.acquire().await.err();
            assert_eq!(refusal.is_none(), gets_slot);
            assert!(refusal.is_none_or(|it| it.message().starts_with("too many downloads")));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_queue_that_moves_refuses_nobody() {
        let slots = Slots::new("downloads", 1);
        let download = || async {
            let _slot = slots.acquire().await.unwrap();
            sleep(STANDSTILL_MAX / 2).await;
        };
        let began = Instant::now();
        futures::future::join_all((0..10).map(|_| download())).await;
        assert_eq!(began.elapsed(), 5 * STANDSTILL_MAX);
    }
}
