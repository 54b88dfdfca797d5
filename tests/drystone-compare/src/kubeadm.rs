//! Three members with mutual TLS under Kubernetes' load, as kubeadm deploys them.

use super::QUOTA;
use super::driver::{Driver, Measure, RUN_MAX, number};
use super::usage::{Members, cpu_time, settle};
use anyhow::{Context as _, ensure};
use drystone_cluster::{Program, SecureCluster, process};
use drystone_tls::testing::Authority;
use serde_json::Value;
use std::time::Duration;

const FLAGS: [&str; 4] =
    [QUOTA, "--client-cert-auth", "--snapshot-count=10000", "--watch-progress-notify-interval=5s"];

/// The size of a Kubernetes cluster.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shape {
    pub(super) pods: u32,
    /// Each renews its lease every 10 s.
    pub(super) nodes: u32,
    /// Updates of pods per second.
    pub(super) rate: u32,
    /// Reads of the current revision per second. API servers that send them watch without `prev_kv`.
    pub(super) gets: u32,
    pub(super) duration: Duration,
}

/// What one server used. CPU time is that of all members, and memory is that of the largest one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Costs {
    pub(super) write: Measure,
    pub(super) listed_pod: Measure,
    pub(super) resident: Measure,
    pub(super) anonymous: Measure,
}

pub(super) async fn run(
    program: &Program,
    shape: Shape,
    driver: &Driver,
    notes: &mut Vec<String>,
) -> anyhow::Result<Costs> {
    let Shape { pods, nodes, rate, gets, duration } = shape;
    let cluster = SecureCluster::start(program, 3, &Authority::new("bench"), &FLAGS).await?;
    let phase = async |args: &str| {
        measure(&cluster, driver, &format!("pods {args} --keys {pods} --nodes {nodes}")).await
    };
    phase("fill").await?;

    // A client waits for its turn before it sees the end of the run.
    let clients = rate.min(64);
    let millis = duration.as_millis();
    let timing = format!("--duration {millis}ms --compact-every {}ms", millis * 2 / 5);
    let reads = if gets > 0 { format!("--gets {gets} --no-prev-kv") } else { String::new() };
    let (time, report) =
        phase(&format!("update --rate {rate} --clients {clients} {timing} {reads}")).await?;
    let writes = number(&report, "/load/done")? + number(&report, "/updates/leases/done")?;
    let mut write =
        Measure { cost: time.as_secs_f64() * 1e6 / writes, ..Measure::read(&report, 0)? };
    if gets > 0 {
        write.errors += number(&report, "/updates/gets/errors")?;
        // A server that falls behind serves fewer reads, and would look cheaper.
        let due = (0.9 * f64::from(gets) * duration.as_secs_f64()).floor();
        write.errors += (due - number(&report, "/updates/gets/done")?).max(0.0);
        let p99_ms = number(&report, "/updates/gets/latency_us/p99")? / 1e3;
        notes.push(format!("{}: the p99 of a read was {p99_ms:.1} ms.", program.title()));
    }

    let resident = largest(&cluster, |pid| Some(process::memory(pid).now))?;
    let anonymous = largest(&cluster, process::anonymous_bytes)?;
    notes.push(format!(
        "{}, three members with {pods} pods: the p99 from a write to its event was {:.1} ms. \
         A member read up to {:.0} MB that were not in the page cache.",
        program.title(),
        number(&report, "/updates/events/latency_us/p99")? / 1e3,
        largest(&cluster, process::uncached_bytes).map_or(f64::NAN, |it| it.cost),
    ));

    let (time, report) = phase("list --total 1 --clients 1 --no-fill").await?;
    let listed = number(&report, "/load/items")?;
    ensure!(listed == f64::from(pods), "the list has {listed} of {pods} pods");
    let listed_pod = Measure::of(time.as_secs_f64() * 1e6 / listed);
    Ok(Costs { write, listed_pod, resident, anonymous })
}

/// Runs the load generator. The CPU time includes the work that the members leave for later.
pub(super) async fn measure(
    cluster: &SecureCluster,
    driver: &Driver,
    args: &str,
) -> anyhow::Result<(Duration, Value)> {
    let files = [("cacert", "ca.crt"), ("cert", "client.crt"), ("key", "client.key")];
    let files = files.map(|(flag, name)| format!("--{flag}={}", cluster.path(name).display()));
    let driver = Driver([&driver.0[..], &files].concat());

    let before = cpu_time(cluster)?;
    let args = format!("{args} --connections 3");
    let report = driver.report(cluster.client_addresses(), &args, RUN_MAX).await?;
    settle(cluster).await?;
    Ok((cpu_time(cluster)? - before, report))
}

/// In MB.
fn largest(cluster: &SecureCluster, bytes: fn(i32) -> Option<u64>) -> anyhow::Result<Measure> {
    let most = cluster.pids()?.into_iter().filter_map(bytes).max();
    Ok(Measure::of(most.context("the members have ended")? as f64 / 1e6))
}
