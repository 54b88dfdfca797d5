//! `drystone-stress`: runs load and faults on clusters of real server processes, and checks what
//! clients saw.

use anyhow::Context as _;
use clap::{Args, Parser, Subcommand};
use drystone_cluster::{Program, until_signalled};
use drystone_stress::operator::{self, Plan, Preset};
use drystone_stress::options::{Server, or_random};
use drystone_stress::{
    Report, archive, audit, chaos, list, mixed, rejoin, rotation, siege, snapshot, torture,
};
use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use tokio::task::spawn_blocking;

/// Runs load and faults on clusters of real server processes, and checks what clients saw.
#[derive(Debug, Parser)]
#[command(version)]
struct Cli {
    #[command(subcommand)]
    run: Run,
    /// With `cargo xtask`: use the test build. This is the default, except for the runs that measure speed or
    /// memory: audit, list, rejoin, siege and snapshot.
    #[arg(long, global = true)]
    debug: bool,
    /// With `cargo xtask`: use a release build, which is slower to build and faster to run.
    #[arg(long, global = true, conflicts_with = "debug")]
    release: bool,
}

#[derive(Debug, Subcommand)]
enum Run {
    /// Kill the leader of a cluster under load again and again, then all members at once. Every
    /// answer and every event is checked.
    Torture(torture::Config),
    /// Stop a member for many writes, and see it catch up by a snapshot while writes go on.
    Rejoin(rejoin::Config),
    /// Replace every certificate of a cluster, and the authority, under load.
    Rotate(rotation::Config),
    /// Add a member and remove the leader under load; wipe the disks of some members and see them
    /// rejoin automatically.
    Turnover {
        #[command(flatten)]
        server: Server,
        /// Members whose disks are wiped.
        #[arg(long, default_value_t = 2)]
        wipes: u32,
        /// How often each of them is killed while it rejoins.
        #[arg(long, default_value_t = 3)]
        crashes: u32,
        /// Seed of the times at which they are killed.
        #[arg(long, default_value_t = 1)]
        seed: u64,
    },
    /// Add a second and a third member right after the start of the first, under load.
    Grow(UpkeepArgs),
    /// Replace a member's data directory by an old copy while another member is down.
    OldDisk(UpkeepArgs),
    /// Restart members by SIGTERM while etcd's own Go client writes. Needs Go.
    RollingRestart {
        #[command(flatten)]
        upkeep: UpkeepArgs,
        /// Begin with this earlier release, and upgrade member by member. Then no request may fail, and
        /// the cluster must reach the newest feature level.
        #[arg(long, value_name = "PROGRAM", conflicts_with = "etcd")]
        from: Option<PathBuf>,
    },
    /// Upgrade a cluster member by member under load: once by the manual, with its rollbacks, and
    /// then while one member is quarantined or in the middle of a repair.
    Upgrade {
        #[command(flatten)]
        server: Server,
        /// The earlier release.
        #[arg(long, value_name = "PROGRAM")]
        from: PathBuf,
        /// Instead, upgrade once while leaders of both releases are killed, paused or hang. Needs root.
        #[arg(long, conflicts_with = "runs")]
        faults: bool,
        /// How often; twelve runs in a row have every variant.
        #[arg(long, default_value_t = 12)]
        runs: u64,
        /// Seed of the first run; each later run has the next.
        #[arg(long, default_value_t = 1)]
        seed: u64,
    },
    /// Corrupt one byte after another under load. Each member must come back without help.
    Flip(UpkeepArgs),
    /// Change the members of a cluster between etcd and Drystone under load, and kill them during
    /// conversions and snapshots. Every answer and every event is checked.
    Mixed(mixed::Config),
    /// Kill etcd under load, convert its data directories, and go on with Drystone. The etcd is
    /// $ETCD_BIN, the one that Go builds, Debian's, or the first in PATH.
    Import(UpkeepArgs),
    /// Move data from etcd to Drystone and back by snapshots, with random load on each. The etcd is
    /// found as for `import`; its etcdctl and etcdutl must be beside it.
    RoundTrip(UpkeepArgs),
    /// Save a snapshot of a large store under load, and measure the p99 of puts and the server's
    /// memory.
    Snapshot(snapshot::Config),
    /// Inject faults into processes, disks and networks under load. Every answer and every event is
    /// checked. Needs root.
    Chaos(ChaosArgs),
    /// Kill members and cut them off while drystone-client writes, watches and locks. Needs root.
    Client {
        #[command(flatten)]
        server: Server,
        /// Rounds of nine faults, 90 seconds each.
        #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..))]
        rounds: u8,
    },
    /// Freeze the leader's disk under load: it must lose the leadership within two election
    /// timeouts, and catch up afterwards. Needs root and loop devices.
    FrozenLeader {
        #[command(flatten)]
        server: Server,
        /// Seconds for which the disk is frozen.
        #[arg(long, default_value_t = 12)]
        seconds: u64,
    },
    /// Archive a busy cluster while leaders are killed, then restore many revisions and compare their
    /// hashes.
    Archive(archive::Config),
    /// Measure writes while the audit log's disk is slow, and memory during a search of a large audit log. Needs
    /// strace.
    Audit(audit::Config),
    /// List a large store, and measure the server's memory.
    List(list::Config),
    /// Run denial-of-service tests against a server that this starts, and hold its memory and the
    /// p99 of a normal client to limits.
    Siege(siege::Config),
}

#[derive(Debug, Args)]
struct UpkeepArgs {
    #[command(flatten)]
    server: Server,
    /// Test etcd instead of Drystone: $ETCD_BIN, the one that Go builds, Debian's, or the first in
    /// PATH.
    #[arg(long, conflicts_with = "bin")]
    etcd: bool,
    /// How often, each time with other delays; one failed run fails the command.
    #[arg(long, default_value_t = 10)]
    runs: u64,
    /// Seed of the delays of the first run; each later run has the next. Random if not given.
    #[arg(long)]
    seed: Option<u64>,
}

impl UpkeepArgs {
    fn program(&self) -> anyhow::Result<Program> {
        if self.etcd { Ok(Program::etcd()?) } else { self.server.program() }
    }
}

#[derive(Debug, Subcommand)]
enum ChaosMode {
    /// Do right and wrong things to one new cluster after the other, and damage files. No answer may
    /// be wrong, and members must not make matters worse. Needs root.
    Operator(operator::Config),
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
struct ChaosArgs {
    #[command(subcommand)]
    mode: Option<ChaosMode>,
    #[command(flatten)]
    config: chaos::Config,
}

#[tokio::main]
async fn main() -> anyhow::Result<ExitCode> {
    match Cli::parse().run {
        // They run on threads of their own, which handle signals.
        run @ (Run::Chaos(_) | Run::Client { .. }) => dispatch(run).await,
        run => until_signalled(dispatch(run)).await,
    }
}

async fn dispatch(run: Run) -> anyhow::Result<ExitCode> {
    match run {
        Run::Torture(config) => finish("torture", &torture::run(&config).await?),
        Run::Rejoin(config) => finish("rejoin", &rejoin::run(&config).await?),
        Run::Rotate(config) => finish("rotate", &rotation::run(&config).await?),
        Run::Mixed(config) => finish("mixed", &mixed::run(&config).await?),
        Run::Snapshot(config) => finish("snapshot", &snapshot::run(&config).await?),
        Run::Archive(config) => finish("archive", &archive::run(&config).await?),
        Run::Audit(config) => finish("audit", &audit::run(&config).await?),
        Run::List(config) => finish("list", &list::run(&config).await?),
        Run::Siege(config) => finish("siege", &siege::run(&config).await?),

        Run::Turnover { server, wipes, crashes, seed } => {
            let turnover = Preset::Turnover { writes: 2_000, wipes, crashes };
            preset(turnover, &server.program()?, &server, seed, 1).await
        }
        Run::FrozenLeader { server, seconds } => {
            let frozen = Preset::FrozenLeader(Duration::from_secs(seconds));
            preset(frozen, &server.program()?, &server, 1, 1).await
        }
        Run::Upgrade { server, from, faults, runs, seed } => {
            let from = Program::named(Some(&from))?;
            let to = server.program()?;
            if faults {
                return preset(Preset::UpgradeFaults(to), &from, &server, seed, 1).await;
            }

            let guide = preset(Preset::UpgradeGuide(to.clone()), &from, &server, seed, 1).await?;
            let others = preset(Preset::Upgrade(to), &from, &server, seed, runs).await?;
            Ok(if guide == ExitCode::SUCCESS { others } else { guide })
        }
        Run::Flip(args) => upkeep(Preset::Flip, &args.program()?, &args).await,
        Run::Grow(args) => upkeep(Preset::Grow, &args.program()?, &args).await,
        Run::OldDisk(args) => upkeep(Preset::OldDisk, &args.program()?, &args).await,

        Run::RollingRestart { upkeep: args, from: None } => {
            upkeep(Preset::RollingRestart(None), &args.program()?, &args).await
        }
        Run::RollingRestart { upkeep: args, from } => {
            let from = Program::named(from.as_deref())?;
            upkeep(Preset::RollingRestart(Some(args.server.program()?)), &from, &args).await
        }
        Run::Import(args) => {
            upkeep(Preset::Import(args.server.program()?), &Program::etcd()?, &args).await
        }
        Run::RoundTrip(args) => {
            upkeep(Preset::RoundTrip(args.server.program()?), &Program::etcd()?, &args).await
        }

        Run::Chaos(ChaosArgs { mode: Some(ChaosMode::Operator(config)), .. }) => {
            spawn_blocking(move || operator(&config)).await?
        }
        Run::Chaos(ChaosArgs { mode: None, config }) => {
            finish("chaos", &spawn_blocking(move || chaos::run(&config)).await??)
        }
        Run::Client { server, rounds } => {
            let report = spawn_blocking(move || chaos::run_client(&server, rounds.into()));
            finish("client", &report.await??)
        }
    }
}

async fn upkeep(what: Preset, program: &Program, args: &UpkeepArgs) -> anyhow::Result<ExitCode> {
    preset(what, program, &args.server, or_random(args.seed), args.runs).await
}

/// Does `count` runs with consecutive seeds, and prints each result.
async fn preset(
    preset: Preset,
    program: &Program,
    server: &Server,
    first_seed: u64,
    count: u64,
) -> anyhow::Result<ExitCode> {
    let mut runs = Vec::new();
    for number in 0..count {
        let run = preset.run(program, &server.flags, first_seed.wrapping_add(number)).await;
        print(&format!("{}, {run}\n", program.title()))?;
        runs.push(run);
    }
    summarise(program, &runs)
}

fn operator(config: &operator::Config) -> anyhow::Result<ExitCode> {
    if config.dry_run {
        config.seeds().try_for_each(|seed| {
            print(&format!("seed {seed}: {}", Plan::select(seed, config.steps)))
        })?;
        return Ok(ExitCode::SUCCESS);
    }

    let program = config.server.program()?;
    let runs = operator::run(&program, config, |run| print(&format!("{run}\n")))?;
    if runs.iter().any(|run| run.seen.is_err()) {
        eprintln!("operator: the same steps come with --runs 1, that --seed and the same --steps");
    }
    summarise(&program, &runs)
}

/// Lists the runs that were wrong. The exit code is a failure if there is one.
fn summarise(program: &Program, runs: &[drystone_stress::Run]) -> anyhow::Result<ExitCode> {
    let wrong = runs.iter().filter(|run| run.seen.is_err()).count();
    print(&format!("{}: {wrong} of {} run(s) are wrong\n", program.title(), runs.len()))?;
    for run in runs {
        if let Err(why) = &run.seen {
            print(&format!("  seed {}: {}\n", run.seed, why.lines().next().unwrap_or_default()))?;
        }
    }
    Ok(if wrong == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn print(text: &str) -> anyhow::Result<()> {
    std::io::stdout().write_all(text.as_bytes()).context("cannot write to standard output")
}

/// Prints a report. The exit code is a failure if anything is wrong.
fn finish(name: &str, report: &Report) -> anyhow::Result<ExitCode> {
    print(&report.to_string())?;
    for fault in &report.faults {
        eprintln!("{name}: {fault}");
    }
    if let Some(dir) = &report.kept {
        eprintln!("{name}: data and logs are kept in {}", dir.display());
    }
    Ok(if report.faults.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
