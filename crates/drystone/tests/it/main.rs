//! Tests of the installed binary.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

#[cfg(target_os = "linux")]
mod admin;
mod bench;
mod conversion;
mod deltas;
mod docs;
mod flags;
mod help;
mod inspect;
mod lifecycle;
#[cfg(target_os = "linux")]
mod lock;
mod memory;
mod mixed;
mod operations;
mod packaging;
mod process;
mod repair;
#[cfg(target_os = "linux")]
mod threads;
mod utl;

use drystone_cluster::Program;
use std::process::{Command, Output, Stdio};

const DRYSTONE: &str = env!("CARGO_BIN_EXE_drystone");
/// Data directories of etcd, by version.
const ETCD_TESTDATA: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../operations/drystone-etcd/testdata");

/// A `PATH` in which `drystone` is the binary under test.
fn path_with_drystone() -> String {
    let folder = std::path::Path::new(DRYSTONE).parent().unwrap();
    format!("{}:{}", folder.display(), std::env::var("PATH").unwrap())
}

fn program() -> Program {
    Program::at("drystone", DRYSTONE).unwrap()
}

/// Runs a command that must succeed.
fn stdout_of(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Runs `drystone`. Returns its output, or its errors if it fails.
fn run(args: &[&str]) -> Result<String, String> {
    let output = drystone(args);
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

fn free_port() -> u16 {
    drystone_process::free_ports(1).unwrap()[0]
}

/// Whether this user may run `unshare` with these arguments.
fn can_unshare(args: &str) -> bool {
    Command::new("unshare").args(args.split(' ')).output().is_ok_and(|it| it.status.success())
}

fn drystone(args: &[&str]) -> Output {
    let mut command = Command::new(DRYSTONE);
    command.args(args);
    // Remove the variables of the environment in which the test runs.
    for (name, _) in std::env::vars() {
        if name.starts_with("ETCD") {
            command.env_remove(name);
        }
    }
    command.output().unwrap()
}

#[test]
fn the_first_argument_selects_the_program() {
    assert!(run(&["--version"]).unwrap().contains("etcd Version: 3.7"));
    assert!(run(&["ctl", "version"]).unwrap().starts_with("etcdctl version: "));
    assert!(run(&["bench", "--help"]).unwrap().contains("put"));
}

#[test]
fn config_check_accepts_missing_keys_but_not_invalid_ones() {
    for flags in [
        "--listen-peer-urls=https://127.0.0.1:1 --peer-cert-file=FILE --peer-key-file=FILE",
        "--auth-token=jwt,sign-method=RS256,priv-key=FILE",
        "--auth-token=jwt,sign-method=RS256,priv-key=FILE,pub-key=missing.pem",
        "--auth-token=jwt,sign-method=RS256,priv-key=missing.pem,pub-key=FILE",
        "--listen-metrics-urls=https://127.0.0.1:2 --cert-file=missing.pem --key-file=missing.pem \
         --listen-peer-urls=https://127.0.0.1:1 --peer-cert-file=FILE --peer-key-file=FILE",
    ] {
        for (file, is_accepted) in [("missing.pem", true), ("Cargo.toml", false)] {
            let command = format!("config check {}", flags.replace("FILE", file));
            let output = drystone(&Vec::from_iter(command.split(' ')));
            assert_eq!(output.status.success(), is_accepted, "{command}: {output:?}");
        }
    }
}

#[test]
fn a_bad_flag_exits_with_etcds_code_and_a_hint() {
    let unknown = drystone(&["--frob=1"]);
    assert_eq!(unknown.status.code(), Some(2));
    let text = String::from_utf8(unknown.stderr).unwrap();
    assert!(text.contains("flag provided but not defined: -frob"), "{text}");

    let refused = drystone(&["--enable-v2"]);
    assert_eq!(refused.status.code(), Some(2));
    let text = String::from_utf8(refused.stderr).unwrap();
    assert!(text.contains("--enable-v2=true is not supported"), "{text}");
}

/// `drystone --help | head` and an error piped into a program that exits early used to panic.
#[test]
fn a_reader_that_goes_away_changes_no_exit_code() {
    for (args, code) in [(["--frob=1"].as_slice(), 2), (&["--help"], 0), (&["config", "check"], 0)]
    {
        let mut command = Command::new(DRYSTONE);
        command.args(args).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        drop((child.stdout.take(), child.stderr.take()));
        assert_eq!(child.wait().unwrap().code(), Some(code), "{args:?}");
    }
}

#[test]
fn called_etcdctl_it_is_etcdctl() {
    let folder = tempfile::tempdir().unwrap();
    let link = folder.path().join("etcdctl");
    std::os::unix::fs::symlink(DRYSTONE, &link).unwrap();
    assert!(stdout_of(Command::new(&link).arg("version")).starts_with("etcdctl version: "));
}

#[test]
fn shells_complete_commands_and_flags_of_every_program() {
    for shell in ["bash", "zsh", "fish"] {
        let script = run(&["completion", shell]).unwrap();
        for arg in ["quota-backend-bytes", "endpoint", "grant-permission", "bench"] {
            assert!(script.contains(arg), "{shell} does not complete {arg}");
        }
    }
    run(&["completion", "csh"]).unwrap_err();
}

#[test]
fn every_command_has_its_manual_page() {
    let folder = tempfile::tempdir().unwrap();
    run(&["man", folder.path().to_str().unwrap()]).unwrap();
    let page = std::fs::read_to_string(folder.path().join("drystone.1")).unwrap();
    assert!(page.contains("data\\-dir"), "{page}");
    assert!(!page.contains("max\\-wals"), "a flag without effect stands in the page");
    for name in ["drystone-ctl.1", "drystone-ctl-endpoint-status.1", "drystone-bench-put.1"] {
        assert!(folder.path().join(name).exists(), "{name} is missing");
    }

    let put = std::fs::read_to_string(folder.path().join("drystone-ctl-put.1")).unwrap();
    assert!(put.contains(".SH EXAMPLES\n  # Write a key\n"), "{put}");

    let missing = drystone(&["man", "/nowhere/at/all"]);
    assert_eq!(missing.status.code(), Some(1));
    assert!(String::from_utf8(missing.stderr).unwrap().contains("is not a directory"));
}
