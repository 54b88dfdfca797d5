//! The mod revisions of keys over time.

use super::Promise::ModRevisionsRise;
use super::neighbors;
use crate::Violation;
use bytes::Bytes;
use drystone_api::mvccpb::KeyValue;
use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

/// Checks that a client can tell from a key's mod revision whether it has changed. Keys may be seen in any order.
#[derive(Debug, Default)]
pub struct ModRevisions {
    /// Whether a changed key may be older than a read of its previous value, as after a restore at an earlier
    /// feature level.
    pub may_lag: bool,
    /// For each key, its mod revision and the hash of its value at each revision at which it was seen.
    pub(super) keys: BTreeMap<Bytes, BTreeMap<i64, (i64, Option<u64>)>>,
}

impl ModRevisions {
    /// Notes that clients may have found a key missing at this revision, or with a value that was lost since.
    pub fn see_other(&mut self, revision: i64, key: &Bytes) {
        self.keys.entry(key.clone()).or_default().insert(revision, (revision, None));
    }

    /// Checks a key as it was at `revision`. `may_rewrite` says whether something between two revisions may have given
    /// it the same value again.
    pub fn see(
        &mut self,
        revision: i64,
        KeyValue { key, mod_revision, value, .. }: &KeyValue,
        may_rewrite: impl Fn(i64, i64) -> bool,
    ) -> Result<(), Violation> {
        require!(*mod_revision <= revision, ModRevisionsRise, "{key:?} is ahead of {revision}");

        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(value);
        let version = (*mod_revision, Some(hash));
        let seen = self.keys.entry(key.clone()).or_default();
        let changes = neighbors(seen, (revision, version));
        seen.insert(revision, version);

        for [(from, old), (to, new)] in changes {
            let may_rise = old.1 != new.1 || may_rewrite(from, to);
            let rises = old == new || old.0 < new.0 && may_rise;
            require!(rises, ModRevisionsRise, "{key:?} went from {} to {}", old.0, new.0);

            // Otherwise a client that read the old value would take the key for unchanged since then.
            let is_newer = old.1 == new.1 || new.0 > from || self.may_lag;
            require!(is_newer, ModRevisionsRise, "{key:?} changed after {from}, but has {}", new.0);
        }
        Ok(())
    }
}
