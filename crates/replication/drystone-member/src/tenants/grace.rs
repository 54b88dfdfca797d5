//! When the history that a tenant has compacted is removed.
//!
//! That is safe at any time, because the tenant can no longer read it. The delay lets root undo a tenant's mistake.

use drystone_api::drystonepb::TenantCompaction;
use drystone_machine::Auth;
use drystone_machine::tenancy::Tenancy as _;
use drystone_mvcc::Reader;
use drystone_probe::mutant;
use std::collections::VecDeque;
use std::time::Duration;

/// Lets the apply thread catch up between two tenants.
const TENANT_PAUSE: Duration = Duration::from_millis(20);

/// Every member runs one, so that a new leader does not start the period over.
#[derive(Debug)]
pub struct Grace {
    period: Duration,
    due_at: Duration,
    /// The compactions that tenants had requested when the period began.
    noted: VecDeque<TenantCompaction>,
}

impl Grace {
    /// Root can read compacted history for at least `period`, unless the space is needed.
    pub fn new(period: Duration) -> Self {
        Self { period, due_at: Duration::ZERO, noted: VecDeque::new() }
    }

    /// How long to wait before the next turn.
    pub fn pause(&self, now: Duration) -> Duration {
        self.due_at.saturating_sub(now).max(TENANT_PAUSE)
    }

    /// The compaction to propose now. If it is lost, it is due again after the next period.
    pub fn turn(
        &mut self,
        now: Duration,
        auth: &Auth,
        store: &Reader,
        leads: bool,
    ) -> Option<TenantCompaction> {
        if now < self.due_at && !mutant!("member.tenant_grace_skipped") {
            return None;
        }
        if leads && !self.noted.is_empty() {
            return self.noted.pop_front();
        }

        self.noted = deferred_compactions(auth, store);
        self.due_at = now + self.period;
        None
    }
}

/// The compactions that tenants have requested, and whose history still exists.
pub(super) fn deferred_compactions(auth: &Auth, store: &Reader) -> VecDeque<TenantCompaction> {
    let snapshot = store.snapshot();
    let deferred = auth.tenants().filter_map(|tenant| {
        let revision = snapshot.floor_of(tenant.prefix.as_bytes())?;
        Some(TenantCompaction { tenant_id: tenant.id.cast_unsigned(), revision })
    });
    deferred.collect()
}
