//! `cargo xtask sim`: builds the simulator, then runs it.

use crate::process::Step;
use crate::programs::Arguments;
use crate::up;
use std::path::{Path, PathBuf};

/// Enables coverage marks and mutants (`drystone-probe`) outside the test build.
const CFG: &str = "--cfg drystone_sim";

/// Runs `cargo xtask sim`.
pub(crate) fn run(arguments: &Arguments, root: &Path) -> anyhow::Result<()> {
    let program = if arguments.has("--release") {
        build_release(root)?
    } else {
        up::build_test_program(root, "drystone-sim")?
    };
    let args: Vec<&str> = arguments.all.iter().map(String::as_str).collect();
    call(root, &program, &args)
}

/// The simulator's part of `cargo xtask test --all`.
pub(crate) fn share(root: &Path) -> anyhow::Result<()> {
    let program = build_release(root)?;
    call(root, &program, &["--runs", "1500"])?;
    call(root, &program, &["--repeat", "20"])
}

fn build_release(root: &Path) -> anyhow::Result<PathBuf> {
    let flags = match std::env::var("RUSTFLAGS") {
        Ok(flags) if !flags.trim().is_empty() => format!("{flags} {CFG}"),
        _ => CFG.to_owned(),
    };
    // A separate directory: with other compiler flags, cargo would rebuild everything each time.
    let target = up::target(root).join("sim-cfg");
    Step::cargo(root)
        .args("build --quiet --profile sim --package drystone-sim --bin drystone-sim")
        .env("RUSTFLAGS", &flags)
        .env("CARGO_TARGET_DIR", &target.to_string_lossy())
        .run()?;
    Ok(target.join("sim").join("drystone-sim"))
}

fn call(root: &Path, program: &Path, args: &[&str]) -> anyhow::Result<()> {
    args.iter().fold(Step::new(root, &program.to_string_lossy()), Step::arg).run()
}
