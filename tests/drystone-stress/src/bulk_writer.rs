//! Writers that fill a store, or keep it busy, and count what was acknowledged.

use crate::members::retrying_client;
use crate::traffic::pace;
use anyhow::Context as _;
use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use futures::future::try_join_all;
use futures::{FutureExt as _, TryStreamExt as _, stream};
use rand::rngs::SmallRng;
use rand::{RngCore as _, SeedableRng as _};
use std::cell::Cell;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const RETRIES_MAX: u32 = 20;
const RETRY_PAUSE: Duration = Duration::from_millis(20);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
/// One client for so many writes per second, but a few at least.
const WRITES_PER_CLIENT: u32 = 10;
const CLIENTS_MIN: u32 = 4;

/// A value that starts with `random_bytes` incompressible bytes. The rest is zeros.
pub(crate) fn value(seed: u64, bytes: usize, random_bytes: usize) -> Bytes {
    let mut value = vec![0; bytes];
    SmallRng::seed_from_u64(seed).fill_bytes(&mut value[..random_bytes]);
    value.into()
}

/// Writes the same keys again and again, with new values.
pub(crate) struct BulkWriter {
    client: Client,
    keys: u64,
    value_bytes: usize,
    /// By default the whole value, so that a snapshot is as large as its contents.
    pub(crate) random_bytes: usize,
    begun: Cell<u64>,
    pub(crate) acknowledged: Cell<u64>,
}

impl BulkWriter {
    pub(crate) fn new(endpoints: &[String], keys: u64, value_bytes: usize) -> BulkWriter {
        BulkWriter {
            client: retrying_client(endpoints),
            keys: keys.max(1),
            value_bytes,
            random_bytes: value_bytes,
            begun: Cell::new(0),
            acknowledged: Cell::new(0),
        }
    }

    /// One put, retried until it is acknowledged.
    async fn write(&self) -> anyhow::Result<()> {
        let number = self.begun.replace(self.begun.get() + 1);
        let key = format!("bulk/{:08}", number % self.keys).into();
        let value = value(number, self.value_bytes, self.random_bytes);
        let put = pb::PutRequest { key, value, ..Default::default() };

        let mut retries = 0..RETRIES_MAX;
        while let Err(error) = self.client.put(put.clone()).await {
            retries.next().ok_or(error).context("a write keeps failing")?;
            sleep(RETRY_PAUSE).await;
        }
        self.acknowledged.update(|count| count + 1);
        Ok(())
    }

    /// Makes `count` writes, `clients` at a time. Fails if that takes longer than `max`.
    pub(crate) async fn fill(
        &self,
        count: u64,
        clients: usize,
        max: Duration,
    ) -> anyhow::Result<()> {
        let total = self.begun.get() + count;
        let progress = async {
            loop {
                sleep(PROGRESS_INTERVAL).await;
                eprintln!("{} of {total} writes", self.begun.get());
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
}
