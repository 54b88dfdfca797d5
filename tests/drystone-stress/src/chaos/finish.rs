//! The end of a run: the members are compared, and the history is checked against their logs.

use crate::commit_log;
use crate::members::{applied, hashes};
use crate::report::Report;
use anyhow::ensure;
use drystone_cluster::{Cluster, Stop};
use drystone_judge::{History, Verdict};

/// Compares the members' hashes, stops the members, and adds their log to the history.
pub(super) async fn collect(
    cluster: &mut Cluster,
    history: &mut History,
    report: &mut Report,
) -> anyhow::Result<()> {
    let endpoints = cluster.endpoints();
    let (last, hashes) = hashes(&endpoints).await?;
    let are_equal = hashes.iter().all(|hash| *hash == hashes[0]);
    ensure!(are_equal, "hashes of {endpoints:?} differ at revision {last}: {hashes:?}");
    report.counts.hashes = vec![(last, hashes[0], hashes.len())];

    let mut commit = 0;
    for endpoint in &endpoints {
        commit = commit.max(applied(endpoint).await?);
    }

    let cluster_id = cluster.id();
    let mut logs = Vec::new();
    for n in 0..endpoints.len() {
        let member = cluster.member_mut(n);
        let ended = member.stop(Stop::Terminate).await?;
        if let Some(status) = ended.filter(|status| !stopped_by_request(*status)) {
            report.faults.push(format!("{} got SIGTERM: {status}", member.name()));
        }
        logs.push(commit_log::read(member.data_dir(), (cluster_id, member.id()))?);
    }
    history.log = commit_log::agree(&logs, commit, &mut report.faults);
    commit_log::assign(history);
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
