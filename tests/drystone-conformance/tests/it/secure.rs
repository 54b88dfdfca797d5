//! `etcdctl` and members over TLS: certificates that are right, wrong, revoked and replaced.

use crate::tables::alone;
use drystone_cluster::{Program, SecureCluster};
use drystone_tls::testing::{Authority, Order, write};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// The `etcdctl`s of this machine, each version once.
fn etcdctls() -> Vec<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let first =
        drystone_cluster::built().map(Path::to_owned).into_iter().chain(["/usr/bin".into()]);
    let all = first.chain(std::env::split_paths(&path));
    let mut found: Vec<(PathBuf, Vec<u8>)> = Vec::new();
    for program in all.map(|folder| folder.join("etcdctl")) {
        let output = Command::new(&program).env("ETCDCTL_API", "3").arg("version").output();
        let Ok(output) = output else { continue };
        if output.status.success() && found.iter().all(|(_, version)| *version != output.stdout) {
            found.push((program, output.stdout));
        }
    }
    found.into_iter().map(|(program, _)| program).collect()
}

/// Runs `etcdctl` with the certificate of this name, or none.
fn etcdctl(program: &Path, cluster: &SecureCluster, name: Option<&str>, args: &[&str]) -> Output {
    let mut command = Command::new(program);
    let file = |name: &str| cluster.path(name).display().to_string();
    command
        .env("ETCDCTL_API", "3")
        .args(["--endpoints", &format!("https://{}", cluster.client_addresses()[0])])
        .args(["--cacert", &file("ca.crt"), "--dial-timeout=1s", "--command-timeout=3s"]);
    if let Some(name) = name {
        command.args(["--cert", &file(&format!("{name}.crt"))]);
        command.args(["--key", &file(&format!("{name}.key"))]);
    }
    command.args(args).output().unwrap_or_else(|error| panic!("{}: {error}", program.display()))
}

fn works(program: &Path, cluster: &SecureCluster, name: &str) {
    let put = etcdctl(program, cluster, Some(name), &["put", "a", name]);
    assert!(put.status.success(), "{} {name}: {put:?}", program.display());
    let get = etcdctl(program, cluster, Some(name), &["get", "a", "--print-value-only"]);
    assert_eq!(String::from_utf8_lossy(&get.stdout).trim(), name, "{}", program.display());
}

fn fails(program: &Path, cluster: &SecureCluster, name: Option<&str>) {
    let put = etcdctl(program, cluster, name, &["put", "a", "x"]);
    assert!(!put.status.success(), "{} {name:?}: {put:?}", program.display());
}

#[tokio::test(flavor = "multi_thread")]
async fn etcdctl_with_right_wrong_revoked_and_replaced_certificates() {
    let programs = etcdctls();
    if programs.is_empty() {
        drystone_process::skip("etcdctl");
        return;
    }
    let _turn = alone().await;
    let program = Program::drystone().unwrap_or_else(|error| panic!("{error}"));
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::new("A");
    let list = folder.path().join("revoked.crl");
    write(&list, &authority.revoke(&[0xbad]));
    let flag = format!("--client-crl-file={}", list.display());
    let cluster = SecureCluster::start(&program, 1, &authority, &[&flag]).await.unwrap();
    let issue = |authority: &Authority, name: &str, serial, days| {
        let order = Order { common_name: name, serial, days, ..Order::default() };
        cluster.issue(authority, name, &order);
    };
    issue(&authority, "alice", 7, 30);
    issue(&authority, "revoked", 0xbad, 30);
    issue(&authority, "over", 8, -1);
    issue(&Authority::new("A"), "stranger", 9, 30);
    for etcdctl in &programs {
        works(etcdctl, &cluster, "alice");
        for name in [Some("revoked"), Some("over"), Some("stranger"), None] {
            fails(etcdctl, &cluster, name);
        }
    }
    // Everything is replaced: both authorities, then the certificates, then the new one alone.
    let next = Authority::new("B");
    write(&cluster.path("ca.crt"), format!("{}{}", authority.pem, next.pem).as_bytes());
    programs.iter().for_each(|etcdctl| works(etcdctl, &cluster, "alice"));
    cluster.issue(&next, "member", &Order { common_name: "member", ..Order::default() });
    issue(&next, "bob", 10, 30);
    for etcdctl in &programs {
        works(etcdctl, &cluster, "alice");
        works(etcdctl, &cluster, "bob");
    }
    write(&cluster.path("ca.crt"), next.pem.as_bytes());
    for etcdctl in &programs {
        works(etcdctl, &cluster, "bob");
        fails(etcdctl, &cluster, Some("alice"));
    }
    // One that is revoked now is kept out from now on.
    write(&list, &next.revoke(&[10]));
    programs.iter().for_each(|etcdctl| fails(etcdctl, &cluster, Some("bob")));
}
