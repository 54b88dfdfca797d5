//! A client that compacts as kube-apiserver does. The API servers take turns through the version of one key.

use super::Clients;
use drystone_api::etcdserverpb::{self as pb, response_op::Response};
use drystone_judge::promises::Promise;
use std::time::Duration;
use tokio::time::sleep;

const KEY: &str = "compact_rev_key";
const INTERVAL: Duration = Duration::from_secs(3);

/// What it remembers from its last turn.
#[derive(Clone, Copy, Default)]
struct Turn {
    version: i64,
    revision: i64,
}

impl Clients {
    pub(super) async fn compact_on(self) {
        let mut last = Turn::default();
        for member in self.turns(0) {
            // Members may refuse. A missing key is noted.
            let _ = self.compact(member, &mut last).await;
            sleep(INTERVAL).await;
        }
    }

    async fn compact(&self, member: usize, last: &mut Turn) -> anyhow::Result<()> {
        self.ensure_current(member)?;
        let client = self.of(member);
        let kv = client.kv();
        let claim = kv.txn().when(kv.compare(KEY).version().eq(last.version));
        let claim = claim.then(kv.put(KEY, last.revision.to_string())).otherwise(kv.range(KEY));
        let response = claim.await?;
        self.ensure_current(member)?;

        let Turn { version, revision } = *last;
        let found = match response.responses.into_iter().find_map(|op| op.response) {
            Some(Response::ResponseRange(range)) => range.kvs.first().map(|pair| pair.version),
            _ => Some(version + 1),
        };
        let now = response.header.unwrap_or_default().revision;
        *last = Turn { version: found.unwrap_or(0), revision: now };

        // An API server panics if the key is gone.
        let text = format!("{KEY} had version {version}, and is gone at revision {now}");
        self.judge("compactions", |_| found.ok_or(Promise::OwnedKeysStay.violation(text)))?;

        let revision = revision.min(self.state().needed_revision);
        if response.succeeded && revision > 0 {
            client.compact(pb::CompactionRequest { revision, physical: false }).await?;
        }
        Ok(())
    }
}
