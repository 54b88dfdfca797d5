//! Decides when a collection is worth reading the whole store.

/// A collection waits until the garbage may be the store's size divided by this. So it reads a few bytes per byte
/// that was written or deleted, however large the store is.
const GARBAGE_SHARE: u64 = 3;
const DELETED_BYTES_MIN: u64 = 8 << 20;

/// The size of some records.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Volume {
    /// As readers see them.
    pub(crate) decoded: u64,
    /// As the engine gets them, with their bases.
    pub(crate) stored: u64,
}

impl Volume {
    pub(crate) fn add(&mut self, decoded: usize, stored: usize) {
        self.decoded += decoded as u64;
        self.stored += stored as u64;
    }
}

#[derive(Debug, Default)]
pub(crate) struct Schedule {
    /// What the last collection found live. `None` before the first one.
    live: Option<Volume>,
    /// The records that were written since.
    pub(crate) written: Volume,
}

impl Schedule {
    pub(crate) fn after(live: Volume) -> Self {
        Self { live: Some(live), written: Volume::default() }
    }

    /// `live_bytes` is the decoded size of the store now.
    pub(crate) fn is_due(&self, live_bytes: u64) -> bool {
        let Some(before) = self.live else { return true };
        let deleted = (before.decoded + self.written.decoded).saturating_sub(live_bytes);

        // A delete does not say how large the stored record was. In a steady state, that is as much as was written.
        let has_churned = deleted.min(self.written.stored) >= before.stored / GARBAGE_SHARE;
        deleted >= DELETED_BYTES_MIN && (has_churned || deleted >= live_bytes / GARBAGE_SHARE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_collection_waits_for_a_third_of_the_decoded_or_the_stored_size() {
        let mib =
            |decoded: u64, stored: u64| Volume { decoded: decoded << 20, stored: stored << 20 };
        for (case, written, live, is_due) in [
            ("a few pods are updated", mib(20, 1), 900, false),
            ("a third of them", mib(300, 10), 900, true),
            ("leases, which have no deltas", mib(15, 15), 900, true),
            ("nothing is deleted", mib(900, 900), 1_800, false),
            ("nothing is written", mib(0, 0), 600, true),
        ] {
            let schedule = Schedule { written, ..Schedule::after(mib(900, 45)) };
            assert_eq!(schedule.is_due(live << 20), is_due, "{case}");
        }
    }
}
