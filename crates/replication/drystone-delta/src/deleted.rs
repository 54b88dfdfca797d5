//! The records that are deleted, but that the engine may still have.
//!
//! The engine's own deletes of old revisions would overlap all its files, and make it rewrite them. So deletes only
//! set bits here, and the engine gets nothing but ascending keys.

use crate::format::parse_key;
use drystone_backend::own::meta_records;
use drystone_backend::{BackendError, Batch, Read, Table};
use rpds::RedBlackTreeMapSync;

const RECORD: &[u8] = b"drystoneStore/deleted/";
const PAGE_BYTES: usize = 64;

/// The main revision divided by 512, then one byte each for the sub revision and the kind of record.
pub(crate) type PageId = u128;
type Page = [u8; PAGE_BYTES];

/// The bit of one record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bit {
    pub(crate) page: PageId,
    byte: usize,
    mask: u8,
}

impl Bit {
    /// `None` for the later changes of a huge transaction, each of which would need its own page.
    pub(crate) fn of(key: &[u8]) -> Option<Self> {
        let (revision, kind) = parse_key(key)?;
        let main = u128::try_from(revision.main).ok()?;
        let sub = u8::try_from(revision.sub).ok()?;
        Some(Self {
            page: (main >> 9) << 16 | u128::from(sub) << 8 | kind as u128,
            byte: (main >> 3 & 63) as usize,
            mask: 1 << (main & 7),
        })
    }
}

/// A clone is cheap, and does not change with the original.
#[derive(Clone, Debug, Default)]
pub(crate) struct Deleted(RedBlackTreeMapSync<PageId, Page>);

impl Deleted {
    pub(crate) fn load(engine: &dyn Read) -> Result<Self, BackendError> {
        Self::load_pages(engine, &[])
    }

    pub(crate) fn load_page_of(engine: &dyn Read, key: &[u8]) -> Result<Self, BackendError> {
        Bit::of(key)
            .map_or(Ok(Self::default()), |bit| Self::load_pages(engine, &bit.page.to_be_bytes()))
    }

    fn load_pages(engine: &dyn Read, id_prefix: &[u8]) -> Result<Self, BackendError> {
        let mut deleted = Self::default();
        for (rest, page) in meta_records(engine, &[RECORD, id_prefix].concat())? {
            let (Ok(id), Ok(page)) = ([id_prefix, &rest].concat().try_into(), page[..].try_into())
            else {
                return Err(BackendError::corrupt(
                    "table meta",
                    "a bitmap of deleted records is malformed",
                ));
            };
            deleted.0.insert_mut(PageId::from_be_bytes(id), page);
        }
        Ok(deleted)
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        let is_set =
            |bit: Bit| self.0.get(&bit.page).is_some_and(|page| page[bit.byte] & bit.mask != 0);
        !self.0.is_empty() && Bit::of(key).is_some_and(is_set)
    }

    /// False if the bit would need more than `pages_max` pages.
    pub(crate) fn insert(&mut self, bit: Bit, pages_max: usize) -> bool {
        if !self.0.contains_key(&bit.page) && self.0.size() < pages_max {
            self.0.insert_mut(bit.page, [0; PAGE_BYTES]);
        }
        self.0.get_mut(&bit.page).map(|page| page[bit.byte] |= bit.mask).is_some()
    }

    pub(crate) fn remove(&mut self, bit: Bit) {
        self.clear(bit.page, |page| page[bit.byte] &= !bit.mask);
    }

    /// Removes the first page of `other`, and clears its bits here. Returns that page.
    pub(crate) fn subtract_page(&mut self, other: &mut Self) -> Option<PageId> {
        let (&id, &bits) = other.0.first()?;
        other.0.remove_mut(&id);
        self.clear(id, |page| page.iter_mut().zip(bits).for_each(|(byte, bits)| *byte &= !bits));
        Some(id)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn store_page(&self, id: PageId, out: &mut Batch) {
        let key = [RECORD, &id.to_be_bytes()].concat();
        match self.0.get(&id) {
            Some(page) => out.put(Table::Meta, key, page.to_vec()),
            None => out.delete(Table::Meta, key),
        }
    }

    fn clear(&mut self, id: PageId, change: impl FnOnce(&mut Page)) {
        let Some(page) = self.0.get_mut(&id) else { return };
        change(page);
        if *page == [0; PAGE_BYTES] {
            self.0.remove_mut(&id);
        }
    }
}
