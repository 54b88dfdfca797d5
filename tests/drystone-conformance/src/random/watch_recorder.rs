//! Records what one stream of watches on one server receives.

use super::call::{Side, TOKEN, Who};
use super::known_differences::plain_header;
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::mvccpb::Event;
use drystone_client::raw::Transport;
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Request;

/// Limit on waiting for an answer or an event.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(30);
/// Most requests that wait to be sent.
const REQUESTS_MAX: usize = 64;

/// Records one stream.
#[derive(Debug)]
pub(super) struct WatchRecorder {
    requests: mpsc::Sender<pb::WatchRequest>,
    received: Arc<Mutex<Received>>,
    wake: Arc<Notify>,
    task: JoinHandle<()>,
}

/// What a stream received and was not taken out yet.
#[derive(Debug, Default)]
pub(super) struct Received {
    /// Answers without events: created, canceled, progress on request.
    pub(super) answers: VecDeque<pb::WatchResponse>,
    /// Events of each watch.
    pub(super) events: HashMap<i64, Vec<Event>>,
    /// The last revision of each watch, and whether more of it may come.
    last: HashMap<i64, (i64, bool)>,
    /// A violation of the protocol, or how the stream ended.
    fault: Option<String>,
}

impl WatchRecorder {
    /// Opens a stream, with the token of `who`.
    pub(super) fn open(side: &Side, who: &Who) -> WatchRecorder {
        let (requests, queue) = mpsc::channel(REQUESTS_MAX);
        let received = Arc::new(Mutex::new(Received::default()));
        let wake = Arc::new(Notify::new());
        let mut request = Request::new(ReceiverStream::new(queue));
        if let Some(token) = side.tokens.of(who) {
            request.metadata_mut().insert(TOKEN, token);
        }
        let task = tokio::spawn(record(side.transport(), request, received.clone(), wake.clone()));
        WatchRecorder { requests, received, wake, task }
    }

    /// Sends a request.
    pub(super) async fn send(&self, request: RequestUnion) {
        // If the stream has ended, the next wait for an answer fails.
        let _ = self.requests.send(pb::WatchRequest { request_union: Some(request) }).await;
    }

    /// Waits until `ready` finds what it looks for.
    ///
    /// # Errors
    /// What was wrong with the stream, or that nothing came within `limit`.
    pub(super) async fn until<T>(
        &self,
        limit: Duration,
        mut ready: impl FnMut(&mut Received) -> Option<T>,
    ) -> Result<T, String> {
        let wait = async {
            loop {
                let woken = self.wake.notified();
                {
                    let mut received = lock(&self.received);
                    if let Some(found) = ready(&mut received) {
                        return Ok(found);
                    }
                    if let Some(fault) = &received.fault {
                        return Err(fault.clone());
                    }
                }
                woken.await;
            }
        };
        let nothing = || Err(format!("nothing came within {limit:?}"));
        tokio::time::timeout(limit, wait).await.unwrap_or_else(|_| nothing())
    }

    /// The next answer to a request for a watch, or for the end of one.
    pub(super) async fn answer(&self) -> Result<pb::WatchResponse, String> {
        self.until(WAIT_MAX, |received| {
            // Progress that was requested twice may be received twice.
            received.answers.retain(|answer| !is_progress(answer));
            received.answers.pop_front()
        })
        .await
    }

    /// Takes the events of a watch, once there are at least `count`.
    pub(super) async fn events(&self, id: i64, count: usize) -> Result<Vec<Event>, String> {
        let enough = |received: &mut Received| {
            let events = received.events.entry(id).or_default();
            (events.len() >= count).then(|| std::mem::take(events))
        };
        self.until(WAIT_MAX, enough).await.map_err(|error| {
            let came = lock(&self.received).events.get(&id).map_or(0, Vec::len);
            format!("{came} of {count} events came: {error}")
        })
    }

    /// Forgets a watch that has ended.
    pub(super) fn forget(&self, id: i64) {
        let mut received = lock(&self.received);
        received.events.remove(&id);
        received.last.remove(&id);
    }
}

impl Drop for WatchRecorder {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Whether it is the progress of a whole stream.
pub(super) fn is_progress(answer: &pb::WatchResponse) -> bool {
    answer.watch_id == -1 && !answer.created && !answer.canceled
}

fn lock(received: &Mutex<Received>) -> MutexGuard<'_, Received> {
    received.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn record(
    transport: Transport,
    request: Request<ReceiverStream<pb::WatchRequest>>,
    received: Arc<Mutex<Received>>,
    wake: Arc<Notify>,
) {
    let mut client = WatchClient::new(transport).max_decoding_message_size(usize::MAX);
    let mut responses = match client.watch(request).await {
        Ok(responses) => responses.into_inner(),
        Err(status) => return ended(&received, &wake, &status.to_string()),
    };
    loop {
        match responses.message().await {
            Ok(Some(response)) => {
                lock(&received).take(response);
                wake.notify_waiters();
            }
            Ok(None) => return ended(&received, &wake, "without a reason"),
            Err(status) => return ended(&received, &wake, &status.to_string()),
        }
    }
}

fn ended(received: &Mutex<Received>, wake: &Notify, why: &str) {
    lock(received).fault.get_or_insert(format!("the stream ended: {why}"));
    wake.notify_waiters();
}

impl Received {
    /// Keeps a response, after the checks that need no other server.
    fn take(&mut self, response: pb::WatchResponse) {
        let mut response = response;
        let id = response.watch_id;
        let header = response.header.as_ref().map_or(0, |header| header.revision);
        if response.events.is_empty() {
            let periodic = !response.created && !response.canceled && id != -1;
            if periodic {
                // A watch's own progress: no event up to it may come any more.
                self.last.insert(id, (header, false));
                return;
            }
            if response.created && !response.canceled {
                self.last.insert(id, (0, false));
            }
            plain_header(&mut response.header);
            self.answers.push_back(response);
            return;
        }
        let fault = self.check(id, header, &response);
        if let Some(fault) = fault {
            self.fault.get_or_insert(format!("{fault}: {response:?}"));
        }
        self.events.entry(id).or_default().append(&mut response.events);
    }

    /// A revision comes whole, in order, once, and not after its header.
    fn check(
        &mut self,
        id: i64,
        header: i64,
        response: &pb::WatchResponse,
    ) -> Option<&'static str> {
        let Some((last, unfinished)) = self.last.get(&id).copied() else {
            return Some("events of a watch that does not exist");
        };
        let revision = |event: &Event| event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
        let first = response.events.first().map_or(0, revision);
        let newest = response.events.last().map_or(0, revision);
        self.last.insert(id, (newest, response.fragment));
        if first < last || (first == last && !unfinished) {
            return Some("a revision in pieces, or again");
        }
        if !response.events.is_sorted_by_key(revision) {
            return Some("events out of order");
        }
        (newest > header).then_some("events after the header's revision")
    }
}
