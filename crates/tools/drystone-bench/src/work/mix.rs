//! Guarded updates, reads and pages while ranges are watched.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use tokio::task::JoinSet;
use tonic::Status;

use super::kv::{guarded, note};
use super::{Env, Outcome};
use crate::Error;
use crate::args::MixArgs;
use crate::load::{Budget, Recorder, Turn, drive};
use crate::scan::{Txn, Watch};
use crate::wire::Call;

const PAGE_KEYS: i64 = 500;
/// How long to wait for the last events.
const EVENTS_MAX: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(5);

struct Mix {
    env: Arc<Env>,
    args: MixArgs,
    recorder: Arc<Recorder>,
    /// The last known revision of each key.
    known: Vec<AtomicI64>,
    conflicts: AtomicU64,
    updates: AtomicU64,
    events: AtomicU64,
}

pub(crate) async fn mix(
    env: &Arc<Env>,
    args: MixArgs,
    recorder: Arc<Recorder>,
) -> Result<Outcome, Error> {
    let mix = Arc::new(Mix {
        env: env.clone(),
        args,
        recorder: recorder.clone(),
        known: (0..env.keys.number()).map(|_| AtomicI64::new(0)).collect(),
        conflicts: AtomicU64::new(0),
        updates: AtomicU64::new(0),
        events: AtomicU64::new(0),
    });
    let watchers = mix.watch().await.map_err(Error::step("watching"))?;
    let begun = Instant::now();
    let budget = Arc::new(Budget::new(env.common.total(), &env.common));
    let shared = mix.clone();
    let request =
        move |worker: usize, turn: Turn| async move { shared.request(worker, turn.request).await };
    drive(env.clients(), &budget, &recorder, env.common.errors_max, request).await;
    let mut outcome = Outcome::new(recorder, begun);
    outcome.conflicts = Some(mix.conflicts.load(Ordering::Relaxed));
    if !watchers.is_empty() {
        let ended = Instant::now();
        let updates = mix.updates.load(Ordering::Relaxed);
        let missing = || updates.saturating_sub(mix.events.load(Ordering::Relaxed));
        while missing() > 0 && ended.elapsed() < EVENTS_MAX {
            tokio::time::sleep(POLL).await;
        }
        outcome.events_missing = Some(missing());
    }
    Ok(outcome)
}

impl Mix {
    /// Watches each key once, and counts the events until the result is dropped.
    async fn watch(self: &Arc<Self>) -> Result<JoinSet<()>, Status> {
        let keys = &self.env.keys;
        let mut watchers = JoinSet::new();
        let parts = u64::from(self.args.watchers).min(keys.number());
        let start =
            |part| if part < parts { keys.key(keys.number() / parts * part) } else { keys.all().1 };
        for (number, part) in (0..parts).enumerate() {
            let key = start(part);
            let range_end = start(part + 1);
            let create =
                pb::WatchCreateRequest { key, range_end, prev_kv: true, ..Default::default() };
            let request_union = Some(RequestUnion::CreateRequest(create));
            let opened = async {
                let mut stream =
                    self.env.wire(number).watch([pb::WatchRequest { request_union }]).await?;
                stream.next::<Watch>().await.map(|_created| stream)
            };
            let opened = tokio::time::timeout(self.env.common.request_timeout, opened).await;
            let mut stream =
                opened.map_err(|_| Status::deadline_exceeded("timed out creating a watcher"))??;
            let mix = self.clone();
            watchers.spawn(async move {
                while let Ok(Some(response)) = stream.next::<Watch>().await {
                    mix.events.fetch_add(response.stamps.len() as u64, Ordering::Relaxed);
                }
            });
        }
        Ok(watchers)
    }

    async fn request(&self, worker: usize, request: u64) -> Result<(), Status> {
        let Env { keys, common, .. } = &*self.env;
        let mut place = keys.pick(request);
        if self.args.skewed && !request.is_multiple_of(10) {
            place -= place % 100;
        }
        let [updates, reads, pages] =
            [self.args.updates, self.args.reads, self.args.pages].map(u64::from);
        let kind = crate::keys::mix(!request) % (updates + reads + pages).max(1);
        if kind < updates {
            return self.update(worker, request, place).await;
        }
        let key = keys.key(place);
        let serializable = common.serializable;
        let mut read = pb::RangeRequest { key, serializable, ..Default::default() };
        if kind < updates + pages {
            (read.range_end, read.limit) = (keys.all().1, PAGE_KEYS);
        }
        note(&self.recorder, self.env.wire(worker).call(Call::Range, &read).await?)
    }

    async fn update(&self, worker: usize, request: u64, place: u64) -> Result<(), Status> {
        let known = &self.known[usize::try_from(place).unwrap_or(0)];
        for _ in 0..2 {
            let update = guarded(&self.env, place, request, known.load(Ordering::Relaxed));
            let txn: Txn = self.env.wire(worker).call(Call::Txn, &update).await?;
            known.fetch_max(if txn.succeeded { txn.revision } else { txn.seen }, Ordering::Relaxed);
            if txn.succeeded {
                self.env.written.insert(place);
                self.updates.fetch_add(1, Ordering::Relaxed);
                break;
            }
            self.conflicts.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }
}
