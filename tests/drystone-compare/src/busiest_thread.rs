//! The thread that limits the puts of one member, however many cores it has.

use super::driver::{Driver, Measure};
use super::usage::Usage;
use anyhow::Context as _;
use drystone_cluster::Cluster;

/// The threads of this name set no limit: their number grows with the cores.
const POOL: &str = "worker";

/// The processor time per put of our busiest thread, and of their whole process.
pub(super) async fn run(
    clusters: &[Cluster; 2],
    puts: &str,
    turns: usize,
    driver: &Driver,
    notes: &mut Vec<String>,
) -> anyhow::Result<[Measure; 2]> {
    let mut all = Vec::new();
    for _ in 0..turns {
        let ours = Usage::of(&clusters[0], puts, driver).await?;
        let theirs = driver.measure(&clusters[1], puts).await?;
        let threads = ours.threads.into_iter().filter(|thread| thread.name != POOL);
        let busiest =
            threads.max_by_key(|it| it.cpu_time).context("no times of threads in /proc")?;
        let cost = busiest.cpu_time.as_secs_f64() * 1e6 / ours.requests;
        all.push((busiest.name, [Measure { cost, ..ours.measure }, theirs]));
    }
    let row = Measure::median_turn(all.iter().map(|(_, turn)| *turn));
    let (name, _) = all.iter().find(|(_, turn)| turn[0].cost == row[0].cost).context("no turn")?;
    let ceiling = 1e6 / row[0].cost;
    notes.push(format!("The busiest thread is `{name}`: at most {ceiling:.0} puts a second."));
    Ok(row)
}
