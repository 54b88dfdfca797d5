//! Processes, disks and networks fail under load, several of them at the same time.
//!
//! # The model
//! Every member is a real process in a network namespace of its own, with its data on a file system
//! of its own. Clients are in another namespace and reach members over a bridge. The plan's chaos
//! rounds have the faults. After each round all faults are undone, and the cluster must serve again.
//! All answers and events are recorded, and checked at the end by the
//! log that the members wrote.
//!
//! # What it touches
//! Namespaces, mounts and processes of its own. All of them are removed when it ends, unless it is
//! killed. The namespace that it is started in gets no link and no address.

mod client;

pub use client::run_client;

use super::rounds;
use crate::operator::clients::recorded;
use crate::operator::cluster::{Operator, Setup};
use crate::operator::plan::chaos_rounds;
use crate::operator::{machine, network};
use crate::options::{Server, or_random};
use crate::report::{self, Report};
use crate::{commit_log, tools, volume};
use drystone_cluster::Stop;
use std::time::{Duration, Instant};

/// Rounds begin no later than this before the end of a run: one takes about this long.
const ROUND_USUAL: Duration = Duration::from_secs(10);
/// Flags of every member: a flush of the store every few seconds, so that disk faults meet it, and a
/// log that keeps as many entries as possible for the checkers.
const FLAGS: [&str; 4] = ["--snapshot-count", "500", "--snapshot-catchup-entries", "1000000000"];
/// A member keeps at most 64 MiB of log, or about 150,000 entries of this load. The checkers need every entry, so
/// a run ends after this many writes, when the log has about 125,000 entries.
const WRITES_MAX: usize = 80_000;

/// The options of the subcommand.
#[derive(Clone, Debug, clap::Parser)]
pub struct Config {
    #[command(flatten)]
    server: Server,
    /// Minutes for which faults are injected.
    #[arg(long, default_value_t = 20)]
    minutes: u64,
    /// Members of the cluster.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(3..=7))]
    members: u8,
    /// Seed of the faults and of the clients' choices; random if not given.
    #[arg(long)]
    seed: Option<u64>,
    /// Writes per second, over all clients.
    #[arg(long, default_value_t = 200)]
    writes_per_second: u32,
    /// Reads per second, over all clients.
    #[arg(long, default_value_t = 200)]
    reads_per_second: u32,
}

/// Tests one cluster after another, until the time is over or one fails. Prints each report but the last, which it
/// returns. Blocks its thread; must not be called on a runtime's own.
///
/// # Errors
/// What kept it from being done; what it found is in the [`Report`].
pub fn run(config: &Config) -> anyhow::Result<Report> {
    let flags = config.server.flags_after(&FLAGS);
    let mut setup = Setup::new(&config.server.program()?, config.members.into(), &flags);
    let injectors = machine::compile_injectors()?;
    setup.injectors = Some(injectors.path().to_owned());
    setup.options.has_slow_disks = true;

    let until = Instant::now() + Duration::from_secs(config.minutes.saturating_mul(60));
    let mut seed = or_random(config.seed);
    loop {
        let report = in_network(setup.clone(), async |operator, report| {
            run_inside(config, (seed, until), operator, report).await
        })?;
        if !report.faults.is_empty() || Instant::now() + ROUND_USUAL > until {
            return Ok(report);
        }
        eprintln!("{report}");
        seed = seed.wrapping_add(1);
    }
}

/// Gives each member a namespace and a file system, and runs `work` among the clients.
fn in_network(
    setup: Setup,
    work: impl AsyncFnOnce(&mut Operator, &mut Report) -> anyhow::Result<()> + Send,
) -> anyhow::Result<Report> {
    tools::check()?;
    network::inside(setup.members, async |network| {
        let setup = Setup { network: Some(network), volume_bytes: Some(volume::BYTES), ..setup };
        Operator::report(setup, work).await
    })
}

async fn run_inside(
    config: &Config,
    (seed, until): (u64, Instant),
    operator: &mut Operator,
    report: &mut Report,
) -> anyhow::Result<()> {
    eprintln!("chaos: {} with seed {seed}", operator.setup.program.title());
    report.figure("seed", seed);

    let load = recorded::Config {
        seed,
        writes_per_second: config.writes_per_second,
        reads_per_second: config.reads_per_second,
        leases_and_compactions: true,
        ..Default::default()
    };
    let mut plan = chaos_rounds(seed, operator.nodes.len());
    let next = |acknowledged| {
        let has_time = Instant::now() + ROUND_USUAL < until;
        Ok(plan.next().filter(|_| has_time && acknowledged <= WRITES_MAX))
    };
    let mut done = rounds::run(operator, load, report, next).await.map(drop);
    if done.is_ok() {
        done = collect_log(operator, report).await;
    }

    eprintln!("chaos: checking {} calls", report.history.operations.len());
    report.faults.extend(report::violations(&commit_log::check(&mut report.history)));
    report.figure("entries of the log", report.history.log.len());
    operator.clients.state().counts.iter().for_each(|(what, count)| report.figure(what, count));
    done
}

/// Compares the members' hashes, stops the members, and adds their log to the history.
async fn collect_log(operator: &mut Operator, report: &mut Report) -> anyhow::Result<()> {
    report.hash(operator.check_hashes(None).await?);
    let mut statuses = Vec::new();
    for n in operator.members() {
        statuses.push(operator.status(n).await?);
    }

    let mut logs = Vec::new();
    for (node, status) in operator.nodes.iter_mut().zip(&statuses) {
        node.stop(Stop::Terminate).await?;
        node.check_end(Stop::Terminate)?;
        let header = status.header.unwrap_or_default();
        logs.push(commit_log::read(&node.data_dir(), (header.cluster_id, header.member_id))?);
    }
    let commit = statuses.iter().map(|it| it.raft_applied_index).max().unwrap_or(0);
    report.history.log = commit_log::agree(&logs, commit, &mut report.faults);
    Ok(())
}
