//! Flipped bits between two members.

use crate::harness::*;
use crate::snapshots::snapshot_at;
use bytes::BytesMut;
use drystone_peer::codec::{Item, MsgAppDecoder, MsgAppEncoder, StreamDecoder, StreamEncoder};
use drystone_peer::{PeerUrl, SnapshotFile};
use drystone_raft::Message;
use drystone_types::LogIndex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

/// The relay flips a bit of the first occurrence of this text.
const TARGET: &str = "flip here";

/// The URL of a relay in front of `node`.
async fn relay(node: &Node) -> PeerUrl {
    async fn copy(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, flipped: Arc<AtomicBool>) {
        let mut buf = vec![0; 64 << 10];
        while let Ok(length @ 1..) = from.read(&mut buf).await {
            let found = buf[..length].windows(TARGET.len()).position(|it| it == TARGET.as_bytes());
            if let Some(at) = found
                && !flipped.swap(true, Ordering::Relaxed)
            {
                buf[at] ^= 1;
            }
            if to.write_all(&buf[..length]).await.is_err() {
                return;
            }
        }
    }

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
    let address = node.address.clone();
    let flipped = Arc::<AtomicBool>::default();
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await
            && let Ok(far) = TcpStream::connect(&address).await
        {
            let (near_in, near_out) = near.into_split();
            let (far_in, far_out) = far.into_split();
            tokio::spawn(copy(near_in, far_out, flipped.clone()));
            tokio::spawn(copy(far_in, near_out, flipped.clone()));
        }
    });
    url
}

#[test]
fn every_flipped_bit_of_a_stream_is_found_in_its_own_item() {
    let appends = [Some(append(A, B, 1, b"full")), None, Some(append(A, B, 2, b"short"))];
    let others = [Some(heartbeat(A, B, 5)), None, Some(proposal("put"))];
    for (is_msgapp, sent) in [(true, appends), (false, others)] {
        let mut encoder = StreamEncoder::new(is_msgapp.then(MsgAppEncoder::new), true);
        let mut stream = BytesMut::new();
        let mut ends = Vec::new();
        for message in &sent {
            encoder.encode(message.as_ref(), &mut stream);
            ends.push(stream.len());
        }
        let items = sent.map(|message| message.map_or(Item::Heartbeat, Item::Message));
        let decode = |mut bytes: BytesMut| {
            let appends = is_msgapp.then(|| MsgAppDecoder::new(A, B, 1 << 30));
            let mut decoder = StreamDecoder::new(appends, 1 << 30);
            let mut found = Vec::new();
            loop {
                match decoder.decode(&mut bytes) {
                    Ok(Some(item)) => found.push(item),
                    end => return (found, end.is_err()),
                }
            }
        };

        assert_eq!(decode(stream.clone()), (items.to_vec(), false));
        for bit in 0..8 * stream.len() {
            let intact = ends.partition_point(|end| *end <= bit / 8);
            let mut damaged = BytesMut::from(&stream[..ends[intact]]);
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(damaged), (items[..intact].to_vec(), true), "bit {bit}");
        }
    }
}

#[tokio::test]
async fn a_flipped_bit_ends_the_stream_and_its_proposals() {
    let a = Node::start(A).await;
    let b = Node::start(B).await;
    a.knows(&b);
    b.transport.add_peer(A, vec![relay(&a).await]);
    eventually("streams", || a.streams_to(B) && b.streams_to(A)).await;

    a.transport.send(vec![proposal("before"), proposal(TARGET), proposal("behind")]);
    eventually("a message on the next stream", || {
        a.transport.send(vec![heartbeat(A, B, 1)]);
        b.messages().contains(&heartbeat(A, B, 1))
    })
    .await;
    let mut received = b.messages();
    received.retain(|message| *message != heartbeat(A, B, 1));
    assert_eq!(received, [proposal("before")]);
    assert_eq!(b.status(A).received_failures, 1);
    a.stop().await;
    b.stop().await;
}

#[tokio::test]
async fn a_post_with_a_flipped_bit_is_repeated() {
    let a = Node::start(A).await;
    let b = Node::start(B).await;
    a.transport.add_peer(B, vec![relay(&b).await]);
    a.transport.send(vec![proposal(TARGET)]);
    eventually("the proposal", || !b.messages().is_empty()).await;
    assert_eq!(b.messages(), [proposal(TARGET)]);
    assert_eq!(b.status(A).received_failures, 1);
    a.stop().await;
    b.stop().await;
}

#[tokio::test]
async fn a_snapshot_with_a_flipped_bit_in_its_metadata_is_refused() {
    let a = Node::start(A).await;
    let b = Node::start(B).await;
    a.transport.add_peer(B, vec![relay(&b).await]);
    let path = a.member.dir.path().join("file");
    std::fs::write(&path, "x").unwrap();
    a.member.script.lock().unwrap().source =
        vec![SnapshotFile { name: "f".into(), path, bytes: 1 }];
    let mut snapshot = snapshot_at(17);
    snapshot.snapshot.as_mut().unwrap().data = TARGET.into();

    for reports in 1..=2 {
        a.transport.send(vec![snapshot.clone()]);
        eventually("a report", || a.member.seen.lock().unwrap().snapshots.len() == reports).await;
    }
    assert_eq!(a.member.seen.lock().unwrap().snapshots, [(B, false), (B, true)]);
    assert_eq!(b.member.seen.lock().unwrap().received[0].0, snapshot);
    a.stop().await;
    b.stop().await;
}

#[tokio::test]
async fn a_damaged_entry_is_rejected_until_it_proves_to_be_committed() {
    let (a, b) = pair().await;
    let damaged = append(A, B, 1, DAMAGED.as_bytes());
    a.transport.send(vec![proposal(DAMAGED), proposal(DAMAGED), damaged.clone(), damaged.clone()]);
    eventually("four rejections", || b.status(A).received_failures == 4).await;
    assert_eq!(b.messages(), []);

    let committed = Message { commit: LogIndex(2), ..damaged };
    a.transport.send(vec![committed.clone()]);
    eventually("the committed entry", || b.messages() == [committed.clone()]).await;
    a.stop().await;
    b.stop().await;
}

#[tokio::test]
async fn a_damaged_entry_from_a_leader_without_checksums_is_rejected_once() {
    let (a, b) = pair().await;
    let damaged = append(A, B, 1, DAMAGED.as_bytes());
    for status in [400, 204] {
        let answer = raw(&b.address, "POST", "/raft", &raft_headers(A), &damaged.encode()).await;
        assert_eq!(answer.status, status);
    }
    assert_eq!(b.messages(), [damaged]);
    a.stop().await;
    b.stop().await;
}
