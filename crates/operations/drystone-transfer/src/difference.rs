//! Compares a tenant's keys with the wanted ones, key by key.

use crate::site::{Cursor, Keys, Result};
use drystone_api::mvccpb::KeyValue;
use drystone_types::LeaseId;
use prost::Message as _;
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// The key of the record in which the store keeps a pair.
const RECORD_KEY_BYTES: usize = 17;
/// The new revisions and lease ID of a pair may take this much more space than those that it comes with.
const RENUMBERING_BYTES_MAX: usize = 24;

/// What to do with one key.
pub(crate) enum Choice {
    /// It stays, because of a lease or a lock.
    Leave,
    /// It stays, because a running Kubernetes cluster needs it as it is.
    Keep,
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

/// How one kind of transfer decides about a key. At least one of the two pairs exists.
pub(crate) trait Rule {
    async fn choose(
        &mut self,
        wanted: Option<KeyValue>,
        present: Option<&KeyValue>,
    ) -> Result<Choice>;
}

/// The wanted and the present pair of each key that is in either set, in ascending order.
pub(crate) struct Pairs<'a, W, P> {
    wanted: Cursor<'a, W>,
    present: Cursor<'a, P>,
    next_wanted: Option<KeyValue>,
    next_present: Option<KeyValue>,
}

impl<'a, W: Keys, P: Keys> Pairs<'a, W, P> {
    pub(crate) async fn new(wanted: &'a W, present: &'a P) -> Result<Self> {
        let mut wanted = Cursor::new(wanted);
        let mut present = Cursor::new(present);
        let next_wanted = wanted.next().await?;
        let next_present = present.next().await?;
        Ok(Self { wanted, present, next_wanted, next_present })
    }

    pub(crate) async fn next(&mut self) -> Result<Option<(Option<KeyValue>, Option<KeyValue>)>> {
        let order = match (&self.next_wanted, &self.next_present) {
            (Some(wanted), Some(present)) => wanted.key.cmp(&present.key),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => return Ok(None),
        };

        let mut wanted = None;
        let mut present = None;
        if order.is_le() {
            wanted = std::mem::replace(&mut self.next_wanted, self.wanted.next().await?);
        }
        if order.is_ge() {
            present = std::mem::replace(&mut self.next_present, self.present.next().await?);
        }
        Ok(Some((wanted, present)))
    }

    /// Whether a key follows that could be deleted or shrunk.
    pub(crate) fn has_more_present(&self) -> bool {
        self.next_present.is_some()
    }
}

/// A stale copy may have the right value under a lower mod revision than clients have seen since.
pub(crate) fn is_current(present: Option<&KeyValue>, wanted: &KeyValue) -> bool {
    let numbers = |it: &KeyValue| (it.create_revision, it.version, it.lease);
    present.is_some_and(|present| {
        numbers(present) == numbers(wanted)
            && present.value == wanted.value
            && present.mod_revision >= wanted.mod_revision
    })
}

/// Whether the tenant needs more space once `wanted` has replaced `present`.
pub(crate) fn is_growth(present: Option<&KeyValue>, wanted: &KeyValue) -> bool {
    present.is_none_or(|present| wanted.value.len() > present.value.len())
}

/// What a transfer would do to a tenant, if the tenant did not change in the meantime.
#[derive(Clone, Debug, Default)]
pub struct Forecast {
    /// The space that the written pairs take in the store.
    pub written_bytes: u64,
    /// The space of the pairs that are replaced or deleted, which a compaction frees.
    pub freed_bytes: u64,
    /// Whether any key is created, or gets a longer value.
    pub has_growth: bool,
    /// The size of the largest written key with its value, and that key.
    pub largest: (usize, Vec<u8>),
    /// The Kubernetes Lease objects that stay as they are.
    pub lease_objects: u64,
}

impl Forecast {
    /// Reads both sets of keys, which the store keeps below `prefix`.
    pub(crate) async fn of(
        wanted: &impl Keys,
        present: &impl Keys,
        prefix: &str,
        rule: &mut impl Rule,
    ) -> Result<Self> {
        let stored = |pair: &KeyValue| RECORD_KEY_BYTES + prefix.len() + pair.encoded_len();
        let mut forecast = Self::default();
        let mut pairs = Pairs::new(wanted, present).await?;
        while let Some((new, mut old)) = pairs.next().await? {
            // A restore begins by revoking the stand-ins of earlier ones, so their keys may be created again.
            let revoked = old.take_if(|it| LeaseId(it.lease).is_stand_in());
            forecast.freed_bytes += revoked.as_ref().map_or(0, stored) as u64;

            match rule.choose(new, old.as_ref()).await? {
                Choice::Leave | Choice::Keep => continue,
                Choice::Put(new, _) if is_current(old.as_ref(), &new) => continue,
                Choice::Delete => {}
                Choice::Put(new, _) => {
                    let size = new.key.len() + new.value.len();
                    if size > forecast.largest.0 {
                        forecast.largest = (size, new.key.to_vec());
                    }
                    forecast.has_growth |= is_growth(old.as_ref(), &new);
                    forecast.written_bytes += (stored(&new) + RENUMBERING_BYTES_MAX) as u64;
                }
            }
            forecast.freed_bytes += old.as_ref().map_or(0, stored) as u64;
        }
        Ok(forecast)
    }
}
