//! The checks of CI, and automatic fixes.

use crate::process::Step;
use crate::{codegen, etcd, layers, prerequisites, sim};
use std::path::Path;

/// Arguments of `cargo xtask ci`.
#[derive(clap::Args)]
pub(crate) struct CiArgs {
    /// Skip the tests; run `cargo xtask test` for them.
    #[arg(long)]
    without_tests: bool,
}

/// Crates whose tests need neither RocksDB nor tokio, so that they build in a minute.
const CORE: &[&str] = &[
    "drystone-types",
    "drystone-probe",
    "drystone-backend",
    "drystone-mvcc",
    "drystone-lease",
    "drystone-watch",
    "drystone-raft",
    "drystone-wal",
    "drystone-bolt",
    "drystone-http2",
];

/// Installs prerequisites, then runs every test and a short simulation.
pub(crate) fn test(root: &Path) -> anyhow::Result<()> {
    prerequisites::build(root)?;
    // The core's tests come first: they report a mistake before the rest is compiled.
    let mut core = Step::cargo(root).args("test --lib --tests --examples");
    for package in CORE {
        core = core.arg("--package").arg(package);
    }
    core.run()?;
    prerequisites::compare(root)?;
    // One build for all others: another selection of packages has other features of the crates that
    // they share. The comparison with etcd runs the binary, which the tests of its own package make
    // cargo build. Benches are left out: run as tests they would fill stores of a million keys.
    let mut others = etcd::first(Step::cargo(root), root);
    others = others.args("test --workspace --lib --bins --tests --examples");
    for package in CORE {
        others = others.arg("--exclude").arg(package);
    }
    others.env("DRYSTONE_PYTHON_TESTS", "1").run()?;
    Step::cargo(root)
        .args("test --package drystone-conformance --features etcd-client --test etcd_client")
        .run()?;
    Step::cargo(root).args("test --workspace --doc").run()?;
    sim::share(root)
}

/// Runs all checks of CI: formatting, lints, layers, generated code, docs and tests. Changes no
/// file of the repository.
pub(crate) fn ci(args: &CiArgs, root: &Path) -> anyhow::Result<()> {
    prerequisites::compare(root)?;
    Step::cargo(root).args("fmt --all -- --check").run()?;
    check_go(root)?;
    layers::run(root)?;
    codegen::check(root)?;
    Step::cargo(root).args("clippy --workspace --all-targets -- -D warnings").run()?;
    Step::cargo(root)
        .args("doc --workspace --no-deps --document-private-items")
        .env("RUSTDOCFLAGS", "-D warnings -A rustdoc::private_intra_doc_links")
        .run()?;
    if args.without_tests { Ok(()) } else { test(root) }
}

/// Formatting and lints of the Go programs that tests build.
fn check_go(root: &Path) -> anyhow::Result<()> {
    if etcd::folder(root).is_none() {
        eprintln!("skipped gofmt and go vet: needs Go");
        return Ok(());
    }
    let module = root.join("tests/drystone-cluster/go");
    Step::new(&module, "gofmt").args("-d .").run()?;
    // The settings of `go/build`, which has compiled the dependencies already.
    Step::new(&module, "go").args("vet -trimpath ./...").env("CGO_ENABLED", "0").run()
}

/// Regenerates code, applies clippy's suggestions, and formats.
pub(crate) fn fix(root: &Path) -> anyhow::Result<()> {
    layers::write(root)?;
    prerequisites::build(root)?;
    codegen::write(root)?;
    Step::cargo(root)
        .args("clippy --fix --allow-dirty --allow-staged --workspace --all-targets")
        .run()?;
    Step::cargo(root).args("fmt --all").run()
}
