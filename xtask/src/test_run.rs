//! `cargo xtask test`: installs and builds what the tests need, and runs one tier of them.

mod times;

use crate::process::Step;
use crate::{console, etcd, prerequisites, sim, tools};
use std::path::Path;
use times::{Phases, TestTimes};

/// Arguments of `cargo xtask test`.
#[derive(clap::Args, Default)]
pub(crate) struct Args {
    /// Run only the quick tier, which is meant for use after each edit.
    #[arg(long, conflicts_with = "all")]
    quick: bool,
    /// Also run the slow tests, the `etcd-client` tests and 1,500 simulator seeds.
    #[arg(long)]
    all: bool,
    /// Install and build what the tests need, without running them.
    #[arg(long)]
    no_run: bool,
}

/// Runs the command, and reports where its time went, even if a test fails.
pub(crate) fn run(args: &Args, root: &Path) -> anyhow::Result<()> {
    let mut phases = Phases::start();
    let tests = TestTimes::create()?;
    let outcome = run_phases(args, root, &mut phases, &tests);
    eprint!("\n{}{phases}", tests.most_expensive());
    outcome
}

fn run_phases(
    args: &Args,
    root: &Path,
    phases: &mut Phases,
    tests: &TestTimes,
) -> anyhow::Result<()> {
    phases.time("prerequisites", || {
        prerequisites::compare(root)?;
        tools::ensure(root, tools::NEXTEST)?;
        if args.quick { Ok(()) } else { console::install(root) }
    })?;
    phases.time("compilation", || nextest(root)?.arg("--no-run").run())?;
    if args.no_run {
        return Ok(());
    }

    let step = tests.record(etcd::first(nextest(root)?, root)).env("DRYSTONE_PYTHON_TESTS", "1");
    if args.quick {
        return phases.time("quick tests", || step.args("--profile quick").run());
    }
    phases.time("tests", || {
        if args.all { step.arg("--ignore-default-filter") } else { step }.run()
    })?;
    phases.time("browser and doc tests", || browser_and_doc_tests(root))?;
    if !args.all {
        return Ok(());
    }

    phases.time("etcd-client tests", || {
        etcd::first(Step::cargo(root), root)
            .args("test --package drystone-conformance --features etcd-client --test etcd_client")
            .run()
    })?;
    phases.time("simulator", || sim::share(root))
}

/// Runs both at once, because cargo compiles doc tests one crate at a time, which leaves a core idle.
fn browser_and_doc_tests(root: &Path) -> anyhow::Result<()> {
    std::thread::scope(|scope| {
        // Their output is held back, so that it does not mix with that of the browser tests.
        let docs = scope.spawn(|| Step::cargo(root).args("test --workspace --doc").run_buffered());
        // nextest has built the binary for the tests of its crate.
        let browser = console::test(root);
        let (output, docs) = docs.join().expect("the thread does not panic");
        eprint!("{output}");
        browser.and(docs)
    })
}

/// Always the whole workspace: another selection of packages has other features of the crates that they
/// share, and compiles them again. Benches and examples have no tests: clippy compiles them.
fn nextest(root: &Path) -> anyhow::Result<Step> {
    let program = tools::ensure(root, tools::NEXTEST)?;
    Ok(Step::like_cargo(root, &program).args("nextest run --workspace --tests"))
}
