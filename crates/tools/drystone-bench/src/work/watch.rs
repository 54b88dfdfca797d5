//! Watchers that receive events while keys are written.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use tonic::Status;

use super::{Env, Outcome};
use crate::Error;
use crate::args::{Scope, WatchArgs};
use crate::load::{Budget, Recorder, drive};
use crate::report::Load;
use crate::scan::{Revision, Watch};
use crate::wire::{Call, Watching, watch_canceled};

/// How long to wait for missing events when none arrives any more.
const SILENCE_MAX: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(5);

/// State shared by the streams.
#[derive(Debug)]
struct Shared {
    recorder: Arc<Recorder>,
    /// The origin of the time stamps.
    epoch: Instant,
    created: AtomicU64,
    /// When the last event arrived, in nanoseconds since the epoch.
    last: AtomicU64,
    broken: AtomicBool,
}

pub(crate) async fn watch(
    env: &Arc<Env>,
    args: WatchArgs,
    recorder: Arc<Recorder>,
) -> Result<Outcome, Error> {
    let shared = Arc::new(Shared {
        recorder: recorder.clone(),
        epoch: Instant::now(),
        created: AtomicU64::new(0),
        last: AtomicU64::new(0),
        broken: AtomicBool::new(false),
    });
    let streams = open(env, args, &shared).await?;

    let begun = Instant::now();
    let puts = Arc::new(Recorder::new());
    let expected = write(env, args, &shared, &puts).await;
    let written = begun.elapsed();
    let received = || shared.recorder.done.load(Ordering::Relaxed);
    let mut before = (received(), Instant::now());
    while received() < expected && !shared.broken.load(Ordering::Relaxed) {
        tokio::time::sleep(POLL).await;
        if received() > before.0 {
            before = (received(), Instant::now());
        } else if before.1.elapsed() > SILENCE_MAX {
            break;
        }
    }
    streams.iter().for_each(tokio::task::JoinHandle::abort);

    let last = shared.epoch + Duration::from_nanos(shared.last.load(Ordering::Relaxed));
    let mut outcome = Outcome::new(recorder.clone(), begun);
    outcome.load = Load::new(&recorder, last.saturating_duration_since(begun));
    outcome.puts = Some(Load::new(&puts, written));
    outcome.events_missing = Some(expected.saturating_sub(received()));
    Ok(outcome)
}

/// Opens all streams and waits until all watchers are created.
async fn open(
    env: &Arc<Env>,
    args: WatchArgs,
    shared: &Arc<Shared>,
) -> Result<Vec<tokio::task::JoinHandle<()>>, Error> {
    let mut streams = Vec::new();
    let number = args.streams.min(args.watchers);
    for stream in 0..number {
        let watchers = (stream..args.watchers).step_by(number as usize);
        let creates = watchers.map(|watcher| create(env, args.scope, watcher));
        let wire = env.wire(stream as usize);
        let responses = wire.watch(creates).await.map_err(Error::step("watching"))?;
        let shared = shared.clone();
        streams.push(tokio::spawn(async move {
            if let Err(status) = listen(&shared, stream as usize, responses).await {
                shared.recorder.error(&status);
                shared.broken.store(true, Ordering::Relaxed);
            }
        }));
    }
    let begun = Instant::now();
    while shared.created.load(Ordering::Relaxed) < u64::from(args.watchers) {
        let late = begun.elapsed() > env.common.request_timeout;
        if let Some(cause) = shared.recorder.errors().into_keys().next() {
            return Err(Error::step("watching")(Status::unknown(cause)));
        }
        if late {
            let status = Status::deadline_exceeded("not all watchers were created");
            return Err(Error::step("watching")(status));
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(streams)
}

fn create(env: &Env, scope: Scope, watcher: u32) -> pb::WatchRequest {
    let (key, range_end) = match scope {
        Scope::Prefix => env.keys.under_prefix(),
        Scope::Key => (env.keys.key(u64::from(watcher) % env.keys.number()), Default::default()),
    };
    let create = pb::WatchCreateRequest { key, range_end, ..Default::default() };
    pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
}

/// Records the latency of every event of a stream.
async fn listen(shared: &Shared, stream: usize, mut responses: Watching) -> Result<(), Status> {
    while let Some(response) = responses.next::<Watch>().await? {
        if response.canceled {
            return Err(watch_canceled(&response.cancel_reason));
        }
        if response.created {
            shared.created.fetch_add(1, Ordering::Relaxed);
        }
        if response.stamps.is_empty() {
            continue;
        }
        let now = nanos(shared.epoch);
        for stamp in response.stamps {
            shared.recorder.time(stream, Duration::from_nanos(now.saturating_sub(stamp)));
        }
        shared.last.fetch_max(now, Ordering::Relaxed);
    }
    Err(Status::unavailable("the server closed a watch stream"))
}

fn nanos(epoch: Instant) -> u64 {
    u64::try_from(epoch.elapsed().as_nanos()).unwrap_or(u64::MAX)
}

/// Writes, and returns the expected number of events.
async fn write(env: &Arc<Env>, args: WatchArgs, shared: &Arc<Shared>, puts: &Arc<Recorder>) -> u64 {
    let budget = Arc::new(Budget::new(env.common.total(), &env.common));
    let expected = Arc::new(AtomicU64::new(0));
    let env = env.clone();
    let shared = shared.clone();
    let counted = expected.clone();
    drive(env.clients(), &budget, puts, env.common.errors_max, move |worker, turn| {
        let place = watched_place(&env, args, turn.request);
        let listeners = listeners(&env, args, place);
        let value = env.keys.stamped_value(turn.request, nanos(shared.epoch));
        let request = pb::PutRequest { key: env.keys.key(place), value, ..Default::default() };
        async move {
            env.wire(worker).call::<Revision>(Call::Put, &request).await?;
            env.written.insert(place);
            counted.fetch_add(listeners, Ordering::Relaxed);
            Ok(())
        }
    })
    .await;
    expected.load(Ordering::Relaxed)
}

/// The key to write: one that is watched.
fn watched_place(env: &Env, args: WatchArgs, request: u64) -> u64 {
    let place = env.keys.pick(request);
    match args.scope {
        Scope::Prefix => place,
        Scope::Key => place % u64::from(args.watchers).min(env.keys.number()),
    }
}

/// The number of watchers of a key.
fn listeners(env: &Env, args: WatchArgs, place: u64) -> u64 {
    let watchers = u64::from(args.watchers);
    let keys = env.keys.number();
    match args.scope {
        Scope::Prefix => watchers,
        Scope::Key => watchers / keys + u64::from(place < watchers % keys),
    }
}
