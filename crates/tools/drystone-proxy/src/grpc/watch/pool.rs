//! The watch streams to the servers, and which watches share one.

use super::routes::{Outlet, Routes};
use crate::grpc::identity::Identity;
use crate::grpc::upstream::Upstream;
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use parking_lot::{Mutex, MutexGuard};
use prost::Message as _;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

/// A longer creation gets a stream of its own, because a server ends a stream whose request is too large.
const SHARED_CREATION_BYTES_MAX: usize = 64 << 10;

/// Whether a watch is put on a stream with others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sharing {
    /// For the watch of a group, which is always read, and is up to date.
    Shared,
    /// For a watch at a client's revision. A server answers no progress request of a stream while one
    /// of its watches is in the past or the future, and a long history would delay the others' events.
    Alone,
}

/// One stream. It ends with the value.
#[derive(Debug)]
struct Stream {
    routes: Arc<Mutex<Routes>>,
    _task: AbortOnDropHandle<()>,
}

/// The shared streams. A server checks each watch against the token of its stream, so they are kept
/// by identity. Clones share the streams.
#[derive(Clone, Debug)]
pub(crate) struct Pool {
    upstream: Arc<Upstream>,
    /// Locked before the routes of a stream.
    streams: Arc<Mutex<HashMap<Identity, Vec<Arc<Stream>>>>>,
}

/// A watch's place on a stream. Dropping it cancels the watch, and the last one ends the stream.
#[derive(Debug)]
pub(super) struct Seat {
    pool: Pool,
    identity: Identity,
    stream: Arc<Stream>,
    pub(super) id: i64,
}

impl Pool {
    pub(crate) fn new(upstream: Arc<Upstream>) -> Self {
        Self { upstream, streams: Arc::default() }
    }

    /// Starts a watch, on a new stream if no other accepts it.
    pub(super) fn add(
        &self,
        identity: &Identity,
        create: WatchCreateRequest,
        sharing: Sharing,
        outlet: Outlet,
    ) -> Seat {
        let seat = |stream, id| Seat { pool: self.clone(), identity: identity.clone(), stream, id };
        let is_long = create.encoded_len() > SHARED_CREATION_BYTES_MAX;
        let sharing = if is_long { Sharing::Alone } else { sharing };

        let mut streams = self.streams.lock();
        let mut alone = Vec::new();
        let candidates = match sharing {
            Sharing::Shared => streams.entry(identity.clone()).or_default(),
            Sharing::Alone => &mut alone,
        };

        // The newest stream is the most likely to have room.
        for stream in candidates.iter().rev() {
            let mut routes = stream.routes.lock();
            if routes.accepts(&create) {
                return seat(stream.clone(), routes.add(create, outlet));
            }
        }

        let (mut routes, requests) = Routes::new();
        let id = routes.add(create, outlet);
        let stream =
            Arc::new(Stream::open(self.upstream.clone(), identity, sharing, routes, requests));
        candidates.push(stream.clone());
        seat(stream, id)
    }
}

impl Seat {
    pub(super) fn routes(&self) -> MutexGuard<'_, Routes> {
        self.stream.routes.lock()
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let mut streams = self.pool.streams.lock();
        let mut routes = self.routes();
        routes.remove(self.id);

        if routes.is_empty()
            && let Some(of_identity) = streams.get_mut(&self.identity)
        {
            of_identity.retain(|stream| !Arc::ptr_eq(stream, &self.stream));
            if of_identity.is_empty() {
                streams.remove(&self.identity);
            }
        }
    }
}

impl Stream {
    fn open(
        upstream: Arc<Upstream>,
        identity: &Identity,
        sharing: Sharing,
        routes: Routes,
        requests: mpsc::Receiver<WatchRequest>,
    ) -> Self {
        let request = identity.request(ReceiverStream::new(requests));
        let routes = Arc::new(Mutex::new(routes));
        let for_task = routes.clone();
        let task = tokio::spawn(async move {
            let failed = receive(&upstream, sharing, request, &for_task).await.err();
            let closed = || Status::unavailable("the server closed the watch stream");
            for_task.lock().end(failed.unwrap_or_else(closed));
        });
        Self { routes, _task: AbortOnDropHandle::new(task) }
    }
}

/// Passes each response to its watches, until the stream ends.
async fn receive(
    upstream: &Upstream,
    sharing: Sharing,
    request: tonic::Request<ReceiverStream<WatchRequest>>,
    routes: &Mutex<Routes>,
) -> Result<(), Status> {
    let bytes_max = upstream.config().response_bytes_max;
    let mut client = WatchClient::new(upstream.watch_transport())
        .max_decoding_message_size(if sharing == Sharing::Alone { bytes_max } else { usize::MAX });
    let mut responses = client.watch(request).await?.into_inner();

    while let Some(mut response) = responses.message().await? {
        // This ends one watch, not the stream. Its watchers get the error on streams of their own.
        if !response.events.is_empty() && response.encoded_len() > bytes_max {
            response = WatchResponse { canceled: true, events: Vec::new(), ..response };
        }

        let outlets = routes.lock().route(&response, Instant::now());
        let copies = std::iter::repeat_n(Box::new(response), outlets.len());
        for (outlet, response) in outlets.into_iter().zip(copies) {
            // Groups never wait for a client, so this holds up no other. It fails if the watch has gone.
            let _ = outlet.send(response).await;
        }
    }
    Ok(())
}
