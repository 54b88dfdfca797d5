//! A snapshot of a large store is saved while puts go on. Their latency and the server's memory are
//! compared with those without a snapshot.

use crate::bulk_writer::BulkWriter;
use crate::normal_client::{Latencies, NormalClient};
use anyhow::Context as _;
use drystone_cluster::{Cluster, Launch, Program, process};
use std::fmt;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tokio::process::Command;

const VALUE_BYTES: usize = 16 << 10;
const FILL_CLIENTS: u64 = 64;
/// Limit on filling the store, and on saving it.
const STEP_MAX: Duration = Duration::from_secs(3600);
/// The p99 of puts during the snapshot over that without, at most.
const P99_TIMES_MAX: f64 = 1.5;
const RISE_BYTES_MAX: u64 = 64 << 20;

/// How the run is done.
#[derive(Clone, Debug)]
pub struct Config {
    /// MiB of values in the store.
    pub store_mib: u64,
    /// Puts per second, whether answers come or not.
    pub puts_per_second: u32,
    /// For how long puts are measured before the snapshot.
    pub calm: Duration,
    /// Where the snapshot is saved; otherwise on the server's disk.
    pub dir: Option<PathBuf>,
    /// More flags for the server.
    pub flags: Vec<String>,
}

/// What was seen; [`fmt::Display`] prints it as a table.
#[derive(Clone, Debug)]
pub struct Outcome {
    bytes: u64,
    took: Duration,
    calm: Period,
    saving: Period,
    rise_bytes: u64,
}

/// The puts of a period.
#[derive(Clone, Debug)]
struct Period {
    puts: usize,
    p50: Duration,
    p99: Duration,
}

impl Period {
    fn of(mut latencies: Latencies) -> anyhow::Result<Period> {
        if let Some(error) = latencies.failed.first() {
            anyhow::bail!("{} puts failed, the first with: {error}", latencies.failed.len());
        }
        let puts = latencies.count();
        let mut percentile = |percent| latencies.percentile(percent).context("no put was answered");
        Ok(Period { puts, p50: percentile(50)?, p99: percentile(99)? })
    }
}

impl Outcome {
    /// What is wrong, if anything.
    pub fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        if self.p99_times() >= P99_TIMES_MAX {
            faults.push(format!("the p99 of puts must stay below {P99_TIMES_MAX} times"));
        }
        if !self.is_memory_bounded() {
            faults.push(format!("memory must grow by less than {} MiB", RISE_BYTES_MAX >> 20));
        }
        faults
    }

    /// Whether the server's memory stayed below its limit.
    pub fn is_memory_bounded(&self) -> bool {
        self.rise_bytes < RISE_BYTES_MAX
    }

    fn p99_times(&self) -> f64 {
        self.saving.p99.div_duration_f64(self.calm.p99)
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| figure | value |\n| --- | --- |")?;
        writeln!(f, "| snapshot | {} MiB in {:.1?} |", self.bytes >> 20, self.took)?;
        for (when, period) in [("before", &self.calm), ("meanwhile", &self.saving)] {
            let Period { puts, p50, p99 } = period;
            writeln!(f, "| puts {when} | {puts}, p50 {p50:.2?}, p99 {p99:.2?} |")?;
        }
        writeln!(f, "| the second p99 over the first | {:.2} |", self.p99_times())?;
        writeln!(f, "| rise of the server's memory | {} MiB |", self.rise_bytes >> 20)
    }
}

/// Runs it, with its progress on standard error.
///
/// # Errors
/// The server does not start, a put fails, or the snapshot is not saved.
pub async fn run(program: &Program, config: &Config) -> anyhow::Result<Outcome> {
    let mut flags = vec![format!("--quota-backend-bytes={}", (config.store_mib + 2048) << 21)];
    flags.extend_from_slice(&config.flags);
    let cluster = Cluster::start(program, &Launch { flags, ..Launch::of(1) }).await?;
    let member = &cluster.members()[0];
    let pid = member.pid().context("the server has no process")?;
    eprintln!("snapshot: the store is filled with {} MiB", config.store_mib);
    let keys = (config.store_mib << 20) / VALUE_BYTES as u64;
    let writer = BulkWriter::new(&cluster.endpoints(), keys, VALUE_BYTES);
    writer.within(STEP_MAX, keys, FILL_CLIENTS).await?;

    let puts = NormalClient::begin_puts(member.client(), config.puts_per_second).await?;
    // The disk and the allocator are still busy with the filling, which would raise the baseline.
    tokio::time::sleep(config.calm).await;
    let calm = puts.watch(config.calm).await;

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

    let bytes = std::fs::metadata(file)?.len();
    Ok(Outcome { bytes, took, calm: Period::of(calm)?, saving: Period::of(saving)?, rise_bytes })
}
