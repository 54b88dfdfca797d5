//! Checks the files in `packaging/` against the binary and the tools that read them.

use super::{drystone, stdout_of};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The highest allowed exposure of `systemd-analyze security`, in tenths.
const EXPOSURE_MAX: &str = "19";
/// Set this variable to 1 to run the tests that need Python and the network.
const SWITCH: &str = "DRYSTONE_PYTHON_TESTS";

fn folder(of: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../packaging").join(of)
}

fn files(of: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder(of)).unwrap();
    entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_file()).collect()
}

/// The parts of a text that begin with `prefix` and continue with characters for which `keeps` is
/// true.
fn tokens<'a>(text: &'a str, prefix: &str, keeps: fn(char) -> bool) -> BTreeSet<&'a str> {
    text.match_indices(prefix)
        .map(|(at, _)| &text[at..])
        .map(|token| &token[..token.find(|c| !keeps(c)).unwrap_or(token.len())])
        .filter(|token| token.len() > prefix.len())
        .collect()
}

#[test]
fn every_flag_and_variable_that_packaging_names_is_one_of_the_server() {
    let help = String::from_utf8(drystone(&["--help"]).stdout).unwrap();
    let flags = tokens(&help, "--", |c| c.is_ascii_lowercase() || c == '-');
    let variables: BTreeSet<String> = flags
        .iter()
        .map(|flag| format!("ETCD_{}", flag[2..].to_uppercase().replace('-', "_")))
        .collect();
    let mut seen = 0;
    let chart = folder("../deploy/helm/drystone/templates/statefulset.yaml");
    for path in ["kubernetes", "systemd"].into_iter().flat_map(files).chain([chart]) {
        let text = std::fs::read_to_string(&path).unwrap();
        // The flags in this line of postinst are not the server's.
        let settings = text.lines().filter(|it| it.contains('=') && !it.contains("deb-systemd"));
        for line in settings {
            for flag in tokens(line, "--", |c| c.is_ascii_lowercase() || c == '-') {
                assert!(flags.contains(flag), "{} names {flag}", path.display());
                seen += 1;
            }
            for variable in tokens(line, "ETCD_", |c| c.is_ascii_uppercase() || c == '_') {
                assert!(variables.contains(variable), "{} names {variable}", path.display());
                seen += 1;
            }
        }
    }
    assert!(seen > 40, "only {seen} settings were found, so this test reads too little");
}

#[test]
fn the_unit_is_closed_to_almost_everything() {
    let mut analyze = Command::new("systemd-analyze");
    analyze.args(["security", "--offline=true", "--threshold", EXPOSURE_MAX]);
    let Ok(output) = analyze.arg(folder("systemd/drystone.service")).output() else {
        drystone_process::skip("systemd-analyze, of Debian's package systemd");
        return;
    };
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}

/// By default systemd stops restarting after five failures within ten seconds.
#[test]
fn the_service_is_started_again_for_as_long_as_it_fails() {
    let unit = std::fs::read_to_string(folder("systemd/drystone.service")).unwrap();
    let section = |name: &str| {
        let (_, rest) = unit.split_once(&format!("[{name}]\n")).unwrap();
        rest.split("\n[").next().unwrap().lines().map(str::to_owned).collect::<Vec<_>>()
    };
    assert!(section("Unit").contains(&"StartLimitIntervalSec=0".to_owned()), "{unit}");
    assert!(section("Service").contains(&"Restart=on-failure".to_owned()), "{unit}");
    assert!(section("Service").contains(&"RestartForceExitStatus=SIGHUP".to_owned()), "{unit}");
}

#[test]
fn the_service_can_write_to_the_paths_that_the_manual_suggests() {
    const SETTINGS: [&str; 5] =
        ["audit-log-path", "access-log", "log-outputs", "backup-url", "wal-dir"];
    let unit = std::fs::read_to_string(folder("systemd/drystone.service")).unwrap();
    let writable: Vec<PathBuf> = unit
        .lines()
        .filter_map(|line| match line.split_once('=')? {
            ("StateDirectory", name) => Some(Path::new("/var/lib").join(name)),
            ("LogsDirectory", name) => Some(Path::new("/var/log").join(name)),
            ("ReadWritePaths", path) => Some(path.trim_start_matches('-').into()),
            _ => None,
        })
        .collect();

    let mut seen = 0;
    for page in ["../docs/start", "../docs/operate"].into_iter().flat_map(files) {
        // This makes variables look like flags.
        let text = std::fs::read_to_string(&page).unwrap().to_lowercase().replace('_', "-");
        let words: Vec<&str> = text.split([' ', '=', '`', '\n']).collect();
        for pair in words.windows(2) {
            let path = Path::new(pair[1].trim_start_matches("file://"));
            // `s/^NAME=//p` is a sed command, not a path.
            let is_path = path.is_absolute() && !pair[1].starts_with("//");
            if is_path && SETTINGS.iter().any(|name| pair[0].ends_with(name)) {
                let is_writable = writable.iter().any(|dir| path.starts_with(dir));
                assert!(is_writable, "{}: {pair:?} is read-only in the unit", page.display());
                seen += 1;
            }
        }
    }
    assert!(seen >= 2, "only {seen} paths were found, so this test reads too little");
}

/// A default or relative `--data-dir` must be the same directory as in etcd's image.
#[test]
fn the_image_etcd_has_the_working_directory_of_etcds_image() {
    let file = std::fs::read_to_string(folder("Dockerfile")).unwrap();
    let stage = file.split("\nFROM ").find(|stage| stage.starts_with("base AS etcd\n")).unwrap();
    assert!(stage.lines().any(|line| line == "WORKDIR /var/lib/etcd"), "{stage}");
}

/// The arguments of etcd's image, and those of Drystone's.
#[test]
fn the_image_starts_what_is_named_first() {
    let bin = tempfile::tempdir().unwrap();
    for name in ["drystone", "etcd", "etcdctl", "etcdutl"] {
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_drystone"), bin.path().join(name)).unwrap();
    }
    let path = format!("{}:/usr/bin:/bin", bin.path().display());
    let etcd = bin.path().join("etcd").display().to_string();
    for (args, begins) in [
        (&["--version"][..], "etcd Version: "),
        (&["etcd", "--version"], "etcd Version: "),
        (&[&etcd, "--version"], "etcd Version: "),
        (&["sh", "-c", "exec etcd --version"], "etcd Version: "),
        (&["etcdctl", "version"], "etcdctl version: "),
        (&["ctl", "version"], "etcdctl version: "),
        (&["etcdutl", "version"], "etcdutl version: "),
        (&["utl", "version"], "etcdutl version: "),
    ] {
        let stdout = stdout_of(Command::new(folder("entrypoint.sh")).args(args).env("PATH", &path));
        assert!(stdout.starts_with(begins), "{args:?}: {stdout}");
    }
    // Without arguments it is the server, which does not start with invalid settings.
    let mut alone = Command::new(folder("entrypoint.sh"));
    alone.env_clear().env("PATH", &path).env("ETCD_HEARTBEAT_INTERVAL", "0");
    let output = alone.output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("--heartbeat-interval must be >0"));
}

#[test]
fn the_manifests_are_what_kubernetes_takes() {
    if std::env::var_os(SWITCH).is_none_or(|value| value != "1") {
        drystone_process::skip(&format!("{SWITCH}=1, python3 with venv, and the network for pip"));
        return;
    }
    let venv = Path::new(env!("CARGO_TARGET_TMPDIR")).join("kubernetes-venv");
    let validate = venv.join("bin/kubernetes-validate");
    if !validate.exists() {
        stdout_of(Command::new("python3").args(["-m", "venv", "--clear"]).arg(&venv));
        let wanted = ["install", "--quiet", "kubernetes-validate==1.37.0"];
        stdout_of(Command::new(venv.join("bin/pip")).args(wanted));
    }
    stdout_of(Command::new(&validate).arg("--strict").args(files("kubernetes")));
}
