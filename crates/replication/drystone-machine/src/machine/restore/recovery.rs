//! The last entry of `utl recover`.
//!
//! The survivor cannot know what the lost writes did. Any key may have had a newer value, so every key gets a new
//! modification revision. Any lease may have taken a lock, so every lease ends. Its holder may rely on it for one more
//! TTL, so its keys stay for that long, under a lease that the holder cannot renew.

use crate::machine::{Machine, MachineError};
use crate::restore::rules::LostLocks;
use crate::tenancy::{replacement_id, translate_lease};
use bytes::Bytes;
use drystone_common::lease_rule::{queue_of, spread};
use drystone_probe::{mark, mutant};
use drystone_types::LeaseId;
use std::collections::BTreeMap;
use std::time::Duration;

impl Machine {
    /// Replaces the live state with a copy above `min_revision`. New versions in the same state would count twice
    /// toward the quotas until they are compacted.
    pub(in crate::machine) fn recover(
        &mut self,
        min_revision: i64,
        now: Duration,
    ) -> Result<(), MachineError> {
        mark!("machine.recovered");
        let mut next = self.store.open_standby((0..0).into())?;
        next.succeed(&mut self.batch, &self.store);
        if !mutant!("machine.recovery_lowers_mod_revisions") {
            next.raise_revision(&mut self.batch, min_revision.max(next.revision() + 1));
        }

        let new_leases = self.replace_leases(spread(next.revision()), now);
        for revision in self.store.key_revisions(b"") {
            let mut pair = self.store.stored_pair(revision)?;
            pair.lease = new_leases.get(&pair.key).map_or(pair.lease, |lease| lease.0);
            next.carry_over(&mut self.batch, pair)?;
        }

        self.forget_prefix_compactions()?;
        next.go_live(&mut self.batch, &*self.backend, min_revision)?;
        self.replace_store(next);
        self.standby.find_orphans(&mut self.store)?;
        self.standby.choose_preload(&self.store)
    }

    /// Ends all leases, and returns the new lease of each of their keys.
    fn replace_leases(&mut self, salt: u64, now: Duration) -> BTreeMap<Bytes, LeaseId> {
        let keeps_ids_taken = self.restore_rules().lost_locks == LostLocks::KeepTheirIds;
        let mut leases = self.leases.lock();
        let mut earlier = leases.lessor.list();
        earlier.retain(|_| !mutant!("machine.recovery_keeps_leases"));
        earlier.sort_unstable();

        let mut new_leases = BTreeMap::new();
        let mut numbers = 0_usize..;
        for &old in &earlier {
            let ttl =
                leases.lessor.time_to_live(old, now, false).expect("it was listed").granted_seconds;
            let owner = leases.owners.owner_of(old);
            let keys = leases.revoke(&mut self.batch, old).expect("it was listed");

            let is_lock = |key: &Bytes| queue_of(key, translate_lease(owner, old.0)).is_some();
            let (locks, others): (Vec<_>, Vec<_>) = keys.into_iter().partition(is_lock);

            for (keys, are_locks) in [(locks, true), (others, false)] {
                if keys.is_empty() {
                    continue;
                }
                let new = if are_locks && keeps_ids_taken {
                    leases.grant_for_lost_locks(&mut self.batch, (old, owner), ttl, now)
                } else {
                    let new = numbers
                        .by_ref()
                        .map(|number| replacement_id(owner, are_locks, salt, number))
                        .find(|id| {
                            !id.is_none()
                                && !leases.lessor.exists(*id)
                                && earlier.binary_search(id).is_err()
                        })
                        .expect("there are more IDs than leases");

                    let ttl = ttl.min(drystone_lease::TTL_SECONDS_MAX);
                    leases.grant(&mut self.batch, (new, owner), ttl, now).expect("it is unused");
                    new
                };
                leases.lessor.attach_all(keys.iter().map(|key| (new, key.clone())));
                new_leases.extend(keys.into_iter().map(|key| (key, new)));
            }
        }
        new_leases
    }
}
