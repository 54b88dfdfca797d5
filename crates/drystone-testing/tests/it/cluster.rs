//! Real members.

use drystone_testing::client::{BlockingClient, Client, Config, Keys};
use drystone_testing::{Builder, Cluster};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

#[test]
fn it_serves_without_a_runtime_until_it_is_killed() {
    let mut cluster = Cluster::start(1);
    let address = cluster.endpoint().replace("http://", "");
    let (mut socket, mut answer) = (TcpStream::connect(&address).unwrap(), String::new());
    socket.write_all(b"GET /health HTTP/1.0\r\n\r\n").unwrap();
    socket.read_to_string(&mut answer).unwrap();
    assert!(answer.contains(r#""health":"true""#), "{answer}");
    cluster.kill(0);
    assert!(TcpStream::connect(&address).is_err());
}

#[test]
fn invalid_settings_are_named() {
    for (builder, text) in [
        (Cluster::builder().members(0), "at least one member"),
        (Cluster::builder().flag("--max-txn-ops=many"), "max-txn-ops"),
        (Cluster::builder().flag("--version"), "do not start a server"),
    ] {
        let error = builder.start().unwrap_err().to_string();
        assert!(error.contains(text), "{error}");
    }
}

async fn data_survives_a_snapshot_and_restarts(builder: Builder) {
    let builder = builder.flag("--snapshot-count=10").flag("--snapshot-catchup-entries=5");
    let mut cluster = builder.members(3).start().unwrap();
    let follower = (cluster.leader().unwrap() + 1) % 3;
    cluster.kill(follower);
    let kv = cluster.client().kv();
    for key in 0..100 {
        kv.put(key.to_string(), vec![7; if key == 0 { 1 << 20 } else { 10 }]).await.unwrap();
    }
    cluster.restart(follower).unwrap();
    kv.put("after the snapshot", "").await.unwrap();
    (0..3).for_each(|member| cluster.kill(member));
    (0..3).for_each(|member| cluster.restart(member).unwrap());
    for endpoint in cluster.endpoints() {
        let kv = Client::new(Config::parse([endpoint]).unwrap()).unwrap().kv();
        assert_eq!(kv.range(Keys::all()).serializable().await.unwrap().kvs.len(), 101);
    }
}

#[tokio::test]
async fn data_survives_in_memory() {
    data_survives_a_snapshot_and_restarts(Cluster::builder()).await;
}

#[cfg(feature = "rocksdb")]
#[tokio::test]
async fn data_survives_on_disk() {
    data_survives_a_snapshot_and_restarts(Cluster::builder().on_disk()).await;
}

#[test]
fn a_leader_that_is_paused_or_cut_off_is_replaced_and_catches_up() {
    let mut cluster = Cluster::start(3);
    let client = BlockingClient::new(cluster.client().with_timeout(None)).unwrap();
    let at = Vec::from_iter(cluster.endpoints().iter().map(|it| client.member(it).unwrap().kv()));
    for (key, is_paused) in [("a", false), ("b", true)] {
        let old = cluster.leader().unwrap();
        if is_paused {
            cluster.pause(old)
        } else {
            cluster.cut_off(old)
        }
        assert!((0..5).any(|_| client.wait(at[(old + 1) % 3].put(key, "")).is_ok()));
        assert_ne!(cluster.leader().unwrap(), old);
        let read = at[old].range(key).serializable();
        if is_paused {
            assert!(
                client.wait(read.timeout(Duration::from_millis(300))).unwrap_err().is_deadline()
            );
        } else {
            assert_eq!(client.wait(read).unwrap().count, 0);
        }
        cluster.resume(old);
        assert!(client.wait(at[old].get(key)).unwrap().is_some());
    }
    cluster.pause(0);
    cluster.pause(1);
    cluster.restart(1).unwrap();
    assert!(client.wait(at[1].get("b")).unwrap().is_some());
}

#[tokio::test]
async fn a_paused_member_that_is_killed_executes_no_waiting_request() {
    let mut cluster = Cluster::start(1);
    let kv = cluster.client().kv();
    for _ in 0..5 {
        assert_eq!(kv.get("a").await.unwrap(), None);
        cluster.pause(0);
        let mut put = kv.put("a", "").into_future();
        tokio::time::timeout(Duration::from_millis(50), &mut put).await.unwrap_err();
        cluster.restart(0).unwrap();
    }
}

#[test]
fn a_lock_is_released_after_its_blocking_client_is_dropped() {
    let cluster = Cluster::start(1);
    for _ in 0..5 {
        let client = BlockingClient::new(cluster.client()).unwrap();
        let session = client.wait(client.kv().session(Duration::from_secs(3_600))).unwrap();
        let _lock = client.wait(session.lock("l")).unwrap();
        drop(client);
    }
}
