//! A tenant saves a snapshot of its own data.

use super::*;
use drystone_api::mvccpb::KeyValue;
use drystone_backend::Table;
use drystone_backend::own::records;
use drystone_snapshot::SnapshotFile;
use prost::Message as _;

async fn begin(user: &User) -> Result<Streaming<SnapshotResponse>, Status> {
    let mut client = MaintenanceClient::new(user.channel.clone());
    Ok(client.snapshot(user.ask(SnapshotRequest {})).await?.into_inner())
}

async fn finish(mut stream: Streaming<SnapshotResponse>) -> Result<Vec<u8>, Status> {
    let mut bytes = Vec::new();
    while let Some(message) = stream.message().await? {
        bytes.extend_from_slice(&message.blob);
    }
    Ok(bytes)
}

async fn download(user: &User) -> Vec<u8> {
    let download = async { finish(begin(user).await.unwrap()).await.unwrap() };
    tokio::time::timeout(READY_MAX, download).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_has_only_the_tenants_keys_and_leases_even_with_native_snapshots() {
    let Site { guarded, root, ada, bob } = Site::start(&["--native-snapshot"], 1 << 20).await;
    for (user, lease) in [(&ada, 7), (&ada, 8), (&bob, 9), (&root, 10)] {
        user.grant(lease).await.unwrap();
    }
    ada.put("a", "old", 0).await.unwrap();
    ada.put("z", "leased", 7).await.unwrap();
    ada.put("a", "new", 0).await.unwrap();
    root.put("/tenants/ada/m", "root's lease", 10).await.unwrap();
    let mut pairs = ada.all_at(0).await.unwrap().kvs;
    pairs.sort_by_key(|pair| pair.mod_revision);
    root.put("/tenants/ada/", "hidden", 0).await.unwrap();
    let revision = bob.put("a", "hidden", 9).await.unwrap();

    let bytes = download(&ada).await;
    for foreign in ["hidden", "/tenants/"] {
        assert!(!String::from_utf8_lossy(&bytes).contains(foreign), "{foreign}");
    }
    let saved = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(saved.path(), bytes).unwrap();
    let file = SnapshotFile::open(saved.path()).unwrap();
    let rows = |table| records(&file, table, b"").unwrap();

    let mut keys = rows(Table::Key);
    assert_eq!(keys.pop().unwrap().0, drystone_types::Revision::first(revision).to_key(false));
    let decoded = keys.into_iter().map(|(_, pair)| KeyValue::decode(pair).unwrap());
    assert_eq!(Vec::from_iter(decoded), pairs);
    let leases = Vec::from_iter(rows(Table::Lease).into_iter().map(|(id, _)| id.to_vec()));
    assert_eq!(leases, [7, 8, pairs[2].lease].map(i64::to_be_bytes));
    assert!(rows(Table::AuthUsers).is_empty());
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn throttled_snapshots_block_nobody_else_and_end_when_the_tenant_is_removed() {
    let Site { guarded, root, ada, bob } = Site::start(&[], 8 << 20).await;
    for key in ["a", "b", "c"] {
        ada.put(key, &"x".repeat(1 << 20), 0).await.unwrap();
    }
    // At this rate a download takes 96 seconds.
    let mut slow = settings("ada", 8 << 20);
    slow.tenant.as_mut().unwrap().max_read_rate = 32 << 10;
    root.change(Change::UpdateTenant(slow)).await.unwrap();

    let running = tokio::spawn(finish(begin(&ada).await.unwrap()));
    let queued = Vec::from_iter((0..8).map(|_| {
        let ada = ada.clone();
        tokio::spawn(async move { begin(&ada).await.is_ok() })
    }));
    // The removal may close ada's connection, so the others need their own.
    let address = format!("http://{}", guarded.server.client_addresses()[0]);
    let channel = Channel::from_shared(address).unwrap().connect().await.unwrap();
    let [root, bob] = [root, bob].map(|user| User { channel: channel.clone(), ..user });
    download(&root).await;
    download(&bob).await;

    root.change(Change::RemoveTenant(TenantName { name: "ada".into() })).await.unwrap();
    assert!(running.await.unwrap().is_err());
    for request in queued {
        assert!(!request.await.unwrap(), "a queued download has started");
    }
    guarded.server.stop().await;
}
