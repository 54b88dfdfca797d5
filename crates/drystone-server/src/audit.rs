//! Opens the audit trail (`--audit-log-path`).

use crate::member::cluster::Cluster;
use anyhow::Context as _;
use drystone_audit::{AuditLog, Gauges, Member, Rotation, TrailFile};
use drystone_config::{AuditConfig, Config};
use drystone_metrics::metric;
use drystone_types::LogIndex;
use std::sync::Arc;

/// A start calls this first, so that a wrong path changes no data.
pub(crate) fn check_file(config: &Config) -> anyhow::Result<()> {
    config.audit.iter().try_for_each(|audit| open_file(audit).map(drop))
}

fn open_file(config: &AuditConfig) -> anyhow::Result<TrailFile> {
    TrailFile::open(&config.path).with_context(|| cannot_use(config))
}

fn cannot_use(config: &AuditConfig) -> String {
    format!("cannot use --audit-log-path={}", config.path.display())
}

/// `last_index` is the last entry in the member's log. `has_new_history` is whether the member bootstraps a cluster,
/// whose entries are not those of an earlier trail.
pub(crate) fn open(
    cluster: &Cluster,
    has_new_history: bool,
    last_index: LogIndex,
) -> anyhow::Result<Option<Arc<AuditLog>>> {
    // The metrics are there also without a trail.
    let registry = &cluster.metrics.registry;
    let gauges = Gauges {
        failing: registry.gauge(metric!("drystone_audit_failing"), &[]),
        gap_seconds: registry.gauge(metric!("drystone_audit_gap_seconds"), &[]),
    };
    let Some(config) = &cluster.config.audit else { return Ok(None) };
    let rotation =
        Rotation { file_bytes_max: config.file_bytes_max, backups_max: config.backups_max };
    let member = Member {
        cluster: cluster.id,
        position_path: &cluster.layout.audit_position(),
        has_new_history,
        last_index,
        seed: rand::random(),
    };
    let log = AuditLog::open(open_file(config)?, rotation, member, gauges);
    Ok(Some(Arc::new(log.with_context(|| cannot_use(config))?)))
}
