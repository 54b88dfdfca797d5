//! Plain puts and gets that fill a store, keep it busy, or measure it. No judge checks them.

use anyhow::Context as _;
use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use futures::future::try_join_all;
use futures::{FutureExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval, sleep, timeout};

const RETRIES_MAX: u32 = 20;
const RETRY_PAUSE: Duration = Duration::from_millis(20);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
/// One client for so many writes per second, but a few at least.
const WRITES_PER_CLIENT: u32 = 10;
const CLIENTS_MIN: u32 = 4;

/// Turns at a fixed rate. One that comes late does not make the next ones come sooner.
pub(crate) fn pace(period: Duration) -> Interval {
    let mut turns = interval(period);
    turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
    turns
}

/// Starts numbered calls at a fixed rate, whether or not the earlier ones have returned. Dropping it cancels them.
pub(crate) async fn open_loop<F>(period: Duration, mut call: impl FnMut(u64) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let (mut turns, mut calls) = (interval(period), JoinSet::new());
    for n in 0..u64::MAX {
        turns.tick().await;
        calls.spawn(call(n));
        while calls.try_join_next().is_some() {}
    }
}

/// A value that starts with `random_bytes` incompressible bytes. The rest is zeros.
fn value(seed: u64, bytes: usize, random_bytes: usize) -> Bytes {
    let mut value = vec![0; bytes];
    SmallRng::seed_from_u64(seed).fill_bytes(&mut value[..random_bytes]);
    value.into()
}

/// Writes the same keys again and again, with new values. Clones share their counts.
#[derive(Clone)]
pub(crate) struct Traffic {
    client: Client,
    prefix: &'static str,
    keys: u64,
    value_bytes: usize,
    /// By default the whole value, so that a snapshot is as large as its contents.
    pub(crate) random_bytes: usize,
    begun: Arc<AtomicU64>,
    seen: Arc<Mutex<Latencies>>,
}

impl Traffic {
    pub(crate) fn new(
        client: Client,
        prefix: &'static str,
        keys: u64,
        value_bytes: usize,
    ) -> Traffic {
        let (begun, seen) = Default::default();
        Traffic { client, prefix, keys, value_bytes, random_bytes: value_bytes, begun, seen }
    }

    /// A normal client of a server that is measured. With an odd number of keys, each gets both puts and gets.
    pub(crate) fn normal(client: Client) -> Traffic {
        Traffic { random_bytes: 0, ..Traffic::new(client, "honest", 63, 256) }
    }

    fn next_put(&self) -> pb::PutRequest {
        let number = self.begun.fetch_add(1, Ordering::Relaxed);
        let key = format!("{}/{:08}", self.prefix, number % self.keys).into();
        let value = value(number, self.value_bytes, self.random_bytes);
        pb::PutRequest { key, value, ..Default::default() }
    }

    /// One put, retried until it is acknowledged.
    pub(crate) async fn write(&self) -> anyhow::Result<()> {
        let (put, begun, mut retries) = (self.next_put(), Instant::now(), 0..RETRIES_MAX);
        while let Err(error) = self.client.put(put.clone()).await {
            retries.next().ok_or(error).context("a write keeps failing")?;
            sleep(RETRY_PAUSE).await;
        }
        self.seen.lock().times.push(begun.elapsed());
        Ok(())
    }

    /// Makes `count` writes, `clients` at a time. Fails if that takes longer than `max`.
    pub(crate) async fn fill(
        &self,
        count: u64,
        clients: usize,
        max: Duration,
    ) -> anyhow::Result<()> {
        let total = self.begun.load(Ordering::Relaxed) + count;
        let progress = async {
            loop {
                sleep(PROGRESS_INTERVAL).await;
                eprintln!("{:?} of {total} writes", self.begun);
            }
        };

        let writes = stream::iter((0..count).map(Ok));
        tokio::select! {
            done = writes.try_for_each_concurrent(clients, |_| self.write()) => done,
            _ = timeout(max, progress) => anyhow::bail!("{count} writes took over {max:?}"),
        }
    }

    /// Writes at a fixed rate until `work` ends. Writes that are in flight then must still succeed.
    pub(crate) async fn write_during<T>(
        &self,
        per_second: u32,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let is_done = Cell::new(false);
        let clients = (per_second / WRITES_PER_CLIENT).max(CLIENTS_MIN);
        let writers = try_join_all((0..clients).map(|_| async {
            let mut turns = pace(Duration::from_secs(1) / per_second.div_ceil(clients));
            while !is_done.get() {
                turns.tick().await;
                self.write().await?;
            }
            Ok(())
        }));

        Ok(tokio::try_join!(work.inspect(|_| is_done.set(true)), writers)?.0)
    }

    /// Sends `rate` requests per second until the result is dropped, without waiting or retrying. With `gets`, every
    /// second one is a get.
    pub(crate) async fn measure(&self, rate: u32, gets: bool) -> anyhow::Result<JoinSet<()>> {
        self.write().await.context("the server does not serve")?;
        let traffic = self.clone();
        let call = move |n| traffic.clone().time(gets && n % 2 == 1);
        Ok(JoinSet::from_iter([open_loop(Duration::from_secs(1) / rate.max(1), call)]))
    }

    async fn time(self, is_get: bool) {
        let (put, begun) = (self.next_put(), Instant::now());
        let done = if is_get {
            self.client.kv().get(put.key).await.map(drop)
        } else {
            self.client.put(put).await.map(drop)
        };
        match done {
            Ok(()) => self.seen.lock().times.push(begun.elapsed()),
            Err(error) => self.seen.lock().failed.push(format!("{error:#}")),
        }
    }

    /// The latencies of a period that begins now.
    pub(crate) async fn watch(&self, time: Duration) -> Latencies {
        drop(self.take());
        sleep(time).await;
        self.take()
    }

    /// The latencies since the last call of this.
    pub(crate) fn take(&self) -> Latencies {
        std::mem::take(&mut *self.seen.lock())
    }
}

/// Latencies of the requests in a period, and errors of those that failed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Latencies {
    pub(crate) times: Vec<Duration>,
    pub(crate) failed: Vec<String>,
}

impl Latencies {
    /// A percentile of the latencies. Failed requests count as never answered.
    pub(crate) fn percentile(&mut self, percent: usize) -> Option<Duration> {
        self.times.sort_unstable();
        let all = self.times.len() + self.failed.len();
        let at = (all * percent).div_ceil(100).max(1) - 1;
        self.times.get(at).copied()
    }

    pub(crate) fn add(&mut self, other: &Latencies) {
        self.times.extend(&other.times);
        self.failed.extend(other.failed.iter().cloned());
    }

    pub(crate) fn count(&self) -> usize {
        self.times.len() + self.failed.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_count_what_failed_as_never_answered() {
        let mut all = Latencies::default();
        assert_eq!(all.percentile(99), None);
        all.times = (1..=100).rev().map(Duration::from_millis).collect();
        assert_eq!(all.percentile(99), Some(Duration::from_millis(99)));
        assert_eq!(all.percentile(50), Some(Duration::from_millis(50)));
        all.failed = vec![String::new(); 2];
        assert_eq!(all.percentile(99), None);
    }
}
