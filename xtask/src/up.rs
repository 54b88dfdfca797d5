//! `cargo xtask up`: from a fresh clone to a server that answers.

use crate::prerequisites;
use crate::process::Step;
use anyhow::{Context, bail};
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// First client port of a local cluster; etcd's own.
const CLIENT_PORT: u16 = 2379;
/// Distance between the ports of two members.
const PORT_STEP: u16 = 10_000;
/// How long members usually take to elect a leader.
const START_TIME: Duration = Duration::from_secs(3);
/// What cargo is asked for. Another selection has other features of the shared crates, and compiles them again.
struct Selection {
    /// The large libraries of the binary, which can be built before RocksDB is.
    libraries: &'static str,
    binary: &'static str,
}

const RELEASE: Selection = Selection {
    libraries: "--release --lib --package drystone --package drystone-server --package drystone-ctl --package drystone-bench",
    binary: "--release --package drystone",
};
/// With the whole workspace and an example, all crates get the features that `cargo xtask test` needs.
const DEBUG: Selection = Selection {
    libraries: "--workspace --example ctl",
    binary: "--workspace --example ctl --bin drystone",
};

/// Arguments of `cargo xtask up`.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of members to start, all on loopback.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=5))]
    members: u16,
    /// Build with full optimization. The build takes longer, but the server runs as fast as an installed one.
    #[arg(long)]
    release: bool,
    /// Use the same build as the tests, which is the default.
    #[arg(long, conflicts_with = "release", hide = true)]
    debug: bool,
    /// Directory for the members' data directories.
    #[arg(long, default_value = "target/up")]
    data_dir: PathBuf,
}

/// Runs the command until a member exits, or until Ctrl-C, which the members receive, too.
pub(crate) fn run(args: &Args, root: &Path) -> anyhow::Result<()> {
    let binary = prepare_and_build(root, args.release)?;
    let members: Vec<Local> = (0..args.members).map(Local::new).collect();
    let cluster: Vec<String> =
        members.iter().map(|member| format!("{}={}", member.name, member.peer_url)).collect();
    let mut children = Vec::new();
    for member in &members {
        let data_dir = root.join(&args.data_dir).join(&member.name);
        children.push(member.start(&binary, &data_dir, &cluster.join(","))?);
    }
    let endpoints: Vec<&str> = members.iter().map(|member| member.client_url.as_str()).collect();
    eprintln!(
        "up: {} member(s); try: {} ctl --endpoints {} put hello world",
        members.len(),
        binary.display(),
        endpoints.join(",")
    );
    let (console, address) = start_console(&binary, &endpoints.join(","))?;
    children.push(console);
    eprint!("up: the console is at {address}");
    wait_for_any(&mut children)
}

/// Starts the console on a free port, and returns the line with its address.
fn start_console(binary: &Path, endpoints: &str) -> anyhow::Result<(Child, String)> {
    // `ETCDCTL_*` variables are meant for another cluster.
    let env =
        std::env::vars_os().filter(|(name, _)| !name.as_encoded_bytes().starts_with(b"ETCDCTL_"));
    let mut console = Command::new(binary)
        .args(["ui", "--write", "--endpoints", endpoints])
        .env_clear()
        .envs(env)
        .stdout(Stdio::piped())
        .spawn()
        .context("cannot start the console")?;
    let mut address = String::new();
    BufReader::new(console.stdout.take().context("the console has no output")?)
        .read_line(&mut address)?;
    // The members log their start meanwhile, which would hide the address.
    std::thread::sleep(START_TIME);
    Ok((console, address))
}

/// Installs the prerequisites, builds RocksDB if needed, and then builds the binary.
pub(crate) fn prepare_and_build(root: &Path, release: bool) -> anyhow::Result<PathBuf> {
    let libraries = if release { RELEASE } else { DEBUG }.libraries;
    prerequisites::build_beside(root, || Step::cargo(root).arg("build").args(libraries).run())?;
    build(root, release)
}

/// Builds the binary and returns its path.
pub(crate) fn build(root: &Path, release: bool) -> anyhow::Result<PathBuf> {
    Step::cargo(root).arg("build").args(if release { RELEASE } else { DEBUG }.binary).run()?;
    Ok(binary(root, if release { "release" } else { "debug" }))
}

/// Builds a program of `tests/` from the crates that the tests use, and returns its path.
pub(crate) fn build_test_program(root: &Path, name: &str) -> anyhow::Result<PathBuf> {
    Step::cargo(root).arg("build").args(DEBUG.libraries).arg("--bin").arg(name).run()?;
    Ok(binary(root, "debug").with_file_name(name))
}

/// Builds the binary whose instructions are counted, and returns its path.
pub(crate) fn build_quick(root: &Path) -> anyhow::Result<PathBuf> {
    // The variable overrides the profile, and would change what is inlined.
    let step = Step::cargo(root).env("CARGO_INCREMENTAL", "1");
    step.args("build --package drystone --profile quick").run()?;
    Ok(binary(root, "quick"))
}

/// Where cargo puts the binary of a profile.
pub(crate) fn binary(root: &Path, profile: &str) -> PathBuf {
    target(root).join(profile).join("drystone")
}

/// Cargo's target directory.
pub(crate) fn target(root: &Path) -> PathBuf {
    root.join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}

/// One member of a cluster on loopback.
struct Local {
    name: String,
    client_url: String,
    peer_url: String,
}

impl Local {
    fn new(number: u16) -> Self {
        let client = CLIENT_PORT + number * PORT_STEP;
        Self {
            name: format!("m{}", number + 1),
            client_url: format!("http://127.0.0.1:{client}"),
            peer_url: format!("http://127.0.0.1:{}", client + 1),
        }
    }

    fn start(&self, binary: &Path, data_dir: &Path, cluster: &str) -> anyhow::Result<Child> {
        Command::new(binary)
            .args(["--name", &self.name])
            .arg("--data-dir")
            .arg(data_dir)
            .args(["--listen-client-urls", &self.client_url])
            .args(["--advertise-client-urls", &self.client_url])
            .args(["--listen-peer-urls", &self.peer_url])
            .args(["--initial-advertise-peer-urls", &self.peer_url])
            .args(["--initial-cluster", cluster])
            .args(["--log-format", "console"])
            .spawn()
            .with_context(|| format!("cannot start {}", binary.display()))
    }
}

/// Waits until a member ends, then ends the others.
fn wait_for_any(children: &mut [Child]) -> anyhow::Result<()> {
    loop {
        let ended = children.iter_mut().find_map(|child| child.try_wait().ok().flatten());
        if let Some(status) = ended {
            for child in children.iter_mut() {
                // This fails for members that have exited already, which is fine.
                let _ = child.kill();
                let _ = child.wait();
            }
            if status.success() {
                return Ok(());
            }
            bail!("a member or the console ended: {status}");
        }
        std::thread::sleep(Duration::from_millis(200));
    }
}
