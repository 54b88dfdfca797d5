//! The watches on one stream to a server: which requests are sent, and who gets each response.

use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::{
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tonic::Status;

/// Watches on one stream. A stream costs a server as much as ten watches, so more would save
/// nothing, and would spread less evenly over the servers.
const WATCHES_MAX: usize = 256;
/// The most creations and cancellations that can wait for a server that does not read.
const CHANGES_MAX: usize = 2 * WATCHES_MAX;
/// Servers may drop a progress request. After this time without a response, it may be repeated.
const ASK_AGAIN: Duration = Duration::from_millis(100);

/// The ID of a progress response for the whole stream.
const ALL_WATCHES: i64 = -1;

/// Where the responses of one watch go. They are boxed, because a channel allocates 32 at a time.
pub(super) type Outlet = mpsc::Sender<Box<WatchResponse>>;

#[derive(Debug)]
struct Route {
    outlet: Outlet,
    /// The server's ID for the watch, once it is confirmed.
    server_id: Option<i64>,
    is_canceled: bool,
}

/// Progress requests name no watch, so one request serves all watches that have asked.
#[derive(Debug, Default)]
struct Progress {
    /// When the request in flight was last sent.
    sent_at: Option<Instant>,
    /// The watches that get the next response.
    asked: BTreeSet<i64>,
    /// The watches that asked later. That response may be older than a write that they know of.
    waiting: BTreeSet<i64>,
    /// Requests that may still get a response.
    unanswered: usize,
}

/// The state of one stream.
#[derive(Debug)]
pub(super) struct Routes {
    requests: mpsc::Sender<WatchRequest>,
    routes: HashMap<i64, Route>,
    last_id: i64,
    /// The proxy's IDs by the server's.
    ids: HashMap<i64, i64>,
    unsent: VecDeque<WatchCreateRequest>,
    /// The creations that were sent. A refusal has no ID, so responses are matched by their order.
    unanswered: VecDeque<i64>,
    /// Whether the server has used an ID of the proxy. etcd's proxy does not, and it answers in any
    /// order, so it gets one creation at a time.
    keeps_ids: bool,
    progress: Progress,
    is_retired: bool,
    ended: Option<Status>,
}

impl Routes {
    /// A stream without watches, and its requests.
    pub(super) fn new() -> (Self, mpsc::Receiver<WatchRequest>) {
        // The second half is for progress requests.
        let (requests, sent) = mpsc::channel(2 * CHANGES_MAX);
        let routes = Self {
            requests,
            routes: HashMap::new(),
            last_id: 0,
            ids: HashMap::new(),
            unsent: VecDeque::new(),
            unanswered: VecDeque::new(),
            keeps_ids: false,
            progress: Progress::default(),
            is_retired: false,
            ended: None,
        };
        (routes, sent)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.routes.is_empty()
    }

    /// Whether this watch may be added.
    pub(super) fn accepts(&self, create: &WatchCreateRequest) -> bool {
        // etcd may confirm a watch before it sends an older progress response, which would then seem
        // to cover the history of that watch.
        let may_overtake = create.start_revision != 0 && self.progress.unanswered > 0;
        // A watch that was removed before its confirmation still has to be canceled.
        let abandoned = self.unanswered.iter().filter(|id| !self.routes.contains_key(id)).count();
        !self.is_retired && !may_overtake && self.routes.len() + abandoned < WATCHES_MAX
    }

    /// Accepts no more watches.
    pub(super) fn retire(&mut self) {
        self.is_retired = true;
    }

    /// Starts a watch, and returns its ID.
    pub(super) fn add(&mut self, create: WatchCreateRequest, outlet: Outlet) -> i64 {
        self.last_id += 1;
        self.routes.insert(self.last_id, Route { outlet, server_id: None, is_canceled: false });
        self.unsent.push_back(WatchCreateRequest { watch_id: self.last_id, ..create });
        self.send_creations();
        self.last_id
    }

    /// Cancels a confirmed watch. It still gets its responses.
    pub(super) fn cancel(&mut self, id: i64) {
        if let Some(route) = self.routes.get_mut(&id)
            && let Some(server_id) = route.server_id
            && !std::mem::replace(&mut route.is_canceled, true)
        {
            self.send_cancellation(server_id);
        }
    }

    /// Cancels and forgets a watch. One that a compaction has ended is canceled too: until then, the
    /// server answers no progress request of the stream.
    pub(super) fn remove(&mut self, id: i64) {
        self.cancel(id);
        self.unsent.retain(|create| create.watch_id != id);
        self.progress.asked.remove(&id);
        self.progress.waiting.remove(&id);

        if let Some(server_id) = self.routes.remove(&id).and_then(|route| route.server_id) {
            self.ids.remove(&server_id);
        }
    }

    /// Asks for a progress response for a watch. Without one, the caller must ask again.
    pub(super) fn ask_progress(&mut self, id: i64, now: Instant) {
        let Some(sent_at) = self.progress.sent_at else {
            self.progress.asked.insert(id);
            return self.send_progress_request(now);
        };

        if !self.progress.asked.contains(&id) {
            self.progress.waiting.insert(id);
        }
        if now.duration_since(sent_at) >= ASK_AGAIN {
            self.send_progress_request(now);
        }
    }

    /// Takes note of a response, and returns who gets it.
    pub(super) fn route(&mut self, response: &WatchResponse, now: Instant) -> Vec<Outlet> {
        let ids = if response.created {
            Vec::from_iter(self.creation_answered(response))
        } else if response.watch_id == ALL_WATCHES && is_progress(response) {
            Vec::from_iter(self.progress_answered(now))
        } else {
            Vec::from_iter(self.ids.get(&response.watch_id).copied())
        };
        ids.iter().filter_map(|id| Some(self.routes.get(id)?.outlet.clone())).collect()
    }

    /// Closes all outlets.
    pub(super) fn end(&mut self, status: Status) {
        self.retire();
        self.ended = Some(status);
        self.routes.clear();
    }

    /// Why the stream has ended, if it has.
    pub(super) fn ended(&self) -> Option<Status> {
        self.ended.clone()
    }

    fn creation_answered(&mut self, response: &WatchResponse) -> Option<i64> {
        let id = self.unanswered.pop_front()?;
        if !response.canceled {
            let server_id = response.watch_id;
            // A server with IDs of its own counts from 0, so they are below the proxy's.
            self.keeps_ids = server_id == id;
            match self.routes.get_mut(&id) {
                Some(route) => {
                    route.server_id = Some(server_id);
                    self.ids.insert(server_id, id);
                }
                None => self.send_cancellation(server_id),
            }
        }

        self.send_creations();
        Some(id)
    }

    fn progress_answered(&mut self, now: Instant) -> BTreeSet<i64> {
        let progress = &mut self.progress;
        progress.unanswered = progress.unanswered.saturating_sub(1);
        progress.sent_at = None;
        let answered =
            std::mem::replace(&mut progress.asked, std::mem::take(&mut progress.waiting));

        if !progress.asked.is_empty() {
            self.send_progress_request(now);
        }
        answered
    }

    fn send_creations(&mut self) {
        while (self.keeps_ids || self.unanswered.is_empty())
            && let Some(create) = self.unsent.pop_front()
        {
            self.unanswered.push_back(create.watch_id);
            self.send(RequestUnion::CreateRequest(create));
        }
    }

    fn send_cancellation(&self, watch_id: i64) {
        self.send(RequestUnion::CancelRequest(WatchCancelRequest { watch_id }));
    }

    fn send_progress_request(&mut self, now: Instant) {
        self.progress.sent_at = Some(now);
        if self.requests.capacity() > CHANGES_MAX {
            self.progress.unanswered += 1;
            self.send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
        }
    }

    fn send(&self, request: RequestUnion) {
        debug_assert!(self.requests.is_closed() || self.requests.capacity() > 0);
        // The end of the stream shows in its responses.
        let _ = self.requests.try_send(WatchRequest { request_union: Some(request) });
    }
}

/// Whether a response only says how far the watch is.
pub(crate) fn is_progress(response: &WatchResponse) -> bool {
    response.events.is_empty() && !response.created && !response.canceled
}

#[cfg(test)]
mod tests;
