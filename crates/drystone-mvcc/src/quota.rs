//! Quotas on prefixes: which one a key is under, and what counts towards it.
//!
//! What counts must be equal on all members, since it decides whether a write is refused. So it is the records
//! that can still be read, whether or not the compacted ones are swept yet. A live key also counts the tombstone that it
//! will leave, so that a delete never needs room.

use crate::codec;
use crate::error::Error;
use crate::index::{Span, Version};
use crate::prefixes::prefixes_of;
use crate::view::View;
use bytes::Bytes;
use drystone_backend::own::{OwnRecord, meta_records};
use drystone_backend::{Batch, Read, Table};
use drystone_common::text::escape;
use drystone_types::KeyRange;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};

/// In [`Table::Meta`], with the prefix behind it: the limit as eight bytes, and 1 if it is for each folder.
const RECORD: &[u8] = OwnRecord::Quota.key();
/// The longest prefix that can get a quota.
const PREFIX_BYTES_MAX: usize = 512;
/// Longer folders share a quota if they begin alike. Their names become keys of records, and etcd's
/// snapshots limit the length of those.
const FOLDER_BYTES_MAX: usize = 1 << 10;
/// The keys of records in [`Table::Key`].
const PUT_KEY_BYTES: u64 = 17;
const TOMBSTONE_KEY_BYTES: u64 = 18;

/// A quota, as an operator has set it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrefixQuota {
    /// The key prefix.
    pub prefix: Bytes,
    /// The limit.
    pub bytes: u64,
    /// Whether the limit applies to each folder below the prefix, rather than to the prefix as a
    /// whole. A folder ends at the next slash.
    pub is_per_folder: bool,
}

/// A prefix or folder with a quota, and its current usage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PrefixUse {
    /// The key prefix.
    pub prefix: Bytes,
    /// The limit.
    pub quota_bytes: u64,
    /// The size of the newest versions.
    pub live_bytes: u64,
    /// Live bytes plus history. It decreases shortly after the whole store is compacted, not
    /// immediately.
    pub used_bytes: u64,
}

/// Why a quota cannot be set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuotaError {
    /// The prefix is empty or too long.
    #[error("the prefix must be 1 to {PREFIX_BYTES_MAX} bytes long")]
    Prefix,
    /// Keys would be under two quotas.
    #[error(
        "the prefix overlaps {}, which already has a quota: remove that quota, or choose a \
         different prefix",
        escape(.0)
    )]
    Overlaps(Bytes),
    /// The quota would change from per-folder to whole-prefix, or vice versa.
    #[error("the prefix already has a quota that was set {} --per-folder: set the new quota the same way, or remove the existing quota first", if *.0 { "with" } else { "without" })]
    OtherKind(bool),
    /// A prefix or folder already uses more than the new quota.
    #[error(
        "{} already uses {} bytes, including {} bytes of history: set a quota that covers the \
         total usage, or delete keys and compact first",
        escape(&.0.prefix), .0.used_bytes, .0.used_bytes - .0.live_bytes
    )]
    BelowUse(PrefixUse),
}

/// What counts for one prefix or folder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Count {
    pub(crate) live_bytes: u64,
    /// Exact while the prefix is compacted at `compacted`; too high after a later compaction.
    pub(crate) used_bytes: u64,
    pub(crate) compacted: i64,
}

/// The quotas of a store, and their counts.
#[derive(Debug, Default)]
pub(crate) struct Quotas {
    by_prefix: BTreeMap<Bytes, PrefixQuota>,
    /// A prefix or folder without one uses nothing.
    pub(crate) counts: BTreeMap<Bytes, Count>,
    /// See [`Store::set_elastic_quotas`](crate::Store::set_elastic_quotas).
    pub(crate) are_elastic: bool,
}

impl PrefixQuota {
    /// The part of a key with this prefix that has the limit. A key that is in no folder has none.
    fn limited_part<'k>(&self, key: &'k [u8]) -> Option<&'k [u8]> {
        let start = self.prefix.len();
        if !self.is_per_folder {
            return Some(&key[..start]);
        }
        let key = &key[..key.len().min(FOLDER_BYTES_MAX)];
        match key[start..].iter().position(|byte| *byte == b'/') {
            Some(slash) => Some(&key[..=start + slash]),
            None => (key.len() == FOLDER_BYTES_MAX).then_some(key),
        }
    }

    /// One folder may have another limit than its siblings. No other quotas may overlap.
    fn allows_inside(&self, inner: &Self) -> bool {
        self.is_per_folder
            && !inner.is_per_folder
            && self.limited_part(&inner.prefix) == Some(&inner.prefix[..])
    }

    fn conflicts_with(&self, other: &Self) -> bool {
        let [outer, inner] = if self.prefix < other.prefix { [self, other] } else { [other, self] };
        inner.prefix != outer.prefix
            && inner.prefix.starts_with(&outer.prefix)
            && !outer.allows_inside(inner)
    }
}

impl Quotas {
    /// Reads the quotas, without counts.
    pub(crate) fn load(store: &dyn Read) -> Result<Self, Error> {
        let mut quotas = Self::default();
        for (prefix, value) in meta_records(store, RECORD)? {
            let (Some((bytes, [kind @ (0 | 1)])), 1..=PREFIX_BYTES_MAX) =
                (value.split_first_chunk(), prefix.len())
            else {
                return Err(Error::corrupt(
                    Table::Meta,
                    &[RECORD, &prefix].concat(),
                    "not a valid quota record",
                ));
            };
            let bytes = u64::from_be_bytes(*bytes);
            let quota = PrefixQuota { prefix: prefix.clone(), bytes, is_per_folder: *kind == 1 };
            quotas.by_prefix.insert(prefix, quota);
        }
        Ok(quotas)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &PrefixQuota> {
        self.by_prefix.values()
    }

    /// The prefix or folder whose limit a key is under, and that limit.
    pub(crate) fn limit_of<'k>(&self, key: &'k [u8]) -> Option<(&'k [u8], u64)> {
        let last_up_to = |key| {
            self.by_prefix.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()
        };
        let (_, quota) = prefixes_of(key, last_up_to).next()?;
        Some((quota.limited_part(key)?, quota.bytes))
    }

    /// The use of the prefix or folder whose limit a key is under.
    pub(crate) fn use_of(&self, key: &[u8]) -> Option<PrefixUse> {
        let (prefix, quota_bytes) = self.limit_of(key)?;
        let count = self.counts.get(prefix).copied().unwrap_or_default();
        Some(count.of(Bytes::copy_from_slice(prefix), quota_bytes))
    }

    /// All prefixes with a limit, and the folders that use any of theirs, ascending.
    pub(crate) fn uses(&self) -> Vec<PrefixUse> {
        let unused = self.all().filter(|quota| !quota.is_per_folder).map(|quota| &quota.prefix);
        let unused = unused.filter(|prefix| !self.counts.contains_key(*prefix));
        let all = self.counts.keys().chain(unused);
        let mut uses = Vec::from_iter(all.filter_map(|prefix| self.use_of(prefix)));
        uses.sort_by(|one, other| one.prefix.cmp(&other.prefix));
        uses
    }

    /// Whether a quota can be set if its prefixes or folders have these counts.
    fn check(&self, quota: &PrefixQuota, counts: &[(Bytes, Count)]) -> Result<(), QuotaError> {
        if !(1..=PREFIX_BYTES_MAX).contains(&quota.prefix.len()) {
            return Err(QuotaError::Prefix);
        }
        if let Some(other) = self.all().find(|other| quota.conflicts_with(other)) {
            return Err(QuotaError::Overlaps(other.prefix.clone()));
        }
        if let Some(old) = self.by_prefix.get(&quota.prefix)
            && old.is_per_folder != quota.is_per_folder
        {
            return Err(QuotaError::OtherKind(old.is_per_folder));
        }
        let has_own = |prefix: &Bytes| quota.is_per_folder && self.by_prefix.contains_key(prefix);
        let limited = counts.iter().filter(|(prefix, _)| !has_own(prefix));
        match limited.max_by_key(|(_, count)| count.used_bytes) {
            Some((prefix, count)) if count.used_bytes > quota.bytes => {
                Err(QuotaError::BelowUse(count.of(prefix.clone(), quota.bytes)))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn set(&mut self, out: &mut Batch, quota: PrefixQuota, counts: Vec<(Bytes, Count)>) {
        let value = [&quota.bytes.to_be_bytes()[..], &[u8::from(quota.is_per_folder)]].concat();
        out.put(Table::Meta, [RECORD, &quota.prefix].concat(), value);
        for counted in self.counted_below(&quota.prefix) {
            self.counts.remove(&counted);
        }
        self.counts.extend(counts);
        self.by_prefix.insert(quota.prefix.clone(), quota);
    }

    pub(crate) fn contains(&self, prefix: &[u8]) -> bool {
        self.by_prefix.contains_key(prefix)
    }

    pub(crate) fn remove(&mut self, out: &mut Batch, prefix: &[u8]) {
        self.by_prefix.remove(prefix);
        out.delete(Table::Meta, [RECORD, prefix].concat());
        for counted in self.counted_below(prefix) {
            if self.limit_of(&counted).is_none() {
                self.counts.remove(&counted);
            }
        }
    }

    fn counted_below(&self, prefix: &[u8]) -> Vec<Bytes> {
        let below = KeyRange::prefix(prefix);
        self.counts.range::<[u8], _>(below.bounds()).map(|(counted, _)| counted.clone()).collect()
    }

    /// Counts a change of a key, whose pair has these lengths `before` and `after` it.
    pub(crate) fn count_change(&mut self, key: &[u8], before: Option<usize>, after: Option<usize>) {
        let Some((prefix, _)) = self.limit_of(key) else { return };
        let count = match self.counts.get_mut(prefix) {
            Some(count) => count,
            None => self.counts.entry(Bytes::copy_from_slice(prefix)).or_default(),
        };
        let tombstone = tombstone_bytes(key.len());
        let live = |length: Option<usize>| length.map_or(0, |it| put_bytes(it) + tombstone);
        count.live_bytes = count.live_bytes + live(after) - live(before);
        count.used_bytes += if before.is_some() { after.map_or(0, put_bytes) } else { live(after) };
    }
}

impl Count {
    fn of(self, prefix: Bytes, quota_bytes: u64) -> PrefixUse {
        PrefixUse { prefix, quota_bytes, live_bytes: self.live_bytes, used_bytes: self.used_bytes }
    }
}

fn put_bytes(pair_bytes: usize) -> u64 {
    PUT_KEY_BYTES + pair_bytes as u64
}

fn tombstone_bytes(key_bytes: usize) -> u64 {
    TOMBSTONE_KEY_BYTES + codec::field_length(key_bytes) as u64
}

/// How much a live key counts toward a quota, given the lengths of the key and its encoded pair.
#[must_use]
pub fn live_cost(key_bytes: usize, pair_bytes: usize) -> u64 {
    put_bytes(pair_bytes) + tombstone_bytes(key_bytes)
}

/// An upper bound on the usage that a put adds, given the lengths of its key and value.
#[must_use]
pub(crate) fn put_cost(key_bytes: usize, value_bytes: usize) -> u64 {
    const NUMBERS_BYTES_MAX: usize = 4 * 11;
    let fields = codec::field_length(key_bytes) + codec::field_length(value_bytes);
    put_bytes(fields + NUMBERS_BYTES_MAX) + tombstone_bytes(key_bytes)
}

impl View<'_> {
    /// Counts a prefix as if it were compacted at `compacted`. Passes each record of its history to `history`:
    /// the first revision at which a compaction removes it, and its bytes.
    pub(crate) fn count_at(
        &self,
        prefix: &[u8],
        compacted: i64,
        history: &mut dyn FnMut(i64, u64),
    ) -> Count {
        let mut count = Count { compacted, ..Count::default() };
        let _ = self.tree.visit(Span::of(&KeyRange::prefix(prefix)), false, &mut |key, entry| {
            let tombstone = tombstone_bytes(key.len());
            let mut add = |removed_at: i64, bytes: u64| {
                if removed_at > compacted {
                    count.used_bytes += bytes;
                    history(removed_at, bytes);
                }
            };
            let mut newest_put = None;
            for (Version { main, tombstone: is_deletion, .. }, length) in entry.lengths() {
                newest_put.take().into_iter().for_each(|replaced| add(main, replaced));
                match is_deletion {
                    true => add(main + 1, tombstone),
                    false => newest_put = Some(put_bytes(length)),
                }
            }
            count.live_bytes += newest_put.map_or(0, |bytes| bytes + tombstone);
            ControlFlow::Continue(())
        });
        count.used_bytes += count.live_bytes;
        count
    }

    /// The count of a prefix.
    pub(crate) fn count_of(&self, prefix: &[u8], history: &mut dyn FnMut(i64, u64)) -> Count {
        self.count_at(prefix, self.compacted_in(&KeyRange::prefix(prefix)), history)
    }

    /// Whether a quota can be set. History is no obstacle to an elastic quota, which compacts it.
    pub(crate) fn check_quota(
        &self,
        quotas: &Mutex<Quotas>,
        quota: &PrefixQuota,
    ) -> Result<(), QuotaError> {
        let are_elastic = quotas.lock().are_elastic;
        let mut counts = self.counts_for(quota);
        for (prefix, count) in &mut counts {
            if are_elastic && count.used_bytes > quota.bytes {
                *count = self.count_at(prefix, self.revision, &mut |_, _| {});
            }
        }
        quotas.lock().check(quota, &counts)
    }

    /// The counts of the prefix or the folders that a quota limits, if they use anything.
    pub(crate) fn counts_for(&self, quota: &PrefixQuota) -> Vec<(Bytes, Count)> {
        let mut limited = Vec::<Bytes>::new();
        if quota.is_per_folder {
            let all = KeyRange::prefix(&quota.prefix);
            self.tree.for_each(Span::of(&all), false, |key, _| {
                if let Some(folder) = quota.limited_part(key)
                    && limited.last().is_none_or(|last| last != folder)
                {
                    limited.push(Bytes::copy_from_slice(folder));
                }
            });
        } else {
            limited.push(quota.prefix.clone());
        }
        let counted = limited.into_iter().map(|it| (self.count_of(&it, &mut |_, _| {}), it));
        counted.filter(|(count, _)| count.used_bytes > 0).map(|(count, it)| (it, count)).collect()
    }
}
