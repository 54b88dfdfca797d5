//! Requests that must not wait for other clients' uploads.

use crate::proxy::{ANSWER_MAX, Proxy};
use drystone_api::etcdserverpb as pb;
use drystone_cluster::{Cluster, Launch, Program};
use tokio::io::{self, AsyncReadExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

/// What one connection of the link carries toward the server. Later bytes wait forever.
const CARRIED_BYTES_MAX: u64 = 200_000;

/// Starts a link to `server`. Returns its address, and a message for each connection that is stuck.
async fn link(server: String) -> (String, mpsc::UnboundedReceiver<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (report, stuck) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            let mut far = TcpStream::connect(&server).await.unwrap();
            let report = report.clone();
            tokio::spawn(async move {
                let (from_proxy, mut to_proxy) = near.split();
                let (mut from_server, mut to_server) = far.split();
                let upload = async {
                    let mut carried = from_proxy.take(CARRIED_BYTES_MAX);
                    if io::copy(&mut carried, &mut to_server).await.is_ok() && carried.limit() == 0
                    {
                        let _ = report.send(());
                    }
                };
                let _ = tokio::join!(upload, io::copy(&mut from_server, &mut to_proxy));
            });
        }
    });
    (address, stuck)
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_pass_large_uploads_and_renewals_pass_all_uploads() {
    let cluster = Cluster::start(&Program::drystone().unwrap(), &Launch::of(1)).await.unwrap();
    let (address, mut stuck) = link(cluster.members()[0].client_address().to_owned()).await;
    // In a namespace, the proxy looks up a lease that was granted elsewhere before each renewal.
    let (_proxy, client) = Proxy::start(&[address], &["--namespace=app/"]).await;
    cluster.client().lease_grant(pb::LeaseGrantRequest { id: 7, ttl: 600 }).await.unwrap();

    let client = client.with_timeout(ANSWER_MAX);
    let mut upload = async |count: usize, bytes: usize| {
        for _ in 0..count {
            let (client, value) = (client.with_timeout(None), vec![0; bytes].into());
            let put = pb::PutRequest { key: "k".into(), value, ..Default::default() };
            tokio::spawn(async move { client.put(put).await });
        }
        tokio::time::timeout(ANSWER_MAX, stuck.recv()).await.unwrap();
    };

    upload(1, 1_000_000).await;
    client.range(pb::RangeRequest { key: "k".into(), ..Default::default() }).await.unwrap();

    upload(10, 50_000).await;
    assert_eq!(client.keep_alive_once(7).await.unwrap().ttl, 600);
}
