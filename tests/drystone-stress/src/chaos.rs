//! Processes, disks and networks fail under load, several of them at the same time.
//!
//! # The model
//! Every member is a real process in a network namespace of its own, with its data on a file system
//! of its own. Clients are in another namespace and reach members over a bridge. A [`Schedule`] from
//! a seed has the faults and their times. After each round all faults are undone, and the cluster
//! must serve again within a limit. All answers and events are recorded, and checked at the end by the
//! log that the members wrote.
//!
//! # What it touches
//! Namespaces, mounts and processes of its own. All of them are removed when it ends, unless it is
//! killed. The namespace that it is started in gets no link and no address.

mod client;
mod environment;
mod figures;
pub(crate) mod finish;
mod injector;
mod network;
mod rules;
mod schedule;
mod trace;

pub use client::run_client;
pub use figures::Figures;
pub use schedule::{Fault, FaultTarget, Kind, Round, Schedule};

use crate::load::{self, RecordedWorkload};
use crate::recorder::Recorder;
use crate::state::RunState;
use crate::{report, tools};
use anyhow::Context as _;
use drystone_cluster::{Launch, Member, Program, until_signalled};
use environment::{Environment, Sandbox};
use finish::RunArtifacts;
use indicatif::{ProgressBar, ProgressStyle};
use injector::FaultInjector;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::Instant;

/// Rounds begin no later than this before the end of a run: one takes about this long.
const ROUND_USUAL: Duration = Duration::from_secs(10);
/// Threads of the clients' runtime.
const CLIENT_THREADS: usize = 2;
/// Clients that write, and keys that are written.
const WRITERS: u16 = 8;
const KEYS: u16 = 64;
/// Pause of the watches that begin again and again.
const WATCH_PAUSE: Duration = Duration::from_secs(3);
/// Flags of every member: a flush of the store every few seconds, so that disk faults meet it, and a
/// log that keeps all entries for the checkers.
const FLAGS: [&str; 4] = ["--snapshot-count", "500", "--snapshot-catchup-entries", "1000000000"];

/// How a run is done.
#[derive(Clone, Debug)]
pub struct Config {
    /// For how long faults are injected.
    pub time: Duration,
    /// Members of the cluster, three or more.
    pub members: usize,
    /// Seed of the faults and of all that clients choose.
    pub seed: u64,
    /// Writes per second, over all clients.
    pub writes_per_second: u32,
    /// Reads per second, over all clients.
    pub reads_per_second: u32,
    /// More flags for every member.
    pub flags: Vec<String>,
}

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// What was counted and measured.
    pub figures: Figures,
    /// What was wrong; empty if nothing was.
    pub faults: Vec<String>,
    /// Logs, file systems and the history, kept if anything was wrong.
    pub kept: Option<PathBuf>,
}

/// Runs it, with its progress on standard error. Blocks its thread; must not be called on a
/// runtime's own.
///
/// # Errors
/// What kept it from being done; what it found is in the [`Outcome`].
pub fn run(program: &Program, config: &Config) -> anyhow::Result<Outcome> {
    in_sandbox(config.members, async |sandbox, dir| run_inside(program, config, sandbox, dir).await)
}

/// Makes a sandbox for so many members, and runs `clients` in it.
fn in_sandbox<T: Send>(
    members: usize,
    clients: impl AsyncFnOnce(Sandbox, TempDir) -> anyhow::Result<T> + Send,
) -> anyhow::Result<T> {
    tools::check()?;
    let dir = tempfile::Builder::new().prefix("drystone-chaos-").tempdir();
    let dir = dir.context("cannot make a temporary directory")?;
    let prefix = format!("drystone-chaos-{}", std::process::id());
    let sandbox = Sandbox::create(&prefix, members, dir.path())?;
    let namespace = sandbox.network.clients();
    // The threads of the clients live in the clients' namespace, this thread among them.
    let inside = move || {
        namespace.enter()?;
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(CLIENT_THREADS)
            .enable_all()
            .build()
            .context("cannot make a runtime")?;
        runtime.block_on(until_signalled(clients(sandbox, dir)))
    };
    std::thread::scope(|scope| scope.spawn(inside).join())
        .map_err(|_| anyhow::anyhow!("the run panicked"))?
}

async fn run_inside(
    program: &Program,
    config: &Config,
    sandbox: Sandbox,
    dir: TempDir,
) -> anyhow::Result<Outcome> {
    let mut flags: Vec<String> = FLAGS.map(str::to_owned).to_vec();
    flags.extend_from_slice(&config.flags);
    let launch = Launch { flags, ..Launch::of(config.members) };
    let mut environment = Environment::start(sandbox, program, &launch, dir.path()).await?;
    eprintln!("chaos: {} with seed {}", program.title(), config.seed);
    let state = Arc::new(RunState::new(environment.cluster.endpoints()));
    let ids = environment.cluster.members().iter().map(Member::id).collect();
    let recorder = Arc::new(Recorder::new(state.clone(), ids));
    let load = RecordedWorkload::start(
        &recorder,
        &load::Config {
            seed: config.seed,
            writers: WRITERS,
            writes_per_second: config.writes_per_second,
            reads_per_second: config.reads_per_second,
            keys: KEYS,
            leases_and_compactions: true,
            sort_ties: true,
            watch_pause: WATCH_PAUSE,
        },
    );
    let mut figures = Figures { program: program.title(), seed: config.seed, ..Figures::default() };

    let injected = inject(&mut environment, &state, &mut figures, config).await;
    eprintln!("chaos: the load ends, leases expire, watches catch up");
    let healthy = injected.is_ok();
    let collected = finish::collect(&mut environment, &recorder, load, healthy, &mut figures).await;
    figures.took = state.epoch.elapsed();
    drop(environment);
    let RunArtifacts { mut history, mut faults } = match collected {
        Ok(artifacts) => artifacts,
        Err(error) => {
            let kept = dir.keep();
            return Err(error.context(format!("data and logs are kept in {}", kept.display())));
        }
    };
    if let Err(why) = injected {
        faults.push(format!("{why:#}"));
    }
    figures.count(&history, &recorder);
    eprintln!("chaos: checking {} calls", history.operations.len());
    let begun = Instant::now();
    let checking = tokio::task::spawn_blocking(move || {
        let verdict = finish::check(&mut history);
        (history, verdict)
    });
    let (history, verdict) = checking.await.context("the checkers panicked")?;
    figures.checked = begun.elapsed();
    faults.extend(report::violations(&verdict));
    let kept = if faults.is_empty() { None } else { Some(dir.keep()) };
    if let Some(dir) = &kept {
        report::write(dir, &history, &faults)?;
    }
    Ok(Outcome { figures, faults, kept })
}

/// Injects faults until the time is over.
async fn inject(
    environment: &mut Environment,
    state: &Arc<RunState>,
    figures: &mut Figures,
    config: &Config,
) -> anyhow::Result<()> {
    let seconds = config.time.as_secs();
    let style = ProgressStyle::with_template("{wide_bar} {pos}/{len} s, {msg}")
        .context("the progress bar's template is wrong")?;
    let bar = ProgressBar::new(seconds).with_style(style);
    let begun = Instant::now();
    let mut injector = FaultInjector::new(environment, state, figures, &bar);
    for round in Schedule::new(config.seed) {
        let elapsed = begun.elapsed();
        if elapsed + ROUND_USUAL > config.time {
            break;
        }
        bar.set_position(elapsed.as_secs());
        let injected: u64 = injector.figures.faults.values().sum();
        bar.set_message(format!("{injected} faults, {} writes", state.acknowledged()));
        injector.round(&round).await?;
    }
    bar.finish_and_clear();
    Ok(())
}
