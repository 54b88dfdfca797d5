//! The writes, watches and compactions of a large Kubernetes cluster, at a fixed rate.

use super::driver::{Driver, Measure, RUN_MAX};
use super::latencies::Latencies;
use super::launch;
use super::usage::cpu_time;
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb::{CompactionRequest, StatusRequest};
use drystone_cluster::{Cluster, Program};
use serde_json::Value;
use std::time::Duration;
use tokio::time::sleep;

const APART: Duration = Duration::from_millis(2);
const NODES_MIN: u32 = 1_000;
/// Each key is written once in a period.
const PERIODS: u32 = 3;
/// Kubernetes' own objective for writes.
const P99_US_MAX: f64 = 1e6;

struct Resource {
    prefix: &'static str,
    value_bytes: u32,
    /// So many nodes cause one write a second.
    nodes_per_write: u32,
}

const RESOURCES: [Resource; 2] = [
    Resource { prefix: "/registry/leases/", value_bytes: 500, nodes_per_write: 10 },
    Resource { prefix: "/registry/pods/", value_bytes: 8 << 10, nodes_per_write: 100 },
];

/// The processor time per write, and the p99. The nodes are halved until the other server keeps up.
pub(super) async fn run(
    programs: [&Program; 2],
    nodes: u32,
    period_seconds: u32,
    driver: &Driver,
    notes: &mut Vec<String>,
) -> anyhow::Result<Vec<[Measure; 2]>> {
    let mut load = Load { driver, nodes, period_seconds };
    let theirs = loop {
        let theirs = load.measure(programs[1]).await?;
        if keeps_up(&theirs, load.nodes) {
            break theirs;
        }
        eprintln!("bench: {} nodes are too many: {theirs:.0?}", load.nodes);
        load.nodes /= 2;
        ensure!(load.nodes >= NODES_MIN, "{} does not keep up", programs[1].title());
    };
    let row = [load.measure(programs[0]).await?, theirs];
    notes.push(format!("Kubernetes' load was that of {} nodes.", load.nodes));
    Ok(vec![row, row.map(|writes| Measure::of(writes.p99_us / 1e3))])
}

pub(super) fn keeps_up(writes: &Measure, nodes: u32) -> bool {
    let rate: u32 = RESOURCES.iter().map(|resource| nodes / resource.nodes_per_write).sum();
    writes.per_second >= 0.99 * f64::from(rate)
        && writes.p99_us < P99_US_MAX
        && writes.errors == 0.0
}

struct Load<'a> {
    driver: &'a Driver,
    nodes: u32,
    period_seconds: u32,
}

impl Load<'_> {
    /// Missing events and a failed compaction count as errors: overload causes them too.
    async fn measure(&self, program: &Program) -> anyhow::Result<Measure> {
        let cluster = Cluster::start(&program.clone().members_apart(APART), &launch(3)).await?;
        let before = cpu_time(&cluster)?;
        let [leases, pods] = RESOURCES.each_ref().map(|it| self.write_and_watch(&cluster, it));
        let (leases, pods, compacted) = tokio::join!(leases, pods, self.compact(&cluster));
        let time = cpu_time(&cluster)? - before;
        let (mut latencies, mut writes) = (Latencies::default(), 0.0);
        let mut errors = f64::from(compacted.is_err());
        for report in [leases?, pods?] {
            latencies.add(&report)?;
            writes += report["load"]["done"].as_f64().context("no requests in the report")?;
            errors += report["events_missing"].as_f64().context("no events in the report")?;
        }
        Ok(Measure {
            cost: time.as_secs_f64() * 1e6 / writes,
            per_second: writes / f64::from(PERIODS * self.period_seconds),
            p50_us: latencies.p50_us(),
            p99_us: latencies.p99_us(),
            errors: errors + latencies.p99().errors,
        })
    }

    /// Writes through all members, with a watcher on each. Returns the report of the writes.
    async fn write_and_watch(
        &self,
        cluster: &Cluster,
        resource: &Resource,
    ) -> anyhow::Result<Value> {
        let Resource { prefix, value_bytes, nodes_per_write } = resource;
        let (rate, seconds) = (self.nodes / nodes_per_write, PERIODS * self.period_seconds);
        let keys = rate * self.period_seconds;
        // A writer that creates the keys itself knows their revisions, so no comparison fails.
        let mix = format!("mix --no-fill --prefix {prefix} --keys {keys} --pages 0 --watchers 1");
        let write = format!(
            "{mix} --reads 0 --sequential --val-size {value_bytes} --rate {rate} \
             --clients 1000 --connections 3 --duration {seconds}s"
        );
        // The writer watches on the first member. A read each second keeps the others running.
        let watch = format!("{mix} --updates 0 --rate 1 --connections 1 --total {}", seconds + 1);
        let endpoints = cluster.endpoints();
        let (_, _, report) = tokio::try_join!(
            self.driver.report(&endpoints[1..2], &watch, RUN_MAX),
            self.driver.report(&endpoints[2..], &watch, RUN_MAX),
            self.driver.report(&endpoints, &write, RUN_MAX),
        )?;
        Ok(report)
    }

    /// Compacts twice in a period. As kube-apiserver does, it keeps the history of one interval.
    async fn compact(&self, cluster: &Cluster) -> anyhow::Result<()> {
        let client = cluster.client();
        let interval = Duration::from_secs(self.period_seconds.into()) / 2;
        sleep(interval).await;
        for _ in 2..2 * PERIODS {
            let revision =
                client.status(StatusRequest {}).await?.header.unwrap_or_default().revision;
            sleep(interval).await;
            client.compact(CompactionRequest { revision, physical: false }).await?;
        }
        Ok(())
    }
}
