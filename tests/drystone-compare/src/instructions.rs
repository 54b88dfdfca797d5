//! Counts the instructions that the server executes for an operation, with valgrind.
//!
//! Each load has one client, so that the sizes of batches do not depend on the speed of the machine.
//! The kernel's work and cache misses are not counted.

use super::driver::{Driver, Measure, RUN_MAX, output};
use super::launch;
use super::usage::settle;
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb::{CompactionRequest, StatusRequest};
use drystone_cluster::{Cluster, Limits, Program, Stop};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use tokio::process::Command;

/// What a server holds, as the driver's arguments, and the operations that are counted on it.
struct Store {
    fill: &'static str,
    operations: &'static [Operation],
}

struct Operation {
    name: &'static str,
    action: Action,
    /// The count is divided by this: requests, events, listed pods or removed revisions.
    units: u32,
}

#[derive(Clone, Copy)]
enum Action {
    /// The driver's arguments.
    Load(&'static str),
    Compact,
}

const fn load(name: &'static str, args: &'static str, units: u32) -> Operation {
    Operation { name, action: Action::Load(args), units }
}

const STORES: [Store; 2] = [
    Store {
        fill: "count --keys 2000 --total 1",
        operations: &[
            load("put", "put --keys 2000 --total 3000", 3_000),
            load("range", "range --keys 2000 --total 10000", 10_000),
            load("txn", "txn --prefix new/ --sequential --total 3000", 3_000),
            load("page", "page --keys 2000 --total 1000", 1_000),
            load("event", "watch --keys 2000 --watchers 500 --total 400 --rate 20", 500 * 400),
        ],
    },
    Store {
        fill: "pods --keys 2000 --nodes 100 --total 8000 --watchers 0 --no-leases",
        operations: &[
            load("list", "pods list --total 10", 10 * 2_000),
            Operation { name: "compaction", action: Action::Compact, units: 8_000 },
        ],
    },
];

/// Under valgrind on a busy machine, requests must neither time out nor be logged as slow. The time
/// limit of a request follows from the election timeout.
const FLAGS: [&str; 3] =
    ["--log-level=error", "--heartbeat-interval=1000", "--election-timeout=20000"];

/// Runs `server` in its folder under valgrind, which writes `counts` there.
const SCRIPT: &str = "#!/bin/sh\nhere=$(dirname \"$0\")\nexec valgrind --tool=cachegrind \
    --cache-sim=no --cachegrind-out-file=\"$here/counts\" \"$here/server\" \"$@\"\n";

pub(super) async fn compare(
    ours: &Program,
    revision: &str,
    debug: bool,
    driver: &Driver,
) -> anyhow::Result<String> {
    let now = count_all(ours, driver).await?;
    let before = count_all(&build(revision, debug).await?, driver).await?;
    let mut table =
        format!("| instructions per operation | now | {revision} | ratio |\n|---|---|---|---|\n");
    for ((name, now), (_, before)) in now.into_iter().zip(before) {
        table += &format!("| {name} | {now:.0} | {before:.0} | {:.2} |\n", now / before);
    }
    Ok(table)
}

/// The instructions for each operation, by its name.
pub(super) async fn count_all(
    program: &Program,
    driver: &Driver,
) -> anyhow::Result<Vec<(&'static str, f64)>> {
    let valgrind = output(Command::new("valgrind").arg("--version"), RUN_MAX).await;
    valgrind.context("install valgrind, which counts the instructions")?;
    let mut counts = Vec::new();
    for Store { fill, operations } in STORES {
        let start_and_stop = count(program, driver, fill, None).await?;
        for Operation { name, action, units } in operations {
            eprintln!("bench: {name}");
            let all = count(program, driver, fill, Some(*action)).await.context(*name)?;
            counts.push((*name, (all - start_and_stop) / f64::from(*units)));
        }
    }
    Ok(counts)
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

/// All instructions of a server that starts with a filled store, does this, and stops.
async fn count(
    program: &Program,
    driver: &Driver,
    fill: &str,
    action: Option<Action>,
) -> anyhow::Result<f64> {
    let folder = tempfile::tempdir()?;
    let [script, server, counts] = ["run", "server", "counts"].map(|name| folder.path().join(name));
    std::os::unix::fs::symlink(program.path().canonicalize()?, server)?;
    fs::write(&script, SCRIPT)?;
    fs::set_permissions(&script, Permissions::from_mode(0o700))?;
    let counted = Program::at("Drystone", script)?;
    // These are the counts of `--version`.
    fs::remove_file(&counts)?;
    let mut launch = launch(1);
    launch.flags.extend(FLAGS.map(str::to_owned));
    launch.limits = Limits { start: RUN_MAX, call: RUN_MAX, command: RUN_MAX, stop: RUN_MAX };
    let mut cluster = Cluster::start(program, &launch).await?;
    run_load(&cluster, driver, fill).await?;
    settle(&cluster).await?;
    let member = cluster.member_mut(0);
    member.replace(&counted, member.data_dir().to_owned());
    member.restart(Stop::Terminate).await?;
    match action {
        Some(Action::Load(args)) => {
            run_load(&cluster, driver, &format!("{args} --no-fill")).await?
        }
        Some(Action::Compact) => {
            let client = cluster.client();
            let revision =
                client.status(StatusRequest {}).await?.header.unwrap_or_default().revision;
            client.compact(CompactionRequest { revision, physical: true }).await?;
        }
        None => {}
    }
    // A stop would cut the background work off, at a point that depends on the machine.
    settle(&cluster).await?;
    cluster.member_mut(0).stop(Stop::Terminate).await?;
    let counts = fs::read_to_string(counts).context("valgrind wrote no counts")?;
    let summary = counts.lines().find_map(|line| line.strip_prefix("summary:"));
    Ok(summary.context("valgrind wrote no summary")?.trim().parse()?)
}

async fn run_load(cluster: &Cluster, driver: &Driver, args: &str) -> anyhow::Result<()> {
    let args = format!("{args} --clients 1 --connections 1");
    let report = driver.report(&cluster.endpoints(), &args, RUN_MAX).await?;
    let measure = Measure::read(&report, 0)?;
    ensure!(measure.errors == 0.0, "{args}: requests failed: {}", report["error_texts"]);
    Ok(())
}
