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
use std::time::Duration;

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

impl Config {
    /// The run that uses the remaining time, if this one has ended early because its log was full.
    #[must_use]
    pub fn remainder(&self, elapsed: Duration) -> Option<Self> {
        // A run that has used its time may still end up to one round early.
        let used = (elapsed + ROUND_USUAL).as_secs() / 60;
        let minutes = self.minutes.checked_sub(used).filter(|minutes| *minutes > 0)?;
        Some(Self { minutes, seed: self.seed.map(|seed| seed.wrapping_add(1)), ..self.clone() })
    }
}

/// Runs it, with its progress on standard error. Blocks its thread; must not be called on a
/// runtime's own.
///
/// # Errors
/// What kept it from being done; what it found is in the [`Report`].
pub fn run(config: &Config) -> anyhow::Result<Report> {
    let flags = config.server.flags_after(&FLAGS);
    let mut setup = Setup::new(&config.server.program()?, config.members.into(), &flags);
    let injectors = machine::compile_injectors()?;
    setup.injectors = Some(injectors.path().to_owned());
    setup.options.has_slow_disks = true;
    in_network(setup, async |operator, report| run_inside(config, operator, report).await)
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
    operator: &mut Operator,
    report: &mut Report,
) -> anyhow::Result<()> {
    let seed = or_random(config.seed);
    eprintln!("chaos: {} with seed {seed}", operator.setup.program.title());
    report.figure("seed", seed);

    let load = recorded::Config {
        seed,
        writes_per_second: config.writes_per_second,
        reads_per_second: config.reads_per_second,
        leases_and_compactions: true,
        ..Default::default()
    };
    let time = Duration::from_secs(config.minutes.saturating_mul(60));
    let (mut plan, begun) = (chaos_rounds(seed, operator.nodes.len()), operator.begun);
    let next = |acknowledged| {
        let has_time = begun.elapsed() + ROUND_USUAL < time;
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
        node.stop_cleanly(Stop::Terminate).await?;
        let header = status.header.unwrap_or_default();
        logs.push(commit_log::read(&node.data_dir(), (header.cluster_id, header.member_id))?);
    }
    let commit = statuses.iter().map(|it| it.raft_applied_index).max().unwrap_or(0);
    report.history.log = commit_log::agree(&logs, commit, &mut report.faults);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Config, Duration};
    use clap::Parser as _;

    #[test]
    fn a_run_that_ends_early_is_continued_with_the_next_seed() {
        let config = Config::parse_from(["chaos", "--minutes=60", "--seed=7"]);
        let after = |seconds| {
            config.remainder(Duration::from_secs(seconds)).map(|it| (it.minutes, it.seed))
        };
        assert_eq!(after(15 * 60 + 20), Some((45, Some(8))));
        assert_eq!(after(60 * 60 - 9), None);
        assert_eq!(after(62 * 60), None);
    }
}
