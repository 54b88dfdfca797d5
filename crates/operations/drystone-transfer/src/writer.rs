//! Brings the keys and leases of an offline tenant to a wanted state, by writing only what differs.

use crate::site::{Cursor, Keys, Result, Site, Transfer};
use drystone_api::mvccpb::KeyValue;
use drystone_api::transferpb::{Description, Leases, Write, step::Action};
use prost::Message as _;
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// The most keys and leases in one entry. The writes of all other tenants wait for it.
const BATCH_ITEMS_MAX: usize = 256;
const LEASE_BYTES: usize = 24;
/// The revision is raised this much further than needed, so that most batches need no raise.
const RAISE_MARGIN: i64 = 10_000;

/// What to do with one key.
pub(crate) enum Choice {
    Leave,
    Delete,
    /// With the TTL of the pair's lease, if it has one.
    Put(KeyValue, Option<i64>),
}

impl Choice {
    /// Copies a pair, unless it is missing or its lease is not in `leases`.
    pub(crate) fn copy(pair: Option<KeyValue>, leases: &BTreeMap<i64, i64>) -> Self {
        let Some(pair) = pair else { return Self::Delete };
        match leases.get(&pair.lease).copied() {
            None if pair.lease != 0 => Self::Delete,
            ttl => Self::Put(pair, ttl),
        }
    }
}

pub(crate) struct Writer<'a, S> {
    transfer: &'a Transfer<'a, S>,
    /// The cluster is at this revision or a later one.
    revision: i64,
    /// The leases that the tenant had, or that were granted since.
    leases: BTreeMap<i64, i64>,
    batch: Write,
    batch_bytes: usize,
}

impl<'a, S: Site> Writer<'a, S> {
    pub(crate) fn new(transfer: &'a Transfer<'a, S>, tenant: &Description) -> Self {
        let leases = tenant.leases.clone();
        Self {
            transfer,
            revision: tenant.revision,
            leases,
            batch: Write::default(),
            batch_bytes: 0,
        }
    }

    /// Passes each key's wanted and present pair to `choose`. Returns how many keys it has changed.
    pub(crate) async fn merge(
        &mut self,
        wanted: &impl Keys,
        mut choose: impl FnMut(Option<KeyValue>, Option<&KeyValue>) -> Choice,
    ) -> Result<u64> {
        let mut wanted = Cursor::new(wanted);
        let mut present = Cursor::new(self.transfer.site);
        let mut next_wanted = wanted.next().await?;
        let mut next_present = present.next().await?;

        let mut changed = 0;
        for compared in 0.. {
            let order = match (&next_wanted, &next_present) {
                (Some(wanted), Some(present)) => wanted.key.cmp(&present.key),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (None, None) => break,
            };
            let mut new = None;
            let mut old = None;
            if order.is_le() {
                new = std::mem::replace(&mut next_wanted, wanted.next().await?);
            }
            if order.is_ge() {
                old = std::mem::replace(&mut next_present, present.next().await?);
            }

            self.transfer.site.progress("keys compared", compared);
            match (choose(new, old.as_ref()), old) {
                (Choice::Leave, _) | (Choice::Delete, None) => continue,
                (Choice::Put(new, _), Some(old)) if is_current(&old, &new) => continue,
                (Choice::Put(new, ttl), _) => self.put(new, ttl).await?,
                (Choice::Delete, Some(old)) => self.delete(old).await?,
            }
            changed += 1;
        }

        self.flush().await?;
        Ok(changed)
    }

    /// Keys must ascend until the next [`Self::flush`].
    pub(crate) async fn put(&mut self, pair: KeyValue, ttl: Option<i64>) -> Result<()> {
        if let Some(ttl) = ttl {
            self.grant(pair.lease, ttl).await?;
        }
        self.make_room(pair.encoded_len()).await?;
        self.batch.pairs.push(pair);
        Ok(())
    }

    pub(crate) async fn delete(&mut self, pair: KeyValue) -> Result<()> {
        self.put(KeyValue { key: pair.key, ..KeyValue::default() }, None).await
    }

    async fn grant(&mut self, id: i64, ttl: i64) -> Result<()> {
        if self.leases.insert(id, ttl) != Some(ttl) {
            self.make_room(LEASE_BYTES).await?;
            self.batch.leases.insert(id, ttl);
        }
        Ok(())
    }

    /// Grants these leases, and revokes all others with their keys.
    pub(crate) async fn set_leases(&mut self, wanted: &BTreeMap<i64, i64>) -> Result<()> {
        for (id, ttl) in wanted {
            self.grant(*id, *ttl).await?;
        }
        self.flush().await?;

        let ended =
            Vec::from_iter(self.leases.keys().copied().filter(|id| !wanted.contains_key(id)));
        for ids in ended.chunks(BATCH_ITEMS_MAX) {
            self.transfer.step(Action::Revoke(Leases { ids: ids.to_vec() })).await?;
        }
        self.leases.clone_from(wanted);
        Ok(())
    }

    async fn make_room(&mut self, bytes: usize) -> Result<()> {
        let items = self.batch.pairs.len() + self.batch.leases.len();
        if items >= BATCH_ITEMS_MAX
            || self.batch_bytes + bytes > self.transfer.site.batch_bytes_max()
        {
            self.flush().await?;
        }
        self.batch_bytes += bytes;
        Ok(())
    }

    pub(crate) async fn raise(&mut self, revision: i64) -> Result<()> {
        if revision > self.revision {
            self.transfer.step(Action::Raise(revision)).await?;
            self.revision = revision;
        }
        Ok(())
    }

    pub(crate) async fn flush(&mut self) -> Result<()> {
        if std::mem::take(&mut self.batch_bytes) == 0 {
            return Ok(());
        }

        // A key's new mod revision is above all its earlier ones, so a comparison with a stale one always fails.
        let batch = std::mem::take(&mut self.batch);
        let newest = batch.pairs.iter().map(|it| it.mod_revision).max().unwrap_or(0);
        if newest > self.revision {
            self.raise(newest.saturating_add(RAISE_MARGIN)).await?;
        }
        self.revision = self.revision.max(self.transfer.step(Action::Write(batch)).await?);
        Ok(())
    }
}

/// A stale copy may have the right value under a lower mod revision than clients have seen since.
fn is_current(present: &KeyValue, wanted: &KeyValue) -> bool {
    let numbers = |it: &KeyValue| (it.create_revision, it.version, it.lease);
    numbers(present) == numbers(wanted)
        && present.value == wanted.value
        && present.mod_revision >= wanted.mod_revision
}
