//! `cargo xtask sim`: builds the simulator with coverage marks and mutants, then runs it.

use crate::process::Step;
use crate::programs::Arguments;
use std::path::{Path, PathBuf};

/// Enables coverage marks and mutants (`drystone-probe`).
const CFG: &str = "--cfg drystone_sim";

/// Runs `cargo xtask sim`.
pub(crate) fn run(arguments: &Arguments, root: &Path) -> anyhow::Result<()> {
    let args: Vec<&str> = arguments.all.iter().map(String::as_str).collect();
    call(root, &args)
}

/// A short simulation, for `cargo xtask test --all`.
pub(crate) fn share(root: &Path) -> anyhow::Result<()> {
    call(root, &["--runs", "1500"])?;
    call(root, &["--repeat", "20"])?;
    call(root, &["mutants"])
}

fn call(root: &Path, args: &[&str]) -> anyhow::Result<()> {
    let flags = match std::env::var("RUSTFLAGS") {
        Ok(flags) if !flags.trim().is_empty() => format!("{flags} {CFG}"),
        _ => CFG.to_owned(),
    };
    // A separate directory: with other compiler flags, cargo would rebuild everything each time.
    let target = target(root).join("sim-cfg");
    Step::cargo(root)
        .args("build --quiet --profile sim --package drystone-sim --bin drystone-sim")
        .env("RUSTFLAGS", &flags)
        .env("CARGO_TARGET_DIR", &target.to_string_lossy())
        .run()?;
    let program = target.join("sim").join("drystone-sim");
    let mut step = args.iter().fold(Step::new(root, &program.to_string_lossy()), Step::arg);
    // The table is the result of one run, so it stays out of the repository.
    if args.contains(&"mutants") && !args.iter().any(|arg| arg.starts_with("--write")) {
        step = step.arg("--write").arg(target.join("mutants.md").to_string_lossy());
    }
    step.run()
}

fn target(root: &Path) -> PathBuf {
    let target =
        std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), PathBuf::from);
    root.join(target)
}
