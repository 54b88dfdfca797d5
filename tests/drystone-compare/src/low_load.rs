//! Three members that are idle, or nearly so.

use super::driver::{Driver, Measure};
use super::latencies::Turns;
use super::usage::{Usage, cpu_time};
use drystone_cluster::{Cluster, process};
use std::time::Duration;
use tokio::time::sleep;

const PUTS: &str = "put --rate 100 --val-size 1024 --keys 1000 --connections 3";

/// Milliseconds of processor time per second.
pub(super) async fn idle(
    clusters: &[Cluster; 2],
    period: Duration,
) -> anyhow::Result<[Measure; 2]> {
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

/// The processor time per put, and the most resident memory of a member at the end of a turn.
pub(super) async fn puts(
    clusters: &[Cluster; 2],
    period: Duration,
    turns: usize,
    driver: &Driver,
    notes: &mut Vec<String>,
) -> anyhow::Result<Vec<[Measure; 2]>> {
    let load = format!("{PUTS} --duration {}s", period.as_secs());
    let mut all = Turns::default();
    let mut bytes = [0; 2];
    let mut switches = [0.0; 2];
    for _ in 0..turns {
        let mut turn = [Measure::default(); 2];
        for (side, cluster) in clusters.iter().enumerate() {
            let usage = Usage::of(cluster, &load, driver).await?;
            turn[side] = usage.measure;
            all.latencies[side].add(&usage.report)?;
            let count: u64 = usage.threads.iter().map(|thread| thread.switches).sum();
            switches[side] += count as f64 / usage.requests;
            for pid in cluster.members().iter().filter_map(|it| it.pid()) {
                bytes[side] = bytes[side].max(process::memory(pid).now);
            }
        }
        all.measures.push(turn);
    }
    let [ours, theirs] = switches.map(|sum| sum / turns as f64);
    notes.push(format!("Context switches per put at 100 a second: {ours:.1} / {theirs:.1}."));
    Ok(vec![all.row(), bytes.map(|bytes| Measure::of(bytes as f64 / 1e6))])
}
