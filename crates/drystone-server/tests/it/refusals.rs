//! Refusals that take a faulty disk or a later release to provoke. Each test ends with a serving member.

use crate::corrupt::store_of_stopped;
use crate::{config, put};
use drystone_api::etcdserverpb::PutRequest;
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_backend::{Backend, Batch, MemBackend, Table};
use drystone_datadir::{Layout, wal_config};
use drystone_machine::FeatureLevel;
use drystone_server::{Server, Storage};
use drystone_types::{HardState, LogIndex};
use drystone_wal::testing::{Misread, Op, SimDisk};
use drystone_wal::{Disk, FsDisk, Wal};
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

/// Writes a key and stops the server. Returns how often the key was written before.
async fn write_and_stop(started: Result<Server, drystone_server::Error>) -> i64 {
    let server = started.unwrap();
    server.ready().await.unwrap();
    let endpoint = format!("http://{}", server.client_addresses()[0]);
    let request = PutRequest { prev_kv: true, ..put("a", "1") };
    let response = KvClient::connect(endpoint).await.unwrap().put(request).await.unwrap();

    server.stop().await;
    response.into_inner().prev_kv.map_or(0, |pair| pair.version)
}

fn assert_advised(started: Result<Server, drystone_server::Error>, advice: &str) {
    let refusal = format!("{:#}", started.unwrap_err());
    assert!(refusal.contains(advice), "{refusal}");
}

fn set_log_format(dir: &Path, version: u32) {
    let path = dir.join("member/wal/0000000000000001-0000000000000001.wal");
    let segment = File::options().read(true).write(true).open(path).unwrap();
    segment.write_all_at(&version.to_le_bytes(), 8).unwrap();

    let mut header = [0; 68];
    segment.read_exact_at(&mut header, 0).unwrap();
    segment.write_all_at(&crc32c::crc32c(&header).to_le_bytes(), 68).unwrap();
}

fn set_feature_level(dir: &Path, level: String) {
    let store = store_of_stopped(dir);
    let mut batch = Batch::new();
    batch.put(Table::Meta, "drystoneFeatureLevel", level);
    store.write(&batch).unwrap();
    store.flush().unwrap();
}

/// There is no later release to run, so the test lowers the version in the refused data instead.
#[tokio::test(flavor = "multi_thread")]
async fn data_of_a_later_release_is_left_intact_for_that_release() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let start = || crate::start_server(config(dir));
    write_and_stop(start().await).await;

    set_log_format(dir, 999);
    assert_advised(start().await, "Run the Drystone release that wrote this WAL");
    set_log_format(dir, 1);
    assert_eq!(write_and_stop(start().await).await, 1);

    set_feature_level(dir, "999".to_owned());
    assert_advised(start().await, "upgrade this member");
    set_feature_level(dir, FeatureLevel::SUPPORTED.to_string());
    assert_eq!(write_and_stop(start().await).await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_that_raft_rejects_is_restored_as_a_whole() {
    let folder = tempfile::tempdir().unwrap();
    let [dir, copy] = ["data", "copy"].map(|name| folder.path().join(name));
    let start = || crate::start_server(config(&dir));
    write_and_stop(start().await).await;
    assert!(Command::new("cp").arg("-a").args([&dir, &copy]).status().unwrap().success());

    let layout = Layout::new(&dir, None);
    let owner = layout.identity().unwrap().unwrap().owner;
    let (mut wal, log) =
        Wal::open(Arc::new(FsDisk), layout.wal(), wal_config(0), owner, LogIndex(0)).unwrap();
    let past_the_end = HardState { commit: log.last.index.next(), ..log.hard_state };
    wal.append_and_sync(&[], Some(past_the_end)).unwrap();
    wal.close().unwrap();
    assert_advised(start().await, "restore the whole directory");

    fs::remove_dir_all(&dir).unwrap();
    fs::rename(copy, &dir).unwrap();
    assert_eq!(write_and_stop(start().await).await, 1);
}

#[derive(Debug)]
pub(crate) struct Simulated {
    pub(crate) disk: SimDisk,
    pub(crate) store: Arc<MemBackend>,
}

impl Storage for Simulated {
    fn disk(&self) -> Arc<dyn Disk> {
        Arc::new(self.disk.clone())
    }

    fn segment_bytes(&self) -> u32 {
        256 << 10
    }

    fn open_store(&self, _: &Path) -> anyhow::Result<Arc<dyn Backend>> {
        Ok(self.store.clone())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_starts_again_once_its_disk_reads_consistently() {
    let folder = tempfile::tempdir().unwrap();
    let disk = SimDisk::new(0);
    let storage = Arc::new(Simulated { disk: disk.clone(), store: Arc::new(MemBackend::new()) });
    let start = || crate::builder(config(folder.path())).storage(storage.clone()).start();
    write_and_stop(start().await).await;

    // The last read of each of the four attempts confirms the end of the log.
    let layout = Layout::new(folder.path(), None);
    let owner = layout.identity().unwrap().unwrap().owner;
    let trial = disk.fork(0);
    Wal::inspect(&trial, layout.wal(), owner, LogIndex(0)).unwrap();
    for attempt in 1..=4 {
        disk.misread_nth(Misread::Flip, attempt * trial.count(Op::Read));
    }
    assert_advised(start().await, "Check the disk, and start the member again");

    assert_eq!(write_and_stop(start().await).await, 1);
}
