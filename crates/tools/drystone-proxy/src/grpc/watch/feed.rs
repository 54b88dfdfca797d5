//! One watch of the cluster.

use super::broadcast::Dated;
use super::pool::{Pool, Seat, Sharing};
use crate::grpc::identity::Identity;
use crate::grpc::namespace::Namespace;
use bytes::Bytes;
use drystone_api::etcdserverpb::{WatchCreateRequest, WatchResponse};
use drystone_api::{mvccpb, raw};
use prost::Message as _;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tonic::Status;

/// Timeout for a server to confirm a watch, or its cancellation.
const OPEN_MAX: Duration = Duration::from_secs(10);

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
    seat: Seat,
    pub(crate) sharing: Sharing,
    responses: mpsc::Receiver<Box<WatchResponse>>,
}

impl Feed {
    /// Starts a watch at a revision, or now if that is 0. Returns the server's answer too, which may
    /// be a refusal.
    pub(crate) async fn open(
        pool: &Pool,
        subject: &Subject,
        start_revision: i64,
        sharing: Sharing,
    ) -> Result<(WatchResponse, Self), Status> {
        let create = WatchCreateRequest {
            key: subject.key.clone(),
            range_end: subject.range_end.clone(),
            start_revision,
            progress_notify: true,
            prev_kv: true,
            ..WatchCreateRequest::default()
        };
        let (outlet, responses) = mpsc::channel(1);
        let mut feed =
            Self { seat: pool.add(&subject.identity, create, sharing, outlet), sharing, responses };

        let Ok(answer) = tokio::time::timeout(OPEN_MAX, feed.next()).await else {
            // The next attempt may find a better server.
            feed.seat.routes().retire();
            return Err(Status::unavailable("the server did not confirm a watch in time"));
        };
        Ok((answer?, feed))
    }

    /// The next response, or why the stream has ended.
    pub(crate) async fn next(&mut self) -> Result<WatchResponse, Status> {
        match self.responses.recv().await {
            Some(response) => Ok(*response),
            None => Err(self.seat.routes().ended().expect("only the end closes an outlet")),
        }
    }

    /// Cancels the watch and waits for the server, so that a watch that replaces it does not count twice
    /// toward a limit.
    pub(crate) async fn close(mut self) {
        self.seat.routes().cancel(self.seat.id);
        let canceled = async { while self.next().await.is_ok_and(|it| !it.canceled) {} };
        let _ = tokio::time::timeout(OPEN_MAX, canceled).await;
    }

    /// Asks the server to say how far it is. It does so once it has sent all events.
    pub(crate) fn ask_progress(&self) {
        self.seat.routes().ask_progress(self.seat.id, Instant::now());
    }
}

/// Whether a lost stream may be opened again without telling the client.
pub(crate) fn is_transient(status: &Status) -> bool {
    use tonic::Code::{Cancelled, Internal, Unavailable, Unknown};
    matches!(status.code(), Cancelled | Internal | Unavailable | Unknown) && !is_leaderless(status)
}

/// Whether the error of a shared stream may be due to another watch. Each watcher then learns from a
/// stream of its own whether it is affected.
pub(crate) fn may_be_of_another(status: &Status) -> bool {
    !is_transient(status) && !is_leaderless(status)
}

fn is_leaderless(status: &Status) -> bool {
    status.message() == drystone_api::errors::EtcdError::NoLeader.message()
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
