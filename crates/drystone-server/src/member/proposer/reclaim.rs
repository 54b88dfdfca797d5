//! Proposes the compactions that [`drystone_member::tenants`] decides on.

use super::Proposer;
use crate::member::inbox::Class;
use drystone_access::Authority;
use drystone_api::drystonepb::TenantCompaction;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::InternalRaftRequest;
use drystone_machine::command::{Command, TenancyChange};
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::{FeatureLevel, Machine, header};
use drystone_member::tenants::Reclaim;
use tokio::time::Instant;

impl Proposer {
    pub(crate) fn can_compact_tenants(&self) -> bool {
        self.cluster.membership().feature_level() >= FeatureLevel::TENANT_TRANSFERS
            && self.cluster.auth().tenants().next().is_some()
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
        let own = Authority::of_this_member();
        let mut reclaim = Reclaim::new(self.cluster.config.quota(), cost);
        let mut turn = |live_bytes| {
            let store = self.cluster.own_keys().ok_or(EtcdError::TimeoutWaitAppliedIndex)?;
            Ok::<_, EtcdError>(reclaim.turn(&self.cluster.auth(), &store, live_bytes))
        };

        let mut live_bytes = self.cluster.applied.live_bytes();
        while let Some(compaction) = turn(live_bytes)? {
            self.compact_tenant(compaction).await?;
            live_bytes = self.inspect(&own, Machine::live_bytes).await?;
        }
        Ok(())
    }
}
