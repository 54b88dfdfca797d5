//! One watcher: how it starts, and how it moves between the shared watch and one of its own.

use super::feed::{Encoded, Feed, is_transient, may_be_of_another, plain};
use super::group::{Group, Membership};
use super::pool::Sharing;
use super::queue::{Queue, Room};
use super::routes::is_progress;
use super::slots::SlotUse;
use super::subscriber::Options;
use super::{Shared, broadcast::Dated as _};
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_api::etcdserverpb::{RangeRequest, ResponseHeader, WatchResponse};
use drystone_api::raw;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tonic::Status;

/// First and longest pause between questions to a server whether a watcher has caught up.
const ASK_PAUSE: Duration = Duration::from_millis(20);
const ASK_PAUSE_MAX: Duration = Duration::from_secs(5);
/// Pause before a lost watch is opened again.
const REOPEN_PAUSE: Duration = Duration::from_millis(200);
/// How often reachable servers may fail to confirm a new watch before its client gets their error.
/// The first failures may come from a server that is stopping.
const OPEN_ATTEMPTS_MAX: usize = 3;

/// Where a watcher gets its events from.
#[derive(Clone, Debug, Default)]
pub(crate) enum Place {
    /// From a watch of its own.
    #[default]
    Own,
    /// From a shared watch, in which it has this id.
    Group(Arc<Group>, u64),
    /// It gets no more events.
    Ended,
}

/// A watcher that was accepted.
#[derive(Debug)]
pub(crate) struct Watcher {
    pub(crate) shared: Arc<Shared>,
    pub(crate) slot: SlotUse,
    pub(crate) options: Options,
    pub(crate) queue: Queue,
    /// For answers about progress.
    pub(crate) place: Arc<Mutex<Place>>,
}

/// Where a watcher gets its next events.
#[derive(Debug)]
pub(crate) enum EventSource {
    Share(Membership),
    /// Read a watch of its own. The watcher has every event up to the revision. The permit is held
    /// while the server has older events to send.
    Own(Box<Feed>, i64, Option<OwnedSemaphorePermit>),
    /// Open a watch of its own after the revision.
    Open(i64),
}

/// What the servers said about a new watcher.
#[derive(Debug)]
pub(crate) enum Prepared {
    /// It may join this shared watch.
    Join(Arc<Group>, ResponseHeader),
    /// It has a watch of its own, as in [`EventSource::Own`].
    Own(ResponseHeader, Box<Feed>, i64, Option<OwnedSemaphorePermit>),
    Refused(WatchResponse),
}

impl Watcher {
    fn set(&self, place: Place) {
        *self.place.lock() = place;
    }

    /// Asks the servers, and sends nothing to the client. The permit is for reading history.
    pub(crate) async fn prepare(
        &self,
        start: i64,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Result<Prepared, Status> {
        if start < 0 {
            return self.prepare_alone(start, permit).await;
        }

        let opening = self.slot.opening().lock().await;
        if let Some(group) = self.slot.group() {
            drop(opening);
            return match self.may_join(start).await {
                Some(now) => Ok(Prepared::Join(group, now)),
                // The servers' own answer is what the client gets.
                None => self.prepare_alone(start, permit).await,
            };
        }

        // Most watchers start at the next revision, and never need a stream of their own.
        let (answer, feed) = match self.open(0, Sharing::Shared).await {
            Err(status) if may_be_of_another(&status) => {
                return self.prepare_alone(start, permit).await;
            }
            opened => opened?,
        };
        if answer.canceled {
            return Ok(Prepared::Refused(answer));
        }
        let now = answer.header.unwrap_or_default();
        if start == 0 || start - 1 == now.revision {
            return Ok(Prepared::Join(self.slot.group_or(|| self.share(feed, now.revision)), now));
        }

        drop(opening);
        feed.close().await;
        self.prepare_alone(start, permit).await
    }

    /// Answers the client. Returns the answer's header and what to do next; `None` after a refusal.
    pub(crate) fn begin(
        &self,
        start: i64,
        prepared: Prepared,
        room: Room,
    ) -> Option<(ResponseHeader, EventSource)> {
        let created = |header| raw::WatchResponse {
            header: Some(header),
            watch_id: self.options.watch_id,
            created: true,
            ..raw::WatchResponse::default()
        };
        match prepared {
            Prepared::Join(group, now) if start == 0 => {
                let joined = group.join_now(created(now), room, self.options, &self.queue);
                Some((now, joined.map_or_else(EventSource::Open, EventSource::Share)))
            }
            Prepared::Join(group, now) => {
                self.queue.send_in(room, created(now));
                let joined = group.join(start - 1, self.options, &self.queue);
                Some((now, joined.map_or(EventSource::Open(start - 1), EventSource::Share)))
            }
            Prepared::Own(now, feed, at, permit) => {
                self.queue.send_in(room, created(now));
                Some((now, EventSource::Own(feed, at, permit)))
            }
            Prepared::Refused(answer) => {
                self.queue.send_in(room, plain(answer, -1));
                None
            }
        }
    }

    /// The servers' header, if the client may read the range from `start` on.
    async fn may_join(&self, start: i64) -> Option<ResponseHeader> {
        match self.check(start).await {
            Ok(header) => Some(header),
            // It may start at the next revision. A later one may be that of another cluster, which
            // only the servers can tell.
            Err(_) if start > 0 => {
                self.check(0).await.ok().filter(|header| header.revision == start - 1)
            }
            Err(_) => None,
        }
    }

    /// Whether the client may read the range, and whether its history is still there from a
    /// revision on. A watch is checked only when it is created, and this one has been already.
    async fn check(&self, revision: i64) -> Result<ResponseHeader, Status> {
        let subject = &self.slot.subject;
        let range = RangeRequest {
            key: subject.key.clone(),
            range_end: subject.range_end.clone(),
            revision,
            serializable: true,
            count_only: true,
            ..RangeRequest::default()
        };
        let mut client = KvClient::new(self.shared.upstream.transport());
        let answer = client.range(subject.identity.request(range)).await?.into_inner();
        answer.header.ok_or_else(|| Status::internal("the server's response has no header"))
    }

    /// Opens a watch of its own.
    async fn prepare_alone(
        &self,
        start: i64,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Result<Prepared, Status> {
        let (answer, feed) = self.open(start, Sharing::Alone).await?;
        if answer.canceled {
            return Ok(Prepared::Refused(answer));
        }
        let header = answer.header.unwrap_or_default();
        let now = header.revision;
        let at = if start == 0 { now } else { start - 1 };
        let permit = if at < now { permit } else { None };
        Ok(Prepared::Own(header, Box::new(feed), at, permit))
    }

    /// Opens a watch for a new watcher. Waits while no server can be reached, but passes on the error
    /// of servers that keep refusing the stream.
    async fn open(&self, start: i64, sharing: Sharing) -> Result<(WatchResponse, Feed), Status> {
        // The semaphore is never closed.
        let _unconfirmed = self.shared.unconfirmed.acquire().await;
        let mut attempts = 0;
        loop {
            let status =
                match Feed::open(&self.shared.pool, &self.slot.subject, start, sharing).await {
                    Err(status) if is_transient(&status) => status,
                    opened => return opened,
                };

            attempts += usize::from(self.shared.upstream.transport().connect().await.is_ok());
            if attempts == OPEN_ATTEMPTS_MAX {
                return Err(Status::unavailable(status.message()));
            }
            tokio::time::sleep(REOPEN_PAUSE).await;
        }
    }

    /// Shares a watch that delivers every event after revision `at`.
    fn share(&self, feed: Feed, at: i64) -> Arc<Group> {
        let pool = self.shared.pool.clone();
        let namespace = self.shared.namespace.clone();
        Group::start(feed, at, self.slot.subject.clone(), pool, namespace)
    }

    /// Delivers events until the watcher ends. An error ends the client's stream. The servers were at revision
    /// `created_at` when the watcher was created.
    pub(crate) async fn run(self, mut next: EventSource, created_at: i64) {
        loop {
            next = match next {
                EventSource::Share(mut membership) => {
                    let group = membership.group().clone();
                    self.set(Place::Group(group.clone(), membership.id));
                    let at = membership.detached().await;
                    self.set(Place::Own);
                    if let Some(status) = group.ended() {
                        return self.queue.end(status);
                    }
                    match at {
                        Some(at) => EventSource::Open(at),
                        None => return,
                    }
                }
                EventSource::Open(at) => match self.reopen(at).await {
                    Ok(next) => next,
                    Err(status) => return self.queue.end(status),
                },
                EventSource::Own(feed, at, permit) => {
                    match self.catch_up(feed, at, permit, created_at).await {
                        Ok(Some(next)) => next,
                        Ok(None) => return self.set(Place::Ended),
                        Err(status) => return self.queue.end(status),
                    }
                }
            }
        }
    }

    async fn reopen(&self, at: i64) -> Result<EventSource, Status> {
        loop {
            // A slow client opens no watch before it has read.
            drop(self.queue.reserve().await);
            let permit = self.shared.catch_up_permit().await;
            match Feed::open(&self.shared.pool, &self.slot.subject, at + 1, Sharing::Alone).await {
                // Its rights may have changed, which only ends watches that have to start again.
                // The client does so with a new stream, for which it gets a new token.
                Ok((answer, _)) if answer.canceled => {
                    return Err(Status::unavailable(answer.cancel_reason));
                }
                Ok((answer, feed)) => {
                    // There is nothing to catch up with, and no progress response would say so.
                    if answer.revision() == at
                        && let Some(membership) = self.try_join(at)
                    {
                        return Ok(EventSource::Share(membership));
                    }
                    return Ok(EventSource::Own(
                        Box::new(feed),
                        at,
                        if at < answer.revision() { permit } else { None },
                    ));
                }
                Err(status) if is_transient(&status) => tokio::time::sleep(REOPEN_PAUSE).await,
                Err(status) => return Err(status),
            }
        }
    }

    fn try_join(&self, at: i64) -> Option<Membership> {
        self.slot.group()?.join(at, self.options, &self.queue)
    }

    /// Reads its own watch until it has reached the shared one. `None` if the server cancelled it.
    async fn catch_up(
        &self,
        mut feed: Box<Feed>,
        mut at: i64,
        mut permit: Option<OwnedSemaphorePermit>,
        created_at: i64,
    ) -> Result<Option<EventSource>, Status> {
        let mut pause = ASK_PAUSE;
        loop {
            let response = tokio::select! {
                response = feed.next() => response,
                () = tokio::time::sleep(pause) => {
                    feed.ask_progress();
                    pause = (pause * 2).min(ASK_PAUSE_MAX);
                    continue;
                }
            };
            let response = match response {
                Ok(response) => response,
                Err(status) if is_transient(&status) => return Ok(Some(EventSource::Open(at))),
                Err(status) => return Err(status),
            };
            if response.canceled {
                // The watcher may have kept up, as before a restore. Like the servers, tell the clients that only notice
                // the end of a stream.
                let is_cut_off = response.compact_revision > created_at;
                self.queue.send(vec![plain(response, self.options.watch_id)]).await;
                if is_cut_off {
                    return Err(Status::unavailable(
                        "the history of the watched keys was compacted; read them again and start a new watch",
                    ));
                }
                return Ok(None);
            }

            // `at` passes a revision only after its events are in the client's queue. The next
            // source resumes after `at`, so no event is lost or repeated.
            let now = response.revision();
            if is_progress(&response) {
                permit = None;
                at = at.max(now);
            } else {
                let header = response.header;
                let encode = |event| Encoded::new(event, &self.shared.namespace);
                let events: Vec<Encoded> = response.events.into_iter().map(encode).collect();
                let last = events.last().map_or(at, Encoded::revision);
                let responses = self.options.responses(header, &events);
                if !responses.is_empty()
                    && let Err(unsent) = self.queue.try_send(responses)
                {
                    // The watch must not wait for the client: it shares a connection with others.
                    drop((feed, permit));
                    self.queue.send(unsent).await;
                    return Ok(Some(EventSource::Open(last)));
                }
                at = at.max(last);
                if at >= now {
                    drop(permit.take());
                }
            }

            // Join the group as soon as possible. If there is none and this watch has caught up,
            // its feed starts one.
            if let Some(membership) = self.try_join(at) {
                return Ok(Some(EventSource::Share(membership)));
            }
            if permit.is_none()
                && let Some(mut place) = self.slot.vacancy()
            {
                let group = place.insert(self.share(*feed, at));
                let joined = group.join(at, self.options, &self.queue);
                return Ok(Some(joined.map_or(EventSource::Open(at), EventSource::Share)));
            }
        }
    }
}
