//! Remembers which keys were deleted while a restore or a rollback was being prepared. Their tombstones would not do,
//! because a compaction removes those. See also [`Store::track_lookalikes`](crate::Store::track_lookalikes).

use drystone_backend::{BackendError, Batch, Read, Table};

/// In [`Table::Meta`], among the records of standby states.
const RECORD: &[u8] = b"drystoneStandby/deleted";
const BYTES: usize = (1 << u16::BITS) / 8;

/// A Bloom filter, so that an abandoned restore does not make it grow. It is part of the replicated state.
///
/// The first lookalike appends a second filter. In the first one, lookalikes would make a switch copy unrelated keys.
#[derive(Debug)]
pub(crate) struct DeletedKeys {
    bits: Vec<u8>,
    is_stored: bool,
}

impl DeletedKeys {
    pub(crate) fn new() -> Self {
        Self { bits: vec![0; BYTES], is_stored: false }
    }

    pub(crate) fn load(store: &dyn Read) -> Result<Option<Self>, BackendError> {
        let Some(bits) = store.get(Table::Meta, RECORD)? else { return Ok(None) };
        if ![BYTES, 2 * BYTES].contains(&bits.len()) {
            return Err(BackendError::corrupt(
                "table meta",
                "the filter of deleted keys is malformed",
            ));
        }
        Ok(Some(Self { bits: bits.to_vec(), is_stored: true }))
    }

    pub(crate) fn store_if_changed(&mut self, out: &mut Batch) {
        if !std::mem::replace(&mut self.is_stored, true) {
            out.put(Table::Meta, RECORD, self.bits.clone());
        }
    }

    pub(crate) fn remove(out: &mut Batch) {
        out.delete(Table::Meta, RECORD);
    }

    pub(crate) fn insert(&mut self, key: &[u8]) {
        self.set(0, key);
    }

    pub(crate) fn insert_lookalike(&mut self, key: &[u8]) {
        self.bits.resize(2 * BYTES, 0);
        self.set(BYTES, key);
    }

    pub(crate) fn may_contain(&self, key: &[u8]) -> bool {
        self.is_set(0, key)
    }

    /// Whether the key may be a lookalike, or may have been deleted.
    pub(crate) fn suspects(&self, key: &[u8]) -> bool {
        self.is_set(0, key) || self.bits.len() > BYTES && self.is_set(BYTES, key)
    }

    fn set(&mut self, filter: usize, key: &[u8]) {
        for (at, bit) in positions(key) {
            self.is_stored &= self.bits[filter + at] & bit != 0;
            self.bits[filter + at] |= bit;
        }
    }

    fn is_set(&self, filter: usize, key: &[u8]) -> bool {
        positions(key).iter().all(|(at, bit)| self.bits[filter + at] & bit != 0)
    }
}

fn positions(key: &[u8]) -> [(usize, u8); 2] {
    let hash = crc32c::crc32c(key) as usize;
    [hash >> 16, hash & 0xffff].map(|position| (position / 8, 1 << (position % 8)))
}
