//! Three members that are idle.

use super::driver::Measure;
use super::usage::cpu_time;
use drystone_cluster::Cluster;
use std::time::Duration;
use tokio::time::sleep;

/// Milliseconds of processor time per second.
pub(super) async fn run(clusters: &[Cluster; 2], period: Duration) -> anyhow::Result<[Measure; 2]> {
    // The work that follows a start does not count.
    sleep(period).await;
    let times = || anyhow::Ok([cpu_time(&clusters[0])?, cpu_time(&clusters[1])?]);
    let before = times()?;
    let duration = 4 * period;
    sleep(duration).await;
    let after = times()?;
    Ok([0, 1]
        .map(|side| Measure::of((after[side] - before[side]).div_duration_f64(duration) * 1e3)))
}
