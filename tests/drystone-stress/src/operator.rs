//! An operator who makes mistakes, on real processes and files (`docs/internals/chaos.md`).
//!
//! # The model
//! A seed gives a plan: a new cluster with its flags, and steps. Steps are right actions, wrong actions
//! and faults of files. After a few of them the operator does what the manual says to get a working
//! cluster again. Meanwhile clients write and read.
//!
//! The verdict comes from outside: from answers, exits, and the files of the data directories. The
//! operator knows whose data the steps have harmed. Any other member is *intact*, and only
//! intact members are relied on. So a refusal is never a failure, unless it hits the intact.
//!
//! # The files
//! `plan` draws steps, and `steps` does them. `cluster` has the members and checks them between steps.
//! `ledger` checks each answer of `clients`. `manual` has the procedures of the manual. `presets` are
//! fixed sequences of the same steps. `machine` and `relocation` have the steps for disk speeds, addresses
//! and directory moves. `availability` runs a plan on etcd too, and compares where each serves.

mod availability;
mod backups;
mod clients;
mod cluster;
mod files;
mod ledger;
mod machine;
mod manual;
mod node;
mod patience;
mod plan;
mod presets;
mod property;
mod relocation;
mod steps;

pub use plan::Plan;
pub use presets::{Preset, torture};

use crate::report::Run;
use crate::tools;
use crate::volume;
use anyhow::Context as _;
use availability::Baseline;
use cluster::{Operator, Setup};
use drystone_cluster::{Program, until_signalled};
use parking_lot::Mutex;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::Instant;

/// Stores have files soon.
const EARLY_SNAPSHOTS: &str = "--snapshot-count=50";
/// Idle members take half of the usual processor time.
const RELAXED_TIMING: [&str; 2] = ["--heartbeat-interval=200", "--election-timeout=2000"];
/// Enough for one snapshot. etcd has no table files to fill.
const ETCD_FIRST_WRITES: u64 = 60;

/// How a run is done.
#[derive(Clone, Debug)]
pub struct Config {
    /// For how long new clusters are begun.
    pub time: Duration,
    /// Seed of the first cluster; each later one has the next.
    pub seed: u64,
    /// How many clusters are begun at most.
    pub runs_max: u64,
    /// How many clusters run side by side.
    pub side_by_side: usize,
    /// Whether more clusters are begun after a failure.
    pub keeps_going: bool,
    /// More flags for every member.
    pub flags: Vec<String>,
    /// The etcd that members change to. Without one, those steps are left out.
    pub etcd: Option<Program>,
    /// The etcd that follows each plan first. The program must serve wherever that does.
    pub baseline: Option<Program>,
}

/// Does the plan of one seed after the other, and reports each when it is over. Blocks its thread,
/// which must be one of a runtime's blocking threads.
///
/// # Errors
/// What it needs and is not there (root, loop devices, programs), a signal, and those of `report`.
pub fn run(
    program: &Program,
    config: &Config,
    report: impl Fn(&Run) -> anyhow::Result<()> + Sync,
) -> anyhow::Result<Vec<Run>> {
    tools::check_for(&[&volume::PROGRAMS[..], &["rsync", "unshare"]].concat())?;
    let dir = tempfile::tempdir().context("cannot make a temporary directory")?;
    machine::compile_injectors(dir.path())?;

    let until = Instant::now() + config.time;
    let begun = AtomicU64::new(0);
    let runs = Mutex::new(Vec::<Run>::new());
    let next_seed = || {
        let has_failed = runs.lock().iter().any(|run| run.seen.is_err());
        let number = begun.fetch_add(1, Ordering::Relaxed);
        let is_over = Instant::now() >= until || number >= config.runs_max;
        let goes_on = !is_over && (config.keeps_going || !has_failed);
        goes_on.then(|| config.seed.wrapping_add(number))
    };
    let one_after_the_other = async || {
        while let Some(seed) = next_seed() {
            let run = follow(program, config, dir.path(), seed).await;
            report(&run)?;
            runs.lock().push(run);
        }
        Ok(())
    };
    // A thread for each cluster: mounting and copying block, and must not use up the time of another.
    let runtime = Handle::current();
    std::thread::scope(|scope| {
        let work = || runtime.block_on(until_signalled(one_after_the_other()));
        let threads: Vec<_> = (0..config.side_by_side).map(|_| scope.spawn(work)).collect();
        threads.into_iter().try_for_each(|thread| thread.join().ok().context("a run panicked")?)
    })?;
    Ok(runs.into_inner())
}

/// Does the plan of a seed on a new cluster.
async fn follow(program: &Program, config: &Config, injectors: &Path, seed: u64) -> Run {
    let begun = Instant::now();
    let plan = Plan::draw(seed);
    let mut setup = Setup {
        options: plan.options,
        has_volumes: true,
        injectors: Some(injectors.to_owned()),
        ..Setup::new(program, plan.members, &[EARLY_SNAPSHOTS.to_owned()])
    };
    // Sync delays are chosen around the default election timeout.
    if !plan.options.has_slow_disks {
        setup.flags.extend(RELAXED_TIMING.map(str::to_owned));
    }

    let mut baseline = None;
    if let Some(etcd) = config.baseline.clone() {
        let options = plan.options.for_etcd();
        let mut setup = Setup { program: etcd, is_baseline: true, options, ..setup.clone() };
        setup.load.first_writes = ETCD_FIRST_WRITES;
        match Baseline::record(setup, seed, &plan.steps).await {
            Ok(recorded) => baseline = Some(recorded),
            Err(run) => return run,
        }
    }

    setup.etcd.clone_from(&config.etcd);
    setup.flags.extend_from_slice(&config.flags);
    let run = Operator::run(setup, seed, async |operator| {
        operator.check_all().await?;
        let size = format!("{} steps on {} member(s)", plan.steps.len(), plan.members);
        match &baseline {
            Some(baseline) => {
                Ok(format!("{size}; {}", operator.compare(&plan.steps, baseline).await?))
            }
            None => operator.steps(&plan.steps).await.map(|()| size),
        }
    })
    .await;
    Run { took: begun.elapsed(), ..run }
}
