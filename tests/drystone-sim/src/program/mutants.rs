//! `mutants`: each mutant has a recorded plan that is clean without it, and in which the checker that it names finds it.
//!
//! A record has the steps and settings, so a change of the generator leaves it valid. A change of the members' timing
//! may not, so a replay also tries the plan with a few other seeds.

use super::{brief, in_parallel, thread_time};
use anyhow::Context;
use clap::ValueEnum as _;
use drystone_sim::faults::{MUTANTS, Mutant};
use drystone_sim::{Finding, Plan, SavedPlan, Scenario, attempt, shrink};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// Seeds with which a recorded plan is tried before it counts as stale.
const OTHER_SEEDS: u64 = 40;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Only the mutants whose names contain this.
    #[arg(long, value_name = "NAME", default_value = "")]
    only: String,
    /// Search for a new plan where the recorded one is missing or stale.
    #[arg(long)]
    record: bool,
    /// Also shrink the plans that are still valid.
    #[arg(long, requires = "record")]
    shrink: bool,
    /// The first seed of a search.
    #[arg(long, value_name = "SEED", default_value_t = 0)]
    from: u64,
    /// Runs after which a search is given up.
    #[arg(long, value_name = "N", default_value_t = 10_000)]
    runs_max: u64,
    /// Processor time for shrinking each new plan.
    #[arg(long, value_name = "S", default_value_t = 20)]
    shrink_seconds: u64,
    /// Where the recorded plans are.
    #[arg(long, value_name = "DIR", default_value = "tests/drystone-sim/mutants")]
    plans: PathBuf,
}

/// True if all mutants are found.
pub(crate) fn run(options: &Options, jobs: usize) -> anyhow::Result<bool> {
    anyhow::ensure!(drystone_probe::ACTIVE, "this build has no mutants; run `cargo xtask sim`");
    let mutants = Vec::from_iter(MUTANTS.iter().filter(|it| it.name.contains(&options.only)));
    anyhow::ensure!(!mutants.is_empty(), "no mutant is called {}", options.only);

    let results = in_parallel(mutants.iter(), jobs, |mutant| {
        let found = replay_or_record(options, mutant);
        match &found {
            Ok(found) => println!("{}: {}: {}", mutant.name, found.judge, found.rule),
            Err(error) => println!("NOT FOUND {}: {error:#}", mutant.name),
        }
        found.is_ok()
    });

    let found = results.iter().filter(|is_found| **is_found).count();
    println!("{found} of {} mutants found", mutants.len());
    Ok(found == mutants.len())
}

fn replay_or_record(options: &Options, mutant: &Mutant) -> anyhow::Result<Finding> {
    let path = options.plans.join(format!("{}.json", mutant.name));
    let text = std::fs::read_to_string(&path).unwrap_or_default();
    let recorded = SavedPlan::from_json(&text).ok().map(|saved| saved.plan);
    let with_seed = |seed| Some(Plan { seed, ..recorded.clone()? });
    let replays = recorded.clone().into_iter().chain((0..OTHER_SEEDS).filter_map(with_seed));

    let scenario = match mutant.checker {
        "replace" => Scenario::Replacements,
        checker => Scenario::from_str(checker, false).unwrap_or(Scenario::Clients),
    };
    let scenario = recorded.as_ref().map_or(scenario, |plan| plan.knobs.scenario);
    let seeds = options.from..options.from + if options.record { options.runs_max } else { 0 };
    let searches = seeds.flat_map(|seed| {
        with_seed(seed + OTHER_SEEDS).into_iter().chain([Plan::draw_for(seed, scenario)])
    });

    let mut others = BTreeSet::new();
    let mut plans = replays.chain(searches);
    let first = plans.find_map(|plan| Some((catch(&plan, mutant, &mut others)?, plan)));
    let (mut found, plan) = first.with_context(|| {
        let checker = mutant.checker;
        format!("`{checker}` found nothing (other checkers: {others:?}). Run `cargo xtask sim mutants --record`")
    })?;
    if let Some(finding) = attempt(plan.clone(), None, false).finding {
        anyhow::bail!("seed {} fails without the mutant too: {}", plan.seed, brief(&finding));
    }
    if !options.record || Some(&plan) == recorded.as_ref() && !options.shrink {
        return Ok(found);
    }

    let seed = plan.seed;
    let seconds = if plan.steps.is_empty() { 0 } else { options.shrink_seconds };
    let end = thread_time() + Duration::from_secs(seconds);
    let small = shrink(plan, usize::MAX, |plan| {
        let caught = if thread_time() < end { catch(plan, mutant, &mut others) } else { None };
        // Smaller settings may be absurd, and fail by themselves.
        let is_valid = caught.is_some() && attempt(plan.clone(), None, false).finding.is_none();
        is_valid && caught.map(|it| found = it).is_some()
    });

    found.text.clear();
    let saved = SavedPlan { seed, found, planted: Some(mutant.name.to_owned()), plan: small.plan };
    std::fs::write(&path, saved.to_json()?)
        .with_context(|| format!("cannot write {}", path.display()))?;
    Ok(saved.found)
}

/// What the mutant's own checker finds. `others` gets the names of the checkers that report anything.
fn catch(plan: &Plan, mutant: &Mutant, others: &mut BTreeSet<&'static str>) -> Option<Finding> {
    let violations = attempt(plan.clone(), Some(mutant.name), false).report?.violations;
    others.extend(violations.iter().map(|it| it.judge));
    violations.iter().find(|it| it.judge == mutant.checker).map(Finding::from)
}
