//! A backup job for each member, and the check of the files that it saves.

use super::{CALL_MAX, Clients, RETRY_PAUSE};
use anyhow::Context as _;
use bytes::Buf as _;
use drystone_api::mvccpb::KeyValue;
use drystone_bolt::Database;
use drystone_judge::promises::Promise;
use prost::Message as _;
use std::collections::BTreeMap;
use std::io::Cursor;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const PAUSE: Duration = Duration::from_secs(12);
/// A member that is catching up changes the most, so it is asked so many times without a pause.
const EAGER_SAVES: u32 = 200;
/// A member that lacks so many revisions is catching up.
const LAG: i64 = 20;

impl Clients {
    pub(super) async fn save_snapshots(self, member: usize) {
        // From then on, an empty snapshot is wrong.
        while !self.read(member).await.is_ok_and(|revision| revision > 1) {
            sleep(PAUSE / 8).await;
        }

        let mut eager_saves = 0..EAGER_SAVES;
        loop {
            match self.save_snapshot(member).await {
                Ok(revision) if revision + LAG > self.newest() => {
                    eager_saves = 0..EAGER_SAVES;
                    sleep(PAUSE).await;
                }
                Ok(_) if eager_saves.next().is_some() => {}
                Ok(_) => sleep(PAUSE).await,
                Err(_) => sleep(2 * RETRY_PAUSE).await,
            }
        }
    }

    async fn save_snapshot(&self, member: usize) -> anyhow::Result<i64> {
        self.ensure_current(member)?;
        let mut file = Vec::new();
        let stream = self.of(member).snapshot().await?;
        timeout(CALL_MAX, stream.write_to(&mut file)).await??;

        self.ensure_current(member)?;
        self.check_snapshot("snapshots", file, 1)
    }

    /// Returns the file's revision, which must be at least `oldest`.
    pub(in crate::operator) fn check_snapshot(
        &self,
        what: &'static str,
        file: Vec<u8>,
        oldest: i64,
    ) -> anyhow::Result<i64> {
        let contents = contents(file, &format!("{}/", self.user));
        self.judge(what, |state| {
            let broken = |text| Promise::RealBackups.violation(text);
            let (revision, pairs) = contents.map_err(|error| broken(format!("{error:#}")))?;
            match state.ledger.read(revision, &pairs, oldest) {
                Err(it) if it.rule == Promise::WritesStay.rule() => Err(broken(it.text)),
                checked => checked.map(|()| revision),
            }
        })
    }
}

/// The revision that etcd would start at, and the keys of a prefix. None of those is ever deleted.
fn contents(file: Vec<u8>, prefix: &str) -> anyhow::Result<(i64, Vec<KeyValue>)> {
    let database = Database::open(Cursor::new(file))?;
    let meta = database.bucket(b"meta")?.context("no metadata")?;
    let mut revision = meta.get(b"finishedCompactRev")?.map_or(0, |it| it.as_slice().get_i64());

    let mut pairs = BTreeMap::new();
    for entry in database.bucket(b"key")?.context("no keys")?.iter_from(b"") {
        let (key, value) = entry?;
        revision = revision.max(key.as_slice().get_i64());
        let pair = KeyValue::decode(value.as_slice())?;
        if pair.key.starts_with(prefix.as_bytes()) {
            pairs.insert(pair.key.clone(), pair);
        }
    }
    Ok((revision, pairs.into_values().collect()))
}
