//! A backup job for each member, and the check of the files that it saves.

use super::{CALL_MAX, Clients, RETRY_PAUSE};
use crate::members::everything;
use anyhow::Context as _;
use bytes::Buf as _;
use drystone_api::etcdserverpb as pb;
use drystone_api::mvccpb::KeyValue;
use drystone_bolt::Database;
use drystone_judge::promises::{EtcdView, Promise};
use prost::Message as _;
use std::io::Cursor;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const PAUSE: Duration = Duration::from_secs(12);
/// A member that is catching up changes the most, so it is asked so many times without a pause.
const EAGER_SAVES: u32 = 200;
/// A member that lacks so many revisions is catching up.
const LAG: i64 = 20;
/// A record's key is two revisions with a separator. A tombstone's has one more byte.
const RECORD_KEY_BYTES: usize = 17;

/// What etcd would start with.
pub(in crate::operator) struct Contents {
    revision: i64,
    view: EtcdView,
}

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
        Ok(self.check_snapshot("snapshots", file, 1)?.revision)
    }

    /// The file's revision must be at least `oldest`.
    pub(in crate::operator) fn check_snapshot(
        &self,
        what: &'static str,
        file: Vec<u8>,
        oldest: i64,
    ) -> anyhow::Result<Contents> {
        let contents = self.load_as_etcd(file)?;
        let prefix = format!("{}/", self.user);
        let own = contents.view.pairs().filter(|pair| pair.key.starts_with(prefix.as_bytes()));
        let own = Vec::from_iter(own.cloned());

        self.judge(what, |state| match state.ledger.read(contents.revision, &own, oldest) {
            Err(it) if it.rule == Promise::WritesStay.rule() => {
                Err(Promise::RealBackups.violation(it.text))
            }
            checked => checked,
        })?;
        Ok(contents)
    }

    /// Reads a snapshot or an export, and checks that etcd would number its keys as they are stored.
    pub(in crate::operator) fn load_as_etcd(&self, file: Vec<u8>) -> anyhow::Result<Contents> {
        let unreadable = |error| Promise::RealBackups.violation(format!("{error:#}"));
        let contents = Contents::read(file).map_err(unreadable);
        let contents = self.judge("files", |_| contents)?;

        // The run's verdict will have the violation.
        let _ = self.judge("numberings", |_| contents.view.check());
        Ok(contents)
    }

    /// Compares all keys of a snapshot with a member's. Fails only if the member does not serve that revision.
    pub(in crate::operator) async fn compare_snapshot(
        &self,
        member: usize,
        contents: &Contents,
    ) -> anyhow::Result<()> {
        let request = pb::RangeRequest { revision: contents.revision, ..everything() };
        let served = self.of(member).range(request).await?.kvs;
        let _ = self.judge("whole snapshots", |_| contents.view.compare(&served));
        Ok(())
    }
}

impl Contents {
    fn read(file: Vec<u8>) -> anyhow::Result<Contents> {
        let database = Database::open(Cursor::new(file))?;
        let meta = database.bucket(b"meta")?.context("no metadata")?;
        let compacted = meta.get(b"finishedCompactRev")?.map_or(0, |it| it.as_slice().get_i64());

        let mut contents = Contents { revision: compacted, view: EtcdView::default() };
        for entry in database.bucket(b"key")?.context("no keys")?.iter_from(b"") {
            let (key, value) = entry?;
            let revision = key.as_slice().get_i64();
            let pair = KeyValue::decode(value.as_slice())?;
            contents.revision = contents.revision.max(revision);
            if key.len() > RECORD_KEY_BYTES {
                contents.view.delete(pair.key);
            } else {
                contents.view.put(revision, pair);
            }
        }
        Ok(contents)
    }
}
