//! Maintenance.Snapshot in etcd's format and in Drystone's own, and what is made from it.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use super::{config_with, put, start, start_as};
use bytes::Bytes;
use drystone_api::etcdserverpb::cluster_client::ClusterClient;
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use drystone_api::etcdserverpb::maintenance_client::MaintenanceClient;
use drystone_api::etcdserverpb::{
    HashKvRequest, LeaseGrantRequest, LeaseTimeToLiveRequest, MemberListRequest, PutRequest,
    SnapshotRequest, StatusRequest,
};
use drystone_backend::{Backend, Read as _, Table};
use drystone_mvcc::Store;
use drystone_rocks::RocksBackend;
use drystone_snapshot::{RestoreOptions, SnapshotFile, status};
use sha2::{Digest, Sha256};
use std::io::Read;
use std::ops::{Bound, ControlFlow};
use std::path::Path;
use std::sync::Arc;
use tonic::transport::Channel;

/// Takes a snapshot, and checks the fields of every message.
async fn take(client: &mut MaintenanceClient<Channel>) -> Vec<u8> {
    let mut stream = client.snapshot(SnapshotRequest {}).await.unwrap().into_inner();
    let mut archive = Vec::new();
    let mut remaining = None;
    while let Some(message) = stream.message().await.unwrap() {
        assert!(message.blob.len() <= 32 << 10);
        assert!(message.version.is_empty() || message.version == "3.7.0");
        if remaining == Some(0) {
            assert_eq!(message.blob, Bytes::copy_from_slice(&Sha256::digest(&archive)));
            assert_eq!(message.remaining_bytes, 0);
            assert!(stream.message().await.unwrap().is_none(), "the digest comes last");
            assert_eq!(archive.len() % 512, 0, "etcdctl wants 512 to divide it");
            return archive;
        }
        archive.extend_from_slice(&message.blob);
        if let Some(before) = remaining {
            assert_eq!(message.remaining_bytes + message.blob.len() as u64, before);
        }
        remaining = Some(message.remaining_bytes);
    }
    panic!("the stream ended without a digest");
}

fn keys(store: &RocksBackend) -> usize {
    let mut found = 0;
    let all = (Bound::Unbounded, Bound::Unbounded);
    let count = &mut |_: &[u8], _: &[u8]| {
        found += 1;
        ControlFlow::Continue(())
    };
    store.scan(Table::Key, all, count).unwrap();
    found
}

fn leftovers(folder: &Path) -> usize {
    std::fs::read_dir(folder.join("member/snapshots")).unwrap().count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_is_an_archive_of_a_store_that_opens() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start_as(config_with(folder.path(), &["--native-snapshot"])).await;
    let mut kv = KvClient::new(channel.clone());
    let value = "v".repeat(10_000);
    for key in 0..50 {
        kv.put(put(&format!("key-{key}"), &value)).await.unwrap();
    }
    let mut client = MaintenanceClient::new(channel);
    // The cluster's version is set soon after a leader was elected.
    while client.status(StatusRequest {}).await.unwrap().into_inner().storage_version.is_empty() {
        tokio::task::yield_now().await;
    }
    // The feature level, and with it the format, rises independently of that version.
    let upgraded = tokio::time::timeout(super::READY_MAX, async {
        loop {
            let archive = take(&mut client).await;
            if !String::from_utf8_lossy(&archive[..1024]).contains(r#""format": 1"#) {
                break archive;
            }
        }
    });
    let archive = upgraded.await.expect("the store reaches the format with deltas");
    // Later writes are not in the snapshot.
    kv.put(put("late", "1")).await.unwrap();

    let unpacked = tempfile::tempdir().unwrap();
    let mut manifest = String::new();
    for entry in tar::Archive::new(archive.as_slice()).entries().unwrap() {
        let mut entry = entry.unwrap();
        let name = entry.path().unwrap().display().to_string();
        if name == "drystone-checkpoint.json" {
            entry.read_to_string(&mut manifest).unwrap();
        } else {
            let mut content = Vec::new();
            entry.read_to_end(&mut content).unwrap();
            std::fs::write(unpacked.path().join(name), content).unwrap();
        }
    }
    let store = RocksBackend::open(unpacked.path(), drystone_rocks::Config::default()).unwrap();
    assert_eq!(keys(&store), 50);
    let manifest: serde_json::Value = serde_json::from_str(&manifest).unwrap();
    assert_eq!(manifest["format"], 2, "version 0.2 must refuse a store with deltas");
    assert_eq!(manifest["applied_index"], store.applied().index.0);

    // The files of a cancelled download are removed, and the next download can begin.
    for _ in 0..4 {
        let given_up = client.snapshot(SnapshotRequest {}).await;
        drop(given_up);
        tokio::time::timeout(super::READY_MAX, async {
            while leftovers(folder.path()) > 0 {
                tokio::task::yield_now().await;
            }
        })
        .await
        .unwrap();
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_is_a_database_of_etcd_with_the_hash_of_the_server() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(folder.path()).await;
    let mut kv = KvClient::new(channel.clone());
    for key in 0..50 {
        kv.put(put(&format!("key-{}", key % 20), &"v".repeat(key * 500))).await.unwrap();
    }
    let mut client = MaintenanceClient::new(channel);
    while client.status(StatusRequest {}).await.unwrap().into_inner().storage_version.is_empty() {
        tokio::task::yield_now().await;
    }
    let path = folder.path().join("snapshot.db");
    std::fs::write(&path, take(&mut client).await).unwrap();
    let served = client.hash_kv(HashKvRequest { revision: 0 }).await.unwrap().into_inner();

    let file = SnapshotFile::open(&path).unwrap();
    file.check(|_| {}).unwrap();
    let found = status(&file).unwrap();
    assert_eq!((found.keys, found.revision, &*found.version), (20, 51, "3.7.0"));
    let store = Store::open(Arc::new(file), drystone_mvcc::Config::default()).unwrap();
    let hash = store.reader().snapshot().hash_kv(0).unwrap();
    assert_eq!((hash.hash, hash.revision), (served.hash, served.hash_revision));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_begins_with_a_snapshot() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(&folder.path().join("old")).await;
    let mut kv = KvClient::new(channel.clone());
    let mut client = MaintenanceClient::new(channel.clone());
    let lease = LeaseGrantRequest { ttl: 600, id: 77 };
    LeaseClient::new(channel).lease_grant(lease).await.unwrap();
    kv.put(PutRequest { lease: 77, ..put("leased", "1") }).await.unwrap();
    kv.put(put("free", "2")).await.unwrap();
    let path = folder.path().join("snapshot.db");
    std::fs::write(&path, take(&mut client).await).unwrap();
    let before = client.hash_kv(HashKvRequest { revision: 0 }).await.unwrap().into_inner();
    server.stop().await;

    let data = folder.path().join("new");
    let options = RestoreOptions::default();
    drystone_datadir::restore(config_with(&data, &[]), |store| {
        let file = SnapshotFile::open(&path)?;
        Ok(drystone_snapshot::restore(&file, store, &options, |_| {})?)
    })
    .await
    .unwrap();
    let again = drystone_datadir::restore(config_with(&data, &[]), |_| Ok(())).await.unwrap_err();
    assert!(again.to_string().contains("not empty"), "{again}");

    let (server, channel) = start(&data).await;
    let mut client = MaintenanceClient::new(channel.clone());
    let after = client.hash_kv(HashKvRequest { revision: 0 }).await.unwrap().into_inner();
    assert_eq!((after.hash, after.hash_revision), (before.hash, before.hash_revision));
    let mut leases = LeaseClient::new(channel.clone());
    let lease = LeaseTimeToLiveRequest { id: 77, keys: true };
    let lease = leases.lease_time_to_live(lease).await.unwrap().into_inner();
    assert_eq!(lease.keys, ["leased"]);
    let mut cluster = ClusterClient::new(channel);
    let members = cluster.member_list(MemberListRequest::default()).await.unwrap().into_inner();
    assert_eq!(members.members.len(), 1);
    server.stop().await;
}

#[tokio::test]
async fn a_failed_restore_leaves_nothing_that_starts() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let failed = drystone_datadir::restore(config_with(&data, &[]), |_| anyhow::bail!("damaged"));
    assert_eq!(failed.await.unwrap_err().to_string(), "damaged");
    assert!(!data.exists());
}
