//! Whether a member's data is known to differ from the majority's.
//!
//! A quarantine belongs to a store. It outlasts restarts, because the digests that showed the
//! difference do not, and it ends when a snapshot of the leader replaces that store.

use drystone_probe::{mark, mutant};
use drystone_types::LogIndex;

/// What a quarantined member keeps on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuarantineRecord {
    /// The store that differs, by the index of the snapshot that it began as; 0 for the first one.
    pub store: LogIndex,
    /// The first revision that is known to differ.
    pub revision: i64,
}

/// The quarantine of one member.
#[derive(Clone, Copy, Debug)]
pub struct Quarantine {
    store: LogIndex,
    record: Option<QuarantineRecord>,
}

impl Quarantine {
    /// The state of a member that starts with `store` and finds `record` on disk. A crash may have
    /// left the record of a store that was replaced.
    #[must_use]
    pub fn recover(store: LogIndex, record: Option<QuarantineRecord>) -> Self {
        let record = record.filter(|record| record.store == store);
        if record.is_some() {
            mark!("member.started_in_quarantine");
        }
        let record = if mutant!("member.quarantine_ends_at_restart") { None } else { record };
        Self { store, record }
    }

    /// The store in use. Read it before a comparison with other members.
    #[must_use]
    pub fn store(&self) -> LogIndex {
        self.store
    }

    /// What must be on disk; `None` while the member is not quarantined.
    #[must_use]
    pub fn record(&self) -> Option<QuarantineRecord> {
        self.record
    }

    /// A comparison found that `store` differs from the majority from `revision` on. True if the
    /// quarantine begins with this: not if that store was replaced meanwhile.
    pub fn differs(&mut self, store: LogIndex, revision: i64) -> bool {
        let begins = store == self.store && self.record.is_none();
        if begins {
            mark!("member.quarantined");
            self.record = Some(QuarantineRecord { store, revision });
        }
        begins
    }

    /// The snapshot at `index` has replaced the store. True if a quarantine ends with this.
    pub fn store_replaced(&mut self, index: LogIndex) -> bool {
        self.store = index;
        self.record.take().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quarantine_lasts_as_long_as_its_store() {
        let old = LogIndex(0);
        let new = LogIndex(70);
        let mut quarantine = Quarantine::recover(old, None);
        assert!(quarantine.differs(old, 7) && !quarantine.differs(old, 9));
        let record = quarantine.record();
        assert_eq!(record, Some(QuarantineRecord { store: old, revision: 7 }));
        assert_eq!(Quarantine::recover(old, record).record(), record);
        assert_eq!(Quarantine::recover(new, record).record(), None);
        assert!(quarantine.store_replaced(new));
        assert!(!quarantine.differs(old, 7), "a comparison that began before the snapshot");
        assert_eq!(quarantine.record(), None);
    }
}
