//! Writes keys that come from another store, or from this store's past.

use super::Store;
use super::write::Change;
use crate::codec::KeyValue;
use crate::error::Error;
use crate::index::Span;
use crate::outcome::LeaseChange;
use crate::request::Put;
use drystone_backend::Batch;
use drystone_probe::mutant;
use drystone_types::{KeyRange, LeaseId};

#[doc(hidden)]
impl Store {
    /// Writes pairs in one new revision, with their own create revisions and versions. Version 0 deletes a key.
    /// Create revision 0 makes an ordinary put. The caller checks leases and quotas.
    ///
    /// # Errors
    /// When the store has failed.
    pub fn copy_in(
        &mut self,
        out: &mut Batch,
        pairs: Vec<KeyValue>,
    ) -> Result<Vec<LeaseChange>, Error> {
        let revision = self.revision;
        let mut change = Change::new(self, out);
        for KeyValue { key, create_revision, version, value, lease, .. } in pairs {
            if version == 0 {
                change.delete(&key);
                continue;
            }

            assert!(create_revision <= revision, "a copied key precedes all keys created later");
            let kept = (create_revision > 0 && !mutant!("mvcc.copied_key_is_new"))
                .then_some((create_revision, version));
            change.put_as(&Put { lease: LeaseId(lease), ..Put::new(key, value) }, kept)?;
        }
        Ok(change.finish().1)
    }

    /// Whether the keys and history of a prefix exceed its quota. It visits all its keys.
    #[must_use]
    pub fn is_over_quota(&self, prefix: &[u8]) -> bool {
        let used_bytes = self.view().count_of(prefix, &mut |_, _| {}).used_bytes;
        self.shared.quotas.lock().limit_of(prefix).is_some_and(|(_, limit)| used_bytes > limit)
    }

    /// Visits the live keys below a prefix, without that prefix, each with its create revision, version and lease.
    pub fn for_each_below(&self, prefix: &[u8], mut visit: impl FnMut(&[u8], [i64; 3])) {
        self.tree.for_each(Span::of(&KeyRange::prefix(prefix)), true, |key, entry| {
            let numbers = entry.numbers();
            if let Some(rest) = key.strip_prefix(prefix).filter(|rest| !rest.is_empty()) {
                visit(rest, [numbers.create_revision, numbers.version, numbers.lease]);
            }
        });
    }
}
