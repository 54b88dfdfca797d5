//! Generated chains get the same verdict and user as from etcd's TLS settings in Go.
//!
//! The Go program is `tests/drystone-cluster/go/chains`. For more chains, or for one:
//! `DRYSTONE_TLS_SEEDS=0..10500 cargo test -p drystone-tls --test it generated -- --nocapture`.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use drystone_tls::{Acceptor, Connector, Pair, Settings};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::{UnixListener, UnixStream};

const SEEDS: Range<u64> = 0..1000;
/// The focus of chains that only Drystone refuses, as docs/operate/tls.md says.
const STRICTER: &str = "stricter";
/// The program connects right after each report.
const CONNECT_MAX: Duration = Duration::from_secs(60);

fn seeds() -> Range<u64> {
    let Ok(range) = std::env::var("DRYSTONE_TLS_SEEDS") else { return SEEDS };
    let (first, end) = range.split_once("..").expect("DRYSTONE_TLS_SEEDS is FIRST..END");
    first.parse().unwrap()..end.parse().unwrap()
}

/// Builds the program; `false` without a Go that is new enough.
fn build(program: &Path) -> bool {
    let go = || {
        let mut go = Command::new("go");
        go.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/drystone-cluster/go"));
        go.env("CGO_ENABLED", "0").env("GOEXPERIMENT", "nojsonv2");
        go
    };
    if !go().args(["list", "-m"]).output().is_ok_and(|output| output.status.success()) {
        return false;
    }
    // The settings of `go/build`, which has compiled etcd's packages already.
    let flags = ["build", "-trimpath", "-buildvcs=false", "-o"];
    assert!(go().args(flags).arg(program).arg("./chains").status().unwrap().success());
    true
}

fn text<'a>(report: &'a Value, field: &str) -> &'a str {
    report[field].as_str().unwrap()
}

/// The user of a client, nothing for a server, or why the chain is refused.
async fn verify(report: &Value, folder: &Path, stream: UnixStream) -> Result<String, String> {
    let list = |field: &str| {
        serde_json::from_value::<Option<_>>(report[field].clone()).unwrap().unwrap_or_default()
    };
    let settings = Settings {
        pair: Some(Pair { cert: folder.join("own.crt"), key: folder.join("own.key") }),
        trusted_ca: Some(folder.join("ca.crt")),
        crl: Some(text(report, "CRL"))
            .filter(|name| !name.is_empty())
            .map(|name| folder.join(name)),
        allowed_cns: list("AllowedCNs"),
        allowed_hostnames: list("AllowedHostnames"),
        ..Settings::default()
    };
    let verdict = async {
        // The byte comes only if Go has accepted this side's signature too.
        let host = text(report, "Host");
        if !host.is_empty() {
            let connector = Connector::new(&settings, &[])?;
            connector.connect(stream, host).await?.read_u8().await?;
            return Ok(String::new());
        }
        let mut accepted = Acceptor::new(&settings)?.accept(stream, None).await?;
        accepted.stream.read_u8().await?;
        Ok(accepted.far_end.common_name.unwrap_or_default())
    };
    verdict.await.map_err(|error: Box<dyn std::error::Error>| error.to_string())
}

#[tokio::test]
async fn generated_chains_get_the_verdict_and_user_that_etcd_gives() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, seeds) = (folder.path(), seeds());
    if !build(&folder.join("chains")) {
        drystone_process::skip("Go");
        return;
    }
    let listener = UnixListener::bind(folder.join("drystone.sock")).unwrap();
    let mut program = Command::new(folder.join("chains"))
        .args([seeds.start.to_string(), seeds.end.to_string()])
        .current_dir(folder)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut counts = BTreeMap::<String, [u64; 2]>::new();
    let mut differences = Vec::new();
    for line in BufReader::new(program.stdout.take().unwrap()).lines() {
        let report: Value = serde_json::from_str(&line.unwrap()).unwrap();
        let (stream, _) =
            tokio::time::timeout(CONNECT_MAX, listener.accept()).await.unwrap().unwrap();
        let verdict = verify(&report, folder, stream).await;
        let (focus, is_refused) = (text(&report, "Focus"), !text(&report, "Refusal").is_empty());
        let is_right = match &verdict {
            // etcd's releases accept such an address, but Go 1.27 cannot parse it, and so has no verdict.
            _ if text(&report, "Refusal").contains("IPv4-mapped") => {
                focus != STRICTER || verdict.is_err()
            }
            _ if focus == STRICTER => !is_refused && verdict.is_err(),
            Ok(user) if text(&report, "Host").is_empty() => {
                !is_refused && user == text(&report, "User")
            }
            _ => is_refused == verdict.is_err(),
        };
        if !is_right {
            differences.push(format!("etcd: {report}\nDrystone: {verdict:?}"));
        }
        counts.entry(focus.to_owned()).or_default()[usize::from(is_refused)] += 1;
    }
    assert!(program.wait().unwrap().success());
    eprintln!("accepted and refused by etcd: {counts:?}");
    assert!(differences.is_empty(), "{} differ:\n{}", differences.len(), differences.join("\n"));
    assert_eq!(counts.values().flatten().sum::<u64>(), seeds.end - seeds.start);
    // Agreement means little where nearly all chains have the same verdict.
    for (focus, [accepted, refused]) in counts {
        let is_mixed = accepted.min(refused) * 10 >= accepted + refused;
        assert!(is_mixed || accepted + refused < 50 || focus == STRICTER, "{focus}");
    }
}
