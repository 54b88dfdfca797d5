//! Detection of members with different data: at start, after a compaction, and by digests.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use super::{config, eventually, find, put, three_with};
use drystone_api::etcdserverpb::cluster_client::ClusterClient;
use drystone_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_api::etcdserverpb::maintenance_client::MaintenanceClient;
use drystone_api::etcdserverpb::request_op::Request;
use drystone_api::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmType, CompactionRequest, Compare, HashRequest,
    MemberAddRequest, MemberRemoveRequest, RangeRequest, RequestOp, SnapshotRequest, StatusRequest,
    TxnRequest,
};
use drystone_backend::{Backend, Batch, Read as _, Table};
use drystone_config::ClusterState;
use drystone_config::Config;
use drystone_rocks::RocksBackend;
use drystone_server::Server;
use std::ops::{Bound, ControlFlow};
use std::path::Path;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tonic::transport::Channel;

pub(crate) async fn start(configs: &[Config; 3]) -> [Server; 3] {
    let (a, b, c) = tokio::join!(
        crate::start_server(configs[0].clone()),
        crate::start_server(configs[1].clone()),
        crate::start_server(configs[2].clone()),
    );
    [a.unwrap(), b.unwrap(), c.unwrap()]
}

async fn stop(servers: impl IntoIterator<Item = Server>) {
    for server in servers {
        server.stop().await;
    }
}

pub(crate) async fn connect(server: &Server) -> Channel {
    crate::auth::connect(format!("http://{}", server.client_addresses()[0])).await
}

pub(crate) async fn write(channel: &Channel, key: &str, value: &str) {
    eventually(|| async { KvClient::new(channel.clone()).put(put(key, value)).await.ok() }).await;
}

/// Waits until the member has applied all that any member has answered.
async fn catch_up(server: &Server) {
    let channel = connect(server).await;
    let range = RangeRequest { key: "a".into(), ..Default::default() };
    eventually(|| async { KvClient::new(channel.clone()).range(range.clone()).await.ok() }).await;
}

pub(crate) fn store_of_stopped(folder: &Path) -> RocksBackend {
    let stores = folder.join("member/store");
    let current = std::fs::read_to_string(stores.join("CURRENT")).unwrap();
    let dir = stores.join(current.trim());
    RocksBackend::open(&dir, drystone_rocks::Config::default()).unwrap()
}

/// Changes a byte of the value `from` on the disk of a stopped member.
fn damage(folder: &Path, from: &str) {
    let store = store_of_stopped(folder);
    let mut batch = Batch::new();
    let all = (Bound::Unbounded, Bound::Unbounded);
    let change = &mut |key: &[u8], value: &[u8]| {
        if let Some(at) = find(value, from.as_bytes()) {
            let mut value = value.to_vec();
            value[at] ^= 1;
            batch.put(Table::Key, key.to_vec(), value);
        }
        ControlFlow::Continue(())
    };
    store.scan(Table::Key, all, change).unwrap();
    assert!(!batch.is_empty(), "nothing was damaged");
    store.write(&batch).unwrap();
    store.flush().unwrap();
}

fn folders() -> [TempDir; 3] {
    [(); 3].map(|()| tempfile::tempdir().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_whose_store_was_altered_on_disk_does_not_start() {
    let folders = folders();
    let configs = three_with(&folders, &["--strict-reconfig-check=false"]);
    let [a, b, c] = start(&configs).await;
    let channel = connect(&c).await;
    write(&channel, "a", "what-was-written").await;
    catch_up(&a).await;
    catch_up(&b).await;
    c.stop().await;
    damage(folders[2].path(), "what-was-written");
    let refused = crate::start_server(configs[2].clone()).await.unwrap_err().to_string();
    assert!(refused.contains("found data inconsistency with peers"), "{refused}");
    // The others are the majority, so they start and serve clients.
    b.stop().await;
    let b = crate::start_server(configs[1].clone()).await.unwrap();
    write(&connect(&b).await, "a", "again").await;

    let (_, rest) = refused.split_once("`etcdctl member remove ").unwrap();
    let id = u64::from_str_radix(rest.split_once('`').unwrap().0, 16).unwrap();
    let mut cluster = ClusterClient::new(connect(&b).await);
    cluster.member_remove(MemberRemoveRequest { id }).await.unwrap();
    // Raft drops a forwarded change until the leader has applied the previous one.
    write(&connect(&a).await, "a", "removed").await;
    let peer_ur_ls = configs[2].initial_advertise_peer_urls.clone();
    cluster.member_add(MemberAddRequest { peer_ur_ls, is_learner: false }).await.unwrap();
    catch_up(&a).await;

    std::fs::remove_dir_all(folders[2].path()).unwrap();
    let [.., mut joining] = configs;
    joining.initial_cluster_state = ClusterState::Existing;
    let c = crate::start_server(joining).await.unwrap();
    catch_up(&c).await;
    stop([a, b, c]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compaction_shows_which_member_differs_and_writes_stop() {
    let folders = folders();
    let flags = ["--feature-gates=InitialCorruptCheck=false", "--compact-hash-check-time=100ms"];
    let configs = three_with(&folders, &flags);
    let [a, b, c] = start(&configs).await;
    write(&connect(&c).await, "a", "what-was-written").await;
    c.stop().await;
    damage(folders[2].path(), "what-was-written");
    let c = crate::start_server(configs[2].clone()).await.unwrap();
    let channel = connect(&c).await;
    write(&channel, "b", "1").await;
    let mut kv = KvClient::new(channel.clone());
    let written = kv.put(put("b", "2")).await.unwrap().into_inner().header.unwrap();
    let compaction = CompactionRequest { revision: written.revision, physical: true };
    kv.compact(compaction).await.unwrap();
    let alarms = eventually(|| async {
        let mut maintenance = MaintenanceClient::new(channel.clone());
        let alarms = maintenance.alarm(AlarmRequest::default()).await.unwrap().into_inner().alarms;
        (!alarms.is_empty()).then_some(alarms)
    })
    .await;
    let member_id = written.member_id;
    assert_eq!(alarms, [AlarmMember { member_id, alarm: AlarmType::Corrupt.into() }]);
    let refused = kv.put(put("b", "3")).await.unwrap_err();
    assert_eq!(refused.message(), "etcdserver: corrupt cluster");
    stop([a, b, c]).await;
}

/// A damaged store makes the member execute another branch of a transaction than the others.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_different_data_is_quarantined_and_the_others_continue() {
    let folders = folders();
    let flags = ["--feature-gates=InitialCorruptCheck=false", "--compact-hash-check-time=100ms"];
    let configs = three_with(&folders, &flags);
    let [a, b, c] = start(&configs).await;
    write(&connect(&c).await, "a", "what-was-written").await;
    c.stop().await;
    damage(folders[2].path(), "what-was-written");
    let c = crate::start_server(configs[2].clone()).await.unwrap();
    let (sound, differs) = (connect(&a).await, connect(&c).await);
    write(&differs, "b", "1").await;
    let compare = Compare {
        key: "a".into(),
        target: CompareTarget::Value.into(),
        target_union: Some(TargetUnion::Value("what-was-written".into())),
        ..Default::default()
    };
    let op = |value: &str| RequestOp { request: Some(Request::RequestPut(put("c", value))) };
    let (success, failure) = (vec![op("yes")], vec![op("no")]);
    let txn = TxnRequest { compare: vec![compare], success, failure };
    let answer = KvClient::new(sound.clone()).txn(txn).await.unwrap().into_inner();
    let revision = answer.header.unwrap().revision;
    let errors = eventually(|| async {
        let mut maintenance = MaintenanceClient::new(differs.clone());
        let status = maintenance.status(StatusRequest {}).await.unwrap().into_inner();
        let is_quarantined = |error: &String| error.starts_with("quarantined");
        status.errors.iter().any(is_quarantined).then_some(status.errors)
    })
    .await;
    let expected =
        format!("quarantined: data differs from the majority starting at revision {revision}");
    assert!(errors.contains(&expected), "{errors:?}");
    for refused in [
        KvClient::new(differs.clone()).put(put("d", "1")).await.map(drop),
        KvClient::new(differs.clone())
            .range(RangeRequest { key: "c".into(), serializable: true, ..Default::default() })
            .await
            .map(drop),
    ] {
        assert_eq!(refused.unwrap_err().message(), "etcdserver: corrupt cluster");
    }
    write(&sound, "d", "1").await;
    let member = answer.header.unwrap().member_id;
    let status =
        MaintenanceClient::new(sound.clone()).status(StatusRequest {}).await.unwrap().into_inner();
    assert_eq!(status.header.unwrap().member_id, member);
    assert!(status.errors.iter().all(|error| !error.starts_with("quarantined")));

    // The quarantine outlasts a restart, and the member's hash raises no alarm after a compaction.
    c.stop().await;
    let c = crate::start_server(configs[2].clone()).await.unwrap();
    c.ready().await.unwrap();
    let differs = connect(&c).await;
    let compaction = CompactionRequest { revision, physical: true };
    KvClient::new(sound.clone()).compact(compaction).await.unwrap();
    let range = RangeRequest { key: "c".into(), ..Default::default() };
    let snapshot = MaintenanceClient::new(differs.clone()).snapshot(SnapshotRequest {}).await;
    for refused in [KvClient::new(differs).range(range).await.map(drop), snapshot.map(drop)] {
        assert_eq!(refused.unwrap_err().message(), "etcdserver: corrupt cluster");
    }
    let probes = c.client_addresses()[0];
    assert!(http_get(probes, "/livez", "").await.contains(" 200 "));
    assert!(http_get(probes, "/readyz", "").await.contains("the member is quarantined"));
    let peer = configs[2].initial_advertise_peer_urls[0].trim_start_matches("http://");
    let hash = http_get(peer.parse().unwrap(), "/members/hashkv", "{}").await;
    assert!(hash.contains("the member is quarantined"), "{hash}");

    // It still votes, so the other sound member replaces the leader.
    eventually(|| async { (a.is_leader() || b.is_leader()).then_some(()) }).await;
    let (leader, other) = if a.is_leader() { (a, b) } else { (b, a) };
    leader.stop().await;
    write(&connect(&other).await, "e", "1").await;
    stop([other, c]).await;
}

/// The whole response to a `GET` with this body.
async fn http_get(address: std::net::SocketAddr, path: &str, body: &str) -> String {
    let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
    let length = body.len();
    let head = format!("Host: {address}\r\nConnection: close\r\nContent-Length: {length}");
    let request = format!("GET {path} HTTP/1.1\r\n{head}\r\n\r\n{body}");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_was_altered_is_found_although_the_others_have_compacted_since() {
    let folders = folders();
    let configs = three_with(&folders, &["--feature-gates=CompactHashCheck=false"]);
    let [a, b, c] = start(&configs).await;
    write(&connect(&c).await, "a", "what-was-written").await;
    c.stop().await;
    damage(folders[2].path(), "what-was-written");
    // A member that lacks restored data has no cluster version either, and must answer all the same.
    let (store, mut batch) = (store_of_stopped(folders[2].path()), Batch::new());
    batch.delete(Table::Cluster, "clusterVersion");
    store.write(&batch).unwrap();
    store.flush().unwrap();
    drop(store);
    let sound = connect(&a).await;
    for value in ["1", "2", "3"] {
        write(&sound, "b", value).await;
    }
    let compaction = CompactionRequest { revision: 4, physical: true };
    KvClient::new(sound).compact(compaction).await.unwrap();
    catch_up(&b).await;
    let c = crate::start_server(configs[2].clone()).await.unwrap();
    c.ready().await.unwrap();
    let range = RangeRequest { key: "a".into(), ..Default::default() };
    let refused = KvClient::new(connect(&c).await).range(range).await.unwrap_err();
    assert_eq!(refused.message(), "etcdserver: corrupt cluster");
    stop([a, b, c]).await;
}

/// A value that does not compress, so that its file is the largest of the store.
fn large_value() -> String {
    use rand::distr::{Alphanumeric, SampleString as _};
    Alphanumeric.sample_string(&mut rand::rng(), 100_000)
}

/// Changes a byte in the largest file of a member's store, as a failing disk does.
fn damage_a_block(folder: &Path) {
    use std::os::unix::fs::FileExt as _;
    let files = std::fs::read_dir(folder.join("member/store/db-0000000000000000")).unwrap();
    let files = files.map(|file| file.unwrap().path());
    let tables = files.filter(|path| path.extension().is_some_and(|it| it == "sst"));
    let path = tables.max_by_key(|path| path.metadata().unwrap().len()).unwrap();
    std::fs::File::options().write(true).open(path).unwrap().write_all_at(b"!", 50_000).unwrap();
}

async fn read_everything(server: &Server) {
    let hash = MaintenanceClient::new(connect(server).await).hash(HashRequest {}).await;
    assert!(hash.is_err(), "{hash:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_reads_a_damaged_block_is_quarantined_and_another_leads() {
    let folders = folders();
    let configs = three_with(&folders, &[]);
    let servers = start(&configs).await;
    write(&connect(&servers[0]).await, "a", &large_value()).await;
    for server in &servers {
        // Its store has the value when it has answered a later write.
        write(&connect(server).await, "b", "1").await;
    }
    stop(servers).await;
    let servers = start(&configs).await;
    for server in &servers {
        server.ready().await.unwrap();
    }
    let leader = eventually(|| async { servers.iter().position(Server::is_leader) }).await;
    damage_a_block(folders[leader].path());
    read_everything(&servers[leader]).await;
    eventually(|| async {
        let ready = http_get(servers[leader].client_addresses()[0], "/readyz", "").await;
        let is_replaced = (0..3).any(|n| n != leader && servers[n].is_leader());
        (ready.contains("the member is quarantined") && is_replaced).then_some(())
    })
    .await;
    write(&connect(&servers[(leader + 1) % 3]).await, "b", "2").await;
    stop(servers).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_member_with_a_damaged_block_raises_an_alarm_and_its_start_says_what_to_do() {
    let folder = tempfile::tempdir().unwrap();
    let start = || crate::start_server(config(folder.path()));
    let server = start().await.unwrap();
    write(&connect(&server).await, "a", &large_value()).await;
    server.stop().await;
    let server = start().await.unwrap();
    server.ready().await.unwrap();
    damage_a_block(folder.path());
    read_everything(&server).await;
    let alarm = eventually(|| async {
        let mut maintenance = MaintenanceClient::new(connect(&server).await);
        maintenance.alarm(AlarmRequest::default()).await.unwrap().into_inner().alarms.pop()
    })
    .await;
    assert_eq!(alarm.alarm, i32::from(AlarmType::Corrupt));
    server.stop().await;
    let refused = start().await.unwrap_err().to_string();
    let remove = format!("member remove {:x}", alarm.member_id);
    for part in ["the store is corrupted at", ".sst", &remove, "restore a backup"] {
        assert!(refused.contains(part), "{refused}");
    }
}
