//! Compares Drystone with etcd, where it is installed.

use super::refusals::by_kind;
use super::table::{Key, ROWS};
use super::{WAYS, Way, file, give};
use drystone_process::WAIT_MAX;
use std::collections::BTreeSet;
use std::process::Command;

/// Flags for which etcd 3.4 and 3.5 have other texts: they had other types, and an invalid log
/// level made etcd panic.
const OTHER_MESSAGES: &[&str] = &["v2-deprecation", "log-level", "max-concurrent-streams"];

/// Keys of the file that 3.5 did not have, and one whose error names another flag.
const OTHER_KEYS: &[&str] = &[
    "socket-reuse-port",
    "socket-reuse-address",
    "client-cert-allowed-hostname",
    "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname",
    "advertise-client-urls",
];

/// In 3.4 the log of a refusal had another format, so only the command line is compared.
fn ways(version: &str) -> &'static [Way] {
    if version.contains("etcd Version: 3.4") { &[Way::Flag] } else { &WAYS }
}

#[test]
fn etcd_refuses_bad_values_with_the_same_errors() {
    let Ok(version) = Command::new("etcd").arg("--version").output() else {
        drystone_process::skip("etcd in PATH");
        return;
    };
    let version = String::from_utf8_lossy(&version.stdout).into_owned();
    let help = Command::new("etcd").arg("--help").output().unwrap();
    let help = String::from_utf8_lossy(&help.stdout).into_owned();
    let folder = tempfile::tempdir().unwrap();
    // The error of a wrong type comes from Go's JSON decoder. Releases before 3.7 are compiled with
    // a Go that leaves out the names of embedded structs.
    let names_embedded =
        !["Version: 3.4", "Version: 3.5", "Version: 3.6"].iter().any(|old| version.contains(old));
    let mut seen = BTreeSet::new();
    let mut compared = 0;
    for row in ROWS.iter().filter(|row| !OTHER_MESSAGES.contains(&row.name)) {
        if !help.contains(&format!("  --{} ", row.name)) {
            continue;
        }
        for way in ways(&version) {
            let Some((value, message, code)) = by_kind(row, *way) else { continue };
            // One variable and one key of each kind are sufficient.
            let block = if let Key::At(_, block) = row.key { block } else { "" };
            let is_new = *way == Way::Flag || seen.insert((*way, row.kind, block));
            if !is_new || *way == Way::File && OTHER_KEYS.contains(&row.name) {
                continue;
            }
            // An etcd that accepts the value would keep running. `timeout` also ends the children of a script.
            let mut etcd = Command::new("timeout");
            etcd.args(["--signal=KILL", &WAIT_MAX.as_secs().to_string(), "etcd"]);
            let text = file(&[(row, value.to_owned())]);
            give(&mut etcd, folder.path(), *way, &[(row, value)], &text);
            let output = etcd.output().unwrap();
            let stderr = String::from_utf8_lossy(&output.stderr);
            let what = format!("{} by {way:?}: {stderr}", row.name);
            let message = if names_embedded { message } else { without_embedded(&message) };
            assert!(stderr.replace("\\\"", "\"").contains(&message), "{message}: {what}");
            assert_eq!(output.status.code(), Some(code), "{what}");
            compared += 1;
        }
    }
    assert!(compared > 20, "only {compared} flags were compared");
}

fn without_embedded(message: &str) -> String {
    message.replace(".Config.", ".").replace(".configJSON.", ".")
}
