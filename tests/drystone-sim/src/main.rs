//! The simulator's command: runs of seeds and of saved plans, campaigns, and mutants.

mod program;

use anyhow::Context;
use clap::{Args, Parser, Subcommand};
use program::campaign::{self, Campaign};
use program::{mutants, one, repeat};
use std::path::PathBuf;
use std::process::ExitCode;

/// With the system's allocator, a run spends a sixth of its time allocating.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Runs whole clusters in simulation, each from one seed, and checks everything they do.
#[derive(Parser)]
#[command(
    name = "cargo xtask sim",
    bin_name = "cargo xtask sim",
    args_conflicts_with_subcommands = true
)]
struct Arguments {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    what: What,
    #[command(flatten)]
    show: one::Show,
    /// Activate a mutant in the run, by its name in `src/faults.rs`.
    #[arg(long, alias = "plant", value_name = "NAME")]
    mutant: Option<String>,
    /// Shrink the failing plan, and save it as a file.
    #[arg(long)]
    shrink: bool,
    #[command(flatten)]
    campaign: Campaign,
    /// Threads; as many as there are cores if not given.
    #[arg(long, global = true)]
    jobs: Option<usize>,
    /// Where failing plans are saved.
    #[arg(long, value_name = "DIR", global = true, default_value = "tests/drystone-sim/regress")]
    keep: PathBuf,
    /// With `cargo xtask`: use a fully optimized build instead of the test build. For long campaigns.
    #[arg(long, global = true)]
    release: bool,
}

#[derive(Args)]
#[group(multiple = false)]
struct What {
    /// Run one seed.
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Run a saved plan.
    #[arg(long, value_name = "FILE")]
    plan: Option<PathBuf>,
    /// A campaign of so many seeds.
    #[arg(long, value_name = "N")]
    runs: Option<u64>,
    /// Run so many seeds here and in a second process, and compare what happened.
    #[arg(long, value_name = "K")]
    repeat: Option<u64>,
}

#[derive(Subcommand)]
enum Verb {
    /// Replay the recorded plan of each mutant, and require that its checker finds it.
    Mutants(mutants::Options),
}

fn main() -> anyhow::Result<ExitCode> {
    let arguments = Arguments::parse();
    drystone_sim::capture_panics();
    let jobs = match arguments.jobs {
        Some(jobs) => jobs.max(1),
        None => std::thread::available_parallelism().map_or(1, usize::from),
    };

    let Arguments { verb, what, show, campaign, keep, .. } = arguments;
    let mutant = arguments.mutant.as_deref().map(program::mutant).transpose()?;
    let run_one = |subject| one::run(&subject, show, arguments.shrink.then_some(&*keep));
    let is_clean = match (verb, what) {
        (Some(Verb::Mutants(options)), _) => mutants::run(&options, jobs)?,
        (None, What { repeat: Some(count), .. }) => repeat::run(campaign.from, count, jobs)?,
        (None, What { seed: Some(seed), .. }) => run_one(one::Subject::seed(seed, mutant))?,
        (None, What { plan: Some(path), .. }) => run_one(one::Subject::file(&path)?)?,
        (None, What { runs, .. }) => {
            let runs = runs.or(campaign.minutes.map(|_| u64::MAX - campaign.from));
            let runs =
                runs.context("give --seed, --plan, --runs, --minutes, --repeat or mutants")?;
            campaign::run(&campaign, runs, jobs, &keep)?
        }
    };
    Ok(if is_clean { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
