//! Damaged files are reported as such, by name.

use crate::files::{files, new_store};
use drystone_backend::{Backend, BackendError, Batch, Read, Table};
use drystone_rocks::{Config, ReadOnlyStore, RocksBackend};
use drystone_types::{Applied, LogIndex, Term};
use std::collections::BTreeMap;
use std::fs;
use std::ops::{Bound, ControlFlow};
use std::path::{Path, PathBuf};

/// The directory of a closed store with 100 records.
fn filled() -> tempfile::TempDir {
    let (dir, store) = new_store();
    let mut batch = Batch::new();
    for number in 0..100 {
        batch.put(Table::Key, format!("k{number:03}"), format!("value {number}"));
    }
    batch.set_applied(Applied { index: LogIndex(1), term: Term(1) });
    store.write(&batch).unwrap();
    store.flush().unwrap();
    dir
}

fn largest_sst(dir: &Path) -> PathBuf {
    files(dir).into_iter().max_by_key(|path| fs::metadata(path).unwrap().len()).unwrap()
}

#[test]
fn a_flipped_bit_in_a_file_is_found_when_it_is_read() {
    let dir = filled();
    let file = largest_sst(dir.path());
    let mut content = fs::read(&file).unwrap();
    // The first block holds pairs.
    content[20] ^= 1;
    fs::write(&file, content).unwrap();

    let store = RocksBackend::open(dir.path(), Config::default()).unwrap();
    let name = file.file_name().unwrap().to_str().unwrap();
    let check = |outcome: Result<(), BackendError>| match outcome {
        Err(BackendError::Corrupt { place, reason }) => {
            assert!(place.ends_with(name), "{place}: {reason}");
        }
        other => panic!("reading a damaged block gave {other:?}"),
    };
    assert!(store.damage().is_none());
    check(store.view().unwrap().get(Table::Key, b"k000").map(drop));
    check(Err(store.damage().unwrap()));
    check(store.get(Table::Key, b"k000").map(drop));
    check(store.get_many(Table::Key, &["k000".into(), "k001".into()]).map(drop));
    let all = (Bound::Unbounded, Bound::Unbounded);
    check(store.scan(Table::Key, all, &mut |_, _| ControlFlow::Continue(())));
}

#[test]
fn damage_to_what_an_open_store_has_in_memory_is_found_before_the_next_start() {
    let dir = filled();
    let file = largest_sst(dir.path());
    let whole = fs::read(&file).unwrap();
    // The dictionary is not compressed, and comes after the blocks of pairs.
    let in_dictionary = whole.windows(8).rposition(|bytes| bytes == b"value 50").unwrap();
    for place in [in_dictionary, whole.len() - 1] {
        let store = RocksBackend::open(dir.path(), Config::default()).unwrap();
        store.check_files().unwrap();
        let mut content = whole.clone();
        content[place] ^= 1;
        fs::write(&file, content).unwrap();
        assert_eq!(store.get(Table::Key, b"k050").unwrap().unwrap(), "value 50");
        assert!(matches!(store.check_files(), Err(BackendError::Corrupt { .. })), "at {place}");
        assert!(store.damage().is_some());
        fs::write(&file, &whole).unwrap();
    }
}

#[test]
fn a_missing_or_cut_file_is_found_at_opening() {
    for cut in [false, true] {
        let dir = filled();
        let file = largest_sst(dir.path());
        if cut {
            let content = fs::read(&file).unwrap();
            fs::write(&file, &content[..content.len() / 2]).unwrap();
        } else {
            fs::remove_file(&file).unwrap();
        }
        let opened = RocksBackend::open(dir.path(), Config::default());
        match opened {
            Err(BackendError::Corrupt { place, .. }) => {
                assert!(place.ends_with(file.file_name().unwrap().to_str().unwrap()), "{place}");
            }
            other => panic!("opening with a damaged file gave {other:?}"),
        }
    }
}

#[test]
fn a_checkpoint_does_not_pass_damage_on() {
    let dir = filled();
    let copies = tempfile::tempdir().unwrap();
    let (store, file) =
        (RocksBackend::open(dir.path(), Config::default()).unwrap(), largest_sst(dir.path()));
    let mut content = fs::read(&file).unwrap();
    content[20] ^= 1;
    fs::write(&file, content).unwrap();
    assert!(matches!(
        store.checkpoint(&copies.path().join("a")),
        Err(BackendError::Corrupt { .. })
    ));
    assert!(store.damage().is_some());
}

#[test]
fn a_manifest_that_is_missing_is_damage() {
    let dir = filled();
    fs::write(dir.path().join("CURRENT"), "MANIFEST-800005\n").unwrap();
    assert!(matches!(
        RocksBackend::open(dir.path(), Config::default()),
        Err(BackendError::Corrupt { .. })
    ));
}

/// Flushes `count` entries, each into files of its own.
fn flush_entries(store: &RocksBackend, count: u8) {
    for _ in 0..count {
        let index = store.applied().index.next();
        let mut batch = Batch::new();
        for table in Table::ALL {
            batch.put(table, index.0.to_be_bytes().to_vec(), "value");
        }
        batch.set_applied(Applied { index, term: Term(1) });
        store.write(&batch).unwrap();
        store.flush().unwrap();
    }
}

/// All files below `dir` with their bytes.
fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            files.extend(contents(&path));
        } else {
            files.insert(path.clone(), fs::read(path).unwrap());
        }
    }
    files
}

fn manifest(dir: &Path) -> PathBuf {
    dir.join(fs::read_to_string(dir.join("CURRENT")).unwrap().trim())
}

fn assert_refused_unchanged(dir: &Path, what: &str) {
    let before = contents(dir);
    for _ in 0..2 {
        let opened = RocksBackend::open(dir, Config::default());
        assert!(matches!(opened, Err(BackendError::Corrupt { .. })), "{what}: {opened:?}");
        assert!(contents(dir) == before, "{what}: the files have changed");
    }
}

#[test]
fn a_store_that_lacks_any_needed_file_is_refused_and_keeps_every_byte() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    flush_entries(&RocksBackend::open(dir, Config::default()).unwrap(), 3);
    let mut needed = contents(dir);
    needed.retain(|path, _| {
        path.ends_with("CURRENT")
            || *path == manifest(dir)
            || path.extension().is_some_and(|it| it == "sst")
    });
    assert!(needed.len() > 20, "more files than RocksDB opens at once");
    for (path, bytes) in needed {
        fs::remove_file(&path).unwrap();
        assert_refused_unchanged(dir, &format!("without {path:?}"));
        fs::write(&path, "").unwrap();
        assert_refused_unchanged(dir, &format!("with an empty {path:?}"));
        fs::write(path, bytes).unwrap();
    }
    assert_eq!(RocksBackend::open(dir, Config::default()).unwrap().applied().index, LogIndex(3));
}

#[test]
fn a_manifest_that_has_lost_a_flush_is_refused_and_the_newer_files_stay() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let store = RocksBackend::open(dir, Config::default()).unwrap();
    let mut record_ends = Vec::new();
    for _ in 0..3 {
        record_ends.push(fs::read(manifest(dir)).unwrap().len());
        flush_entries(&store, 1);
    }
    drop(store);
    let whole = fs::read(manifest(dir)).unwrap();
    for length in record_ends.iter().copied().chain((0..whole.len()).step_by(211)) {
        fs::write(manifest(dir), &whole[..length]).unwrap();
        assert_refused_unchanged(dir, &format!("cut to {length} bytes"));
    }

    // A crash during the last flush leaves the same files, but that flush was never reported.
    fs::write(manifest(dir), &whole[..record_ends[2]]).unwrap();
    fs::write(dir.join("FLUSHED"), [2, !2].map(u64::to_le_bytes).concat()).unwrap();
    assert_eq!(RocksBackend::open(dir, Config::default()).unwrap().applied().index, LogIndex(2));
}

#[test]
fn a_creation_that_a_crash_has_interrupted_is_finished() {
    let before_current = ["LOG", "LOCK", "IDENTITY", "MANIFEST-000001", "000001.dbtmp"];
    for written in 0..=before_current.len() {
        let dir = tempfile::tempdir().unwrap();
        before_current[..written].iter().for_each(|it| fs::write(dir.path().join(it), "").unwrap());
        assert!(ReadOnlyStore::open(dir.path()).unwrap().is_none());
        flush_entries(&RocksBackend::open(dir.path(), Config::default()).unwrap(), 1);
    }

    // The last table is not in the manifest yet.
    let dir = tempfile::tempdir().unwrap();
    drop(RocksBackend::open(dir.path(), Config::default()).unwrap());
    fs::remove_file(dir.path().join("FLUSHED")).unwrap();
    let whole = fs::read(manifest(dir.path())).unwrap();
    fs::write(manifest(dir.path()), &whole[..whole.len() - 1]).unwrap();
    assert!(ReadOnlyStore::open(dir.path()).unwrap().is_none());
    flush_entries(&RocksBackend::open(dir.path(), Config::default()).unwrap(), 1);
}

#[test]
fn no_store_is_created_among_other_files() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("000012.sst"), "data").unwrap();
    assert_refused_unchanged(dir.path(), "a data file alone");
}

/// Reading address 0 of the own process fails with EIO each time.
#[cfg(target_os = "linux")]
#[test]
fn a_file_that_always_gives_eio_is_damage_at_opening() {
    for is_manifest in [false, true] {
        let dir = filled();
        let file = if is_manifest { manifest(dir.path()) } else { dir.path().join("CURRENT") };
        fs::remove_file(&file).unwrap();
        std::os::unix::fs::symlink("/proc/self/mem", &file).unwrap();
        match RocksBackend::open(dir.path(), Config::default()) {
            Err(BackendError::Corrupt { place, .. }) => assert_eq!(Path::new(&place), file),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_checkpoint_finds_each_kind_of_damage_in_the_files_of_its_store() {
    let flip = |file: PathBuf, from_end: usize| {
        let mut content = fs::read(&file).unwrap();
        let at = content.len() - from_end;
        content[at] ^= 1;
        fs::write(file, content).unwrap();
    };
    let damages: [&dyn Fn(&Path); 3] = [
        &|dir| fs::remove_file(largest_sst(dir)).unwrap(),
        // The running store has read this footer long ago.
        &|dir| flip(largest_sst(dir), 1),
        &|dir| flip(manifest(dir), 40),
    ];
    for damage in damages {
        let dir = filled();
        let copies = tempfile::tempdir().unwrap();
        let store = RocksBackend::open(dir.path(), Config::default()).unwrap();
        damage(dir.path());
        store.checkpoint(&copies.path().join("a")).unwrap_err();
        let Some(BackendError::Corrupt { place, .. }) = store.damage() else { panic!("no damage") };
        assert!(Path::new(&place).starts_with(dir.path()), "{place}");
    }
}
