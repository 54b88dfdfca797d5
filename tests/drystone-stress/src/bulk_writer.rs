//! Writers that fill a store, or keep it busy, and count what was acknowledged.

use crate::members::retrying_client;
use anyhow::Context as _;
use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use rand::rngs::SmallRng;
use rand::{RngCore as _, SeedableRng as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;

const RETRY_PAUSE: Duration = Duration::from_millis(20);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
/// One client for so many writes per second, but a few at least.
const WRITES_PER_CLIENT: u32 = 10;
const CLIENTS_MIN: u32 = 4;

/// Writes the same keys again and again, with new values.
#[derive(Clone, Debug)]
pub(crate) struct BulkWriter {
    client: Client,
    keys: u64,
    value_bytes: usize,
    random_bytes: usize,
    next: Arc<AtomicU64>,
    /// Writes that were acknowledged.
    pub(crate) acks: Arc<AtomicU64>,
    stopped: Arc<AtomicBool>,
}

impl BulkWriter {
    pub(crate) fn new(endpoints: &[String], keys: u64, value_bytes: usize) -> BulkWriter {
        BulkWriter {
            client: retrying_client(endpoints),
            keys: keys.max(1),
            value_bytes,
            random_bytes: value_bytes,
            next: Arc::new(AtomicU64::new(0)),
            acks: Arc::new(AtomicU64::new(0)),
            stopped: Arc::new(AtomicBool::new(false)),
        }
    }

    /// Makes only this share of each value random, and the rest zeros.
    pub(crate) fn with_random_percent(self, percent: u8) -> BulkWriter {
        BulkWriter { random_bytes: self.value_bytes * usize::from(percent.min(100)) / 100, ..self }
    }

    /// One put, retried until it is acknowledged.
    async fn write(&self, number: u64) -> anyhow::Result<()> {
        let mut left: u32 = 20;
        let key = format!("bulk/{:08}", number % self.keys);
        // Bytes that do not compress, so that a snapshot is as large as what it holds.
        let mut value = vec![0; self.value_bytes];
        SmallRng::seed_from_u64(number).fill_bytes(&mut value[..self.random_bytes]);
        let value = Bytes::from(value);
        loop {
            let key = key.clone().into();
            let value = value.clone();
            let put = pb::PutRequest { key, value, ..Default::default() };
            match self.client.put(put).await {
                Ok(_) => {
                    self.acks.fetch_add(1, Ordering::Relaxed);
                    return Ok(());
                }
                Err(error) if left == 0 => {
                    return Err(error).context("a write fails again and again");
                }
                Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
            }
            left -= 1;
        }
    }

    /// How many writes were begun.
    pub(crate) fn begun(&self) -> u64 {
        self.next.load(Ordering::Relaxed)
    }

    /// Ends the writes of [`BulkWriter::write_at`].
    pub(crate) async fn stop(&self, mut tasks: JoinSet<anyhow::Result<()>>) -> anyhow::Result<()> {
        self.stopped.store(true, Ordering::Release);
        while let Some(done) = tasks.join_next().await {
            done.context("a writer panicked")??;
        }
        self.stopped.store(false, Ordering::Release);
        Ok(())
    }

    /// Writes until `total` were begun, since the start.
    pub(crate) async fn write_all(&self, total: u64, clients: u64) -> anyhow::Result<()> {
        let mut tasks: JoinSet<anyhow::Result<()>> = JoinSet::new();
        for _ in 0..clients.max(1) {
            let writer = self.clone();
            tasks.spawn(async move {
                loop {
                    let number = writer.next.fetch_add(1, Ordering::Relaxed);
                    if number >= total {
                        return Ok(());
                    }
                    writer.write(number).await?;
                }
            });
        }
        while let Some(done) = tasks.join_next().await {
            done.context("a writer panicked")??;
        }
        Ok(())
    }

    /// Writes until `total` are done, within a bound.
    pub(crate) async fn within(
        &self,
        max: Duration,
        total: u64,
        clients: u64,
    ) -> anyhow::Result<()> {
        let progress = async {
            loop {
                tokio::time::sleep(PROGRESS_INTERVAL).await;
                eprintln!("{} of {total} writes", self.begun());
            }
        };
        tokio::select! {
            done = self.write_all(total, clients) => done,
            _ = tokio::time::timeout(max, progress) => anyhow::bail!("{total} writes took over {max:?}"),
        }
    }

    /// Writes at a pace until it is stopped.
    pub(crate) fn write_at(&self, per_second: u32) -> JoinSet<anyhow::Result<()>> {
        let mut tasks = JoinSet::new();
        let clients = (per_second / WRITES_PER_CLIENT).max(CLIENTS_MIN);
        let each = per_second.max(1).div_ceil(clients);
        for _ in 0..clients {
            let writer = self.clone();
            tasks.spawn(async move {
                let mut turns = tokio::time::interval(Duration::from_secs(1) / each);
                turns.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
                while !writer.stopped.load(Ordering::Acquire) {
                    turns.tick().await;
                    let number = writer.next.fetch_add(1, Ordering::Relaxed);
                    writer.write(number).await?;
                }
                Ok(())
            });
        }
        tasks
    }
}
