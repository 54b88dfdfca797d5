//! Turns etcd's data directory into Drystone's (`docs/internals/formats/data-directory.md`).
//!
//! The import is written to folders of its own, the store on the disk of the data and the log on that of
//! the log. etcd can go on until both are complete. Then a guard in the log's folder keeps etcd from
//! starting, and the files change places. That part needs no room but for one small file, and only folders
//! that were found writable before. After a crash in it the next start repeats it. Only files move, since
//! each folder may be a mount point.

use super::Import;
use crate::layout::{Fingerprint, LOG_ID, Layout, make_room, move_folder};
use crate::new_data_dir::NewDataDir;
use crate::space::{bytes_below, check_writable};
use anyhow::{Context as _, ensure};
use drystone_wal::{Disk as _, FsDisk, Wal};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// The data directory of the import, in `member`.
const STAGE: &str = "conversion";
/// The log of the import, in the log's folder. etcd ignores names there that do not end in `wal`.
const STAGED_LOG: &str = "conversion-log";
/// The folder for etcd's files, in each of the two that had them.
const KEPT: &str = "etcd";
/// A folder that etcd fails to open as a segment. It would append to a file, or repair it, and without
/// any segment it would found a cluster.
const GUARD: &str = "ffffffffffffffff-ffffffffffffffff.wal";

/// The conversion of a data directory, whose lock the caller holds.
#[derive(Debug)]
pub struct InPlace<'a> {
    layout: &'a Layout,
    stage: Layout,
    fingerprint: Fingerprint,
}

impl<'a> InPlace<'a> {
    /// Completes a conversion that a crash interrupted while its files changed places. Returns the
    /// conversion if the directory is still etcd's.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn find(layout: &'a Layout) -> anyhow::Result<Option<Self>> {
        let stage = Layout::new(&layout.member().join(STAGE), Some(&layout.wal().join(STAGED_LOG)));
        let found = Self { layout, stage, fingerprint: layout.fingerprint() };
        if layout.wal().join(GUARD).exists() {
            found.switch()?;
        } else if layout.identity()?.is_some() {
            found.remove_stage()?;
        } else if layout.has_etcd_database() && Wal::exists(&FsDisk, layout.wal())? {
            return Ok(Some(found));
        }
        Ok(None)
    }

    /// The folders in which etcd's files are kept.
    #[must_use]
    pub fn kept(&self) -> [PathBuf; 2] {
        kept_folders(self.layout)
    }

    /// Checks all that could stop the conversion to `import` on this machine. Changes nothing.
    ///
    /// # Errors
    /// When files are in the way, a folder is not writable, or a disk has too little room.
    pub fn check(&self, import: &Import<'_>) -> anyhow::Result<()> {
        self.check_places()?;
        import.check_room(&self.stage)
    }

    /// Checks the folders in which files will change places.
    fn check_places(&self) -> anyhow::Result<()> {
        self.layout.refuse_replaced(&self.fingerprint)?;
        for kept in self.kept() {
            ensure!(
                !kept.exists(),
                "{} is left over from an earlier conversion; move it elsewhere and try again",
                kept.display()
            );
            check_writable(&kept)?;
        }
        // The new store would replace it.
        let stores = self.layout.stores();
        ensure!(
            bytes_below(&stores) == 0,
            "{} already contains a Drystone store; move it elsewhere and try again",
            stores.display()
        );
        check_writable(self.layout.member())
    }

    /// The directory for the import. An interrupted one of the same `source` is continued.
    ///
    /// # Errors
    /// When files of an earlier conversion are in the way, and those of the disk.
    pub fn begin(&self, source: &str) -> anyhow::Result<NewDataDir> {
        self.check_places()?;
        // etcd may have run since an import was finished.
        if self.stage.unfinished()?.is_none() {
            make_room(self.stage.data_dir())?;
        }
        // The log is always written anew.
        make_room(self.stage.wal())?;
        NewDataDir::begin(self.stage.data_dir(), Some(self.stage.wal()), Some(source))
    }

    /// Puts the finished import in the place of etcd's files.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn switch(&self) -> anyhow::Result<()> {
        self.layout.refuse_replaced(&self.fingerprint)?;

        let switched = Self::STEPS
            .iter()
            .try_for_each(|step| self.layout.refuse_moved().and_then(|()| step(self)));
        let shown = self.layout.data_dir().display();
        switched.with_context(|| {
            format!("cannot finish the conversion of {shown}; start the member again to retry")
        })
    }

    /// Each can be repeated, also after the later ones as long as the guard exists.
    const STEPS: [fn(&Self) -> anyhow::Result<()>; 6] = [
        Self::set_guard,
        Self::move_etcd_aside,
        Self::copy_identity,
        Self::move_log,
        Self::move_stores,
        Self::remove_guard,
    ];

    fn set_guard(&self) -> anyhow::Result<()> {
        fs::create_dir_all(self.layout.wal().join(GUARD))?;
        Ok(FsDisk.sync_dir(self.layout.wal())?)
    }

    fn move_etcd_aside(&self) -> anyhow::Result<()> {
        // `copy_identity` runs after this step and before `move_log`. So once the identity exists,
        // etcd's files have all moved, and any segments here are Drystone's.
        if self.layout.identity()?.is_some() {
            return Ok(());
        }

        for kept in self.kept() {
            let folder = kept.parent().unwrap_or(&kept);
            FsDisk.create_dir_all(&kept)?;
            // An etcd that was refused meanwhile has created an empty database.
            for name in FsDisk.list(folder)?.iter().filter(|name| !kept.join(name).exists()) {
                fs::rename(folder.join(name), kept.join(name))?;
            }
            FsDisk.sync_dir(&kept)?;
            FsDisk.sync_dir(folder)?;
        }
        Ok(())
    }

    fn copy_identity(&self) -> anyhow::Result<()> {
        let identity = self.stage.identity()?.context("the imported data has disappeared")?;
        self.layout.set_identity(identity.owner, identity.origin).map(drop)
    }

    fn move_log(&self) -> anyhow::Result<()> {
        for name in log_files(self.stage.wal())? {
            fs::rename(self.stage.wal().join(&name), self.layout.wal().join(name))?;
        }

        // An earlier release wrote the log beside the store, and may have begun this switch.
        let beside_store = self.stage.member().join("wal");
        for name in log_files(&beside_store)? {
            let to = self.layout.wal().join(&name);
            fs::copy(beside_store.join(name), &to)?;
            File::open(to)?.sync_all()?;
        }
        Ok(FsDisk.sync_dir(self.layout.wal())?)
    }

    fn move_stores(&self) -> anyhow::Result<()> {
        if self.stage.stores().exists() {
            move_folder(&self.stage.stores(), &self.layout.stores())?;
        }
        Ok(())
    }

    fn remove_guard(&self) -> anyhow::Result<()> {
        fs::remove_dir(self.layout.wal().join(GUARD))?;
        FsDisk.sync_dir(self.layout.wal())?;
        Ok(self.remove_stage()?)
    }

    fn remove_stage(&self) -> io::Result<()> {
        make_room(self.stage.wal())?;
        make_room(self.stage.data_dir())
    }
}

/// The folders in which etcd's WAL and its database are kept.
pub(super) fn kept_folders(layout: &Layout) -> [PathBuf; 2] {
    [layout.wal().join(KEPT), layout.member().join("snap").join(KEPT)]
}

/// The names of the log's files in a folder, which need not exist.
fn log_files(folder: &Path) -> io::Result<Vec<String>> {
    let mut names = if folder.exists() { FsDisk.list(folder)? } else { Vec::new() };
    names.retain(|name| name.ends_with(".wal") || name == LOG_ID);
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_member::start::Origin;
    use drystone_types::{ClusterId, MemberId};
    use drystone_wal::Identity;

    #[test]
    fn the_next_start_completes_a_switch_that_ended_after_any_step() {
        const SEGMENT: &str = "0000000000000000-0000000000000000.wal";
        let write = |path: PathBuf, text: &str| {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        let read = |path: PathBuf| fs::read_to_string(path).unwrap();
        let owner = Identity { cluster: ClusterId(1), member: MemberId(2) };
        let cases = (1..=InPlace::STEPS.len()).flat_map(|steps| [(steps, false), (steps, true)]);
        for (steps, is_of_earlier_release) in cases {
            let folder = tempfile::tempdir().unwrap();
            let wal = (steps % 2 == 0).then(|| folder.path().join("log"));
            let layout = Layout::new(&folder.path().join("data"), wal.as_deref());
            write(layout.etcd_database(), "database");
            write(layout.wal().join(SEGMENT), "old log");
            let conversion = InPlace::find(&layout).unwrap().unwrap();
            let staged = match is_of_earlier_release {
                true => conversion.stage.member().join("wal"),
                false => conversion.stage.wal().to_owned(),
            };
            write(staged.join(SEGMENT), "new log");
            write(conversion.stage.stores().join("file"), "store");
            conversion.stage.set_identity(owner, Origin::Unknown).unwrap();
            InPlace::STEPS[..steps].iter().for_each(|step| step(&conversion).unwrap());
            assert_eq!(layout.wal().join(GUARD).is_dir(), steps < InPlace::STEPS.len());
            // As an etcd does before it finds the guard.
            File::options().create(true).append(true).open(layout.etcd_database()).unwrap();

            assert!(InPlace::find(&layout).unwrap().is_none());
            let [log, snap] = conversion.kept();
            assert_eq!([read(log.join(SEGMENT)), read(snap.join("db"))], ["old log", "database"]);
            assert_eq!(read(layout.wal().join(SEGMENT)), "new log");
            assert_eq!(read(layout.stores().join("file")), "store");
            assert_eq!(layout.identity().unwrap().unwrap().owner, owner);
            assert!(!layout.wal().join(GUARD).exists() && !conversion.stage.data_dir().exists());
            assert!(!staged.exists());
        }
    }
}
