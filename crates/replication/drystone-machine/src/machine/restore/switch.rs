//! The one entry that makes a standby state live, and keeps the state that it replaces.
//!
//! Leases follow [`drystone_common::lease_rule`], so that no lock gets a second holder:
//!
//! * A live lease keeps its clock and exactly the keys that it has.
//! * The key of a lock or an election never comes back, and neither does a key that a live lease has given up.
//! * The other keys of ended leases come back for one TTL, under stand-ins: leases that no client holds.
//! * So the stand-ins of an earlier restore do not count as live. They end, and their keys are replaced like any others.
//!
//! The leases of a lost cluster have not ended, and their holders may rely on them for one more TTL. So a lock from
//! another cluster does come back for that long, unless somebody holds it here.

use crate::machine::{Machine, MachineError};
use crate::restore::incoming::{Incoming, tables};
use crate::restore::rules::{LostLocks, OwnedKeys, Tenants};
use crate::restore::tenants::{Fate, Untouched};
use crate::restore::{
    TABLES, is_copied, is_unused, owned, reserved, reserved_for_copy, standby_id, standby_records,
};
use crate::tenancy::{Tenancy as _, Tenant, replacement_id};
use crate::{AuthReader, Output, TokenChange};
use bytes::Bytes;
use drystone_api::adminpb::{Contents, Kept, Size, Switch, Switched};
use drystone_backend::own::{OwnRecord, records, standby_prefix};
use drystone_backend::{BackendError, Table};
use drystone_common::lease_rule::{LeasedKey, Verdict, is_compactor_key};
use drystone_mvcc::scope::Revisions;
use drystone_mvcc::{KeyValue, Store};
use drystone_probe::{mark, mutant};
use drystone_types::{KeyRange, LeaseId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The records that are swapped. Leases and their owners are merged instead.
const ACCOUNTS: [(Table, &[u8]); 5] = [
    (Table::Auth, b""),
    (Table::AuthRoles, b""),
    (Table::AuthUsers, b""),
    (Table::Meta, OwnRecord::Tenant.key()),
    (Table::Meta, OwnRecord::Quota.key()),
];

fn first_pair(state: &Store, range: &KeyRange) -> Result<Option<KeyValue>, MachineError> {
    Ok(state.first_keys(range).first().map_or(Ok(None), |key| state.pair(key))?)
}

impl Machine {
    /// Returns false, and changes nothing, if the state has invalid records or no room for a tenant that must stay.
    pub(super) fn switch(
        &mut self,
        id: u64,
        switch: &Switch,
        now: Duration,
        output: &mut Output,
    ) -> Result<bool, MachineError> {
        let rules = self.restore_rules();
        let staged =
            self.standby.state.staged.as_ref().filter(|_| switch.kept_revision == 0).cloned();
        let standby_id = standby_id(&self.standby.state, switch);
        let tables = tables(&standby_records(&*self.backend, standby_id)?);
        let Some(incoming) = Incoming::parse(&tables) else { return Ok(false) };
        let Some(fates) = self.tenant_fates(&incoming, switch.keeps_users) else {
            return Ok(false);
        };
        let staying = if switch.keeps_users { &[] } else { &fates[..] };
        let Some(incoming) = self.with_staying_tenants(incoming, tables, staying)? else {
            return Ok(false);
        };

        let (mut next, numbered_at) = self.take_standby_store(switch.kept_revision)?;
        next.succeed(&mut self.batch, &self.store);

        let owned_keys = self.owned_keys(&next)?;
        let untouched = Untouched::of(&fates);
        self.keep_untouched_keys(&mut next, &fates, &untouched, switch.keeps_users)?;
        let unheld = self.revoke_stand_ins(&fates, &untouched);
        let omitted_keys =
            self.apply_lease_rule(&mut next, &incoming, &unheld, (id, switch), now)?;
        let leased_keys = self.keep_leased_keys(&mut next, &unheld)?;

        // Clients kept writing while the keys were staged or copied.
        if rules.keeps_mod_revisions && !mutant!("machine.switch_lowers_mod_revisions") {
            for revision in next.outdated_revisions(&self.store, numbered_at) {
                next.carry_over(&mut self.batch, self.store.stored_pair(revision)?)?;
            }
        }

        self.keep_owned_keys(&mut next, owned_keys, staying)?;
        if let Some(bytes_max) = rules.renumbering.bytes_max()
            && !mutant!("machine.restored_keys_look_unchanged")
        {
            for revision in next.changed_revisions(&self.store, bytes_max) {
                next.carry_over(&mut self.batch, self.store.stored_pair(revision)?)?;
            }
        }

        self.keep_live_state(switch)?;
        self.delete_standby_records(standby_id)?;
        self.forget_prefix_compactions()?;
        if switch.keeps_users {
            next.go_live(&mut self.batch, &*self.backend, switch.min_revision)?;
        } else {
            next.go_live(&mut self.batch, &incoming.records, switch.min_revision)?;
            self.swap_accounts(incoming, fates, output)?;
        }

        self.standby.state.last = Some(Switched {
            id,
            source: staged.and_then(|staged| staged.source),
            kept_revision: self.store.revision(),
            revision: next.revision(),
            keys: next.count_keys().0,
            leased_keys,
            omitted_keys: if rules.has_options { omitted_keys } else { 0 },
            is_acknowledged: switch.is_acknowledged && rules.has_options,
            restored_users: !switch.keeps_users && rules.reports_accounts,
            rolled_back_to: switch.kept_revision,
        });
        self.replace_store(next);
        Ok(true)
    }

    /// Also returns the revision that the live state had when the keys got their revisions.
    fn take_standby_store(&mut self, kept_revision: i64) -> Result<(Store, i64), MachineError> {
        let state = &mut self.standby.state;
        let Some(at) = state.kept.iter().position(|kept| kept.revision == kept_revision) else {
            mark!("machine.restored_online");
            let (staged, store) =
                state.staged.take().zip(self.standby.staged.take()).expect("it was checked");
            return Ok((store, reserved(&staged).end));
        };

        let kept = state.kept.remove(at);
        let prepared =
            state.prepared.filter(|it| it.kept_revision == kept_revision && is_copied(it));
        if let Some(copied) = prepared.and_then(reserved_for_copy) {
            mark!("machine.rolled_back_to_copy");
            return Ok((self.standby.copy.take().expect("it is complete").store, copied.end));
        }

        // A rollback that 0.3.0 logged made no copy. These keys are older than any record of deletes.
        self.store.forget_deletes(&mut self.batch);
        mark!("machine.rolled_back");
        Ok((self.store.open_standby(Revisions::decode(&kept.revisions)?)?, 0))
    }

    fn keep_live_state(&mut self, switch: &Switch) -> Result<(), MachineError> {
        let revision = self.store.revision();
        for (table, prefix) in TABLES {
            let kept_prefix = standby_prefix(revision, table);
            for (rest, value) in records(&*self.backend, table, prefix)? {
                self.batch.put(Table::Meta, [&kept_prefix, prefix, &rest].concat(), value);
            }
        }

        let rules = self.restore_rules();
        let contents = rules.records_contents.then(|| self.live_contents()).transpose()?;
        let (keys, bytes, leased_bytes) = self.store.measure_keys(b"");
        let revisions = self.store.revisions().encode();
        self.standby.state.kept.push(Kept {
            revision,
            revisions,
            keys,
            bytes,
            leased_bytes: rules.measures_leased_keys.then_some(leased_bytes),
            replaced_at_ms: switch.time_ms,
            is_auth_enabled: self.auth.is_enabled(),
            contents,
            accounts_were_replaced: rules.reports_accounts
                && !switch.keeps_users
                && !is_unused(revision),
        });
        Ok(())
    }

    fn live_contents(&self) -> Result<Contents, MachineError> {
        let sizes = self.auth.tenants().filter_map(|tenant| {
            let (keys, bytes, _) = self.store.measure_keys(tenant.prefix.as_bytes());
            (keys > 0).then(|| (tenant.prefix.clone(), Size { keys, bytes }))
        });

        let namespaces = self.store.keys_where(owned::is_namespace_candidate);
        let kubernetes_roots =
            owned::kubernetes_roots(&namespaces, |range| first_pair(&self.store, range))?;
        Ok(Contents { size_by_prefix: sizes.collect(), kubernetes_roots })
    }

    /// Decides the leased keys of `next`. Returns how many are left out because a live lease has given them up.
    fn apply_lease_rule(
        &mut self,
        next: &mut Store,
        incoming: &Incoming,
        unheld: &BTreeSet<Bytes>,
        (id, switch): (u64, &Switch),
        now: Duration,
    ) -> Result<u64, MachineError> {
        // Only a source from another cluster needs a minimum revision.
        let is_foreign = switch.min_revision > 0;
        let mut omitted = 0;
        let mut revived = BTreeMap::new();
        for key in next.leased_keys() {
            if self.store.is_leased(&key) && !unheld.contains(&key) {
                continue;
            }

            let pair = next.pair(&key)?.expect("the index has it");
            let old = LeaseId(pair.lease);
            let queue = incoming.queue_of(&pair);
            let facts = LeasedKey {
                has_live_lease: self.leases.lock().lessor.exists(old),
                is_lock: queue.is_some(),
                may_still_be_held: is_foreign && queue.is_some_and(|it| !self.store.has_keys(it)),
                includes_owned: switch.includes_owned && self.restore_rules().has_options,
            };

            let lease = match facts.verdict() {
                Verdict::Leave if !mutant!("machine.restore_revives_locks") => {
                    omitted += u64::from(!facts.is_lock);
                    None
                }
                Verdict::Reattach => Some(old),
                Verdict::Leave | Verdict::Revive => {
                    let (ended, number) = ((old, facts.is_lock), revived.len());
                    let revive = || self.revive(incoming, ended, (id, number), now);
                    *revived.entry(ended).or_insert_with(revive)
                }
            };

            let pair = match lease {
                Some(lease) => {
                    self.leases.lock().lessor.attach_all([(lease, key)]);
                    KeyValue { lease: lease.0, ..pair }
                }
                None => {
                    let present = self.store.pair(&key)?.filter(|_| !unheld.contains(&key));
                    present.unwrap_or(KeyValue { version: 0, ..pair })
                }
            };
            next.carry_over(&mut self.batch, pair)?;
        }
        Ok(omitted)
    }

    /// Gives `next` the keys that live leases have, and returns their number.
    fn keep_leased_keys(
        &mut self,
        next: &mut Store,
        unheld: &BTreeSet<Bytes>,
    ) -> Result<u64, MachineError> {
        let mut leased = self.store.leased_keys();
        leased.retain(|key| !unheld.contains(key));
        for key in leased.iter().filter(|_| !mutant!("machine.restore_robs_live_leases")) {
            next.carry_over(&mut self.batch, self.store.pair(key)?.expect("the index has it"))?;
        }
        Ok(leased.len() as u64)
    }

    /// The present keys that running programs own without a lease. `next` must not have been changed yet.
    fn owned_keys(&self, next: &Store) -> Result<Vec<Bytes>, MachineError> {
        let is_kubernetes = |root: &[u8]| {
            let is_in =
                |state: &Store| owned::has_namespaces(root, |range| first_pair(state, range));
            Ok::<_, MachineError>(is_in(&self.store)? || is_in(next)?)
        };

        match self.restore_rules().owned_keys {
            OwnedKeys::None => Ok(Vec::new()),
            OwnedKeys::All if !mutant!("machine.lease_object_restored") => {
                owned::confirm(self.store.keys_where(owned::is_candidate), is_kubernetes)
            }
            OwnedKeys::All | OwnedKeys::Compactor => Ok(self.store.keys_where(is_compactor_key)),
        }
    }

    /// Gives `next` these keys, unless their tenants are deleted.
    fn keep_owned_keys(
        &mut self,
        next: &mut Store,
        keys: Vec<Bytes>,
        fates: &[(Tenant, Fate)],
    ) -> Result<(), MachineError> {
        let deleted = Vec::from_iter(fates.iter().filter(|(_, fate)| *fate == Fate::Missing));
        for key in keys {
            let is_deleted = deleted.iter().any(|(it, _)| key.starts_with(it.prefix.as_bytes()));
            let is_kept = !is_deleted && !mutant!("machine.compactor_key_lost");

            // The lease rule has decided a key that has a lease in either state.
            if is_kept && !self.store.is_leased(&key) && !next.is_leased(&key) {
                next.carry_over(&mut self.batch, self.store.pair(&key)?.expect("it was listed"))?;
            }
        }
        Ok(())
    }

    /// Returns the keys that have lost their stand-ins. They stay in the state that is being replaced.
    fn revoke_stand_ins(
        &mut self,
        fates: &[(Tenant, Fate)],
        untouched: &Untouched,
    ) -> BTreeSet<Bytes> {
        let spared_tenants = fates.iter().filter(|(_, fate)| *fate == Fate::Untouched);
        let spared_tenants = BTreeSet::from_iter(spared_tenants.map(|(tenant, _)| tenant.id));
        let spares_prefixes = self.restore_rules().tenants == Tenants::SharedOnly;

        let mut unheld = BTreeSet::new();
        let mut leases = self.leases.lock();
        for id in leases.lessor.list() {
            let is_spared =
                leases.owners.owner_of(id).is_some_and(|it| spared_tenants.contains(&it));
            if is_spared || !leases.owners.is_stand_in(id) {
                continue;
            }

            let keys = leases.lessor.keys(id).expect("it was listed");
            let (spared, others): (Vec<_>, Vec<_>) =
                keys.into_iter().partition(|key| spares_prefixes && untouched.contains(key));
            if spared.is_empty() {
                leases.revoke(&mut self.batch, id).expect("it was listed");
            } else {
                for key in &others {
                    leases.lessor.attach(key, id, LeaseId(0)).expect("no lease has to exist");
                }
            }
            unheld.extend(others);
        }
        unheld
    }

    /// Grants a new lease for the locks, or else the other keys, of one that has ended.
    fn revive(
        &mut self,
        incoming: &Incoming,
        (old, is_lock): (LeaseId, bool),
        (salt, number): (u64, usize),
        now: Duration,
    ) -> Option<LeaseId> {
        let ttl = incoming.leases.time_to_live(old, now, false)?.granted_seconds;
        let owner = incoming.owner_of(old);
        let rule = self.restore_rules().lost_locks;
        let mut leases = self.leases.lock();
        if is_lock && rule == LostLocks::KeepTheirIds {
            return Some(leases.grant_for_lost_locks(&mut self.batch, (old, owner), ttl, now));
        }

        let new = if is_lock && rule == LostLocks::Unmarked {
            LeaseId(old.0 ^ (salt >> 1).cast_signed())
        } else {
            replacement_id(owner, is_lock, salt, number)
        };
        let lease = Some(new).filter(|lease| !lease.is_none() && *lease != old)?;
        leases.grant(&mut self.batch, (lease, owner), ttl, now).ok()?;
        Some(lease)
    }

    fn swap_accounts(
        &mut self,
        incoming: Incoming,
        fates: Vec<(Tenant, Fate)>,
        output: &mut Output,
    ) -> Result<(), BackendError> {
        for (table, prefix) in ACCOUNTS {
            self.delete_records(table, prefix)?;
            for (rest, value) in records(&incoming.records, table, prefix)? {
                self.batch.put(table, [prefix, &rest].concat(), value);
            }
        }

        let mut auth = incoming.auth;
        let ended = auth.succeed(&mut self.batch, &self.auth);
        if self.restore_rules().remembers_auth_disable && self.auth.was_disabled() {
            // Authentication stays off because of `auth disable`, whatever the source has.
            auth.keep_was_disabled(&mut self.batch, true);
        }
        output.tokens.extend(ended.into_iter().map(TokenChange::UserDropped));
        output.tokens.extend((!auth.is_enabled()).then_some(TokenChange::AllDropped));

        self.settle_tenants(fates, &mut auth, output);

        // Readers of the old keys keep the old permissions.
        self.auth_reader = AuthReader::new(auth.clone());
        self.auth = auth;
        output.auth_changed = true;
        Ok(())
    }
}
