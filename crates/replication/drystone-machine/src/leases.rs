//! The leases as renewals reach them, without going through the thread that applies entries.

use crate::call::{Call, needs};
use crate::command::{ClusterChange, Command, Proposal};
use crate::convert;
use crate::decode::first_key;
pub use crate::tenancy::{LeaseTable, SharedLeases};
use crate::tenancy::{OwnLeases, Tenant, needs_of, tenant_of};
use drystone_api::adminpb::restore_step::Action as RestoreAction;
use drystone_api::drystonepb::tenancy_change::Change as TenancyChange;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::LeaseKeepAliveRequest;
use drystone_api::transferpb::step::Action;
use drystone_auth::{Auth, Identity};
use drystone_lease::Renewed;
use drystone_types::{Entry, EntryKind, LeaseId};
use std::sync::{Arc, Mutex, MutexGuard, TryLockError};
use std::time::Duration;

/// This member is not the primary lessor: it does not lead, or its first entry is not applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a primary lessor")]
pub struct NotPrimary;

impl SharedLeases {
    pub(crate) fn new(table: LeaseTable) -> Self {
        Self(Arc::new(Mutex::new(table)))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, LeaseTable> {
        self.0.lock().expect("no thread has panicked while it changed leases")
    }

    /// Whether a user outside all tenants may renew a lease. It blocks, but has the lock only to list the keys.
    ///
    /// # Errors
    /// Why `auth` does not allow it.
    pub fn permit_renewal(&self, auth: &Auth, caller: &Identity, id: i64) -> Result<(), EtcdError> {
        let needs =
            needs(&Call::LeaseKeepAlive(&LeaseKeepAliveRequest { id }), &self.lock().lessor);
        auth.decide(Some(caller), &needs).map_err(convert::denial)
    }

    /// `None` while another thread has the lock. That can take a while with a million leases.
    ///
    /// # Panics
    /// If a thread has panicked while it had the lock.
    #[must_use]
    pub fn try_lock(&self) -> Option<MutexGuard<'_, LeaseTable>> {
        match self.0.try_lock() {
            Ok(table) => Some(table),
            Err(TryLockError::WouldBlock) => None,
            Err(TryLockError::Poisoned(_)) => {
                panic!("a thread has panicked while it changed leases")
            }
        }
    }
}

impl LeaseTable {
    /// See [`Machine::renew`](crate::Machine::renew).
    ///
    /// # Errors
    /// [`NotPrimary`] when this member does not time leases.
    pub fn renew(&mut self, id: LeaseId, now: Duration) -> Result<Option<Renewed>, NotPrimary> {
        if self.lessor.is_primary() && self.owners.is_fenced(id) {
            return Ok(None);
        }
        match self.lessor.renew(id, now) {
            Ok(renewed) => Ok(Some(renewed)),
            Err(drystone_lease::Error::NotFound(_) | drystone_lease::Error::Expired(_)) => Ok(None),
            Err(_) => Err(NotPrimary),
        }
    }

    /// See [`Machine::permit`](crate::Machine::permit).
    ///
    /// # Errors
    /// Why `auth` does not allow the call.
    pub fn permit(
        &self,
        auth: &Auth,
        caller: Option<&Identity>,
        call: &Call<'_>,
    ) -> Result<(), EtcdError> {
        // A lease can have many keys: they are not listed for users that may do everything.
        if auth.is_open_to(caller) {
            return Ok(());
        }
        let tenant = tenant_of(auth, caller).map(|tenant| &**tenant);
        let leases = OwnLeases { leases: self, tenant: tenant.map(|tenant| tenant.id) };
        auth.decide(caller, &needs_of(tenant, call, &leases)?).map_err(convert::denial)
    }

    /// The number of keys that are attached to a lease.
    #[must_use]
    pub fn key_count(&self, id: LeaseId) -> usize {
        self.lessor.key_count(id).unwrap_or(0)
    }

    /// Whether a lease exists, but not for this tenant.
    #[must_use]
    pub fn is_of_another(&self, tenant: &Tenant, id: LeaseId) -> bool {
        self.lessor.exists(id) && !self.owners.owns(tenant.id, id)
    }
}

/// The leases whose renewals may have another result after an entry than before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseEffect {
    /// No lease.
    None,
    /// This lease.
    One(LeaseId),
    /// It depends on the state.
    Any,
}

impl LeaseEffect {
    /// Cheap for puts and most transactions, which are not decoded.
    #[must_use]
    #[deny(clippy::wildcard_enum_match_arm)]
    pub fn of(entry: &Entry) -> Self {
        if entry.kind == EntryKind::Normal && first_key(&entry.data).is_some() {
            return Self::None;
        }
        let Ok(proposal) = Proposal::decode(entry) else { return Self::Any };

        let affects_any = match proposal.command {
            Command::LeaseGrant(grant, _) => return Self::One(LeaseId(grant.id)),
            Command::LeaseRevoke(revoke) => return Self::One(LeaseId(revoke.id)),
            // The batches of an import or a purge can follow each other for minutes, and end no lease. Those that an
            // import grants count as granted only when its last step brings the tenant online.
            Command::Transfer(step) => !matches!(step.action, Some(Action::Write(_))),
            Command::Tenancy(change) => !matches!(
                change,
                TenancyChange::CompactTenant(_)
                    | TenancyChange::ClearTenant(_)
                    | TenancyChange::ImportKeys(_)
            ),
            Command::Restore(step) => matches!(step.action, Some(RestoreAction::Switch(_))),
            Command::Publish(_, changes) => {
                changes.iter().any(|change| !matches!(change, ClusterChange::SetPriority(_)))
            }
            // A leader notes a checkpoint in its lessor before it proposes it.
            Command::LeaseCheckpoint(_)
            | Command::NewLeader
            | Command::Membership(..)
            | Command::Range(_)
            | Command::Put(_)
            | Command::DeleteRange(_)
            | Command::Txn(_)
            | Command::DeepTxn { .. }
            | Command::Compact(_)
            | Command::Alarm(_)
            | Command::Auth(_)
            | Command::LoginAttempt
            | Command::ClusterVersion(_)
            | Command::Downgrade(_)
            | Command::DowngradeTest(_) => false,
        };
        if affects_any { Self::Any } else { Self::None }
    }
}
