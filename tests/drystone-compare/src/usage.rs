//! What the members use during a load. The load generator reports only clock ticks of processes.

use super::driver::{Driver, Measure, RUN_MAX, pid};
use anyhow::{Context as _, ensure};
use drystone_cluster::process::{self, Thread};
use drystone_cluster::{Cluster, SecureCluster};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A member is idle if it uses less than 2 % of a core for so long.
const IDLE_PERIOD: Duration = Duration::from_secs(2);

/// A cluster with or without TLS.
pub(super) trait Members {
    /// Fails if a member has ended.
    fn pids(&self) -> anyhow::Result<Vec<i32>>;
}

impl Members for Cluster {
    fn pids(&self) -> anyhow::Result<Vec<i32>> {
        (0..self.members().len()).map(|n| pid(self, n)).collect()
    }
}

impl Members for SecureCluster {
    fn pids(&self) -> anyhow::Result<Vec<i32>> {
        let members = 0..self.client_addresses().len();
        members.map(|n| self.pid(n).context("a member has ended")).collect()
    }
}

/// The processor time of all members so far.
pub(super) fn cpu_time(cluster: &impl Members) -> anyhow::Result<Duration> {
    let member = |pid| process::cpu_time(pid).context("a member has ended");
    cluster.pids()?.into_iter().map(member).sum()
}

/// Waits until the members have done their background work, and returns the time that it took them.
pub(super) async fn settle(cluster: &impl Members) -> anyhow::Result<Duration> {
    let begun = Instant::now();
    let members = u32::try_from(cluster.pids()?.len())?;
    let mut work = Duration::ZERO;
    loop {
        let before = cpu_time(cluster)?;
        tokio::time::sleep(IDLE_PERIOD).await;
        let used = cpu_time(cluster)? - before;
        work += used;
        if used < IDLE_PERIOD / 50 * members {
            return Ok(work);
        }
        ensure!(begun.elapsed() < RUN_MAX, "the server is still busy after {RUN_MAX:?}");
    }
}

fn threads(cluster: &Cluster) -> BTreeMap<u64, Thread> {
    cluster.members().iter().filter_map(|it| it.pid()).flat_map(process::threads).collect()
}

/// One run of the load generator.
pub(super) struct Usage {
    pub(super) measure: Measure,
    pub(super) requests: f64,
    /// What each thread used during the run, unless it has ended.
    pub(super) threads: Vec<Thread>,
}

impl Usage {
    pub(super) async fn of(
        cluster: &Cluster,
        load: &str,
        driver: &Driver,
    ) -> anyhow::Result<Usage> {
        let threads_before = threads(cluster);
        let time_before = cpu_time(cluster)?;
        let report = driver.report(&cluster.endpoints(), load, RUN_MAX).await;
        let report = report.with_context(|| cluster.logs())?;
        let time = cpu_time(cluster)? - time_before;
        let mut threads = threads(cluster);
        for (id, before) in threads_before {
            if let Some(thread) = threads.get_mut(&id) {
                thread.cpu_time -= before.cpu_time;
            }
        }
        let requests = report["load"]["done"].as_f64().context("no requests in the report")?;
        let cost = time.as_secs_f64() * 1e6 / requests;
        let measure = Measure { cost, ..Measure::read(&report, 0)? };
        Ok(Usage { measure, requests, threads: threads.into_values().collect() })
    }
}
