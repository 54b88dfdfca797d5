//! Brings the keys and leases of an offline tenant to a wanted state, by writing only what differs.

use crate::difference::{Choice, Pairs, Rule, is_current, is_growth};
use crate::site::{Keys, Result, Site, Transfer};
use drystone_api::mvccpb::KeyValue;
use drystone_api::transferpb::{Description, Leases, Write, step::Action};
use drystone_probe::mutant;
use prost::Message as _;
use std::collections::BTreeMap;

/// The most keys and leases in one entry. The writes of all other tenants wait for it.
const BATCH_ITEMS_MAX: usize = 256;
const LEASE_BYTES: usize = 24;
/// The revision is raised this much further than needed, so that most batches need no raise.
const RAISE_MARGIN: i64 = 10_000;

/// What one comparison of all keys has found.
#[derive(Clone, Copy, Default)]
pub(crate) struct Pass {
    /// Keys that it has written or deleted.
    pub(crate) changed: u64,
    /// Keys that differ from the wanted ones, and stay because of a lease or a lock.
    pub(crate) spared: u64,
    /// Keys that need more space, and wait for the next pass.
    postponed: u64,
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

    /// Makes the changes that `rule` chooses. Those that free space come first, so the tenant never needs more space
    /// than it has at the start or at the end.
    pub(crate) async fn merge(&mut self, wanted: &impl Keys, rule: &mut impl Rule) -> Result<Pass> {
        let first = self.pass(wanted, rule, !mutant!("transfer.writes_before_deleting")).await?;
        if first.postponed == 0 {
            return Ok(first);
        }

        let second = self.pass(wanted, rule, false).await?;
        Ok(Pass { changed: first.changed + second.changed, ..second })
    }

    async fn pass(
        &mut self,
        wanted: &impl Keys,
        rule: &mut impl Rule,
        postpones_growth: bool,
    ) -> Result<Pass> {
        let site = self.transfer.site;
        let mut pairs = Pairs::new(wanted, site).await?;
        let mut pass = Pass::default();
        let mut compared = 0;
        while let Some((new, old)) = pairs.next().await? {
            site.progress("keys compared", compared);
            compared += 1;

            let differs = new.as_ref().map(|it| &it.value) != old.as_ref().map(|it| &it.value);
            let must_wait = postpones_growth && pairs.has_more_present();
            let choice = rule.choose(new, old.as_ref()).await?;
            match (choice, old) {
                (Choice::Leave, _) => pass.spared += u64::from(differs),
                (Choice::Keep, _) | (Choice::Delete, None) => {}
                (Choice::Put(new, _), old) if is_current(old.as_ref(), &new) => {}
                (Choice::Put(new, _), old) if must_wait && is_growth(old.as_ref(), &new) => {
                    pass.postponed += 1;
                }
                (Choice::Put(new, ttl), _) => {
                    self.put(new, ttl).await?;
                    pass.changed += 1;
                }
                (Choice::Delete, Some(old)) => {
                    self.delete(old).await?;
                    pass.changed += 1;
                }
            }
        }

        self.flush().await?;
        Ok(pass)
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
