//! What a slow audit disk costs writes, and what a search of a large audit log costs in memory.

use crate::options::Server;
use crate::report::{Report, mib};
use crate::trace::{Syncs, Tracer};
use crate::traffic::Latencies;
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use drystone_cluster::{Cluster, Program, Stop, process};
use std::fs::File;
use std::io::{BufRead as _, BufReader, BufWriter, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// Fast and slow periods alternate, so that a busy machine affects both alike.
const PERIODS: usize = 5;
const PERIOD: Duration = Duration::from_secs(3);
const RATIO_MAX: f64 = 1.2;
const MEMORY_BYTES_MAX: u64 = 64 << 20;
const USERS: u64 = 1_000;

/// The options of the subcommand.
#[derive(Clone, Debug, clap::Parser)]
pub struct Config {
    #[command(flatten)]
    server: Server,
    /// Milliseconds that are added to each sync of the audit log.
    #[arg(long, default_value_t = 300)]
    sync_ms: u32,
    /// The size of the audit log that is searched, in MB.
    #[arg(long, default_value_t = 1_000)]
    mb: u64,
}

/// Measures both on one member.
///
/// # Errors
/// If the member or strace fails, or a search returns the wrong number of lines.
pub async fn run(config: &Config) -> anyhow::Result<Report> {
    let program = config.server.program()?;
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("audit.log");
    let flag = format!("--audit-log-path={}", path.display());
    let mut cluster = Cluster::start(&program, &config.server.launch(1, &[&flag])).await?;

    let mut report = Report::default();
    slow_disk(&cluster, &path, config.sync_ms, &mut report).await?;

    eprintln!("audit: writing {} MB of lines", config.mb);
    let lines = write_lines(&dir.path().join("audit.log.1"), config.mb * 1_000_000)?;
    cluster.member_mut(0).restart(Stop::Terminate).await?;
    report.lines.push(format!(
        "\n| search of {} MB | lines | first line | time | member's memory | command's memory |",
        config.mb
    ));
    report.lines.push("|---|---|---|---|---|---|".to_owned());
    for (arguments, expected) in
        [("/old/", lines), ("--by user0", lines.div_ceil(USERS)), ("/old/ --limit 100", 100)]
    {
        search(&program, &cluster, arguments, expected, &mut report)?;
    }
    Ok(report)
}

async fn slow_disk(
    cluster: &Cluster,
    path: &Path,
    sync_ms: u32,
    report: &mut Report,
) -> anyhow::Result<()> {
    let pid = cluster.members()[0].pid().context("the member has no process")?;
    let writer = process::threads(pid).into_iter().find(|(_, thread)| thread.name == "audit");
    let (writer, _) = writer.context("the member has no audit thread")?;
    let files = (path.parent().context("no directory")?, "audit");

    let client = cluster.client();
    let mut fast = Times::default();
    let mut slow = Times::default();
    let mut delayed = 0;
    for period in 1..=PERIODS {
        eprintln!("audit: period {period} of {PERIODS}");
        fast.measure(&client).await?;
        let tracer = Tracer::attach_to_file(writer, path, Syncs::Slow(sync_ms), files)?;
        slow.measure(&client).await?;
        delayed += tracer.detach();
    }
    ensure!(delayed >= PERIODS, "only {delayed} syncs were delayed");

    report
        .lines
        .push(format!("| median | normal disk | {delayed} syncs of {sync_ms} ms | ratio |"));
    report.lines.push("|---|---|---|---|".to_owned());
    for (name, fast, slow) in
        [("put", fast.puts, slow.puts), ("lease grant and put", fast.leased, slow.leased)]
    {
        let [fast, slow] = [fast, slow].map(|mut it| it.percentile(50).unwrap_or_default());
        let ratio = slow.div_duration_f64(fast);
        report.lines.push(format!("| {name} | {fast:.2?} | {slow:.2?} | {ratio:.2} |"));
        let fault = format!("a {name} takes {ratio:.2} times as long; the limit is {RATIO_MAX}");
        report.require(ratio <= RATIO_MAX, fault);
    }
    Ok(())
}

#[derive(Default)]
struct Times {
    puts: Latencies,
    leased: Latencies,
}

impl Times {
    async fn measure(&mut self, client: &Client) -> anyhow::Result<()> {
        let kv = client.kv();
        let end = Instant::now() + PERIOD;
        while Instant::now() < end {
            let began = Instant::now();
            kv.put("/plain", "v").await?;
            self.puts.times.push(began.elapsed());

            let began = Instant::now();
            let lease = client.lease_grant(pb::LeaseGrantRequest { ttl: 3_600, id: 0 }).await?.id;
            client
                .put(pb::PutRequest { key: "/leased".into(), lease, ..Default::default() })
                .await?;
            self.leased.times.push(began.elapsed());
        }
        Ok(())
    }
}

/// Writes a rotated file, and returns its number of lines.
fn write_lines(path: &Path, bytes: u64) -> anyhow::Result<u64> {
    let mut file = BufWriter::new(File::create(path)?);
    let mut lines = 0;
    let mut written = 0;
    while written < bytes {
        let user = lines % USERS;
        lines += 1;
        let line = format!(
            r#"{{"time":"2026-01-31T12:00:00.000Z","cluster":"1","trail":"00000001","index":{lines},"history":"1","revision":{lines},"operation":"txn","user":"user{user}","address":"10.0.0.7:60176","put":["/old/pods/web-{lines}"]}}"#
        );
        writeln!(file, "{line}")?;
        written += line.len() as u64 + 1;
    }
    file.flush()?;
    Ok(lines)
}

fn search(
    program: &Program,
    cluster: &Cluster,
    arguments: &str,
    expected: u64,
    report: &mut Report,
) -> anyhow::Result<()> {
    let member = cluster.members()[0].pid().context("the member has no process")?;
    process::reset_peak(member)?;
    let before = process::memory(member).now;

    let began = Instant::now();
    let mut command = Command::new(program.path());
    command
        .args(["ctl", "audit", "--endpoints", &cluster.endpoints()[0]])
        .args(arguments.split(' '));
    let mut child = command.stdout(Stdio::piped()).spawn()?;
    let pid = child.id().cast_signed();

    let mut lines = 0;
    let mut first = Duration::ZERO;
    let mut command_bytes = 0;
    for line in BufReader::new(child.stdout.take().context("no output")?).split(b'\n') {
        line?;
        if lines == 0 {
            first = began.elapsed();
        }
        if lines % 1_000 == 0 {
            command_bytes = process::memory(pid).peak.max(command_bytes);
        }
        lines += 1;
    }
    ensure!(
        child.wait()?.success() && lines == expected,
        "`audit {arguments}` printed {lines} of {expected} lines"
    );

    let rise = process::memory(member).peak.saturating_sub(before);
    let took = began.elapsed();
    report.lines.push(format!(
        "| `{arguments}` | {lines} | {first:.2?} | {took:.2?} | +{} | {} |",
        mib(rise),
        mib(command_bytes)
    ));
    let fault = format!("`audit {arguments}` needs more than {}", mib(MEMORY_BYTES_MAX));
    report.require(rise.max(command_bytes) <= MEMORY_BYTES_MAX, fault);
    Ok(())
}
