//! The limits on the rates of tenants. Fair queues decide only who goes next. Without these limits, one tenant could
//! still keep the processors and the disk busy, which delays each step of the others.

use super::Cluster;
use drystone_limits::rate::RateLimit;
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::tenancy::Tenant;
use std::sync::Arc;

/// A write counts once for each so many bytes.
const WRITE_BYTES: usize = 16 << 10;
/// Key visits that a tenant gets for each write of its rate. A visit takes about 40 ns, so the default rate allows
/// 0.5% of the apply thread: too little to reach another tenant's 99th percentile.
const VISITS_PER_WRITE: usize = 128;

/// The limits of one tenant on this member. They begin anew after each change of the tenant, so that a higher rate
/// applies at once.
#[derive(Debug, Default)]
pub(crate) struct Rates {
    tenant_version: u64,
    pub(crate) writes: RateLimit,
    pub(crate) reads: RateLimit,
    /// Separate from `writes`, so that a large delete does not hold up the tenant's leader election.
    pub(crate) bulk_writes: RateLimit,
}

impl Cluster {
    /// Waits until the tenant may propose so many bytes.
    pub(crate) async fn wait_to_write(&self, tenant: &Tenant, bytes: usize) {
        self.rates_of(tenant).writes.take(bytes.div_ceil(WRITE_BYTES), tenant.write_rate_max).await;
    }

    /// Waits until the tenant may propose an entry that visits so many keys.
    pub(crate) async fn wait_to_visit(&self, tenant: &Tenant, visits: usize) {
        let writes = visits.div_ceil(VISITS_PER_WRITE);
        self.rates_of(tenant).bulk_writes.take(writes, tenant.write_rate_max).await;
    }

    /// Waits until the tenant may read so many bytes.
    pub(crate) async fn wait_to_read(&self, tenant: &Tenant, bytes: usize) {
        self.rates_of(tenant).reads.take(bytes, tenant.read_rate_max).await;
    }

    pub(crate) fn rates_of(&self, tenant: &Tenant) -> Arc<Rates> {
        // A call may have the tenant as it was before its last change.
        let is_current = |rates: &Arc<Rates>| rates.tenant_version >= tenant.version;
        if let Some(rates) = self.tenant_rates.get(&tenant.name).filter(|it| is_current(it)) {
            return rates.clone();
        }
        // Now and then, the tenants that were purged are forgotten.
        if self.tenant_rates.len().is_power_of_two() {
            let auth = self.auth();
            self.tenant_rates.retain(|name, _| auth.tenant(name).is_some());
        }
        let mut rates = self.tenant_rates.entry(tenant.name.clone()).or_default();
        if !is_current(&rates) {
            *rates = Arc::new(Rates { tenant_version: tenant.version, ..Rates::default() });
        }
        rates.clone()
    }
}
