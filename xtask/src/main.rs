//! Development tasks of this repository: `cargo xtask COMMAND`.
//!
//! Each command has a module of its own and prints every step before it runs.

mod arch;
mod checks;
mod codegen;
mod console;
mod dependencies;
mod docs;
mod etcd;
mod examples;
mod features;
mod files;
mod fuzz;
mod image;
mod kubelet;
mod layers;
mod libraries;
mod modules;
mod optimize;
mod package;
mod prerequisites;
mod process;
mod programs;
mod release;
mod rocksdb;
mod sim;
mod test_run;
mod tools;
mod unpacked;
mod up;

use std::path::PathBuf;

use clap::{Parser, Subcommand};

#[derive(Parser)]
#[command(name = "cargo xtask", about = "Development tasks for the Drystone repository")]
struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Regenerate the Rust code in `drystone-api` from `proto/`.
    Codegen(codegen::Args),
    /// Check prerequisites, then build and start a server. Use --members 3 for a local cluster.
    Up(up::Args),
    /// Check prerequisites and build the binary, without starting it.
    Build {
        /// Build with full optimization.
        #[arg(long)]
        release: bool,
    },
    /// Run stress tests on a cluster of real processes. Use `stress --help` to list the tests.
    Stress(programs::Arguments),
    /// Inject process, disk and network faults into a cluster under load, and check what
    /// clients saw. Requires root.
    Chaos(programs::Arguments),
    /// Test the images, the chart and the migration guides under real kubelets.
    Kubelet(kubelet::Args),
    /// Benchmark Drystone and etcd under the same workloads. Use --crates for the criterion benchmarks, and add
    /// --once to only check that they work.
    Bench(programs::Arguments),
    /// Compare Drystone's responses with etcd's. Use --random to send a random stream of requests.
    Conform(programs::Arguments),
    /// Run deterministic cluster simulations, one per seed, and check the results.
    Sim(programs::Arguments),
    /// Fuzz the code that parses data from disk and from the network.
    Fuzz(fuzz::Args),
    /// Build the manual as a website in target/docs/book, and check its links.
    Docs,
    /// Test the web console in Chromium. Use --screenshot to update docs/console.png instead.
    Console(console::Args),
    /// Build target/release/drystone for packaging: statically linked, with profile-guided optimization.
    Optimize,
    /// Build the Debian package, including man pages and shell completions.
    Package(package::Args),
    /// Build all release files in target/dist: archives, packages, images, the chart and the manual.
    Release(release::Args),
    /// Check that the Dockerfile installs every shared library that the binary needs.
    Image,
    /// Test the last commit from outside the checkout: install the server, and run each library's example
    /// in a new project.
    Outside,
    /// Build and run the last release's examples against the working tree, in a project outside the workspace.
    Examples,
    /// Check that the libraries can be packaged for a registry.
    Crates,
    /// Check prerequisites, then run the tests. Use --quick after an edit, and --all to include the slow tests.
    Test(test_run::Args),
    /// Run all CI checks: formatting, lints, layers, generated code, docs and tests.
    Ci(checks::CiArgs),
    /// Regenerate code, apply clippy's suggestions, and format the code.
    Fix,
    /// Check that the dependencies between crates follow the layering rules.
    Layers,
    /// Check that each crate compiles on its own, with no features and with all features, and that the client
    /// compiles for macOS and Windows.
    Features,
}

fn main() -> anyhow::Result<()> {
    let root = repository_root();
    match Args::parse().verb {
        Verb::Codegen(args) => codegen::run(&args, &root),
        Verb::Up(args) => up::run(&args, &root),
        Verb::Build { release } => up::prepare_and_build(&root, release).map(drop),
        Verb::Stress(args) => programs::stress(&args, &root),
        Verb::Chaos(args) => programs::chaos(&args, &root),
        Verb::Kubelet(args) => kubelet::run(&args, &root),
        Verb::Bench(args) => programs::bench(&args, &root),
        Verb::Conform(args) => programs::conform(&args, &root),
        Verb::Sim(args) => sim::run(&args, &root),
        Verb::Fuzz(args) => fuzz::run(&args, &root),
        Verb::Docs => docs::run(&root),
        Verb::Console(args) => console::run(&args, &root),
        Verb::Optimize => optimize::build(&root).map(drop),
        Verb::Package(args) => package::run(&args, &root),
        Verb::Release(args) => release::run(&args, &root),
        Verb::Image => image::run(&root),
        Verb::Outside => libraries::outside(&root),
        Verb::Examples => examples::run(&root),
        Verb::Crates => libraries::package(&root),
        Verb::Test(args) => test_run::run(&args, &root),
        Verb::Ci(args) => checks::ci(&args, &root),
        Verb::Features => features::check(&root, features::Scope::Everything),
        Verb::Fix => checks::fix(&root),
        Verb::Layers => layers::run(&root),
    }
}

/// The directory that holds the workspace's manifest.
fn repository_root() -> PathBuf {
    let manifest = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    manifest.parent().expect("xtask lies one level below the root").to_path_buf()
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;

    const GUIDE: &str = include_str!("../../CONTRIBUTING.md");

    /// What stands between backticks.
    fn quoted() -> impl Iterator<Item = &'static str> {
        GUIDE.split('`').skip(1).step_by(2)
    }

    #[test]
    fn the_guide_for_contributors_has_exactly_these_commands() {
        let table = GUIDE.split("\n\n").find(|it| it.starts_with("| command | what it does"));
        let rows = table.unwrap().lines().filter_map(|row| row.strip_prefix("| `"));
        let named: std::collections::BTreeSet<_> =
            rows.filter_map(|row| row.split([' ', '`']).next()).collect();
        assert_eq!(named, Args::command().get_subcommands().map(|it| it.get_name()).collect());
    }

    #[test]
    fn the_files_that_the_guide_names_exist() {
        let folders =
            ["crates/", "tests/drystone-", "xtask/", "proto/", "fuzz/", ".ci/", ".github/"];
        let paths = quoted().filter(|text| folders.iter().any(|it| text.starts_with(it)));
        let (found, missing): (Vec<_>, Vec<_>) = paths
            .filter_map(|command| command.split(' ').next())
            .partition(|path| repository_root().join(path).exists());
        assert!(found.len() > 20 && missing.is_empty(), "{missing:?}");
    }
}
