//! `cargo xtask up`: from a fresh clone to a server that answers.

use crate::prerequisites;
use crate::process::Step;
use anyhow::{Context, bail};
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// First client port of a local cluster; etcd's own.
const CLIENT_PORT: u16 = 2379;
/// Distance between the ports of two members.
const PORT_STEP: u16 = 10_000;
/// How long members usually take at most to open their data and elect a leader.
const START_TIME: Duration = Duration::from_secs(10);
const POLL_PAUSE: Duration = Duration::from_millis(200);
/// The lines of a log that are shown when its process fails.
const LOG_LINES_SHOWN: usize = 5;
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
    /// Directory for the members' data directories and logs.
    #[arg(long, default_value = "target/up")]
    data_dir: PathBuf,
}

/// Runs the command until a member exits, or until Ctrl-C, which the members receive, too.
pub(crate) fn run(args: &Args, root: &Path) -> anyhow::Result<()> {
    let binary = prepare_and_build(root, args.release)?;
    let members: Vec<Local> = (0..args.members).map(Local::new).collect();
    let cluster: Vec<String> =
        members.iter().map(|member| format!("{}={}", member.name, member.peer_url)).collect();
    let dir = root.join(&args.data_dir);
    fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let mut running = Running(Vec::new());
    for member in &members {
        let mut command = member.command(&binary, &dir.join(&member.name), &cluster.join(","));
        running.start(&mut command, dir.join(format!("{}.log", member.name)))?;
    }

    let endpoints: Vec<&str> = members.iter().map(|member| member.client_url.as_str()).collect();
    let endpoints = endpoints.join(",");
    wait_until_serving(&mut running)?;
    let console = start_console(&mut running, &binary, &endpoints, dir.join("console.log"))?;

    let shown = |path: &Path| path.strip_prefix(root).unwrap_or(path).display().to_string();
    eprintln!(
        "\nDrystone is running. Press Ctrl-C to stop it.\n\n  \
         Endpoint:  {endpoints}\n  \
         Try:       {} ctl --endpoints {endpoints} put hello world\n  \
         Console:   {}\n  \
         Log:       {}",
        shown(&binary),
        console.trim_end(),
        shown(&running.0[0].log),
    );
    while !running.has_ended()? {
        std::thread::sleep(POLL_PAUSE);
    }
    Ok(())
}

/// Goes by the members' logs, because another server that has taken the port would answer a request too.
fn wait_until_serving(running: &mut Running) -> anyhow::Result<()> {
    let is_serving = |it: &Logged| {
        fs::read_to_string(&it.log).is_ok_and(|log| log.contains("serving client traffic"))
    };
    let started = Instant::now();
    let mut has_warned = false;
    while let Some(log) = running.0.iter().find(|it| !is_serving(it)).map(|it| it.log.clone()) {
        if running.has_ended()? {
            bail!("a member stopped before it served clients; see {}", log.display());
        }
        if started.elapsed() > START_TIME && !std::mem::replace(&mut has_warned, true) {
            eprintln!(
                "up: still waiting; see {}. Data from an earlier run needs the same --members, or \
                 use another --data-dir",
                log.display()
            );
        }
        std::thread::sleep(POLL_PAUSE);
    }
    Ok(())
}

/// Starts the console on a free port, and returns the line with its address.
fn start_console(
    running: &mut Running,
    binary: &Path,
    endpoints: &str,
    log: PathBuf,
) -> anyhow::Result<String> {
    // `ETCDCTL_*` variables are meant for another cluster.
    let env =
        std::env::vars_os().filter(|(name, _)| !name.as_encoded_bytes().starts_with(b"ETCDCTL_"));
    let mut console = Command::new(binary);
    console.args(["ui", "--write", "--endpoints", endpoints]).env_clear().envs(env);
    let console = running.start(console.stdout(Stdio::piped()), log)?;

    let mut address = String::new();
    BufReader::new(console.stdout.take().context("the console has no output")?)
        .read_line(&mut address)?;
    Ok(address)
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

    fn command(&self, binary: &Path, data_dir: &Path, cluster: &str) -> Command {
        let mut command = Command::new(binary);
        command
            .args(["--name", &self.name])
            .arg("--data-dir")
            .arg(data_dir)
            .args(["--listen-client-urls", &self.client_url])
            .args(["--advertise-client-urls", &self.client_url])
            .args(["--listen-peer-urls", &self.peer_url])
            .args(["--initial-advertise-peer-urls", &self.peer_url])
            .args(["--initial-cluster", cluster])
            .args(["--log-format", "console"])
            // `wait_until_serving` needs the lines of the default level, in the file.
            .env_remove("ETCD_LOG_LEVEL")
            .env_remove("ETCD_LOG_OUTPUTS");
        command
    }
}

struct Logged {
    child: Child,
    log: PathBuf,
}

/// The members and the console. Dropping it ends them.
struct Running(Vec<Logged>);

impl Running {
    fn start(&mut self, command: &mut Command, log: PathBuf) -> anyhow::Result<&mut Child> {
        let file =
            File::create(&log).with_context(|| format!("cannot create {}", log.display()))?;
        let child = command.stderr(file).spawn().context("cannot start drystone")?;
        Ok(&mut self.0.push_mut(Logged { child, log }).child)
    }

    /// Whether one of them has ended. If it has failed, the error shows the end of its log.
    fn has_ended(&mut self) -> anyhow::Result<bool> {
        for Logged { child, log } in &mut self.0 {
            let Some(status) = child.try_wait()? else { continue };
            if status.success() {
                return Ok(true);
            }
            let text = fs::read_to_string(&log).unwrap_or_default();
            let lines = Vec::from_iter(text.lines());
            let last = lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].join("\n");
            bail!("drystone ended with {status}. The end of {}:\n{last}", log.display());
        }
        Ok(false)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        for Logged { child, .. } in &mut self.0 {
            // This fails for those that have exited already, which is fine.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
