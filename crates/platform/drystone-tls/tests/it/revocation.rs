//! What a changed revocation list does to open connections.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use crate::rig::{Rig, meet};
use drystone_tls::testing::{Order, write};
use drystone_tls::{Acceptor, Connector, Settings};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, duplex, split};
use tokio::time::timeout;

const SERVER: u64 = 1;
const ALICE: u64 = 2;
const BOB: u64 = 3;
const WAIT_MAX: Duration = Duration::from_secs(30);

trait Io: AsyncRead + AsyncWrite + Unpin + Send + 'static {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + 'static> Io for T {}

fn rig() -> Rig {
    let rig = Rig::new();
    for (name, serial) in [("server", SERVER), ("alice", ALICE), ("bob", BOB)] {
        rig.issue(name, &Order { common_name: name, serial, ..Order::default() });
    }
    revoke(&rig, &[]);
    rig
}

fn revoke(rig: &Rig, serials: &[u64]) {
    write(&rig.path("list.crl"), &rig.authority.revoke(serials));
}

fn with_list(rig: &Rig, settings: Settings) -> Settings {
    Settings { crl: Some(rig.path("list.crl")), ..settings }
}

/// The server's end and the client's end.
async fn open(acceptor: &Acceptor, dials: &Settings) -> (impl Io + use<>, impl Io + use<>) {
    let connector = Connector::new(dials, &[]).unwrap();
    let (near, far) = duplex(64 << 10);
    let (accepted, connected) =
        tokio::join!(acceptor.accept(near, None), connector.connect(far, "localhost"));
    (accepted.unwrap().stream, connected.unwrap())
}

async fn works((server, client): &mut (impl Io, impl Io)) -> bool {
    let sent = client.write_u8(7).await.is_ok() && client.flush().await.is_ok();
    sent && server.read_u8().await.is_ok()
}

#[tokio::test]
async fn a_revocation_wakes_a_blocked_reader_and_writer_and_spares_other_clients() {
    let rig = rig();
    let acceptor = Acceptor::new(&with_list(&rig, rig.demands())).unwrap();
    let (of_alice, _alice) = open(&acceptor, &rig.dials_as("alice")).await;
    let mut bob = open(&acceptor, &rig.dials_as("bob")).await;
    let (mut reader, mut writer) = split(of_alice);
    let read = tokio::spawn(async move { reader.read_u8().await.map(drop) });
    let written = tokio::spawn(async move { writer.write_all(&vec![0; 1 << 20]).await });
    tokio::task::yield_now().await;

    revoke(&rig, &[ALICE]);
    for task in [read, written] {
        let error = timeout(WAIT_MAX, task).await.unwrap().unwrap().unwrap_err();
        assert!(error.to_string().contains("revoked"), "{error}");
    }
    assert!(works(&mut bob).await);
}

#[tokio::test]
async fn an_unreadable_list_closes_nothing_and_a_handshake_applies_a_valid_one_at_once() {
    let rig = rig();
    let acceptor = Acceptor::new(&with_list(&rig, rig.demands())).unwrap();
    let mut alice = open(&acceptor, &rig.dials_as("alice")).await;
    let bob = Connector::new(&rig.dials_as("bob"), &[]).unwrap();

    let list = rig.authority.revoke(&[ALICE]);
    write(&rig.path("list.crl"), &list[..list.len() - 1]);
    assert!(meet(&acceptor, &bob, "localhost").await.0.is_err());
    std::fs::remove_file(rig.path("list.crl")).unwrap();
    assert!(meet(&acceptor, &bob, "localhost").await.0.is_err());
    assert!(works(&mut alice).await);

    revoke(&rig, &[ALICE]);
    assert!(meet(&acceptor, &bob, "localhost").await.0.is_ok());
    assert!(!works(&mut alice).await);
}

#[tokio::test]
async fn a_dialed_connection_is_closed_when_a_verified_server_is_revoked() {
    let rig = rig();
    let acceptor = Acceptor::new(&rig.listens()).unwrap();
    let (_server, mut client) = open(&acceptor, &with_list(&rig, rig.dials())).await;

    revoke(&rig, &[SERVER]);
    let error = timeout(WAIT_MAX, client.read_u8()).await.unwrap().unwrap_err();
    assert!(error.to_string().contains("revoked"), "{error}");

    let unverified = with_list(&rig, Settings { skip_verify: true, ..rig.dials() });
    assert!(works(&mut open(&acceptor, &unverified).await).await);
}
