//! Authentication, joining and the audit log on embedded servers.

use super::{READY_MAX, eventually, put};
use drystone_api::etcdserverpb::AuthRoleAddRequest;
use drystone_client::Client;
use drystone_process::free_ports;
use drystone_server::{ErrorKind, Server, Settings};
use std::path::Path;

/// Returns the server and its client URL.
async fn start(folder: &Path, name: &str, flags: &[String]) -> (Server, String) {
    let (server, url) = launch(folder, name, flags).await;
    tokio::time::timeout(READY_MAX, server.ready()).await.unwrap().unwrap();
    (server, url)
}

/// [`start`], without waiting until the server is ready.
async fn launch(folder: &Path, name: &str, flags: &[String]) -> (Server, String) {
    let ports = free_ports(2).unwrap();
    let [client, peer] = [0, 1].map(|n| format!("http://127.0.0.1:{}", ports[n]));
    let own = [
        format!("--name={name}"),
        format!("--data-dir={}", folder.join(name).display()),
        format!("--listen-client-urls={client}"),
        format!("--advertise-client-urls={client}"),
        format!("--listen-peer-urls={peer}"),
        format!("--initial-advertise-peer-urls={peer}"),
        "--bcrypt-cost=4".to_owned(),
    ];
    let settings = Settings::parse(own.iter().chain(flags), []).unwrap();
    (Server::builder(settings).start().await.unwrap(), client)
}

fn connect(url: &str) -> Client {
    drystone_client::Config::parse([url]).and_then(Client::new).unwrap()
}

/// Regression: the file was dropped, and everyone was served. The test's runtime has only one thread.
#[tokio::test]
async fn an_auth_file_turns_authentication_on() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("auth.yaml");
    std::fs::write(&file, "users:\n  root: {password: secret}\n").unwrap();
    let (server, url) =
        start(folder.path(), "a", &[format!("--initial-auth-file={}", file.display())]).await;

    let refused = connect(&url).put(put("k", "v")).await.unwrap_err();
    assert!(refused.to_string().contains("user name is empty"), "{refused}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_auth_file_that_does_not_apply_is_an_error_and_nobody_is_served() {
    let folder = tempfile::tempdir().unwrap();
    let (server, url) = start(folder.path(), "a", &[]).await;
    connect(&url).role_add(AuthRoleAddRequest { name: "unused".into() }).await.unwrap();
    server.stop().await;

    let file = folder.path().join("auth.yaml");
    std::fs::write(&file, "users:\n  root: {password: secret}\n").unwrap();
    let (server, _) =
        launch(folder.path(), "a", &[format!("--initial-auth-file={}", file.display())]).await;
    let refusal = tokio::time::timeout(READY_MAX, server.ready()).await.unwrap().unwrap_err();
    assert!(refusal.to_string().contains("without authentication"), "{refusal}");
    assert_eq!(refusal.kind(), ErrorKind::InitialAuth);

    let address = server.client_addresses()[0];
    eventually(|| async { std::net::TcpStream::connect(address).err() }).await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_joins_takes_the_lead_by_its_priority_and_keeps_an_audit_log() {
    let folder = tempfile::tempdir().unwrap();
    let audit = folder.path().join("audit.log");
    let (first, url) = start(folder.path(), "a", &[]).await;
    let flags = [
        format!("--join={url}"),
        "--leader-priority=100".to_owned(),
        format!("--audit-log-path={}", audit.display()),
    ];
    let (second, _) = start(folder.path(), "b", &flags).await;

    eventually(|| async { second.is_leader().then_some(()) }).await;
    connect(&url).put(put("audited", "v")).await.unwrap();
    eventually(|| async { std::fs::read_to_string(&audit).unwrap().find("audited") }).await;
    first.stop().await;
    second.stop().await;
}
