//! Reads of the working state, for a writer whose next step depends on changes that it has not published yet.

use super::Store;
use crate::codec::KeyValue;
use crate::error::Error;
use crate::index::Span;
use bytes::Bytes;
use drystone_backend::Table;
use drystone_types::KeyRange;

impl Store {
    /// The newest version of a key, if it exists.
    ///
    /// # Errors
    /// When the backend fails or holds an invalid record.
    pub fn pair(&self, key: &[u8]) -> Result<Option<KeyValue>, Error> {
        let decode = |pair| {
            KeyValue::decode(&pair)
                .map_err(|_| Error::corrupt(Table::Key, key, "not a valid key-value record"))
        };
        self.pair_at(key, self.revision)?.map(decode).transpose()
    }

    /// Whether a key with this prefix exists.
    #[must_use]
    pub fn has_keys(&self, prefix: &[u8]) -> bool {
        self.tree.count(Span::of(&KeyRange::prefix(prefix))) > 0
    }

    /// The first keys of a range: as many as one entry can delete without delaying others.
    #[must_use]
    pub fn first_keys(&self, range: &KeyRange) -> Vec<Bytes> {
        let (keys, _) = self.view().first_live_keys(range);
        keys.into_iter().map(|(key, _)| key.into()).collect()
    }

    /// Whether a key exists and is attached to a lease.
    #[must_use]
    pub fn is_leased(&self, key: &[u8]) -> bool {
        self.tree.get(key).is_some_and(|entry| entry.is_live() && entry.numbers().lease != 0)
    }

    /// The keys that have a lease, in the order of their modification.
    #[must_use]
    pub fn leased_keys(&self) -> Vec<Bytes> {
        let mut keys = Vec::new();
        self.for_each_leased(&mut |_, key| keys.push(Bytes::copy_from_slice(key)));
        keys.sort_by_cached_key(|key| self.tree.get(key).map(|entry| entry.newest().revision()));
        keys
    }

    /// The number of keys and their size. Unlike [`Store::live_bytes`], both are equal on all members.
    #[must_use]
    pub fn count_keys(&self) -> (u64, u64) {
        let (keys, bytes, _) = self.measure_keys(b"");
        (keys, bytes)
    }

    /// [`Store::count_keys`], and the size of the [`Store::leased_keys`], for the keys with this prefix.
    #[doc(hidden)]
    #[must_use]
    pub fn measure_keys(&self, prefix: &[u8]) -> (u64, u64, u64) {
        let end = drystone_types::prefix_end(prefix);
        let span = Span { start: prefix, end: end.as_deref() };

        let (mut keys, mut bytes, mut leased_bytes) = (0, 0, 0);
        self.tree.for_each(span, true, |_, entry| {
            // Only the record of a raised revision is empty.
            let (_, length) = entry.newest_pair();
            keys += u64::from(length > 0);
            bytes += length as u64;
            leased_bytes += if entry.numbers().lease == 0 { 0 } else { length as u64 };
        });
        (keys, bytes, leased_bytes)
    }
}
