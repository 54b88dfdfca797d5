//! Members are restarted by SIGTERM, one after the other, while clients write.

use crate::operator::cluster::Operator;
use crate::operator::plan::{Step, Who};
use anyhow::{Context as _, ensure};
use drystone_cluster::{Program, Stop};
use rand::RngExt as _;
use rand::rngs::SmallRng;
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::{Child, Command};

/// Restarts of a run, the members in turns.
const RESTARTS: usize = 6;
/// Pause between a member's return and the next one's end, at most.
const PAUSE_MAX: Duration = Duration::from_secs(3);
/// Clients that write.
const WRITERS: usize = 40;
/// Bound on the load's checks at its end.
const LOAD_END_MAX: Duration = Duration::from_secs(90);
/// The load is ended by a signal, and by itself after this long.
const LOAD_MAX: &str = "10m";
/// The feature level that an upgraded cluster must reach.
pub(super) const LEVEL: f64 = 9.0;

/// Errors that etcd 3.7.1 gives in this sequence too, now and then: proposals on their way to a
/// leader that steps down are lost, and given up some seconds later.
const GIVEN_BY_ETCD: [&str; 4] = [
    "etcdserver: request timed out",
    "etcdserver: request timed out, possibly due to previous leader failure",
    "etcdserver: request timed out, possibly due to connection lost",
    "etcdserver: leader changed",
];

/// At most so many of them: etcd lost the writes under way in up to two restarts of a run.
const ERRORS_MAX: u64 = 2 * WRITERS as u64;

/// What the load prints at its end.
#[derive(Debug, Deserialize)]
pub(super) struct Result {
    writes: u64,
    slowest_ms: u64,
    errors: Vec<Error>,
    wrong: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct Error {
    request: String,
    text: String,
    count: u64,
}

pub(super) async fn run(
    operator: &mut Operator,
    upgrade: Option<&Program>,
    mut random: SmallRng,
) -> anyhow::Result<String> {
    let program = drystone_cluster::load()?;
    let members = operator.members();
    operator.until_all_serve().await?;
    let load = Command::new(&program)
        .args(["--json", "--duration", LOAD_MAX, "--writers", &WRITERS.to_string()])
        .args(["--endpoints", &operator.endpoints(&members).join(",")])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        // Its errors come again, counted, in its result.
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .with_context(|| format!("cannot start {}", program.display()))?;
    let first = random.random_range(0..members.len());
    let restarts = if upgrade.is_some() { members.len() } else { RESTARTS };
    for n in members.into_iter().cycle().skip(first).take(restarts) {
        operator.wait(random.random_range(Duration::ZERO..PAUSE_MAX)).await?;
        operator.nodes[n].program = upgrade.unwrap_or(&operator.setup.program).clone();
        operator.step(Step::Restart(Who::Member(n), Stop::Terminate)).await?;
        operator.nodes[n].process.ready().await?;
    }
    if upgrade.is_none() {
        return check(&end(load).await?);
    }
    operator.until_feature_level(LEVEL).await?;
    // The load goes on under the new rules.
    tokio::time::sleep(PAUSE_MAX).await;
    let result = end(load).await?;
    let seen = format!("upgraded to feature level {LEVEL}; {}", check(&result)?);
    ensure!(result.errors.is_empty(), "{seen}");
    Ok(seen)
}

/// Asks the load to end, and reads its result.
async fn end(load: Child) -> anyhow::Result<Result> {
    let pid = load.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
    kill_process(pid.context("the load ended early")?, Signal::TERM)?;
    let output = tokio::time::timeout(LOAD_END_MAX, load.wait_with_output())
        .await
        .context("the load does not end")??;
    serde_json::from_slice(&output.stdout)
        .with_context(|| format!("the load ended without a result: {}", output.status))
}

/// What was seen, in a line; wrong with an error that etcd would not have given.
pub(super) fn check(result: &Result) -> anyhow::Result<String> {
    if let Some(first) = result.wrong.first() {
        anyhow::bail!("{} times: {first}", result.wrong.len());
    }
    ensure!(result.writes > 0, "nothing was written");
    let listed = |errors: &[&Error]| {
        let each = |error: &&Error| format!("{} x {}: {}", error.count, error.request, error.text);
        errors.iter().map(each).collect::<Vec<_>>().join(", ")
    };
    let (known, other): (Vec<_>, Vec<_>) =
        result.errors.iter().partition(|error| GIVEN_BY_ETCD.contains(&error.text.as_str()));
    ensure!(other.is_empty(), "errors that etcd does not give: {}", listed(&other));
    let count: u64 = known.iter().map(|error| error.count).sum();
    ensure!(count <= ERRORS_MAX, "{count} errors, more than etcd gives: {}", listed(&known));
    let errors = if known.is_empty() { "no errors".to_owned() } else { listed(&known) };
    Ok(format!("{} writes, the slowest took {} ms; {errors}", result.writes, result.slowest_ms))
}

#[cfg(test)]
mod tests;
