//! Data directories of which a part is missing or older than the rest.

use super::*;
use crate::bootstrap::create::create;
use crate::bootstrap::founding::StartMode;
use drystone_backend::{Batch, Table};
use drystone_config::Settings;
use drystone_member::{QuarantineRecord, Work};
use drystone_wal::FsDisk;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

fn start(folder: &Path) -> Result<Parts, StartError> {
    start_with(folder, false)
}

fn start_with(folder: &Path, is_forced: bool) -> Result<Parts, StartError> {
    let flags =
        [format!("--data-dir={}", folder.display()), format!("--force-new-cluster={is_forced}")];
    let config = Settings::parse(flags, []).unwrap().into_config();
    let layout = Layout::new(&config.data_dir, None);
    let metrics = Metrics::new(drystone_metrics::Registry::new(), false);
    match recover(&config, &layout, &metrics, 1)? {
        Found::Member(parts) => Ok(*parts),
        Found::Nothing => Ok(create(&config, &layout, &metrics, 1, &StartMode::Founder)?),
        Found::Lost(lost) => Err(lost.into_error(&config, &layout)),
    }
}

/// A member that has applied its first entry, and whose store holds it durably.
fn stopped_member() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let mut parts = start(folder.path()).unwrap();
    for work in parts.node.effects().apply {
        let Work::Entries(entries) = work else { panic!("{work:?}") };
        parts.applier.apply(&entries, Duration::ZERO).unwrap();
    }
    let durable = parts.applier.machine().backend().flush().unwrap();
    assert_eq!(durable.index, LogIndex(1));
    parts.log.close().unwrap();
    folder
}

fn refusal(folder: &Path) -> String {
    refusal_with(folder, false)
}

/// Why two starts are refused. Neither may change a file.
fn refusal_with(folder: &Path, is_forced: bool) -> String {
    let before = contents(folder);
    let [first, second] = [(); 2].map(|()| {
        let Err(error) = start_with(folder, is_forced) else { panic!("it starts") };
        let after = contents(folder);
        let paths = before.keys().chain(after.keys());
        let changed = Vec::from_iter(paths.filter(|path| before.get(*path) != after.get(*path)));
        assert!(changed.is_empty(), "{error:?}: {changed:?}");
        format!("{:#}", anyhow::Error::from(error))
    });
    assert_eq!(first, second);
    first
}

/// The length and the checksum of everything below `dir`.
fn contents(dir: &Path) -> BTreeMap<PathBuf, (usize, u32)> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        let mut bytes = Vec::new();
        if path.is_dir() {
            found.extend(contents(&path));
        } else {
            bytes = fs::read(&path).unwrap();
        }
        found.insert(path, (bytes.len(), crc32c::crc32c(&bytes)));
    }
    found
}

/// A stopped member after `change` of its running parts. A start that goes on would remove one of its
/// directories.
fn member_after(change: impl FnOnce(&mut Parts)) -> (tempfile::TempDir, Layout) {
    let folder = stopped_member();
    let mut parts = start(folder.path()).unwrap();
    change(&mut parts);
    parts.applier.machine().backend().flush().unwrap();
    parts.log.close().unwrap();
    let layout = Layout::new(folder.path(), None);
    fs::create_dir(layout.store_at(LogIndex(99))).unwrap();
    (folder, layout)
}

fn write(parts: &Parts, change: impl FnOnce(&mut Batch)) {
    let mut batch = Batch::new();
    change(&mut batch);
    parts.applier.machine().backend().write(&batch).unwrap();
}

/// The newest file in `dir` with `part` in its name.
fn file_with(dir: &Path, part: &str) -> PathBuf {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.file_name().unwrap().to_str().unwrap().contains(part)).max().unwrap()
}

#[test]
fn a_start_with_a_part_of_the_store_missing_changes_nothing() {
    let (folder, layout) = member_after(|_| {});
    let store = layout.current_store().unwrap();
    for part in ["CURRENT", "MANIFEST-", ".sst"] {
        let file = file_with(&store, part);
        let bytes = fs::read(&file).unwrap();
        fs::remove_file(&file).unwrap();
        let text = refusal(folder.path());
        assert!(text.contains("the store is corrupted"), "{text}");
        let error = start(folder.path()).err().unwrap();
        assert!(matches!(error, StartError::Damaged(_)), "it is repaired");
        fs::write(file, bytes).unwrap();
    }
    assert_eq!(start(folder.path()).unwrap().applier.machine().applied().index, LogIndex(1));
}

#[test]
fn a_start_with_a_store_that_it_cannot_use_changes_nothing() {
    type Change = fn(&Membership, &mut Batch);
    let cases: [(Change, &str); 5] = [
        (|members, out| members.clone().set_version("3.9.0".into(), out), "invalid downgrade"),
        (|_, out| out.put(Table::Meta, "drystoneFeatureLevel", "999"), "upgrade this member"),
        (|_, out| out.put(Table::Key, vec![1; 17], "no record"), "is corrupted"),
        (|_, out| out.put(Table::Lease, "1", "no lease"), "cannot read the leases"),
        (
            |_, out| out.set_applied(Applied { index: LogIndex(9), term: drystone_types::Term(1) }),
            "the WAL is older than the store",
        ),
    ];
    for (change, expected) in cases {
        let (folder, _) = member_after(|parts| {
            write(parts, |out| change(parts.applier.machine().membership(), out))
        });
        let text = refusal(folder.path());
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn a_start_that_the_log_or_a_mark_refuses_changes_nothing() {
    let (folder, layout) = member_after(|parts| {
        let term = drystone_types::Term(1);
        let commit = LogIndex(7);
        let append = drystone_member::Append {
            number: 1,
            snapshot: None,
            entries: Vec::new(),
            hard_state: Some(drystone_types::HardState { term, vote: MemberId(0), commit }),
            must_sync: true,
            then_send: Vec::new(),
        };
        parts.log.append(append).unwrap();
    });
    assert!(refusal(folder.path()).contains(MISMATCH));

    layout.set_quarantine(Some(QuarantineRecord { store: LogIndex(0), revision: 3 })).unwrap();
    assert!(refusal_with(folder.path(), true).contains("this member is quarantined"));

    fs::write(layout.stores().join("quarantine.json"), "{").unwrap();
    assert!(refusal(folder.path()).contains("quarantine.json"));

    layout.set_stale(MemberId(5)).unwrap();
    assert!(refusal(folder.path()).contains("this member ran alone"));

    let segment = fs::File::options().write(true).open(file_with(layout.wal(), ".wal")).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&segment, b"XXXX", 20).unwrap();
    assert!(refusal(folder.path()).contains("the WAL is corrupted"));
}

#[test]
fn a_removed_member_that_is_refused_a_cluster_of_its_own_changes_nothing() {
    let (folder, _) = member_after(|parts| {
        let removal = drystone_machine::Change::Remove(parts.member);
        write(parts, |out| parts.applier.machine().membership().clone().apply(removal, out));
    });
    assert!(refusal_with(folder.path(), true).contains("was removed from the cluster"));
}

#[test]
fn what_is_left_of_a_restored_store_is_not_taken_for_an_empty_one() {
    let (folder, layout) = member_after(|_| {});
    let owner = layout.identity().unwrap().unwrap().owner;
    layout.set_identity(owner, start::Origin::Unknown).unwrap();
    let store = layout.current_store().unwrap();
    fs::remove_dir_all(&store).and_then(|()| fs::create_dir(&store)).unwrap();
    fs::write(store.join("LOG"), "").unwrap();
    assert!(refusal(folder.path()).contains("the entries needed to rebuild it"));
}

#[test]
fn a_missing_store_is_rebuilt_from_the_log() {
    let folder = stopped_member();
    fs::remove_dir_all(folder.path().join("member/store")).unwrap();
    let parts = start(folder.path()).unwrap();
    assert_eq!(parts.applier.machine().applied().index, LogIndex(0));
    assert_eq!(parts.node.status().last, LogIndex(1), "the log gives it everything again");
}

#[test]
fn a_store_without_its_log_is_refused_and_the_log_can_be_put_back() {
    let folder = stopped_member();
    let log = folder.path().join("member/wal");
    let moved = folder.path().join("moved");
    fs::rename(&log, &moved).unwrap();
    let text = refusal(folder.path());
    assert!(text.contains("its WAL is missing") && text.contains("Move the WAL back"), "{text}");
    assert!(!log.exists(), "no new log is in its place");
    fs::rename(&moved, &log).unwrap();
    assert_eq!(start(folder.path()).unwrap().applier.machine().applied().index, LogIndex(1));
}

/// Regression: without the file that names the current store, only the first store was looked for.
#[test]
fn a_store_from_a_snapshot_is_kept_whatever_is_lost_with_its_log() {
    for lost in
        [&[][..], &["store/CURRENT"], &["identity.json"], &["store/CURRENT", "identity.json"]]
    {
        let folder = stopped_member();
        let layout = Layout::new(folder.path(), None);
        let received = layout.store_at(LogIndex(7));
        fs::rename(layout.current_store().unwrap(), &received).unwrap();
        layout.set_current_store(&received).unwrap();
        for file in lost {
            fs::remove_file(folder.path().join("member").join(file)).unwrap();
        }
        for entry in fs::read_dir(layout.wal()).unwrap() {
            fs::remove_file(entry.unwrap().path()).unwrap();
        }
        let text = refusal(folder.path());
        assert!(text.contains("WAL"), "{lost:?}: {text}");
    }
}

#[test]
fn a_log_that_is_older_than_its_store_is_refused() {
    let folder = stopped_member();
    let layout = Layout::new(folder.path(), None);
    let identity = layout.identity().unwrap().unwrap().owner;
    fs::remove_dir_all(layout.wal()).unwrap();
    let config = drystone_wal::Config::default();
    drop(Wal::create(Arc::new(FsDisk), layout.wal(), config, identity).unwrap());
    let text = refusal(folder.path());
    assert!(text.contains("do not match") && text.contains("member add"), "{text}");
}

#[test]
fn a_store_that_may_have_been_restored_is_not_rebuilt_from_the_log() {
    let emptied = |store: &Path| fs::remove_dir_all(store).and_then(|()| fs::create_dir(store));
    let removed = |store: &Path| fs::remove_dir_all(store.parent().unwrap());
    for lose in [emptied, removed] {
        let folder = stopped_member();
        let layout = Layout::new(folder.path(), None);
        let owner = layout.identity().unwrap().unwrap().owner;
        layout.set_identity(owner, start::Origin::Unknown).unwrap();
        lose(&layout.current_store().unwrap()).unwrap();
        let text = refusal(folder.path());
        assert!(text.contains("the entries needed to rebuild it"), "{text}");
    }
}

#[test]
fn a_first_start_that_ended_before_its_log_was_complete_begins_again() {
    let folder = tempfile::tempdir().unwrap();
    let layout = Layout::new(folder.path(), None);
    layout.create().unwrap();
    let owner = Identity { cluster: ClusterId(1), member: MemberId(2) };
    layout.set_identity(owner, start::Origin::Empty).unwrap();
    drop(Wal::create(Arc::new(FsDisk), layout.wal(), wal_config(1), owner).unwrap());
    assert_eq!(start(folder.path()).unwrap().node.status().last, LogIndex(1));
}

#[test]
fn a_log_without_its_data_directory_is_named() {
    let folder = stopped_member();
    let layout = Layout::new(folder.path(), None);
    let member = layout.identity().unwrap().unwrap().owner.member;
    fs::remove_file(layout.identity_path()).unwrap();
    let text = refusal(folder.path());
    assert!(text.contains("delete this WAL before you replace the member"), "{text}");
    assert!(text.contains(&format!("member remove {member}")), "{text}");
}
