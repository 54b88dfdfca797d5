//! Removes the history of tenants.
//!
//! History below a floor is safe to remove, because its tenant has compacted it. Other history is removed only
//! when NOSPACE would otherwise stop all tenants. Live keys are never touched.

use super::Proposer;
use crate::member::inbox::Class;
use drystone_access::Authority;
use drystone_api::drystonepb::TenantCompaction;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::InternalRaftRequest;
use drystone_auth::TenantState;
use drystone_machine::command::{Command, TenancyChange};
use drystone_machine::{FeatureLevel, Machine, header};
use std::cmp::Reverse;
use tokio::time::Instant;

/// Compacting stops once this share of the cluster's quota is free.
const HEADROOM_PERCENT: u64 = 5;
/// Less history than this share of the quota is left alone, or nearly every write would compact.
const HISTORY_PERCENT_MIN: u64 = 1;

impl Proposer {
    pub(crate) fn can_compact_tenants(&self) -> bool {
        self.cluster.membership().feature_level() >= FeatureLevel::TENANT_TRANSFERS
            && self.cluster.auth().tenants().next().is_some()
    }

    /// The compactions that tenants have requested, and whose history still exists.
    pub(crate) fn deferred_compactions(&self) -> Vec<TenantCompaction> {
        let snapshot = self.cluster.view().reader_or_empty(&Authority::of_this_member()).snapshot();
        let auth = self.cluster.auth();
        let deferred = auth.tenants().filter_map(|tenant| {
            let revision = snapshot.floor_of(tenant.prefix.as_bytes())?;
            Some(TenantCompaction { tenant_id: tenant.id.cast_unsigned(), revision })
        });
        deferred.collect()
    }

    /// Removes a tenant's history, unless that or the tenant is gone already.
    pub(crate) async fn compact_tenant(
        &self,
        compaction: TenantCompaction,
    ) -> Result<(), EtcdError> {
        // This bypasses admission, where writes may be waiting for the space.
        let own = Authority::of_this_member();
        let id = self.ids.next();
        let mut request =
            InternalRaftRequest { header: Some(header(id, own.who())), ..Default::default() };
        let extension =
            Command::Tenancy(TenancyChange::CompactTenant(compaction)).put_into(&mut request);
        let data = self.encode(&own, &request, &extension).data;

        let deadline = Instant::now() + self.cluster.config.request_timeout();
        match self.propose_once(id, Class::Lease, data.into(), &mut None, deadline).await {
            Ok(_) | Err(EtcdError::Compacted | EtcdError::TenancyChanged) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Compacts tenants until the cluster has room for `cost` bytes, if that is possible.
    pub(super) async fn reclaim(&self, cost: u64) -> Result<(), EtcdError> {
        let _reclaiming = self.reclaiming.lock().await;
        let quota = self.cluster.config.quota();
        if quota.admits(self.cluster.applied.live_bytes(), cost) {
            return Ok(());
        }

        let wanted = cost.saturating_add(quota.share(HEADROOM_PERCENT));
        self.compact_until(wanted, self.deferred_compactions()).await?;
        self.compact_until(wanted, self.forced_compactions(cost)).await
    }

    async fn compact_until(
        &self,
        free_bytes: u64,
        compactions: Vec<TenantCompaction>,
    ) -> Result<(), EtcdError> {
        let own = Authority::of_this_member();
        for compaction in compactions {
            self.compact_tenant(compaction).await?;
            let live_bytes = self.inspect(&own, Machine::live_bytes).await?;
            if self.cluster.config.quota().admits(live_bytes, free_bytes) {
                break;
            }
        }
        Ok(())
    }

    /// Compactions of all history, largest first. Empty unless `cost` bytes fit only with them.
    fn forced_compactions(&self, cost: u64) -> Vec<TenantCompaction> {
        let store = self.cluster.view().reader_or_empty(&Authority::of_this_member()).clone();
        let auth = self.cluster.auth();
        // An export or a restore may be reading the history of an inactive tenant.
        let active = auth.tenants().filter(|tenant| tenant.state == TenantState::Active);
        let mut histories = Vec::from_iter(active.filter_map(|tenant| {
            let used = store.prefix_use(tenant.prefix.as_bytes())?;
            let bytes = used.used_bytes.saturating_sub(used.live_bytes);
            (bytes > 0).then_some((bytes, tenant.id.cast_unsigned()))
        }));
        histories.sort_unstable_by_key(|(bytes, _)| Reverse(*bytes));

        let quota = self.cluster.config.quota();
        let live_bytes = self.cluster.applied.live_bytes();
        let history_bytes: u64 = histories.iter().map(|(bytes, _)| bytes).sum();
        if quota.admits(live_bytes, cost)
            || history_bytes < quota.share(HISTORY_PERCENT_MIN)
            || !quota.admits(live_bytes.saturating_sub(history_bytes), cost)
        {
            return Vec::new();
        }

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
