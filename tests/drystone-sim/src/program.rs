//! What the command does, a file for each way to use it.

pub(crate) mod campaign;
pub(crate) mod mutants;
pub(crate) mod one;
pub(crate) mod repeat;

use anyhow::Context;
use drystone_sim::faults::MUTANTS;
use drystone_sim::{Finding, Plan, SavedPlan, attempt, shrink};
use indicatif::{ProgressBar, ProgressStyle};
use std::path::Path;
use std::time::Duration;

/// Runs that making one plan small may take.
const SHRINK_RUNS_MAX: usize = 3_000;
/// Letters of a finding that are printed.
const FINDING_CHARS_MAX: usize = 1_000;

/// The name of a mutant, from the table.
pub(crate) fn mutant(name: &str) -> anyhow::Result<&'static str> {
    let mutant = MUTANTS.iter().find(|mutant| mutant.name == name);
    anyhow::ensure!(drystone_probe::ACTIVE, "this build has no mutants; run `cargo xtask sim`");
    Ok(mutant.with_context(|| format!("there is no mutant {name}"))?.name)
}

/// Does `work` for each item on so many threads. The results are in no particular order.
pub(crate) fn in_parallel<I: Iterator + Send, T: Send>(
    items: I,
    jobs: usize,
    work: impl Fn(I::Item) -> T + Sync,
) -> Vec<T> {
    let items = parking_lot::Mutex::new(items);
    let job = || Vec::from_iter(std::iter::from_fn(|| items.lock().next()).map(&work));
    std::thread::scope(|scope| {
        let threads = Vec::from_iter((0..jobs).map(|_| scope.spawn(job)));
        threads.into_iter().flat_map(|it| it.join().expect("panics of runs are caught")).collect()
    })
}

/// The processor time that this process has used.
pub(crate) fn processor_time() -> Duration {
    clock(rustix::time::ClockId::ProcessCPUTime)
}

/// The processor time that this thread has used.
pub(crate) fn thread_time() -> Duration {
    clock(rustix::time::ClockId::ThreadCPUTime)
}

fn clock(id: rustix::time::ClockId) -> Duration {
    let time = rustix::time::clock_gettime(id);
    let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
    Duration::new(seconds, u32::try_from(time.tv_nsec).unwrap_or(0))
}

/// A bar for so many things, or only their number when there is no end.
pub(crate) fn bar(things: Option<u64>) -> ProgressBar {
    let (bar, template) = match things {
        Some(things) => (
            ProgressBar::new(things),
            "{bar:30} {human_pos} of {human_len}, {per_sec}, {eta} to go {msg}",
        ),
        None => (ProgressBar::new_spinner(), "{spinner} {human_pos}, {per_sec} {msg}"),
    };
    let style = ProgressStyle::with_template(template).expect("the template is well formed");
    bar.with_style(style)
}

/// A finding for a line of a terminal.
pub(crate) fn brief(finding: &Finding) -> String {
    finding.to_string().chars().take(FINDING_CHARS_MAX).collect()
}

/// Shrinks a failing plan, saves it in `keep`, and prints where.
pub(crate) fn shrink_and_keep(
    plan: Plan,
    mutant: Option<&'static str>,
    found: &Finding,
    keep: &Path,
) -> anyhow::Result<()> {
    let seed = plan.seed;
    let steps = plan.steps.len();
    let small = shrink(plan, SHRINK_RUNS_MAX, |plan| {
        attempt(plan.clone(), mutant, false).finding.is_some_and(|other| other.is_like(found))
    });
    // The text of the finding is that of the shrunk plan.
    let last = attempt(small.plan.clone(), mutant, false).finding;
    let found = last.unwrap_or_else(|| found.clone());
    let kept = SavedPlan { seed, found, planted: mutant.map(str::to_owned), plan: small.plan };
    std::fs::create_dir_all(keep).with_context(|| format!("cannot make {}", keep.display()))?;
    let path = keep.join(kept.file_name());
    std::fs::write(&path, kept.to_json()?)
        .with_context(|| format!("cannot write {}", path.display()))?;
    println!(
        "  shrunk from {steps} to {} steps in {} runs: {}\n  replay: cargo xtask sim --plan {}",
        kept.plan.steps.len(),
        small.runs,
        path.display(),
        path.display(),
    );
    Ok(())
}
