//! Puts and reads over TLS with client certificates, by etcd's own `benchmark`.

use super::driver::{Measure, RUN_MAX, output};
use anyhow::{Context as _, ensure};
use drystone_cluster::{Program, SecureCluster, built, free_ports, process};
use drystone_tls::testing::Authority;
use tokio::process::Command;

/// Measures `total` puts in each turn, then as many reads of one key. With `is_grpc_only` HTTP has a
/// port of its own, and only then etcd serves gRPC without Go's HTTP server.
pub(super) async fn run(
    programs: [&Program; 2],
    is_grpc_only: bool,
    total: u32,
    turns: usize,
) -> anyhow::Result<Vec<[Measure; 2]>> {
    let ours = start(programs[0], is_grpc_only).await?;
    let theirs = start(programs[1], is_grpc_only).await?;
    let mut rows = Vec::new();
    for load in ["put --key-size=32 --val-size=256 --key-space-size=100000", "range key"] {
        let mut measures = Vec::new();
        for _ in 0..turns {
            measures
                .push([measure(&ours, load, total).await?, measure(&theirs, load, total).await?]);
        }
        rows.push(Measure::median_turn(measures));
    }
    Ok(rows)
}

async fn start(program: &Program, is_grpc_only: bool) -> anyhow::Result<SecureCluster> {
    let http = format!("--listen-client-http-urls=https://127.0.0.1:{}", free_ports(1)?[0]);
    let mut flags = vec!["--client-cert-auth"];
    flags.extend(is_grpc_only.then_some(http.as_str()));
    let cluster = SecureCluster::start(program, 1, &Authority::new("bench"), &flags).await?;
    run_tool(&cluster, "etcdctl", &format!("put key {}", "v".repeat(256))).await?;
    Ok(cluster)
}

async fn measure(cluster: &SecureCluster, load: &str, total: u32) -> anyhow::Result<Measure> {
    let cpu_time = || cluster.pid(0).and_then(process::cpu_time).context("the server has ended");
    let before = cpu_time()?;
    let args = format!("{load} --clients=256 --conns=16 --precise --total={total}");
    let report = run_tool(cluster, "benchmark", &args).await?;
    let cost = (cpu_time()? - before).as_secs_f64() * 1e6 / f64::from(total);
    Ok(Measure { cost, ..read(&report)? })
}

async fn run_tool(cluster: &SecureCluster, name: &str, args: &str) -> anyhow::Result<String> {
    let mut command = Command::new(built().context("etcd's benchmark needs Go")?.join(name));
    command.current_dir(cluster.folder()).args(args.split_whitespace());
    command.args(["--cacert=ca.crt", "--cert=client.crt", "--key=client.key"]);
    command.arg(format!("--endpoints=https://{}", cluster.client_addresses()[0]));
    output(&mut command, RUN_MAX).await
}

pub(super) fn read(report: &str) -> anyhow::Result<Measure> {
    ensure!(!report.contains("Error distribution"), "requests failed: {report}");
    let after = |label: &str| {
        let rest = report.lines().find_map(|line| line.trim().strip_prefix(label));
        let number = rest.and_then(|rest| rest.split_whitespace().next()?.parse::<f64>().ok());
        number.with_context(|| format!("no {label:?} in: {report}"))
    };
    Ok(Measure {
        per_second: after("Requests/sec:")?,
        p50_us: after("50% in")? * 1e6,
        p99_us: after("99% in")? * 1e6,
        ..Measure::default()
    })
}
