//! `cargo xtask package --boot`: the package in a bare Debian that systemd boots, from its
//! installation to its purge.

use super::root::Root;
use anyhow::{Context, bail};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

/// The release of Debian in which the package is tested, and of which the images are made.
pub(crate) const SUITE: &str = "bookworm";
/// What is done with the package once the system has booted.
const INSIDE: &str = include_str!("inside.sh");
/// The functions of that script. Each runs in a boot of its own.
const STAGES: [&str; 3] = ["machine_image", "one_member", "three_members"];
/// The service that runs a stage. Its end is the system's, and its exit code too.
const SERVICE: &str = "\
[Unit]
After=multi-user.target
SuccessAction=exit
FailureAction=exit
[Service]
Type=exec
ExecStart=/bin/sh /root/inside.sh STAGE
StandardOutput=truncate:/root/output
StandardError=inherit
";
/// How long the system may run in one boot.
const RUN_MAX: Duration = Duration::from_secs(600);
/// Pause between two looks whether it ended.
const LOOK_PAUSE: Duration = Duration::from_millis(200);

/// Boots a fresh system below `into` and runs the script [`INSIDE`] there.
pub(crate) fn run(package: &Path, into: &Path) -> anyhow::Result<()> {
    let path = into.join("booted");
    let packages = ["systemd-sysv", "acl", "curl", "rsyslog", "logrotate", "cron"];
    let root = Root::debootstrap(&path, SUITE, &packages)?;
    let file = |name: &str| root.inside(Path::new(name));
    std::fs::copy(package, file("/root/drystone.deb"))?;
    std::fs::write(file("/root/inside.sh"), INSIDE)?;
    let units = file("/etc/systemd/system");
    let wants = units.join("multi-user.target.wants");
    std::fs::create_dir_all(&wants)?;
    std::os::unix::fs::symlink("/etc/systemd/system/inside.service", wants.join("inside.service"))?;

    for stage in STAGES {
        std::fs::write(units.join("inside.service"), SERVICE.replace("STAGE", stage))?;
        eprintln!("package: booting {} for the stage {stage}", path.display());
        let ended = boot(&path, &into.join("console"));
        let output = std::fs::read_to_string(file("/root/output")).unwrap_or_default();
        // A system that shuts down before the script has ended also exits successfully.
        if ended.is_err() || !output.ends_with(&format!("\n{stage} has passed\n")) {
            eprintln!("{output}");
            let hint = format!("{stage} failed. If it started, its last command is shown above");
            ended.context(hint.clone())?;
            bail!(hint);
        }
    }
    eprintln!("package: all stages have passed");
    Ok(())
}

/// Boots a root to its end. It has a network of its own, with nothing in it but loopback.
fn boot(path: &Path, console: &Path) -> anyhow::Result<()> {
    let output = std::fs::File::create(console)?;
    let mut container = Command::new("systemd-nspawn");
    container.args(["--boot", "--private-network", "--register=no", "--console=pipe"]);
    if !Path::new("/run/systemd/system").exists() {
        // The host may run no systemd, which would have to register a scope.
        container.arg("--keep-unit");
    }
    container.arg("--directory").arg(path).stdin(std::process::Stdio::null());
    container.stdout(output.try_clone()?).stderr(output);
    let mut system = container.spawn().context("cannot start systemd-nspawn")?;
    let deadline = Instant::now() + RUN_MAX;
    loop {
        if let Some(status) = system.try_wait()? {
            anyhow::ensure!(status.success(), "the system ended with {status}");
            return Ok(());
        }
        if Instant::now() > deadline {
            system.kill()?;
            system.wait()?;
            bail!("no end within {} s; its console: {}", RUN_MAX.as_secs(), console.display());
        }
        std::thread::sleep(LOOK_PAUSE);
    }
}
