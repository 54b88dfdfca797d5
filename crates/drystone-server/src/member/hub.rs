//! The hub's thread: receives events from the apply thread, and sends responses to watch streams.
//!
//! The apply thread puts events into a [`Feed`], which never blocks: it does not wait for watchers.

mod inline;
mod meters;

use crate::member::cluster::Cluster;
use crate::member::idle::IdleSlot;
use crate::member::inline_budget::InlineBudget;
use crate::member::view::{ThisMember, View};
use crate::member::wait::receive;
use crossbeam_channel::{Receiver, Sender, TrySendError};
use drystone_access::{Authorized, cancel_reason};
use drystone_api::drystonepb::WatchStream;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::WatchCreateRequest;
use drystone_auth::Auth;
use drystone_config::scaled;
use drystone_limits::memory::{Memory, Reservation};
use drystone_member::drive::{Ending, HubPause, Room, WatchDriver, WatchLoop};
use drystone_member::{EventBatch, Feed, LazyHistory};
use drystone_observability::calls::{Record, short_key};
use drystone_observability::metrics::{Metrics, PendingResponses};
use drystone_types::RevisionEvents;
use drystone_watch::{History, Hub, Lag, Response, Stats, StreamId, WatchId};
use meters::{Events, Unsent};
use parking_lot::{Mutex, RwLock};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::Instant;

/// Capacity of the hub's command queue.
const COMMANDS_MAX: usize = 1_024;
/// Capacity of the channel between the hub and one stream's task, in pieces.
const PIECES_MAX: usize = 4;
/// Approximate size of a piece.
const PIECE_BYTES: usize = 1 << 20;
/// Revisions of history that are read before new commands and events are handled again. History is
/// read in pieces of up to 1,000 revisions and a few MiB, and a piece is always completed. So this
/// is one piece of small values, and a few of large ones.
const CATCH_UP_REVISIONS: usize = 8;
/// Events are merged into a response up to this size. Only a single revision can exceed it, so a client
/// with gRPC's default limit of 4 MiB can receive every revision that is smaller than that.
const RESPONSE_BYTES_MAX: usize = 2_304 << 10;
/// Bytes of events that may wait in the feed.
pub(crate) const FEED_BYTES_MAX: usize = 64 << 20;
/// Streams in the reply to [`Command::Lags`].
const LAGS_MAX: usize = 100;
/// How long a metrics scrape waits for the hub.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Responses on their way to a stream's task.
#[derive(Debug)]
pub(crate) struct Piece {
    pub(crate) responses: Vec<Response>,
    pub(crate) bytes: usize,
    /// Dropped with the piece.
    pub(crate) held: (PendingResponses, Option<Unsent>),
}

/// Commands for the hub.
#[derive(Debug)]
pub(crate) enum Command {
    Open(PieceSender, oneshot::Sender<StreamId>),
    Close(StreamId),
    /// Creates a watcher whose creator has the permission.
    Create(StreamId, Box<Authorized<WatchCreateRequest>>),
    /// Reports that a watcher was refused. This goes through the hub to keep responses in order.
    Refuse(StreamId, String),
    Cancel(StreamId, WatchId),
    Progress(StreamId),
    /// A stream whose channel was full has capacity again.
    Drained(StreamId),
    /// The feed or the permissions have changed.
    Wake,
    /// Replies with statistics once the hub has no more work that it could do immediately.
    WaitUntilIdle(oneshot::Sender<Stats>),
    /// Replies with the number of watchers, and the streams that lag most.
    Lags(oneshot::Sender<(usize, Vec<WatchStream>)>),
    WatchersByTenant(Sender<BTreeMap<i64, usize>>),
    Stop,
}

impl Command {
    /// The stream that gets a response, if this is a client's request.
    fn requester(&self) -> Option<StreamId> {
        match self {
            Self::Create(stream, _) | Self::Refuse(stream, _) => Some(*stream),
            Self::Cancel(stream, _) | Self::Progress(stream) => Some(*stream),
            _ => None,
        }
    }
}

/// Sends events and commands to the hub.
#[derive(Clone, Debug)]
pub(crate) struct HubHandle {
    commands: Sender<Command>,
    feed: Arc<Mutex<Feed>>,
    is_notified: Arc<AtomicBool>,
    /// Read with the feed locked, and set before the hub takes events for a stream's first watcher.
    has_streams: Arc<AtomicBool>,
    /// Clients' requests that the hub has not executed yet. It may already have taken them from the queue.
    requests: Arc<AtomicUsize>,
    /// Notified when the hub has taken commands, or has stopped.
    has_room: Arc<Notify>,
    /// The hub, while its thread waits for a command.
    idle: Arc<IdleSlot<HubThread>>,
}

impl HubHandle {
    /// A handle, and the command queue's receiver for the hub's thread.
    pub(crate) fn new(revision: i64, compacted: i64) -> (Self, Receiver<Command>) {
        let (commands, receiver) = crossbeam_channel::bounded(COMMANDS_MAX);
        let feed = Arc::new(Mutex::new(Feed::new(revision, compacted, scaled(FEED_BYTES_MAX))));
        (
            Self {
                commands,
                feed,
                is_notified: Arc::default(),
                has_streams: Arc::default(),
                requests: Arc::default(),
                has_room: Arc::default(),
                idle: Arc::default(),
            },
            receiver,
        )
    }

    /// Queues events for the hub without blocking. `revision` and `compacted` are the store's. Returns whether
    /// [`Self::dispatch`] must follow.
    pub(crate) fn publish(
        &self,
        events: Vec<RevisionEvents>,
        revision: i64,
        compacted: i64,
    ) -> bool {
        let mut feed = self.feed.lock();
        if !self.has_streams.load(Ordering::Acquire) {
            feed.replaced(revision, compacted);
            return false;
        }
        feed.publish(events, revision, compacted)
    }

    /// Lets the hub look at the feed and at the permissions.
    pub(crate) fn wake(&self) {
        if !self.is_notified.swap(true, Ordering::AcqRel) {
            // If the queue is full, the hub is awake and checks the feed anyway.
            let _ = self.commands.try_send(Command::Wake);
        }
    }

    /// Notifies the hub that the store was replaced by a snapshot.
    pub(crate) fn replaced(&self, revision: i64, compacted: i64) {
        self.feed.lock().replaced(revision, compacted);
        self.wake();
    }

    /// Sends a command; waits while the queue is full. False if the hub has stopped.
    pub(crate) async fn send(&self, mut command: Command) -> bool {
        if matches!(command, Command::Progress(stream) if self.answer_progress(stream)) {
            return true;
        }

        loop {
            let has_room = self.has_room.notified();
            match self.enqueue(command) {
                Ok(()) => return true,
                Err(TrySendError::Disconnected(_)) => return false,
                Err(TrySendError::Full(back)) => command = back,
            }
            has_room.await;
        }
    }

    /// Sends a command that must not be lost, from code that is not async. Blocks.
    pub(crate) fn send_blocking(&self, command: Command) {
        assert!(command.requester().is_none(), "only `enqueue` counts requests");
        let _ = self.commands.send(command);
    }

    /// The number of watchers of each tenant that has any, by tenant ID. Blocks until the hub's next
    /// round. Empty if the hub has stopped or is stuck.
    pub(crate) fn watchers_by_tenant(&self) -> BTreeMap<i64, usize> {
        let (reply, counts) = crossbeam_channel::bounded(1);
        let _ = self.commands.send_timeout(Command::WatchersByTenant(reply), SAMPLE_TIMEOUT);
        counts.recv_timeout(SAMPLE_TIMEOUT).unwrap_or_default()
    }

    /// Sends a command if there is room.
    pub(crate) fn try_send(&self, command: Command) -> Result<(), Command> {
        self.enqueue(command).map_err(TrySendError::into_inner)
    }

    fn enqueue(&self, command: Command) -> Result<(), TrySendError<Command>> {
        let requests = usize::from(command.requester().is_some());
        self.requests.fetch_add(requests, Ordering::AcqRel);
        self.commands.try_send(command).inspect_err(|_| {
            self.requests.fetch_sub(requests, Ordering::AcqRel);
        })
    }
}

/// The hub's thread: it runs the watch loop.
pub(crate) struct HubThread {
    watches: WatchLoop<PieceSender>,
    driver: HubDriver,
    commands: Receiver<Command>,
    origin: Instant,
    /// Callers that wait until the hub is idle.
    idle_waiters: Vec<oneshot::Sender<Stats>>,
    pause: HubPause,
    /// When its thread runs the next round without a command.
    wakes_at: Duration,
    inline_budget: InlineBudget,
}

impl HubThread {
    pub(crate) fn of(
        cluster: &Cluster,
        memory: &Arc<Memory>,
        seed: u64,
        hub: HubHandle,
        queue: Receiver<Command>,
    ) -> Self {
        let usual = drystone_watch::Config::default();
        let config = drystone_watch::Config {
            fragment_bytes: cluster.message_bytes_max(),
            response_bytes_max: scaled(RESPONSE_BYTES_MAX),
            progress_interval: cluster.config.watch_progress_interval,
            // Only the ledger bounds all queues together, and a few paused clients should not fill it.
            queue_bytes_max: scaled(usual.queue_bytes_max),
            pending_events_max: scaled(usual.pending_events_max),
            ..usual
        };
        let view = cluster.view.clone();
        let metrics = cluster.metrics.clone();
        let mut thread = Self::new(config, seed, hub, queue, view, cluster.origin, metrics);
        thread.watches.hub_mut().meter_events(Box::new(Events(memory.open("watch events"))));
        thread
    }

    fn new(
        config: drystone_watch::Config,
        seed: u64,
        handle: HubHandle,
        commands: Receiver<Command>,
        view: Arc<RwLock<View>>,
        origin: Instant,
        metrics: Arc<Metrics>,
    ) -> Self {
        let (revision, compacted) = handle.feed.lock().position();
        let auth = view.read().auth();
        let hub = Hub::new(config, seed, revision, compacted);
        Self {
            watches: WatchLoop::new(hub, auth, CATCH_UP_REVISIONS),
            driver: HubDriver { handle, view, metrics, responses: 0 },
            commands,
            origin,
            idle_waiters: Vec::new(),
            pause: HubPause::default(),
            wakes_at: Duration::ZERO,
            inline_budget: InlineBudget::default(),
        }
    }

    /// Runs until [`Command::Stop`].
    pub(crate) fn run(self) {
        let commands = self.commands.clone();
        let handle = self.driver.handle.clone();
        let mut hub = Box::new(self);
        let mut is_busy = false;
        'run: loop {
            let first;
            if is_busy {
                // Catching up may take long: let threads with shorter work run first.
                std::thread::yield_now();
                first = commands.try_recv().ok();
            } else {
                let now = hub.origin.elapsed();
                let wait = hub.watches.wait(now);
                hub.wakes_at = now.saturating_add(wait);
                (hub, first) = handle.idle.lend(hub, || receive(&commands, wait).ok());
            }

            if let Some(first) = first {
                // Only the commands that are queued now, so that new ones cannot starve events.
                let rest = Vec::from_iter(commands.try_iter().take(commands.len()));
                handle.has_room.notify_waiters();
                for command in std::iter::once(first).chain(rest) {
                    if matches!(command, Command::Stop) {
                        break 'run;
                    }
                    let requests = usize::from(command.requester().is_some());
                    hub.take(command);
                    handle.requests.fetch_sub(requests, Ordering::AcqRel);
                }
            }

            let pause = crate::wakeups::batch(|| hub.round());
            is_busy = pause.is_none();
            std::thread::sleep(pause.unwrap_or_default());
        }

        drop((hub, commands));
        handle.has_room.notify_waiters();
    }

    /// Returns the pause before the next round, or `None` if watchers are still catching up.
    fn round(&mut self) -> Option<Duration> {
        let round = self.watches.round(&mut self.driver, self.origin.elapsed());
        let is_busy = round.unwrap_or_else(|error| {
            tracing::error!(%error, "failed to read past events for lagging watchers");
            false
        });

        let stats = self.watches.hub().stats();
        self.driver.handle.has_streams.store(stats.streams > 0, Ordering::Release);
        self.driver.metrics.watches.hub(stats);
        let responses = std::mem::take(&mut self.driver.responses);
        if is_busy {
            return None;
        }

        for waiter in self.idle_waiters.drain(..) {
            let _ = waiter.send(stats);
        }
        Some(self.pause.after(responses, self.origin.elapsed()))
    }

    fn take(&mut self, command: Command) {
        let answered = command.requester();
        self.execute(command);

        // These responses cannot be read from history later, so only holding back requests bounds the queue.
        if let Some(stream) = answered.filter(|stream| !self.watches.hub().accepts(*stream))
            && let Some(outlet) = self.watches.outlet(stream)
        {
            outlet.flags.is_full.store(true, Ordering::Release);
        }
    }

    fn execute(&mut self, command: Command) {
        let Self { watches, driver, .. } = self;
        match command {
            Command::Open(responses, reply) => {
                driver.handle.has_streams.store(true, Ordering::Release);
                let meter = responses.memory.as_ref().map(|it| Box::new(Unsent::new(it, &[], 0)));
                let stream = watches.open(responses, self.origin.elapsed());
                if let Some(meter) = meter {
                    watches.hub_mut().meter_queue(stream, meter);
                }
                if reply.send(stream).is_err() {
                    watches.close(stream);
                }
            }
            Command::Close(stream) => watches.close(stream),
            Command::Create(stream, create) => {
                let (request, authority) = create.into_parts();
                let user = authority.watching_user().map(str::to_owned);
                if let Some(hash) = authority.password_hash() {
                    watches.end_with(stream, hash.clone());
                }
                watches.create(driver, stream, user, request);
            }
            Command::Refuse(stream, reason) => watches.refuse(driver, stream, reason),
            Command::Cancel(stream, watch) => watches.cancel(driver, stream, watch),
            Command::Progress(stream) => watches.request_progress(driver, stream),
            Command::Drained(stream) => watches.pump(driver, stream),
            Command::WaitUntilIdle(waiter) => self.idle_waiters.push(waiter),
            Command::Lags(reply) => {
                drop(reply.send((watches.hub().stats().watchers, lags(watches))))
            }
            Command::WatchersByTenant(reply) => {
                let _ = reply.send(watches.watchers_by_tenant().clone());
            }
            Command::Wake | Command::Stop => {}
        }
    }
}

fn lags(watches: &WatchLoop<PieceSender>) -> Vec<WatchStream> {
    let mut lags = Vec::from_iter(watches.hub().lags());
    if lags.len() > LAGS_MAX {
        lags.select_nth_unstable_by_key(LAGS_MAX, |lag| Reverse((lag.revisions, lag.watchers)));
    }
    let describe = |lag: &Lag<'_>| {
        let record = watches.outlet(lag.stream).and_then(|outlet| outlet.record.as_deref());
        let (address, user) = record.map(Record::client).unwrap_or_default();
        WatchStream {
            address,
            user,
            watchers: lag.watchers as u64,
            key: short_key(lag.key),
            lag_revisions: lag.revisions,
            queued_bytes: lag.queued_bytes as u64,
        }
    };
    lags.iter().take(LAGS_MAX).map(describe).collect()
}

/// Connects the watch loop to the store and to the streams' tasks.
struct HubDriver {
    handle: HubHandle,
    view: Arc<RwLock<View>>,
    metrics: Arc<Metrics>,
    /// Responses with events that were delivered in this round.
    responses: usize,
}

impl WatchDriver for HubDriver {
    type Outlet = PieceSender;

    fn take_events(&mut self) -> EventBatch {
        // Reset this before taking the events, so that later ones send a new command.
        self.handle.is_notified.store(false, Ordering::Release);
        self.handle.feed.lock().take()
    }

    /// Reads keys as the member itself: the user's permissions were checked when the watcher was
    /// created.
    fn history(&self) -> Option<impl History> {
        let view = self.view.read();
        let reader = view.reader(ThisMember).ok()?.clone();
        Some(LazyHistory::new(move || reader.snapshot()))
    }

    fn auth(&self) -> Arc<Auth> {
        self.view.read().auth()
    }

    fn cancel_reason(&self, error: EtcdError) -> String {
        cancel_reason(error)
    }

    fn room(&self, outlet: &Self::Outlet) -> Room {
        if outlet.pieces.is_closed() {
            return Room::Closed;
        }
        let room = || match outlet.pieces.capacity() {
            0 => Room::Full,
            _ => Room::Bytes(scaled(PIECE_BYTES)),
        };
        match room() {
            Room::Full => {
                // Either the task sees the flag when it has emptied its channel and sends `Drained`,
                // or the second look finds that room.
                outlet.flags.is_awaited.swap(true, Ordering::AcqRel);
                room()
            }
            room => room,
        }
    }

    fn deliver(&mut self, outlet: &Self::Outlet, responses: Vec<Response>, bytes: usize) {
        let with_events = responses.iter().filter(|response| !response.events.is_empty()).count();
        self.responses += with_events;
        let unsent = outlet.memory.as_ref().map(|it| Unsent::new(it, &responses, bytes));
        let held = (self.metrics.watches.held(with_events), unsent);
        outlet.flags.is_full.store(false, Ordering::Release);
        // The channel has capacity, since only the hub sends to it. If the task has ended, the
        // responses are not needed.
        let _ = outlet.pieces.try_send(Box::new(Piece { responses, bytes, held }));
    }

    fn end(&mut self, outlet: &Self::Outlet, ending: Ending) {
        outlet.flags.ending.get_or_init(|| ending);
    }
}

/// What the hub tells a stream's task beside the pieces.
#[derive(Debug, Default)]
struct Flags {
    /// Set when the hub has found no room.
    is_awaited: AtomicBool,
    /// Set while the stream's queue is full. The hub clears it before it sends the next piece.
    is_full: AtomicBool,
    /// Set before the hub closes the channel for this reason.
    ending: OnceLock<Ending>,
}

/// The hub's side of the channel to a stream's task.
#[derive(Debug)]
pub(crate) struct PieceSender {
    /// Boxed, because an empty channel has memory for 32 items.
    pieces: mpsc::Sender<Box<Piece>>,
    /// The call of the stream.
    record: Option<Arc<Record>>,
    memory: Option<Arc<Reservation>>,
    flags: Arc<Flags>,
}

/// The task's side.
#[derive(Debug)]
pub(crate) struct PieceReceiver {
    pieces: mpsc::Receiver<Box<Piece>>,
    flags: Arc<Flags>,
}

impl PieceReceiver {
    pub(crate) async fn recv(&mut self) -> Option<Piece> {
        self.pieces.recv().await.map(|piece| *piece)
    }

    /// Whether [`Command::Drained`] must be sent now. Call it after each piece.
    pub(crate) fn is_awaited(&self) -> bool {
        self.pieces.is_empty() && self.flags.is_awaited.swap(false, Ordering::AcqRel)
    }

    /// Whether the stream's requests must wait until the next piece has arrived.
    pub(crate) fn is_full(&self) -> bool {
        self.flags.is_full.load(Ordering::Acquire)
    }

    /// Why the channel was closed. `None` if the hub has stopped.
    pub(crate) fn ending(&self) -> Option<Ending> {
        self.flags.ending.get().copied()
    }
}

/// A channel between the hub and a stream's task.
pub(crate) fn pieces(
    record: Option<Arc<Record>>,
    memory: Option<Arc<Reservation>>,
) -> (PieceSender, PieceReceiver) {
    let (sender, receiver) = mpsc::channel(PIECES_MAX);
    let sender = PieceSender { pieces: sender, record, memory, flags: Arc::default() };
    let receiver = PieceReceiver { pieces: receiver, flags: sender.flags.clone() };
    (sender, receiver)
}

#[cfg(test)]
mod tests;
