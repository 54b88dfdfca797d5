//! The latency of puts from the start of a compaction to its end.
//!
//! On a shared machine the p99 of one server changes severalfold within a minute. So a second server
//! with the same history, which is not compacted, gets the same puts by turns. Each is suspended
//! during the turn of the other.

use super::driver::{Driver, Measure, RUN_MAX};
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb::{CompactionRequest, StatusRequest};
use drystone_cluster::{Cluster, Member};
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeMap;

/// One turn.
const PUTS: &str = "put --rate 5000 --connections 16 --duration 1s";
const TURNS_MAX: usize = 600;

/// The latencies and errors of several runs together.
#[derive(Debug, Default)]
pub(super) struct Latencies {
    /// Requests by microseconds.
    buckets: BTreeMap<u64, u64>,
    /// Of the runs without a histogram, from an older generator. The p99 of all is not higher.
    highest_p99_us: f64,
    errors: f64,
}

impl Latencies {
    pub(super) fn add(&mut self, report: &Value) -> anyhow::Result<()> {
        let load = &report["load"];
        if let Some(buckets) = load.get("latency_buckets_us") {
            for (micros, count) in serde_json::from_value::<Vec<(u64, u64)>>(buckets.clone())? {
                *self.buckets.entry(micros).or_default() += count;
            }
        } else {
            let p99 = load["latency_us"]["p99"].as_f64().context("no p99 in the report")?;
            self.highest_p99_us = self.highest_p99_us.max(p99);
        }
        self.errors += load["errors"].as_f64().context("no errors in the report")?;
        Ok(())
    }

    /// The p99 in milliseconds.
    pub(super) fn p99(&self) -> Measure {
        let (slowest, mut seen) = (self.buckets.values().sum::<u64>() / 100, 0);
        let bucket = self.buckets.iter().rev().find(|(_, count)| {
            seen += **count;
            seen > slowest
        });
        let micros = bucket.map_or(self.highest_p99_us, |(micros, _)| *micros as f64);
        Measure { errors: self.errors, ..Measure::of(micros / 1e3) }
    }
}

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
