//! Keeps long requests, and long streams of requests, from delaying other clients.
//!
//! The runtime runs all connections that have work in a row, and looks at the sockets only after dozens of them. So a
//! ping or a renewal would wait for every connection of a client that floods the member. Instead, a request's body
//! waits for a turn after each few milliseconds of work, and what cannot be interrupted runs on other threads.
//!
//! A call is not polled while its client does not read. So tasks of their own wait in the queues: a call that got a
//! permit and was never polled again would stop everyone else.

use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_limits::connection::ConnectionInfo;
use drystone_limits::fair::{ClientId, FairQueue};
use drystone_limits::pool::Pool;
use http::Request;
use http_body::{Body as HttpBody, Frame, SizeHint};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::task::JoinSet;
use tonic::Status;
use tonic::body::Body;

/// What a body passes on in one turn.
const TURN_BYTES: usize = 32 << 10;
/// The first turn needs no waiting, so most requests never queue. It is short, because a client can start hundreds of
/// streams at once.
const FIRST_TURN_BYTES: usize = 2 << 10;
/// What a watch request counts as beside its length. Each has its own check, command and response.
const WATCH_REQUEST_BYTES: usize = 256;
/// The same for a renewal. They are handled in batches, which should stay large.
const RENEWAL_BYTES: usize = 32;
/// Values up to this length have their own threads, because converting the longest takes half a second.
const SHORT_CONVERSION_BYTES_MAX: usize = 64 << 10;

/// Each kind of work has its own queue, so that no flood of watch requests is ahead of a renewal.
#[derive(Debug)]
pub(crate) struct Turns {
    pub(crate) watch_requests: TurnQueue,
    pub(crate) renewals: TurnQueue,
    /// For finding the end of a JSON value.
    pub(crate) json: TurnQueue,
    short_conversions: Pool,
    long_conversions: Pool,
}

impl Turns {
    pub(crate) fn new() -> Self {
        let workers = drystone_go::process::processors();
        let queue = |frames| TurnQueue { queue: FairQueue::new(workers), frames };
        Self {
            watch_requests: queue(Frames::Messages { extra_bytes: WATCH_REQUEST_BYTES }),
            renewals: queue(Frames::Messages { extra_bytes: RENEWAL_BYTES }),
            json: queue(Frames::Text),
            short_conversions: Pool::new(1..=8),
            long_conversions: Pool::new(1..=8),
        }
    }

    /// Runs the conversion of so many bytes on another thread, when it is the client's turn.
    pub(crate) async fn convert<T: Send + 'static>(
        self: Arc<Self>,
        client: ClientId,
        bytes: usize,
        conversion: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, EtcdError> {
        let mut task = JoinSet::new();
        task.spawn(async move {
            let is_short = bytes <= SHORT_CONVERSION_BYTES_MAX;
            let pool = if is_short { &self.short_conversions } else { &self.long_conversions };
            pool.run(client, bytes, conversion).await
        });
        task.join_next().await.and_then(Result::ok).unwrap_or(Err(EtcdError::Stopped))
    }
}

/// Whose turns a request takes.
pub(crate) fn client_of(request: &Request<Body>) -> ClientId {
    request.extensions().get::<ConnectionInfo>().map(|info| info.client).unwrap_or_default()
}

/// Where bodies wait for their next turn.
#[derive(Clone, Debug)]
pub(crate) struct TurnQueue {
    queue: Arc<FairQueue>,
    frames: Frames,
}

/// What the frames of a body are.
#[derive(Clone, Copy, Debug)]
enum Frames {
    /// Each is one request, which counts as so many bytes beside its length.
    Messages { extra_bytes: usize },
    /// They can be split anywhere. One WebSocket message may hold megabytes of requests.
    Text,
}

impl TurnQueue {
    /// Makes a request's body take turns.
    pub(crate) fn limit(&self, request: Request<Body>) -> Request<Body> {
        let client = client_of(&request);
        request.map(|body| {
            let turns = self.clone();
            let used_bytes = TURN_BYTES - FIRST_TURN_BYTES;
            let rest = Bytes::new();
            Body::new(TakingTurns { body, rest, turns, client, used_bytes, next_turn: None })
        })
    }
}

struct TakingTurns {
    body: Body,
    /// The part of a frame of text that did not fit into its turn.
    rest: Bytes,
    turns: TurnQueue,
    client: ClientId,
    /// Of the current turn.
    used_bytes: usize,
    /// One task, which ends when the next turn begins. Dropping it leaves the queue.
    next_turn: Option<JoinSet<()>>,
}

impl TakingTurns {
    /// Asks as soon as a turn is used up, so that a quiet stream has its next turn before its next request.
    fn ask_for_next_turn(&mut self) {
        let queue = self.turns.queue.clone();
        let client = self.client;
        let cost = std::mem::take(&mut self.used_bytes);
        self.next_turn.insert(JoinSet::new()).spawn(async move {
            let _permit = queue.acquire(client, 1, cost).await;
            // The worker first runs its other tasks, and looks at the sockets.
            tokio::task::yield_now().await;
        });
    }
}

impl HttpBody for TakingTurns {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if let Some(next_turn) = &mut self.next_turn {
            // The task fails only when the runtime shuts down.
            let _ = ready!(next_turn.poll_join_next(context));
            self.next_turn = None;
        }

        let mut data = std::mem::take(&mut self.rest);
        if data.is_empty() {
            match ready!(Pin::new(&mut self.body).poll_frame(context)?).map(Frame::into_data) {
                Some(Ok(received)) => data = received,
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                None => return Poll::Ready(None),
            }
        }

        match self.turns.frames {
            Frames::Messages { extra_bytes } => self.used_bytes += extra_bytes,
            Frames::Text if data.len() > TURN_BYTES => self.rest = data.split_off(TURN_BYTES),
            Frames::Text => {}
        }
        self.used_bytes += data.len();
        if self.used_bytes >= TURN_BYTES && !self.is_end_stream() {
            self.ask_for_next_turn();
        }
        Poll::Ready(Some(Ok(Frame::data(data))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint() + SizeHint::with_exact(self.rest.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{FutureExt as _, stream};
    use http_body_util::{BodyExt as _, Full, StreamBody};
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;
    use tokio::time::timeout;

    const REQUESTS_PER_TURN: usize = TURN_BYTES / WATCH_REQUEST_BYTES;
    const PATIENCE: Duration = Duration::from_secs(60);

    fn one_at_a_time() -> TurnQueue {
        let frames = Frames::Messages { extra_bytes: WATCH_REQUEST_BYTES };
        TurnQueue { queue: FairQueue::new(1), frames }
    }

    /// A stream whose next request has always arrived.
    fn flood(turns: &TurnQueue, client: &str) -> TakingTurns {
        let requests = stream::repeat_with(|| Ok::<_, Status>(Frame::data(Bytes::new())));
        TakingTurns {
            body: Body::new(StreamBody::new(requests)),
            rest: Bytes::new(),
            turns: turns.clone(),
            client: ClientId::named(client),
            used_bytes: 0,
            next_turn: None,
        }
    }

    async fn take(body: &mut TakingTurns, requests: usize) {
        for _ in 0..requests {
            timeout(PATIENCE, body.frame()).await.unwrap().unwrap().unwrap();
        }
    }

    #[tokio::test]
    async fn another_client_does_not_wait_for_all_streams_of_a_flood() {
        const STREAMS: usize = 200;
        let turns = one_at_a_time();
        let handled = Arc::new(AtomicUsize::new(0));
        for _ in 0..STREAMS {
            let mut body = flood(&turns, "flooding");
            let handled = handled.clone();
            tokio::spawn(async move {
                while body.frame().await.is_some() {
                    handled.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        while turns.queue.load().1 < STREAMS / 2 {
            tokio::task::yield_now().await;
        }
        // All first turns are over once this has waited in the queue.
        let mut other = flood(&turns, "other");
        take(&mut other, 2 * REQUESTS_PER_TURN).await;

        handled.store(0, Ordering::Relaxed);
        take(&mut other, 10 * REQUESTS_PER_TURN).await;
        let turns_of_flood = handled.load(Ordering::Relaxed) / REQUESTS_PER_TURN;
        assert!((1..STREAMS / 2).contains(&turns_of_flood), "{turns_of_flood}");
    }

    #[tokio::test]
    async fn a_stream_that_is_not_polled_keeps_no_turn_and_finds_its_next_one_ready() {
        let turns = one_at_a_time();
        let mut unread = flood(&turns, "unread");
        take(&mut unread, REQUESTS_PER_TURN).await;
        assert!(unread.frame().now_or_never().is_none());

        take(&mut flood(&turns, "other"), 3 * REQUESTS_PER_TURN).await;
        assert!(unread.frame().now_or_never().is_some());
    }

    #[tokio::test]
    async fn a_new_stream_passes_only_a_few_requests_without_waiting() {
        let turns = one_at_a_time();
        let mut body = turns.limit(Request::new(flood(&turns, "new").body)).into_body();
        let passed = std::iter::from_fn(|| body.frame().now_or_never()).count();
        assert_eq!(passed, FIRST_TURN_BYTES / WATCH_REQUEST_BYTES);
    }

    #[tokio::test]
    async fn a_long_frame_of_text_takes_several_turns() {
        let text = Bytes::from_iter((0..=u8::MAX).cycle().take(3 * TURN_BYTES + 1));
        let request = Request::new(Body::new(Full::new(text.clone())));
        let mut body = Turns::new().json.limit(request).into_body();

        let first = body.frame().await.unwrap().unwrap().into_data().unwrap();
        assert_eq!(first, text[..TURN_BYTES]);
        assert_eq!(body.size_hint().exact(), Some(2 * TURN_BYTES as u64 + 1));
        assert!(body.frame().now_or_never().is_none());
        assert_eq!(body.collect().await.unwrap().to_bytes(), text[TURN_BYTES..]);
    }

    #[tokio::test]
    async fn a_short_conversion_does_not_wait_for_long_ones() {
        let turns = Arc::new(Turns::new());
        let client = ClientId::default();
        let mut blockers = Vec::new();
        for _ in 0..20 {
            let (blocker, blocked) = std::sync::mpsc::channel::<()>();
            tokio::spawn(turns.clone().convert(client, 1 << 20, move || blocked.recv()));
            blockers.push(blocker);
        }
        while turns.long_conversions.load().1 == 0 {
            tokio::task::yield_now().await;
        }

        let short = turns.convert(client, SHORT_CONVERSION_BYTES_MAX, || "converted");
        assert_eq!(timeout(PATIENCE, short).await.unwrap().unwrap(), "converted");
    }

    #[tokio::test]
    async fn a_conversion_that_is_not_polled_keeps_no_thread() {
        let turns = Arc::new(Turns::new());
        let convert =
            || turns.clone().convert(ClientId::default(), 1, || std::thread::current().id());
        let mut unread = Vec::from_iter((0..20).map(|_| convert().boxed()));
        assert!(unread.iter_mut().all(|conversion| conversion.now_or_never().is_none()));

        let thread = timeout(PATIENCE, convert()).await.unwrap().unwrap();
        assert_ne!(thread, std::thread::current().id());
    }
}
