//! One part of the cache, with a budget of its own.

use super::page::{Page, SLOTS};
use bytes::Bytes;
use drystone_probe::mark;
use std::collections::VecDeque;
use std::hash::{BuildHasherDefault, Hasher};

/// Memory of a cached pair besides its bytes: its slot, its reference count, and what the allocator
/// adds.
pub(super) const PAIR_BYTES: usize = 112;
/// Memory of a page in the table and in the queue.
pub(super) const PAGE_BYTES: usize = 128;
/// A full shard takes one in so many of the pairs that were read from the backend. Pairs that are
/// read often still get in soon, and the others rarely cost an eviction.
pub(super) const OFFERS_PER_INSERT: usize = 16;

type PageId = (u64, u64);

#[expect(clippy::disallowed_types, reason = "never iterated, so its order has no effect")]
type Pages = std::collections::HashMap<PageId, Page, BuildHasherDefault<Mix>>;

/// Where a shard keeps a pair.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    page: PageId,
    slot: u32,
}

impl Place {
    pub(super) fn new(series: u64, row: u64) -> Self {
        let slots = u64::from(SLOTS);
        let slot = u32::try_from(row % slots).expect("it is below the number of slots");
        Self { page: (series, row / slots), slot }
    }
}

/// Pairs up to a number of bytes; first in, first out by pages, except that pairs which were read
/// since their page was last considered stay for one more round.
///
/// Revisions are counted up, so pages make the table small enough for the processor's cache, and
/// new pairs go to a page that was just used.
#[derive(Debug, Default)]
pub(super) struct Shard {
    pages: Pages,
    /// Each page once, in the order they are considered for eviction.
    queue: VecDeque<PageId>,
    /// Pages without a pair. They stay until they are reached or cleaned up.
    empty_pages: usize,
    /// Memory of the pairs, without that of the pages.
    pair_bytes: usize,
    bytes_max: usize,
    /// Pairs that were offered while it was full.
    offers: usize,
}

impl Shard {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, ..Self::default() }
    }

    pub(super) fn bytes(&self) -> usize {
        self.pair_bytes + self.pages.len() * PAGE_BYTES
    }

    pub(super) fn read(&self, place: Place) -> Option<&Bytes> {
        self.pages.get(&place.page)?.read(place.slot)
    }

    /// The most bytes that it may hold before a pair is added, maybe with a new page.
    fn bytes_max_before(&self, length: usize) -> Option<usize> {
        self.bytes_max.checked_sub(length + PAIR_BYTES + PAGE_BYTES)
    }

    pub(super) fn has_room(&self, length: usize) -> bool {
        self.bytes_max_before(length).is_some_and(|bytes_max| self.bytes() <= bytes_max)
    }

    /// Removes the pages that were neither written nor read since the last call.
    pub(super) fn take_unused(&mut self) -> Vec<Page> {
        let mut unused = Vec::new();
        self.queue.retain(|id| {
            let is_used = self.pages.get_mut(id).is_some_and(Page::take_use);
            if !is_used {
                unused.extend(self.pages.remove(id));
            }
            is_used
        });
        self.pair_bytes -= unused.iter().map(|page| page.bytes(PAIR_BYTES)).sum::<usize>();
        self.empty_pages -= unused.iter().filter(|page| page.is_empty()).count();
        self.pages.shrink_to_fit();
        unused
    }

    pub(super) fn admits(&mut self, length: usize) -> bool {
        if self.has_room(length) {
            return true;
        }
        self.offers = (self.offers + 1) % OFFERS_PER_INSERT;
        self.offers == 0
    }

    pub(super) fn insert(&mut self, place: Place, pair: Bytes) {
        let Some(bytes_max) = self.bytes_max_before(pair.len()) else { return };
        self.make_room(bytes_max);
        let page = self.pages.entry(place.page).or_insert_with(|| {
            self.queue.push_back(place.page);
            self.empty_pages += 1;
            Page::default()
        });
        if !page.has(place.slot) {
            self.empty_pages -= usize::from(page.is_empty());
            self.pair_bytes += pair.len() + PAIR_BYTES;
            page.insert(place.slot, pair);
        }
    }

    pub(super) fn remove_unread(&mut self, place: Place) {
        if self.pages.get_mut(&place.page).is_some_and(|page| !page.is_read(place.slot)) {
            self.remove(place);
        }
    }

    pub(super) fn remove(&mut self, place: Place) {
        let Some(page) = self.pages.get_mut(&place.page) else { return };
        let Some(pair) = page.remove(place.slot) else { return };
        self.pair_bytes -= pair.len() + PAIR_BYTES;
        self.empty_pages += usize::from(page.is_empty());
        if 2 * self.empty_pages > self.pages.len() {
            self.queue.retain(|id| {
                let is_empty = self.pages[id].is_empty();
                if is_empty {
                    self.pages.remove(id);
                }
                !is_empty
            });
            self.empty_pages = 0;
        }
    }

    /// Evicts until no more than `bytes_max` are held. Every turn of the loop removes a pair or a
    /// page, or takes marks away, so it ends.
    fn make_room(&mut self, bytes_max: usize) {
        while self.bytes() > bytes_max
            && let Some(&id) = self.queue.front()
        {
            let page = self.pages.get_mut(&id).expect("the queue has the pages of the table");
            if let Some(slot) = page.first_unread() {
                mark!("mvcc.value_evicted");
                self.remove(Place { page: id, slot });
            } else if page.is_empty() {
                self.pages.remove(&id);
                self.queue.pop_front();
                self.empty_pages -= 1;
            } else {
                page.forget_reads();
                self.queue.rotate_left(1);
            }
        }
    }
}

/// Spreads numbers that are counted up over all 64 bits (the finalizer of MurmurHash3).
pub(super) fn mix(mut number: u64) -> u64 {
    number ^= number >> 33;
    number = number.wrapping_mul(0xff51_afd7_ed55_8ccd);
    number ^= number >> 33;
    number = number.wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    number ^ (number >> 33)
}

/// A hasher for pages. The store assigns revisions, so clients cannot choose them to collide.
#[derive(Debug, Default)]
struct Mix(u64);

impl Hasher for Mix {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }

    fn write_u64(&mut self, number: u64) {
        self.0 = self.0.rotate_left(32) ^ number;
    }

    fn finish(&self) -> u64 {
        mix(self.0)
    }
}
