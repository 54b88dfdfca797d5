//! A watch of the cluster that several watchers share.

use super::broadcast::Broadcast;
use super::feed::{Encoded, Feed, Subject, is_transient, may_be_of_another};
use super::pool::{Pool, Sharing};
use super::queue::{Queue, Room};
use super::routes::is_progress;
use super::subscriber::{Options, Subscriber};
use crate::grpc::namespace::Namespace;
use drystone_api::etcdserverpb::{ResponseHeader, WatchResponse};
use drystone_api::raw;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, oneshot, watch};
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

/// Pause before a lost watch is opened again; it doubles up to the second value.
const REOPEN_PAUSE: Duration = Duration::from_millis(50);
const REOPEN_PAUSE_MAX: Duration = Duration::from_secs(2);
/// Pause before a server is asked again how far it is.
const ASK_AGAIN: Duration = Duration::from_millis(200);

/// A shared watch. It ends when the value is dropped.
#[derive(Debug)]
pub(crate) struct Group {
    shared: Arc<Shared>,
    _task: AbortOnDropHandle<()>,
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    /// How often the server has said how far it is, and what it said last.
    progress: watch::Sender<(u64, Option<ResponseHeader>)>,
    ask: Notify,
}

#[derive(Debug)]
struct State {
    broadcast: Broadcast<Subscriber>,
    /// Why the watch has ended, if it has.
    ended: Option<Status>,
}

/// A watcher's place in a group. It leaves when the value is dropped.
#[derive(Debug)]
pub(crate) struct Membership {
    group: Arc<Group>,
    pub(crate) id: u64,
    detached: oneshot::Receiver<i64>,
}

impl Group {
    /// Shares a watch that delivers every event after revision `last`.
    pub(crate) fn start(
        feed: Feed,
        last: i64,
        subject: Subject,
        pool: Pool,
        namespace: Namespace,
    ) -> Arc<Self> {
        let state = Mutex::new(State { broadcast: Broadcast::new(last), ended: None });
        let progress = watch::Sender::new((0, None));
        let shared = Arc::new(Shared { state, progress, ask: Notify::new() });
        let run = Run { shared: shared.clone(), subject, pool, namespace };
        let task = AbortOnDropHandle::new(tokio::spawn(run.run(feed)));
        Arc::new(Self { shared, _task: task })
    }

    /// Whether watchers can still join.
    pub(crate) fn is_live(&self) -> bool {
        self.shared.state.lock().ended.is_none()
    }

    /// Whether a watcher is still in the group.
    pub(crate) fn contains(&self, id: u64) -> bool {
        self.shared.state.lock().broadcast.contains(id)
    }

    /// Why the watch ended, for the clients.
    pub(crate) fn ended(&self) -> Option<Status> {
        self.shared.state.lock().ended.clone().filter(|status| !is_transient(status))
    }

    /// Adds a watcher that has every event up to `at`, or `None` if it would miss events.
    pub(crate) fn join(
        self: &Arc<Self>,
        at: i64,
        options: Options,
        queue: &Queue,
    ) -> Option<Membership> {
        let mut state = self.shared.state.lock();
        self.add(&mut state, at, options, queue)
    }

    /// Adds a watcher that starts now, at revision `at` or the one that the group has reached if
    /// that is later. `created` is sent to it first, with that revision. If the group has ended,
    /// the revision is the error.
    pub(crate) fn join_now(
        self: &Arc<Self>,
        mut created: raw::WatchResponse,
        room: Room,
        options: Options,
        queue: &Queue,
    ) -> Result<Membership, i64> {
        let mut state = self.shared.state.lock();
        let header = created.header.get_or_insert_default();
        header.revision = header.revision.max(state.broadcast.last());
        let at = header.revision;
        // Under the lock, so that no event comes first.
        queue.send_in(room, created);
        self.add(&mut state, at, options, queue).ok_or(at)
    }

    fn add(
        self: &Arc<Self>,
        state: &mut State,
        at: i64,
        options: Options,
        queue: &Queue,
    ) -> Option<Membership> {
        if state.ended.is_some() {
            return None;
        }
        let (sender, detached) = oneshot::channel();
        let subscriber =
            Subscriber { options, queue: queue.clone(), header: None, detached: sender };
        let id = state.broadcast.join(at, subscriber).ok()?;
        Some(Membership { group: self.clone(), id, detached })
    }

    /// Asks the server how far it is. The answer comes after all events that it covers have been
    /// delivered. `None` if the watch ends first.
    pub(crate) async fn progress(&self) -> Option<ResponseHeader> {
        let mut progress = self.shared.progress.subscribe();
        let (before, _) = *progress.borrow_and_update();
        while self.is_live() {
            self.shared.ask.notify_one();
            // A server that has events to send forgets the question.
            let answer = tokio::time::timeout(ASK_AGAIN, progress.wait_for(|(n, _)| *n > before));
            if let Ok(answer) = answer.await {
                return answer.ok().and_then(|answer| answer.1);
            }
        }
        None
    }
}

impl Membership {
    pub(crate) fn group(&self) -> &Arc<Group> {
        &self.group
    }

    /// Waits until the watcher has to leave the group. It then has every event up to the returned
    /// revision.
    pub(crate) async fn detached(&mut self) -> Option<i64> {
        (&mut self.detached).await.ok()
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.group.shared.state.lock().broadcast.leave(self.id);
    }
}

/// The task behind a group.
struct Run {
    shared: Arc<Shared>,
    subject: Subject,
    pool: Pool,
    namespace: Namespace,
}

impl Run {
    async fn run(self, feed: Feed) {
        let mut feed = Some(feed);
        let mut pause = REOPEN_PAUSE;
        // The watch of a watcher that has caught up moves to a shared stream.
        if let Some(alone) = feed.take_if(|feed| feed.sharing == Sharing::Alone) {
            alone.close().await;
            pause = Duration::ZERO;
        }

        // A watch that the server cancelled would be cancelled again. Each watcher gets the reason
        // from a watch of its own.
        let canceled = || Status::unavailable("canceled");
        let status = loop {
            if let Some(feed) = feed.take() {
                match self.deliver(feed).await {
                    None => break canceled(),
                    Some(lost) if may_be_of_another(&lost) => break canceled(),
                    Some(lost) if !is_transient(&lost) => break lost,
                    Some(lost) => tracing::debug!(%lost, "lost a watch; reopening it"),
                }
            }
            tokio::time::sleep(pause).await;
            match self.resume().await {
                Ok((answer, _)) if answer.canceled => break canceled(),
                Ok((_, opened)) => {
                    feed = Some(opened);
                    pause = REOPEN_PAUSE;
                }
                Err(status) if is_transient(&status) => {
                    pause = (pause * 2).clamp(REOPEN_PAUSE, REOPEN_PAUSE_MAX)
                }
                Err(status) if may_be_of_another(&status) => break canceled(),
                Err(status) => break status,
            }
        };
        let mut state = self.shared.state.lock();
        state.ended = Some(status);
        state.broadcast.detach_all();
        drop(state);
        self.shared.progress.send_modify(|(count, _)| *count += 1);
    }

    /// Opens the watch again, after the last event that was delivered.
    async fn resume(&self) -> Result<(WatchResponse, Feed), Status> {
        let open = |start, sharing| Feed::open(&self.pool, &self.subject, start, sharing);
        let last = self.shared.state.lock().broadcast.last();
        let (answer, feed) = open(last + 1, Sharing::Shared).await?;
        if answer.canceled || answer.revision() > last {
            return Ok((answer, feed));
        }

        // A watch in the future would keep its whole stream from getting progress responses.
        feed.close().await;
        if answer.revision() < last {
            // It keeps that stream: by the time that it could move, `last` may be compacted.
            return open(last + 1, Sharing::Alone).await;
        }
        // The broadcast skips the events that are repeated.
        open(last, Sharing::Shared).await
    }

    /// Delivers events until the stream is lost. `None` if the server cancelled the watch.
    async fn deliver(&self, mut feed: Feed) -> Option<Status> {
        loop {
            let response = tokio::select! {
                response = feed.next() => response,
                () = self.shared.ask.notified() => {
                    feed.ask_progress();
                    continue;
                }
            };
            match response {
                Ok(response) if response.canceled => return None,
                Ok(response) => self.take(response),
                Err(status) => return Some(status),
            }
        }
    }

    fn take(&self, response: WatchResponse) {
        let header = response.header;
        if is_progress(&response) {
            if response.watch_id >= 0 {
                self.notify_progress(&response);
            }
            self.shared.progress.send_modify(|(count, last)| {
                *count += 1;
                *last = header;
            });
            return;
        }
        let encode = |event| Encoded::new(event, &self.namespace);
        let events: Vec<Encoded> = response.events.into_iter().map(encode).collect();
        let mut state = self.shared.state.lock();
        for (_, subscriber) in state.broadcast.members() {
            subscriber.header = header;
        }
        state.broadcast.deliver(&events);
    }

    /// Passes on what the server says from time to time, to the watchers that want it.
    fn notify_progress(&self, response: &WatchResponse) {
        let mut state = self.shared.state.lock();
        for (at, subscriber) in state.broadcast.members() {
            if subscriber.options.progress_notify && at <= response.revision() {
                let watch_id = subscriber.options.watch_id;
                let header = response.header;
                let answer =
                    raw::WatchResponse { header, watch_id, ..raw::WatchResponse::default() };
                // Without room the client has events to read first.
                let _ = subscriber.queue.try_send(vec![answer]);
            }
        }
    }
}
