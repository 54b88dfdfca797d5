//! Directories are replaced in the middle of an import, a conversion or an export.

#![cfg(test)]

use crate::etcd::{Database, Import, InPlace, write_data_dir};
use crate::layout::Layout;
use crate::new_data_dir::NewDataDir;
use crate::offline::DataDir;
use drystone_backend::Backend;
use std::cell::OnceCell;
use std::path::{Path, PathBuf};
use std::process::Command;

const ETCD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../drystone-etcd/testdata/3.7");

struct Site {
    folder: tempfile::TempDir,
    /// A command that lists the replacement, and its output right after the swap.
    replacement: OnceCell<(String, String)>,
}

impl Site {
    fn new() -> Self {
        Self { folder: tempfile::tempdir().unwrap(), replacement: OnceCell::new() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn shell(&self, script: &str) -> String {
        let mut shell = Command::new("sh");
        shell.args(["-ec", script]).current_dir(&self.folder).env("ETCD", ETCD);
        let output = shell.output().unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs `script`, which puts other data into `dir`.
    fn swap(&self, script: &str, dir: &str) {
        let list = format!("find {dir} -printf '%p %s %T@\\n' | sort");
        let found = self.shell(&format!("{script}; {list}"));
        self.replacement.set((list, found)).unwrap();
    }

    fn assert_refused(&self, result: anyhow::Result<()>) {
        let (list, before) = self.replacement.get().unwrap();
        assert_eq!(self.shell(list), *before);

        let error = format!("{:#}", result.unwrap_err());
        assert!(error.contains(" again") && !error.contains("/proc/self"), "{error}");
    }
}

/// Calls `midway` when the new store is open.
fn import(dir: NewDataDir, midway: impl FnOnce()) -> anyhow::Result<()> {
    let found = drystone_etcd::DataDir::open(Path::new(ETCD), None)?;
    let import = Import::new(&found)?;
    let copy = |store: &dyn Backend| {
        midway();
        drystone_snapshot::copy(import.records(), found.applied(), store, |_| {})?;
        Ok(())
    };
    import.write(dir, copy, || {})
}

#[test]
fn an_import_neither_writes_nor_deletes_data_that_takes_its_place() {
    for (script, replaced) in [
        ("mv data aside; cp -r aside data", "data"),
        ("mv data/member aside; cp -r $ETCD/member data", "data"),
        ("mkdir aside; mv data/member/store/* aside; cp -r aside/* data/member/store", "data"),
        ("mv log aside; cp -r $ETCD/member/wal log", "log"),
        ("cp $ETCD/member/wal/* log", "log"),
    ] {
        let site = Site::new();
        let dir = NewDataDir::begin(&site.path("data"), Some(&site.path("log")), None).unwrap();
        site.assert_refused(import(dir, || site.swap(script, replaced)));
    }
}

#[test]
fn a_conversion_moves_only_the_files_that_it_has_read() {
    for (script, replaced) in [
        ("mv data aside; cp -r $ETCD data", "data"),
        ("mkdir aside; mv data/member/* aside; cp -r $ETCD/member data", "data"),
        ("mv data/member/snap aside; cp -r $ETCD/member/snap data/member", "data/member/snap"),
    ] {
        let site = Site::new();
        site.shell("cp -a $ETCD data");

        site.assert_refused(Layout::new(&site.path("data"), None).with_pinned(|layout| {
            let conversion = InPlace::find(layout)?.unwrap();
            import(conversion.begin("etcd")?, || site.swap(script, replaced))?;
            conversion.switch()
        }));
    }
}

#[test]
fn an_export_notices_that_its_source_or_its_target_was_replaced() {
    let source = Site::new();
    import(NewDataDir::begin(&source.path("data"), None, None).unwrap(), || {}).unwrap();
    let from = DataDir::open(&source.path("data"), None).unwrap();
    let store = from.copy_state(&source.path("copy")).unwrap();
    let database = Database::plan(store.view().unwrap()).unwrap();

    for (script, replaced) in [
        ("mv data aside; cp -r aside data", "data"),
        ("mkdir log; touch log/0000000000000000-0000000000000000.wal", "log"),
    ] {
        let site = Site::new();
        let [data, log] = ["data", "log"].map(|name| site.path(name));
        site.assert_refused(write_data_dir(&from, &database, (&data, Some(&log)), |out| {
            site.swap(script, replaced);
            database.write(out)
        }));
    }

    source.swap("mv data aside; cp -a aside data", "data");
    source.assert_refused(from.copy_state(&source.path("data/member/snapshots/copy")).map(drop));
}
