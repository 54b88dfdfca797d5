//! A server that runs as a process of its own, on free loopback ports.

use drystone_process::{Process, Signal, Urls, WAIT_MAX};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// The program: `$DRYSTONE_BIN`, else the one that cargo has put beside this test.
pub(crate) fn drystone() -> PathBuf {
    if let Some(path) = std::env::var_os("DRYSTONE_BIN") {
        return path.into();
    }
    // This test is target/debug/build/CRATE/HASH/out/it-….
    let test = std::env::current_exe().unwrap();
    let path = test.ancestors().nth(5).unwrap().join("drystone");
    let missing = "build it with `cargo build -p drystone`, or name one in DRYSTONE_BIN";
    assert!(path.is_file(), "there is no {}: {missing}", path.display());
    path
}

/// The program with these words, and no variable of whoever runs the test.
pub(crate) fn command(words: &[&str]) -> Command {
    let mut command = Command::new(drystone());
    command.args(words).env_clear();
    if let Some(path) = std::env::var_os("PATH") {
        command.env("PATH", path);
    }
    command
}

/// A running server. Dropping it kills it.
#[derive(Debug)]
pub(crate) struct Server {
    process: Process,
    pub(crate) urls: Urls,
}

impl Server {
    /// Starts the only member of a cluster and waits until it serves.
    pub(crate) fn start(folder: &Path, flags: &[&str]) -> Self {
        let urls = Urls::free();
        let cluster = format!("--initial-cluster=default={}", urls.peer);
        let mut server = Self::spawn(folder, urls, &[&[cluster.as_str()], flags].concat());
        server.wait_until_ready();
        server
    }

    /// Starts a member whose data lies in `folder/data`.
    pub(crate) fn spawn(folder: &Path, urls: Urls, flags: &[&str]) -> Self {
        let mut server = command(&[&format!("--data-dir={}", folder.join("data").display())]);
        server.args(urls.flags()).args(flags).current_dir(folder);
        Self { process: Process::start(&mut server, &folder.join("log")).unwrap(), urls }
    }

    pub(crate) fn wait_until_ready(&mut self) {
        let address = self.urls.client_address();
        self.process.wait_until(|| matches!(get(address, "/readyz"), Some((200, _))));
    }

    /// Ends it as a service manager does, and waits for the end.
    pub(crate) fn stop(mut self) {
        self.process.end(Signal::TERM);
    }

    /// `drystone ctl` with this server as its endpoint.
    pub(crate) fn ctl(&self, words: &[&str]) -> Command {
        let mut command = command(&["ctl", "--endpoints", self.urls.client_address()]);
        command.args(words);
        command
    }

    /// What a command of `drystone ctl` prints, which must succeed.
    pub(crate) fn ask(&self, words: &[&str]) -> String {
        let output: Output = self.ctl(words).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{words:?}: {error}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// The same, in JSON.
    pub(crate) fn ask_json(&self, words: &[&str]) -> serde_json::Value {
        serde_json::from_str(&self.ask(&[words, &["-w", "json"]].concat())).unwrap()
    }
}

/// The status and the body of an HTTP request; `None` when nobody answers.
pub(crate) fn request(address: &str, method: &str, path: &str) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(WAIT_MAX)).unwrap();
    // HTTP/1.0, so that the body comes in one piece and ends with the connection.
    write!(stream, "{method} {path} HTTP/1.0\r\nHost: {address}\r\nContent-Length: 0\r\n\r\n")
        .ok()?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).ok()?;
    let answer = String::from_utf8_lossy(&answer);
    let (head, body) = answer.split_once("\r\n\r\n")?;
    Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
}

pub(crate) fn get(address: &str, path: &str) -> Option<(u16, String)> {
    request(address, "GET", path)
}
