//! `cargo xtask console`: the web console in a browser, and the lints of its script.

use crate::process::Step;
use crate::{etcd, prerequisites, up};
use std::fs;
use std::path::Path;

const PACKAGE: &str = "crates/tools/drystone-console/browser";

/// Arguments of `cargo xtask console`.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Update docs/console.png using an optimized build, instead of running the tests.
    #[arg(long)]
    screenshot: bool,
}

/// Builds the binary, then runs lints and tests or takes the screenshot.
pub(crate) fn run(args: &Args, root: &Path) -> anyhow::Result<()> {
    prerequisites::build(root)?;
    let binary = up::build(root, args.screenshot)?;
    if args.screenshot {
        return in_browser(root, "screenshot", &binary)?.run();
    }
    lint(root)?;
    test(root)
}

/// Lints the console's script and the tests, and checks the script's types.
pub(crate) fn lint(root: &Path) -> anyhow::Result<()> {
    script(root, "lint")?.run()
}

/// Runs the browser tests on the debug binary, which must be built already.
pub(crate) fn test(root: &Path) -> anyhow::Result<()> {
    etcd::first(in_browser(root, "test", &up::binary(root, "debug"))?, root).run()
}

fn in_browser(root: &Path, name: &str, binary: &Path) -> anyhow::Result<Step> {
    prerequisites::browser(root)?;
    Ok(script(root, name)?.env("DRYSTONE_BIN", &binary.to_string_lossy()))
}

/// Installs all that the lints and the tests need.
pub(crate) fn install(root: &Path) -> anyhow::Result<()> {
    prerequisites::browser(root)?;
    install_packages(root)
}

/// Installs the packages of `package.json`, if the lock file has changed.
fn install_packages(root: &Path) -> anyhow::Result<()> {
    prerequisites::node(root)?;
    let package = root.join(PACKAGE);
    let lock = fs::read(package.join("package-lock.json"))?;
    let installed = package.join("node_modules/.installed-lock.json");
    if !fs::read(&installed).is_ok_and(|it| it == lock) {
        Step::new(&package, "npm").args("ci --include=dev --prefer-offline").run()?;
        fs::write(installed, lock)?;
    }
    Ok(())
}

/// A script of `package.json`.
fn script(root: &Path, name: &str) -> anyhow::Result<Step> {
    install_packages(root)?;
    Ok(Step::new(&root.join(PACKAGE), "npm").arg("run").arg(name))
}
