//! `--runs` and `--minutes`: many seeds.

use super::{bar, brief, in_parallel, processor_time, shrink_and_keep};
use anyhow::Context as _;
use drystone_sim::marks::{self, OUT_OF_REACH};
use drystone_sim::{Counts, Plan, Scenario, Tally, attempt};
use indicatif::ProgressBar;
use std::path::Path;
use std::time::{Duration, Instant};

/// Of so many runs one is made twice and compared with itself.
const TWICE_EVERY: u64 = 100;
/// Runs from which on every mark must have been passed. The nightly workflow makes more.
const RUNS_FOR_ALL_MARKS: u64 = 20_000;
/// Failing seeds that are listed for each checker and rule.
const SEEDS_LISTED_MAX: usize = 20;
/// Checkers and rules for which a plan is shrunk and saved.
const KEPT_MAX: usize = 8;

#[derive(Debug, clap::Args)]
pub(crate) struct Campaign {
    /// The first seed of a campaign.
    #[arg(long, value_name = "SEED", default_value_t = 0)]
    pub(crate) from: u64,
    /// Run only the seeds of this scenario in a campaign.
    #[arg(long)]
    scenario: Option<Scenario>,
    /// End a campaign after so many minutes.
    #[arg(long)]
    pub(crate) minutes: Option<u64>,
}

/// Runs it and prints what came of it; true if nothing is wrong.
pub(crate) fn run(
    campaign: &Campaign,
    runs: u64,
    jobs: usize,
    keep: &Path,
) -> anyhow::Result<bool> {
    let marks = marks::in_sources(Path::new(""), "mark")
        .context("cannot read the marks from the sources; run this at the repository's root")?;
    let marks = Vec::from_iter(marks.into_keys());

    let began = Instant::now();
    let used = processor_time();
    let bar = bar((campaign.minutes.is_none()).then_some(runs));
    let tally = all(campaign, runs, jobs, &bar);
    bar.finish_and_clear();
    print_rates(&tally, began.elapsed(), processor_time().saturating_sub(used));
    print_counts(&tally.counts);
    let sees_all = print_marks(&tally, marks) || campaign.scenario.is_some();
    let alike = tally.twice - tally.differing.len() as u64;
    println!("{alike} of {} runs made twice were alike", tally.twice);
    for seed in &tally.differing {
        println!("FOUND seed {seed} differs from itself");
    }
    print_failures(&tally, keep)?;
    Ok(sees_all && tally.differing.is_empty() && tally.failures.is_empty())
}

/// Runs all seeds on as many threads as there are jobs.
fn all(campaign: &Campaign, runs: u64, jobs: usize, bar: &ProgressBar) -> Tally {
    let end = campaign.minutes.map(|minutes| Instant::now() + Duration::from_secs(60 * minutes));
    let is_wanted = |seed: &u64| campaign.scenario.is_none_or(|it| it == Scenario::of(*seed));
    let seeds = (campaign.from..).filter(is_wanted).zip(0..runs);
    let seeds = seeds.take_while(|_| end.is_none_or(|end| Instant::now() < end));

    let tally = parking_lot::Mutex::new(Tally::default());
    in_parallel(seeds, jobs, |(seed, _)| {
        let first = attempt(Plan::draw(seed), None, false);
        if let Some(finding) = &first.finding {
            bar.suspend(|| println!("FOUND seed {seed}: {}", brief(finding)));
        }
        tally.lock().add(&first);

        if seed.is_multiple_of(TWICE_EVERY) {
            let second = attempt(Plan::draw(seed), None, false);
            tally.lock().compare(&first, &second);
        }
        bar.inc(1);
    });
    tally.into_inner()
}

fn print_rates(tally: &Tally, took: Duration, used: Duration) {
    let a_minute = |time: Duration| tally.runs as f64 * 60.0 / time.as_secs_f64().max(1e-9);
    println!(
        "{} runs in {:.1} s: {:.0} a minute, {:.0} a minute of one core",
        tally.runs,
        took.as_secs_f64(),
        a_minute(took),
        a_minute(used),
    );
    println!(
        "{:.1} hours simulated, {:.0} seconds for each second of one core, {} lines of traces",
        tally.simulated.as_secs_f64() / 3_600.0,
        tally.simulated.as_secs_f64() / used.as_secs_f64().max(1e-9),
        tally.events,
    );
}

/// Prints all counts, and the faults by kind.
pub(crate) fn print_counts(counts: &Counts) {
    for (name, count) in counts.numbers() {
        println!("  {name}: {count}");
    }
    println!("  faults: {}", counts.faults_in_all());
    for (kind, count) in &counts.faults {
        println!("    {kind}: {count}");
    }
}

/// Prints the marks by how rare they are; false if some should have been passed and were not.
fn print_marks(tally: &Tally, all: Vec<String>) -> bool {
    if !drystone_probe::ACTIVE {
        println!("this build does not count marks; run `cargo xtask sim`");
        return true;
    }
    let mut marks: Vec<_> = tally.marks.iter().collect();
    marks.sort_by_key(|(name, passed)| (passed.runs, passed.times, **name));
    for (name, passed) in marks {
        println!("  mark {name}: {} times in {} runs", passed.times, passed.runs);
    }

    let mut blind = all;
    blind.retain(|it| {
        !tally.marks.contains_key(&**it) && OUT_OF_REACH.iter().all(|out| out.0 != it)
    });
    let must = tally.runs >= RUNS_FOR_ALL_MARKS;
    for mark in &blind {
        let what = if must { "FOUND a blind spot" } else { "not passed in so few runs" };
        println!("  {what}: mark {mark}");
    }
    blind.is_empty() || !must
}

fn print_failures(tally: &Tally, keep: &Path) -> anyhow::Result<()> {
    println!("{} of {} runs were not clean", tally.failures.len(), tally.runs);
    for (number, (seed, finding, more)) in tally.kinds().into_iter().enumerate() {
        println!("{} runs: {}", more + 1, brief(finding));
        let like = tally.failures.iter().filter(|(_, other)| other.is_like(finding));
        let seeds: Vec<String> =
            like.take(SEEDS_LISTED_MAX).map(|(seed, _)| seed.to_string()).collect();
        println!("  seeds {}", seeds.join(", "));
        println!("  replay: cargo xtask sim --seed {seed} --trace");
        // Most of what happens in a run with a script is not in its plan.
        if number < KEPT_MAX && Scenario::of(seed).script_checker().is_none() {
            shrink_and_keep(Plan::draw(seed), None, finding, keep)?;
        }
    }
    Ok(())
}
