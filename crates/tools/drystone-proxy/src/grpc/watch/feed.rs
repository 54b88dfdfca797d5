//! One watch of the cluster, on a stream of its own.

use super::broadcast::Dated;
use crate::grpc::identity::Identity;
use crate::grpc::namespace::Namespace;
use crate::grpc::upstream::Upstream;
use bytes::Bytes;
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::{
    WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use drystone_api::{mvccpb, raw};
use prost::Message as _;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

/// Timeout for a server to confirm a watch.
const OPEN_MAX: Duration = Duration::from_secs(10);
/// Requests on the stream that wait for the server: the first one, and one for progress.
const REQUESTS_MAX: usize = 2;

/// What is watched, and for whom.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Subject {
    pub(crate) key: Bytes,
    pub(crate) range_end: Bytes,
    pub(crate) identity: Identity,
}

/// An event, encoded once for all watchers.
#[derive(Clone, Debug)]
pub(crate) struct Encoded {
    revision: i64,
    pub(crate) is_delete: bool,
    pub(crate) with_previous: Bytes,
    pub(crate) plain: Bytes,
}

impl Encoded {
    pub(crate) fn new(mut event: mvccpb::Event, namespace: &Namespace) -> Self {
        namespace.strip_pairs(event.kv.iter_mut().chain(&mut event.prev_kv));
        let revision = event.kv.as_ref().map_or(0, |pair| pair.mod_revision);
        let is_delete = event.is_delete();
        let with_previous = Bytes::from(event.encode_to_vec());
        let plain = match event.prev_kv.take() {
            Some(_) => Bytes::from(event.encode_to_vec()),
            None => with_previous.clone(),
        };
        Self { revision, is_delete, with_previous, plain }
    }
}

impl Dated for Encoded {
    fn revision(&self) -> i64 {
        self.revision
    }
}

/// An open watch.
#[derive(Debug)]
pub(crate) struct Feed {
    requests: mpsc::Sender<WatchRequest>,
    responses: Streaming<WatchResponse>,
}

impl Feed {
    /// Starts a watch at a revision, or now if that is 0. Returns the server's answer too, which may
    /// be a refusal.
    pub(crate) async fn open(
        upstream: &Upstream,
        subject: &Subject,
        start_revision: i64,
    ) -> Result<(WatchResponse, Self), Status> {
        let create = WatchCreateRequest {
            key: subject.key.clone(),
            range_end: subject.range_end.clone(),
            start_revision,
            progress_notify: true,
            prev_kv: true,
            ..WatchCreateRequest::default()
        };
        let (requests, sent) = mpsc::channel(REQUESTS_MAX);
        let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let _ = requests.try_send(create);
        let opening = async {
            let request = subject.identity.request(ReceiverStream::new(sent));
            let mut client = WatchClient::new(upstream.watch_transport())
                .max_decoding_message_size(upstream.config().response_bytes_max);
            let responses = client.watch(request).await?.into_inner();
            let mut feed = Self { requests, responses };
            Ok((feed.next().await?, feed))
        };
        let late = |_| Status::unavailable("the server did not confirm a watch in time");
        tokio::time::timeout(OPEN_MAX, opening).await.map_err(late)?
    }

    pub(crate) async fn next(&mut self) -> Result<WatchResponse, Status> {
        let ended = || Status::unavailable("the server closed the watch stream");
        self.responses.message().await?.ok_or_else(ended)
    }

    /// Asks the server to say how far it is. It does so once it has sent all events.
    pub(crate) fn ask_progress(&self) {
        let ask = RequestUnion::ProgressRequest(WatchProgressRequest {});
        // If the channel is full, a request is waiting already.
        let _ = self.requests.try_send(WatchRequest { request_union: Some(ask) });
    }
}

/// Whether a response only says how far the watch is.
pub(crate) fn is_progress(response: &WatchResponse) -> bool {
    response.events.is_empty() && !response.created && !response.canceled
}

/// Whether a lost stream may be opened again without telling the client.
pub(crate) fn is_transient(status: &Status) -> bool {
    use tonic::Code::{Cancelled, Internal, Unavailable, Unknown};
    let no_leader = drystone_api::errors::EtcdError::NoLeader.message();
    matches!(status.code(), Cancelled | Internal | Unavailable | Unknown)
        && status.message() != no_leader
}

/// A response without events for one watcher.
pub(crate) fn plain(response: WatchResponse, watch_id: i64) -> raw::WatchResponse {
    raw::WatchResponse {
        header: response.header,
        watch_id,
        created: response.created,
        canceled: response.canceled,
        compact_revision: response.compact_revision,
        cancel_reason: response.cancel_reason,
        ..raw::WatchResponse::default()
    }
}
