//! The handle of a shared watch stream, and the commands for its task.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize};

use drystone_api::etcdserverpb as pb;
use tokio::sync::mpsc::UnboundedSender;
use tokio_util::task::AbortOnDropHandle;

use crate::Error;

/// A stream that ends with its last subscription.
#[derive(Debug)]
pub(crate) struct SharedWatches {
    pub(super) commands: UnboundedSender<Command>,
    /// A stream keeps the token that it was opened with.
    pub(super) login: u64,
    pub(super) next_id: AtomicI64,
    pub(super) _task: AbortOnDropHandle<()>,
}

pub(super) enum Command {
    Create(pb::WatchCreateRequest, Subscriber),
    Cancel(i64),
}

pub(super) struct Subscriber {
    pub(super) responses: UnboundedSender<Result<pb::WatchResponse, Error>>,
    pub(super) queued_bytes: Arc<AtomicUsize>,
    pub(super) in_fragments: bool,
    /// The server's id, once the watch is created.
    pub(super) watch_id: Option<i64>,
}
