//! Quotas on prefixes, for readers. They are those of the writer, which may be a batch ahead of the keys.

use super::{Reader, Snapshot};
use crate::quota::{PrefixQuota, PrefixUse, QuotaError};

#[doc(hidden)]
impl Reader {
    /// All quotas, by ascending prefix.
    #[must_use]
    pub fn quotas(&self) -> Vec<PrefixQuota> {
        self.shared.quotas.lock().all().cloned().collect()
    }

    /// All prefixes with a limit, and the folders that use any of theirs, ascending.
    #[must_use]
    pub fn prefix_uses(&self) -> Vec<PrefixUse> {
        self.shared.quotas.lock().uses()
    }

    /// The prefix or folder whose limit a key is under.
    #[must_use]
    pub fn prefix_use(&self, key: &[u8]) -> Option<PrefixUse> {
        self.shared.quotas.lock().use_of(key)
    }
}

#[doc(hidden)]
impl Snapshot {
    /// Whether exactly this prefix has a quota.
    #[must_use]
    pub fn has_quota(&self, prefix: &[u8]) -> bool {
        self.shared.quotas.lock().contains(prefix)
    }

    /// See [`Store::check_quota`](crate::Store::check_quota).
    ///
    /// # Errors
    /// Why not.
    pub fn check_quota(&self, quota: &PrefixQuota) -> Result<(), QuotaError> {
        let counts = self.view().counts_for(quota);
        self.shared.quotas.lock().check(quota, &counts)
    }
}
