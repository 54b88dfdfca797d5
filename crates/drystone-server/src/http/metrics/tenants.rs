//! The metrics of tenants. Those of requests exist only for the tenants that have used this member.

use crate::services::Services;
use drystone_machine::tenancy::Lifecycle;
use drystone_machine::tenancy::Tenancy as _;
use drystone_metrics::{Registry, metric};

/// `registry` must be new for each scrape, so that a purged tenant leaves no series.
pub(super) fn sample(services: &Services, registry: &Registry) {
    let auth = services.cluster.auth();
    if !auth.has_tenants() {
        return;
    }

    let watchers = services.hub.watchers_by_tenant();
    for tenant in auth.tenants() {
        let name = tenant.name.as_str();
        if tenant.status() != Lifecycle::Active.name() {
            registry.gauge(metric!("drystone_tenant_inactive"), &[name, tenant.status()]).set(1.0);
        }
        let Some((account, connections)) = services.accounts.usage(tenant) else { continue };

        registry
            .counter(metric!("drystone_tenant_requests_total"), &[name])
            .increment(account.started());
        for (code, count) in account.refused().filter(|(_, count)| *count > 0) {
            let code = format!("{code:?}");
            registry
                .counter(metric!("drystone_tenant_refused_total"), &[name, code.as_str()])
                .increment(count);
        }
        for (family, value) in [
            (metric!("drystone_tenant_request_bytes"), services.memory.usage_of(name).bytes()),
            (metric!("drystone_tenant_connections"), connections),
            (metric!("drystone_tenant_watchers"), watchers.get(&tenant.id).copied().unwrap_or(0)),
        ] {
            #[expect(clippy::cast_precision_loss, reason = "Prometheus has only floats")]
            registry.gauge(family, &[name]).set(value as f64);
        }
    }
}
