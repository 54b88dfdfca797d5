//! `revert`, `compaction` and `defrag`, and the keys beside the ledger's.

use crate::operator::cluster::Operator;
use anyhow::ensure;
use drystone_client::Keys;
use rand::RngExt as _;

const BATCH_KEYS: usize = 100;
const BALLAST_BATCHES: usize = 60;
/// Together they are far larger than the free space of a tight disk.
const SIMILAR_VALUES: usize = 320;
const SIMILAR_BYTES: usize = 256 << 10;

impl Operator {
    /// Each key is its own value. Returns the revision.
    async fn put_batch(&mut self, prefix: &str) -> anyhow::Result<i64> {
        let put = async |it: &mut Operator| {
            let kv = it.clients.of(0).kv();
            let keys = (0..BATCH_KEYS).map(|n| format!("{prefix}{n}"));
            let txn = keys.fold(kv.txn(), |txn, key| txn.then(kv.put(&key, &key)));
            Ok(txn.await?.header.unwrap_or_default().revision)
        };
        self.until("a transaction", put).await
    }

    pub(super) async fn add_ballast(&mut self) -> anyhow::Result<()> {
        for batch in 0..BALLAST_BATCHES {
            self.put_batch(&format!("ballast/{batch}/")).await?;
        }
        Ok(())
    }

    /// They belong to the tenant if there is one, so that they move between the clusters.
    pub(super) async fn add_similar_values(&mut self) -> anyhow::Result<()> {
        // The store takes values with all possible bytes for encrypted, and does not look for deltas.
        let mut value =
            Vec::from_iter((0..SIMILAR_BYTES).map(|_| self.dice.random_range(b'!'..=b'~')));
        let client = self.resident_tenant().unwrap_or_else(|| self.clients.clone()).of(0);
        for n in 0..SIMILAR_VALUES {
            value[n] = b' ';
            let put = async |_: &mut Operator| {
                Ok(client.kv().put(format!("similar/{n}"), &value).await?)
            };
            self.until("a large value", put).await?;
        }
        Ok(())
    }

    /// An API server begins to compact some minutes after its start, so the first backup lacks its key.
    pub(super) async fn start_compactor(&mut self) -> anyhow::Result<()> {
        self.has_skipped_revisions = true;
        self.setup.load.has_control_plane = true;
        self.restart_load();
        self.until_true("the compactor", |it| it.clients.count("compactions") > 0).await
    }

    pub(super) async fn revert(&mut self) -> anyhow::Result<()> {
        let revision = self.put_batch("mistake/").await?.to_string();
        self.expect_success(&["ctl", "del", "mistake/", "--prefix"]).await?;

        let args =
            ["ctl", "revert", "mistake/", "--to", &revision, "--record-dir=records", "--yes"];
        let mut line = self.draw(&args).await?;
        self.offer_archive(&mut line).await?;
        if self.coin() {
            line.extend([format!("--unchanged-since={}", self.until_it_serves(0).await?)]);
        }
        self.rehearse(&mut line).await?;
        self.accomplish(&line.args(), None).await?;

        let list = async |it: &mut Operator| {
            Ok(it.clients.of(0).kv().range(Keys::prefix("mistake/")).await?.kvs)
        };
        let pairs = self.until("the reverted keys", list).await?;
        let count = pairs.iter().filter(|it| it.key == it.value).count();
        ensure!(count == BATCH_KEYS, "`revert` succeeded, but only {count} keys are back");
        Ok(())
    }

    pub(super) async fn defragment(&mut self) -> anyhow::Result<()> {
        self.has_skipped_revisions = true;
        let is_second_main = self.coin();
        self.arm(!is_second_main);
        let line = self.draw(&["ctl", "compaction", &self.clients.newest().to_string()]).await?;
        self.accomplish(&line.args(), Some("has been compacted")).await?;

        self.arm(is_second_main);
        let line = self.draw(&["ctl", "defrag"]).await?;
        self.accomplish(&line.args(), None).await
    }
}
