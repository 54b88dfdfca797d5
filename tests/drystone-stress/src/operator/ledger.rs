//! What clients wrote, and whether an answer is a state that the cluster had.
//!
//! Every write is a put with a value of its own, so each revision after the first is exactly one
//! write. The ledger learns which from acknowledgements and from reads, and no two of them may disagree.
//! A put without conditions shows if it is applied twice, as when a log is replayed onto a backup.
//! The operator reports the exceptions, such as an online restore: see `switches`.

mod switches;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_api::mvccpb::KeyValue;
use rand::RngCore as _;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

const KEYS: usize = 16;
const VALUE_BYTES: usize = 1024;
/// The size of the values that no compaction removes.
pub(super) const LIVE_BYTES: u64 = (KEYS * VALUE_BYTES) as u64;

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The value of each write, by its number.
    values: Vec<Bytes>,
    /// Writes that may take effect, and whose revision is not known.
    open: BTreeSet<usize>,
    /// The write of each known revision.
    writes: BTreeMap<i64, usize>,
    /// The newest revision that a client was told. No linearizable read may show an older one.
    newest: i64,
    /// The revisions that are not writes.
    gaps: Vec<RangeInclusive<i64>>,
    /// The keys right after each online restore or rollback, by its revision.
    switches: BTreeMap<i64, Vec<KeyValue>>,
    /// The create revision of each key, as last read.
    created: BTreeMap<Bytes, i64>,
}

fn key(number: usize) -> String {
    format!("operator/{:02}", number % KEYS)
}

/// A read of all that is written.
pub(super) fn everything(serializable: bool) -> pb::RangeRequest {
    pb::RangeRequest {
        key: "operator/".into(),
        range_end: "operator0".into(),
        serializable,
        ..Default::default()
    }
}

impl Ledger {
    pub(super) fn newest(&self) -> i64 {
        self.newest
    }

    /// The number and the request of a new write.
    pub(super) fn begin(&mut self) -> (usize, pb::PutRequest) {
        let number = self.values.len();
        // Bytes that do not compress, so that the size of a store shows whether it has the data.
        let mut value = vec![0; VALUE_BYTES];
        rand::rng().fill_bytes(&mut value);
        value[..size_of::<usize>()].copy_from_slice(&number.to_be_bytes());
        let value = Bytes::from(value);
        self.values.push(value.clone());
        self.open.insert(number);
        (number, pb::PutRequest { key: key(number).into(), value, ..Default::default() })
    }

    /// Notes an acknowledgement. `oldest` was the newest revision when the write began.
    pub(super) fn acknowledge(
        &mut self,
        number: usize,
        revision: i64,
        oldest: i64,
    ) -> anyhow::Result<()> {
        ensure!(revision > oldest, "a write gets revision {revision}, after revision {oldest}");
        self.place(number, revision)?;
        self.newest = self.newest.max(revision);
        Ok(())
    }

    fn place(&mut self, number: usize, revision: i64) -> anyhow::Result<()> {
        if let Some(known) = self.writes.get(&revision) {
            ensure!(
                *known == number,
                "revision {revision} is write {number}, and was write {known}"
            );
            return Ok(());
        }
        ensure!(
            self.gap_at(revision).is_none(),
            "write {number} has the skipped revision {revision}"
        );
        let is_restored =
            self.base(revision).1.iter().any(|pair| pair.value == self.values[number]);
        ensure!(
            !is_restored && self.open.remove(&number),
            "write {number} appears again at revision {revision}"
        );
        self.writes.insert(revision, number);
        Ok(())
    }

    /// Checks the answer to a read of [`everything`], which must not be older than `oldest`.
    pub(super) fn check(
        &mut self,
        revision: i64,
        pairs: &[KeyValue],
        oldest: i64,
    ) -> anyhow::Result<()> {
        ensure!(revision >= oldest, "it shows revision {revision}, and {oldest} was acknowledged");
        self.check_versions(revision, pairs)?;
        for pair in pairs {
            let number = self.number_of(pair).with_context(|| {
                format!("nobody wrote its value of revision {}", pair.mod_revision)
            })?;
            ensure!(pair.mod_revision <= revision, "write {number} is newer than the answer");
            let (start, base) = self.base(revision);
            if pair.mod_revision > start {
                self.place(number, pair.mod_revision)?;
            } else {
                ensure!(base.contains(pair), "write {number} is not part of revision {start}");
            }
            self.created.insert(pair.key.clone(), pair.create_revision);

            let mut later = self.writes.range(pair.mod_revision.max(start) + 1..revision + 1);
            if let Some((at, _)) = later.find(|(_, other)| *other % KEYS == number % KEYS) {
                anyhow::bail!("at revision {revision} it lacks the write of revision {at}");
            }
        }
        Ok(())
    }

    fn number_of(&self, pair: &KeyValue) -> Option<usize> {
        let number = usize::from_be_bytes(*pair.value.first_chunk()?);
        let is_written = *self.values.get(number)? == pair.value && key(number) == pair.key;
        is_written.then_some(number)
    }

    /// Forgets the writes after a revision: the operator has given them up.
    pub(super) fn go_back(&mut self, revision: i64) {
        self.writes.retain(|at, _| *at <= revision);
        self.gaps.retain(|gap| *gap.end() <= revision);
        self.switches.retain(|at, _| *at <= revision);
        self.newest = revision;
    }
}

#[cfg(test)]
mod tests;
