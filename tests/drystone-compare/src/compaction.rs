//! The latency of puts from the start of a compaction to its end.
//!
//! On a shared machine the p99 of one server changes severalfold within a minute. So a second server
//! with the same history, which is not compacted, gets the same puts by turns. Each is suspended
//! during the turn of the other.

use super::driver::{Driver, Measure, RUN_MAX};
use super::latencies::Latencies;
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb::{CompactionRequest, StatusRequest};
use drystone_cluster::{Cluster, Member};
use rustix::process::Signal;

/// One turn.
const PUTS: &str = "put --rate 5000 --connections 16 --duration 1s";
const TURNS_MAX: usize = 600;

/// Compacts the first of two servers with the same history. Returns the p99 of each.
pub(super) async fn run(clusters: &[Cluster; 2], driver: &Driver) -> anyhow::Result<[Measure; 2]> {
    let members = clusters.each_ref().map(|cluster| &cluster.members()[0]);
    members[1].signal(Signal::STOP)?;
    let client = clusters[0].client();
    let revision = client.status(StatusRequest {}).await?.header.unwrap_or_default().revision;
    client.compact(CompactionRequest { revision, physical: false }).await?;
    let mut latencies = <[Latencies; 2]>::default();
    for turn in 1.. {
        ensure!(turn <= TURNS_MAX, "the compaction did not end within {TURNS_MAX} turns");
        for (side, member) in members.iter().enumerate() {
            member.signal(Signal::CONT)?;
            let report = driver.report(&clusters[side].endpoints(), PUTS, RUN_MAX).await;
            member.signal(Signal::STOP)?;
            latencies[side].add(&report?)?;
        }
        if has_compacted(members[0])? {
            let [ours, calm] = latencies.each_ref().map(|side| side.p99().cost);
            eprintln!("bench: the compaction took {turn} s; p99 {ours} ms, without it {calm} ms");
            break;
        }
    }
    Ok(latencies.each_ref().map(Latencies::p99))
}

fn has_compacted(member: &Member) -> anyhow::Result<bool> {
    let log = std::fs::read_to_string(member.log_path()).context("cannot read the server's log")?;
    Ok(log.contains("finished scheduled compaction"))
}
