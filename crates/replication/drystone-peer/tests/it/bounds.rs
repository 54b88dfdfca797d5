//! Limits of what a peer can make this member read: security advisories of etcd for the peer port.

use crate::harness::*;
use crate::snapshots::{post, snapshot_at, wire};
use drystone_peer::Config;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Maximum body length of a lease call, and maximum message before a snapshot.
const LEASE_BYTES_MAX: usize = 64 << 10;
const ENVELOPE_BYTES_MAX: u64 = 64 << 20;
/// Timeout of every wait for something that must happen.
const PATIENCE: Duration = Duration::from_secs(20);

/// etcd before 3.6.14 and 3.7.1 read a body of any length into memory.
#[tokio::test]
async fn etcd_3_7_1_a_call_about_a_lease_is_read_up_to_64_kib() {
    let a = Node::start(A).await;
    for path in ["/leases", "/leases/internal"] {
        let fits = vec![0; LEASE_BYTES_MAX];
        let answer = raw(&a.address, "POST", path, &[], &fits).await;
        let text = "error unmarshalling request\n";
        assert_eq!((answer.status, answer.body.as_str()), (400, text), "{path}");
        // The rest is never sent, and must not be awaited.
        let begun = vec![0; LEASE_BYTES_MAX + 1];
        let mut stream = send_raw(&a.address, "POST", path, &[], 1 << 30, &begun).await;
        let answer = read_raw(&mut stream).await;
        assert_eq!((answer.status, answer.body.as_str()), (413, "request body too large\n"));
    }
    a.stop().await;
}

/// etcd before 3.6.14 and 3.7.1 accepted an announced length of a tebibyte.
#[tokio::test]
async fn etcd_3_7_1_the_message_before_a_snapshot_is_at_most_64_mib() {
    let b = Node::start(B).await;
    let headers = with(raft_headers(A), "X-Drystone-Snapshot", "1");
    let announce = async |length: u64| {
        let body = [&length.to_be_bytes()[..], &b"the beginning"[..]].concat();
        post(&b, &headers, &body).await
    };
    for length in [ENVELOPE_BYTES_MAX + 1, 1 << 40, u64::MAX] {
        let answer = announce(length).await;
        let text =
            format!("failed to decode raft message (a message of {length} bytes is too large)\n");
        assert_eq!((answer.status, answer.body), (400, text));
    }
    let answer = announce(ENVELOPE_BYTES_MAX).await;
    let text = "failed to decode raft message (unexpected EOF)\n";
    assert_eq!((answer.status, answer.body.as_str()), (400, text), "it would fit");
    assert_eq!(std::fs::read_dir(b.member.dir.path()).unwrap().count(), 0);
    b.stop().await;
}

/// Reads until the peer closes the connection.
async fn read_to_end(stream: &mut TcpStream) -> Vec<u8> {
    let mut received = Vec::new();
    // A reset ends it too.
    let _ = timeout(PATIENCE, stream.read_to_end(&mut received)).await.expect("it ends");
    received
}

/// Attacks with HTTP/2's resets or headers fail, because the port does not support HTTP/2.
#[tokio::test]
async fn cve_2023_44487_and_45288_the_peer_port_has_no_http2() {
    let a = Node::start(A).await;
    let mut stream = TcpStream::connect(&a.address).await.unwrap();
    let mut request = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0".to_vec();
    // HEADERS without an end.
    request.extend_from_slice(b"\0\0\x01\x01\0\0\0\0\x01\x82");
    let _ = stream.write_all(&request).await;
    let received = read_to_end(&mut stream).await;
    assert!(received.is_empty() || received.starts_with(b"HTTP/1.1 4"), "{received:?}");
    let answer = raw(&a.address, "GET", "/raft/probing", &[], b"").await;
    assert_eq!(answer.status, 200, "others are served");
    a.stop().await;
}

/// etcd had no timeout for the head of a request before 3.7.1.
#[tokio::test]
async fn etcd_3_7_1_a_head_that_does_not_end_is_given_up() {
    let a = Node::with(Config { idle_timeout: Duration::from_millis(50), ..fast(A) }).await;
    for request in [&b""[..], b"GET /version HTTP/1.1\r\nHost: x\r\nX-Slow: "] {
        let mut stream = TcpStream::connect(&a.address).await.unwrap();
        stream.write_all(request).await.unwrap();
        let received = read_to_end(&mut stream).await;
        assert!(received.is_empty() || received.starts_with(b"HTTP/1.1 408"), "{received:?}");
    }
    // A fast but endless head is refused for its length.
    let mut stream = TcpStream::connect(&a.address).await.unwrap();
    let line = format!("X-Long: {}\r\n", "x".repeat(1000));
    stream.write_all(b"GET /version HTTP/1.1\r\nHost: x\r\n").await.unwrap();
    for _ in 0..2000 {
        if stream.write_all(line.as_bytes()).await.is_err() {
            break;
        }
    }
    let received = read_to_end(&mut stream).await;
    assert!(received.is_empty() || received.starts_with(b"HTTP/1.1 431"), "{received:?}");
    assert_eq!(raw(&a.address, "GET", "/version", &[], b"").await.status, 200);
    a.stop().await;
}

/// An invalid version makes the connection handler of etcd 3.7.1 panic.
#[tokio::test]
async fn an_invalid_version_is_refused_with_an_error() {
    let a = Node::start(A).await;
    let good = with(raft_headers(B), "X-Raft-To", "a");
    let long = "9".repeat(5000);
    for name in ["X-Server-Version", "X-Min-Cluster-Version"] {
        for version in ["nonsense", "3", "3.7", "3.7.x", "-1.0.0", "3.7.0.1", "v3.7.0", &long] {
            let headers = with(good.clone(), name, version);
            let answer = raw(&a.address, "GET", "/raft/stream/message/b", &headers, b"").await;
            let text = "incompatible version\n";
            assert_eq!((answer.status, answer.body.as_str()), (412, text), "{name}: {version}");
        }
    }
    a.stop().await;
}

/// Two snapshots in quick succession crashed their receiver. Here one is received at a time; a
/// second one is refused meanwhile and leaves nothing.
#[tokio::test]
async fn etcd_18055_snapshots_in_quick_succession_come_in_whole_or_not_at_all() {
    const ROUNDS: u64 = 30;
    let b = Node::start(B).await;
    let headers = with(raft_headers(A), "X-Drystone-Snapshot", "1");
    let send = async |index| post(&b, &headers, &wire(&snapshot_at(index), &[b'd'; 30_000])).await;
    let mut taken = Vec::new();
    for round in 1..=ROUNDS {
        let indexes = [2 * round, 2 * round + 1];
        let (first, second) = tokio::join!(send(indexes[0]), send(indexes[1]));
        for (index, answer) in indexes.into_iter().zip([first, second]) {
            if answer.status == 204 {
                taken.push(index);
            } else {
                assert_eq!(answer.status, 500, "{answer:?}");
                assert!(answer.body.contains("another one is being received"), "{answer:?}");
            }
        }
    }
    let received = b.member.seen.lock().unwrap().received.clone();
    let mut indexes: Vec<_> = received
        .iter()
        .map(|(message, dir)| {
            assert_eq!(std::fs::read(dir.join("f")).unwrap().len(), 30_000);
            message.snapshot.as_ref().unwrap().index.0
        })
        .collect();
    indexes.sort_unstable();
    taken.sort_unstable();
    assert_eq!(indexes, taken);
    assert!(!taken.is_empty());
    let kept = std::fs::read_dir(b.member.dir.path()).unwrap().count();
    assert_eq!(kept, taken.len(), "what was refused leaves nothing");
    b.stop().await;
}
