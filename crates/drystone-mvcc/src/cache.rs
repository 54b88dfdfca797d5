//! Encoded pairs in memory, by revision.
//!
//! Revisions never change, so the writer and the readers of every snapshot can share one cache, and
//! an eviction changes no answer.

use bytes::Bytes;
use drystone_types::Revision;
use parking_lot::{Mutex, RwLock};
use shard::{PAIR_BYTES, Place, Shard, mix};
use std::collections::VecDeque;

mod page;
mod shard;
#[cfg(test)]
mod tests;

/// A small cache has fewer shards, because smaller ones could not hold large values.
const SHARD_BYTES_MIN: usize = 4 << 20;
const SHARDS_MAX: usize = 16;
/// The share of the budget for pairs that were just replaced, which watchers read as `prev_kv`
/// some milliseconds later.
const REPLACED_SHARE: usize = 32;
/// A pair of this size is a block of its own in the backend, so that reading it there costs little
/// more than sending it.
const LARGE_BYTES: usize = 4 << 10;
/// The share of the budget for large pairs that were written and not read since. Kubernetes reads
/// its objects from watches, so most never are.
const UNREAD_SHARE: usize = 8;
/// Pairs that are looked up together, and the fewest for which that is faster.
const GROUP_MAX: usize = 32;
const GROUP_MIN: usize = 8;

/// The cache of one store.
#[derive(Debug)]
pub(crate) struct Cache {
    /// Their number is a power of two.
    shards: Box<[RwLock<Shard>]>,
    /// Pairs that are no longer their keys' newest.
    replaced: Mutex<Recent>,
    /// Large pairs that were written.
    written: Mutex<Recent>,
}

/// The newest revisions of some kind, oldest first, with the memory of their pairs.
#[derive(Debug)]
struct Recent {
    queue: VecDeque<(Revision, usize)>,
    bytes: usize,
    bytes_max: usize,
    /// So many revisions at the front were already there at the last [`Recent::expire`].
    old: usize,
}

impl Recent {
    fn new(bytes_max: usize) -> Mutex<Self> {
        Mutex::new(Self { queue: VecDeque::new(), bytes: 0, bytes_max, old: 0 })
    }

    /// Adds a revision, and passes on those that no longer fit.
    fn push(&mut self, revision: Revision, length: usize, mut evicted: impl FnMut(Revision)) {
        self.bytes += length + PAIR_BYTES;
        self.queue.push_back((revision, length + PAIR_BYTES));
        while self.bytes > self.bytes_max
            && let Some(oldest) = self.pop()
        {
            evicted(oldest);
        }
    }

    /// Removes the revisions that were added before the last call.
    fn expire(&mut self) -> Vec<Revision> {
        let expired = (0..self.old).filter_map(|_| self.pop()).collect();
        self.old = self.queue.len();
        expired
    }

    fn pop(&mut self) -> Option<Revision> {
        let (oldest, bytes) = self.queue.pop_front()?;
        self.bytes -= bytes;
        self.old = self.old.saturating_sub(1);
        Some(oldest)
    }
}

impl Cache {
    pub(crate) fn new(bytes_max: usize) -> Self {
        let shards = 1 << (bytes_max / SHARD_BYTES_MIN).clamp(1, SHARDS_MAX).ilog2();
        Self {
            shards: (0..shards).map(|_| RwLock::new(Shard::new(bytes_max / shards))).collect(),
            replaced: Recent::new(bytes_max / REPLACED_SHARE),
            written: Recent::new(bytes_max / UNREAD_SHARE),
        }
    }

    /// The shard of a revision, and its place there. Consecutive revisions go to the shards in
    /// turn, and each such round is a row. A row begins at a hashed shard, so that keys which are
    /// written at a fixed interval do not all fall into one.
    fn locate(&self, revision: Revision) -> (usize, Place) {
        // Single puts count up `main`, and the further changes of a transaction count up `sub`.
        let Revision { main, sub } = revision;
        let (series, number) = if sub == 0 { (-1, main) } else { (main, sub) };
        let series = series.cast_unsigned();
        let number = number.cast_unsigned();
        let row = number >> self.shards.len().ilog2();
        let column = number.wrapping_add(mix(row ^ series.rotate_left(32))).to_le_bytes()[0];
        (usize::from(column) & (self.shards.len() - 1), Place::new(series, row))
    }

    pub(crate) fn get(&self, revision: Revision) -> Option<Bytes> {
        let (shard, place) = self.locate(revision);
        self.shards[shard].read().read(place).cloned()
    }

    /// [`Cache::get`] for each revision.
    pub(crate) fn get_many(&self, revisions: &[Revision]) -> Vec<Option<Bytes>> {
        if revisions.len() < GROUP_MIN {
            return revisions.iter().map(|revision| self.get(*revision)).collect();
        }
        let mut pairs = Vec::with_capacity(revisions.len());
        for group in revisions.chunks(GROUP_MAX) {
            self.with_group(group, |found| {
                for pair in found.iter().flatten() {
                    std::hint::black_box(pair.is_unique());
                }
                pairs.extend(found.iter().map(|pair| pair.cloned()));
            });
        }
        pairs
    }

    /// Calls `visit` for the pair of each revision, up to the first that is not cached, and returns
    /// how many these were. The writer may wait meanwhile.
    pub(crate) fn visit(&self, revisions: &[Revision], visit: &mut dyn FnMut(&[u8])) -> usize {
        let mut visited = 0;
        for group in revisions.chunks(GROUP_MAX) {
            let cached = self.with_group(group, |found| {
                let pairs = || found.iter().map_while(|pair| *pair);
                pairs().for_each(|pair| _ = std::hint::black_box(pair.first().copied()));
                pairs().for_each(|pair| prefetch(pair));
                pairs().map(|pair| visit(pair)).count()
            });
            visited += cached;
            if cached < group.len() {
                break;
            }
        }
        visited
    }

    /// A lookup misses the processor's cache several times, and locks and reference counts make it
    /// wait for each miss. So callers touch all memory first, in loops whose misses overlap.
    fn with_group<T>(
        &self,
        revisions: &[Revision],
        read: impl FnOnce(&[Option<&Bytes>]) -> T,
    ) -> T {
        // No deadlock: readers lock in this order, and a writer holds one lock at a time.
        let shards: Vec<_> = self.shards.iter().map(RwLock::read).collect();
        let places = revisions.iter().map(|revision| self.locate(*revision));
        let found: Vec<_> = places.map(|(shard, place)| shards[shard].read(place)).collect();
        read(&found)
    }

    /// May cache the newest pair of a key, which was read from the backend.
    pub(crate) fn offer(&self, revision: Revision, pair: &[u8]) {
        let (shard, place) = self.locate(revision);
        if self.shards[shard].write().admits(pair.len()) {
            let pair = Bytes::copy_from_slice(pair);
            self.shards[shard].write().insert(place, pair);
        }
    }

    /// [`Cache::offer`] without evicting anything.
    pub(crate) fn fill(&self, revision: Revision, pair: &Bytes) {
        let (shard, place) = self.locate(revision);
        let mut shard = self.shards[shard].write();
        if shard.has_room(pair.len()) {
            shard.insert(place, pair.clone());
        }
    }

    pub(crate) fn shrink(&self) {
        for shard in &self.shards {
            // Freed after the lock is released.
            let _unused = shard.write().take_unused();
        }
    }

    /// Evicts the replaced pairs, and the large ones that nobody has read, if they were already there at the last call.
    /// So their memory follows the rate of writes.
    pub(crate) fn expire_unread(&self) {
        let replaced = self.replaced.lock().expire();
        replaced.into_iter().for_each(|revision| self.forget(revision));

        let written = self.written.lock().expire();
        written.into_iter().for_each(|revision| self.forget_unless_read(revision));
    }

    fn forget_unless_read(&self, revision: Revision) {
        let (shard, place) = self.locate(revision);
        self.shards[shard].write().remove_unread(place);
    }

    /// Caches a pair that was just written.
    pub(crate) fn insert(&self, revision: Revision, pair: Bytes) {
        let (shard, place) = self.locate(revision);
        let length = pair.len();
        self.shards[shard].write().insert(place, pair);
        if length >= LARGE_BYTES {
            self.written.lock().push(revision, length, |old| self.forget_unless_read(old));
        }
    }

    /// Marks revisions, with the lengths of their pairs, as no longer their keys' newest.
    pub(crate) fn replaced(&self, pairs: impl IntoIterator<Item = (Revision, usize)>) {
        let mut replaced = self.replaced.lock();
        let mut old = Vec::new();
        for (revision, length) in pairs {
            replaced.push(revision, length, |oldest| old.push(oldest));
        }
        for group in old.chunks(GROUP_MAX) {
            if group.len() >= GROUP_MIN {
                self.with_group(group, |found| {
                    for pair in found.iter().flatten() {
                        std::hint::black_box((pair.is_unique(), pair.first().copied()));
                    }
                });
            }
            group.iter().for_each(|revision| self.forget(*revision));
        }
    }

    /// Removes `revision`.
    pub(crate) fn forget(&self, revision: Revision) {
        let (shard, place) = self.locate(revision);
        self.shards[shard].write().remove(place);
    }

    /// Bytes that it holds.
    pub(crate) fn bytes(&self) -> usize {
        self.shards.iter().map(|shard| shard.read().bytes()).sum()
    }
}

/// Loads a pair into the processor's cache: one byte of each cache line in its whole blocks of 256
/// bytes, and its last byte. Four loads in each turn of the loop are faster than one.
fn prefetch(pair: &[u8]) {
    let blocks = pair.as_chunks::<256>().0.iter();
    let sum = blocks.fold(0, |sum, block| sum ^ block[63] ^ block[127] ^ block[191] ^ block[255]);
    std::hint::black_box(sum ^ pair.last().copied().unwrap_or(0));
}
