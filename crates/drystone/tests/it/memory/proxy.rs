//! HAProxy with HTTP/2 on both sides, and its default flow control.

use drystone_process::{Process, free_ports, skip};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

pub(super) struct Proxy {
    pub(super) address: String,
    _process: Process,
}

impl Proxy {
    /// `None` if HAProxy is not installed.
    pub(super) fn start(dir: &Path, member: &str) -> Option<Self> {
        if Command::new("haproxy").arg("-v").output().is_err() {
            skip("haproxy");
            return None;
        }

        let address = format!("127.0.0.1:{}", free_ports(1).unwrap()[0]);
        let settings = format!(
            "global\n maxconn 400\n\
             defaults\n mode http\n timeout connect 10s\n timeout client 1h\n timeout server 1h\n\
             listen store\n bind {address} proto h2\n server member {member} proto h2\n"
        );
        std::fs::write(dir.join("haproxy.cfg"), settings).unwrap();
        let mut haproxy = Command::new("haproxy");
        haproxy.args(["-db", "-f", "haproxy.cfg"]).current_dir(dir);

        let mut process = Process::start(&mut haproxy, &dir.join("haproxy.log")).unwrap();
        process.wait_until(|| TcpStream::connect(&address).is_ok());
        Some(Self { address, _process: process })
    }
}
