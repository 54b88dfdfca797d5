//! Paths that drop large packets, and pass small ones.

use crate::harness::*;
use drystone_peer::{Config, PeerUrl};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

/// Even jumbo frames are not always large enough.
const PACKET_BYTES_MAX: usize = 8_900;
const PATIENCE: Duration = Duration::from_secs(20);

/// As in TCP, a packet that is dropped blocks all later ones on its connection.
async fn relay(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, drops: Arc<AtomicBool>) {
    let mut packet = vec![0; 64 << 10];
    while let Ok(bytes @ 1..) = from.read(&mut packet).await {
        if bytes > PACKET_BYTES_MAX && drops.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
        if to.write_all(&packet[..bytes]).await.is_err() {
            return;
        }
    }
}

/// A URL of `node`. `drops` has the switches for the packets to it and from it.
async fn path_to(node: &Node, drops: [Arc<AtomicBool>; 2]) -> PeerUrl {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let address = node.address.clone();
    tokio::spawn(async move {
        while let Ok((caller, _)) = listener.accept().await {
            let Ok(callee) = TcpStream::connect(&address).await else { return };
            let (requests, to_caller) = caller.into_split();
            let (responses, to_callee) = callee.into_split();
            tokio::spawn(relay(requests, to_callee, drops[0].clone()));
            tokio::spawn(relay(responses, to_caller, drops[1].clone()));
        }
    });
    url.parse().unwrap()
}

/// Two connected members, and the switch that drops the large packets from the first to the second.
async fn linked_pair() -> (Node, Node, Arc<AtomicBool>) {
    // Only a report or a new stream causes a probe.
    let config = |id| Config { probe_pause: 10 * PATIENCE, ..fast(id) };
    let (a, b) = (Node::with(config(A)).await, Node::with(config(B)).await);
    let drops = Arc::new(AtomicBool::new(false));
    a.transport.add_peer(B, vec![path_to(&b, [drops.clone(), Arc::default()]).await]);
    b.transport.add_peer(A, vec![path_to(&a, [Arc::default(), drops.clone()]).await]);

    let is_probed = || a.status(B).probes > 0 && b.status(A).probes > 0;
    eventually("the link", || a.streams_to(B) && b.streams_to(A) && is_probed()).await;
    (a, b, drops)
}

#[tokio::test]
async fn both_ends_notice_at_once_that_one_direction_drops_large_packets() {
    let (a, b, drops) = linked_pair().await;
    let probe_both = async || {
        tokio::join!(
            a.transport.find_narrow_links(PATIENCE),
            b.transport.find_narrow_links(PATIENCE)
        )
    };
    assert_eq!(probe_both().await, (vec![], vec![]));

    drops.store(true, Ordering::Relaxed);
    assert_eq!(probe_both().await, (vec![B], vec![A]));
    assert!(a.transport.links()[0].failing_ms > 0);

    drops.store(false, Ordering::Relaxed);
    let recovery = async {
        while probe_both().await != (vec![], vec![]) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(PATIENCE, recovery).await.unwrap();
    assert_eq!(a.transport.links()[0].failing_ms, 0);
}

/// A rolling restart asks right after a member has started.
#[tokio::test]
async fn a_first_probe_that_is_still_on_its_way_does_not_vouch_for_the_link() {
    let (a, b) = (Node::start(A).await, Node::start(B).await);
    b.knows(&a);
    a.transport.add_peer(B, vec![path_to(&b, [Arc::new(true.into()), Arc::default()]).await]);
    eventually("streams", || a.streams_to(B) && b.streams_to(A)).await;
    assert_eq!(a.transport.find_narrow_links(Duration::from_millis(100)).await, [B]);
}

/// etcd and Drystone 0.5 send no padding, and the latter accepts at most 4 KiB.
#[tokio::test]
async fn only_a_padded_probe_gets_a_padded_response() {
    let a = Node::start(A).await;
    assert!(raw(&a.address, "GET", "/raft/probing", &[], b"").await.body.len() < 100);
}
