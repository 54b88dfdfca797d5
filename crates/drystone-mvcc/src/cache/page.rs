//! The cached pairs of neighbouring revisions.

use bytes::Bytes;
use std::sync::atomic::{AtomicU32, Ordering};

/// The slots of a page.
pub(super) const SLOTS: u32 = u32::BITS;

/// A sparse array of pairs. The masks have one bit for each slot.
#[derive(Debug, Default)]
pub(super) struct Page {
    /// Slots with an element in `pairs`. That of a removed pair stays for a while, so that a removal
    /// need not move the others.
    placed: u32,
    /// Slots with a pair.
    held: u32,
    /// Slots that were read since [`Page::forget_reads`].
    read: AtomicU32,
    is_written: bool,
    pairs: Vec<Bytes>,
}

impl Page {
    fn position(&self, slot: u32) -> usize {
        (self.placed & ((1 << slot) - 1)).count_ones() as usize
    }

    pub(super) fn is_empty(&self) -> bool {
        self.held == 0
    }

    pub(super) fn has(&self, slot: u32) -> bool {
        self.held & 1 << slot != 0
    }

    /// Returns a pair, and marks it as read.
    pub(super) fn read(&self, slot: u32) -> Option<&Bytes> {
        if !self.has(slot) {
            return None;
        }
        // Not written each time, so that processors can share the page. A mark that a concurrent
        // reader overwrites only costs an earlier eviction.
        let read = self.read.load(Ordering::Relaxed);
        if read & 1 << slot == 0 {
            self.read.store(read | 1 << slot, Ordering::Relaxed);
        }
        Some(&self.pairs[self.position(slot)])
    }

    pub(super) fn is_read(&mut self, slot: u32) -> bool {
        *self.read.get_mut() & 1 << slot != 0
    }

    /// The first slot with a pair that was not read.
    pub(super) fn first_unread(&mut self) -> Option<u32> {
        let unread = self.held & !*self.read.get_mut();
        (unread != 0).then(|| unread.trailing_zeros())
    }

    pub(super) fn forget_reads(&mut self) {
        *self.read.get_mut() = 0;
    }

    /// Whether it was written or read since the last call.
    pub(super) fn take_use(&mut self) -> bool {
        std::mem::take(&mut self.is_written) | (std::mem::take(self.read.get_mut()) != 0)
    }

    pub(super) fn bytes(&self, overhead_of_pair: usize) -> usize {
        self.pairs.iter().map(Bytes::len).sum::<usize>()
            + self.held.count_ones() as usize * overhead_of_pair
    }

    /// Fills a free slot.
    pub(super) fn insert(&mut self, slot: u32, pair: Bytes) {
        let at = self.position(slot);
        if self.placed & 1 << slot != 0 {
            self.pairs[at] = pair;
        } else {
            // A vector would begin with room for four, and many pages have one pair.
            if self.pairs.len() == self.pairs.capacity() {
                self.pairs.reserve_exact(self.pairs.len().max(1));
            }
            self.pairs.insert(at, pair);
        }
        self.is_written = true;
        self.placed |= 1 << slot;
        self.held |= 1 << slot;
        *self.read.get_mut() &= !(1 << slot);
    }

    pub(super) fn remove(&mut self, slot: u32) -> Option<Bytes> {
        if !self.has(slot) {
            return None;
        }
        self.held &= !(1 << slot);
        let at = self.position(slot);
        let pair = std::mem::take(&mut self.pairs[at]);
        if 2 * self.held.count_ones() as usize <= self.pairs.capacity() {
            self.shrink();
        }
        Some(pair)
    }

    fn shrink(&mut self) {
        let mut pairs = Vec::with_capacity(self.held.count_ones() as usize);
        let slots = (0..SLOTS).filter(|slot| self.placed & 1 << slot != 0);
        let placed = slots.zip(std::mem::take(&mut self.pairs));
        pairs.extend(placed.filter(|(slot, _)| self.has(*slot)).map(|(_, pair)| pair));
        (self.pairs, self.placed) = (pairs, self.held);
    }
}
