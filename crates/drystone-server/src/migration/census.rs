//! Counts the etcd members of a cluster in mixed mode, so that an unfinished migration raises an alert.

use super::programs::program;
use crate::member::cluster::Cluster;
use drystone_metrics::metric;
use drystone_peer::Program;
use futures::future::join_all;
use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(30);

/// Keeps `drystone_migration_etcd_members` up to date, and warns when the last etcd is gone.
pub(super) async fn count_etcd_members(cluster: &Cluster) -> Infallible {
    let gauge = cluster.metrics.registry.gauge(metric!("drystone_migration_etcd_members"), &[]);
    loop {
        let membership = cluster.membership();
        let is_mixed = membership.is_open_to_etcd();
        let others = membership.members().filter(|it| is_mixed && it.member_id() != cluster.member);
        let others: Vec<_> = others.map(|it| program(&cluster.fetch, &it.peer_urls)).collect();
        let programs = join_all(others).await;
        let etcds = programs.iter().filter(|it| matches!(it, Some(Program::Etcd(_)))).count();
        gauge.set(etcds as f64);

        let can_finish = is_mixed
            && membership.member(cluster.member).is_some()
            && etcds == 0
            && programs.iter().all(Option::is_some);
        if !cluster.can_finish_migration.swap(can_finish, Ordering::Relaxed) && can_finish {
            tracing::warn!(
                "no member runs etcd, but the cluster is still in mixed mode, which disables \
                 automatic repair, fast failover, tenants and leader priorities. Run \
                 `drystone ctl migrate finish` unless you plan to roll back"
            );
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
