//! Chooses a base for a value.
//!
//! The pods of a workload are neighbors by name, so the bases of the nearest keys are tried. A value without a
//! fitting base is stored whole. Only a second, similar value becomes a base, so unique values cost no extra read.
//!
//! The maps here are only hints, and start empty. But each base in them must still be stored.

use crate::bounded::BoundedMap;
use crate::codec::{self, Differ, common_prefix};
use crate::format::{Delta, GROWTH_MAX, client_key};
use crate::sketch::{Sketch, looks_random};
use bytes::Bytes;
use drystone_probe::{mark, mutant};
use drystone_types::Revision;
use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::RangeInclusive;

/// Smaller values share a block in the engine, which compresses them together. Larger ones would flood the cache.
pub(crate) const VALUE_BYTES: RangeInclusive<usize> = 1 << 10..=2 << 20;
/// A delta has at most the length of its value divided by this.
const DELTA_SHARE: usize = 10;
/// The bases, and the whole values, that a value is compared with.
const TRIES_MAX: usize = 4;

/// A value that may be stored as a delta.
pub(crate) struct Subject<'a> {
    pub(crate) revision: Revision,
    key: &'a [u8],
    value: &'a [u8],
}

impl<'a> Subject<'a> {
    pub(crate) fn new(revision: Revision, value: &'a [u8]) -> Option<Self> {
        if !VALUE_BYTES.contains(&value.len()) || looks_random(value) {
            return None;
        }
        Some(Self { revision, key: client_key(value)?, value })
    }
}

#[derive(Debug)]
pub(crate) struct Encoder {
    /// The newest base that was copied from each key, with its length.
    bases: BoundedMap<Bytes, (Revision, usize)>,
    /// The newest whole value of each key.
    whole: BoundedMap<Bytes, (Revision, Sketch)>,
    /// The prefixes with quotas. Every tenant has one.
    quotas: BTreeSet<Bytes>,
    differ: Differ,
    decoded: Vec<u8>,
}

impl Encoder {
    pub(crate) fn new(hint_bytes: usize, quotas: BTreeSet<Bytes>) -> Self {
        Self {
            bases: BoundedMap::new(hint_bytes / 2),
            whole: BoundedMap::new(hint_bytes / 2),
            quotas,
            differ: Differ::default(),
            decoded: Vec::new(),
        }
    }

    /// A stored base that fits, and the record that refers to it.
    pub(crate) fn encode(
        &mut self,
        subject: &Subject<'_>,
        load: impl Fn(Revision) -> Option<Bytes>,
    ) -> Option<(Revision, Vec<u8>)> {
        let length = subject.value.len();
        let mut checksum = None;
        for (key, (id, base_length)) in self.nearest(&self.bases, subject.key, |hint| *hint) {
            // A much longer base would also make reads cost more than their responses.
            if !(length - length / DELTA_SHARE..=GROWTH_MAX * length).contains(&base_length) {
                continue;
            }

            let Some(base) = load(id) else { continue };
            let checksum = *checksum.get_or_insert_with(|| crc32c::crc32c(subject.value));
            if let Some(record) = self.record(subject.value, checksum, id, &base) {
                mark!("delta.base_shared");
                self.bases.get(&key);
                return Some((id, record));
            }
        }
        None
    }

    /// A similar value that was stored whole. If there is none, this one is remembered.
    pub(crate) fn find_similar(&mut self, subject: &Subject<'_>) -> Option<Revision> {
        let if_similar = |(revision, sketch): &(Revision, Sketch)| {
            (*revision != subject.revision && sketch.resembles(subject.value)).then_some(*revision)
        };
        let neighbors = self.nearest(&self.whole, subject.key, if_similar);
        if let Some((key, similar)) = neighbors.iter().find(|(_, similar)| similar.is_some()) {
            self.whole.remove(key);
            return *similar;
        }

        let hint = (subject.revision, Sketch::of(subject.value));
        self.whole.insert(Bytes::copy_from_slice(subject.key), hint, subject.key.len());
        None
    }

    /// The record of a value that is its own base. The caller must store that base.
    pub(crate) fn encode_as_base(&mut self, subject: &Subject<'_>) -> Option<Vec<u8>> {
        let Subject { revision, value, .. } = *subject;
        let record = self.record(value, crc32c::crc32c(value), revision, value)?;
        self.add_base(subject);
        Some(record)
    }

    pub(crate) fn add_base(&mut self, base: &Subject<'_>) {
        let hint = (base.revision, base.value.len());
        self.bases.insert(Bytes::copy_from_slice(base.key), hint, base.key.len());
    }

    pub(crate) fn forget_bases(&mut self, is_deleted: impl Fn(&Revision) -> bool) {
        self.bases.retain(|_, (id, _)| !is_deleted(id));
    }

    pub(crate) fn forget_prefix(&mut self, prefix: &[u8]) {
        self.bases.retain(|key, _| !key.starts_with(prefix));
        self.whole.retain(|key, _| !key.starts_with(prefix));
    }

    pub(crate) fn set_quota(&mut self, prefix: &[u8], exists: bool) {
        if exists {
            self.quotas.insert(Bytes::copy_from_slice(prefix));
        } else if self.quotas.remove(prefix) {
            // The next tenant with this prefix is another customer.
            self.forget_prefix(prefix);
        }
    }

    fn record(
        &mut self,
        value: &[u8],
        checksum: u32,
        id: Revision,
        base: &[u8],
    ) -> Option<Vec<u8>> {
        let limit = value.len() / DELTA_SHARE;
        let mut record = Vec::with_capacity(limit);
        Delta::put_header(&mut record, id, value.len(), checksum);
        let header_bytes = record.len();
        if !self.differ.diff(base, value, limit, &mut record) {
            return None;
        }

        // A bug in the differ would corrupt the value on every member, so it may only cost space.
        codec::apply(base, &record[header_bytes..], value.len(), &mut self.decoded)?;
        (self.decoded == value && value.len() <= GROWTH_MAX * base.len()).then_some(record)
    }

    /// The hints of the same owner whose keys have the most in common with `key`.
    fn nearest<V, T>(
        &self,
        hints: &BoundedMap<Bytes, V>,
        key: &[u8],
        read: impl Fn(&V) -> T,
    ) -> Vec<(Bytes, T)> {
        let below = hints.range::<[u8]>((Unbounded, Included(key))).rev().take(TRIES_MAX);
        let above = hints.range::<[u8]>((Excluded(key), Unbounded)).take(TRIES_MAX);
        let ranked = below.enumerate().chain(above.enumerate());
        let mut found =
            Vec::from_iter(ranked.map(|(distance, hint)| {
                ((key.len() - common_prefix(hint.0, key), distance), hint)
            }));
        found.sort_by_key(|(rank, _)| *rank);

        let owner = self.owner(key);
        let hints = found.into_iter().take(TRIES_MAX).map(|(_, hint)| hint);
        hints
            .filter(|(other, _)| {
                self.owner(other) == owner || mutant!("delta.base_of_another_tenant")
            })
            .map(|(other, hint)| (other.clone(), read(hint)))
            .collect()
    }

    /// The innermost prefix with a quota and the folder below it, which separates tenants and the customers of a
    /// per-folder quota. Empty outside all quotas.
    fn owner<'a>(&self, key: &'a [u8]) -> &'a [u8] {
        let mut head = key;
        while let Some(prefix) =
            self.quotas.range::<[u8], _>((Unbounded, Included(head))).next_back()
        {
            if let Some(rest) = key.strip_prefix(&prefix[..]) {
                let folder_bytes = memchr::memchr(b'/', rest).map_or(0, |slash| slash + 1);
                return &key[..prefix.len() + folder_bytes];
            }
            head = &key[..common_prefix(prefix, key)];
        }
        &[]
    }
}
