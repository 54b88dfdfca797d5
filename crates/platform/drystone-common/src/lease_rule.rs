//! What happens to the keys of running clients when earlier data comes back. Above all, no lock gets two holders.
//!
//! Log entries are applied by this rule, so its results must never change.

/// The high half of a [`lost_lock_lease`].
const LOST_LOCK: i64 = 0x5d1a_86b8;

/// The lease ID for a lock whose holder may rely on it for one more TTL, but must not renew it. Unlike a
/// [stand-in](drystone_types::LeaseId::stand_in), it outlasts the next restore.
#[must_use]
pub fn lost_lock_lease(salt: u64, number: usize) -> i64 {
    LOST_LOCK << 32 | drystone_types::LeaseId::stand_in(salt, number).0 & i64::from(u32::MAX)
}

/// From feature level 10, the [`lost_lock_lease`] follows from the lease that has ended, so that a grant can find it.
/// Two leases may get the same one.
#[must_use]
pub fn lost_lock_lease_of(ended: i64) -> i64 {
    if ended >> 32 == LOST_LOCK {
        ended
    } else {
        LOST_LOCK << 32 | (spread(ended) >> 32).cast_signed()
    }
}

/// Spreads a number over all bits.
#[must_use]
pub fn spread(number: i64) -> u64 {
    number.cast_unsigned().wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// Whether Kubernetes API servers agree on compactions through this key, which may be below the prefix of a tenant or a
/// proxy. They panic if it disappears, so nothing that brings back earlier data may delete it.
#[must_use]
pub fn is_compactor_key(key: &[u8]) -> bool {
    key.ends_with(b"compact_rev_key")
}

/// The name of a lock or an election, if `key` ends with the lease ID that its client knew.
#[must_use]
pub fn queue_of(key: &[u8], lease: i64) -> Option<&[u8]> {
    if lease >> 32 == LOST_LOCK {
        let digits = key.iter().rev().take_while(|it| it.is_ascii_hexdigit()).count();
        return Some(&key[..key.len() - digits]);
    }
    key.strip_suffix(format!("{:x}", lease.unsigned_abs()).as_bytes())
}

/// A key that has a lease in the source of a restore, and that no client's lease has now.
#[derive(Clone, Copy, Debug, Default)]
pub struct LeasedKey {
    /// Its lease still exists, and so has given up the key.
    pub has_live_lease: bool,
    /// See [`queue_of`].
    pub is_lock: bool,
    /// The source is a lost cluster, whose clients may rely on their locks for one more TTL, and nobody holds or
    /// awaits this lock here.
    pub may_still_be_held: bool,
    /// The operator has asked for the keys that live leases have given up.
    pub includes_owned: bool,
}

/// What a restore does with a [`LeasedKey`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The key stays as it is now.
    Leave,
    /// The key returns to its live lease.
    Reattach,
    /// The key returns for one TTL, under a lease that its former holder cannot renew.
    Revive,
}

impl LeasedKey {
    /// What a restore does with this key.
    #[must_use]
    pub fn verdict(self) -> Verdict {
        match (self.is_lock, self.has_live_lease) {
            (true, false) if self.may_still_be_held => Verdict::Revive,
            // With its old create revision, it would overtake the present holder.
            (true, _) => Verdict::Leave,
            (false, true) if self.includes_owned => Verdict::Reattach,
            (false, true) => Verdict::Leave,
            (false, false) => Verdict::Revive,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Leave, Reattach, Revive};
    use super::*;

    #[test]
    fn every_combination_is_decided() {
        // The columns: a plain restore, one from a lost cluster, one with --include-owned, and both.
        for (is_lock, has_live_lease, expected) in [
            (false, false, [Revive, Revive, Revive, Revive]),
            (false, true, [Leave, Leave, Reattach, Reattach]),
            (true, false, [Leave, Revive, Leave, Revive]),
            (true, true, [Leave, Leave, Leave, Leave]),
        ] {
            let columns = [(false, false), (true, false), (false, true), (true, true)];
            let found = columns.map(|(may_still_be_held, includes_owned)| {
                LeasedKey { has_live_lease, is_lock, may_still_be_held, includes_owned }.verdict()
            });
            assert_eq!(found, expected, "lock: {is_lock}, live lease: {has_live_lease}");
        }
    }

    #[test]
    fn a_lock_is_recognized_by_its_lease_id() {
        assert_eq!(queue_of(b"lock/1f", 0x1f), Some(&b"lock/"[..]));
        assert_eq!(queue_of(b"lock/-1f", -0x1f), Some(&b"lock/-"[..]));
        assert_eq!(queue_of(b"lock/1f", 0x2f), None);
        assert_eq!(queue_of(b"lock/1f", lost_lock_lease(7, 0)), Some(&b"lock/"[..]));
    }
}
