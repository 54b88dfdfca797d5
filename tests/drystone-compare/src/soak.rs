//! Kubernetes' mix for a long time, with compactions, a restart of the leader and a snapshot.

use super::driver::{Driver, Measure, RUN_MAX, output, pid};
use super::launch;
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb::{CompactionRequest, PutRequest, StatusRequest};
use drystone_cluster::{Cluster, Program, Stop, process};
use std::time::Duration;
use tokio::process::Command;
use tokio::time::{Instant, sleep, sleep_until};

const LOAD: &str = "mix --keys 20000 --val-size 1024 --connections 16 --rate 500";
/// The run has so many periods. Each ends with a compaction and a look at the memory.
const PERIODS: u32 = 30;
/// The pause between the puts that look for gaps, and the limit of a gap.
const PUT_PAUSE: Duration = Duration::from_millis(20);
const GAP_MAX: Duration = Duration::from_secs(1);
/// The most memory in the last sixth of the run, over the most in the sixth before it. Caches fill
/// for some minutes after a start, so a short run exceeds this.
const GROWTH_MAX: f64 = 1.1;

pub(super) async fn run(
    program: &Program,
    minutes: u32,
    driver: &Driver,
) -> anyhow::Result<String> {
    let mut cluster = Cluster::start(program, &launch(3)).await?;
    driver.measure(&cluster, &format!("{LOAD} --total 1")).await?;
    let leader = cluster.client().status(StatusRequest {}).await?.leader;
    let leader = cluster.members().iter().position(|it| it.id() == leader).context("no leader")?;
    // The load generator does not switch members, so it uses those that stay.
    let mut endpoints = cluster.endpoints();
    endpoints.remove(leader);
    let client = cluster.members()[(leader + 1) % 3].client();
    let begun = Instant::now();
    let duration = Duration::from_secs(60) * minutes;

    let args = format!("{LOAD} --duration {minutes}m");
    let load = driver.report(&endpoints, &args, duration + RUN_MAX);
    let gaps = async {
        let mut last = begun;
        let mut longest = Duration::ZERO;
        while begun.elapsed() < duration {
            client.put(PutRequest { key: "gap".into(), ..Default::default() }).await?;
            (last, longest) = (Instant::now(), longest.max(last.elapsed()));
            sleep(PUT_PAUSE).await;
        }
        Ok(longest)
    };
    let upkeep = async {
        let mut revision = 1;
        let mut memory = Vec::new();
        for period in 1..=PERIODS {
            sleep_until(begun + duration / PERIODS * period).await;
            client.compact(CompactionRequest { revision, physical: false }).await?;
            // A put, so that the next compaction has a higher revision also if this period is late.
            let put = client.put(PutRequest { key: "compacted".into(), ..Default::default() });
            revision = put.await?.header.unwrap_or_default().revision;
            if period == PERIODS / 6 {
                cluster.member_mut(leader).restart(Stop::Terminate).await?;
            } else if period == PERIODS / 3 {
                let folder = tempfile::tempdir()?;
                let mut save = Command::new(program.path());
                save.args(["ctl", "--endpoints", &endpoints[0], "snapshot", "save"]);
                output(save.arg(folder.path().join("snapshot.db")), RUN_MAX).await?;
            }
            let members = (0..3).map(|n| Ok(process::memory(pid(&cluster, n)?).now >> 20));
            let mib = members.sum::<anyhow::Result<u64>>()?;
            eprintln!("bench: period {period} of {PERIODS}, {mib} MiB in all members");
            memory.push(mib);
        }
        Ok(memory)
    };
    let (report, gap, memory) = tokio::try_join!(load, gaps, upkeep)?;

    let Measure { p50_us, p99_us, errors, .. } = Measure::read(&report, 0)?;
    let p999_us = report["load"]["latency_us"]["p999"].as_f64().context("no p99.9")?;
    let peaks: Vec<u64> =
        memory.chunks(memory.len() / 6).flat_map(|it| it.iter().copied().max()).collect();
    let text = format!(
        "requests: {}, failed: {errors}\np50, p99, p99.9 in ms: {:.1?}\n\
         longest time without a put: {gap:.0?}\nMiB of all members, by sixths of the run: {peaks:?}\n",
        report["load"]["done"],
        [p50_us, p99_us, p999_us].map(|us| us / 1e3),
    );
    ensure!(errors == 0.0, "requests failed: {}\n{text}", report["error_texts"]);
    ensure!(gap < GAP_MAX, "no put was completed for {gap:.1?}\n{text}");
    ensure!(peaks[5] as f64 <= peaks[4] as f64 * GROWTH_MAX, "the memory still grows\n{text}");
    Ok(text)
}
