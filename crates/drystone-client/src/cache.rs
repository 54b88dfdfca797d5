//! A copy of a prefix in memory: listed once, then updated by a watch.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use drystone_api::etcdserverpb::{RangeRequest, WatchCreateRequest};
use drystone_api::mvccpb::{Event, KeyValue};
use drystone_types::KeyRange;
use futures::TryStreamExt as _;
use parking_lot::RwLock;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::kv::LastWrite;
use crate::{Error, ErrorKind, Keys, Kv, WatchOptions};

/// Keys that are listed at a time.
const PAGE_KEYS: u32 = 256;
/// Memory of a pair besides its key and value.
const PAIR_BYTES: usize = 256;
/// The pause before the keys are listed again: after an error or a compaction, and when they did not
/// fit.
const RELOAD_PAUSE: Duration = Duration::from_secs(1);
const TOO_LARGE_PAUSE: Duration = Duration::from_secs(60);
/// The copy serves reads for this long after it was last known to be current. That covers an election, and a watch
/// that moves to another member.
const AGE_MAX: Duration = Duration::from_secs(10);
/// The pause between checks that the copy is current, and the time that each may take.
const CHECK_PAUSE: Duration = Duration::from_secs(2);
const CHECK_MAX: Duration = Duration::from_secs(3);
/// The pause between a check's requests for progress. A member that lags reports an older revision, or none.
const PROGRESS_PAUSE: Duration = Duration::from_millis(250);

/// An in-memory copy of the keys under a prefix. Clones share the same copy.
///
/// Each read returns keys from a single revision. It reflects every acknowledged write made through
/// a [`Kv`] of the same client: until the cache has received such a write, reads go to the server.
/// Writes by other clients appear when the watch reports them, and after 10 seconds at the latest:
/// if the cache cannot confirm for that long that it is current, reads go to the server.
///
/// Reads also go to the server for keys outside the prefix, and while the keys exceed the memory
/// limit.
#[derive(Clone, Debug)]
pub struct Cache {
    shared: Arc<Shared>,
    _task: Arc<AbortOnDropHandle<()>>,
}

#[derive(Debug)]
struct Shared {
    kv: Kv,
    keys: Keys,
    bytes_max: usize,
    last_write: Arc<LastWrite>,
    content: RwLock<Option<Content>>,
    /// The copy lacks a revision that is needed, and that may have caused no event.
    behind: Notify,
    updated: Notify,
}

#[derive(Debug)]
struct Content {
    pairs: BTreeMap<Bytes, KeyValue>,
    revision: i64,
    /// The revision of the last event, or of the list.
    changed: i64,
    /// The copy has all writes that were acknowledged before this time.
    current_at: Instant,
    /// The newest revision that a read got from the server while the copy was too old.
    revision_read: i64,
    bytes: usize,
}

impl Kv {
    /// Loads the keys that begin with `prefix`, and keeps them up to date in the background. The
    /// cache uses at most about `bytes_max` bytes, plus the size of one server response.
    pub async fn cache(&self, prefix: impl AsRef<[u8]>, bytes_max: usize) -> Result<Cache, Error> {
        let keys = Keys::prefix(prefix);
        let (start, end) = self.fields(keys.clone());
        let last_write = self.client.own_writes().follow(KeyRange::from_fields(start, end));
        let shared = Arc::new(Shared {
            kv: self.clone(),
            keys,
            bytes_max,
            last_write,
            content: RwLock::default(),
            behind: Notify::new(),
            updated: Notify::new(),
        });
        let loaded = shared.load().await?;
        let task = AbortOnDropHandle::new(tokio::spawn(shared.clone().run(loaded)));
        Ok(Cache { shared, _task: Arc::new(task) })
    }
}

impl Cache {
    /// Reads one key. Pass the full key, including the prefix.
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<KeyValue>, Error> {
        if !self.shared.keys.0.contains(key.as_ref()) {
            return self.shared.kv.get(key).await;
        }
        Ok(self.read(key.into()).await?.pop())
    }

    /// Returns all keys under the prefix, in ascending order.
    pub async fn list(&self) -> Result<Vec<KeyValue>, Error> {
        self.read(self.shared.keys.clone()).await
    }

    /// The estimated memory use of the cache, or `None` while it is not loaded.
    pub fn bytes(&self) -> Option<usize> {
        self.shared.content.read().as_ref().map(|content| content.bytes)
    }

    /// The revision of the cache, or `None` while it is not loaded.
    pub fn revision(&self) -> Option<i64> {
        self.shared.content.read().as_ref().map(|content| content.revision)
    }

    /// The time since the cache was last known to be current, or `None` while it is not loaded. The
    /// cache checks that every 2 seconds, with a read of one key.
    pub fn age(&self) -> Option<Duration> {
        Some(self.shared.content.read().as_ref()?.current_at.elapsed())
    }

    /// Waits until the revision of the cache's last change differs from `seen`, and returns that
    /// revision. Pass 0 on the first call, and the returned value on later calls. A reload counts
    /// as a change. Keeps waiting while the keys exceed the memory limit.
    pub async fn changed(&self, seen: i64) -> i64 {
        loop {
            let updated = self.shared.updated.notified();
            let changed = self.shared.content.read().as_ref().map(|content| content.changed);
            match changed {
                Some(changed) if changed != seen => return changed,
                _ => updated.await,
            }
        }
    }

    async fn read(&self, keys: Keys) -> Result<Vec<KeyValue>, Error> {
        let Shared { kv, last_write, content, .. } = &*self.shared;
        let written = last_write.revision();
        let revision = match &*content.read() {
            Some(content) if content.current_at.elapsed() < AGE_MAX => {
                let needed = written.max(content.revision_read);
                if content.revision >= needed {
                    metrics::counter!("drystone_client_cache_hits_total").increment(1);
                    let pairs = content.pairs.range::<[u8], _>(keys.0.bounds());
                    return Ok(pairs.map(|(_, pair)| pair.clone()).collect());
                }
                self.shared.behind.notify_one();
                // Not the current revision, or the next read from the copy could be older than this one.
                needed
            }
            _ => 0,
        };

        metrics::counter!("drystone_client_cache_misses_total").increment(1);
        let range = kv.range(keys);
        if revision > 0 {
            match range.clone().revision(revision).await {
                Err(error) if error.kind() == ErrorKind::Compacted => {}
                answer => return Ok(answer?.kvs),
            }
        }
        let current = range.await?;
        if let Some(content) = &mut *content.write() {
            content.revision_read = content.revision_read.max(current.revision());
        }
        Ok(current.kvs)
    }
}

impl Shared {
    async fn run(self: Arc<Self>, loaded: Option<i64>) {
        let mut loaded = Ok(loaded);
        loop {
            let pause = match loaded {
                Ok(Some(revision)) => tokio::select! {
                    biased;
                    ended = self.follow(revision) => ended.map(|()| RELOAD_PAUSE),
                    () = self.keep_checking() => Ok(RELOAD_PAUSE),
                },
                Ok(None) => Ok(TOO_LARGE_PAUSE),
                Err(error) => Err(error),
            };
            *self.content.write() = None;
            let pause = pause.inspect_err(|error| tracing::warn!(%error, "cannot update a cache"));
            sleep(pause.unwrap_or(RELOAD_PAUSE)).await;
            loaded = self.load().await;
        }
    }

    /// Lists the keys, and returns their revision; `None` if they do not fit.
    async fn load(&self) -> Result<Option<i64>, Error> {
        // The list has all earlier writes, except those that a restore has undone.
        self.last_write.forget();
        let mut content = Content {
            pairs: BTreeMap::new(),
            revision: 0,
            changed: 0,
            current_at: Instant::now(),
            revision_read: 0,
            bytes: 0,
        };
        let mut pages = self.kv.range(self.keys.clone()).pages(PAGE_KEYS);
        while let Some(page) = pages.try_next().await? {
            content.revision = page.revision();
            page.kvs.iter().for_each(|pair| content.insert(pair));
            if content.bytes > self.bytes_max {
                tracing::warn!(
                    bytes_max = self.bytes_max,
                    "the cached keys exceed the cache's memory limit; sending reads to the server"
                );
                return Ok(None);
            }
        }
        content.changed = content.revision;
        let revision = self.content.write().insert(content).revision;
        self.updated.notify_waiters();
        Ok(Some(revision))
    }

    /// Records when the copy is current. A silent watch proves nothing: its member may be cut off. Returns if the
    /// cluster was restored to a lower revision.
    async fn keep_checking(&self) {
        let (key, _) = self.kv.fields(self.keys.clone());
        let request = RangeRequest { key, count_only: true, ..Default::default() };
        loop {
            sleep(CHECK_PAUSE).await;
            let asked = Instant::now();
            let known = self.revision();
            let Ok(Ok(found)) = timeout(CHECK_MAX, self.kv.client.range(request.clone())).await
            else {
                continue;
            };
            if found.revision() < known {
                return;
            }

            if timeout(CHECK_MAX, self.reach(found.revision())).await.is_ok()
                && let Some(content) = &mut *self.content.write()
            {
                content.current_at = asked;
            }
        }
    }

    fn revision(&self) -> i64 {
        self.content.read().as_ref().map_or(0, |content| content.revision)
    }

    /// Waits until the copy has this revision.
    async fn reach(&self, revision: i64) {
        while self.revision() < revision {
            self.behind.notify_one();
            sleep(PROGRESS_PAUSE).await;
        }
    }

    /// Applies changes until some were missed, or the keys no longer fit.
    async fn follow(&self, listed: i64) -> Result<(), Error> {
        let (key, range_end) = self.kv.fields(self.keys.clone());
        let request = WatchCreateRequest {
            key,
            range_end,
            start_revision: listed + 1,
            progress_notify: true,
            fragment: true,
            ..Default::default()
        };
        // A stream of its own: on a shared one, progress waits for the slowest watch.
        let mut watch = self.kv.client.watch(request, WatchOptions::default());
        watch.follows_read = true;
        loop {
            let response = tokio::select! {
                biased;
                // Once is enough while the watch reconnects, which this would begin anew.
                () = self.behind.notified(), if !watch.progress_wanted => {
                    watch.request_progress();
                    continue;
                }
                response = watch.next() => response?,
            };
            let Some(mut response) = response.filter(|it| it.compact_revision <= 0) else { break };
            if response.canceled {
                return Err(Error::from_cancel_reason(&response.cancel_reason));
            }
            let Some(content) = &mut *self.content.write() else { break };
            self.updated.notify_waiters();
            if response.events.is_empty() {
                content.revision = content.revision.max(response.revision());
            }
            for event in &mut response.events {
                self.kv.strip(&mut event.kv);
                content.apply(event);
            }
            if content.bytes > self.bytes_max {
                break;
            }
        }
        Ok(())
    }
}

impl Content {
    fn apply(&mut self, event: &Event) {
        let Some(pair) = &event.kv else { return };
        (self.revision, self.changed) = (pair.mod_revision, pair.mod_revision);
        self.bytes -= self.pairs.remove(&pair.key).as_ref().map_or(0, size);
        if event.is_put() {
            self.insert(pair);
        }
    }

    fn insert(&mut self, pair: &KeyValue) {
        // Copies, because a slice would keep its whole response in memory.
        let [key, value] = [&pair.key, &pair.value].map(|bytes| Bytes::copy_from_slice(bytes));
        self.bytes += size(pair);
        self.pairs.insert(key.clone(), KeyValue { key, value, ..*pair });
    }
}

fn size(pair: &KeyValue) -> usize {
    pair.key.len() + pair.value.len() + PAIR_BYTES
}
