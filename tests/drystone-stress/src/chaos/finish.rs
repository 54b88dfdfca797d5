//! The end of a run: leases expire, the last writes are done, and the members' logs are read.

use super::environment::Environment;
use super::figures::Figures;
use crate::commit_log;
use crate::load::{RecordedWorkload, leases};
use crate::members::{client, hash};
use crate::recorder::Recorder;
use anyhow::ensure;
use drystone_api::etcdserverpb as pb;
use drystone_cluster::Stop;
use drystone_judge::{History, LeaseClock, Verdict};
use std::collections::BTreeMap;
use std::time::Duration;

/// The longest a lease may live beyond its TTL once the faults are over.
pub(crate) const LEASE_SLACK: Duration = Duration::from_secs(6);
/// Limit on one request to one member.
const CALL_MAX: Duration = Duration::from_secs(10);

/// What a run leaves for the checkers, as far as it came.
#[derive(Debug, Default)]
pub(super) struct RunArtifacts {
    pub(super) history: History,
    /// What is wrong beside what the checkers find.
    pub(super) faults: Vec<String>,
}

/// Stops the load and collects the history. `healthy`: the cluster served after every round of
/// faults. Without that, nothing that needs progress is checked.
pub(super) async fn collect(
    environment: &mut Environment,
    recorder: &Recorder,
    mut load: RecordedWorkload,
    healthy: bool,
    figures: &mut Figures,
) -> anyhow::Result<RunArtifacts> {
    let mut artifacts = RunArtifacts::default();
    let settled_at = recorder.state.epoch.elapsed();
    load.stop_clients().await?;
    let mut commit = None;
    if healthy {
        match settle(environment, &load, figures).await {
            Ok((revisions, index)) => {
                artifacts.history.settled_at = Some(settled_at);
                commit = Some(index);
                artifacts.history.streams = load.drain_watches(revisions).await?;
            }
            Err(error) => artifacts.faults.push(format!("{error:#}")),
        }
    }
    artifacts.history.operations = recorder.take_operations();
    artifacts.history.lease_clock = LeaseClock { fastest: 1.0, slack: LEASE_SLACK };
    if let Some(commit) = commit
        && let Err(error) = read_logs(environment, commit, &mut artifacts).await
    {
        artifacts.faults.push(format!("{error:#}"));
    }
    Ok(artifacts)
}

/// Lets leases expire, writes every key once more, and compares the members' hashes. Gives the
/// revisions of the last writes, and the last committed index.
async fn settle(
    environment: &Environment,
    load: &RecordedWorkload,
    figures: &mut Figures,
) -> anyhow::Result<(Vec<i64>, u64)> {
    let ttl = Duration::from_secs(u64::try_from(leases::TTL_SECONDS_MAX).unwrap_or(0));
    tokio::time::sleep(ttl + LEASE_SLACK + Duration::from_secs(1)).await;
    let revisions = load.write_last().await?;
    let last = revisions.last().copied().unwrap_or(0);
    let endpoints = environment.cluster.endpoints();
    let mut hashes: BTreeMap<u32, Vec<&String>> = BTreeMap::new();
    for endpoint in &endpoints {
        hashes.entry(hash(endpoint, last).await?).or_default().push(endpoint);
    }
    figures.counts.revisions = last;
    figures.counts.hashes =
        hashes.iter().map(|(hash, members)| (last, *hash, members.len())).collect();
    ensure!(hashes.len() == 1, "hashes of members differ at revision {last}: {hashes:?}");
    let mut commit = 0;
    for endpoint in &endpoints {
        let member = client(std::slice::from_ref(endpoint), CALL_MAX);
        commit = commit.max(member.status(pb::StatusRequest {}).await?.raft_applied_index);
    }
    Ok((revisions, commit))
}

/// Stops the members and reads their logs.
async fn read_logs(
    environment: &mut Environment,
    commit: u64,
    artifacts: &mut RunArtifacts,
) -> anyhow::Result<()> {
    let cluster = environment.cluster.id();
    let mut logs = Vec::new();
    for n in 0..environment.members() {
        let member = environment.cluster.member_mut(n);
        let ended = member.stop(Stop::Terminate).await?;
        if let Some(status) = ended.filter(|status| !stopped_by_request(*status)) {
            artifacts.faults.push(format!("{} got SIGTERM: {status}", member.name()));
        }
        logs.push(commit_log::read(member.data_dir(), (cluster, member.id()))?);
    }
    artifacts.history.log = commit_log::agree(&logs, commit, &mut artifacts.faults);
    commit_log::assign(&mut artifacts.history);
    Ok(())
}

/// After SIGTERM a server ends by that signal once all is written, as etcd does.
pub(crate) fn stopped_by_request(status: std::process::ExitStatus) -> bool {
    use std::os::unix::process::ExitStatusExt;
    status.success() || status.signal() == Some(rustix::process::Signal::TERM.as_raw())
}

/// Runs all checkers. That of leases is last: what is noted in the log for it would mislead the
/// others.
pub(crate) fn check(history: &mut History) -> Verdict {
    let mut verdict = drystone_judge::witness(history);
    verdict.extend(drystone_judge::watches(history));
    commit_log::time_expiries(history);
    verdict.extend(drystone_judge::leases(history));
    verdict
}
