//! Applies the steps of a restore, an import or a move. `crate::tenancy::check_step` decides their order.
//!
//! A client whose lease renewals succeed keeps its keys. A restore never touches a key of such a lease. The source
//! of a move gives up a tenant only if the target's fingerprint equals its own, and renews no lease afterwards. The
//! target starts every lease with its full TTL after that, so none expires earlier than the source has promised.

use super::{ApplyResult, Machine, update_attachments};
use crate::outcome::{Answer, Output, TokenChange};
use crate::tenancy::{
    Phase, Tenancy as _, Tenant, TenantState, Transfer, Verdict, check_step, settings_of,
};
use drystone_api::errors::EtcdError;
use drystone_api::transferpb::{Account, Step, Write, step::Action};
use drystone_mvcc::KeyValue;
use drystone_probe::{mark, mutant};
use drystone_types::{KeyRange, LeaseId};
use std::mem::take;
use std::time::Duration;

/// How many restores and revision gaps a tenant remembers.
const RESTORES_MAX: usize = 16;

impl Machine {
    pub(super) fn advance_transfer(
        &mut self,
        step: &mut Step,
        now: Duration,
        output: &mut Output,
    ) -> ApplyResult {
        match check_step(step, &self.membership, &self.auth, &self.store) {
            Ok(Verdict::Apply) => {}
            Ok(Verdict::Repeated) => {
                mark!("machine.transfer_step_repeated");
                return Ok(Ok(Answer::Empty));
            }
            Err(_) => return Ok(Err(EtcdError::TenancyChanged)),
        }

        let action = step.action.as_mut().expect("it was checked");
        if let Action::Arrive(account) = action {
            self.adopt_account(&step.name, account, output);
        }

        let id = step.transfer_id;
        let mut tenant = Tenant::clone(self.auth.tenant(&step.name).expect("it was checked"));
        let offline = tenant.state.incomplete(id);
        let (state, phase) = match action {
            Action::Write(write) => return self.write_copy(&tenant, take(write), now),
            Action::Raise(revision) => {
                if *revision > self.store.revision() {
                    self.store.raise_revision(&mut self.batch, *revision);
                }
                return Ok(Ok(Answer::Empty));
            }
            Action::Revoke(leases) => {
                let ids = leases.ids.iter().map(|id| LeaseId(tenant.translate_lease(*id)));
                self.revoke_leases(&tenant, ids.collect());
                if tenant.phase() == Phase::Arriving
                    || mutant!("machine.revoked_lease_imported_again")
                {
                    return Ok(Ok(Answer::Empty));
                }
                tenant.revoked.extend(&leases.ids);
                (offline, Phase::Importing)
            }
            Action::Hold(seconds) => {
                // This wakes the task that ends abandoned holds.
                output.cluster_changed = true;
                (tenant.state, Phase::Held { seconds: *seconds })
            }
            Action::Release(_) => (tenant.state, Phase::Done),
            Action::BeginRestore(_) => {
                // Otherwise the keys that an earlier restore brought back would outlast this one, and then expire.
                let mut stand_ins = self.lease_ids_of(&tenant);
                stand_ins.retain(|id| self.leases.lock().owners.is_stand_in(*id));
                self.revoke_leases(&tenant, stand_ins);
                (offline, Phase::Restoring)
            }
            Action::BeginImport(_) => (offline, Phase::Importing),
            Action::Arrive(account) => (
                offline.frozen(account.tenant.as_ref().is_some_and(|it| it.frozen)),
                Phase::Arriving,
            ),
            Action::Seal(_) => (offline, Phase::Ready),
            Action::Commit(fingerprint) => {
                if self.describe(&tenant.name, true).fingerprint != *fingerprint
                    && !mutant!("machine.move_without_proof")
                {
                    mark!("machine.move_found_a_difference");
                    return Ok(Err(EtcdError::TenancyChanged));
                }
                // The move gets its own revision, so the one before it is the last state of the tenant here.
                let revision = self.store.revision() + 1;
                self.store.raise_revision(&mut self.batch, revision);
                (offline, Phase::Moved { revision })
            }
            Action::Finish(revision) => (self.finish_copy(&tenant, *revision, now), Phase::Done),
            Action::Fence(_) => (tenant.state, Phase::Exported),
            Action::Reclaim(revision) => (self.reclaim(&mut tenant, *revision), Phase::Done),
        };

        tenant.has_arrived |= phase == Phase::Ready;
        track_copy(&mut tenant, phase, self.store.revision());
        self.forget_whereabouts(tenant.id, output);
        self.set_tenant(Tenant { state, transfer: Some(Transfer { id, phase }), ..tenant });
        output.auth_changed = true;
        Ok(Ok(Answer::Empty))
    }

    fn adopt_account(&mut self, name: &str, account: &Account, output: &mut Output) {
        match self.auth.tenant(name) {
            Some(earlier) => self.update_tenant(Tenant::clone(earlier), settings_of(account)),
            None => self.add_tenant(settings_of(account)),
        }

        let hash = Some(account.password_hash.clone());
        self.auth.change_password(&mut self.batch, name, hash).expect("a tenant has a user");
        output.tokens.push(TokenChange::UserDropped(name.to_owned()));
    }

    fn write_copy(&mut self, tenant: &Tenant, write: Write, now: Duration) -> ApplyResult {
        let in_store = |id| LeaseId(tenant.translate_lease(id));
        if write.leases.keys().any(|id| self.leases.lock().is_of_another(tenant, in_store(*id))) {
            return Ok(Err(EtcdError::LeaseExist));
        }
        if write.pairs.iter().any(|pair| pair.create_revision > self.store.revision()) {
            return Ok(Err(EtcdError::FutureRev));
        }

        for (id, ttl) in write.leases.into_iter().filter(|(id, _)| !tenant.revoked.contains(id)) {
            self.grant_paused(tenant, in_store(id), ttl, now);
        }

        let spares_leased = tenant.phase() == Phase::Restoring;
        let mut pairs = Vec::with_capacity(write.pairs.len());
        for pair in write.pairs {
            let key = [tenant.prefix.as_bytes(), &pair.key].concat();
            if spares_leased && self.store.is_leased(&key) {
                continue;
            }

            // A repeated creation would add to the version of the key.
            let is_creation = pair.version > 0 && pair.create_revision == 0;
            if is_creation && !self.store.first_keys(&KeyRange::key(key.clone())).is_empty() {
                continue;
            }

            // A lease that was revoked meanwhile takes all its keys with it.
            let lease = in_store(pair.lease);
            let is_live = lease.is_none() || self.is_lease_of(tenant, lease);
            pairs.push(KeyValue {
                key: key.into(),
                create_revision: pair.create_revision,
                mod_revision: 0,
                version: if is_live { pair.version } else { 0 },
                value: pair.value,
                lease: lease.0,
            });
        }

        let changes = self.store.copy_in(&mut self.batch, pairs)?;
        update_attachments(&self.leases, &changes);
        Ok(Ok(Answer::Empty))
    }

    /// A lease that exists keeps its keys, and gets the new TTL.
    fn grant_paused(&mut self, tenant: &Tenant, id: LeaseId, ttl: i64, now: Duration) {
        let mut leases = self.leases.lock();
        if leases.lessor.time_to_live(id, now, false).is_some_and(|it| it.granted_seconds == ttl) {
            return;
        }

        let keys = leases.lessor.revoke(&mut self.batch, id).unwrap_or_default();
        leases.grant(&mut self.batch, (id, Some(tenant.id)), ttl, now).expect("it was checked");
        leases.lessor.attach_all(keys.into_iter().map(|key| (id, key)));
        leases.lessor.set_paused(id, true);
    }

    fn lease_ids_of(&self, tenant: &Tenant) -> Vec<LeaseId> {
        self.leases.lock().owners.of(tenant.id).collect()
    }

    /// Deletes the keys of all these leases in one revision.
    fn revoke_leases(&mut self, tenant: &Tenant, ids: Vec<LeaseId>) {
        let mut keys = Vec::new();
        for id in ids {
            if self.is_lease_of(tenant, id) {
                keys.extend(self.leases.lock().revoke(&mut self.batch, id).unwrap_or_default());
            }
        }
        self.store.delete_keys(&mut self.batch, &keys);
    }

    /// Returns the state in which the tenant comes online.
    fn finish_copy(&mut self, tenant: &Tenant, seen: i64, now: Duration) -> TenantState {
        if tenant.phase() == Phase::Restoring {
            // History stays if it fits. The count must be exact, because all members must decide alike.
            if self.store.is_over_quota(tenant.prefix.as_bytes()) {
                self.drop_history(tenant);
            } else {
                // Otherwise a backup would have the tenant offline at its newest revision.
                self.store.raise_revision(&mut self.batch, self.store.revision() + 1);
            }
            return TenantState::Active;
        }

        self.drop_history_above(tenant, seen);
        if !mutant!("machine.arrived_lease_keeps_its_clock") {
            for id in self.lease_ids_of(tenant) {
                self.leases.lock().lessor.restart(&mut self.batch, id, now);
            }
        }
        TenantState::Active.frozen(tenant.phase() == Phase::Ready && tenant.state.is_frozen())
    }

    /// Returns the state of a tenant whose clients return from another cluster to this stale copy.
    fn reclaim(&mut self, tenant: &mut Tenant, seen: i64) -> TenantState {
        if tenant.is_elsewhere() {
            self.drop_history_above(tenant, seen);
            // Their holders may have had other keys there.
            self.revoke_leases(tenant, self.lease_ids_of(tenant));
        } else {
            // The export may have been only a backup. So the history stays, and clients that never left notice nothing.
            let before = self.store.revision();
            self.store.raise_revision(&mut self.batch, before.max(seen) + 2);
            tenant.gaps.push((before, self.store.revision()));
            tenant.gaps.drain(..tenant.gaps.len().saturating_sub(RESTORES_MAX));
        }
        tenant.state.complete()
    }
}

/// Updates what a tenant remembers of its restores and imports as it enters `phase`.
fn track_copy(tenant: &mut Tenant, phase: Phase, revision: i64) {
    let unfinished = tenant.restores.last_mut().filter(|(_, end)| *end == i64::MAX);
    match (phase, unfinished) {
        (Phase::Restoring, None) => tenant.restores.push((revision, i64::MAX)),
        (Phase::Done, Some((_, end))) => *end = revision,
        _ => {}
    }
    tenant.restores.drain(..tenant.restores.len().saturating_sub(RESTORES_MAX));

    if phase != Phase::Importing {
        tenant.revoked.clear();
    }
}
