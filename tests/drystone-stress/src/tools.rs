//! Runs other programs, such as those that create namespaces, file systems and faults.

use anyhow::{Context as _, bail, ensure};
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

/// Bound on one call of a program, in seconds, as `timeout` takes it.
const SECONDS_MAX: &str = "120";

/// The programs that fault injection needs, and Debian's packages that have them.
const NEEDED: &[(&str, &str)] = &[
    ("timeout", "coreutils"),
    ("ip", "iproute2"),
    ("nft", "nftables"),
    ("nsenter", "util-linux"),
    ("mount", "mount"),
    ("umount", "mount"),
    ("mkfs.ext4", "e2fsprogs"),
    ("e2fsck", "e2fsprogs"),
    ("findmnt", "util-linux"),
    ("fsfreeze", "util-linux"),
    ("python3", "python3"),
    ("strace", "strace"),
    ("rsync", "rsync"),
    ("unshare", "util-linux"),
];

/// Fails if this is not root, or one of all those programs is missing.
pub(crate) fn check() -> anyhow::Result<()> {
    check_for(&NEEDED.iter().map(|(program, _)| *program).collect::<Vec<_>>())
}

/// The same for some of the programs.
pub(crate) fn check_for(programs: &[&str]) -> anyhow::Result<()> {
    ensure!(rustix::process::geteuid().is_root(), "namespaces and mounts need root: run as root");
    let missing: Vec<String> = NEEDED
        .iter()
        .filter(|(program, _)| programs.contains(program))
        .filter(|(program, _)| !is_there(program))
        .map(|(program, package)| format!("{program} (Debian: {package})"))
        .collect();
    ensure!(missing.is_empty(), "programs are missing: {}", missing.join(", "));
    let loops = Path::new("/dev/loop-control");
    ensure!(loops.exists(), "no {}: the kernel has no loop devices", loops.display());
    Ok(())
}

fn is_there(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|dir| dir.join(program).is_file())
}

/// Runs a program that must succeed; its standard output.
pub(crate) fn run<'a>(args: impl IntoIterator<Item = &'a str>) -> anyhow::Result<String> {
    feed(args, "")
}

/// The same, with `text` on its standard input.
pub(crate) fn feed<'a>(
    args: impl IntoIterator<Item = &'a str>,
    text: &str,
) -> anyhow::Result<String> {
    let args: Vec<&str> = args.into_iter().collect();
    let output = output(&args, text)?;
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        bail!("{}: {}: {}", args.join(" "), output.status, errors.trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Runs a program, which may fail.
pub(crate) fn output(args: &[&str], text: &str) -> anyhow::Result<Output> {
    let line = args.join(" ");
    let mut child = Command::new("timeout")
        .arg(SECONDS_MAX)
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot start: {line}"))?;
    if let Some(mut input) = child.stdin.take() {
        // A program that does not read its input may be gone already.
        let _ = input.write_all(text.as_bytes());
    }
    child.wait_with_output().with_context(|| format!("cannot wait for: {line}"))
}

/// A path as an argument of a command.
pub(crate) fn path_arg(path: &Path) -> anyhow::Result<&str> {
    path.to_str().with_context(|| format!("{} is not UTF-8", path.display()))
}

/// Runs a command to its end without blocking; what it printed. Its errors are joined into one line.
pub(crate) async fn finish(command: &mut tokio::process::Command) -> anyhow::Result<String> {
    let shown = format!("{:?}", command.as_std());
    let output = command.kill_on_drop(true).output().await;
    let output = output.with_context(|| format!("cannot start {shown}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{shown} fails: {}", errors.trim().replace('\n', "; "));
    Ok(String::from_utf8(output.stdout)?)
}
