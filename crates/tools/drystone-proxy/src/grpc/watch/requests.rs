//! Reads ahead in a client's requests, so that the servers are asked about many new watchers at once.

use super::Shared;
use super::feed::Subject;
use super::queue::{Queue, Room};
use super::subscriber::Options;
use super::watcher::{Prepared, Watcher};
use crate::grpc::identity::Identity;
use bytes::Bytes;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::{WatchCreateRequest, WatchRequest};
use futures::future::{BoxFuture, FutureExt as _, ready};
use futures::stream::{BoxStream, StreamExt as _};
use std::sync::Arc;
use tonic::{Status, Streaming};

/// Requests of one stream that are prepared at the same time.
const READ_AHEAD_MAX: usize = 64;

/// A request with all that its answer has to wait for.
pub(super) enum Step {
    Create(Box<Creation>, Room),
    Cancel(i64, Room),
    Progress,
}

/// A new watcher. It still has the id of the request, which is 0 for any.
pub(super) struct Creation {
    pub(super) watcher: Watcher,
    pub(super) start_revision: i64,
    pub(super) prepared: Result<Prepared, Status>,
}

/// The steps for the requests, in their order. They hold permits that other clients need, so the
/// caller must go on polling while its own client does not read.
pub(super) fn steps(
    shared: Arc<Shared>,
    identity: Identity,
    queue: Queue,
    requests: Streaming<WatchRequest>,
) -> BoxStream<'static, Step> {
    let reader = Reader { shared, identity, queue };
    requests
        .take_while(|request| ready(request.is_ok()))
        .filter_map(|request| ready(request.ok().and_then(|request| request.request_union)))
        .then(move |request| reader.clone().admit(request))
        .buffered(READ_AHEAD_MAX)
        .boxed()
}

#[derive(Clone)]
struct Reader {
    shared: Arc<Shared>,
    identity: Identity,
    queue: Queue,
}

impl Reader {
    /// Takes what a request keeps until it is answered, and returns the rest of the work. This happens
    /// in order, or a request could wait for what a later one holds.
    async fn admit(self, request: RequestUnion) -> BoxFuture<'static, Step> {
        let create = match request {
            RequestUnion::CreateRequest(create) => create,
            RequestUnion::CancelRequest(cancel) => {
                return ready(Step::Cancel(cancel.watch_id, self.queue.reserve().await)).boxed();
            }
            RequestUnion::ProgressRequest(_) => return ready(Step::Progress).boxed(),
        };
        let room = self.queue.reserve().await;
        let start_revision = create.start_revision;
        let permit = if start_revision == 0 { None } else { self.shared.catch_up_permit().await };
        let watcher = Watcher {
            slot: self.shared.slots.of(self.subject(&create)),
            options: Options::new(&create, create.watch_id),
            shared: self.shared,
            queue: self.queue,
            place: Arc::default(),
        };
        Box::pin(async move {
            let prepared = watcher.prepare(start_revision, permit).await;
            Step::Create(Box::new(Creation { watcher, start_revision, prepared }), room)
        })
    }

    fn subject(&self, create: &WatchCreateRequest) -> Subject {
        let mut key = create.key.clone();
        let mut range_end = create.range_end.clone();
        if key.is_empty() {
            // The servers do so too, but the namespace comes first.
            key = Bytes::from_static(&[0]);
        }
        self.shared.namespace.range(&mut key, &mut range_end);
        Subject { key, range_end, identity: self.identity.clone() }
    }
}
