//! Metrics of health checks.

use drystone_metrics::{Counter, Registry, metric};
use std::sync::Arc;

/// Counters of `/health`, and the registry for `/livez` and `/readyz`: as in etcd their series
/// appear with the first result.
#[derive(Debug)]
pub struct ProbeMetrics {
    registry: Arc<Registry>,
    well: Counter,
    ill: Counter,
}

impl ProbeMetrics {
    pub(super) fn new(registry: &Arc<Registry>) -> Self {
        Self {
            registry: registry.clone(),
            well: registry.counter(metric!("etcd_server_health_success"), &[]),
            ill: registry.counter(metric!("etcd_server_health_failures"), &[]),
        }
    }

    /// Counts a result of `/health`. Invalid requests are not counted.
    pub fn health(&self, is_well: bool) {
        if is_well { &self.well } else { &self.ill }.increment(1);
    }

    /// Records the result of a check. `kind` is `livez` or `readyz`. `name` must not come from a
    /// request, since it becomes a label.
    pub fn checked(&self, kind: &str, name: &str, is_well: bool) {
        let last = self.registry.gauge(metric!("etcd_server_healthcheck"), &[kind, name]);
        last.set(if is_well { 1.0 } else { 0.0 });
        let labels = [kind, name, if is_well { "success" } else { "error" }];
        self.registry.counter(metric!("etcd_server_healthchecks_total"), &labels).increment(1);
    }
}
