//! A gRPC proxy as a process, and access to the cluster behind it.

use drystone_client::{Client, Config};
use drystone_cluster::{Cluster, Program, free_ports};
use drystone_process::Process;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Timeout of what would hang after a failure.
pub(crate) const ANSWER_MAX: Duration = Duration::from_secs(120);

/// Ends with the value.
pub(crate) struct Proxy {
    _process: Process,
    pub(crate) address: String,
}

impl Proxy {
    /// The command for a proxy, and its address.
    pub(crate) fn command(endpoints: &[String], flags: &[&str]) -> (Command, String) {
        let address = format!("127.0.0.1:{}", free_ports(1).unwrap()[0]);
        let mut command = Command::new(Program::drystone().unwrap().path());
        command.args(["grpc-proxy", "start", "--listen-addr", &address]);
        command.args(["--advertise-client-url", &address, "--endpoints", &endpoints.join(",")]);
        command.args(flags);
        (command, address)
    }

    /// A proxy that listens, and a client of it.
    pub(crate) async fn start(endpoints: &[String], flags: &[&str]) -> (Self, Client) {
        let (mut command, address) = Self::command(endpoints, flags);
        let client = Client::new(Config::parse([&address]).unwrap()).unwrap();
        let process = Process::start(&mut command, Path::new("/dev/null")).unwrap();
        let proxy = Self { _process: process, address };
        let connected = async {
            while client.transport().connect().await.is_err() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(ANSWER_MAX, connected).await.unwrap();
        (proxy, client)
    }
}

/// Runs `drystone ctl` against the first member.
pub(crate) fn ctl(cluster: &Cluster, arguments: &[&str]) {
    let mut command = Command::new(Program::drystone().unwrap().path());
    command.args(["ctl", "--endpoints", &cluster.endpoints()[0]]).args(arguments);
    let output = tokio::task::block_in_place(|| command.output()).unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// Waits until a metric of the first member has this value.
pub(crate) async fn await_metric(cluster: &Cluster, name: &str, value: i64) {
    let address = cluster.members()[0].client_address();
    let request = format!("GET /metrics HTTP/1.0\r\nHost: {address}\r\n\r\n");
    let expected = format!("{name} {value}");
    let mut page = String::new();
    let reached = async {
        while !page.lines().any(|line| line == expected) {
            tokio::time::sleep(Duration::from_millis(20)).await;
            let mut stream = TcpStream::connect(address).await.unwrap();
            stream.write_all(request.as_bytes()).await.unwrap();
            page.clear();
            stream.read_to_string(&mut page).await.unwrap();
        }
    };

    let is_reached = tokio::time::timeout(ANSWER_MAX, reached).await.is_ok();
    assert!(is_reached, "{:?}", page.lines().find(|line| line.starts_with(name)));
}
