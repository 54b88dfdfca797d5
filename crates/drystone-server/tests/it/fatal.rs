//! Fatal errors of servers that have a handler. Without one, the process exits: `drystone`'s tests cover that.

use crate::refusals::Simulated;
use crate::{READY_MAX, builder, config, eventually, put, three};
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_api::etcdserverpb::maintenance_client::MaintenanceClient;
use drystone_api::etcdserverpb::{DefragmentRequest, RangeRequest};
use drystone_backend::MemBackend;
use drystone_config::Config;
use drystone_server::{Error, ErrorKind, Server};
use drystone_wal::testing::{CrashMode, Op, SimDisk};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::transport::Channel;

/// A member whose disk and store can fail.
struct Member {
    server: Server,
    storage: Arc<Simulated>,
    errors: mpsc::UnboundedReceiver<Error>,
}

impl Member {
    async fn start(config: &Config) -> Self {
        let storage = Simulated { disk: SimDisk::new(0), store: Arc::new(MemBackend::new()) };
        Self::start_on(config, Arc::new(storage)).await.unwrap()
    }

    async fn start_on(config: &Config, storage: Arc<Simulated>) -> Result<Self, Error> {
        let (report, errors) = mpsc::unbounded_channel();
        let builder = builder(config.clone()).storage(storage.clone());
        let server = builder.on_fatal_error(move |error| drop(report.send(error))).start().await?;
        Ok(Self { server, storage, errors })
    }

    async fn connect(&self) -> Channel {
        timeout(READY_MAX, self.server.ready()).await.unwrap().unwrap();
        crate::auth::connect(format!("http://{}", self.server.client_addresses()[0])).await
    }

    async fn handled_error(&mut self) -> Error {
        timeout(READY_MAX, self.errors.recv()).await.unwrap().unwrap()
    }
}

/// What is left without the data that was not synced.
fn after_crash(storage: &Simulated) -> Arc<Simulated> {
    storage.disk.crash(CrashMode::Any);
    Arc::new(Simulated { disk: storage.disk.clone(), store: Arc::new(storage.store.crash(0)) })
}

/// Reads from the member's own store, which needs no leader.
async fn read(kv: &mut KvClient<Channel>, key: &'static str) -> Result<i64, tonic::Status> {
    let range = RangeRequest { key: key.into(), serializable: true, ..Default::default() };
    Ok(timeout(READY_MAX, kv.range(range)).await.unwrap()?.into_inner().count)
}

/// Whether an HTTP request gets any byte in response. The ports for clients and for peers both serve this path.
async fn responds(connection: &mut TcpStream) -> bool {
    let _ = connection.write_all(b"GET /version HTTP/1.1\r\nHost: member\r\n\r\n").await;
    let mut response = Vec::new();
    // The response ends with its JSON body.
    while !response.ends_with(b"}") {
        let Ok(byte) = timeout(READY_MAX, connection.read_u8()).await.unwrap() else { break };
        response.push(byte);
    }
    !response.is_empty()
}

async fn is_refused(address: &str) -> Option<()> {
    TcpStream::connect(address).await.is_err().then_some(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_whose_handler_has_run_answers_no_client_and_no_peer() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let configs = three(&folders);
    let mut members = futures::future::join_all(configs.iter().map(Member::start)).await;
    for member in &members {
        member.connect().await;
    }
    let leader =
        eventually(|| async { members.iter().position(|member| member.server.is_leader()) }).await;
    let mut failing = members.remove(leader);

    let mut kv = KvClient::new(failing.connect().await);
    kv.put(put("before", "1")).await.unwrap();
    let client_address = failing.server.client_addresses()[0].to_string();
    let peer_address = configs[leader].listen_peer_urls[0].trim_start_matches("http://");
    let mut connections = Vec::new();
    for address in [client_address.as_str(), peer_address] {
        let mut connection = TcpStream::connect(address).await.unwrap();
        assert!(responds(&mut connection).await, "{address}");
        connections.push(connection);
    }

    // The followers may still commit this write, so it may succeed.
    failing.storage.disk.fail_nth(Op::SyncData, 1);
    let _ = kv.put(put("during", "1")).await;
    let error = failing.handled_error().await;
    assert_eq!(error.kind(), ErrorKind::Storage, "{error}");
    let syncs = failing.storage.disk.count(Op::SyncData);

    read(&mut kv, "before").await.unwrap_err();
    for connection in &mut connections {
        assert!(!responds(connection).await);
    }
    eventually(|| is_refused(&client_address)).await;
    eventually(|| is_refused(peer_address)).await;
    assert!(!failing.server.is_leader());
    assert_eq!(failing.server.ready().await.unwrap_err().to_string(), error.to_string());

    // Its heartbeats have ended, so the other members in this process elect a leader and continue.
    let next =
        eventually(|| async { members.iter().position(|member| member.server.is_leader()) }).await;
    let mut kv = KvClient::new(members[next].connect().await);
    kv.put(put("after", "1")).await.unwrap();

    // It neither votes nor acknowledges, so one more stopped member ends the quorum.
    members.remove(1 - next).server.stop().await;
    let write = timeout(Duration::from_secs(2), kv.put(put("alone", "1"))).await;
    assert!(!matches!(write, Ok(Ok(_))), "{write:?}");

    failing.server.stop().await;
    assert_eq!(failing.storage.disk.count(Op::SyncData), syncs, "a failed sync is not retried");
    let restarted =
        Member::start_on(&configs[leader], after_crash(&failing.storage)).await.unwrap();
    assert_eq!(read(&mut KvClient::new(restarted.connect().await), "after").await.unwrap(), 1);
}

/// The runtime has one thread, which also runs rounds of consensus. The log's thread applies the entry.
#[tokio::test]
async fn a_failed_apply_is_not_acknowledged_and_the_directory_stays_locked_until_the_stop() {
    let folder = tempfile::tempdir().unwrap();
    let config = config(folder.path());
    let mut member = Member::start(&config).await;
    let mut kv = KvClient::new(member.connect().await);
    kv.put(put("before", "1")).await.unwrap();

    member.storage.store.fail_write_after(0);
    kv.put(put("during", "1")).await.unwrap_err();
    assert_eq!(member.handled_error().await.kind(), ErrorKind::Storage);
    let second = Member::start_on(&config, member.storage.clone()).await.map(drop).unwrap_err();
    assert_eq!(second.kind(), ErrorKind::DataDirInUse, "{second:#}");

    let unflushed = member.storage.store.unflushed();
    member.server.stop().await;
    assert_eq!(member.storage.store.unflushed(), unflushed, "the store is left as it was");

    let restarted = Member::start_on(&config, after_crash(&member.storage)).await.unwrap();
    assert_eq!(read(&mut KvClient::new(restarted.connect().await), "before").await.unwrap(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_flush_fails_the_defragmentation_and_reaches_the_handler() {
    let folder = tempfile::tempdir().unwrap();
    let mut member = Member::start(&config(folder.path())).await;
    let channel = member.connect().await;
    KvClient::new(channel.clone()).put(put("a", "1")).await.unwrap();

    member.storage.store.fail_flush_after(0);
    MaintenanceClient::new(channel).defragment(DefragmentRequest {}).await.unwrap_err();
    let error = member.handled_error().await;
    assert!(error.to_string().starts_with("failed to flush the store"), "{error}");
    member.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clean_stop_drops_the_handler_without_calling_it() {
    let folder = tempfile::tempdir().unwrap();
    let mut member = Member::start(&config(folder.path())).await;
    member.connect().await;

    member.server.stop().await;
    assert!(timeout(READY_MAX, member.errors.recv()).await.unwrap().is_none());
}
