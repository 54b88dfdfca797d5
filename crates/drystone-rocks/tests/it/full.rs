//! A full disk, on a small file system of its own. Needs root, because it mounts one.

use drystone_backend::{Backend, BackendError, Batch, Table};
use drystone_rocks::{Config, RocksBackend};
use drystone_types::{Applied, LogIndex, Term};
use std::path::{Path, PathBuf};
use std::process::Command;

/// A file system of 16 MiB in memory. Dropping it unmounts it.
struct Small(PathBuf);

impl Small {
    fn mount(at: &Path) -> Option<Self> {
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", "size=16m", "drystone-test"]).arg(at);
        mount.output().is_ok_and(|output| output.status.success()).then(|| Self(at.to_owned()))
    }
}

impl Drop for Small {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

/// A value that does not compress, under one of 512 keys, so that compactions have work.
fn batch(index: u64) -> Batch {
    let mut state = index;
    let value = std::iter::repeat_with(|| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        state.to_be_bytes()[0]
    });
    let value: Vec<u8> = value.take(8 << 10).collect();
    let mut batch = Batch::new();
    batch.put(Table::Key, (index % 512).to_be_bytes().to_vec(), value);
    batch.set_applied(Applied { index: LogIndex(index), term: Term(1) });
    batch
}

/// Several full disks in a row: whether a flush or a compaction fails first is random.
const ROUNDS: u64 = 4;

/// RocksDB waits for space by itself and then continues, whatever its options; writers used to wait
/// with it for as long as the disk was full.
#[test]
fn a_full_disk_fails_the_writer_and_what_was_durable_is_found_again() {
    let scratch = tempfile::tempdir().unwrap();
    let Some(_small) = Small::mount(scratch.path()) else {
        drystone_process::skip("root, to mount a small file system");
        return;
    };
    let (dir, ballast) = (scratch.path().join("store"), scratch.path().join("ballast"));
    let config = Config { write_buffer_bytes: 1 << 20, ..Config::default() };
    for round in 0..ROUNDS {
        // Opening needs some room, which the ballast may not leave beside the last round's files.
        let store = RocksBackend::open(&dir, config).unwrap();
        let _ = std::fs::write(&ballast, vec![0; 6 << 20]);
        let first = round * 100_000 + 1;
        let failure = (first..first + 100_000).find_map(|index| store.write(&batch(index)).err());
        assert!(
            matches!(failure, Some(BackendError::Io { kind: std::io::ErrorKind::StorageFull, .. })),
            "{failure:?}"
        );
        let text = failure.unwrap().to_string();
        assert!(text.contains("No space left on device"), "{text}");
        let durable = store.durable();
        std::fs::remove_file(&ballast).unwrap();
        assert!(matches!(store.write(&batch(first + 100_000)), Err(BackendError::Poisoned)));
        drop(store);
        let store = RocksBackend::open(&dir, config).unwrap();
        assert!(store.applied() >= durable, "{:?} {durable:?}", store.applied());
        store.write(&batch(first + 100_000 - 1)).unwrap();
        store.flush().unwrap();
    }
}
