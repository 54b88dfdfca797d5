//! One member with many pods and as much history, against one with a tenth of both.

use super::driver::{Driver, RUN_MAX, number, output, pid};
use super::usage::settle;
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb::HashKvRequest;
use drystone_cluster::{Cluster, Launch, Limits, Program, Stop, process};
use std::time::Duration;
use tokio::process::Command;

/// A snapshot in etcd's format and its restore would need over 60 GB of free space.
const FLAGS: [&str; 2] = ["--quota-backend-bytes=137438953472", "--native-snapshot"];
/// The large run has so many intervals between compactions, and the small one a quarter of them.
const INTERVALS: u32 = 12;
/// The p99 from a write to its event, over that of the small store.
const SLOWDOWN_MAX: f64 = 2.0;
/// The rate of updates during compactions, over that outside them.
const RATE_KEPT_MIN: f64 = 0.9;
/// A node renews its lease once in so many seconds.
const LEASE_SECONDS: u32 = 10;
const STEP_MAX: Duration = Duration::from_secs(4 * 3600);

/// What a run of updates measured.
#[derive(Clone, Copy, Debug)]
pub(super) struct Figures {
    pub(super) event_p99_ms: f64,
    pub(super) watchers_behind: f64,
    pub(super) per_second_during: f64,
    pub(super) per_second_outside: f64,
    pub(super) errors: f64,
}

pub(super) async fn run(
    program: &Program,
    pods: u32,
    rate: u32,
    minutes: u32,
    driver: &Driver,
) -> anyhow::Result<String> {
    let interval = Duration::from_secs(60) * minutes / INTERVALS;
    let run = Run { program, driver, rate, interval };
    let mut text = "| pods | p99 from write to event, ms | watchers behind | updates/s during compactions | outside \
        | errors | anonymous memory, MB | on disk, MB |\n|---|---|---|---|---|---|---|---|\n"
        .to_owned();
    let (_, small) = run.load(pods / 10, INTERVALS / 4, &mut text).await?;
    let (mut cluster, large) = run.load(pods, INTERVALS, &mut text).await?;
    eprintln!("bench: snapshot");
    restore(program, &mut cluster).await.with_context(|| format!("{text}\nthe snapshot"))?;
    text += "\nThe restored snapshot has the same hash.\n";
    let missed = missed(&small, &large);
    ensure!(missed.is_empty(), "{}\n{text}", missed.join("; "));
    Ok(text)
}

pub(super) fn missed(small: &Figures, large: &Figures) -> Vec<String> {
    let slowdown = large.event_p99_ms / small.event_p99_ms;
    let kept = large.per_second_during / large.per_second_outside;
    let checks = [
        (
            slowdown <= SLOWDOWN_MAX,
            format!("the p99 is {slowdown:.2} times that of the small store"),
        ),
        (kept >= RATE_KEPT_MIN, format!("updates keep {kept:.2} of their rate in a compaction")),
        (large.watchers_behind == 0.0, "watchers fell behind".to_owned()),
        (small.errors + large.errors == 0.0, "requests failed".to_owned()),
    ];
    checks.into_iter().filter(|(holds, _)| !holds).map(|(_, text)| text).collect()
}

struct Run<'a> {
    program: &'a Program,
    driver: &'a Driver,
    rate: u32,
    interval: Duration,
}

impl Run<'_> {
    /// Runs a new member for some intervals, and adds its row to the table.
    async fn load(
        &self,
        pods: u32,
        intervals: u32,
        table: &mut String,
    ) -> anyhow::Result<(Cluster, Figures)> {
        let limits = Limits { start: RUN_MAX, call: RUN_MAX, ..Limits::default() };
        let launch = Launch { flags: FLAGS.map(str::to_owned).into(), limits, ..Launch::of(1) };
        let cluster = Cluster::start(self.program, &launch).await?;
        let phase = async |args: String, limit| {
            eprintln!("bench: pods {args}");
            let args = format!("pods {args} --keys {pods} --nodes {}", self.rate * LEASE_SECONDS);
            let report = self.driver.report_with_progress(&cluster.endpoints(), &args, limit).await;
            report.with_context(|| cluster.logs())
        };
        // This creates the pods first.
        let history =
            phase(format!("update --total {pods} --watchers 0 --no-leases"), STEP_MAX).await?;
        ensure!(history["load"]["errors"] == 0, "updates failed: {}", history["error_texts"]);
        settle(&cluster).await?;

        let duration = self.interval * intervals;
        let args = format!(
            "update --rate {} --duration {}ms --compact-every {}ms --history {pods}",
            self.rate,
            duration.as_millis(),
            self.interval.as_millis()
        );
        let report = phase(args, duration + RUN_MAX).await?;
        let errors = ["/load/errors", "/updates/leases/errors", "/updates/compactions/errors"];
        let figures = Figures {
            event_p99_ms: number(&report, "/updates/events/latency_us/p99")? / 1e3,
            watchers_behind: number(&report, "/updates/watchers_behind")?,
            per_second_during: number(&report, "/updates/compactions/per_second_during")?,
            // Compactions may take all the time after the first interval, but not that one.
            per_second_outside: number(&report, "/updates/compactions/per_second_outside")?,
            errors: errors.iter().map(|path| number(&report, path)).sum::<anyhow::Result<_>>()?,
        };
        let memory = process::anonymous_bytes(pid(&cluster, 0)?).context("the member has ended")?;
        let row = format!(
            "| {pods} | {:.1} | {} | {:.0} | {:.0} | {} | {} | {} |\n",
            figures.event_p99_ms,
            figures.watchers_behind,
            figures.per_second_during,
            figures.per_second_outside,
            figures.errors,
            memory / 1_000_000,
            process::bytes_below(cluster.members()[0].data_dir()) / 1_000_000,
        );
        eprint!("bench: {row}");
        *table += &row;
        Ok((cluster, figures))
    }
}

/// Replaces the member's data by its snapshot, and compares the hashes of all revisions.
async fn restore(program: &Program, cluster: &mut Cluster) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("snapshot.db");
    let before = cluster.client().hash_kv(HashKvRequest { revision: 0 }).await?;
    let mut save = Command::new(program.path());
    save.args(["ctl", "--endpoints", &cluster.endpoints()[0], "snapshot", "save"]).arg(&file);
    output(&mut save, STEP_MAX).await?;

    let member = cluster.member_mut(0);
    member.stop(Stop::Kill).await?;
    std::fs::remove_dir_all(member.data_dir())?;
    let mut restore = Command::new(program.path());
    restore.args(["utl", "snapshot", "restore"]).arg(&file);
    restore.arg("--data-dir").arg(member.data_dir());
    restore.args(["--name", member.name(), "--initial-cluster", &member.entry()]);
    restore.args(["--initial-advertise-peer-urls", &member.peer_url()]);
    output(&mut restore, STEP_MAX).await?;
    member.spawn()?;
    member.ready().await?;
    let after = member.client().hash_kv(HashKvRequest { revision: 0 }).await?;
    let [before, after] =
        [before, after].map(|it| (it.hash, it.hash_revision, it.compact_revision));
    ensure!(before == after, "hash and revisions were {before:?}, and are {after:?}");
    Ok(())
}
