//! `drystone bench` with TLS and authentication.

use crate::{program, run};
use drystone_api::etcdserverpb::AuthUserChangePasswordRequest;
use drystone_client::{Client, Keys};
use drystone_cluster::SecureCluster;
use drystone_tls::testing::Authority;
use serde_json::Value;
use std::time::Duration;

/// Runs `drystone` with a line in which `TLS` stands for the flags with the client's files.
fn with_files(cluster: &SecureCluster, line: &str) -> Result<String, String> {
    let dir = cluster.folder().display();
    let tls = format!("--cacert={dir}/ca.crt --cert={dir}/client.crt --key={dir}/client.key");
    let line =
        format!("{} --endpoints={}", line.replace("TLS", &tls), cluster.client_addresses()[0]);
    run(&Vec::from_iter(line.split(' ')))
}

fn report(cluster: &SecureCluster, line: &str) -> Value {
    serde_json::from_str(&with_files(cluster, &format!("bench {line} --json")).unwrap()).unwrap()
}

async fn start(flags: &[&str]) -> SecureCluster {
    let flags = [&["--client-cert-auth"], flags].concat();
    SecureCluster::start(&program(), 1, &Authority::new("bench"), &flags).await.unwrap()
}

#[tokio::test]
async fn bench_presents_a_certificate_and_explains_a_rejection() {
    let cluster = start(&[]).await;
    let pods = report(&cluster, "pods TLS --keys 20 --nodes 5 --total 30");
    assert_eq!([&pods["load"]["done"], &pods["events_missing"]], [30, 0]);

    let ca = cluster.path("ca.crt");
    let error = with_files(&cluster, &format!("bench put --cacert={}", ca.display())).unwrap_err();
    assert!(error.contains("check --cert and --key"), "{error}");
    let error = with_files(&cluster, "bench put --cacert=missing.crt").unwrap_err();
    assert!(error.contains("missing.crt"), "{error}");
    for (line, advice) in [("put", "use an https endpoint"), ("--cert=c put", "also needs --key")] {
        let error = with_files(&cluster, &format!("bench {line}")).unwrap_err();
        assert!(error.contains(advice), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn bench_logs_in_and_replaces_a_rejected_token() {
    let cluster = start(&["--bcrypt-cost=4"]).await;
    // As with etcd's client, a user is harmless while authentication is disabled.
    assert_eq!(report(&cluster, "put TLS --user=root:secret --total 5")["load"]["done"], 5);
    for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
        with_files(&cluster, &format!("ctl {line} TLS")).unwrap();
    }

    let watch = report(&cluster, "watch TLS --user=root --password=secret --watchers 2 --total 5");
    assert_eq!(watch["events_missing"], 0);
    for (flags, cause) in [("root:wrong", "authentication failed"), ("root", "has no password")] {
        let error = with_files(&cluster, &format!("bench put TLS --user={flags}")).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }

    with_files(&cluster, "ctl user add app:secret TLS --user=root:secret").unwrap();
    let error = with_files(&cluster, "bench --password=secret watch TLS --user=app").unwrap_err();
    assert!(error.contains("permission denied"), "{error}");

    // A change of the password ends the user's tokens.
    let config = cluster.client(0, "client").unwrap().with_password("root", "secret");
    let root = Client::connect(config).await.unwrap();
    let line = "put TLS --user=root:secret --prefix long --clients 2 --rate 20 --duration 3s";
    let puts = tokio::task::spawn_blocking(move || (report(&cluster, line), cluster));
    while root.kv().range(Keys::prefix("long")).await.unwrap().kvs.is_empty() {
        assert!(!puts.is_finished());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let (name, password) = ("root".to_owned(), "secret".to_owned());
    let change = AuthUserChangePasswordRequest { name, password, ..Default::default() };
    root.user_change_password(change).await.unwrap();
    assert_eq!(puts.await.unwrap().0["load"]["errors"], 0);
}

/// Regression: with an operator's `env` file in the shell, a benchmark filled the production cluster.
#[test]
fn bench_connects_only_to_the_endpoints_on_its_command_line() {
    let production = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    production.set_nonblocking(true).unwrap();
    for kind in ["put", "range", "pods"] {
        let mut bench = std::process::Command::new(crate::DRYSTONE);
        bench.env("ETCDCTL_ENDPOINTS", production.local_addr().unwrap().to_string());
        let output = bench.args(["bench", kind]).output().unwrap();

        let error = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && error.contains("--endpoints is required"), "{error}");
        assert_eq!(production.accept().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
    }
}
