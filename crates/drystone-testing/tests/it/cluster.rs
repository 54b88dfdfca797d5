//! Real members.

use drystone_testing::client::{Client, Config, Keys};
use drystone_testing::{Builder, Cluster};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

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
