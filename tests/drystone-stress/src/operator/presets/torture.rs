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

mod final_state;
mod kills;

use crate::load::{self, KEYS_MAX, RecordedWorkload};
use crate::operator::cluster::{Operator, Setup};
use crate::options::Server;
use crate::report::{self, Report};
use anyhow::Context as _;
use std::time::Duration;

/// The options of the subcommand.
#[derive(Clone, Debug, clap::Parser)]
pub struct Config {
    #[command(flatten)]
    server: Server,
    /// How often the leader is killed.
    #[arg(long, default_value_t = 20)]
    kills: u32,
    /// How often all members are killed at once.
    #[arg(long, default_value_t = 5)]
    all_kills: u32,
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
        kill_under_load(operator, config, report).await?;
        check(operator, report).await
    })
    .await
}

async fn kill_under_load(
    operator: &mut Operator,
    config: &Config,
    report: &mut Report,
) -> anyhow::Result<()> {
    let program = operator.setup.program.clone();
    let recorder = operator.recorder().await?;
    let state = recorder.state.clone();
    eprintln!("torture: {} on {:?}", program.title(), state.endpoints);

    let load = load::Config {
        seed: config.seed,
        writers: 8,
        writes_per_second: config.writes_per_second,
        reads_per_second: config.reads_per_second,
        keys: config.keys.clamp(1, KEYS_MAX),
        // The log is rebuilt from events, which do not show leases and compactions.
        leases_and_compactions: false,
        sort_ties: program.kind() != "etcd",
        watch_pause: Duration::from_secs(1),
    };
    let load = RecordedWorkload::start(&recorder, &load);

    let mut kills = kills::Figures::default();
    let limit = Duration::from_secs(config.minutes_max.saturating_mul(60));
    let killed = tokio::time::timeout(limit, kills::run(operator, &state, config, &mut kills));
    let killed = killed.await.with_context(|| format!("not done within {limit:?}")).flatten();
    let finished = load.finish(killed, report).await;

    report.figure("server", program.title());
    report.figure("time", format!("{:.1?}", state.epoch.elapsed()));
    kills.add_to(report);
    finished
}

/// Checks the members' final state and the recorded history.
async fn check(operator: &mut Operator, report: &mut Report) -> anyhow::Result<()> {
    let endpoints = &operator.endpoints(&operator.members());
    let last = report.counts.revisions;
    eprintln!("torture: reading the history, {last} revisions");
    let events = final_state::events(endpoints, last, &mut report.faults).await;
    final_state::compare_member_lists(endpoints, &mut report.faults).await;

    let history = &mut report.history;
    eprintln!("torture: checking {} calls", history.operations.len());
    let rebuilt = drystone_judge::rebuild_log(history, &events);
    let verdicts = [drystone_judge::revisions(history), rebuilt, drystone_judge::check(history)];
    report.faults.extend(verdicts.iter().flat_map(report::violations));

    for revision in [last / 3, last / 3 * 2, last] {
        let (_, hash) = operator.check_hashes(Some(revision)).await?;
        report.counts.hashes.push((revision, hash, endpoints.len()));
    }
    Ok(())
}
