//! The proxy's own certificate.

use crate::proxy::{ANSWER_MAX, Proxy};
use drystone_api::etcdserverpb::RangeRequest;
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_cluster::{Program, SecureCluster};
use drystone_tls::testing::{Authority, Order};
use std::time::Duration;

/// Regression: it was checked at the start only, and then every client was the user of the new one.
#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_with_a_common_name_is_never_presented() {
    let (program, authority) = (Program::drystone().unwrap(), Authority::new("A"));
    let mut cluster = SecureCluster::start(&program, 1, &authority, &[]).await.unwrap();
    let endpoints = [format!("https://{}", cluster.client_addresses()[0])];
    let flags = [("cacert", "ca.crt"), ("cert", "proxy.crt"), ("key", "proxy.key")]
        .map(|(flag, file)| format!("--{flag}={}", cluster.path(file).display()));
    let flags = flags.each_ref().map(String::as_str);
    let named = |common_name| Order { common_name, ..Order::default() };
    let refusal = "cert has non empty Common Name (root)";

    cluster.issue(&authority, "proxy", &named("root"));
    let output = Proxy::command(&endpoints, &flags).0.output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && stderr.contains(refusal), "{stderr}");

    cluster.issue(&authority, "proxy", &named(""));
    let (_proxy, client) = Proxy::start(&endpoints, &flags).await;
    let mut kv = KvClient::new(client.transport());
    let mut read = async || kv.range(RangeRequest { key: "a".into(), ..Default::default() }).await;
    read().await.unwrap();

    cluster.issue(&authority, "proxy", &named("root"));
    cluster.kill(0);
    cluster.spawn(0).unwrap();
    cluster.ready(0, "client").await.unwrap();
    let refused_then_served = async {
        while !read().await.unwrap_err().message().contains(refusal) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        cluster.issue(&authority, "proxy", &named(""));
        while read().await.is_err() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(ANSWER_MAX, refused_then_served).await.unwrap();
}
