//! Sends the same requests to this server and to etcd 3.5 or later.

use super::ask::{Answer, ask};
use crate::{config_with, start_as};
use drystone_cluster::{Cluster, Launch, Program};

const HOSTS: &str = "--host-whitelist=127.0.0.1,localhost";
const ORIGINS: &str = "--cors=http://a.example:80";

/// Method, path and header lines. The responses must be the same, apart from some headers that
/// [`without_volatile_headers`] removes.
const ASKED: &[(&str, &str, &[&str])] = &[
    ("GET", "/health", &[]),
    ("GET", "/health?serializable=true", &[]),
    ("GET", "/health?exclude=NOSPACE&exclude=NOBODY", &[]),
    ("POST", "/health", &[]),
    ("HEAD", "/version", &[]),
    ("POST", "/version", &[]),
    ("DELETE", "/debug/vars", &[]),
    ("GET", "/", &[]),
    ("GET", "/nothing", &[]),
    ("GET", "/v2/keys", &[]),
    ("GET", "/config/local/log", &[]),
    ("GET", "/debug/pprof/", &[]),
    ("OPTIONS", "/anything", &[]),
    ("OPTIONS", "/health", &["Origin: http://a.example:80"]),
    ("GET", "/health", &["Origin: http://a.example:80"]),
    ("GET", "/health", &["Origin: http://b.example"]),
    ("GET", "/health", &["Host: evil.example:80"]),
    ("OPTIONS", "/health", &["Host: evil.example"]),
    ("GET", "/health", &["Host: localhost:1"]),
];

/// A response without headers that differ each time.
fn without_volatile_headers(mut answer: Answer) -> Answer {
    for header in ["date", "connection"] {
        answer.headers.remove(header);
    }
    answer
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_are_etcds() {
    let program = match Program::etcd() {
        Ok(program) if !program.version().starts_with("3.4.") => program,
        _ => return drystone_process::skip("etcd 3.5 or later"),
    };
    let launch = Launch { flags: vec![HOSTS.to_owned(), ORIGINS.to_owned()], ..Launch::of(1) };
    let etcd = Cluster::start(&program, &launch).await.unwrap();
    let etcd_address = etcd.endpoints()[0].parse().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let (server, _channel) = start_as(config_with(folder.path(), &[HOSTS, ORIGINS])).await;
    let mut differ = Vec::new();
    for (method, path, lines) in ASKED {
        let theirs = without_volatile_headers(ask(etcd_address, method, path, lines).await);
        let ours =
            without_volatile_headers(ask(server.client_addresses()[0], method, path, lines).await);
        if theirs != ours {
            differ.push(format!("{method} {path} {lines:?}\n  etcd: {theirs:?}\n  here: {ours:?}"));
        }
    }
    assert!(differ.is_empty(), "{}", differ.join("\n"));
    server.stop().await;
}
