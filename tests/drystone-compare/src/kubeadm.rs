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
    pub(super) is_encrypted: bool,
    pub(super) duration: Duration,
    pub(super) compaction_interval: Duration,
    /// Updates of pods before the measurement, which the first compaction removes.
    pub(super) history: u32,
}

/// What one server used. CPU time is that of all members, and memory is that of the largest one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Costs {
    pub(super) created_pod: Measure,
    pub(super) write: Measure,
    /// From a write to its event, in ms.
    pub(super) event_p99: Measure,
    pub(super) listed_pod: Measure,
    pub(super) resident: Measure,
    pub(super) anonymous: Measure,
    /// One member's files without its WAL, in MB.
    pub(super) store: Measure,
}

pub(super) async fn run(
    program: &Program,
    shape: Shape,
    driver: &Driver,
    notes: &mut Vec<String>,
) -> anyhow::Result<Costs> {
    let Shape { pods, nodes, rate, gets, is_encrypted, duration, compaction_interval, history } =
        shape;
    let mut cluster = SecureCluster::start(program, 3, &Authority::new("bench"), &FLAGS).await?;
    let objects =
        format!("--keys {pods} --nodes {nodes} {}", if is_encrypted { "--encrypted" } else { "" });
    let phase =
        async |args: &str| measure(&cluster, driver, &format!("pods {args} {objects}")).await;
    let (time, _) = phase("fill").await?;
    let created_pod = Measure::of(time.as_secs_f64() * 1e6 / f64::from(pods));
    if history > 0 {
        phase(&format!("update --total {history} --watchers 0 --no-leases")).await?;
    }

    // A client waits for its turn before it sees the end of the run.
    let clients = rate.min(64);
    let [duration_ms, interval_ms] = [duration, compaction_interval].map(|it| it.as_millis());
    let timing = format!("--duration {duration_ms}ms --compact-every {interval_ms}ms");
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
    let event_p99 = Measure::of(number(&report, "/updates/events/latency_us/p99")? / 1e3);
    notes.push(format!(
        "{}, three members with {pods} pods: a member read up to {:.0} MB that were not in the page \
         cache.",
        program.title(),
        largest(&cluster, process::uncached_bytes).map_or(f64::NAN, |it| it.cost),
    ));

    let (time, report) = phase("list --total 1 --clients 1 --no-fill").await?;
    let listed = number(&report, "/load/items")?;
    ensure!(listed == f64::from(pods), "the list has {listed} of {pods} pods");
    let listed_pod = Measure::of(time.as_secs_f64() * 1e6 / listed);

    // A member that stops writes out its buffers.
    cluster.terminate(0);
    let [all, wal] = ["m0", "m0/member/wal"].map(|dir| process::bytes_below(&cluster.path(dir)));
    let store = Measure::of((all - wal) as f64 / 1e6);
    Ok(Costs { created_pod, write, event_p99, listed_pod, resident, anonymous, store })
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
