//! `revert`, `compaction` and `defrag`, and the keys beside the ledger's.

use crate::operator::cluster::Operator;
use anyhow::ensure;
use drystone_client::Keys;

const BATCH_KEYS: usize = 100;
const BALLAST_BATCHES: usize = 60;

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

    pub(super) async fn revert(&mut self) -> anyhow::Result<()> {
        let revision = self.put_batch("mistake/").await?.to_string();
        self.expect_success(&["ctl", "del", "mistake/", "--prefix"]).await?;

        let args =
            ["ctl", "revert", "mistake/", "--to", &revision, "--record-dir=records", "--yes"];
        self.accomplish(&args, None).await?;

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
        let compact = async |it: &mut Operator| {
            it.command(&["ctl", "compaction", &it.clients.newest().to_string()]).await
        };
        self.until("a compaction", compact).await?;
        self.accomplish(&["ctl", "defrag"], None).await
    }
}
