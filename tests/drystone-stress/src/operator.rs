//! An operator who makes mistakes, on real processes and files (`docs/internals/chaos.md`).
//!
//! # The model
//! A seed gives a plan: a new cluster with its flags, and steps. Steps are right actions, wrong actions
//! and faults of files. After a few of them the operator does what the manual says to get a working
//! cluster again. Meanwhile clients write, read, watch, lock and save snapshots.
//!
//! The verdict comes from outside: from answers, exits, and the files of the data directories. The
//! operator knows whose data the steps have harmed. Any other member is *intact*, and only
//! intact members are relied on. So a refusal is never a failure, unless it hits the intact.
//!
//! # The files
//! `plan` draws steps, and `steps` does them. `cluster` has the members and checks them between steps.
//! `clients` show each response to the judge. `manual` has etcd's procedures. `presets` are
//! fixed sequences of the same steps. `machine` and `relocation` have the steps for disk speeds, addresses
//! and directory moves. `availability` runs a plan on etcd too, and compares where each serves.
//! `tasks` uses Drystone's operator commands, such as `cluster restore` and `member replace`. `faults` injects faults
//! of processes, disks and the `network`, also during those commands, whose flags come from the `catalog`.
//! `gray` times requests under such faults.

mod availability;
mod backups;
mod catalog;
mod clients;
mod cluster;
mod faults;
mod files;
mod gray;
mod machine;
mod manual;
mod network;
mod node;
mod patience;
mod plan;
mod presets;
mod property;
mod relocation;
mod runs;
mod security;
mod steps;
mod tasks;

pub use plan::{Plan, Selection};
pub use presets::{Preset, archive, chaos, mixed, rejoin, rotation, siege, torture};

use crate::options::{Server, or_random};
use crate::report::Run;
use crate::{tools, volume};
use anyhow::Context as _;
use availability::Baseline;
use catalog::{Catalog, Coverage};
use cluster::{Operator, Setup, VOLUME_BYTES};
use drystone_cluster::Program;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Stores have files soon.
const EARLY_SNAPSHOTS: &str = "--snapshot-count=50";
/// Idle members take half of the usual processor time.
const RELAXED_TIMING: [&str; 2] = ["--heartbeat-interval=200", "--election-timeout=2000"];
/// 112 MiB, for 80 MiB of similar values.
const TIGHT_QUOTA: &str = "--quota-backend-bytes=117440512";
/// Enough for one snapshot. etcd has no table files to fill.
const ETCD_FIRST_WRITES: u64 = 60;

/// The options of the subcommand.
#[derive(Clone, Debug, clap::Parser)]
pub struct Config {
    /// The server that is tested.
    #[command(flatten)]
    pub server: Server,
    /// Minutes for which new clusters are begun. One takes a few minutes.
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
    /// Which steps to run. For a server without the operator commands, `all` means `faults`.
    #[arg(long, value_enum, default_value = "all")]
    pub steps: Selection,
    /// Print the steps of the seeds, and start nothing.
    #[arg(long, requires = "runs")]
    pub dry_run: bool,
}

impl Config {
    /// The seed of each cluster. Without `--seed`, each call starts at a new random one.
    pub fn seeds(&self) -> impl Iterator<Item = u64> + use<> {
        let first = or_random(self.seed);
        (0..self.runs.unwrap_or(u64::MAX)).map(move |number| first.wrapping_add(number))
    }
}

/// Does the plan of one seed after the other, and reports each when it is over. Blocks its thread.
///
/// # Errors
/// What it needs and is not there (root, loop devices, programs), a signal, and those of `report`.
pub fn run(
    program: &Program,
    config: &Config,
    report: impl Fn(&Run) -> anyhow::Result<()> + Sync,
) -> anyhow::Result<Vec<Run>> {
    tools::check()?;
    let injectors = machine::compile_injectors()?;

    let has_commands = tasks::are_supported_by(program)?;
    let selection = if has_commands || config.steps == Selection::Gray {
        config.steps
    } else {
        only_faults(program, config.steps)?
    };
    let etcd = match Program::etcd() {
        Err(error) if config.compare_etcd => return Err(error.into()),
        etcd => etcd.inspect_err(|error| eprintln!("operator: steps are left out: {error}")).ok(),
    };
    let catalog = if has_commands { Catalog::read(program)? } else { Catalog::default() };
    let common = Setup {
        etcd,
        coverage: Arc::new(Coverage::new(catalog)),
        volume_bytes: Some(VOLUME_BYTES),
        injectors: Some(injectors.path().to_owned()),
        ..Setup::new(program, 0, &[EARLY_SNAPSHOTS.to_owned()])
    };

    let seeds = Mutex::new(config.seeds().peekable());
    eprintln!("operator: {} from seed {} on", program.title(), seeds.lock().peek().unwrap_or(&0));
    let until = Instant::now() + Duration::from_secs(config.minutes.saturating_mul(60));
    let runs = Mutex::new(Vec::<Run>::new());
    let next_seed = || {
        let has_failed = runs.lock().iter().any(|run| run.seen.is_err());
        let goes_on = Instant::now() < until && (config.keep_going || !has_failed);
        if goes_on { seeds.lock().next() } else { None }
    };
    let one_after_the_other = || {
        while let Some(seed) = next_seed() {
            let mut plan = Plan::select(seed, selection);
            if !has_commands {
                plan.options = plan.options.without_commands();
            }
            let run = network::inside(plan.members, async |network| {
                let common = Setup { network: Some(network), ..common.clone() };
                Ok(Box::pin(follow(&common, config, seed, plan)).await)
            })?;
            report(&run)?;
            runs.lock().push(run);
        }
        anyhow::Ok(())
    };
    // A thread for each cluster: mounting and copying block, and must not use up the time of another.
    std::thread::scope(|scope| {
        let threads: Vec<_> =
            (0..config.clusters).map(|_| scope.spawn(one_after_the_other)).collect();
        threads.into_iter().try_for_each(|thread| thread.join().ok().context("a run panicked")?)
    })?;

    if matches!(selection, Selection::All | Selection::Commands) {
        eprint!("operator: {}", common.coverage);
    }
    Ok(runs.into_inner())
}

fn only_faults(program: &Program, wanted: Selection) -> anyhow::Result<Selection> {
    let reason = format!("{} has no operator commands", program.path().display());
    anyhow::ensure!(
        matches!(wanted, Selection::All | Selection::Faults),
        "{reason}: use --steps faults"
    );
    eprintln!("operator: steps are left out: {reason}");
    Ok(Selection::Faults)
}

/// Does the plan of a seed on a new cluster.
async fn follow(common: &Setup, config: &Config, seed: u64, plan: Plan) -> Run {
    let begun = Instant::now();
    let mut setup = Setup { members: plan.members, options: plan.options, ..common.clone() };
    // etcd stores whole values, so it would have a different amount of room.
    setup.options.has_similar_values &= !config.compare_etcd;
    if setup.options.has_similar_values {
        setup.volume_bytes = Some(volume::BYTES);
        setup.flags.extend(setup.options.has_tight_quota.then(|| TIGHT_QUOTA.to_owned()));
    }
    // Sync delays are chosen around the default election timeout.
    if !plan.options.has_slow_disks {
        setup.flags.extend(RELAXED_TIMING.map(str::to_owned));
    }

    let mut baseline = None;
    if config.compare_etcd
        && let Some(program) = setup.etcd.clone()
    {
        let options = plan.options.for_etcd();
        let mut setup =
            Setup { program, etcd: None, is_baseline: true, options, ..setup.clone() }.with_load();
        setup.load.first_writes = ETCD_FIRST_WRITES;
        match Baseline::record(setup, seed, &plan.steps).await {
            Ok(recorded) => baseline = Some(recorded),
            Err(run) => return run,
        }
    }

    setup.flags.extend_from_slice(&config.server.flags);
    let mut setup = setup.with_load();
    // The backup job never pauses on a member that is cut off, which would starve the timed clients.
    setup.load.saves_snapshots &= config.steps != Selection::Gray;
    let run = Operator::run(setup, seed, async |operator| {
        operator.prepare().await?;
        let mut seen = vec![format!("{} steps on {} member(s)", plan.steps.len(), plan.members)];
        match &baseline {
            Some(baseline) => seen.push(operator.compare(&plan.steps, baseline).await?),
            None => operator.steps(&plan.steps).await?,
        }

        let counts = operator.clients.state().counts.clone();
        seen.push(Vec::from_iter(counts.iter().map(|(what, n)| format!("{n} {what}"))).join(", "));
        Ok(seen.join("; "))
    })
    .await;
    Run { took: begun.elapsed(), ..run }
}
