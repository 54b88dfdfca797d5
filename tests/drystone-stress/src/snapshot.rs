//! A snapshot of a large store is saved while puts go on. Their latency and the server's memory are
//! compared with those without a snapshot.

use crate::members::retrying_client;
use crate::options::Server;
use crate::report::Report;
use crate::traffic::{Latencies, Traffic};
use anyhow::Context as _;
use drystone_cluster::{Cluster, process};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tokio::process::Command;

const VALUE_BYTES: usize = 16 << 10;
const FILL_CLIENTS: usize = 64;
/// Limit on filling the store, and on saving it.
const STEP_MAX: Duration = Duration::from_secs(3600);
/// The p99 of puts during the snapshot over that without, at most.
const P99_TIMES_MAX: f64 = 1.5;
const RISE_BYTES_MAX: u64 = 64 << 20;

/// The options of the subcommand.
#[derive(Clone, Debug, clap::Parser)]
pub struct Config {
    #[command(flatten)]
    server: Server,
    /// MiB of values in the store.
    #[arg(long, default_value_t = 4096)]
    store_mib: u64,
    /// Puts per second.
    #[arg(long, default_value_t = 1000)]
    puts_per_second: u32,
    /// Seconds for which puts are measured before the snapshot.
    #[arg(long, default_value_t = 20)]
    calm_seconds: u64,
    /// Where the snapshot is saved. Otherwise on the server's disk.
    #[arg(long)]
    dir: Option<PathBuf>,
}

/// Runs it, with its progress on standard error.
///
/// # Errors
/// The server does not start, a put fails, or the snapshot is not saved.
pub async fn run(config: &Config) -> anyhow::Result<Report> {
    let program = config.server.program()?;
    let quota = format!("--quota-backend-bytes={}", (config.store_mib + 2048) << 21);
    let cluster = Cluster::start(&program, &config.server.launch(1, &[&quota])).await?;
    let member = &cluster.members()[0];
    let pid = member.pid().context("the server has no process")?;
    eprintln!("snapshot: the store is filled with {} MiB", config.store_mib);
    let keys = (config.store_mib << 20) / VALUE_BYTES as u64;
    let writer = Traffic::new(retrying_client(&cluster.endpoints()), "bulk", keys, VALUE_BYTES);
    writer.fill(keys, FILL_CLIENTS, STEP_MAX).await?;

    let puts = Traffic::normal(member.client());
    let _running = puts.measure(config.puts_per_second, false).await?;
    // The disk and the allocator are still busy with the filling, which would raise the baseline.
    tokio::time::sleep(Duration::from_secs(config.calm_seconds)).await;
    let calm = puts.watch(Duration::from_secs(config.calm_seconds)).await;

    eprintln!("snapshot: it is saved");
    let folder = tempfile::tempdir_in(config.dir.clone().unwrap_or_else(std::env::temp_dir))?;
    let file = folder.path().join("snapshot.db");
    // The client stands for one on another machine, so it gets only processor time that is left over.
    let mut save = Command::new("chrt");
    save.args(["--idle", "0"]).arg(program.path());
    save.args(["ctl", "--endpoints", member.client_address(), "snapshot", "save"]).arg(&file);
    let before = process::memory(pid).now;
    let begun = Instant::now();
    process::reset_peak(pid).context("cannot reset the peak of the server's memory")?;
    let saved = tokio::time::timeout(STEP_MAX, crate::tools::finish(&mut save)).await;
    saved.with_context(|| format!("the snapshot took over {STEP_MAX:?}"))??;
    let took = begun.elapsed();
    let saving = puts.take();
    let rise_bytes = process::memory(pid).peak.saturating_sub(before);

    let mut report = Report::default();
    report.figure("snapshot", format!("{} MiB in {took:.1?}", file.metadata()?.len() >> 20));
    let calm_p99 = add_puts(&mut report, "puts before", calm)?;
    let times = add_puts(&mut report, "puts meanwhile", saving)?.div_duration_f64(calm_p99);
    report.figure("the second p99 over the first", format!("{times:.2}"));
    report.figure("rise of the server's memory", format!("{} MiB", rise_bytes >> 20));

    report.require(times < P99_TIMES_MAX, format!("the p99 must stay below {P99_TIMES_MAX} times"));
    let fault = format!("memory must grow by less than {} MiB", RISE_BYTES_MAX >> 20);
    report.require(rise_bytes < RISE_BYTES_MAX, fault);
    Ok(report)
}

/// Reports the puts of a period, none of which may have failed, and returns their p99.
fn add_puts(report: &mut Report, name: &str, mut puts: Latencies) -> anyhow::Result<Duration> {
    if let Some(error) = puts.failed.first() {
        anyhow::bail!("{} puts failed, the first with: {error}", puts.failed.len());
    }
    let (p50, p99) = puts.percentile(50).zip(puts.percentile(99)).context("no put was answered")?;
    report.figure(name, format!("{}, p50 {p50:.2?}, p99 {p99:.2?}", puts.count()));
    Ok(p99)
}
