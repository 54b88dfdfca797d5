//! Runs the load generator and reads its report.

use super::latencies::Latencies;
use anyhow::{Context as _, ensure};
use drystone_cluster::Cluster;
use serde_json::Value;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;

/// Timeout of one program, with the time to create the keys.
pub(super) const RUN_MAX: Duration = Duration::from_secs(3600);

/// The load generator: a program and its first arguments.
#[derive(Debug)]
pub(super) struct Driver(pub(super) Vec<String>);

/// What one run measured.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Measure {
    /// The figure that is compared. For a load: processor time of all servers per operation, in µs.
    pub(super) cost: f64,
    pub(super) per_second: f64,
    pub(super) p50_us: f64,
    pub(super) p99_us: f64,
    pub(super) errors: f64,
}

/// Runs a program to its end, and returns its standard output.
pub(super) async fn output(command: &mut Command, limit: Duration) -> anyhow::Result<String> {
    output_with(command, Stdio::piped(), limit).await
}

async fn output_with(
    command: &mut Command,
    errors: Stdio,
    limit: Duration,
) -> anyhow::Result<String> {
    let name = command.as_std().get_program().display().to_string();
    let child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(errors)
        .kill_on_drop(true)
        .spawn();
    let child = child.with_context(|| format!("cannot start {name}"))?;
    let output = tokio::time::timeout(limit, child.wait_with_output()).await;
    let output = output.with_context(|| format!("{name} did not end within {limit:?}"))??;
    let [text, errors] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    ensure!(output.status.success(), "{name} failed ({}): {text}{errors}", output.status);
    Ok(text.into_owned())
}

/// The process of member `n`.
pub(super) fn pid(cluster: &Cluster, n: usize) -> anyhow::Result<i32> {
    cluster.members()[n].pid().context("a member without a process")
}

/// A number in a report.
pub(super) fn number(report: &Value, path: &str) -> anyhow::Result<f64> {
    report.pointer(path).and_then(Value::as_f64).with_context(|| format!("no {path} in the report"))
}

impl Driver {
    /// Runs it, and returns its report.
    pub(super) async fn report(
        &self,
        endpoints: &[String],
        args: &str,
        limit: Duration,
    ) -> anyhow::Result<Value> {
        parse(&output(&mut self.command(endpoints, args)?, limit).await?)
    }

    /// The same for a long run, whose progress is shown.
    pub(super) async fn report_with_progress(
        &self,
        endpoints: &[String],
        args: &str,
        limit: Duration,
    ) -> anyhow::Result<Value> {
        parse(&output_with(&mut self.command(endpoints, args)?, Stdio::inherit(), limit).await?)
    }

    /// Whether it has the load `pods`, which older generators lack.
    pub(super) async fn has_pods(&self) -> anyhow::Result<bool> {
        Ok(output(&mut self.command(&[], "pods --help")?, RUN_MAX).await.is_ok())
    }

    fn command(&self, endpoints: &[String], args: &str) -> anyhow::Result<Command> {
        let (name, first) = self.0.split_first().context("no driver")?;
        let mut command = Command::new(name);
        command.args(first).args(args.split_whitespace());
        command.args(["--json", "--endpoints", &endpoints.join(",")]);
        Ok(command)
    }

    /// Runs it on all members.
    pub(super) async fn measure(&self, cluster: &Cluster, args: &str) -> anyhow::Result<Measure> {
        self.measure_into(cluster, args, &mut Latencies::default()).await
    }

    /// The same, and adds the requests to `latencies`.
    pub(super) async fn measure_into(
        &self,
        cluster: &Cluster,
        args: &str,
        latencies: &mut Latencies,
    ) -> anyhow::Result<Measure> {
        let members = cluster.members().len();
        let mut args = args.to_owned();
        for n in 0..members {
            args += &format!(" --server-pid {}", pid(cluster, n)?);
        }
        let report = self.report(&cluster.endpoints(), &args, RUN_MAX).await;
        let report = report.with_context(|| cluster.logs())?;
        latencies.add(&report)?;
        Measure::read(&report, members)
    }
}

fn parse(text: &str) -> anyhow::Result<Value> {
    let line = text.lines().rev().find(|line| line.starts_with('{')).unwrap_or_default();
    serde_json::from_str(line).with_context(|| format!("not JSON: {text}"))
}

impl Measure {
    /// A single figure.
    pub(super) fn of(cost: f64) -> Measure {
        Measure { cost, ..Measure::default() }
    }

    pub(super) fn read(json: &Value, members: usize) -> anyhow::Result<Measure> {
        let number = |path: &str| number(json, path);
        let done = number("/load/done")?;
        let missing = number("/events_missing").unwrap_or(0.0);
        ensure!(missing == 0.0, "{missing} events did not come");
        ensure!(done > 0.0, "nothing was done: {json}");
        let seconds = (0..members).map(|n| number(&format!("/servers/{n}/cpu_seconds")));
        Ok(Measure {
            cost: seconds.sum::<anyhow::Result<f64>>()? * 1e6 / done,
            per_second: number("/load/per_second")?,
            p50_us: number("/load/latency_us/p50")?,
            p99_us: number("/load/latency_us/p99")?,
            errors: number("/load/errors")?,
        })
    }

    /// The turn in the middle by the ratio of its two costs, with the errors of all turns.
    pub(super) fn median_turn(turns: impl IntoIterator<Item = [Measure; 2]>) -> [Measure; 2] {
        let mut sorted = Vec::from_iter(turns);
        let ratio = |[ours, theirs]: &[Measure; 2]| ours.cost / theirs.cost;
        sorted.sort_by(|one, other| ratio(one).total_cmp(&ratio(other)));
        let median = sorted.get(sorted.len() / 2).copied().unwrap_or_default();
        [0, 1].map(|side| Measure {
            errors: sorted.iter().map(|turn| turn[side].errors).sum(),
            ..median[side]
        })
    }

    /// The run in the middle by cost: its own figures, so that they fit together.
    pub(super) fn median(runs: impl IntoIterator<Item = Measure>) -> Measure {
        let mut sorted = Vec::from_iter(runs);
        sorted.sort_by(|one, other| one.cost.total_cmp(&other.cost));
        sorted.get(sorted.len() / 2).copied().unwrap_or_default()
    }
}
