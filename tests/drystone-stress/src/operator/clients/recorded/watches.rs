//! Watches that continue through their members' restarts. Each connection is recorded as a stream of its own.

use super::{Config, Keyspace, Recorder};
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::watch_create_request::FilterType;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_judge::{StreamEnd, StreamEvent, StreamMessage, WatchStream};
use drystone_types::MemberId;
use rand::RngExt as _;
use rand::rngs::SmallRng;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;

/// Pause before a lost watch is resumed.
const RESUME_PAUSE: Duration = Duration::from_millis(100);
/// Limit on opening a stream.
const OPEN_MAX: Duration = Duration::from_secs(10);
/// Time without a response after which a watch requests progress, and then reconnects.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// How many revisions back a watch of the past begins at most; some of them are compacted.
const REVISIONS_BACK_MAX: i64 = 2_500;
/// How many revisions ahead a watch of the future begins at most.
const REVISIONS_AHEAD_MAX: i64 = 300;

/// One watch over all its connections.
struct Watcher {
    recorder: Recorder,
    member: usize,
    /// Its start revision is the one after the last that was received completely.
    create: pb::WatchCreateRequest,
    /// Its number, if it must receive everything.
    follower: Option<u64>,
    /// The position of the current connection among the streams.
    stream: usize,
}

/// Starts the watches of every member: one of everything, one of all keys of the load, one of its first
/// key, and one that begins again and again at another revision after a pause.
pub(super) fn start(recorder: &Recorder, config: &Config, tasks: &mut JoinSet<()>) {
    let ((key, range_end), start_revision) =
        (config.keyspace.range(), config.keyspace.first_revision);
    let base = pb::WatchCreateRequest { prev_kv: true, start_revision, ..Default::default() };
    let prefix = pb::WatchCreateRequest { key, range_end, fragment: true, ..base.clone() };
    let filters = vec![FilterType::Nodelete.into()];
    let one = pb::WatchCreateRequest { key: config.keyspace.key(0), filters, ..base };
    let mut all = pb::WatchCreateRequest { prev_kv: false, fragment: false, ..prefix.clone() };
    if config.keyspace == Keyspace::WHOLE {
        (all.key, all.range_end) = ("\0".into(), "\0".into());
    }

    for member in recorder.clients.all() {
        let watcher = |create, follower| Watcher {
            recorder: recorder.clone(),
            member,
            create,
            follower,
            stream: 0,
        };
        for create in [&all, &prefix, &one] {
            tasks.spawn(watcher(create.clone(), Some(recorder.serial())).follow());
        }
        let random = config.random(tasks.len());
        tasks.spawn(watcher(all.clone(), None).begin_anywhere(random, config.watch_pause));
    }
}

impl Watcher {
    async fn follow(mut self) {
        loop {
            self.connect(i64::MAX).await;
            sleep(RESUME_PAUSE).await;
        }
    }

    /// Watches again and again: from some revision in the past or the future, to the newest one at
    /// the beginning.
    async fn begin_anywhere(mut self, mut random: SmallRng, pause: Duration) {
        let first = self.create.start_revision;
        loop {
            let newest = self.recorder.revision();
            self.create.start_revision = match random.random_range(0..4) {
                0 => newest + random.random_range(1..REVISIONS_AHEAD_MAX),
                _ => (newest - random.random_range(0..REVISIONS_BACK_MAX)).max(first),
            };
            self.create.prev_kv = random.random();
            self.connect(newest.max(self.create.start_revision)).await;
            sleep(pause).await;
        }
    }

    /// One connection, until it is lost, canceled or silent, or has received the `last` revision.
    async fn connect(&mut self, last: i64) -> Option<()> {
        self.open_stream();
        let (requests, queue) = mpsc::channel(2);
        let send = |it| requests.try_send(pb::WatchRequest { request_union: Some(it) }).ok();
        self.record(StreamMessage::Create(self.create.clone()));
        send(RequestUnion::CreateRequest(self.create.clone()))?;

        let transport = self.recorder.clients.patient(self.member, OPEN_MAX).transport();
        let mut client = WatchClient::new(transport).max_decoding_message_size(usize::MAX);
        let opened = timeout(OPEN_MAX, client.watch(ReceiverStream::new(queue))).await;
        let mut responses = opened.ok()?.ok()?.into_inner();
        while self.create.start_revision <= last {
            let mut received = timeout(SILENCE_MAX, responses.message()).await;
            if received.is_err() {
                self.record(StreamMessage::Progress);
                send(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}))?;
                received = timeout(SILENCE_MAX, responses.message()).await;
            }
            self.record_response(received.ok()?.ok()??)?;
        }
        Some(())
    }

    fn open_stream(&mut self) {
        let mut recording = self.recorder.recording();
        let member = MemberId(self.member as u64 + 1);
        self.stream = recording.streams.len();
        recording.streams.push(WatchStream { member, events: Vec::new(), end: StreamEnd::Cut });
        if let Some(follower) = self.follower {
            recording.followers.entry(follower).or_insert((0, self.stream));
        }
    }

    /// Returns `None` if the response ends the watch.
    fn record_response(&mut self, response: pb::WatchResponse) -> Option<()> {
        let last = response.events.last().and_then(|event| event.kv.as_ref());
        let after = last.filter(|_| !response.fragment).map(|last| last.mod_revision + 1);
        let next = &mut self.create.start_revision;
        *next = after.unwrap_or(response.compact_revision).max(*next);

        let (events, is_open) = (response.events.len(), !response.canceled);
        self.record(StreamMessage::Response {
            response,
            applied_revision: None,
            compacted_revision: None,
        });
        let mut recording = self.recorder.recording();
        *recording.counts.entry("events received".to_owned()).or_default() += events;
        recording.followers.extend(self.follower.zip(after.map(|next| (next, self.stream))));
        is_open.then_some(())
    }

    fn record(&self, what: StreamMessage) {
        let event = StreamEvent { at: self.recorder.now(), what };
        self.recorder.recording().streams[self.stream].events.push(event);
    }
}
