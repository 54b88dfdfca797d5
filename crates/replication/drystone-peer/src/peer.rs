//! One peer: its URLs, its channels, and the choice of the channel for a message.

mod damage;
pub(crate) mod deliver;
mod merge;
mod pipeline;
pub(crate) mod prober;
mod stream_in;

use crate::call::{Connection, Limits};
use crate::codec::message_bytes;
use crate::error::chain;
use crate::outbox::{Bounds, Outbox, Refused, Weigh};
use crate::requests::Parts;
use crate::status::{Counter, Health};
use crate::{CallError, Config, Dial, PeerStatus, PeerUrl, ReverseDialer};
use drystone_raft::{Message, MessageKind};
use drystone_types::MemberId;
use http::HeaderMap;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::runtime;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How long a repeatable call waits for one URL before it tries the next one too. The renewal of a 2 s lease must
/// survive several silent URLs.
pub(crate) const NEXT_URL_DELAY: Duration = Duration::from_millis(200);

/// State shared by the tasks of a transport.
pub(crate) struct Shared {
    pub(crate) config: Config,
    pub(crate) handler: Arc<Parts>,
    pub(crate) dialer: ReverseDialer,
    pub(crate) headers: HeaderMap,
    pub(crate) runtime: runtime::Handle,
    pub(crate) tasks: TaskTracker,
    pub(crate) stop: CancellationToken,
    pub(crate) reported_removed: AtomicBool,
    pub(crate) refusal_pace: LogPace,
    /// For refusals by peers, which must not crowd out this member's own.
    pub(crate) refused_pace: LogPace,
    pub(crate) snapshot_sends: Arc<Semaphore>,
    /// See [`Transport::large_message_bytes`](crate::Transport::large_message_bytes).
    pub(crate) large_message_bytes: Counter,
}

/// Rate limit for a log line: an unknown member may dial ten times per second.
#[derive(Debug, Default)]
pub(crate) struct LogPace(Mutex<Option<Instant>>);

impl LogPace {
    const PAUSE: Duration = Duration::from_secs(10);

    pub(crate) fn is_due(&self) -> bool {
        let mut last = self.0.lock();
        let is_due = last.is_none_or(|last| last.elapsed() >= Self::PAUSE);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }
}

impl Shared {
    /// The headers of every raft request of this member.
    pub(crate) fn request_headers(&self) -> HeaderMap {
        let mut headers = self.headers.clone();
        crate::headers::add_history(&mut headers, self.handler.lineage.history().as_deref());
        headers
    }

    pub(crate) fn limits(&self) -> Limits {
        Limits {
            dial: self.config.dial_timeout,
            read: self.config.read_timeout,
            write: self.config.write_timeout,
        }
    }

    /// Always dials, because a missing stream is what makes a peer offer reverse connections.
    pub(crate) async fn connect(&self, url: &PeerUrl) -> Result<Connection, CallError> {
        Connection::open(&*self.dialer.direct, url, self.limits(), &self.tasks).await
    }

    /// Raft waits for the result of every snapshot, so a failure is reported for unknown members
    /// too.
    pub(crate) fn refuse_stranger(&self, message: &Message) {
        tracing::debug!(to = %message.to, kind = ?message.kind, "dropped a message to an unknown member");
        self.handler.inbox.report_unreachable(message.to);
        if message.kind == MessageKind::Snapshot {
            self.handler.inbox.report_snapshot(message.to, false);
        }
    }

    /// A peer reports that this member was removed. It is logged once.
    pub(crate) fn removed(&self, by: MemberId) {
        if let Some(reason) = self.handler.lineage.refuses_history(by) {
            if self.refusal_pace.is_due() {
                tracing::error!(
                    peer = %by,
                    reason,
                    "ignored a peer's report that this member was removed, because the peer \
                     belongs to a different cluster lineage"
                );
            }
            return;
        }
        if !self.reported_removed.swap(true, Ordering::Relaxed) {
            tracing::error!(
                peer = %by,
                "the member has been permanently removed from the cluster"
            );
        }
        self.handler.inbox.removed_from_cluster(by);
    }
}

/// The two long-lived streams between peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamKind {
    /// Appends, in msgappv2.
    MsgApp,
    /// Everything but snapshots.
    Message,
}

impl StreamKind {
    pub(crate) const ALL: [Self; 2] = [Self::MsgApp, Self::Message];

    /// The last component of its URL path.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::MsgApp => "msgapp",
            Self::Message => "message",
        }
    }
}

/// The peer's URLs, and the one in use: each failure switches to the next.
#[derive(Debug, Default)]
struct Urls {
    list: Vec<PeerUrl>,
    at: usize,
}

/// One peer. A *peer* is a member with all channels; a *remote* only gets responses by POST.
pub(crate) struct Peer {
    pub(crate) id: MemberId,
    pub(crate) shared: Arc<Shared>,
    pub(crate) health: Health,
    pub(crate) prober: prober::Prober,
    pub(crate) stop: CancellationToken,
    pub(crate) snapshots_in_flight: AtomicU64,
    is_peer: bool,
    /// The number of open incoming streams; `None` before the first, and once their loss is reported.
    streams_in: Mutex<Option<usize>>,
    urls: Mutex<Urls>,
    streams: [Outbox<Queued>; 2],
    lanes: [Outbox<Queued>; 2],
    is_posting: [AtomicBool; 2],
    damage: damage::Damage,
}

/// A message that waits for a stream or a POST.
pub(crate) struct Queued {
    message: Message,
    since: Instant,
}

impl Weigh for Queued {
    fn weight(&self) -> usize {
        message_bytes(&self.message)
    }
}

impl Peer {
    /// Starts the peer's tasks.
    pub(crate) fn start(
        shared: &Arc<Shared>,
        id: MemberId,
        urls: Vec<PeerUrl>,
        is_peer: bool,
    ) -> Arc<Self> {
        let config = &shared.config;
        let stream =
            Bounds { items_max: config.stream_messages_max, bytes_max: config.stream_bytes_max };
        let lane = Bounds {
            items_max: config.pipeline_messages_max,
            bytes_max: config.pipeline_bytes_max,
        };
        let peer = Arc::new(Self {
            id,
            shared: Arc::clone(shared),
            health: Health::new(id),
            prober: prober::Prober::default(),
            stop: shared.stop.child_token(),
            snapshots_in_flight: AtomicU64::new(0),
            is_peer,
            streams_in: Mutex::default(),
            urls: Mutex::new(Urls { list: urls, at: 0 }),
            streams: [Outbox::new(stream), Outbox::new(stream)],
            lanes: [Outbox::new(lane), Outbox::new(lane)],
            is_posting: Default::default(),
            damage: damage::Damage::default(),
        });
        for lane in 0..peer.lanes.len() {
            let (ticket, _) = peer.lanes[lane].attach();
            peer.spawn(pipeline::run(Arc::clone(&peer), lane, ticket));
        }
        if is_peer {
            for kind in StreamKind::ALL {
                peer.spawn(stream_in::run(Arc::clone(&peer), kind));
            }
            peer.spawn(prober::run(Arc::clone(&peer)));
        }
        peer
    }

    /// Runs a task until it ends or the peer is stopped.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let stop = self.stop.clone();
        let task = async move {
            stop.run_until_cancelled(task).await;
        };
        self.shared.tasks.spawn_on(task, &self.shared.runtime);
    }

    /// Ends the tasks; queued messages are dropped. The transport joins the tasks.
    pub(crate) fn close(&self) {
        self.stop.cancel();
        self.shared.dialer.forget(self.id);
        for outbox in self.streams.iter().chain(&self.lanes) {
            outbox.close();
        }
    }

    /// Queues a message other than a snapshot on its channel. Never waits.
    pub(crate) fn send(&self, message: Message) {
        let is_append = message.kind == MessageKind::Append;
        let first = if is_append { StreamKind::MsgApp } else { StreamKind::Message };
        let lane = usize::from(!is_append);
        let mut outcome = self.stream(first).push(Queued { message, since: Instant::now() });
        if is_append && let Err(Refused::Detached(message)) = outcome {
            outcome = self.stream(StreamKind::Message).push(message);
        }
        let is_queued = match outcome {
            Err(Refused::Detached(message)) => self.post(lane, message),
            outcome => outcome.is_ok(),
        };
        if !is_queued {
            self.lost(1);
        }
    }

    /// Queues a message for a POST; false if there is no room. While the lane waits for a response, the
    /// message is merged with a queued one if that is possible.
    fn post(&self, lane: usize, next: Queued) -> bool {
        let outbox = &self.lanes[lane];
        let kind = next.message.kind;
        if !self.is_posting[lane].load(Ordering::Relaxed) {
            return outbox.push(next).is_ok();
        }
        let is_alike = |queued: &Queued| queued.message.kind == kind;
        let join = |queued: &mut Queued, Queued { message, since }: Queued| {
            merge::merge(&mut queued.message, message).map(|message| Queued { message, since })
        };
        let rest = outbox.merge(next, merge::MERGED_BYTES_MAX, is_alike, join);
        rest.is_none_or(|rest| outbox.push(rest).is_ok())
    }

    /// The message to send now, unless it [is overdue](Self::is_overdue).
    pub(crate) fn unless_overdue(&self, queued: Queued) -> Option<Message> {
        if self.is_overdue(&queued) {
            self.lost(1);
            return None;
        }
        Some(queued.message)
    }

    /// Whether this is a proposal that has waited for too long. Raft ignores other late messages, but would apply a
    /// write that has failed. By default, the limit equals the request timeout.
    fn is_overdue(&self, Queued { message, since }: &Queued) -> bool {
        let wait_max =
            self.shared.config.dial_timeout.saturating_add(self.shared.config.read_timeout);
        message.kind == MessageKind::Propose && since.elapsed() > wait_max
    }

    /// Reports messages that were lost between the member and the network.
    pub(crate) fn lost(&self, messages: usize) {
        self.health.counters.dropped_messages.add(messages as u64);
        self.shared.handler.inbox.report_unreachable(self.id);
    }

    pub(crate) fn stream(&self, kind: StreamKind) -> &Outbox<Queued> {
        &self.streams[usize::from(kind == StreamKind::Message)]
    }

    /// Whether a stream that this member has dialed is open.
    pub(crate) fn is_dialed(&self) -> bool {
        self.streams_in.lock().is_some_and(|open| open > 0)
    }

    /// Whether a connection works in at least one direction.
    pub(crate) fn is_reachable(&self) -> bool {
        // A peer that has just opened its stream has not offered a reverse connection yet.
        let has_dialed = || {
            self.stream(StreamKind::Message).is_attached()
                && self.health.was_heard_within(crate::reverse::LIFETIME)
        };
        self.health.is_active() || self.shared.dialer.has_offer_from(self.id) || has_dialed()
    }

    pub(crate) fn lane(&self, lane: usize) -> &Outbox<Queued> {
        &self.lanes[lane]
    }

    /// The URL to call next.
    pub(crate) fn url(&self) -> Result<PeerUrl, CallError> {
        let urls = self.urls.lock();
        urls.list.get(urls.at).cloned().ok_or(CallError::NoUrl)
    }

    /// All URLs, beginning with the one in use.
    pub(crate) fn urls(&self) -> Vec<PeerUrl> {
        let urls = self.urls.lock();
        [&urls.list[urls.at..], &urls.list[..urls.at]].concat()
    }

    /// Dials the peer itself, at the first URL that accepts.
    pub(crate) async fn connect(&self) -> Result<(PeerUrl, Connection), CallError> {
        self.connect_with(&*self.shared.dialer.direct, self.shared.limits()).await
    }

    pub(crate) async fn connect_with(
        &self,
        dialer: &dyn Dial,
        limits: Limits,
    ) -> Result<(PeerUrl, Connection), CallError> {
        let mut failure = CallError::NoUrl;
        for url in self.urls() {
            match Connection::open(dialer, &url, limits, &self.shared.tasks).await {
                Ok(connection) => return Ok((url, connection)),
                Err(error) => failure = error,
            }
            self.avoid(&url);
        }
        Err(failure)
    }

    /// Switches to a URL that has just worked.
    pub(crate) fn prefer(&self, url: &PeerUrl) {
        let mut urls = self.urls.lock();
        urls.at = urls.list.iter().position(|it| it == url).unwrap_or(urls.at);
    }

    /// Switches to the next URL if `url` is the one in use.
    pub(crate) fn avoid(&self, url: &PeerUrl) {
        let mut urls = self.urls.lock();
        if urls.list.get(urls.at) == Some(url) {
            urls.at = (urls.at + 1) % urls.list.len();
        }
    }

    /// Stays with the URL in use if it is still listed: every change of the membership ends up here.
    pub(crate) fn update(&self, list: Vec<PeerUrl>) {
        let mut urls = self.urls.lock();
        let at = list.iter().position(|url| Some(url) == urls.list.get(urls.at)).unwrap_or(0);
        *urls = Urls { list, at };
    }

    /// A call failed: the peer counts as inactive, and the next call avoids the URL that failed.
    pub(crate) fn failed(&self, action: &'static str, url: Option<&PeerUrl>, error: &CallError) {
        if let Some(url) = url {
            self.avoid(url);
        }
        self.health.deactivate(action, &chain(error));
    }

    pub(crate) fn status(&self) -> PeerStatus {
        let urls = self.urls.lock().list.clone();
        PeerStatus {
            msgapp_stream: self.stream(StreamKind::MsgApp).is_attached(),
            message_stream: self.stream(StreamKind::Message).is_attached(),
            snapshots_in_flight: self.snapshots_in_flight.load(Ordering::Relaxed),
            ..self.health.fill(self.id, urls, self.is_peer)
        }
    }
}
