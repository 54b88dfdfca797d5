//! A load that checks what `drystone-client` promises, on a real or a simulated cluster.

use anyhow::{Context as _, bail, ensure};
use drystone_client::mvccpb::KeyValue;
use drystone_client::{
    Cache, Error, ErrorKind, Isolation, Keys, Kv, Session, TryStreamExt as _, Update, Watcher,
};
use futures::future::try_join_all;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Short, so that faults end sessions.
const SESSION_TTL: Duration = Duration::from_secs(4);
/// How long the cluster and the watches may take to recover after the faults.
const RECOVERY_MAX: Duration = Duration::from_secs(120);
const CACHE_BYTES_MAX: usize = 256 << 20;
/// The prefix of the keys that are written once each, and the last of them.
const WRITES: &str = "writes/";
const LAST: &str = "writes/last";

/// What a run without a violation did.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// Puts that succeeded.
    pub acknowledged: usize,
    /// Puts that returned an error.
    pub failed: usize,
    /// Events that each watcher received.
    pub events: usize,
    /// How often the lock was taken.
    pub locks: usize,
    /// Sessions that were lost.
    pub sessions_lost: usize,
}

#[derive(Default)]
struct ClientWorkload {
    pause: Duration,
    /// The revision or the error of each put.
    writes: RefCell<BTreeMap<String, Result<i64, ErrorKind>>>,
    /// The fencing token of the last holder, and its session until it unlocks.
    holder: RefCell<(i64, Option<Session>)>,
    counts: RefCell<Counts>,
    /// Increments by transactional memory that were begun, and that succeeded.
    increments: [Cell<i64>; 2],
}

/// Each client writes, watches, locks and counts until `faults` ends, with `pause` between its calls.
///
/// # Errors
/// The first violation: a lost or doubled write, a missed event, a stale cache, or a lock held by two.
pub async fn run(
    clients: &[Kv],
    pause: Duration,
    faults: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<Counts> {
    let load = ClientWorkload { pause, ..ClientWorkload::default() };
    let watchers =
        try_join_all(clients.iter().map(|kv| kv.watch(Keys::prefix(WRITES)).into_future())).await?;
    let caches = try_join_all(clients.iter().map(|kv| kv.cache(WRITES, CACHE_BYTES_MAX))).await?;
    let watching = tokio::spawn(try_join_all(watchers.into_iter().map(collect)));
    let work = clients.iter().enumerate().map(|(n, kv)| {
        futures::future::try_join3(load.write(n, kv, &caches[n]), load.lock(kv), load.increment(kv))
    });
    tokio::select! {
        biased;
        violation = try_join_all(work) => drop(violation?),
        ended = faults => ended?,
    }
    load.holder.take();
    let checks = async {
        let kv = &clients[0];
        let end = kv.txn().when(kv.compare(LAST).missing()).then(kv.put(LAST, ""));
        persist(async || end.clone().await).await?;
        load.check_writes(kv, &watching.await??).await?;
        load.check_increments(kv).await?;
        // No key of a cancelled or failed call may keep the lock.
        persist(async || kv.session(SESSION_TTL).await?.lock("lock").await.map(drop)).await
    };
    timeout(RECOVERY_MAX, checks).await.context("the clients did not recover")??;
    Ok(load.counts.take())
}

/// `None` for an error that faults explain.
fn tolerate<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.is_transient() || error.kind() == ErrorKind::Expired => Ok(None),
        result => result.map(Some),
    }
}

async fn persist<T>(call: impl AsyncFn() -> Result<T, Error>) -> anyhow::Result<T> {
    loop {
        if let Some(answer) = tolerate(call().await)? {
            return Ok(answer);
        }
    }
}

/// The pairs of all events up to that of [`LAST`].
async fn collect(mut watcher: Watcher) -> anyhow::Result<Vec<KeyValue>> {
    let mut pairs = Vec::new();
    while let Some(Update::Events(events)) = watcher.try_next().await? {
        for pair in events.into_iter().filter_map(|event| event.kv) {
            let is_last = pair.key == LAST;
            pairs.push(pair);
            if is_last {
                return Ok(pairs);
            }
        }
    }
    bail!("a watch ended or missed revisions")
}

impl ClientWorkload {
    async fn write(&self, client: usize, kv: &Kv, cache: &Cache) -> anyhow::Result<()> {
        for n in 0_u64.. {
            let key = format!("{WRITES}{client}/{n}");
            let put = kv.put(&key, "").await;
            let outcome = put.as_ref().map(|put| put.header.unwrap_or_default().revision);
            self.writes.borrow_mut().insert(key.clone(), outcome.map_err(Error::kind));
            if tolerate(put)?.is_some() {
                ensure!(tolerate(cache.get(&key).await)? != Some(None), "the cache lacks {key}");
            }
            sleep(self.pause).await;
        }
        Ok(())
    }

    async fn lock(&self, kv: &Kv) -> anyhow::Result<()> {
        loop {
            let session = persist(async || kv.session(SESSION_TTL).await).await?;
            while let Some(lock) = tolerate(session.lock("lock").await)? {
                let token = lock.fencing_token();
                let (last_token, last) = self.holder.replace((token, Some(session.clone())));
                ensure!(last.is_none_or(|last| !last.is_alive()), "two hold the lock");
                ensure!(token > last_token, "fencing token {token} follows {last_token}");
                self.counts.borrow_mut().locks += 1;
                // The work needs the cluster, so a holder that is cut off stays in it.
                let _ = kv.txn().when(lock.is_owner()).then(kv.put("guarded", "")).await;
                sleep(self.pause).await;
                self.holder.borrow_mut().1.take_if(|holder| holder.lease() == session.lease());
            }
            self.counts.borrow_mut().sessions_lost += 1;
        }
    }

    async fn increment(&self, kv: &Kv) -> anyhow::Result<()> {
        let [begun, done] = &self.increments;
        loop {
            begun.update(|count| count + 1);
            let increment = kv.stm(Isolation::default(), |stm| async move {
                let count = stm.get("counter").await?.map_or(0, number);
                stm.put("counter", (count + 1).to_be_bytes());
                Ok(())
            });
            if tolerate(increment.await)?.is_some() {
                done.update(|count| count + 1);
            }
            sleep(2 * self.pause).await;
        }
    }

    async fn check_writes(&self, kv: &Kv, watched: &[Vec<KeyValue>]) -> anyhow::Result<()> {
        let end = watched[0].last().context("no events")?.mod_revision;
        let mut stored =
            persist(async || kv.range(Keys::prefix(WRITES)).revision(end).await).await?.kvs;
        let mut counts = self.counts.borrow_mut();
        for (key, outcome) in self.writes.take() {
            let found = stored.binary_search_by(|pair| pair.key[..].cmp(key.as_bytes())).ok();
            match (outcome, found.map(|at| (stored[at].version, stored[at].mod_revision))) {
                (Ok(revision), found) if found == Some((1, revision)) => counts.acknowledged += 1,
                (Err(ErrorKind::Indeterminate), Some((1, _))) | (Err(_), None) => {
                    counts.failed += 1
                }
                (_, found) => {
                    bail!("{key} returned {outcome:?}, and has version and revision {found:?}")
                }
            }
        }
        stored.sort_by_key(|pair| pair.mod_revision);
        ensure!(watched.iter().all(|events| *events == stored), "events differ from the store");
        counts.events = stored.len();
        Ok(())
    }

    async fn check_increments(&self, kv: &Kv) -> anyhow::Result<()> {
        let counter = persist(async || kv.get("counter").await).await?.context("no increments")?;
        let ([begun, done], count) =
            (self.increments.each_ref().map(Cell::get), number(counter.value));
        ensure!(count == counter.version, "{} increments made {count}", counter.version);
        ensure!((done..=begun).contains(&count), "{done} to {begun} increments made {count}");
        Ok(())
    }
}

fn number(mut value: bytes::Bytes) -> i64 {
    bytes::Buf::get_i64(&mut value)
}
