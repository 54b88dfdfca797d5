//! `cargo xtask stress`, `chaos`, `conform` and `bench`: build the server, then hand all arguments
//! over to the program that runs and checks it. The options are declared there, and nowhere else.

use crate::process::Step;
use crate::{prerequisites, up};
use std::path::Path;

/// Arguments for another program, as they are.
#[derive(clap::Args)]
#[command(disable_help_flag = true)]
pub(crate) struct Arguments {
    /// Arguments to pass to the program. Use `--help` to list them.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, num_args = 0..)]
    pub(crate) all: Vec<String>,
}

/// Subcommands and flags of `drystone-stress` that inject faults into disks and networks.
const NEED_ROOT: [&str; 3] = ["chaos", "frozen-leader", "--faults"];
/// Subcommands of `drystone-stress` that measure speed or memory, so that the server and its clients must be fast.
const MEASURING: [&str; 5] = ["audit", "list", "rejoin", "siege", "snapshot"];
/// Options of `drystone-conformance` that leave out or change tables, or name the page to write.
const PARTIAL: [&str; 7] =
    ["--table", "--only", "--write", "--delay", "--path", "--quick", "--size"];
/// Subcommands of `drystone-conformance`, which write no page.
const WITHOUT_PAGE: [&str; 5] = ["random", "scrapes", "monitoring", "floors", "help"];

/// Runs `cargo xtask chaos`.
pub(crate) fn chaos(arguments: &Arguments, root: &Path) -> anyhow::Result<()> {
    let mut all = vec!["chaos".to_owned()];
    all.extend_from_slice(&arguments.all);
    stress(&Arguments { all }, root)
}

/// Runs `cargo xtask stress`.
pub(crate) fn stress(arguments: &Arguments, root: &Path) -> anyhow::Result<()> {
    // Without a subcommand there is nothing to run but the usage.
    let is_help = arguments.is_help() || arguments.all.is_empty();
    if !is_help && NEED_ROOT.iter().any(|name| arguments.has(name)) {
        prerequisites::chaos(root)?;
    }
    let release = !is_help && arguments.stress_needs_release();
    let step = program("drystone-stress", release, root)?;
    // `--etcd` tests etcd instead of Drystone.
    let server =
        if is_help || arguments.has("--etcd") { Server::None } else { Server::of(release) };
    arguments.run(step, server, root)
}

/// Runs `cargo xtask conform`: the whole comparison writes the compatibility page.
pub(crate) fn conform(arguments: &Arguments, root: &Path) -> anyhow::Result<()> {
    let mut all = arguments.all.clone();
    // The subcommand comes first, wherever its flag was.
    let random = all.iter().position(|argument| argument == "--random");
    if let Some(place) = random {
        all.remove(place);
        all.insert(0, "random".to_owned());
    }
    let mut arguments = Arguments { all };
    let is_help = arguments.is_help();
    let release = !is_help && !arguments.has("--debug");
    let step = program("drystone-conformance", release && random.is_some(), root)?;
    let subcommand = arguments.all.first().is_some_and(|it| WITHOUT_PAGE.contains(&it.as_str()));
    if !is_help && !subcommand && !PARTIAL.iter().any(|option| arguments.has(option)) {
        let page = root.join("docs/reference/compatibility.md");
        // Last, since `habits` has the option too, and must come before it.
        arguments.all.extend(["--write".to_owned(), page.to_string_lossy().into_owned()]);
    }
    arguments.run(step, if is_help { Server::None } else { Server::of(release) }, root)
}

/// Runs `cargo xtask bench`.
pub(crate) fn bench(arguments: &Arguments, root: &Path) -> anyhow::Result<()> {
    if arguments.has("--crates") {
        return bench_crates(arguments, root);
    }

    // The program only waits for others: its own optimisation changes nothing.
    let step = program("drystone-compare", false, root)?;
    let server = if arguments.is_help() {
        Server::None
    } else if arguments.has("--instructions") {
        Server::Counted
    } else {
        Server::of(!arguments.has("--debug"))
    };
    arguments.run(step, server, root)
}

/// Runs the criterion benchmarks. With `--once`, each runs a single time in the test build.
fn bench_crates(arguments: &Arguments, root: &Path) -> anyhow::Result<()> {
    prerequisites::build(root)?;
    let command = if arguments.has("--once") { "test" } else { "bench" };
    let step = Step::cargo(root).arg(command).args("--workspace --bench * --");
    let for_criterion =
        arguments.all.iter().filter(|it| !["--crates", "--once"].contains(&it.as_str()));
    for_criterion.fold(step, Step::arg).run()
}

/// Builds a program of `tests/`. The step runs it in the caller's working directory, so that relative paths among
/// the arguments are resolved there.
fn program(name: &str, release: bool, root: &Path) -> anyhow::Result<Step> {
    let path = if release {
        Step::cargo(root).args("build --release --package").arg(name).run()?;
        up::binary(root, "release").with_file_name(name)
    } else {
        up::build_test_program(root, name)?
    };
    Ok(Step::new(root, &path.to_string_lossy()).in_callers_folder())
}

/// The build of the server that a program runs.
#[derive(Clone, Copy)]
enum Server {
    None,
    Test,
    Release,
    /// For counts of instructions.
    Counted,
}

impl Server {
    fn of(release: bool) -> Self {
        if release { Self::Release } else { Self::Test }
    }
}

impl Arguments {
    /// Whether an argument is this one, with or without a value behind `=`.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.all.iter().any(|argument| argument.split('=').next() == Some(name))
    }

    /// Whether the program will only print its usage.
    fn is_help(&self) -> bool {
        let help = ["--help", "-h", "--version", "-V"];
        help.iter().any(|name| self.has(name)) || self.all.first().is_some_and(|it| it == "help")
    }

    fn stress_needs_release(&self) -> bool {
        let subcommand = self.all.iter().find(|argument| !argument.starts_with('-'));
        let is_measuring = subcommand.is_some_and(|it| MEASURING.contains(&it.as_str()));
        self.has("--release") || is_measuring && !self.has("--debug")
    }

    /// Builds the server, unless the arguments name one, and runs the program.
    fn run(&self, step: Step, server: Server, root: &Path) -> anyhow::Result<()> {
        let step = self.all.iter().fold(step, Step::arg);
        let server = match server {
            _ if self.has("--bin") || self.has("--drystone") => return step.run(),
            Server::None => return step.run(),
            Server::Test => up::prepare_and_build(root, false)?,
            Server::Release => up::prepare_and_build(root, true)?,
            Server::Counted => prerequisites::build(root).and_then(|()| up::build_quick(root))?,
        };
        step.env("DRYSTONE_BIN", &server.to_string_lossy()).run()
    }
}

#[cfg(test)]
mod tests {
    use super::Arguments;

    fn arguments(text: &str) -> Arguments {
        Arguments { all: text.split_whitespace().map(str::to_owned).collect() }
    }

    #[test]
    fn only_stress_runs_that_measure_get_a_release_build_by_default() {
        for text in
            ["chaos operator", "torture", "list --debug", "--debug list", "chaos --steps list"]
        {
            assert!(!arguments(text).stress_needs_release(), "{text}");
        }
        for text in ["list", "chaos --release", "--release torture"] {
            assert!(arguments(text).stress_needs_release(), "{text}");
        }
    }

    #[test]
    fn arguments_are_found_with_and_without_values() {
        let stress = arguments("torture --bin=target/x --kills 3");
        assert!(stress.has("--bin") && stress.has("--kills") && !stress.has("--debug"));
        assert!(!stress.is_help());
        assert!(arguments("torture --help").is_help() && arguments("help torture").is_help());
        assert!(!arguments("").is_help());
    }
}
