//! A peer with a URL that is silent or refuses connections.

use crate::harness::{A, B, Member, Node, eventually, fast, heartbeat};
use crate::snapshots::snapshot_at;
use drystone_peer::{
    CallError, Config, Dial, Fetch, PeerUrl, ReverseDialer, Stream, TcpDialer, Transport,
};
use futures::future::{BoxFuture, pending};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;

/// Longer than any test, so that a call that waits for a broken URL never succeeds.
const FOREVER: Duration = Duration::from_secs(3600);

#[derive(Clone, Copy, Debug)]
enum Fault {
    Refuses,
    DropsPackets,
    AcceptsAndHangs,
}

const FAULTS: [Fault; 3] = [Fault::Refuses, Fault::DropsPackets, Fault::AcceptsAndHangs];

/// Breaks new connections to one URL.
#[derive(Default)]
struct Network(Mutex<Option<(PeerUrl, Fault)>>);

impl Network {
    fn with(fault: Fault) -> (Arc<Self>, PeerUrl) {
        let broken: PeerUrl = "http://broken.invalid:2380".parse().unwrap();
        (Arc::new(Self(Mutex::new(Some((broken.clone(), fault))))), broken)
    }
}

impl Dial for Network {
    fn dial(&self, url: PeerUrl) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        match self.0.lock().clone().filter(|(broken, _)| *broken == url) {
            None => TcpDialer.dial(url),
            Some((_, Fault::Refuses)) => {
                Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) })
            }
            Some((_, Fault::DropsPackets)) => Box::pin(pending()),
            Some((_, Fault::AcceptsAndHangs)) => {
                let (stream, other_end) = tokio::io::duplex(1 << 16);
                tokio::spawn(async move {
                    let _open = other_end;
                    pending::<()>().await;
                });
                Box::pin(async { Ok(Box::new(stream) as Box<dyn Stream>) })
            }
        }
    }
}

#[tokio::test]
async fn a_renewal_passes_a_broken_url_and_the_next_one_avoids_it() {
    let leader = Node::start(B).await;
    for fault in FAULTS {
        let (network, broken) = Network::with(fault);
        let dialer = ReverseDialer::new(network.clone());
        let transport = Transport::new(fast(A), Member::new(A).parts(), dialer).unwrap();
        // A remote has no streams that could find the working URL.
        transport.add_remote(B, vec![broken.clone(), leader.url()]);
        let fetch = &Fetch::new(network, FOREVER);

        for first in [broken.clone(), leader.url()] {
            let prepared = Mutex::new(Vec::new());
            let renew = |url: PeerUrl| {
                prepared.lock().push(url.clone());
                async move { fetch.renew_leases(&url, &[7]).await }
            };
            assert_eq!(transport.call(B, renew).await.unwrap().unwrap(), [60], "{fault:?}");
            assert_eq!(prepared.lock()[0], first, "{fault:?}");
            transport.update_peer(B, vec![broken.clone(), leader.url()]);
        }
        transport.stop().await;
    }
}

#[tokio::test]
async fn the_working_url_is_moved_to_the_front() {
    let member = Node::start(B).await;
    for fault in FAULTS {
        let (network, broken) = Network::with(fault);
        let urls = vec![broken.clone(), member.url()];
        let ordered = Fetch::new(network, FOREVER).working_first(urls).await;
        assert_eq!(ordered, [member.url(), broken], "{fault:?}");
    }
}

#[tokio::test]
async fn a_message_or_snapshot_is_not_lost_to_a_url_that_cannot_be_dialed() {
    for fault in [Fault::Refuses, Fault::DropsPackets] {
        for message in [heartbeat(A, B, 1), snapshot_at(17)] {
            let receiver = Node::start(B).await;
            let (network, broken) = Network::with(fault);
            let dialer = ReverseDialer::new(network);
            let transport = Transport::new(fast(A), Member::new(A).parts(), dialer).unwrap();
            transport.add_remote(B, vec![broken, receiver.url()]);

            transport.send(vec![message]);
            eventually("the delivery", || {
                let seen = receiver.member.seen.lock().unwrap();
                seen.messages.len() + seen.received.len() == 1
            })
            .await;
            transport.stop().await;
        }
    }
}

#[tokio::test]
async fn a_reverse_connection_is_used_before_the_dead_streams_time_out() {
    for fault in [Fault::Refuses, Fault::DropsPackets] {
        // The follower's streams lead to a process that keeps them open, like a firewall that rejects only one side.
        let former = Node::start(B).await;
        let leader = Node::start(B).await;
        let network = Arc::new(Network::default());
        let dialer = ReverseDialer::new(network.clone());
        let config = Config { read_timeout: FOREVER, ..fast(A) };
        let follower = Transport::new(config, Member::new(A).parts(), dialer.clone()).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url: PeerUrl = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
        let serving = follower.clone();
        tokio::spawn(async move { serving.serve(listener).await });

        former.transport.add_peer(A, Vec::new());
        follower.add_peer(B, vec![former.url()]);
        eventually("streams", || former.streams_to(A)).await;
        *network.0.lock() = Some((former.url(), fault));
        leader.transport.add_peer(A, vec![url]);

        let fetch = Fetch::new(Arc::new(dialer), FOREVER);
        let mut version = fetch.version(&former.url()).await;
        for _ in 0..1000 {
            let Err(CallError::Dial { .. }) = version else { break };
            tokio::time::sleep(Duration::from_millis(10)).await;
            version = fetch.version(&former.url()).await;
        }
        assert_eq!(version.unwrap().server, "3.7.0", "{fault:?}");
        follower.stop().await;
    }
}
