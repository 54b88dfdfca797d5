//! Runs each example of the last release.

use drystone_testing::Cluster;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// `find_bug` simulates about half an hour, in an unoptimized build.
const WAIT_MAX: Duration = Duration::from_secs(900);

/// The examples that have a test of their own.
const WITH_INPUT: [&str; 6] =
    ["contents", "hello", "put_and_watch", "replicated_map", "replicated_store", "store"];

/// A running example in an empty directory. Dropping it kills the process.
struct Example {
    name: &'static str,
    process: Child,
    _dir: TempDir,
}

impl Example {
    fn start(name: &'static str, args: &[&str], stderr: Stdio) -> Example {
        let program = Path::new(env!("CARGO_BIN_EXE_hello")).with_file_name(name);
        let dir = TempDir::new().unwrap();

        let mut command = Command::new(program);
        command.args(args).current_dir(&dir).stdout(Stdio::null()).stderr(stderr);
        Example { name, process: command.spawn().unwrap(), _dir: dir }
    }

    fn succeeds(mut self) {
        let status = wait_for(self.name, || self.process.try_wait().unwrap());
        assert!(status.success(), "{}: {status}", self.name);
    }
}

impl Drop for Example {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn run(name: &'static str, args: &[&str]) {
    Example::start(name, args, Stdio::inherit()).succeeds();
}

fn wait_for<T>(name: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + WAIT_MAX;
    loop {
        if let Some(found) = poll() {
            return found;
        }
        assert!(Instant::now() < deadline, "{name} hangs");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Sends a line to one of the replicated examples, and returns its response.
fn request(address: SocketAddr, line: &str) -> io::Result<String> {
    let mut socket = TcpStream::connect(address)?;
    socket.set_read_timeout(Some(WAIT_MAX))?;
    writeln!(socket, "{line}")?;

    let mut response = String::new();
    BufReader::new(socket).read_line(&mut response)?;
    Ok(response)
}

#[test]
fn the_examples_without_input_succeed() {
    for name in env!("EXAMPLES").split(',').filter(|name| !WITH_INPUT.contains(name)) {
        run(name, &[]);
    }
}

#[test]
fn put_and_watch_uses_a_server() {
    let cluster = Cluster::start(1);
    run("put_and_watch", &[cluster.endpoint()]);
}

#[test]
fn contents_checks_a_database() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("fruit.db");
    drystone_bolt::write_file(4096, File::create(&path).unwrap(), |writer| {
        writer.bucket(b"fruit")?;
        writer.put(b"apple", b"green")
    })
    .unwrap();

    run("contents", &[path.to_str().unwrap()]);
}

#[test]
fn hello_responds_with_the_path() {
    const SETTINGS: &[u8] = b"\0\0\0\x04\0\0\0\0\0";
    // Stream 1, complete: GET, http, /index.html and the authority `a`.
    const HEADERS: &[u8] = b"\0\0\x06\x01\x05\0\0\0\x01\x82\x86\x85\x01\x01a";

    let mut hello = Example::start("hello", &[], Stdio::piped());
    let mut hint = String::new();
    BufReader::new(hello.process.stderr.as_mut().unwrap()).read_line(&mut hint).unwrap();
    let address = hint.split('/').nth(2).expect("the hint ends with a URL");

    let mut socket = TcpStream::connect(address).unwrap();
    socket.set_read_timeout(Some(WAIT_MAX)).unwrap();
    socket.write_all(&[&drystone_http2::PREFACE[..], SETTINGS, HEADERS].concat()).unwrap();
    socket.shutdown(std::net::Shutdown::Write).unwrap();

    let mut response = Vec::new();
    socket.read_to_end(&mut response).unwrap();
    assert!(String::from_utf8_lossy(&response).contains("/index.html\n"), "{response:?}");
    hello.succeeds();
}

#[test]
fn the_replicated_examples_read_a_write_at_another_member() {
    for (name, put) in [("replicated_map", "set"), ("store", "put"), ("replicated_store", "put")] {
        let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let addresses = listeners.map(|listener| listener.local_addr().unwrap());
        let [first, second, third] = addresses.map(|address| address.to_string());
        let mut members = ["1", "2", "3"].map(|id| {
            Example::start(name, &["demo", id, "data", &first, &second, &third], Stdio::inherit())
        });

        // Requests fail until the members listen and have a leader.
        let mut retry = |address: SocketAddr, line: &str| {
            wait_for(name, || {
                for member in &mut members {
                    assert_eq!(member.process.try_wait().unwrap(), None, "{name} has exited");
                }
                let response = request(address, line).ok()?;
                (!response.starts_with("error")).then_some(response)
            })
        };
        retry(addresses[0], &format!("{put} color blue"));
        let value = retry(addresses[1], "get color");
        assert!(value.contains("blue"), "{name}: {value}");
    }
}
