//! The watchers of one client's stream, and the answers to its requests.

use super::progress::progress;
use super::queue::{Queue, Room};
use super::requests::{Creation, Step};
use super::watcher::Place;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::ResponseHeader;
use drystone_api::raw::WatchResponse;
use futures::future::{BoxFuture, Fuse, FusedFuture as _, FutureExt as _};
use futures::stream::{BoxStream, StreamExt as _};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use tokio_util::task::AbortOnDropHandle;

/// A watcher and its task, which ends with the value.
struct Running {
    task: AbortOnDropHandle<()>,
    place: Arc<Mutex<Place>>,
    start_revision: i64,
}

/// One stream.
pub(super) struct ClientStream {
    queue: Queue,
    watchers: HashMap<i64, Running>,
    next_id: i64,
    /// The last header that the servers sent, for answers of the proxy.
    header: ResponseHeader,
}

impl ClientStream {
    pub(super) fn new(queue: Queue) -> Self {
        let header = ResponseHeader::default();
        let watchers = HashMap::new();
        Self { queue, watchers, next_id: 0, header }
    }

    /// Answers the requests in their order. The client may end its side, and still gets events.
    pub(super) async fn run(mut self, mut steps: BoxStream<'static, Step>) {
        let mut progress = Fuse::terminated();
        let mut is_open = true;
        let mut is_asked_again = false;
        loop {
            let step = tokio::select! {
                step = steps.next(), if is_open => step,
                () = &mut progress => {
                    if std::mem::take(&mut is_asked_again) {
                        progress = self.progress();
                    }
                    continue;
                }
            };
            is_open = step.is_some();
            let is_asked = !progress.is_terminated();
            match step {
                Some(Step::Create(creation, room)) => self.create(*creation, room),
                Some(Step::Cancel(watch_id, room)) => self.cancel(watch_id, room).await,
                Some(Step::Progress) if is_asked => {
                    // The answer that is being prepared may be older than this request.
                    is_asked_again = true;
                    continue;
                }
                Some(Step::Progress) => progress = self.progress(),
                None => continue,
            }
            // Clients apply the answer to all watchers, so it must also cover a new one.
            if is_asked {
                progress = self.progress();
            }
        }
    }

    fn create(&mut self, creation: Creation, room: Room) {
        let Creation { mut watcher, start_revision, prepared } = creation;
        let watch_id = match watcher.options.watch_id {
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
                return self.queue.send_in(room, refused);
            }
            id => id,
        };
        watcher.options.watch_id = watch_id;
        match prepared.map(|prepared| watcher.begin(start_revision, prepared, room)) {
            Ok(Some((header, next))) => {
                self.header = header;
                let place = watcher.place.clone();
                let task = AbortOnDropHandle::new(tokio::spawn(watcher.run(next, header.revision)));
                self.watchers.insert(watch_id, Running { task, place, start_revision });
            }
            Ok(None) => {}
            Err(status) => self.queue.end(status),
        }
    }

    fn free_id(&mut self) -> i64 {
        while self.watchers.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        self.next_id - 1
    }

    async fn cancel(&mut self, watch_id: i64, room: Room) {
        let Some(mut watcher) = self.watchers.remove(&watch_id) else { return };
        watcher.task.abort();
        // Its last event must not come after the answer.
        let _ = (&mut watcher.task).await;
        let header = Some(self.header());
        let canceled =
            WatchResponse { header, watch_id, canceled: true, ..WatchResponse::default() };
        self.queue.send_in(room, canceled);
    }

    /// The header for an answer of the proxy itself. It is not older than any event before it.
    fn header(&self) -> ResponseHeader {
        ResponseHeader { revision: self.header.revision.max(self.queue.revision()), ..self.header }
    }

    /// Sends the progress of the watchers that the stream has now.
    fn progress(&self) -> Fuse<BoxFuture<'static, ()>> {
        let places = self.watchers.values().map(|watcher| watcher.place.clone()).collect();
        let start = self.watchers.values().map(|watcher| watcher.start_revision).max();
        let queue = self.queue.clone();
        let answer = async move {
            if let header @ Some(_) = progress(places, start.unwrap_or(0)).await {
                queue
                    .send(vec![WatchResponse { header, watch_id: -1, ..Default::default() }])
                    .await;
            }
        };
        answer.boxed().fuse()
    }
}
