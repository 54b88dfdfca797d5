//! The watches of kube-apiservers, and the checks of their events.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::mvccpb::{Event, KeyValue};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::resource::Resource;
use super::trailer::Trailer;
use crate::args::PodsArgs;
use crate::keys::under;
use crate::load::Recorder;
use crate::scan::Decoded;
use crate::wire::{Messages, Requests, Watching, Wire, watch_canceled};
use crate::work::Env;

/// A watcher is behind if it lacks an event so long after the write was acknowledged.
const LAG_MAX: Duration = Duration::from_secs(1);
/// kube-apiserver asks for progress so often while reads wait for its cache.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
/// How long to wait for missing events when none arrives any more.
const SILENCE_MAX: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(5);

/// All watches. They end when this is dropped.
pub(super) struct Watchers {
    resources: [Arc<Resource>; 2],
    /// Those of each resource.
    watchers: [Vec<Arc<Watcher>>; 2],
    events: Arc<Recorder>,
    no_prev_kv: bool,
    tasks: JoinSet<()>,
}

/// What all watchers have seen.
pub(super) struct Watched {
    /// The times from writes to their events. Wrong events and ended watches are its errors.
    pub(super) events: Arc<Recorder>,
    pub(super) missing: u64,
    pub(super) behind: u64,
}

#[derive(Debug, Default)]
struct Watcher {
    /// The length of the prefix that the checksums of values leave out.
    prefix_len: usize,
    no_prev_kv: bool,
    /// The highest revision that a compaction was requested for.
    compacted: Arc<AtomicI64>,
    /// That of the last event.
    revision: AtomicI64,
    received: AtomicU64,
    was_behind: AtomicBool,
    has_ended: AtomicBool,
}

impl Watchers {
    /// Each API server watches the resources and a prefix without writes, each on its own connection.
    pub(super) async fn open(
        env: &Env,
        args: &PodsArgs,
        resources: [&Arc<Resource>; 2],
        compacted: &Arc<AtomicI64>,
    ) -> Result<Watchers, Status> {
        let mut all = Watchers {
            resources: resources.map(Arc::clone),
            watchers: Default::default(),
            events: Arc::new(Recorder::new()),
            no_prev_kv: args.no_prev_kv,
            tasks: JoinSet::new(),
        };
        let quiet = format!("{}secrets/", env.common.prefix);
        for server in 0..usize::from(args.watchers) {
            for (kind, resource) in resources.iter().enumerate() {
                let watcher = all.add(env, server, &resource.prefix, compacted).await?;
                watcher
                    .revision
                    .store(resource.acknowledged.load(Ordering::Relaxed), Ordering::Relaxed);
                all.watchers[kind].push(watcher);
            }
            all.add(env, server, quiet.as_bytes(), compacted).await?;
        }
        Ok(all)
    }

    async fn add(
        &mut self,
        env: &Env,
        server: usize,
        prefix: &[u8],
        compacted: &Arc<AtomicI64>,
    ) -> Result<Arc<Watcher>, Status> {
        let wire = env.wire(server).another();
        let created = create(&wire, prefix, !self.no_prev_kv);
        let created = timeout(env.common.request_timeout, created).await;
        let created =
            created.map_err(|_| Status::deadline_exceeded("timed out creating a watcher"))?;
        let (requests, responses) = created?.split();
        let watcher = Arc::new(Watcher {
            prefix_len: env.common.prefix.len(),
            no_prev_kv: self.no_prev_kv,
            compacted: compacted.clone(),
            ..Watcher::default()
        });
        let shared = watcher.clone();
        let events = self.events.clone();
        self.tasks.spawn(ask_for_progress(requests));
        self.tasks.spawn(async move {
            let Err(status) = shared.listen(responses, server, &events).await;
            events.error(&status);
            shared.has_ended.store(true, Ordering::Relaxed);
        });
        Ok(watcher)
    }

    /// Notes which watchers fall behind.
    pub(super) async fn observe(&self) -> Infallible {
        loop {
            let due = self.resources.each_ref().map(|it| it.acknowledged.load(Ordering::Relaxed));
            sleep(LAG_MAX).await;
            for (watchers, due) in self.watchers.iter().zip(due) {
                for watcher in watchers {
                    if watcher.revision.load(Ordering::Relaxed) < due {
                        watcher.was_behind.store(true, Ordering::Relaxed);
                    }
                }
            }
        }
    }

    /// Waits for the events of so many writes of each resource.
    pub(super) async fn finish(self, writes: [u64; 2]) -> Watched {
        let ended = Instant::now();
        let mut watched = Watched { events: self.events.clone(), missing: 0, behind: 0 };
        for (watchers, writes) in self.watchers.iter().zip(writes) {
            for watcher in watchers {
                let missing = watcher.wait_for(writes, ended).await;
                watched.missing += missing;
                if missing > 0 || watcher.was_behind.load(Ordering::Relaxed) {
                    watched.behind += 1;
                }
            }
        }
        watched
    }
}

async fn create(wire: &Wire, prefix: &[u8], prev_kv: bool) -> Result<Watching, Status> {
    let (key, range_end) = under(prefix);
    let create = pb::WatchCreateRequest {
        key,
        range_end,
        prev_kv,
        progress_notify: true,
        ..Default::default()
    };
    let request_union = Some(RequestUnion::CreateRequest(create));
    let mut stream = wire.watch([pb::WatchRequest { request_union }]).await?;
    match stream.next::<Decoded<pb::WatchResponse>>().await? {
        Some(Decoded(response)) if response.created && !response.canceled => Ok(stream),
        Some(Decoded(response)) => Err(watch_canceled(&response.cancel_reason)),
        None => Err(Status::unavailable("the server closed a watch stream")),
    }
}

async fn ask_for_progress(mut requests: Requests) {
    let request_union = Some(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}));
    let request = pb::WatchRequest { request_union };
    sleep(PROGRESS_INTERVAL).await;
    // The listener reports a broken stream.
    while requests.send(&request).is_ok() {
        sleep(PROGRESS_INTERVAL).await;
    }
}

impl Watcher {
    async fn listen(
        &self,
        mut responses: Messages,
        server: usize,
        events: &Recorder,
    ) -> Result<Infallible, Status> {
        while let Some(response) = responses.next_whole::<pb::WatchResponse>().await? {
            if response.compact_revision != 0 {
                return Err(Status::aborted(
                    "a watcher fell behind, and the revision it needed was compacted",
                ));
            }
            if response.canceled {
                return Err(watch_canceled(&response.cancel_reason));
            }
            for event in &response.events {
                match self.check(event) {
                    Ok(trailer) => events.time(server, trailer.age()),
                    Err(fault) => events.error(&Status::data_loss(fault)),
                }
                self.received.fetch_add(1, Ordering::Relaxed);
            }
        }
        Err(Status::unavailable("the server closed a watch stream"))
    }

    fn check(&self, event: &Event) -> Result<Trailer, &'static str> {
        let kv = event.kv.as_ref().ok_or("an event has no key")?;
        if self.revision.fetch_max(kv.mod_revision, Ordering::Relaxed) >= kv.mod_revision {
            return Err("an event is repeated or out of order");
        }
        let trailer = self.trailer_of(kv).ok_or("an event has a wrong value")?;
        match &event.prev_kv {
            Some(previous) => {
                let is_before = previous.key == kv.key && previous.version == kv.version - 1;
                if !is_before || self.trailer_of(previous).is_none() {
                    return Err("an event has a wrong prev_kv");
                }
            }
            None if kv.version == 1 || self.no_prev_kv => {}
            // The previous value may be gone when an event is sent after its compaction.
            None if kv.mod_revision <= self.compacted.load(Ordering::Relaxed) => {
                self.was_behind.store(true, Ordering::Relaxed);
            }
            None => return Err("an event has no prev_kv"),
        }
        Ok(trailer)
    }

    /// `None` unless the value is the one that was written for this key and version.
    fn trailer_of(&self, kv: &KeyValue) -> Option<Trailer> {
        let trailer = Trailer::read(kv.key.get(self.prefix_len..)?, &kv.value)?;
        (trailer.version == kv.version.cast_unsigned()).then_some(trailer)
    }

    /// Returns how many events of the writes, which `ended` then, did not arrive.
    async fn wait_for(&self, writes: u64, ended: Instant) -> u64 {
        let missing = || writes.saturating_sub(self.received.load(Ordering::Relaxed));
        let mut last_arrival = ended;
        while missing() > 0 && !self.has_ended.load(Ordering::Relaxed) {
            let before = missing();
            if ended.elapsed() > LAG_MAX {
                self.was_behind.store(true, Ordering::Relaxed);
            }
            sleep(POLL).await;
            if missing() < before {
                last_arrival = Instant::now();
            } else if last_arrival.elapsed() > SILENCE_MAX {
                break;
            }
        }
        missing()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pods::trailer;

    fn kv(key: &str, version: i64) -> KeyValue {
        let mut text = format!("{key}value").into_bytes();
        trailer::append(&mut text, version.cast_unsigned());
        let value = text.split_off(key.len()).into();
        KeyValue {
            key: text.into(),
            value,
            version,
            mod_revision: 10 * version,
            ..Default::default()
        }
    }

    fn check(
        watcher: &Watcher,
        kv: KeyValue,
        prev_kv: Option<KeyValue>,
    ) -> Result<(), &'static str> {
        watcher.check(&Event { kv: Some(kv), prev_kv, ..Default::default() }).map(drop)
    }

    #[test]
    fn wrong_values_are_found() {
        let first = |kv, prev_kv| check(&Watcher::default(), kv, prev_kv);
        assert_eq!(first(kv("a", 1), None), Ok(()));
        assert_eq!(first(kv("a", 3), Some(kv("a", 2))), Ok(()));
        assert_eq!(first(kv("a", 3), None), Err("an event has no prev_kv"));
        let mut damaged = kv("a", 2).value.to_vec();
        damaged[0] ^= 1;
        let wrong = [damaged.into(), kv("a", 1).value, kv("b", 2).value, Default::default()];
        let wrong = wrong.map(|value| KeyValue { value, ..kv("a", 2) });
        for kv in wrong.clone() {
            assert_eq!(first(kv, None), Err("an event has a wrong value"));
        }
        for previous in wrong.into_iter().chain([kv("a", 1), kv("b", 2)]) {
            assert_eq!(first(kv("a", 3), Some(previous)), Err("an event has a wrong prev_kv"));
        }
    }

    #[test]
    fn revisions_must_rise() {
        let watcher = Watcher::default();
        assert_eq!(check(&watcher, kv("a", 1), None), Ok(()));
        assert_eq!(check(&watcher, kv("a", 1), None), Err("an event is repeated or out of order"));
    }

    #[test]
    fn a_watcher_that_lost_prev_kv_to_a_compaction_is_behind() {
        let watcher = Watcher { compacted: Arc::new(AtomicI64::new(30)), ..Watcher::default() };
        assert_eq!(check(&watcher, kv("a", 3), None), Ok(()));
        assert!(watcher.was_behind.load(Ordering::Relaxed));
        assert_eq!(check(&watcher, kv("a", 4), None), Err("an event has no prev_kv"));
    }
}
