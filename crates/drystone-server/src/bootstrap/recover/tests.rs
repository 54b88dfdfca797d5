//! Data directories of which a part is missing or older than the rest.

use super::*;
use crate::bootstrap::create::create;
use crate::bootstrap::founding::StartMode;
use crate::{Parsed, parse};
use drystone_member::Work;
use drystone_wal::FsDisk;
use std::fs;

fn start(folder: &Path) -> anyhow::Result<Parts> {
    let flag = format!("--data-dir={}", folder.display());
    let Parsed::Run { config, .. } = parse([flag], []).unwrap() else { panic!("it runs") };
    let (layout, metrics) = (Layout::new(&config.data_dir, None), Metrics::new(false));
    match recover(&config, &layout, &metrics, 1)? {
        Found::Member(parts) => Ok(*parts),
        Found::Nothing => create(&config, &layout, &metrics, 1, &StartMode::Founder),
        Found::Lost(lost) => anyhow::bail!(lost.into_error(&config, &layout).to_string()),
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
    match start(folder) {
        Ok(_) => panic!("it starts"),
        Err(error) => format!("{error:#}"),
    }
}

#[test]
fn a_missing_store_is_rebuilt_from_the_log() {
    let folder = stopped_member();
    fs::remove_dir_all(folder.path().join("member/store")).unwrap();
    let parts = start(folder.path()).unwrap();
    assert_eq!(parts.applied.index, LogIndex(0));
    assert_eq!(parts.node.status().last, LogIndex(1), "the log gives it everything again");
}

#[test]
fn a_store_without_its_log_is_refused_and_the_log_can_be_put_back() {
    let folder = stopped_member();
    let (log, moved) = (folder.path().join("member/wal"), folder.path().join("moved"));
    fs::rename(&log, &moved).unwrap();
    let text = refusal(folder.path());
    assert!(text.contains("there is no log for it") && text.contains("Put the log back"), "{text}");
    assert!(!log.exists(), "no new log is in its place");
    fs::rename(&moved, &log).unwrap();
    assert_eq!(start(folder.path()).unwrap().applied.index, LogIndex(1));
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
        for _ in 0..2 {
            let text = refusal(folder.path());
            assert!(text.contains("the log cannot rebuild it"), "{text}");
        }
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
    assert!(text.contains("needs that log removed"), "{text}");
    assert!(text.contains(&format!("member remove {member}")), "{text}");
}
