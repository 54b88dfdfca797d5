//! `drystone-stress`: runs load and faults on clusters of real server processes, and checks what
//! clients saw.

use anyhow::Context as _;
use clap::{Args, Parser, Subcommand};
use drystone_cluster::{Program, until_signalled};
use drystone_stress::operator::{self, Plan, Preset};
use drystone_stress::upkeep::Sequence;
use drystone_stress::{
    archive, chaos, list, mixed, rejoin, rotation, siege, snapshot, torture, upkeep,
};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// Runs load and faults on clusters of real server processes, and checks what clients saw.
#[derive(Debug, Parser)]
#[command(version)]
struct Cli {
    #[command(subcommand)]
    run: Run,
    /// With `cargo xtask`: build without optimisation, which is quicker to build and slower to run.
    #[arg(long, global = true)]
    debug: bool,
}

#[derive(Debug, Subcommand)]
enum Run {
    /// Kill the leader of a cluster under load again and again, then all members at once. Every
    /// answer and every event is checked.
    Torture(TortureArgs),
    /// Stop a member for many writes, and see it catch up by a snapshot while writes go on.
    Rejoin(RejoinArgs),
    /// Replace every certificate of a cluster, and the authority, under load.
    Rotate(RotateArgs),
    /// Add a member and remove the leader under load; wipe the disks of some members and see them
    /// rejoin automatically.
    Turnover(TurnoverArgs),
    /// Add a second and a third member right after the start of the first, under load.
    Grow(UpkeepArgs),
    /// Replace a member's data directory by an old copy while another member is down.
    OldDisk(UpkeepArgs),
    /// Restart members by SIGTERM while etcd's own Go client writes. Needs Go.
    RollingRestart(RollingArgs),
    /// Upgrade a cluster member by member under load, while one member is quarantined or in the
    /// middle of a repair.
    Upgrade(UpgradeArgs),
    /// Change the members of a cluster between etcd and Drystone under load, and kill them during
    /// conversions and snapshots. Every answer and every event is checked.
    Mixed(MixedArgs),
    /// Kill etcd under load, convert its data directories, and go on with Drystone. The etcd is
    /// $ETCD_BIN, the one that Go builds, Debian's, or the first in PATH.
    Import(UpkeepArgs),
    /// Move data from etcd to Drystone and back by snapshots, with random load on each. The etcd is
    /// found as for `import`; its etcdctl and etcdutl must be beside it.
    RoundTrip(UpkeepArgs),
    /// Save a snapshot of a large store under load, and measure the p99 of puts and the server's
    /// memory.
    Snapshot(SnapshotArgs),
    /// Inject faults into processes, disks and networks under load. Every answer and every event is
    /// checked. Needs root.
    Chaos(ChaosArgs),
    /// Kill members and cut them off while drystone-client writes, watches and locks. Needs root.
    Client(ClientArgs),
    /// Freeze the leader's disk under load: it must lose the leadership within two election
    /// timeouts, and catch up afterwards. Needs root and loop devices.
    FrozenLeader(FrozenArgs),
    /// Archive a busy cluster while leaders are killed, then restore many revisions and compare their
    /// hashes.
    Archive(ArchiveArgs),
    /// List a large store, and measure the server's memory.
    List(ListArgs),
    /// Run denial-of-service tests against a server that this starts, and hold its memory and the
    /// p99 of a normal client to limits.
    Siege(SiegeArgs),
}

/// The server that is tested.
#[derive(Debug, Args)]
struct Server {
    /// The server's binary. Otherwise $DRYSTONE_BIN, or the one cargo built beside this.
    #[arg(long)]
    bin: Option<PathBuf>,
    /// One more flag for every member, as `--server-flag=--name=value`; may be repeated.
    #[arg(long = "server-flag", allow_hyphen_values = true)]
    flags: Vec<String>,
}

impl Server {
    fn program(&self) -> anyhow::Result<Program> {
        Ok(Program::named(self.bin.as_deref())?)
    }
}

#[derive(Debug, Args)]
struct TortureArgs {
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

#[derive(Debug, Args)]
struct RejoinArgs {
    #[command(flatten)]
    server: Server,
    /// Writes while the member is down. Otherwise 200000, or 20000 with --store-mib, whose values
    /// are larger.
    #[arg(long)]
    writes: Option<u64>,
    /// MiB of keys and values in the store before the member is stopped. With this option the
    /// member's memory must stay below 1.3 times its earlier peak while it catches up, and one
    /// snapshot must be enough.
    #[arg(long)]
    store_mib: Option<u64>,
    /// MiB written per second while it catches up.
    #[arg(long, default_value_t = 5, requires = "store_mib")]
    mib_per_second: u32,
    /// How much of each value is random; the rest compresses. The run needs about four times this
    /// share of the store on disk.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u8).range(1..=100))]
    random_percent: u8,
    /// Seconds for which its disk is frozen, again and again while it catches up; 0 for never. Needs
    /// root and loop devices.
    #[arg(long, default_value_t = 0)]
    stall_seconds: u64,
    /// Log entries that members keep for slow followers.
    #[arg(long, default_value_t = 5_000)]
    catchup_entries: u64,
}

#[derive(Debug, Args)]
struct RotateArgs {
    #[command(flatten)]
    server: Server,
    /// How often everything is replaced.
    #[arg(long, default_value_t = rotation::Config::default().rounds)]
    rounds: u64,
    /// Requests of each client between two steps.
    #[arg(long, default_value_t = rotation::Config::default().requests)]
    requests: u64,
}

#[derive(Debug, Args)]
struct TurnoverArgs {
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

#[derive(Debug, Args)]
struct RollingArgs {
    #[command(flatten)]
    upkeep: UpkeepArgs,
    /// Begin with this earlier release, and upgrade member by member. Then no request may fail, and
    /// the cluster must reach the newest feature level.
    #[arg(long, value_name = "PROGRAM", conflicts_with = "etcd")]
    from: Option<PathBuf>,
}

#[derive(Debug, Args)]
struct UpgradeArgs {
    #[command(flatten)]
    server: Server,
    /// The earlier release.
    #[arg(long, value_name = "PROGRAM")]
    from: PathBuf,
    /// How often; twelve runs in a row have every variant.
    #[arg(long, default_value_t = 12)]
    runs: u64,
    /// Seed of the first run; each later run has the next.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

#[derive(Debug, Args)]
struct MixedArgs {
    #[command(flatten)]
    server: Server,
    /// etcd's binary. Otherwise it is found as for `import`.
    #[arg(long)]
    etcd_bin: Option<PathBuf>,
    /// Minutes for which steps are begun.
    #[arg(long, default_value_t = 20)]
    minutes: u64,
    /// Seed of the steps and of the clients' choices; random if not given.
    #[arg(long)]
    seed: Option<u64>,
    /// MiB of values in the store. With more, conversions and snapshots last longer.
    #[arg(long, default_value_t = mixed::Config::default().store_mib)]
    store_mib: u64,
}

#[derive(Debug, Args)]
struct ArchiveArgs {
    #[command(flatten)]
    server: Server,
    /// For how many seconds the cluster is busy.
    #[arg(long, default_value_t = archive::Config::default().busy.as_secs())]
    seconds: u64,
    /// How often the leader is killed meanwhile.
    #[arg(long, default_value_t = archive::Config::default().kills)]
    kills: u32,
    /// How many revisions are restored.
    #[arg(long, default_value_t = archive::Config::default().restores)]
    restores: usize,
    /// The archive, such as s3://bucket/prefix. Otherwise a temporary directory.
    #[arg(long)]
    url: Option<String>,
    /// Seed of all choices.
    #[arg(long, default_value_t = archive::Config::default().seed)]
    seed: u64,
}

#[derive(Debug, Args)]
struct SnapshotArgs {
    #[command(flatten)]
    server: Server,
    /// MiB of values in the store.
    #[arg(long, default_value_t = 4096)]
    store_mib: u64,
    /// Puts per second.
    #[arg(long, default_value_t = 1000)]
    puts_per_second: u32,
    /// Seconds for which puts are measured before the snapshot.
    #[arg(long, default_value_t = 20)]
    calm_seconds: u64,
    /// Where the snapshot is saved. Otherwise on the server's disk.
    #[arg(long)]
    dir: Option<PathBuf>,
}

#[derive(Debug, Args)]
struct ListArgs {
    #[command(flatten)]
    server: Server,
    /// Keys of the store.
    #[arg(long, default_value_t = 1_000_000)]
    keys: u64,
    /// Bytes of each value.
    #[arg(long, default_value_t = 1024)]
    value_bytes: usize,
    /// By how many MiB a list may raise the server's memory.
    #[arg(long, default_value_t = 32)]
    rise_mib_max: u64,
}

#[derive(Debug, Subcommand)]
enum ChaosMode {
    /// Do right and wrong things to one new cluster after the other, and damage files. No answer may
    /// be wrong, and members must not make matters worse. Needs root.
    Operator(OperatorArgs),
}

#[derive(Debug, Args)]
struct OperatorArgs {
    #[command(flatten)]
    server: Server,
    /// Minutes for which new clusters are begun. One takes one to three minutes.
    #[arg(long, default_value_t = 20)]
    minutes: u64,
    /// Seed of the first cluster; each later one has the next. Random if not given.
    #[arg(long)]
    seed: Option<u64>,
    /// Begin no more clusters than this.
    #[arg(long)]
    runs: Option<u64>,
    /// Clusters that run side by side.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=16))]
    clusters: u8,
    /// Go on with a new cluster after a failure, and list all failures at the end.
    #[arg(long)]
    keep_going: bool,
    /// Run each seed on etcd first, and fail wherever etcd serves and Drystone does not. The etcd is
    /// found as for `import`; its etcdctl and etcdutl must be beside it.
    #[arg(long)]
    compare_etcd: bool,
    /// Print the steps of the seeds, and start nothing.
    #[arg(long, requires = "runs")]
    dry_run: bool,
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
struct ChaosArgs {
    #[command(subcommand)]
    mode: Option<ChaosMode>,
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

#[derive(Debug, Args)]
struct ClientArgs {
    #[command(flatten)]
    server: Server,
    /// Rounds of nine faults, 90 seconds each.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..))]
    rounds: u8,
}

#[derive(Debug, Args)]
struct FrozenArgs {
    #[command(flatten)]
    server: Server,
    /// Seconds for which the disk is frozen.
    #[arg(long, default_value_t = 12)]
    seconds: u64,
}

#[derive(Debug, Args)]
struct SiegeArgs {
    #[command(flatten)]
    server: Server,
    /// Requests per second of the normal client.
    #[arg(long, default_value_t = 200)]
    rate: u32,
    /// Seconds of each period, with and without the flood.
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// Periods of each test.
    #[arg(long, default_value_t = 2)]
    rounds: u32,
    /// Run only tests whose names contain this.
    #[arg(long, default_value = "")]
    only: String,
}

#[tokio::main]
async fn main() -> anyhow::Result<ExitCode> {
    let run = Cli::parse().run;
    let running = async {
        match &run {
            Run::Torture(args) => torture(args).await,
            Run::Rejoin(args) => rejoin(args).await,
            Run::Rotate(args) => rotate(args).await,
            Run::Turnover(args) => turnover(args).await,
            Run::Grow(args) => repeat(args, Preset::Grow).await,
            Run::OldDisk(args) => repeat(args, Preset::OldDisk).await,
            Run::RollingRestart(args) => {
                upkeep(&args.upkeep, Sequence::RollingRestart, args.from.as_deref()).await
            }
            Run::Upgrade(args) => upgrade(args).await,
            Run::Mixed(args) => mixed(args).await,
            Run::Import(args) => upkeep(args, Sequence::Import, None).await,
            Run::RoundTrip(args) => upkeep(args, Sequence::RoundTrip, None).await,
            Run::Snapshot(args) => snapshot(args).await,
            Run::Chaos(ChaosArgs { mode: Some(ChaosMode::Operator(args)), .. }) => {
                operator(args).await
            }
            Run::Chaos(args) => chaos(args).await,
            Run::Client(args) => client(args).await,
            Run::FrozenLeader(args) => frozen_leader(args).await,
            Run::Archive(args) => archive(args).await,
            Run::List(args) => list(args).await,
            Run::Siege(args) => siege(args).await,
        }
    };
    match run {
        // They run on threads of their own, which handle signals.
        Run::Chaos(_) | Run::Client(_) => running.await,
        _ => until_signalled(running).await,
    }
}

async fn torture(args: &TortureArgs) -> anyhow::Result<ExitCode> {
    let config = torture::Config {
        leader_kills: args.kills,
        all_kills: args.all_kills,
        time_max: Duration::from_secs(args.minutes_max.saturating_mul(60)),
        writes_per_second: args.writes_per_second,
        reads_per_second: args.reads_per_second,
        keys: args.keys,
        seed: args.seed,
        flags: args.server.flags.clone(),
        ..torture::Config::default()
    };
    let outcome = torture::run(&args.server.program()?, &config).await?;
    print(&outcome.figures.to_string())?;
    Ok(finish("torture", &outcome.faults, outcome.kept.as_deref()))
}

async fn rejoin(args: &RejoinArgs) -> anyhow::Result<ExitCode> {
    let usual = match args.store_mib {
        Some(mib) => rejoin::Config::of_store(mib, args.mib_per_second),
        None => rejoin::Config::default(),
    };
    let config = rejoin::Config {
        writes: args.writes.unwrap_or(usual.writes),
        catchup_entries: args.catchup_entries,
        random_percent: args.random_percent,
        stall: Duration::from_secs(args.stall_seconds),
        flags: args.server.flags.clone(),
        ..usual
    };
    let outcome = rejoin::run(&args.server.program()?, &config).await?;
    print(&outcome.to_string())?;
    Ok(finish("rejoin", &outcome.faults(), outcome.kept()))
}

async fn rotate(args: &RotateArgs) -> anyhow::Result<ExitCode> {
    let config = rotation::Config {
        rounds: args.rounds,
        requests: args.requests,
        flags: args.server.flags.clone(),
    };
    let outcome = rotation::run(&args.server.program()?, &config).await?;
    print(&outcome.to_string())?;
    Ok(ExitCode::SUCCESS)
}

async fn turnover(args: &TurnoverArgs) -> anyhow::Result<ExitCode> {
    let turnover = Preset::Turnover { writes: 2_000, wipes: args.wipes, crashes: args.crashes };
    preset(&turnover, &args.server.program()?, &args.server.flags, args.seed, 1).await
}

async fn frozen_leader(args: &FrozenArgs) -> anyhow::Result<ExitCode> {
    let frozen = Preset::FrozenLeader(Duration::from_secs(args.seconds));
    preset(&frozen, &args.server.program()?, &args.server.flags, 1, 1).await
}

async fn upgrade(args: &UpgradeArgs) -> anyhow::Result<ExitCode> {
    let upgrade = Preset::Upgrade(args.server.program()?);
    let from = Program::named(Some(&args.from))?;
    preset(&upgrade, &from, &args.server.flags, args.seed, args.runs).await
}

async fn repeat(args: &UpkeepArgs, what: Preset) -> anyhow::Result<ExitCode> {
    let program = if args.etcd { Program::etcd()? } else { args.server.program()? };
    preset(&what, &program, &args.server.flags, or_random(args.seed), args.runs).await
}

async fn preset(
    preset: &Preset,
    program: &Program,
    flags: &[String],
    first_seed: u64,
    count: u64,
) -> anyhow::Result<ExitCode> {
    let mut runs = Vec::new();
    for number in 0..count {
        let run = preset.run(program, flags, first_seed.wrapping_add(number)).await;
        print(&format!("{}, {run}\n", program.title()))?;
        runs.push(run);
    }
    summarise(program, &runs)
}

async fn operator(args: &OperatorArgs) -> anyhow::Result<ExitCode> {
    let seed = or_random(args.seed);
    if args.dry_run {
        for seed in (0..args.runs.unwrap_or(0)).map(|number| seed.wrapping_add(number)) {
            print(&format!("seed {seed}: {}", Plan::draw(seed)))?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    let etcd =
        Program::etcd().inspect_err(|error| eprintln!("operator: steps are left out: {error}"));
    let config = operator::Config {
        time: Duration::from_secs(args.minutes.saturating_mul(60)),
        seed,
        runs_max: args.runs.unwrap_or(u64::MAX),
        side_by_side: args.clusters.into(),
        keeps_going: args.keep_going,
        baseline: args.compare_etcd.then(Program::etcd).transpose()?,
        flags: args.server.flags.clone(),
        etcd: etcd.ok(),
    };
    let program = args.server.program()?;
    eprintln!("operator: {} from seed {seed} on", program.title());
    let run = tokio::task::spawn_blocking(move || {
        let runs = operator::run(&program, &config, |run| print(&format!("{run}\n")))?;
        if runs.iter().any(|run| run.seen.is_err()) {
            eprintln!("operator: the same steps come with --runs 1 and that --seed");
        }
        summarise(&program, &runs)
    });
    run.await.context("the run died")?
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

fn or_random(seed: Option<u64>) -> u64 {
    seed.unwrap_or_else(|| rand::random_range(1..1_000_000))
}

async fn mixed(args: &MixedArgs) -> anyhow::Result<ExitCode> {
    let etcd = args.etcd_bin.as_ref().map_or_else(Program::etcd, |bin| Program::at("etcd", bin))?;
    let mut config = mixed::Config::default();
    config.time = Duration::from_secs(args.minutes.saturating_mul(60));
    config.seed = or_random(args.seed);
    config.store_mib = args.store_mib;
    config.flags.clone_from(&args.server.flags);
    let outcome = mixed::run(&args.server.program()?, &etcd, &config).await?;
    print(&outcome.to_string())?;
    Ok(finish("mixed", &outcome.faults, outcome.kept.as_deref()))
}

async fn upkeep(
    args: &UpkeepArgs,
    sequence: Sequence,
    from: Option<&Path>,
) -> anyhow::Result<ExitCode> {
    let from_etcd = matches!(sequence, Sequence::Import | Sequence::RoundTrip);
    let program = if args.etcd || from_etcd {
        Program::etcd()?
    } else {
        Program::named(from.or(args.server.bin.as_deref()))?
    };
    let config = upkeep::Config {
        sequence,
        runs: args.runs,
        seed: or_random(args.seed),
        flags: args.server.flags.clone(),
        successor: (from_etcd || from.is_some()).then(|| args.server.program()).transpose()?,
    };
    let title = program.title();
    let runs = upkeep::run(&program, &config, |run| print(&format!("{title}, {run}\n"))).await?;
    summarise(&program, &runs)
}

async fn archive(args: &ArchiveArgs) -> anyhow::Result<ExitCode> {
    let config = archive::Config {
        busy: Duration::from_secs(args.seconds),
        kills: args.kills,
        restores: args.restores,
        url: args.url.clone(),
        seed: args.seed,
        flags: args.server.flags.clone(),
    };
    let progress = |line: &str| eprintln!("archive: {line}");
    let outcome = archive::run(&args.server.program()?, &config, progress).await?;
    print(&outcome.to_string())?;
    Ok(finish("archive", &outcome.faults, None))
}

async fn snapshot(args: &SnapshotArgs) -> anyhow::Result<ExitCode> {
    let config = snapshot::Config {
        store_mib: args.store_mib,
        puts_per_second: args.puts_per_second,
        calm: Duration::from_secs(args.calm_seconds),
        dir: args.dir.clone(),
        flags: args.server.flags.clone(),
    };
    let outcome = snapshot::run(&args.server.program()?, &config).await?;
    print(&outcome.to_string())?;
    Ok(finish("snapshot", &outcome.faults(), None))
}

async fn list(args: &ListArgs) -> anyhow::Result<ExitCode> {
    let config = list::Config {
        keys: args.keys,
        value_bytes: args.value_bytes,
        rise_bytes_max: args.rise_mib_max << 20,
        flags: args.server.flags.clone(),
        ..list::Config::default()
    };
    let outcome = list::run(&args.server.program()?, &config).await?;
    print(&outcome.to_string())?;
    Ok(finish("list", &outcome.faults(), None))
}

async fn client(args: &ClientArgs) -> anyhow::Result<ExitCode> {
    let program = args.server.program()?;
    let flags = args.server.flags.clone();
    let rounds = args.rounds.into();
    let run = tokio::task::spawn_blocking(move || chaos::run_client(&program, &flags, rounds));
    print(&format!("{:#?}\n", run.await.context("the run died")??))?;
    Ok(ExitCode::SUCCESS)
}

async fn chaos(args: &ChaosArgs) -> anyhow::Result<ExitCode> {
    let config = chaos::Config {
        time: Duration::from_secs(args.minutes.saturating_mul(60)),
        members: usize::from(args.members),
        seed: or_random(args.seed),
        writes_per_second: args.writes_per_second,
        reads_per_second: args.reads_per_second,
        flags: args.server.flags.clone(),
    };
    let program = args.server.program()?;
    let seed = config.seed;
    let run = tokio::task::spawn_blocking(move || chaos::run(&program, &config));
    let outcome = run.await.context("the run died")??;
    print(&outcome.figures.to_string())?;
    for kind in outcome.figures.missing() {
        eprintln!("chaos: the run was too short for: {kind}");
    }
    if !outcome.faults.is_empty() {
        eprintln!("chaos: the same faults come with --seed {seed}");
    }
    Ok(finish("chaos", &outcome.faults, outcome.kept.as_deref()))
}

async fn siege(args: &SiegeArgs) -> anyhow::Result<ExitCode> {
    let config = siege::Config {
        rate: args.rate,
        watched: Duration::from_secs(args.seconds),
        rounds: args.rounds,
        only: args.only.clone(),
        flags: args.server.flags.clone(),
        ..siege::Config::default()
    };
    let outcome = siege::run(&args.server.program()?, &config).await?;
    print(&outcome.to_string())?;
    Ok(finish("siege", &outcome.faults(), None))
}

fn print(text: &str) -> anyhow::Result<()> {
    std::io::stdout().write_all(text.as_bytes()).context("cannot write to standard output")
}

/// Prints what is wrong and where data is kept. The exit code is a failure if anything is wrong.
fn finish(name: &str, faults: &[String], kept: Option<&Path>) -> ExitCode {
    for fault in faults {
        eprintln!("{name}: {fault}");
    }
    if let Some(dir) = kept {
        eprintln!("{name}: data and logs are kept in {}", dir.display());
    }
    if faults.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
