//! Small programs that use the library crates as their documentation shows.

use drystone_api::etcdserverpb as pb;
use drystone_auth::{Auth, Denied, Identity, Need, Permission, PermissionKind};
use drystone_backend::{Backend, Batch, MemBackend};
use drystone_client::{Client, WatchOptions};
use drystone_lease::Lessor;
use drystone_machine::{Answer, Machine, MachineConfig};
use drystone_mvcc::{KeyValue, Leases, Put, RangeQuery, Store};
use drystone_raft::{Replica, Role};
use drystone_server::{Parsed, Server};
use drystone_types::{
    ClusterId, ConfState, Entry, HardState, KeyRange, LeaseId, LogIndex, MemberId, Term,
};
use drystone_wal::{FsDisk, Identity as Owner, Marker, SnapshotMark, Wal};
use drystone_watch::{Create, History, Hub, MemoryHistory, ResponseKind};
use prost::Message;
use rand::{SeedableRng, rngs::SmallRng};
use std::sync::Arc;
use std::time::Duration;

fn entry(index: u64, data: &'static str) -> Entry {
    Entry { term: Term(1), index: LogIndex(index), data: data.into(), ..Entry::default() }
}

#[test]
fn a_log_is_written_and_read_back() {
    let folder = tempfile::tempdir().unwrap();
    let owner = Owner { cluster: ClusterId(7), member: MemberId(1) };
    let config = drystone_wal::Config { segment_bytes: 1 << 16, ..Default::default() };
    let disk = Arc::new(FsDisk);
    let mut log = Wal::create(disk.clone(), folder.path(), config.clone(), owner).unwrap();
    let entries = [entry(1, "a"), entry(2, "b"), entry(3, "c")];
    let state = HardState { term: Term(1), vote: MemberId(1), commit: LogIndex(2) };
    log.append(&entries, Some(state)).unwrap();
    assert_eq!(log.sync().unwrap().last, Marker { index: LogIndex(3), term: Term(1) });
    let wanted = [1, 2].map(|index| Marker { index: LogIndex(index), term: Term(1) });
    assert_eq!(log.reader().read(&wanted, 1 << 10).unwrap(), entries[..2]);
    let at = Marker { index: LogIndex(1), term: Term(1) };
    log.mark_snapshot(&SnapshotMark { at, conf: "members".into() }).unwrap();
    log.close().unwrap();

    let (log, found) = Wal::open(disk, folder.path(), config, owner, LogIndex(0)).unwrap();
    assert_eq!((found.hard_state, found.start, found.conf), (state, at, "members".into()));
    assert_eq!(found.entries, entries[1..]);
    assert_eq!(log.last().index, LogIndex(3));
}

#[test]
fn a_replica_leads_and_commits() {
    let me = MemberId(1);
    let recovered = drystone_raft::Recovered {
        conf_state: ConfState { voters: vec![me], learners: vec![] },
        ..Default::default()
    };
    let random = Box::new(SmallRng::seed_from_u64(7));
    let mut replica = Replica::new(drystone_raft::Config::new(me), recovered, random).unwrap();
    replica.campaign().unwrap();
    let mut committed = Vec::new();
    let mut is_proposed = false;
    while let Some(ready) = replica.ready() {
        replica.log_persisted(ready.number);
        for entry in ready.committed {
            replica.applied_to(entry.index);
            committed.push(entry.data);
        }
        if replica.role() == Role::Leader && !is_proposed {
            replica.propose("command".into()).unwrap();
            is_proposed = true;
        }
    }
    assert_eq!(committed, ["", "command"]);
}

struct NoLeases;

impl Leases for NoLeases {
    fn exists(&self, _: LeaseId) -> bool {
        false
    }
}

#[test]
fn a_key_is_read_at_an_old_revision() {
    let backend = Arc::new(MemBackend::new());
    let mut store = Store::open(backend.clone(), drystone_mvcc::Config::default()).unwrap();
    for value in ["old", "new"] {
        let mut batch = Batch::new();
        store.put(&mut batch, &Put::new("key", value), &NoLeases).unwrap();
        backend.write(&batch).unwrap();
        store.publish();
    }
    let snapshot = store.reader().snapshot();
    let value = |revision| {
        let query = RangeQuery { revision, ..RangeQuery::new(KeyRange::key("key")) };
        KeyValue::decode(&snapshot.range(&query).unwrap().kvs[0]).unwrap().value
    };
    assert_eq!((value(2), value(0)), ("old".into(), "new".into()));
}

#[test]
fn a_watcher_gets_its_events() {
    let mut history = MemoryHistory::new();
    history.put_one("a/1", "before");
    let config = drystone_watch::Config::default();
    let mut hub = Hub::new(config, 7, history.revision(), history.compacted());
    let stream = hub.open_stream(Duration::ZERO);
    let range = KeyRange::prefix(b"a/");
    hub.create(stream, Create { start_revision: 2, ..Create::new(range) }).unwrap();
    while hub.catch_up(&history, 1000).unwrap() {}
    let change = history.put_one("a/2", "after");
    hub.publish(&[change], &history);
    let responses = hub.drain(stream, 1 << 20);
    assert_eq!(responses[0].kind, ResponseKind::Created);
    assert_eq!(responses.iter().map(|response| response.events.len()).sum::<usize>(), 2);
}

#[test]
fn a_lease_expires() {
    let mut lessor = Lessor::new(drystone_lease::Config::default());
    lessor.promote(Duration::ZERO, Duration::ZERO);
    let mut batch = Batch::new();
    lessor.grant(&mut batch, LeaseId(7), 10, Duration::ZERO).unwrap();
    lessor.attach(&"key".into(), LeaseId(0), LeaseId(7)).unwrap();
    assert!(lessor.expired(Duration::from_secs(9), 10).is_empty());
    assert_eq!(lessor.expired(Duration::from_secs(10), 10), [LeaseId(7)]);
    assert_eq!(lessor.revoke(&mut batch, LeaseId(7)).unwrap(), ["key"]);
}

#[test]
fn a_user_may_what_the_role_says() {
    let mut auth = Auth::open(&MemBackend::new()).unwrap();
    let mut batch = Batch::new();
    for user in ["root", "ann"] {
        auth.add_user(&mut batch, user, Some("hash".into()), false).unwrap();
    }
    auth.grant_role(&mut batch, "root", "root").unwrap();
    auth.add_role(&mut batch, "reader").unwrap();
    let books = Permission::new(PermissionKind::Read, "book/", "book0");
    auth.grant_permission(&mut batch, "reader", books).unwrap();
    auth.grant_role(&mut batch, "ann", "reader").unwrap();
    auth.enable(&mut batch).unwrap();
    let ann = Identity { user: "ann".to_owned(), revision: auth.revision() };
    let book = KeyRange::key("book/1");
    assert_eq!(auth.decide(Some(&ann), &[Need::Read(book.clone())]), Ok(()));
    assert_eq!(auth.decide(Some(&ann), &[Need::Write(book)]), Err(Denied::PermissionDenied));
}

#[test]
fn a_machine_applies_an_entry_of_the_log() {
    let backend = Arc::new(MemBackend::new());
    let mut machine = Machine::open(backend, MachineConfig::default()).unwrap();
    let request = pb::InternalRaftRequest {
        header: Some(pb::RequestHeader { id: 7, ..Default::default() }),
        put: Some(pb::PutRequest { key: "a".into(), value: "1".into(), ..Default::default() }),
        ..Default::default()
    };
    let entry = Entry { data: request.encode_to_vec().into(), ..entry(1, "") };
    let output = machine.apply(&[entry], Duration::ZERO).unwrap();
    assert_eq!(output.outcomes[0].request, 7);
    assert!(matches!(output.outcomes[0].answer, Ok(Answer::Put(_))));
}

/// A server inside a program, and a client of it.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_talks_to_a_server_in_the_same_process() {
    let folder = tempfile::tempdir().unwrap();
    let words = [
        format!("--data-dir={}", folder.path().display()),
        // The system picks free ports.
        "--listen-client-urls=http://127.0.0.1:0".to_owned(),
        "--advertise-client-urls=http://127.0.0.1:1".to_owned(),
        "--listen-peer-urls=http://127.0.0.1:0".to_owned(),
    ];
    let Ok(Parsed::Run { config, .. }) = drystone_server::parse(words, []) else {
        panic!("the flags are refused")
    };
    let server = Server::start(*config).await.unwrap();
    server.ready().await.unwrap();
    let endpoint = server.client_addresses()[0].to_string();
    let client =
        Client::connect(drystone_client::Config::parse([endpoint]).unwrap()).await.unwrap();

    let lease = pb::LeaseGrantRequest { ttl: 3000, ..Default::default() };
    let lease = client.lease_grant(lease).await.unwrap().id;
    assert_eq!(client.keep_alive_once(lease).await.unwrap().ttl, 3000);
    let create = pb::WatchCreateRequest { key: "a".into(), ..Default::default() };
    let created_notify = WatchOptions { created_notify: true, ..Default::default() };
    let mut watch = client.watch(create, created_notify);
    assert!(watch.next().await.unwrap().unwrap().created);
    let put = pb::PutRequest { key: "a".into(), value: "1".into(), lease, ..Default::default() };
    client.put(put).await.unwrap();
    let events = watch.next().await.unwrap().unwrap().events;
    assert_eq!(events[0].kv.as_ref().unwrap().value, "1");
    let range = pb::RangeRequest { key: "a".into(), ..Default::default() };
    assert_eq!(client.range(range.clone()).await.unwrap().kvs[0].lease, lease);
    let listed = client.range_stream(range).await.unwrap().merged().await.unwrap();
    assert_eq!(listed.kvs.len(), 1);
    server.stop().await;
}

/// `cargo xtask features` checks that this needs no feature.
#[tokio::test]
async fn a_test_cluster_takes_the_flags_of_backup_and_tracing() {
    let archive = tempfile::tempdir().unwrap();
    let collector = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let cluster = drystone_testing::Cluster::builder()
        .flag(format!("--backup-url=file://{}", archive.path().display()))
        .flag("--enable-distributed-tracing")
        .flag(format!("--distributed-tracing-address={}", collector.local_addr().unwrap()))
        .start()
        .unwrap();
    cluster.client().kv().put("a", "1").await.unwrap();
    let archived = async {
        while std::fs::read_dir(&archive).unwrap().next().is_none() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), archived).await.unwrap();
}
