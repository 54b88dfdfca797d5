//! Whose history is removed when the cluster reaches its quota.
//!
//! History below a floor is safe to remove, because its tenant has compacted it. Other history is removed only
//! when NOSPACE would otherwise stop all tenants, or when its own tenant would otherwise stay offline. Live keys are
//! never touched.

use super::grace::deferred_compactions;
use drystone_api::drystonepb::TenantCompaction;
use drystone_api::mvccpb::KeyValue;
use drystone_api::transferpb::{Step, step::Action};
use drystone_machine::Auth;
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::tenancy::{Lifecycle, Phase, TenantState};
use drystone_mvcc::{RangeQuery, Reader, Snapshot};
use drystone_probe::{mark, mutant};
use drystone_types::{KeyRange, Quota};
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
        // An export may be reading the history of a frozen or removed tenant. A transfer that has begun to write reads
        // from a file or another cluster, and the history that it leaves behind must not stop the other tenants.
        let writing = auth.tenants().filter(|it| {
            let is_in_transfer = matches!(
                it.lifecycle(),
                Lifecycle::Restoring | Lifecycle::Importing | Lifecycle::Arriving
            );
            it.state == TenantState::Active
                || is_in_transfer
                || mutant!("member.frozen_tenant_reclaimed")
        });
        let mut histories = Vec::from_iter(writing.filter_map(|tenant| {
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

/// How full a cluster is.
#[derive(Clone, Copy, Debug)]
pub struct Fullness {
    /// The quota of the member that proposes.
    pub quota: Quota,
    /// The bytes that count against the quota.
    pub live_bytes: u64,
    /// Whether any member has a NOSPACE alarm.
    pub has_alarm: bool,
}

/// The compaction to propose before a transfer's step, if the cluster needs the room. The tenant gives up its own
/// history, so that it does not stay offline and does not stop the others.
pub fn room_for_step(
    step: &Step,
    auth: &Auth,
    revision: i64,
    cluster: Fullness,
) -> Option<TenantCompaction> {
    let Fullness { quota, live_bytes, has_alarm } = cluster;
    let tenant = auth.tenant(&step.name)?;

    // A client's write cannot reclaim less history than this, so it must find that much free.
    let is_tight = |bytes: usize| {
        !quota.admits(live_bytes, quota.share(HISTORY_PERCENT_MIN).saturating_add(bytes as u64))
    };
    let needs_room = match step.action.as_ref()? {
        Action::Write(write) => {
            write.pairs.iter().any(|pair| pair.version > 0) && is_tight(write.encoded_len())
        }
        // Imports and moves end with a compaction anyway.
        Action::Finish(_) => tenant.phase() == Phase::Restoring && (has_alarm || is_tight(1)),
        _ => false,
    };

    let compaction = TenantCompaction { tenant_id: tenant.id.cast_unsigned(), revision };
    (needs_room && !mutant!("member.transfer_overfills_cluster")).then_some(compaction)
}

/// How many bytes a transfer's step adds to its tenant's live keys and values. The cluster needs room only for these,
/// so a step that deletes, shrinks or renumbers keys is possible however full the cluster is.
#[must_use]
pub fn growth_of_step(step: &Step, auth: &Auth, keys: &Snapshot) -> u64 {
    let (Some(Action::Write(write)), Some(tenant)) = (&step.action, auth.tenant(&step.name)) else {
        return 0;
    };

    let mut added = 0_usize;
    let mut freed = 0_usize;
    for pair in &write.pairs {
        let key = [tenant.prefix.as_bytes(), &pair.key].concat();
        if pair.version > 0 {
            added += key.len() + pair.value.len();
        }

        // A pair that cannot be read frees nothing, which errs toward refusing the step.
        let found = keys.range(&RangeQuery::new(KeyRange::key(key)));
        let present = found.into_iter().flat_map(|it| it.kvs).flat_map(KeyValue::decode);
        freed += present.map(|it| it.key.len() + it.value.len()).sum::<usize>();
    }
    added.saturating_sub(freed) as u64
}
