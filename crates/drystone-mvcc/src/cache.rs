//! Encoded pairs in memory, by revision.
//!
//! Revisions never change, so the writer and the readers of every snapshot can share one cache, and
//! an eviction changes no answer.

use bytes::Bytes;
use drystone_probe::mark;
use drystone_types::Revision;
use parking_lot::RwLock;
use std::collections::VecDeque;
use std::hash::{BuildHasherDefault, Hasher};
use std::sync::atomic::{AtomicBool, Ordering};

#[cfg(test)]
mod tests;

/// A small cache has fewer shards, because smaller ones would hold next to nothing.
const SHARD_BYTES_MIN: usize = 1 << 20;
const SHARDS_MAX: usize = 16;
/// Memory of a cached pair besides its bytes: its slots in the table and in the queue, and the
/// reference count.
const SLOT_BYTES: usize = 128;
/// The share of the budget for pairs that were just replaced, which watchers read as `prev_kv`
/// some milliseconds later.
const REPLACED_SHARE: usize = 32;
/// A full cache takes one in so many of the pairs that were read from the backend. Pairs that are
/// read often still get in soon, and the others rarely cost an eviction.
const OFFERS_PER_INSERT: usize = 16;
/// Pairs that are looked up together, and the fewest for which that is faster.
const GROUP_MAX: usize = 32;
const GROUP_MIN: usize = 8;

/// The caches of one store.
#[derive(Debug)]
pub(crate) struct Cache {
    current: Lru,
    replaced: Lru,
}

impl Cache {
    pub(crate) fn new(bytes_max: usize) -> Self {
        let replaced = bytes_max / REPLACED_SHARE;
        Self { current: Lru::new(bytes_max - replaced), replaced: Lru::new(replaced) }
    }

    pub(crate) fn get(&self, revision: Revision) -> Option<Bytes> {
        self.current.get(revision).or_else(|| self.replaced.get(revision))
    }

    /// [`Cache::get`] for each revision.
    pub(crate) fn get_many(&self, revisions: &[Revision]) -> Vec<Option<Bytes>> {
        let mut pairs = Vec::with_capacity(revisions.len());
        for group in revisions.chunks(GROUP_MAX) {
            self.current.get_group(group, &mut pairs);
        }
        for (pair, revision) in pairs.iter_mut().zip(revisions).filter(|(pair, _)| pair.is_none()) {
            *pair = self.replaced.get(*revision);
        }
        pairs
    }

    /// May cache the newest pair of a key, which was read from the backend.
    pub(crate) fn offer(&self, revision: Revision, pair: &[u8]) {
        if self.current.admits(revision, pair.len()) {
            self.insert(revision, Bytes::copy_from_slice(pair));
        }
    }

    /// Caches the newest pair of a key.
    pub(crate) fn insert(&self, revision: Revision, pair: Bytes) {
        self.current.insert(revision, pair);
    }

    /// Marks `revision` as no longer its key's newest.
    pub(crate) fn replaced(&self, revision: Revision) {
        if let Some(pair) = self.current.remove(revision) {
            self.replaced.insert(revision, pair);
        }
    }

    /// Removes `revision`.
    pub(crate) fn forget(&self, revision: Revision) {
        self.current.remove(revision);
    }

    /// Bytes that it holds.
    pub(crate) fn bytes(&self) -> usize {
        let caches = [&self.current, &self.replaced];
        caches.iter().flat_map(|lru| lru.shards.iter()).map(|shard| shard.read().bytes).sum()
    }
}

/// Pairs up to a number of bytes; first in, first out, except that pairs which were read since they
/// were last considered stay for one more round.
#[derive(Debug)]
struct Lru {
    shards: Box<[RwLock<Shard>]>,
    shard_bytes_max: usize,
}

#[expect(clippy::disallowed_types, reason = "never iterated, so its order has no effect")]
type Slots = std::collections::HashMap<Revision, Slot, BuildHasherDefault<Mix>>;

#[derive(Debug, Default)]
struct Shard {
    slots: Slots,
    /// Revisions in the order they are considered for eviction. Removed ones stay in it until they
    /// are reached or cleaned up.
    queue: VecDeque<Revision>,
    bytes: usize,
    /// Pairs that were offered while it was full.
    offers: usize,
}

#[derive(Debug)]
struct Slot {
    pair: Bytes,
    read: AtomicBool,
}

impl Slot {
    fn read(&self) -> Bytes {
        // Not written each time, so that processors can share the slot.
        if !self.read.load(Ordering::Relaxed) {
            self.read.store(true, Ordering::Relaxed);
        }
        self.pair.clone()
    }
}

impl Lru {
    fn new(bytes_max: usize) -> Self {
        let shards = 1 << (bytes_max / SHARD_BYTES_MIN).clamp(1, SHARDS_MAX).ilog2();
        Self {
            shards: (0..shards).map(|_| RwLock::default()).collect(),
            shard_bytes_max: bytes_max / shards,
        }
    }

    fn shard_number(&self, revision: Revision) -> usize {
        // The number of shards is a power of two.
        (mix(revision) >> 48) as usize & (self.shards.len() - 1)
    }

    fn shard(&self, revision: Revision) -> &RwLock<Shard> {
        &self.shards[self.shard_number(revision)]
    }

    fn get(&self, revision: Revision) -> Option<Bytes> {
        self.shard(revision).read().slots.get(&revision).map(Slot::read)
    }

    /// A lookup misses the processor's cache several times, and locks and reference counts make it
    /// wait for each miss. So all memory is touched first, in loops whose misses overlap.
    fn get_group(&self, revisions: &[Revision], pairs: &mut Vec<Option<Bytes>>) {
        if revisions.len() < GROUP_MIN {
            return pairs.extend(revisions.iter().map(|revision| self.get(*revision)));
        }
        // No deadlock: readers lock in this order, and a writer holds one lock at a time.
        let shards: Vec<_> = self.shards.iter().map(RwLock::read).collect();
        let find = |revision: &Revision| shards[self.shard_number(*revision)].slots.get(revision);
        let slots: Vec<Option<&Slot>> = revisions.iter().map(find).collect();
        for slot in slots.iter().flatten() {
            std::hint::black_box((slot.pair.is_unique(), slot.pair.first().copied()));
        }
        pairs.extend(slots.into_iter().map(|slot| slot.map(Slot::read)));
    }

    fn admits(&self, revision: Revision, bytes: usize) -> bool {
        let mut shard = self.shard(revision).write();
        if shard.bytes + bytes + SLOT_BYTES <= self.shard_bytes_max {
            return true;
        }
        shard.offers = (shard.offers + 1) % OFFERS_PER_INSERT;
        shard.offers == 0
    }

    fn insert(&self, revision: Revision, pair: Bytes) {
        let bytes = pair.len() + SLOT_BYTES;
        if bytes > self.shard_bytes_max {
            return;
        }
        let mut shard = self.shard(revision).write();
        if shard.slots.contains_key(&revision) {
            return;
        }
        shard.make_room(self.shard_bytes_max - bytes);
        shard.bytes += bytes;
        shard.queue.push_back(revision);
        shard.slots.insert(revision, Slot { pair, read: AtomicBool::new(false) });
    }

    fn remove(&self, revision: Revision) -> Option<Bytes> {
        let mut shard = self.shard(revision).write();
        let slot = shard.slots.remove(&revision)?;
        shard.bytes -= slot.pair.len() + SLOT_BYTES;
        if shard.queue.len() > 2 * shard.slots.len() + 64 {
            let Shard { slots, queue, .. } = &mut *shard;
            queue.retain(|revision| slots.contains_key(revision));
        }
        Some(slot.pair)
    }
}

impl Shard {
    /// Evicts until no more than `bytes_max` are held. Every turn of the loop shortens the queue
    /// or takes a mark away, so it ends.
    fn make_room(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max {
            let Some(revision) = self.queue.pop_front() else { return };
            let Some(slot) = self.slots.get_mut(&revision) else { continue };
            if std::mem::take(slot.read.get_mut()) {
                self.queue.push_back(revision);
                continue;
            }
            mark!("mvcc.value_evicted");
            self.bytes -= slot.pair.len() + SLOT_BYTES;
            self.slots.remove(&revision);
        }
    }
}

/// Spreads revisions, which are counted up, over all 64 bits (the finalizer of MurmurHash3).
fn mix(revision: Revision) -> u64 {
    let mut number = revision.main.cast_unsigned() ^ revision.sub.cast_unsigned().rotate_left(40);
    number ^= number >> 33;
    number = number.wrapping_mul(0xff51_afd7_ed55_8ccd);
    number ^= number >> 33;
    number = number.wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    number ^ (number >> 33)
}

/// A hasher for revisions: two `i64`. The store assigns them, so clients cannot choose them to
/// collide.
#[derive(Debug, Default)]
struct Mix(Revision);

impl Hasher for Mix {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_i64(i64::from(*byte));
        }
    }

    fn write_i64(&mut self, number: i64) {
        self.0 = Revision { main: self.0.sub ^ self.0.main.rotate_left(20), sub: number };
    }

    fn finish(&self) -> u64 {
        mix(self.0)
    }
}
