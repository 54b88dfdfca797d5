//! A forwarded proposal must not arrive long after its caller has given up.

use crate::harness::*;
use drystone_peer::{Config, PeerUrl};
use drystone_raft::Message;
use std::io::ErrorKind;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

const PATIENCE: Duration = Duration::from_secs(20);
/// The dial timeout and the read timeout of [`impatient`].
const TIMEOUT: Duration = Duration::from_millis(500);

/// A member that drops a proposal after twice the [`TIMEOUT`].
async fn impatient() -> Node {
    let config =
        Config { dial_timeout: TIMEOUT, read_timeout: TIMEOUT, write_timeout: PATIENCE, ..fast(A) };
    Node::with(config).await
}

fn contains(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|window| window == text.as_bytes())
}

fn url_of(listener: &TcpListener) -> PeerUrl {
    format!("http://{}", listener.local_addr().unwrap()).parse().unwrap()
}

async fn read_until(stream: &mut TcpStream, text: &str) -> Vec<u8> {
    let mut received = Vec::new();
    while !received.ends_with(text.as_bytes()) {
        received.push(timeout(PATIENCE, stream.read_u8()).await.unwrap().unwrap());
    }
    received
}

/// Opens the message stream from `a` in the name of B.
async fn open_stream(a: &Node, extra: &[(&str, &str)]) -> TcpStream {
    let headers = with(raft_headers(B), "X-Raft-To", "a");
    let headers = extra.iter().fold(headers, |headers, (name, value)| with(headers, name, value));
    let mut stream = send_raw(&a.address, "GET", "/raft/stream/message/b", &headers, 0, b"").await;
    read_until(&mut stream, "\r\n\r\n").await;
    stream
}

#[tokio::test]
async fn a_proposal_is_not_resent_on_the_next_stream() {
    let a = Node::start(A).await;
    let unused = TcpListener::bind("127.0.0.1:0").await.unwrap();
    a.transport.add_peer(B, vec![url_of(&unused)]);
    let mut broken = open_stream(&a, &[("X-Drystone-Stream", "1")]).await;
    a.transport.send(vec![proposal("failed")]);
    read_until(&mut broken, "failed").await;

    let mut stream = open_stream(&a, &[("X-Drystone-Stream", "1")]).await;
    a.transport.send(vec![proposal("newer")]);
    read_until(&mut stream, "\r\n").await;
    assert_eq!(stream.read_u8().await.unwrap(), 0xff, "the first chunk has checksums");
    assert!(!contains(&read_until(&mut stream, "newer").await, "failed"));
    a.stop().await;
}

#[tokio::test]
async fn a_reader_asks_for_checksums_on_each_stream() {
    let a = Node::start(A).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    a.transport.add_peer(B, vec![url_of(&listener)]);
    let mut streams = 0;
    while streams < 2 {
        let (mut stream, _) = listener.accept().await.unwrap();
        let head = read_until(&mut stream, "\r\n\r\n").await;
        if contains(&head, "/raft/stream/message/") {
            assert!(contains(&head, "x-drystone-stream: 1\r\n"));
            let empty = b"HTTP/1.1 200 OK\r\nX-Server-Version: 3.7.0\r\nContent-Length: 0\r\n\r\n";
            stream.write_all(empty).await.unwrap();
            streams += 1;
        }
    }
    a.stop().await;
}

#[tokio::test]
async fn a_proposal_does_not_outwait_a_blocked_stream() {
    let a = impatient().await;
    let unused = TcpListener::bind("127.0.0.1:0").await.unwrap();
    a.transport.add_peer(B, vec![url_of(&unused)]);
    let mut stream = open_stream(&a, &[]).await;
    let large = Message { context: vec![1; 16 << 20].into(), ..heartbeat(A, B, 1) };
    a.transport.send(vec![large, proposal("failed")]);
    sleep(3 * TIMEOUT).await;

    let reader = tokio::spawn(async move {
        let mut received = Vec::new();
        let _ = stream.read_to_end(&mut received).await;
        received
    });
    eventually("the drop", || a.status(B).dropped_messages == 1).await;
    assert!(a.status(B).message_stream);
    a.stop().await;
    assert!(!contains(&reader.await.unwrap(), "failed"));
}

#[tokio::test]
async fn a_proposal_does_not_outwait_failing_posts_in_the_queue_or_in_the_kernel() {
    let a = impatient().await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    a.transport.add_remote(B, vec![url_of(&silent)]);
    a.transport.send(vec![heartbeat(A, B, 1); 3]);
    let last = Message { context: "the last one".into(), ..heartbeat(A, B, 2) };
    a.transport.send(vec![proposal("failed"), last]);

    let mut received = Vec::new();
    while !contains(&received, "the last one") {
        let (mut stream, _) = timeout(PATIENCE, silent.accept()).await.unwrap().unwrap();
        // A reset shows that the sender's kernel has discarded whatever it had not delivered.
        let end = stream.read_to_end(&mut received).await.unwrap_err();
        assert_eq!(end.kind(), ErrorKind::ConnectionReset);
    }
    assert!(!contains(&received, "failed"));
    a.stop().await;
}
