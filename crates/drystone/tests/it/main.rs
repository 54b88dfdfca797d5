//! Tests of the installed binary.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod conversion;
mod docs;
mod flags;
mod inspect;
mod lifecycle;
mod memory;
mod mixed;
mod operations;
mod packaging;
mod process;
mod repair;
mod utl;

use std::process::{Command, Output, Stdio};

const DRYSTONE: &str = env!("CARGO_BIN_EXE_drystone");
/// Data directories of etcd, by version.
const ETCD_TESTDATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../drystone-etcd/testdata");

/// A `PATH` in which `drystone` is the binary under test.
fn path_with_drystone() -> String {
    let folder = std::path::Path::new(DRYSTONE).parent().unwrap();
    format!("{}:{}", folder.display(), std::env::var("PATH").unwrap())
}

fn free_port() -> u16 {
    drystone_process::free_ports(1).unwrap()[0]
}

/// Whether this user may run `unshare` with these arguments.
fn can_unshare(args: &str) -> bool {
    Command::new("unshare").args(args.split(' ')).output().is_ok_and(|it| it.status.success())
}

fn drystone(args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_drystone"));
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
    let version = drystone(&["--version"]);
    assert!(version.status.success());
    assert!(String::from_utf8(version.stdout).unwrap().contains("etcd Version: 3.7"));

    let ctl = drystone(&["ctl", "version"]);
    assert!(ctl.status.success());
    assert!(String::from_utf8(ctl.stdout).unwrap().starts_with("etcdctl version: "));

    let bench = drystone(&["bench", "--help"]);
    assert!(bench.status.success());
    assert!(String::from_utf8(bench.stdout).unwrap().contains("put"));
}

#[test]
fn config_check_accepts_missing_keys_but_not_invalid_ones() {
    for flags in [
        "--listen-peer-urls=https://127.0.0.1:1 --peer-cert-file=FILE --peer-key-file=FILE",
        "--auth-token=jwt,sign-method=RS256,priv-key=FILE",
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
    assert!(text.contains("--enable-v2=true cannot be served"), "{text}");
}

/// `drystone --help | head` and an error piped into a program that exits early used to panic.
#[test]
fn a_reader_that_goes_away_changes_no_exit_code() {
    for (args, code) in [(["--frob=1"].as_slice(), 2), (&["--help"], 0), (&["config", "check"], 0)]
    {
        let mut command = Command::new(env!("CARGO_BIN_EXE_drystone"));
        command.args(args).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        drop((child.stdout.take(), child.stderr.take()));
        assert_eq!(child.wait().unwrap().code(), Some(code), "{args:?}");
    }
}

#[test]
fn called_etcdctl_it_is_etcdctl() {
    let folder = std::env::temp_dir().join(format!("drystone-link-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let link = folder.join("etcdctl");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_drystone"), &link).unwrap();
    let version = Command::new(&link).arg("version").output().unwrap();
    std::fs::remove_dir_all(&folder).unwrap();
    assert!(String::from_utf8(version.stdout).unwrap().starts_with("etcdctl version: "));
}

#[test]
fn shells_complete_commands_and_flags_of_every_program() {
    for shell in ["bash", "zsh", "fish"] {
        let script = drystone(&["completion", shell]);
        assert!(script.status.success());
        let script = String::from_utf8(script.stdout).unwrap();
        for arg in ["quota-backend-bytes", "endpoint", "grant-permission", "bench"] {
            assert!(script.contains(arg), "{shell} does not complete {arg}");
        }
    }
    let unknown = drystone(&["completion", "csh"]);
    assert!(!unknown.status.success());
}

#[test]
fn every_command_has_its_manual_page() {
    let folder = tempfile::tempdir().unwrap();
    let written = drystone(&["man", folder.path().to_str().unwrap()]);
    assert!(written.status.success(), "{}", String::from_utf8_lossy(&written.stderr));
    let page = std::fs::read_to_string(folder.path().join("drystone.1")).unwrap();
    assert!(page.contains("data\\-dir"), "{page}");
    assert!(!page.contains("max\\-wals"), "a flag without effect stands in the page");
    for name in ["drystone-ctl.1", "drystone-ctl-endpoint-status.1", "drystone-bench-put.1"] {
        assert!(folder.path().join(name).exists(), "{name} is missing");
    }

    let missing = drystone(&["man", "/nowhere/at/all"]);
    assert_eq!(missing.status.code(), Some(1));
    assert!(String::from_utf8(missing.stderr).unwrap().contains("is not a directory"));
}
