//! The checks of CI, and automatic fixes.

use crate::process::{Step, skip};
use crate::{
    codegen, console, docs, etcd, examples, features, layers, prerequisites, test_run, tools,
};
use std::path::Path;

const SCRIPTS: &str = ".ci/run xtask/src/*/*.sh packaging/*.sh deploy/helm/*/files/*.sh tests/drystone-cluster/node/*.sh";

/// Arguments of `cargo xtask ci`.
#[derive(clap::Args)]
pub(crate) struct CiArgs {
    /// Skip the tests. You can run them separately with `cargo xtask test`.
    #[arg(long)]
    without_tests: bool,
}

/// Runs all checks of CI: formatting, lints, layers, generated code, dependencies, features, fuzz targets, docs,
/// the last release's examples and tests. Changes no file of the repository.
pub(crate) fn ci(args: &CiArgs, root: &Path) -> anyhow::Result<()> {
    prerequisites::compare(root)?;
    Step::cargo(root).args("fmt --all -- --check").run()?;
    check_go(root)?;
    prerequisites::shellcheck(root)?;
    Step::new(root, "sh")
        .arg("-c")
        .arg(format!("shellcheck --external-sources {SCRIPTS}"))
        .run()?;
    console::lint(root)?;
    docs::run(root)?;
    layers::run(root)?;
    codegen::check(root)?;
    // Advisories need the network: the nightly workflow checks them.
    let deny = Step::like_cargo(root, &tools::ensure(root, tools::DENY)?);
    deny.args("--log-level error check bans licenses sources").run()?;
    Step::cargo(root).args("clippy --workspace --all-targets -- -D warnings").run()?;
    Step::cargo(root).args("check --locked --all-targets --manifest-path fuzz/Cargo.toml").run()?;
    features::check(root, features::Scope::Libraries)?;
    Step::cargo(root)
        .args("doc --workspace --all-features --no-deps --document-private-items")
        .env("RUSTDOCFLAGS", "-D warnings -A rustdoc::private_intra_doc_links")
        .run()?;
    examples::run(root)?;
    if args.without_tests { Ok(()) } else { test_run::run(&test_run::Args::default(), root) }
}

/// Formatting and lints of the Go programs that tests build, and the tests of their own checker.
fn check_go(root: &Path) -> anyhow::Result<()> {
    if etcd::folder(root).is_none() {
        return skip("gofmt, go vet and go test need Go");
    }
    let module = root.join("tests/drystone-cluster/go");
    Step::new(&module, "gofmt").args("-d .").run()?;
    // The settings of `go/build`, which has compiled the dependencies already.
    let go = |args| Step::new(&module, "go").args(args).env("CGO_ENABLED", "0").run();
    go("vet -trimpath ./...")?;
    go("test -trimpath ./internal/...")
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
