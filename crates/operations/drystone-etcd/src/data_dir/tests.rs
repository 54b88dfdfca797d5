use super::*;
use crate::testing::TestLog;
use drystone_backend::{Batch, MemBackend};
use drystone_snapshot::Export;
use std::fs;

/// A directory whose database ends at `applied`.
fn directory(applied: u64, term: u64) -> (tempfile::TempDir, TestLog) {
    let folder = tempfile::tempdir().unwrap();
    let snap = folder.path().join("member/snap");
    fs::create_dir_all(&snap).unwrap();
    write_database(&snap.join("db"), applied, term);
    let log = TestLog::new(&folder.path().join("member/wal"));
    (folder, log)
}

fn write_database(path: &Path, applied: u64, term: u64) {
    let store = MemBackend::new();
    let mut batch = Batch::new();
    batch.set_applied(Applied { index: LogIndex(applied), term: Term(term) });
    store.write(&batch).unwrap();
    let view = store.view().unwrap();
    let export = Export::plan(&*view, Some("3.6.0")).unwrap();
    export.write_database(&*view, File::create(path).unwrap()).unwrap();
}

fn indexes(found: &DataDir) -> Vec<u64> {
    let mut indexes = Vec::new();
    let push = |entry: Entry| {
        indexes.push(entry.index.0);
        Ok::<_, Error>(())
    };
    found.entries(push).unwrap();
    indexes
}

#[test]
fn the_log_goes_on_after_the_database() {
    let (folder, mut log) = directory(3, 2);
    for index in 1..=5 {
        log.entry(2, index, b"");
    }
    // etcd does not write every commit index.
    log.state(2, 7, 2);
    log.finish();
    let found = DataDir::open(folder.path(), None).unwrap();
    assert_eq!(found.start(), Applied::default());
    assert_eq!(indexes(&found), [1, 2, 3, 4, 5]);
    let expected = HardState { term: Term(2), vote: MemberId(7), commit: LogIndex(3) };
    assert_eq!((found.hard_state(), found.last()), (expected, LogIndex(5)));
}

#[test]
fn a_long_log_is_shortened() {
    let (folder, mut log) = directory(9_000, 1);
    for index in 1..=9_001 {
        log.entry(1, index, b"");
    }
    log.finish();
    let found = DataDir::open(folder.path(), None).unwrap();
    assert_eq!(found.start(), Applied { index: LogIndex(4_000), term: Term(1) });
    assert_eq!(indexes(&found).len(), 5_001);
}

#[test]
fn a_received_snapshot_is_used() {
    let (folder, mut log) = directory(3, 1);
    log.entry(1, 1, b"");
    log.snapshot(100, 3);
    log.state(3, 0, 100);
    log.entry(3, 101, b"");
    log.finish();
    assert!(matches!(DataDir::open(folder.path(), None), Err(Error::NoSnapshot { .. })));
    write_database(&folder.path().join("member/snap/0000000000000064.snap.db"), 100, 3);
    let found = DataDir::open(folder.path(), None).unwrap();
    assert_eq!(found.start(), Applied { index: LogIndex(100), term: Term(3) });
    assert_eq!(indexes(&found), [101]);
}

/// `testdata/README.md` describes the directories.
#[test]
fn directories_of_every_version_are_read() {
    for version in ["3.4", "3.5", "3.7"] {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(version);
        let found = DataDir::open(&dir, None).unwrap();
        assert_eq!(found.member(), MemberId(14_580_268_080_237_173_156), "{version}");
        assert_eq!(found.cluster(), ClusterId(8_076_961_209_538_904_191), "{version}");
        assert_eq!((found.last(), found.log().torn()), (LogIndex(14), None), "{version}");
        assert_eq!(indexes(&found), (1..=14).collect::<Vec<u64>>(), "{version}");
    }
}

/// The database may have been written a moment before the log.
#[test]
fn the_database_may_be_ahead_of_the_log() {
    let (folder, mut log) = directory(3, 1);
    log.entry(1, 1, b"");
    log.state(1, 7, 1);
    log.finish();
    let found = DataDir::open(folder.path(), None).unwrap();
    assert_eq!(found.start(), Applied { index: LogIndex(3), term: Term(1) });
    assert_eq!(indexes(&found), [0_u64; 0]);
    assert_eq!(found.hard_state().commit, LogIndex(3));
}

#[test]
fn what_does_not_belong_together_is_refused() {
    let (folder, mut log) = directory(3, 1);
    for index in 1..=4 {
        log.entry(2, index, b"");
    }
    log.finish();
    assert!(matches!(DataDir::open(folder.path(), None), Err(Error::Foreign { .. })));

    let (folder, mut log) = directory(3, 1);
    log.entry(1, 5, b"");
    log.finish();
    assert!(matches!(DataDir::open(folder.path(), None), Err(Error::Gap { .. })));

    let (folder, log) = directory(3, 1);
    log.finish();
    let path = folder.path().join("member/snap/db");
    let running = File::open(&path).unwrap();
    flock(&running, FlockOperation::NonBlockingLockExclusive).unwrap();
    let error = DataDir::open(folder.path(), None).unwrap_err().to_string();
    assert!(error.contains("stop it first"), "{error}");
    assert!(matches!(DataDir::open(Path::new("/none"), None), Err(Error::Missing { .. })));
}

#[test]
fn the_members_are_those_of_the_snapshot_or_are_refused() {
    let testdata = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata");
    let folder = tempfile::tempdir().unwrap();
    let copy = |name: &str| {
        let mut copy = std::process::Command::new("cp");
        assert!(
            copy.arg("-r").arg(testdata.join(name)).arg(folder.path()).status().unwrap().success()
        );
        folder.path().join(name)
    };
    let members = |dir: &Path| DataDir::open(dir, None).unwrap().snapshot_members();

    let dir = copy("3.5-promoted");
    let voters = [0x75fb_7df1_dacf_c315, 0xf33a_9624_0d70_dfc2].map(MemberId);
    let found = members(&dir).unwrap();
    assert_eq!((found.index, &*found.conf_state.voters), (LogIndex(41), &voters[..]));
    assert_eq!((found.records.len(), found.removed), (2, vec![MemberId(0x192a_0a8d_84ab_b3de)]));
    let file = dir.join("member/snap/0000000000000002-0000000000000029.snap");
    let mut bytes = fs::read(&file).unwrap();
    bytes[500] ^= 1;
    fs::write(&file, bytes).unwrap();
    assert!(members(&dir).unwrap_err().to_string().contains("checksum mismatch"));
    // The log has the configuration too, since etcd 3.5.
    fs::remove_file(file).unwrap();
    assert_eq!(members(&dir).unwrap().conf_state.voters, voters);

    let dir = copy("3.4-restored");
    fs::remove_file(dir.join("member/snap/0000000000000001-0000000000000001.snap")).unwrap();
    assert!(matches!(members(&dir), Err(Error::Members { .. })));
}

/// The database has the term and the version of the cluster that saved the snapshot.
#[test]
fn a_restore_by_etcd_3_4_that_never_started_has_the_term_of_its_log() {
    let (folder, mut log) = directory(1, 5);
    log.entry(1, 1, b"");
    log.state(1, 7, 1);
    log.snapshot(1, 1);
    log.finish();
    let found = DataDir::open(folder.path(), None).unwrap();
    assert_eq!(found.applied(), Applied { index: LogIndex(1), term: Term(1) });
}
