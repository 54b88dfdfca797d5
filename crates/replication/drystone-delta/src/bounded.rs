//! An ordered map with a memory limit. It evicts by the clock algorithm.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::ops::{Bound, RangeBounds};

#[derive(Debug)]
pub(crate) struct BoundedMap<K, V> {
    entries: BTreeMap<K, Entry<V>>,
    /// The key that was last considered for eviction.
    hand: Option<K>,
    bytes: usize,
    bytes_max: usize,
}

#[derive(Debug)]
struct Entry<V> {
    value: V,
    bytes: usize,
    is_used: bool,
}

impl<K: Ord + Clone, V> BoundedMap<K, V> {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { entries: BTreeMap::new(), hand: None, bytes: 0, bytes_max }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Also protects the entry from the next round of evictions.
    pub(crate) fn get(&mut self, key: &K) -> Option<&V> {
        let entry = self.entries.get_mut(key)?;
        entry.is_used = true;
        Some(&entry.value)
    }

    pub(crate) fn range<Q: Ord + ?Sized>(
        &self,
        range: impl RangeBounds<Q>,
    ) -> impl DoubleEndedIterator<Item = (&K, &V)>
    where
        K: Borrow<Q>,
    {
        self.entries.range(range).map(|(key, entry)| (key, &entry.value))
    }

    /// `heap_bytes` is the memory that the key and the value point to.
    pub(crate) fn insert(&mut self, key: K, value: V, heap_bytes: usize) {
        self.remove(&key);
        // The nodes of a B-tree may be half empty.
        let bytes = heap_bytes + 2 * size_of::<(K, Entry<V>)>();
        if bytes > self.bytes_max {
            return;
        }

        while self.bytes + bytes > self.bytes_max {
            self.advance_hand();
        }
        self.bytes += bytes;
        self.entries.insert(key, Entry { value, bytes, is_used: false });
    }

    pub(crate) fn remove(&mut self, key: &K) {
        self.bytes -= self.entries.remove(key).map_or(0, |entry| entry.bytes);
    }

    pub(crate) fn retain(&mut self, keep: impl Fn(&K, &V) -> bool) {
        self.entries.retain(|key, entry| keep(key, &entry.value));
        self.bytes = self.entries.values().map(|entry| entry.bytes).sum();
    }

    fn advance_hand(&mut self) {
        let after = self.hand.take().map_or(Bound::Unbounded, Bound::Excluded);
        let Some((key, entry)) = self.entries.range_mut((after, Bound::Unbounded)).next() else {
            return;
        };

        let key = key.clone();
        if !std::mem::take(&mut entry.is_used) {
            self.remove(&key);
        }
        self.hand = Some(key);
    }
}
