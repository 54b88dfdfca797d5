//! A data directory while a restore or an import writes it.
//!
//! It is marked as unfinished before any data is written, and the mark is removed after the store and the log
//! are synced. So no member starts from a part of it. Only a directory that is empty or has that mark
//! is used, under its lock, so clearing it cannot remove the data of a member. Its directories are pinned,
//! so the same applies to data that takes their place.

use crate::layout::{LOG_ID, Layout, create_dir, list, remove_dir};
use anyhow::{Context, bail, ensure};
use drystone_backend::Backend;
use drystone_wal::{Disk as _, FsDisk, Wal};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Folders that file systems keep at the root of a new volume: ext4, and NFS servers.
const OF_THE_VOLUME: [&str; 2] = ["lost+found", ".snapshot"];

/// A data directory that is being written. No member starts from it until
/// [`restore`](NewDataDir::restore) or [`import`](NewDataDir::import) has finished it.
///
/// Dropping it removes what was written. If the process ends instead, that stays, and the next
/// attempt with the same source continues from there.
#[derive(Debug)]
pub struct NewDataDir {
    pub(crate) layout: Layout,
    is_resumed: bool,
    is_finished: bool,
    /// Whether the directory of the log was there before, for example as a mount point.
    had_log_dir: bool,
    /// The same for the data directory.
    had_data_dir: bool,
    _lock: File,
}

impl NewDataDir {
    /// Creates the directory, or takes over that of an interrupted attempt. `source` identifies the
    /// data that will be written: what an attempt wrote is kept only if its source was the same.
    ///
    /// # Errors
    /// When the directory has the data of a member, or another process writes it.
    pub fn begin(
        data_dir: &Path,
        wal_dir: Option<&Path>,
        source: Option<&str>,
    ) -> anyhow::Result<Self> {
        let layout = Layout::new(data_dir, wal_dir);
        // Locking creates the data directory, which may be the log's directory too.
        check_unused(data_dir, wal_dir)?;
        let had_log_dir = layout.wal().exists();
        let had_data_dir = data_dir.exists();

        let is_written =
            || format!("another restore or import is writing to {}", data_dir.display());
        let lock = layout.lock()?.with_context(is_written)?;
        // Another process may have finished it meanwhile.
        check_unused(data_dir, None)?;

        // The directory is locked, and is empty or marked as unfinished. So this deletes only what
        // an earlier attempt wrote.
        let is_resumed = source.is_some() && layout.unfinished()?.as_deref() == source;
        if is_resumed {
            // The log is short, and is always written anew.
            remove_log(&layout)?;
            remove_dir(&layout.member().join("wal"))?;
        } else {
            clear(&layout)?;
        }

        // From here on, a failure drops `dir`, which removes what was created.
        let mut dir =
            Self { layout, is_resumed, is_finished: false, had_log_dir, had_data_dir, _lock: lock };
        dir.layout.create()?;
        dir.layout.set_unfinished(source.unwrap_or_default())?;
        if let Some(wal) = wal_dir {
            create_dir(wal)?;
        }
        dir.layout = dir.layout.pin()?;
        Ok(dir)
    }

    /// Whether the store and the scratch folder have what an earlier attempt wrote.
    #[must_use]
    pub fn is_resumed(&self) -> bool {
        self.is_resumed
    }

    /// A folder for temporary files, on the same disk. It is emptied at the end, and the path is valid
    /// only in this process until then.
    #[must_use]
    pub fn scratch(&self) -> PathBuf {
        self.layout.snapshots()
    }

    /// Rewrites an error about [`NewDataDir::scratch`] to name the directory as the user did.
    #[must_use]
    pub fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        self.layout.explain(error)
    }

    /// Creates the first store, or opens the incomplete one, and lets `fill` write it.
    pub(crate) fn fill_store(
        &self,
        fill: impl FnOnce(Arc<dyn Backend>) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let write = || {
            self.layout.refuse_moved()?;
            let dir = self.layout.current_store()?;
            let pinned = self.layout.pin_store(&dir)?;
            let store = crate::storage::open_offline(pinned.path())
                .with_context(|| format!("cannot create the store in {}", dir.display()))?;
            fill(store)?;

            self.layout.refuse_moved()?;
            self.layout.set_current_store(&dir)?;
            self.layout.sync_stores()
        };
        write().map_err(|error| self.explain(error))
    }

    /// Lets `write_log` create the identity and the log, and allows a member to start from the directory.
    pub(crate) fn finish(
        mut self,
        write_log: impl FnOnce(&Layout) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let layout = &self.layout;
        let write = || {
            // Once the identity exists, a failure deletes the log in this directory.
            refuse_arrived_log(layout.wal())?;
            write_log(layout)?;

            layout.refuse_moved()?;
            layout.pair_log_and_store()?;
            layout.clear_unfinished()
        };
        write().map_err(|error| self.explain(error))?;
        self.is_finished = true;

        self.layout.write_placeholder();
        empty(&self.scratch()).map_err(|error| self.explain(error))
    }
}

impl Drop for NewDataDir {
    fn drop(&mut self) {
        // What was moved is still marked as unfinished, and its place may have other data now.
        if self.is_finished || self.layout.refuse_moved().is_err() {
            return;
        }

        // The error that ended the attempt is the one to report.
        let _ = clear(&self.layout);
        let _ = fs::remove_dir(self.layout.data_dir().join("member"));
        if let Some(wal) = self.layout.separate_wal().filter(|_| !self.had_log_dir) {
            let _ = fs::remove_dir(wal);
        }
        if !self.had_data_dir {
            let _ = fs::remove_dir(self.layout.data_dir());
        }
    }
}

/// Fails if there is a log in a directory that was empty when the command began.
pub(crate) fn refuse_arrived_log(dir: &Path) -> anyhow::Result<()> {
    ensure!(
        !Wal::exists(&FsDisk, dir)?,
        "another WAL appeared in {} while this command was running. Run the command again \
         with an empty directory",
        dir.display()
    );
    Ok(())
}

/// Checks that a new member can use these directories. Commands that take long call this first.
///
/// # Errors
/// When one of them has data, other than that of an interrupted restore or import.
pub fn check_unused(data_dir: &Path, wal_dir: Option<&Path>) -> anyhow::Result<()> {
    let layout = Layout::new(data_dir, wal_dir);
    let is_unfinished = matches!(layout.unfinished(), Ok(Some(_)));
    if !is_free(data_dir) && !is_unfinished {
        bail!("data-dir {:?} not empty or could not be read", data_dir.display().to_string());
    }
    let is_own = |dir: &Path| is_unfinished && (dir == data_dir || has_own_log(&layout));
    if let Some(wal_dir) = wal_dir.filter(|dir| !is_free(dir) && !is_own(dir)) {
        bail!("wal-dir {:?} exists", wal_dir.display().to_string());
    }
    Ok(())
}

/// Whether an attempt has begun to write its log where `layout` has it.
fn has_own_log(layout: &Layout) -> bool {
    matches!(layout.identity(), Ok(Some(identity)) if identity.wal_dir == layout.separate_wal())
}

/// Removes the files of the log that an attempt wrote. Their directory may be a mount point.
fn remove_log(layout: &Layout) -> anyhow::Result<()> {
    if !has_own_log(layout) || !layout.wal().exists() {
        return Ok(());
    }
    let remove = || {
        let names = FsDisk.list(layout.wal())?;
        let mut own = names.iter().filter(|name| is_log_file(name));
        own.try_for_each(|name| fs::remove_file(layout.wal().join(name)))
    };
    remove().with_context(|| format!("cannot remove the WAL in {}", layout.wal().display()))
}

fn is_log_file(name: &str) -> bool {
    name == FsDisk::LOCK_NAME
        || name.starts_with(LOG_ID)
        || matches!(name.rsplit_once('.'), Some((_, "wal" | "free")))
}

/// Removes what an attempt wrote.
fn clear(layout: &Layout) -> anyhow::Result<()> {
    // If this is interrupted too, the rest must be neither continued nor started from.
    if layout.unfinished()?.is_some() {
        // On a full disk this fails, and the space must be freed all the same.
        let _ = layout.set_unfinished("");
    }
    remove_log(layout)?;
    [&layout.stores(), &layout.snapshots(), layout.member()].into_iter().try_for_each(empty)
}

/// Removes the contents of a directory, if it exists. A pinned path cannot remove the directory itself.
fn empty(dir: &Path) -> anyhow::Result<()> {
    for path in list(dir, |_| true)? {
        let removed =
            if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
        removed.with_context(|| format!("cannot remove {}", path.display()))?;
    }
    Ok(())
}

/// Whether a directory does not exist, or is as empty as a new volume.
fn is_free(dir: &Path) -> bool {
    match fs::read_dir(dir) {
        Ok(mut entries) => entries.all(|entry| {
            entry.is_ok_and(|entry| OF_THE_VOLUME.iter().any(|name| entry.file_name() == *name))
        }),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Leaves a directory as a process does that is killed, with a file in its scratch folder.
    fn interrupt(data_dir: &Path, source: Option<&str>) -> PathBuf {
        let mut dir = NewDataDir::begin(data_dir, None, source).unwrap();
        let file = dir.scratch().canonicalize().unwrap().join("written");
        fs::write(&file, "").unwrap();
        dir.is_finished = true;
        file
    }

    #[test]
    fn only_an_attempt_with_the_same_source_is_continued() {
        for (first, second, is_continued) in
            [(Some("a"), Some("a"), true), (Some("a"), Some("b"), false), (None, None, false)]
        {
            let folder = tempfile::tempdir().unwrap();
            let file = interrupt(folder.path(), first);
            let dir = NewDataDir::begin(folder.path(), None, second).unwrap();
            assert_eq!((dir.is_resumed(), file.exists()), (is_continued, is_continued));
        }
    }

    #[test]
    fn new_volumes_are_used_and_only_the_log_of_an_attempt_is_removed() {
        use drystone_types::{ClusterId, MemberId};
        let folder = tempfile::tempdir().unwrap();
        let [data, log, other] = ["data", "log", "other"].map(|name| folder.path().join(name));
        for volume in [&data, &log, &other] {
            fs::create_dir_all(volume.join("lost+found")).unwrap();
        }
        let mut first = NewDataDir::begin(&data, Some(&log), Some("a")).unwrap();
        let owner = drystone_wal::Identity { cluster: ClusterId(1), member: MemberId(2) };
        first.layout.set_identity(owner, drystone_member::start::Origin::Unknown).unwrap();
        for volume in [&log, &other] {
            fs::write(volume.join("0.wal"), "").unwrap();
        }
        first.is_finished = true;
        drop(first);

        let error = NewDataDir::begin(&data, Some(&other), Some("a")).unwrap_err().to_string();
        assert!(error.starts_with("wal-dir") && other.join("0.wal").exists(), "{error}");
        let second = NewDataDir::begin(&data, Some(&log), Some("a")).unwrap();
        assert!(second.is_resumed() && !log.join("0.wal").exists());
        drop(second);
        for volume in [&data, &log] {
            assert!(is_free(volume) && volume.join("lost+found").exists());
        }
    }

    #[test]
    fn the_log_may_be_in_the_new_data_directory() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path().join("new");
        NewDataDir::begin(&dir, Some(&dir), None).unwrap().finish(|_| Ok(())).unwrap();
    }

    #[test]
    fn a_directory_that_is_being_written_or_finished_is_left_alone() {
        let folder = tempfile::tempdir().unwrap();
        let begin = || NewDataDir::begin(folder.path(), None, Some("a"));
        let first = begin().unwrap();
        let error = begin().unwrap_err().to_string();
        assert!(error.starts_with("another restore or import is writing"), "{error}");
        fs::create_dir(first.layout.wal()).unwrap();
        first.finish(|_| Ok(())).unwrap();
        let error = begin().unwrap_err().to_string();
        assert!(error.contains("not empty"), "{error}");
        assert!(folder.path().join("member").exists());
    }
}
