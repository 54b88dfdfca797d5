//! Whose history is removed when the cluster reaches its quota.
//!
//! History below a floor is safe to remove, because its tenant has compacted it. Other history is removed only
//! when NOSPACE would otherwise stop all tenants, or when its own tenant would otherwise stay offline. Live keys are
//! never touched.

use super::grace::deferred_compactions;
use drystone_api::drystonepb::TenantCompaction;
use drystone_api::transferpb::{Step, step::Action};
use drystone_machine::Auth;
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::tenancy::TenantState;
use drystone_mvcc::Reader;
use drystone_probe::{mark, mutant};
use drystone_types::Quota;
use prost::Message as _;
use std::cmp::Reverse;
use std::collections::VecDeque;

/// Compacting stops once this share of the cluster's quota is free.
const HEADROOM_PERCENT: u64 = 5;
/// Less history than this share of the quota is left alone, or nearly every write would compact.
const HISTORY_PERCENT_MIN: u64 = 1;

/// One attempt to make room for a request.
#[derive(Debug)]
pub struct Reclaim {
    quota: Quota,
    cost: u64,
    /// Each list is made when it is first needed.
    deferred: Option<VecDeque<TenantCompaction>>,
    forced: Option<VecDeque<TenantCompaction>>,
}

impl Reclaim {
    /// For a request that adds `cost` bytes.
    pub fn new(quota: Quota, cost: u64) -> Self {
        Self { quota, cost, deferred: None, forced: None }
    }

    /// The next compaction, given the state after the previous one. `None` ends the attempt.
    pub fn turn(
        &mut self,
        auth: &Auth,
        store: &Reader,
        live_bytes: u64,
    ) -> Option<TenantCompaction> {
        let headroom = if self.deferred.is_some() { self.quota.share(HEADROOM_PERCENT) } else { 0 };
        if self.quota.admits(live_bytes, self.cost.saturating_add(headroom)) {
            return None;
        }

        let deferred = self.deferred.get_or_insert_with(|| deferred_compactions(auth, store));
        if let Some(compaction) = deferred.pop_front() {
            return Some(compaction);
        }

        if self.forced.is_none() {
            self.forced = Some(self.forced_compactions(auth, store, live_bytes));
        }
        self.forced.as_mut()?.pop_front()
    }

    /// Compactions of all history, largest first. Empty unless the request fits only with them.
    fn forced_compactions(
        &self,
        auth: &Auth,
        store: &Reader,
        live_bytes: u64,
    ) -> VecDeque<TenantCompaction> {
        // An export or a restore may be reading the history of an inactive tenant.
        let active = auth.tenants().filter(|it| {
            it.state == TenantState::Active || mutant!("member.frozen_tenant_reclaimed")
        });
        let mut histories = Vec::from_iter(active.filter_map(|tenant| {
            let used = store.prefix_use(tenant.prefix.as_bytes())?;
            let bytes = used.used_bytes.saturating_sub(used.live_bytes);
            (bytes > 0).then_some((bytes, tenant.id.cast_unsigned()))
        }));
        histories.sort_unstable_by_key(|(bytes, _)| Reverse(*bytes));

        let history_bytes: u64 = histories.iter().map(|(bytes, _)| bytes).sum();
        let helps = self.quota.admits(live_bytes.saturating_sub(history_bytes), self.cost)
            || mutant!("member.history_reclaimed_in_vain");
        if self.quota.admits(live_bytes, self.cost)
            || history_bytes < self.quota.share(HISTORY_PERCENT_MIN)
            || !helps
        {
            return VecDeque::new();
        }

        mark!("member.tenant_history_reclaimed");
        let revision = store.revision();
        tracing::warn!(
            live_bytes,
            history_bytes,
            revision,
            "the store has reached its quota: compacting the tenants with the most history"
        );
        histories
            .into_iter()
            .map(|(_, tenant_id)| TenantCompaction { tenant_id, revision })
            .collect()
    }
}

/// If a transfer's step does not fit, returns the compaction to propose first, and the bytes that must fit after it.
/// The tenant gives up its own history so that it does not stay offline.
pub fn room_for_step(
    step: &Step,
    auth: &Auth,
    revision: i64,
    quota: Quota,
    live_bytes: u64,
) -> Option<(TenantCompaction, usize)> {
    let Some(Action::Write(write)) = &step.action else { return None };
    let bytes = write.encoded_len();
    if quota.admits(live_bytes, bytes as u64) || mutant!("member.transfer_overfills_cluster") {
        return None;
    }

    let tenant_id = auth.tenant(&step.name).map_or(0, |it| it.id.cast_unsigned());
    Some((TenantCompaction { tenant_id, revision }, bytes))
}
