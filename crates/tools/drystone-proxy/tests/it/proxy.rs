//! A gRPC proxy as a process.

use drystone_client::{Client, Config};
use drystone_cluster::{Program, free_ports};
use drystone_process::Process;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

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
