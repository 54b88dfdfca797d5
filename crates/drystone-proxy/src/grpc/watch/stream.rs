//! The requests of one client's watch stream.

use super::Shared;
use super::feed::Subject;
use super::progress::progress;
use super::queue::Queue;
use super::subscriber::Options;
use super::watcher::{Place, Watcher};
use crate::grpc::identity::Identity;
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchRequest};
use drystone_api::raw::WatchResponse;
use futures::future::{BoxFuture, Fuse, FusedFuture as _, FutureExt as _};
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use tokio::task::JoinHandle;
use tonic::Streaming;

/// A watcher and its task, which ends with the value.
struct Running {
    task: JoinHandle<()>,
    place: Arc<Mutex<Place>>,
    start_revision: i64,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// One stream.
pub(super) struct ClientStream {
    shared: Arc<Shared>,
    identity: Identity,
    queue: Queue,
    watchers: HashMap<i64, Running>,
    next_id: i64,
    /// The last header that the servers sent, for answers of the proxy.
    header: ResponseHeader,
}

impl ClientStream {
    pub(super) fn new(shared: Arc<Shared>, identity: Identity, queue: Queue) -> Self {
        let header = ResponseHeader::default();
        let watchers = HashMap::new();
        Self { shared, identity, queue, watchers, next_id: 0, header }
    }

    /// Handles requests one after another, so that their answers are in order. The client may end
    /// its side, and still gets events.
    pub(super) async fn run(mut self, mut requests: Streaming<WatchRequest>) {
        let mut progress = Fuse::terminated();
        let (mut is_open, mut is_asked_again) = (true, false);
        loop {
            let request = tokio::select! {
                request = requests.message(), if is_open => request.ok().flatten(),
                header = &mut progress => {
                    if Option::is_some(&header) {
                        let answer = WatchResponse { header, watch_id: -1, ..Default::default() };
                        self.queue.send(vec![answer]).await;
                    }
                    if std::mem::take(&mut is_asked_again) {
                        progress = self.progress();
                    }
                    continue;
                }
            };
            is_open = request.is_some();
            let is_asked = !progress.is_terminated();
            match request.and_then(|request| request.request_union) {
                Some(RequestUnion::CreateRequest(create)) => self.create(create).await,
                Some(RequestUnion::CancelRequest(cancel)) => self.cancel(cancel.watch_id).await,
                Some(RequestUnion::ProgressRequest(_)) if is_asked => {
                    // The answer that is being prepared may be older than this request.
                    is_asked_again = true;
                    continue;
                }
                Some(RequestUnion::ProgressRequest(_)) => progress = self.progress(),
                None => continue,
            }
            // Clients apply the answer to all watchers, so it must also cover a new one.
            if is_asked {
                progress = self.progress();
            }
        }
    }

    async fn create(&mut self, create: WatchCreateRequest) {
        let watch_id = match create.watch_id {
            0 => self.free_id(),
            id if self.watchers.contains_key(&id) => {
                let refused = WatchResponse {
                    header: Some(self.header()),
                    watch_id: -1,
                    created: true,
                    canceled: true,
                    cancel_reason: EtcdError::WatchIdDuplicate.message().to_owned(),
                    ..WatchResponse::default()
                };
                return self.queue.send(vec![refused]).await;
            }
            id => id,
        };
        let place: Arc<Mutex<Place>> = Arc::default();
        let watcher = Watcher {
            shared: self.shared.clone(),
            slot: self.shared.slots.of(self.subject(&create)),
            options: Options::new(&create, watch_id),
            queue: self.queue.clone(),
            place: place.clone(),
        };
        match watcher.begin(create.start_revision).await {
            Ok(Some((header, next))) => {
                self.header = header;
                let task = tokio::spawn(watcher.run(next));
                self.watchers.insert(
                    watch_id,
                    Running { task, place, start_revision: create.start_revision },
                );
            }
            Ok(None) => {}
            Err(status) => self.queue.end(status),
        }
    }

    fn subject(&self, create: &WatchCreateRequest) -> Subject {
        let (mut key, mut range_end) = (create.key.clone(), create.range_end.clone());
        if key.is_empty() {
            // The servers do so too, but the namespace comes first.
            key = Bytes::from_static(&[0]);
        }
        self.shared.namespace.range(&mut key, &mut range_end);
        Subject { key, range_end, identity: self.identity.clone() }
    }

    fn free_id(&mut self) -> i64 {
        while self.watchers.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        self.next_id - 1
    }

    async fn cancel(&mut self, watch_id: i64) {
        let Some(mut watcher) = self.watchers.remove(&watch_id) else { return };
        watcher.task.abort();
        // Its last event must not come after the answer.
        let _ = (&mut watcher.task).await;
        let header = Some(self.header());
        let canceled =
            WatchResponse { header, watch_id, canceled: true, ..WatchResponse::default() };
        self.queue.send(vec![canceled]).await;
    }

    /// The header for an answer of the proxy itself. It is not older than any event before it.
    fn header(&self) -> ResponseHeader {
        ResponseHeader { revision: self.header.revision.max(self.queue.revision()), ..self.header }
    }

    /// The progress of the watchers that the stream has now.
    fn progress(&self) -> Fuse<BoxFuture<'static, Option<ResponseHeader>>> {
        let places = self.watchers.values().map(|watcher| watcher.place.clone()).collect();
        let start = self.watchers.values().map(|watcher| watcher.start_revision).max();
        progress(places, start.unwrap_or(0)).boxed().fuse()
    }
}
