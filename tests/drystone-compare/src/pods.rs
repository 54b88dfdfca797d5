//! The load of a large Kubernetes cluster on one member: `drystone bench pods`.

use super::driver::{Driver, Measure, RUN_MAX, number, pid};
use super::launch;
use super::usage::{cpu_time, settle};
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb::{CompactionRequest, StatusRequest};
use drystone_cluster::{Cluster, Program, process};
use serde_json::Value;
use std::time::Duration;

/// 1.5 GB.
pub(super) const PODS: u32 = 120_000;
/// Updates of pods a second. The leases of 5,000 nodes add as many.
pub(super) const RATE: u32 = 500;
const LISTS: u32 = 3;
const SMALL_REVISIONS: u32 = 50_000;

/// The rows of one server: fill, updates, list, disk, memory, and two compactions.
pub(super) async fn run(
    program: &Program,
    pods: u32,
    interval: Duration,
    driver: &Driver,
    notes: &mut Vec<String>,
) -> anyhow::Result<Vec<Measure>> {
    let mut launch = launch(1);
    launch.limits.call = RUN_MAX;
    let cluster = Cluster::start(program, &launch).await?;
    let load = Load { cluster: &cluster, driver, pods };
    let (fill, _) = load.measure("fill").await?;

    let millis = interval.as_millis();
    let timing = format!("--duration {}ms --compact-every {millis}ms", 3 * millis + millis / 10);
    let (updates, report) = load.measure(&format!("update --rate {RATE} {timing}")).await?;
    let disk = process::bytes_below(cluster.members()[0].data_dir());
    let memory = process::anonymous_bytes(pid(&cluster, 0)?).context("the member has ended")?;
    let [disk, memory] = [disk, memory].map(|bytes| Measure::of(bytes as f64 / 1e6));
    notes.push(format!(
        "{}: the p99 from a write to its event was {:.1} ms, and {} watchers fell behind.",
        program.title(),
        number(&report, "/updates/events/latency_us/p99")? / 1e3,
        number(&report, "/updates/watchers_behind")?,
    ));

    let (list, report) = load.measure(&format!("list --total {LISTS} --clients 1")).await?;
    let listed = number(&report, "/load/items")?;
    ensure!(listed == f64::from(LISTS * pods), "{LISTS} lists have {listed} pods together");
    if report["paged"] == true {
        notes.push(format!("{} has no RangeStream, and listed in pages.", program.title()));
    }

    // A server that did not keep the rate has less history. From here on both have the same.
    compact(&cluster).await?;
    let revisions = pods / 4;
    load.measure(&format!("update --total {revisions} --watchers 0 --no-leases")).await?;
    let compaction = compact(&cluster).await?.as_secs_f64() * 1e6 / f64::from(revisions);
    drop(cluster);

    let cluster = Cluster::start(program, &launch).await?;
    let revisions = SMALL_REVISIONS.min(pods);
    driver.measure(&cluster, &format!("put --keys 1 --total {revisions}")).await?;
    settle(&cluster).await?;
    let small = compact(&cluster).await?.as_secs_f64() * 1e6 / f64::from(revisions);
    Ok(vec![fill, updates, list, disk, memory, Measure::of(compaction), Measure::of(small)])
}

struct Load<'a> {
    cluster: &'a Cluster,
    driver: &'a Driver,
    pods: u32,
}

impl Load<'_> {
    /// The cost is in milliseconds for each MB of values, with the work that the server leaves for later.
    async fn measure(&self, phase: &str) -> anyhow::Result<(Measure, Value)> {
        let pid = pid(self.cluster, 0)?;
        let args = format!("pods {phase} --keys {} --server-pid {pid}", self.pods);
        let report = self.driver.report(&self.cluster.endpoints(), &args, RUN_MAX).await;
        let report = report.with_context(|| self.cluster.logs())?;
        let later = settle(self.cluster).await?;
        Ok((per_megabyte(&report, later)?, report))
    }
}

pub(super) fn per_megabyte(report: &Value, later: Duration) -> anyhow::Result<Measure> {
    let of_updates = |path| number(&report["updates"], path).unwrap_or(0.0);
    let seconds = number(report, "/servers/0/cpu_seconds")? + later.as_secs_f64();
    let bytes = number(report, "/load/bytes")? + of_updates("/leases/bytes");
    let requests = Measure::read(report, 1)?;
    let errors = requests.errors + of_updates("/leases/errors") + of_updates("/compactions/errors");
    Ok(Measure { cost: seconds * 1e9 / bytes, errors, ..requests })
}

/// Compacts all history, and returns the processor time until the server is idle again.
async fn compact(cluster: &Cluster) -> anyhow::Result<Duration> {
    let client = cluster.client();
    let revision = client.status(StatusRequest {}).await?.header.unwrap_or_default().revision;
    let before = cpu_time(cluster)?;
    client.compact(CompactionRequest { revision, physical: true }).await?;
    settle(cluster).await?;
    Ok(cpu_time(cluster)? - before)
}
