//! The normal client: puts and gets at a steady rate, with the latency of each.

use anyhow::Context as _;
use drystone_api::etcdserverpb::{PutRequest, RangeRequest};
use drystone_client::Client;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;
use tokio::time::{MissedTickBehavior, interval};

/// Keys that are written and read.
const KEYS: u64 = 64;
/// Bytes of a value.
const VALUE_BYTES: usize = 256;

/// Latencies of the requests in a period, and errors of those that failed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Latencies {
    times: Vec<Duration>,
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

/// A running client. It stops when this is dropped.
pub(crate) struct NormalClient {
    pacer: JoinHandle<()>,
    seen: Arc<Mutex<Latencies>>,
}

impl NormalClient {
    /// Begins to send `rate` requests per second, whether answers come or not.
    ///
    /// # Errors
    /// The server does not answer the first request.
    pub(crate) async fn begin(client: Client, rate: u32) -> anyhow::Result<NormalClient> {
        NormalClient::start(client, rate, 0..).await
    }

    /// The same without gets.
    pub(crate) async fn begin_puts(client: Client, rate: u32) -> anyhow::Result<NormalClient> {
        NormalClient::start(client, rate, (0..).step_by(2)).await
    }

    async fn start(
        client: Client,
        rate: u32,
        numbers: impl Iterator<Item = u64> + Send + 'static,
    ) -> anyhow::Result<NormalClient> {
        ask(&client, 0).await.context("the server does not serve")?;
        let seen = Arc::new(Mutex::new(Latencies::default()));
        let pacer = tokio::spawn(pace(client, rate, numbers, seen.clone()));
        Ok(NormalClient { pacer, seen })
    }

    /// The latencies of a period that begins now.
    pub(crate) async fn watch(&self, time: Duration) -> Latencies {
        drop(self.take());
        tokio::time::sleep(time).await;
        self.take()
    }

    /// The latencies since the last call of this.
    pub(crate) fn take(&self) -> Latencies {
        std::mem::take(&mut *self.seen.lock())
    }
}

impl Drop for NormalClient {
    fn drop(&mut self) {
        self.pacer.abort();
    }
}

async fn pace(
    client: Client,
    rate: u32,
    numbers: impl Iterator<Item = u64>,
    seen: Arc<Mutex<Latencies>>,
) {
    let mut ticks = interval(Duration::from_secs(1) / rate.max(1));
    // A late tick must not lower the rate.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    for n in numbers {
        ticks.tick().await;
        let begun = Instant::now();
        let client = client.clone();
        let seen = seen.clone();
        // The client's timeout limits how many there are.
        tokio::spawn(async move {
            let asked = ask(&client, n).await;
            let took = begun.elapsed();
            let mut seen = seen.lock();
            match asked {
                Ok(()) => seen.times.push(took),
                Err(error) => seen.failed.push(format!("{error:#}")),
            }
        });
    }
}

/// A put if `n` is even, otherwise a get of an older key.
async fn ask(client: &Client, n: u64) -> anyhow::Result<()> {
    let key = format!("honest/{}", n / 2 % KEYS).into();
    if n.is_multiple_of(2) {
        let put = PutRequest { key, value: vec![b'v'; VALUE_BYTES].into(), ..Default::default() };
        client.put(put).await?;
    } else {
        client.range(RangeRequest { key, ..Default::default() }).await?;
    }
    Ok(())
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
