//! A watch of the cluster that several watchers share.

use super::audience::Audience;
use super::feed::{Encoded, Feed, Subject, is_progress, is_transient, revision};
use super::queue::{Queue, Room};
use super::seat::{Options, Seat};
use crate::grpc::namespace::Namespace;
use crate::grpc::upstream::Upstream;
use drystone_api::etcdserverpb::{ResponseHeader, WatchResponse};
use drystone_api::raw;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, oneshot, watch};
use tokio::task::AbortHandle;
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
    task: AbortHandle,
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
    audience: Audience<Seat>,
    /// Why the watch has ended, if it has.
    ended: Option<Status>,
}

/// A watcher's place in a group. It leaves when the value is dropped.
#[derive(Debug)]
pub(crate) struct Membership {
    group: Arc<Group>,
    pub(crate) id: u64,
    dismissed: oneshot::Receiver<i64>,
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Group {
    /// Shares a watch that delivers every event after revision `last`.
    pub(crate) fn start(
        feed: Feed,
        last: i64,
        subject: Subject,
        upstream: Arc<Upstream>,
        namespace: Namespace,
    ) -> Arc<Self> {
        let state = Mutex::new(State { audience: Audience::new(last), ended: None });
        let progress = watch::Sender::new((0, None));
        let shared = Arc::new(Shared { state, progress, ask: Notify::new() });
        let run = Run { shared: shared.clone(), subject, upstream, namespace };
        let task = tokio::spawn(run.run(feed)).abort_handle();
        Arc::new(Self { shared, task })
    }

    /// Whether watchers can still join.
    pub(crate) fn is_live(&self) -> bool {
        self.shared.state().ended.is_none()
    }

    /// Whether a watcher is still in the group.
    pub(crate) fn contains(&self, id: u64) -> bool {
        self.shared.state().audience.contains(id)
    }

    /// Why the watch ended, for the clients.
    pub(crate) fn ended(&self) -> Option<Status> {
        self.shared.state().ended.clone().filter(|status| !is_transient(status))
    }

    /// Adds a watcher that has every event up to `at`, or `None` if it would miss events.
    pub(crate) fn join(
        self: &Arc<Self>,
        at: i64,
        options: Options,
        queue: &Queue,
    ) -> Option<Membership> {
        let mut state = self.shared.state();
        self.add(&mut state, at, options, queue)
    }

    /// Adds a watcher that starts now, at revision `at` or the one that the group has reached if
    /// that is later. `created` is sent to it first, with that revision.
    pub(crate) fn join_now(
        self: &Arc<Self>,
        mut created: raw::WatchResponse,
        room: Room,
        options: Options,
        queue: &Queue,
    ) -> Option<Membership> {
        let mut state = self.shared.state();
        let header = created.header.get_or_insert_default();
        header.revision = header.revision.max(state.audience.last());
        let at = header.revision;
        if state.ended.is_some() {
            return None;
        }
        // Under the lock, so that no event comes first.
        queue.send_in(room, created);
        self.add(&mut state, at, options, queue)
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
        let (sender, dismissed) = oneshot::channel();
        let seat = Seat { options, queue: queue.clone(), header: None, dismissed: sender };
        let id = state.audience.join(at, seat).ok()?;
        Some(Membership { group: self.clone(), id, dismissed })
    }

    /// Asks the server how far it is. The answer comes after all events that it covers have been
    /// delivered. `None` if the watch ends first.
    pub(crate) async fn progress(&self) -> Option<ResponseHeader> {
        let mut progress = self.shared.progress.subscribe();
        let (before, _) = *progress.borrow_and_update();
        while self.is_live() {
            self.shared.ask.notify_one();
            // A server that has events to send forgets the question.
            let told = tokio::time::timeout(ASK_AGAIN, progress.wait_for(|(n, _)| *n > before));
            if let Ok(told) = told.await {
                return told.ok().and_then(|told| told.1);
            }
        }
        None
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Membership {
    pub(crate) fn group(&self) -> &Arc<Group> {
        &self.group
    }

    /// Waits until the watcher has to leave the group. It then has every event up to the returned
    /// revision.
    pub(crate) async fn dismissed(&mut self) -> Option<i64> {
        (&mut self.dismissed).await.ok()
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.group.shared.state().audience.leave(self.id);
    }
}

/// The task behind a group.
struct Run {
    shared: Arc<Shared>,
    subject: Subject,
    upstream: Arc<Upstream>,
    namespace: Namespace,
}

impl Run {
    async fn run(self, feed: Feed) {
        let mut feed = Some(feed);
        let mut pause = REOPEN_PAUSE;
        // A watch that the server cancelled would be cancelled again. Each watcher gets the reason
        // from a watch of its own.
        let canceled = || Status::unavailable("canceled");
        let status = loop {
            if let Some(feed) = feed.take() {
                match self.deliver(feed).await {
                    None => break canceled(),
                    Some(lost) if !is_transient(&lost) => break lost,
                    Some(lost) => tracing::debug!(%lost, "a watch was lost, and is opened again"),
                }
            }
            tokio::time::sleep(pause).await;
            let next = self.shared.state().audience.last() + 1;
            match Feed::open(&self.upstream, &self.subject, next).await {
                Ok((answer, _)) if answer.canceled => break canceled(),
                Ok((_, opened)) => {
                    feed = Some(opened);
                    pause = REOPEN_PAUSE;
                }
                Err(status) if is_transient(&status) => pause = (pause * 2).min(REOPEN_PAUSE_MAX),
                Err(status) => break status,
            }
        };
        let mut state = self.shared.state();
        state.ended = Some(status);
        state.audience.dissolve();
        drop(state);
        self.shared.progress.send_modify(|(count, _)| *count += 1);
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
                self.tell_progress(&response);
            }
            self.shared.progress.send_modify(|(count, last)| {
                *count += 1;
                *last = header;
            });
            return;
        }
        let encode = |event| Encoded::new(event, &self.namespace);
        let events: Vec<Encoded> = response.events.into_iter().map(encode).collect();
        let mut state = self.shared.state();
        for (_, seat) in state.audience.members() {
            seat.header = header;
        }
        state.audience.deliver(&events);
    }

    /// Passes on what the server says from time to time, to the watchers that want it.
    fn tell_progress(&self, response: &WatchResponse) {
        let mut state = self.shared.state();
        for (at, seat) in state.audience.members() {
            if seat.options.progress_notify && at <= revision(response) {
                let watch_id = seat.options.watch_id;
                let header = response.header;
                let told = raw::WatchResponse { header, watch_id, ..raw::WatchResponse::default() };
                // Without room the client has events to read first.
                let _ = seat.queue.try_send(vec![told]);
            }
        }
    }
}
