//! The responses that wait for one client. Their size is limited over all its watchers.

use drystone_api::raw::WatchResponse;
use prost::Message as _;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::task::{Context, Poll};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinHandle;
use tokio_stream::Stream;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

/// Bytes that may wait for one client.
const QUEUE_BYTES_MAX: u32 = 4 << 20;
/// What a response needs besides its encoded size.
const RESPONSE_OVERHEAD_BYTES: usize = 256;

type Item = (Result<WatchResponse, Status>, Option<OwnedSemaphorePermit>);

/// The sending side. Clones share the queue.
#[derive(Clone, Debug)]
pub(crate) struct Queue {
    items: mpsc::UnboundedSender<Item>,
    room: Arc<Semaphore>,
    revision: Arc<AtomicI64>,
}

/// Room for one response.
#[derive(Debug)]
pub(crate) struct Room(Option<OwnedSemaphorePermit>);

/// The receiving side: the stream of the client's call.
#[derive(Debug)]
pub(crate) struct Responses {
    items: mpsc::UnboundedReceiver<Item>,
    /// The task that fills the queue. It ends with this value.
    _task: Option<AbortOnDropHandle<()>>,
}

impl Responses {
    pub(crate) fn with_task(self, task: JoinHandle<()>) -> Self {
        Self { _task: Some(AbortOnDropHandle::new(task)), ..self }
    }
}

impl Queue {
    pub(crate) fn new() -> (Self, Responses) {
        // The semaphore limits what is in the channel.
        let (items, taken) = mpsc::unbounded_channel();
        let room = Arc::new(Semaphore::new(QUEUE_BYTES_MAX as usize));
        (Self { items, room, revision: Arc::default() }, Responses { items: taken, _task: None })
    }

    /// The highest revision in the header of a response with events or progress.
    pub(crate) fn revision(&self) -> i64 {
        self.revision.load(Ordering::Relaxed)
    }

    /// Adds all responses, or none if there is no room.
    pub(crate) fn try_send(&self, responses: Vec<WatchResponse>) -> Result<(), Vec<WatchResponse>> {
        match self.room.clone().try_acquire_many_owned(size(&responses)) {
            Ok(room) => {
                self.add(responses, room);
                Ok(())
            }
            Err(_) => Err(responses),
        }
    }

    /// Adds responses as soon as there is room.
    pub(crate) async fn send(&self, responses: Vec<WatchResponse>) {
        // The semaphore is never closed.
        if let Ok(room) = self.room.clone().acquire_many_owned(size(&responses)).await {
            self.add(responses, room);
        }
    }

    /// Waits for room for a response without events.
    pub(crate) async fn reserve(&self) -> Room {
        let bytes = u32::try_from(2 * RESPONSE_OVERHEAD_BYTES).unwrap_or(u32::MAX);
        Room(self.room.clone().acquire_many_owned(bytes).await.ok())
    }

    /// Adds a response without events.
    pub(crate) fn send_in(&self, room: Room, response: WatchResponse) {
        let _ = self.items.send((Ok(response), room.0));
    }

    /// Ends the client's stream after what is in the queue.
    pub(crate) fn end(&self, status: Status) {
        let _ = self.items.send((Err(status), None));
    }

    fn add(&self, responses: Vec<WatchResponse>, room: OwnedSemaphorePermit) {
        // The room is free again when the last part has been taken.
        let last = responses.len().saturating_sub(1);
        let mut room = Some(room);
        for (n, response) in responses.into_iter().enumerate() {
            let revision = response.header.map_or(0, |header| header.revision);
            self.revision.fetch_max(revision, Ordering::Relaxed);
            let held = if n == last { room.take() } else { None };
            // Fails when the client has gone, which also ends the watchers.
            let _ = self.items.send((Ok(response), held));
        }
    }
}

fn size(responses: &[WatchResponse]) -> u32 {
    let bytes: usize =
        responses.iter().map(|response| response.encoded_len() + RESPONSE_OVERHEAD_BYTES).sum();
    // A response that is larger than the queue waits until it is empty.
    u32::try_from(bytes).unwrap_or(u32::MAX).min(QUEUE_BYTES_MAX)
}

impl Stream for Responses {
    type Item = Result<WatchResponse, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.items.poll_recv(context).map(|item| item.map(|(response, _room)| response))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio_stream::StreamExt as _;

    #[tokio::test]
    async fn a_full_queue_takes_nothing_until_it_is_read() {
        let (queue, mut responses) = Queue::new();
        let large = || {
            let event = bytes::Bytes::from(vec![0; 3 << 20]);
            vec![WatchResponse { events: vec![event], ..WatchResponse::default() }]
        };
        assert!(queue.try_send(large()).is_ok());
        assert!(queue.try_send(large()).is_err());
        assert!(responses.next().await.unwrap().is_ok());
        assert!(queue.try_send(large()).is_ok());
    }
}
