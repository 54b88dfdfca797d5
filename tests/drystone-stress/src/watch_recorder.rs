//! Watches that go on through their members' restarts. Each connection is recorded as a stream of
//! its own.

use crate::load::{Config, Keyspace};
use crate::recorder::Recorder;
use crate::state::RunState;
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::watch_create_request::FilterType;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_judge::{StreamEnd, StreamEvent, StreamMessage, WatchStream};
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;

/// Pause before a lost watch is resumed.
const RESUME_PAUSE: Duration = Duration::from_millis(100);
/// Limit on opening a stream.
const OPEN_MAX: Duration = Duration::from_secs(10);
/// Time without a response after which a watch requests progress, and then reconnects.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// How long a watch may take to send what happened before the load ended.
const CATCH_UP_MAX: Duration = Duration::from_secs(60);
/// How many revisions back a watch of the past begins at most; some of them are compacted.
const REVISIONS_BACK_MAX: i64 = 2_500;
/// How many revisions ahead a watch of the future begins at most.
const REVISIONS_AHEAD_MAX: i64 = 300;

/// The revision of each key's last change, once the load has ended.
pub(crate) type LastRevisions = Option<Vec<i64>>;

/// One watch over all its connections.
struct WatchRecorder {
    recorder: Arc<Recorder>,
    last_revisions: watch::Receiver<LastRevisions>,
    member: usize,
    /// The key among those of the load that it watches; `None` for many.
    key: Option<usize>,
    /// The request; each connection sets its start revision.
    create: pb::WatchCreateRequest,
    /// The revision after the last one that was received completely.
    next: i64,
    streams: Vec<WatchStream>,
}

/// Starts the watches of every member: one of everything, one of all keys of the load, one of one
/// key, and one that begins again and again at another revision after a pause.
pub(crate) fn start(
    recorder: &Arc<Recorder>,
    last_revisions: &watch::Receiver<LastRevisions>,
    config: &Config,
) -> JoinSet<Vec<WatchStream>> {
    let mut tasks = JoinSet::new();
    let Config { seed, keyspace, keys, watch_pause: pause, .. } = *config;
    let (key, range_end) = keyspace.range();
    let mut everything = pb::WatchCreateRequest { key, range_end, ..Default::default() };
    let prefix = pb::WatchCreateRequest { prev_kv: true, fragment: true, ..everything.clone() };
    if keyspace == Keyspace::Whole {
        (everything.key, everything.range_end) = ("\0".into(), "\0".into());
    }

    for member in 0..recorder.state.endpoints.len() {
        let number = u16::try_from(member).unwrap_or(0) % keys;
        let one = pb::WatchCreateRequest {
            key: keyspace.key(number),
            prev_kv: true,
            filters: vec![FilterType::Nodelete.into()],
            ..Default::default()
        };
        let watch = |create: &pb::WatchCreateRequest, key| WatchRecorder {
            recorder: recorder.clone(),
            last_revisions: last_revisions.clone(),
            member,
            key,
            create: create.clone(),
            next: keyspace.first_revision(),
            streams: Vec::new(),
        };
        tasks.spawn(watch(&everything, None).follow());
        tasks.spawn(watch(&prefix, None).follow());
        tasks.spawn(watch(&one, Some(usize::from(number))).follow());
        let random = SmallRng::seed_from_u64(seed ^ 0x57a7 ^ member as u64);
        tasks.spawn(watch(&everything, None).begin_anywhere(random, pause));
    }
    tasks
}

impl WatchRecorder {
    fn state(&self) -> &RunState {
        &self.recorder.state
    }

    /// The last revision that it must receive, once that is known.
    fn last(&self) -> Option<i64> {
        let revisions = self.last_revisions.borrow();
        let revisions = revisions.as_ref()?;
        match self.key {
            Some(key) => revisions.get(key).copied(),
            None => revisions.last().copied(),
        }
    }

    /// Watches until everything was received that happened before the load ended.
    async fn follow(mut self) -> Vec<WatchStream> {
        let mut deadline = None;
        loop {
            if self.last().is_some_and(|last| self.next > last) {
                break;
            }
            self.connect(&mut deadline, None).await;
            if deadline.is_some_and(|deadline| Instant::now() > deadline) {
                break;
            }
            tokio::time::sleep(RESUME_PAUSE).await;
        }
        // If something is still missing, the checker finds it.
        if let Some(stream) = self.streams.last_mut() {
            stream.end = StreamEnd::Drained;
        }
        self.streams
    }

    /// Watches again and again: from some revision in the past or the future, to the newest one at
    /// the beginning.
    async fn begin_anywhere(mut self, mut random: SmallRng, pause: Duration) -> Vec<WatchStream> {
        let first = self.next;
        while !self.state().is_stopped() {
            let newest = self.state().revision();
            self.next = match random.random_range(0..4) {
                0 => newest + random.random_range(1..REVISIONS_AHEAD_MAX),
                _ => (newest - random.random_range(0..REVISIONS_BACK_MAX)).max(first),
            };
            self.create.prev_kv = random.random_ratio(1, 2);
            let enough = newest.max(self.next);
            self.connect(&mut None, Some(enough)).await;
            // Ends early when the load is stopped.
            let _ = tokio::time::timeout(pause, self.state().stopped()).await;
        }
        self.streams
    }

    /// One connection, until it is lost or silent, or the last revision or `enough` is reached.
    async fn connect(&mut self, deadline: &mut Option<Instant>, enough: Option<i64>) {
        let create = pb::WatchCreateRequest { start_revision: self.next, ..self.create.clone() };
        let asked = StreamEvent {
            at: self.state().epoch.elapsed(),
            what: StreamMessage::Create(create.clone()),
        };
        let member = self.recorder.member(self.member);
        self.streams.push(WatchStream { member, events: vec![asked], end: StreamEnd::Cut });
        let (requests, queue) = mpsc::channel(2);
        let request = |union| pb::WatchRequest { request_union: Some(union) };
        // The queue has room for the first one.
        let _ = requests.try_send(request(RequestUnion::CreateRequest(create)));
        let transport = self.state().client(Some(self.member)).transport();
        let mut client = WatchClient::new(transport).max_decoding_message_size(usize::MAX);
        let opened = client.watch(ReceiverStream::new(queue));
        let Ok(Ok(opened)) = tokio::time::timeout(OPEN_MAX, opened).await else { return };
        let mut responses = opened.into_inner();
        let mut silent = false;
        loop {
            let last = self.last();
            if last.is_some() && deadline.is_none() {
                *deadline = Some(Instant::now() + CATCH_UP_MAX);
            }
            let stopped = enough.is_some() && self.state().is_stopped();
            let reached = last.or(enough).is_some_and(|last| self.next > last);
            if reached || stopped || deadline.is_some_and(|until| Instant::now() > until) {
                return;
            }
            let mut last_revisions = self.last_revisions.clone();
            let known = last.is_some();
            let received = tokio::select! {
                received = tokio::time::timeout(SILENCE_MAX, responses.message()) => received,
                _ = last_revisions.wait_for(Option::is_some), if !known => continue,
            };
            match received {
                Ok(Ok(Some(response))) => {
                    silent = false;
                    if !self.record_response(response) {
                        return;
                    }
                }
                Ok(_) => return,
                Err(_) if silent => return,
                Err(_) => {
                    silent = true;
                    self.record(StreamMessage::Progress);
                    let progress = pb::WatchProgressRequest {};
                    let _ = requests.try_send(request(RequestUnion::ProgressRequest(progress)));
                }
            }
        }
    }

    /// Records a response; false if it ends the watch.
    fn record_response(&mut self, response: pb::WatchResponse) -> bool {
        let last = response.events.last().and_then(|event| event.kv.as_ref());
        if let Some(last) = last.filter(|_| !response.fragment) {
            self.next = self.next.max(last.mod_revision + 1);
        }
        let canceled = response.canceled;
        if canceled {
            self.next = self.next.max(response.compact_revision);
        }
        self.record(StreamMessage::Response {
            response,
            applied_revision: None,
            compacted_revision: None,
        });
        !canceled
    }

    fn record(&mut self, what: StreamMessage) {
        let at = self.state().epoch.elapsed();
        if let Some(stream) = self.streams.last_mut() {
            stream.events.push(StreamEvent { at, what });
        }
    }
}
