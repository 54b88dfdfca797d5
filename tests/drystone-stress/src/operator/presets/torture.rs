//! Members are killed under load: the leader again and again, then all members at once.
//!
//! # The model
//! Clients write, read and watch on every member while members are killed. All answers and events
//! are recorded. At the end one watch from the first revision on each member gives the whole
//! history, from which `drystone-judge` rebuilds the log; its checkers then hold every answer and
//! every event of the other watches against it. All members must have the same history, keys,
//! hashes and member list. This works for etcd too, whose log is not read.
//!
//! # What it cannot find
//! Lost syncs: SIGKILL leaves the kernel's buffers intact. [`chaos`](crate::chaos) cuts the power.

use super::rounds;
use crate::members::{events_until, watch_from};
use crate::operator::clients::recorded::{self, KEYS_MAX};
use crate::operator::cluster::{Operator, Setup};
use crate::operator::plan::{Fault, Step, Who};
use crate::options::Server;
use crate::report::{self, Report, spread};
use anyhow::{Context as _, ensure};
use std::iter::repeat_n;
use std::time::Duration;

/// From a kill until the member is started again.
const DOWN: Duration = Duration::from_millis(500);
/// From a recovery until the next kill.
const PAUSE: Duration = Duration::from_millis(1500);

/// The options of the subcommand.
#[derive(Clone, Debug, clap::Parser)]
pub struct Config {
    #[command(flatten)]
    server: Server,
    /// How often the leader is killed.
    #[arg(long, default_value_t = 20)]
    kills: usize,
    /// How often all members are killed at once.
    #[arg(long, default_value_t = 5)]
    all_kills: usize,
    /// Minutes after which to give up.
    #[arg(long, default_value_t = 15)]
    minutes_max: u64,
    /// Writes per second, over all clients.
    #[arg(long, default_value_t = 800)]
    writes_per_second: u32,
    /// Reads per second, over all clients.
    #[arg(long, default_value_t = 600)]
    reads_per_second: u32,
    /// Keys that are written.
    #[arg(long, default_value_t = 64)]
    keys: u16,
    /// Seed of the clients' choices.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// Runs it, with its progress on standard error.
///
/// # Errors
/// What kept it from being done; what it found is in the [`Report`].
pub async fn run(config: &Config) -> anyhow::Result<Report> {
    let setup = Setup::new(&config.server.program()?, 3, &config.server.flags);
    Operator::report(setup, async |operator, report| {
        let last = kill_under_load(operator, config, report).await?;
        check(operator, last, report).await
    })
    .await
}

/// Returns the last revision.
async fn kill_under_load(
    operator: &mut Operator,
    config: &Config,
    report: &mut Report,
) -> anyhow::Result<i64> {
    // Without leases and compactions, because the log is rebuilt from events, which do not show them.
    let load = recorded::Config {
        seed: config.seed,
        writes_per_second: config.writes_per_second,
        reads_per_second: config.reads_per_second,
        keys: config.keys.clamp(1, KEYS_MAX),
        sort_ties: operator.setup.program.kind() != "etcd",
        watch_pause: Duration::from_secs(1),
        ..Default::default()
    };

    let limit = Duration::from_secs(config.minutes_max.saturating_mul(60));
    let mut plan = repeat_n(Who::Leader, config.kills).chain(repeat_n(Who::All, config.all_kills));
    let begun = operator.begun;
    let next = |_| {
        ensure!(begun.elapsed() < limit, "not done within {limit:?}");
        Ok(plan.next().map(|who| {
            let kill = Step::Fault(who, Fault::KILL);
            vec![Step::Wait(PAUSE), kill, Step::Wait(DOWN), Step::Resume(Who::All)]
        }))
    };
    let (last, gaps) = rounds::run(operator, load, report, next).await?;

    report.figure("last term", operator.status(0).await?.raft_term);
    let (leader_gaps, all_gaps) = gaps.split_at(config.kills);
    report.figure("kills of the leader", leader_gaps.len());
    report.figure("kills of all members", all_gaps.len());
    report.figure("processes killed", operator.clients.count(Fault::KILL.name()));
    report.figure("no write acknowledged, leader killed", spread(leader_gaps));
    report.figure("no write acknowledged, all killed", spread(all_gaps));
    Ok(last)
}

/// Checks the recorded history by the first member's events, and that the others have the same state.
async fn check(operator: &mut Operator, last: i64, report: &mut Report) -> anyhow::Result<()> {
    eprintln!("torture: checking {} calls and {last} revisions", report.history.operations.len());
    let mut histories = Vec::new();
    for n in operator.members() {
        let events = events_until(&mut watch_from(&operator.clients.of(n), 1, true), last).await;
        histories.push(events.with_context(|| format!("in the history of member {n}"))?);
    }

    let history = &mut report.history;
    let rebuilt = drystone_judge::rebuild_log(history, &histories[0]);
    let verdicts = [drystone_judge::revisions(history), rebuilt, drystone_judge::check(history)];
    report.faults.extend(verdicts.iter().flat_map(report::violations));

    for (n, events) in histories.iter().enumerate() {
        let difference = events.iter().zip(&histories[0]).find(|(one, other)| one != other);
        ensure!(*events == histories[0], "member {n} has another history: {difference:?}");
    }
    for revision in [last / 3, last / 3 * 2, last] {
        report.hash(operator.check_hashes(Some(revision)).await?);
    }
    operator.check_member_lists().await
}
