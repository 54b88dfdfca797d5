//! The space of large values is freed after they are compacted.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use super::{READY_MAX, config_with, put, start, start_as};
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_api::etcdserverpb::maintenance_client::MaintenanceClient;
use drystone_api::etcdserverpb::{
    CompactionRequest, DefragmentRequest, DeleteRangeRequest, PutRequest, SnapshotRequest,
    StatusRequest,
};
use rand::Rng as _;
use std::time::Duration;
use tonic::transport::Channel;

const VALUE_BYTES: usize = 1_000_000;
/// The size of a store without such values.
const EMPTY_BYTES_MAX: i64 = 3_000_000;

/// Writes values that do not compress.
async fn fill(channel: &Channel, values: usize) {
    let mut value = vec![0; VALUE_BYTES];
    rand::rng().fill_bytes(&mut value);
    for n in 0..values {
        let put = PutRequest { value: value.clone().into(), ..put(&format!("k{n}"), "") };
        KvClient::new(channel.clone()).put(put).await.unwrap();
    }
}

async fn compact(channel: &Channel) {
    let mut kv = KvClient::new(channel.clone());
    let revision = kv.put(put("a", "1")).await.unwrap().into_inner().header.unwrap().revision;
    kv.compact(CompactionRequest { revision, physical: true }).await.unwrap();
}

async fn delete_and_compact(channel: &Channel) {
    let all = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    KvClient::new(channel.clone()).delete_range(all).await.unwrap();
    compact(channel).await;
}

async fn size(channel: &Channel) -> i64 {
    let status = MaintenanceClient::new(channel.clone()).status(StatusRequest {}).await;
    status.unwrap().into_inner().db_size
}

async fn await_space(channel: &Channel) {
    let freed = async {
        while size(channel).await > EMPTY_BYTES_MAX {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(READY_MAX, freed).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compaction_frees_the_space_of_a_few_large_values() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(folder.path()).await;
    for were_kept_once in [false, true] {
        fill(&channel, 10).await;
        if were_kept_once {
            compact(&channel).await;
        }
        delete_and_compact(&channel).await;
        await_space(&channel).await;
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_small_compactions_leave_is_freed_when_it_adds_up() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(folder.path()).await;
    // Each compaction leaves 7 values, which is less than the 8 MiB that are worth a rewrite.
    fill(&channel, 14).await;
    // The first garbage collection after startup always runs, and would free the first half by itself.
    MaintenanceClient::new(channel.clone()).defragment(DefragmentRequest {}).await.unwrap();

    let half = DeleteRangeRequest { key: "k2".into(), range_end: "k9".into(), prev_kv: false };
    KvClient::new(channel.clone()).delete_range(half).await.unwrap();
    compact(&channel).await;
    assert!(size(&channel).await > 4 * EMPTY_BYTES_MAX);

    delete_and_compact(&channel).await;
    await_space(&channel).await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_download_delays_the_freeing_of_space_but_no_compaction() {
    for defragments in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let (server, channel) = start(folder.path()).await;
        fill(&channel, 40).await;
        let mut maintenance = MaintenanceClient::new(channel.clone());
        let mut download = maintenance.snapshot(SnapshotRequest {}).await.unwrap().into_inner();
        download.message().await.unwrap().unwrap();
        delete_and_compact(&channel).await;
        compact(&channel).await;
        let defragmented = async {
            if defragments {
                maintenance.defragment(DefragmentRequest {}).await.unwrap();
            } else {
                await_space(&channel).await;
            }
            size(&channel).await
        };
        let downloaded = async {
            assert!(size(&channel).await > 10 * EMPTY_BYTES_MAX);
            while download.message().await.unwrap().is_some() {}
        };
        let (left, ()) = tokio::join!(defragmented, downloaded);
        assert!(left <= EMPTY_BYTES_MAX, "{left}");
        server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn defragmenting_frees_what_a_small_compaction_has_left() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(folder.path()).await;
    fill(&channel, 5).await;
    delete_and_compact(&channel).await;
    assert!(size(&channel).await > EMPTY_BYTES_MAX);
    MaintenanceClient::new(channel.clone()).defragment(DefragmentRequest {}).await.unwrap();
    let left = size(&channel).await;
    assert!(left <= EMPTY_BYTES_MAX, "{left}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn defragmenting_waits_for_a_compaction_that_is_under_way() {
    let folder = tempfile::tempdir().unwrap();
    let slow = ["--compaction-batch-limit=1", "--compaction-sleep-interval=100ms"];
    let (server, channel) = start_as(config_with(folder.path(), &slow)).await;
    fill(&channel, 5).await;
    let mut kv = KvClient::new(channel.clone());
    let all = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let revision = kv.delete_range(all).await.unwrap().into_inner().header.unwrap().revision;
    kv.compact(CompactionRequest { revision, physical: false }).await.unwrap();
    MaintenanceClient::new(channel.clone()).defragment(DefragmentRequest {}).await.unwrap();
    let left = size(&channel).await;
    assert!(left <= EMPTY_BYTES_MAX, "{left}");
    server.stop().await;
}
