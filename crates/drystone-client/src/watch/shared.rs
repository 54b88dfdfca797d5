//! Many watches on one stream. A task reads it, so no watcher waits for another.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use prost::Message as _;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tokio_util::task::AbortOnDropHandle;

use super::Stream;
use super::handle::{Command, SharedWatches, Subscriber};
use crate::{Client, Error};

/// Memory of a queued response besides its encoded bytes.
const RESPONSE_BYTES: usize = 512;

/// One watch on a shared stream. Dropping it cancels the watch.
#[derive(Debug)]
pub(super) struct Subscription {
    stream: Arc<SharedWatches>,
    id: i64,
    responses: UnboundedReceiver<Result<pb::WatchResponse, Error>>,
    queued_bytes: Arc<AtomicUsize>,
}

impl Subscription {
    pub(super) fn new(client: &Client, mut request: pb::WatchCreateRequest) -> Subscription {
        let mut current = client.watches().lock();
        let login = client.logins();
        let usable = current.upgrade().filter(|it| it.login == login && !it.commands.is_closed());
        let stream = usable.unwrap_or_else(|| {
            let (commands, queue) = unbounded_channel();
            let _task = AbortOnDropHandle::new(tokio::spawn(run(client.clone(), queue)));
            Arc::new(SharedWatches { commands, login, next_id: AtomicI64::new(1), _task })
        });
        *current = Arc::downgrade(&stream);
        let id = stream.next_id.fetch_add(1, Ordering::Relaxed);
        request.watch_id = id;
        let ((sender, responses), queued_bytes) = (unbounded_channel(), Arc::default());
        let subscriber = Subscriber {
            responses: sender,
            queued_bytes: Arc::clone(&queued_bytes),
            in_fragments: false,
            watch_id: None,
        };
        // If the stream has just ended, `receive` reports it.
        let _ = stream.commands.send(Command::Create(request, subscriber));
        Subscription { stream, id, responses, queued_bytes }
    }

    /// `None` if the watch must be created again, as after its queue was full.
    pub(super) async fn receive(&mut self) -> Option<Result<pb::WatchResponse, Error>> {
        let response = self.responses.recv().await?;
        self.queued_bytes.fetch_sub(response.as_ref().map_or(0, size), Ordering::Relaxed);
        Some(response)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let _ = self.stream.commands.send(Command::Cancel(self.id));
    }
}

fn size(response: &pb::WatchResponse) -> usize {
    response.encoded_len() + RESPONSE_BYTES
}

async fn run(client: Client, mut commands: UnboundedReceiver<Command>) {
    let (requests, queue) = unbounded_channel();
    let mut router = Router {
        requests,
        queue_bytes_max: client.config().windows.stream_bytes as usize,
        subscribers: BTreeMap::new(),
        ids: BTreeMap::new(),
        unsent: VecDeque::new(),
        unanswered: VecDeque::new(),
        refusals: Vec::new(),
        keeps_ids: false,
    };
    // Servers may send no headers before they have a request.
    let Some(first) = commands.recv().await else { return };
    router.execute(first);
    let opening =
        Stream::open(&client, client.transport(), UnboundedReceiverStream::new(queue), true);
    let error = match opening.await {
        Err(error) => error,
        Ok(mut stream) => loop {
            tokio::select! {
                biased;
                Some(command) = commands.recv() => router.execute(command),
                response = stream.receive() => match response {
                    Ok(response) => router.route(response),
                    Err(error) => break error,
                },
            }
        },
    };
    commands.close();
    while let Ok(command) = commands.try_recv() {
        router.execute(command);
    }
    for subscriber in router.subscribers.values() {
        let _ = subscriber.responses.send(Err(error.clone()));
    }
}

struct Router {
    requests: UnboundedSender<pb::WatchRequest>,
    queue_bytes_max: usize,
    subscribers: BTreeMap<i64, Subscriber>,
    /// The subscribers' ids by those of the server.
    ids: BTreeMap<i64, i64>,
    unsent: VecDeque<pb::WatchCreateRequest>,
    unanswered: VecDeque<i64>,
    /// A refusal has no id, and a proxy may send it before the answers to earlier creations.
    refusals: Vec<pb::WatchResponse>,
    /// Whether the server uses the client's ids. etcd's proxy does not, so it gets one creation at
    /// a time.
    keeps_ids: bool,
}

impl Router {
    fn execute(&mut self, command: Command) {
        match command {
            Command::Create(request, subscriber) => {
                self.subscribers.insert(request.watch_id, subscriber);
                self.unsent.push_back(request);
                self.send_creations();
            }
            Command::Cancel(id) => self.cancel(id),
        }
    }

    fn send(&self, request: RequestUnion) {
        // The end of the stream shows in its responses.
        let _ = self.requests.send(pb::WatchRequest { request_union: Some(request) });
    }

    fn send_creations(&mut self) {
        while (self.unanswered.is_empty() || (self.keeps_ids && self.refusals.is_empty()))
            && let Some(request) = self.unsent.pop_front()
        {
            if self.subscribers.contains_key(&request.watch_id) {
                self.unanswered.push_back(request.watch_id);
                self.send(RequestUnion::CreateRequest(request));
            }
        }
    }

    fn cancel(&mut self, id: i64) {
        if let Some(watch_id) = self.subscribers.remove(&id).and_then(|it| it.watch_id) {
            self.ids.remove(&watch_id);
            self.send(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id }));
        }
    }

    fn route(&mut self, response: pb::WatchResponse) {
        if !response.created {
            if let Some(&id) = self.ids.get(&response.watch_id) {
                self.deliver(id, response);
            }
            return;
        }
        if response.canceled {
            self.refusals.push(response);
        } else {
            self.created(response);
        }
        if self.refusals.len() >= self.unanswered.len() {
            let refused = std::mem::take(&mut self.unanswered);
            for (id, refusal) in refused.into_iter().zip(std::mem::take(&mut self.refusals)) {
                self.deliver(id, refusal);
            }
        }
        self.send_creations();
    }

    fn created(&mut self, response: pb::WatchResponse) {
        let watch_id = response.watch_id;
        let position = self.unanswered.iter().position(|&id| id == watch_id);
        // A server with ids of its own counts from 0, so they are below the client's.
        self.keeps_ids = position.is_some();
        let id = self.unanswered.remove(position.unwrap_or(0));
        match id.and_then(|id| Some((id, self.subscribers.get_mut(&id)?))) {
            Some((id, subscriber)) => {
                subscriber.watch_id = Some(watch_id);
                self.ids.insert(watch_id, id);
                self.deliver(id, response);
            }
            None => self.send(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id })),
        }
    }

    fn deliver(&mut self, id: i64, response: pb::WatchResponse) {
        let Some(subscriber) = self.subscribers.get_mut(&id) else { return };
        // Fragments are completed, or a revision above the limit would never arrive.
        if !std::mem::replace(&mut subscriber.in_fragments, response.fragment)
            && subscriber.queued_bytes.load(Ordering::Relaxed) > self.queue_bytes_max
        {
            return self.cancel(id);
        }
        subscriber.queued_bytes.fetch_add(size(&response), Ordering::Relaxed);
        let _ = subscriber.responses.send(Ok(response));
    }
}
