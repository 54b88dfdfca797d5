//! A server that runs as a process of its own, on free loopback ports.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

/// How long a server may take for anything, on a machine that is busy.
const WAIT_MAX: Duration = Duration::from_secs(120);
/// Pause between two looks.
const PAUSE: Duration = Duration::from_millis(20);

/// The program: `$DRYSTONE_BIN`, else the one that cargo has put beside this test.
pub(crate) fn drystone() -> PathBuf {
    if let Some(path) = std::env::var_os("DRYSTONE_BIN") {
        return path.into();
    }
    // This test is target/debug/deps/it-….
    let test = std::env::current_exe().unwrap();
    let path = test.ancestors().nth(2).unwrap().join("drystone");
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

/// A loopback port that nobody listens on. It lies below those that the system gives to clients.
fn free_port() -> u16 {
    const FIRST: u16 = 10_000;
    const COUNT: u16 = 20_000;
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let begin = std::process::id().wrapping_mul(131) % u32::from(COUNT);
    for _ in 0..COUNT {
        let step = u32::from(NEXT.fetch_add(1, Ordering::Relaxed));
        let port = FIRST + u16::try_from((begin + step) % u32::from(COUNT)).unwrap();
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            return port;
        }
    }
    panic!("no port is free");
}

/// Addresses of one member.
#[derive(Clone, Debug)]
pub(crate) struct Addresses {
    /// `127.0.0.1:PORT` for clients.
    pub(crate) client: String,
    /// `127.0.0.1:PORT` for other members.
    pub(crate) peer: String,
}

impl Addresses {
    pub(crate) fn free() -> Self {
        let address = || format!("127.0.0.1:{}", free_port());
        Self { client: address(), peer: address() }
    }
}

/// A running server. Dropping it kills it.
#[derive(Debug)]
pub(crate) struct Server {
    child: Child,
    log: PathBuf,
    pub(crate) addresses: Addresses,
}

impl Server {
    /// Starts the only member of a cluster and waits until it serves.
    pub(crate) fn start(folder: &Path, flags: &[&str]) -> Self {
        let addresses = Addresses::free();
        let cluster = format!("--initial-cluster=default=http://{}", addresses.peer);
        let mut server = Self::spawn(folder, addresses, &[&[cluster.as_str()], flags].concat());
        server.wait_until_ready();
        server
    }

    /// Starts a member whose data lies in `folder/data`.
    pub(crate) fn spawn(folder: &Path, addresses: Addresses, flags: &[&str]) -> Self {
        let log = folder.join("log");
        let stream = std::fs::File::options().create(true).append(true).open(&log).unwrap();
        let Addresses { client, peer } = &addresses;
        let child = command(&[])
            .arg(format!("--data-dir={}", folder.join("data").display()))
            .arg(format!("--listen-client-urls=http://{client}"))
            .arg(format!("--advertise-client-urls=http://{client}"))
            .arg(format!("--listen-peer-urls=http://{peer}"))
            .arg(format!("--initial-advertise-peer-urls=http://{peer}"))
            .args(flags)
            .current_dir(folder)
            .stdin(Stdio::null())
            .stdout(stream.try_clone().unwrap())
            .stderr(stream)
            .spawn()
            .unwrap();
        Self { child, log, addresses }
    }

    pub(crate) fn wait_until_ready(&mut self) {
        let since = Instant::now();
        while get(&self.addresses.client, "/readyz").is_none_or(|(status, _)| status != 200) {
            let ended = self.child.try_wait().unwrap();
            let log = || std::fs::read_to_string(&self.log).unwrap();
            assert!(ended.is_none(), "the server ended by {ended:?}:\n{}", log());
            assert!(since.elapsed() < WAIT_MAX, "the server does not get ready:\n{}", log());
            std::thread::sleep(PAUSE);
        }
    }

    /// Ends it as a service manager does, and waits for the end.
    pub(crate) fn stop(mut self) {
        let pid = self.child.id().to_string();
        assert!(Command::new("kill").args(["-TERM", &pid]).status().unwrap().success());
        let since = Instant::now();
        while self.child.try_wait().unwrap().is_none() {
            assert!(since.elapsed() < WAIT_MAX, "the server does not stop");
            std::thread::sleep(PAUSE);
        }
    }

    /// `drystone ctl` with this server as its endpoint.
    pub(crate) fn ctl(&self, words: &[&str]) -> Command {
        let mut command = command(&["ctl", "--endpoints", &self.addresses.client]);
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

impl Drop for Server {
    fn drop(&mut self) {
        // Fails only when it has ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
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
