//! Compares two commits by the instructions that the server executes, as valgrind counts them.
//!
//! Other programs on the machine change these only through the sizes of batches. The kernel's work and
//! cache misses are not counted.

use super::driver::{Driver, RUN_MAX, output};
use super::launch;
use anyhow::{Context as _, ensure};
use drystone_cluster::{Cluster, Program, Stop};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use tokio::process::Command;

/// The driver's arguments, and the number of operations.
const LOADS: [(&str, u32); 4] =
    [("put", 10_000), ("range", 10_000), ("txn", 10_000), ("page", 1_000)];

/// Runs `server` in its folder under valgrind, which writes `counts` there.
const SCRIPT: &str = "#!/bin/sh\nhere=$(dirname \"$0\")\nexec valgrind --tool=cachegrind \
    --cache-sim=no --cachegrind-out-file=\"$here/counts\" \"$here/server\" \"$@\"\n";

pub(super) async fn compare(
    ours: &Program,
    revision: &str,
    debug: bool,
    driver: &Driver,
) -> anyhow::Result<String> {
    let valgrind = output(Command::new("valgrind").arg("--version"), RUN_MAX).await;
    valgrind.context("install valgrind, which counts the instructions")?;
    let theirs = build(revision, debug).await?;
    let mut table =
        format!("| instructions per operation | now | {revision} | ratio |\n|---|---|---|---|\n");
    let programs = [ours, &theirs];
    // The start, the creation of the keys and the stop are subtracted.
    let idle = [count(ours, driver, None).await?, count(&theirs, driver, None).await?];
    for (load, total) in LOADS {
        eprintln!("bench: {load}");
        let (args, mut each) = (format!("{load} --total {total}"), [0.0; 2]);
        for side in 0..2 {
            let all = count(programs[side], driver, Some(&args)).await?;
            each[side] = (all - idle[side]) / f64::from(total);
        }
        table +=
            &format!("| {load} | {:.0} | {:.0} | {:.2} |\n", each[0], each[1], each[0] / each[1]);
    }
    Ok(table)
}

/// Builds the server of a commit in a clone below `target/`, which the next run uses again.
async fn build(revision: &str, debug: bool) -> anyhow::Result<Program> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let git = async |dir: &Path, args: &[&str]| {
        output(Command::new("git").current_dir(dir).args(args), RUN_MAX).await
    };
    let commit = format!("{revision}^{{commit}}");
    let commit = git(&root, &["rev-parse", "--verify", "--end-of-options", &commit]).await;
    let commit =
        commit.with_context(|| format!("{revision} is not a commit of this repository"))?;
    let clone = root.join("target/against-rev");
    if !clone.join(".git").exists() {
        git(&root, &["clone", "--shared", ".", "target/against-rev"]).await?;
    }
    git(&clone, &["checkout", "--detach", commit.trim()]).await?;
    let mut cargo = Command::new("cargo");
    cargo.current_dir(&clone).args(["build", "--package=drystone", "--target-dir=target"]);
    match rocksdb_of(&fs::read_to_string(clone.join("Cargo.lock"))?) {
        Some(folder) => cargo.env("ROCKSDB_LIB_DIR", folder),
        None => cargo.env("ROCKSDB_COMPILE", "1"),
    };
    let status = cargo.args((!debug).then_some("--release")).kill_on_drop(true).status().await?;
    ensure!(status.success(), "cannot build {revision}");
    let binary = if debug { "target/debug/drystone" } else { "target/release/drystone" };
    Ok(Program::at("Drystone", clone.join(binary))?)
}

/// The RocksDB that `cargo xtask` has compiled for the version in a lock file, which may not be ours.
fn rocksdb_of(lock: &str) -> Option<PathBuf> {
    let (_, rest) = lock.split_once("name = \"librocksdb-sys\"\nversion = \"")?;
    let prefix = format!("{}-", rest.split_once('"')?.0);
    let ours = PathBuf::from(std::env::var_os("ROCKSDB_LIB_DIR")?);
    let others = fs::read_dir(ours.parent()?).ok()?.flatten().map(|entry| entry.path());
    let mut all = std::iter::once(ours).chain(others);
    all.find(|folder| {
        folder.file_name().is_some_and(|it| it.to_string_lossy().starts_with(&prefix))
    })
}

/// All instructions of a server that gets its keys and then this load.
async fn count(program: &Program, driver: &Driver, load: Option<&str>) -> anyhow::Result<f64> {
    let folder = tempfile::tempdir()?;
    let [script, server, counts] = ["run", "server", "counts"].map(|name| folder.path().join(name));
    std::os::unix::fs::symlink(program.path().canonicalize()?, server)?;
    fs::write(&script, SCRIPT)?;
    fs::set_permissions(&script, Permissions::from_mode(0o700))?;
    let counted = Program::at("Drystone", script)?;
    // These are the counts of `--version`.
    fs::remove_file(&counts)?;
    let mut cluster = Cluster::start(&counted, &launch(1)).await?;
    for load in ["count --total 1"].into_iter().chain(load) {
        let measure = driver.measure(&cluster, &format!("{load} --keys 2000")).await?;
        ensure!(measure.errors == 0.0, "{load}: {} requests failed", measure.errors);
    }
    cluster.member_mut(0).stop(Stop::Terminate).await?;
    let counts = fs::read_to_string(counts).context("valgrind wrote no counts")?;
    let summary = counts.lines().find_map(|line| line.strip_prefix("summary:"));
    Ok(summary.context("valgrind wrote no summary")?.trim().parse()?)
}
