//! WebSockets, where each response is one frame and so is in memory as a whole.

use super::receivers::{base64, web_socket};
use drystone_cluster::process::{anonymous_bytes, raise_descriptors};
use drystone_cluster::{Cluster, Launch};
use std::io::{self, Read as _};
use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

const WATCHERS: u64 = 1_000;
const GROUP_SIZE: u64 = 100;
const WATCHER_BYTES_MAX: u64 = 64 << 10;
const VALUE_BYTES: u64 = 1_000_000;
const PATIENCE: Duration = Duration::from_secs(120);
/// The first byte of a text frame that is a whole message.
const WHOLE_TEXT: u8 = 0x81;

/// Reads a response, and returns its length.
fn skip_response(mut socket: &TcpStream) -> u64 {
    let mut number = |bytes: usize| {
        let mut digits = [0; 8];
        socket.read_exact(&mut digits[8 - bytes..]).unwrap();
        u64::from_be_bytes(digits)
    };
    assert_eq!(number(1), u64::from(WHOLE_TEXT));
    let length = match number(1) {
        126 => number(2),
        127 => number(8),
        length => length,
    };
    io::copy(&mut socket.take(length), &mut io::sink()).unwrap()
}

fn watcher(address: &str, key: &str) -> TcpStream {
    let request = format!(r#"{{"create_request":{{"key":"{}"}}}}"#, base64(key.as_bytes()));
    let socket = web_socket(address, "/v3/watch", "", &request);
    socket.set_nonblocking(false).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    skip_response(&socket);
    socket
}

fn counted_bytes(address: &str) -> f64 {
    let url = format!("http://{address}/metrics");
    let metrics = crate::stdout_of(Command::new("curl").args(["-sS", "--noproxy", "*", &url]));
    let value = metrics.lines().find_map(|line| line.strip_prefix("drystone_client_bytes "));
    value.unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_websocket_watcher_keeps_no_buffer_of_its_largest_event() {
    raise_descriptors();
    let program = crate::program().with_memory(Some("1Gi"));
    let cluster = Cluster::start(&program, &Launch::of(1)).await.unwrap();
    let member = &cluster.members()[0];
    let address = member.client_address();
    let usage = || [anonymous_bytes(member.pid().unwrap()).unwrap() as f64, counted_bytes(address)];
    let before = usage();

    // In groups, because all events at once would exceed the memory limit, at which streams are ended.
    let kv = cluster.client().with_timeout(PATIENCE).kv();
    let mut watchers = Vec::new();
    for group in 0..WATCHERS / GROUP_SIZE {
        let key = format!("key{group}");
        let sockets = Vec::from_iter((0..GROUP_SIZE).map(|_| watcher(address, &key)));
        kv.put(&key, vec![7; usize::try_from(VALUE_BYTES).unwrap()]).await.unwrap();
        assert!(sockets.iter().all(|socket| skip_response(socket) > VALUE_BYTES));
        watchers.extend(sockets);
    }

    // The allocator returns freed memory after a delay.
    let deadline = Instant::now() + PATIENCE;
    loop {
        let now = usage();
        let [held, counted] = [0, 1].map(|it| (now[it] - before[it]) / WATCHERS as f64);
        let figures = format!("each watcher holds {held:.0} bytes, and counts as {counted:.0}");
        if held.max(counted) < WATCHER_BYTES_MAX as f64 {
            return eprintln!("{figures}");
        }
        assert!(Instant::now() < deadline, "{figures}");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}
