//! The data directory of a stopped member.

use crate::layout::{Fingerprint, Layout, PinnedDir, StoredIdentity};
use anyhow::{Context, bail, ensure};
use drystone_backend::{Backend, Read};
use drystone_machine::{Membership, decode_request};
use drystone_member::start;
use drystone_types::{ClusterId, Entry, EntryKind, LogIndex, MemberId};
use drystone_wal::{DirLock, Disk as _, Identity, ReadOnlyDisk, Reader, Recovered, Wal};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Entries that are applied at once.
const ENTRIES_MAX: usize = 1_000;

/// The data directory of a member that does not run. While this exists, it cannot start.
#[derive(Debug)]
pub struct DataDir {
    layout: Layout,
    identity: Identity,
    fingerprint: Fingerprint,
    /// `None` if the log is lost.
    log_lock: Option<Box<dyn DirLock>>,
}

impl DataDir {
    /// Opens `data_dir`, with the log in `wal_dir` if it is elsewhere. This changes nothing.
    ///
    /// # Errors
    /// When it is none of Drystone, has no log, or a server uses it.
    pub fn open(data_dir: &Path, wal_dir: Option<&Path>) -> anyhow::Result<Self> {
        let dir = Self::open_even_without_log(data_dir, wal_dir)?;
        if !dir.has_log() {
            bail!(
                "there is no WAL in {}. If the WAL is in a different directory, specify it \
                 with --wal-dir. If the WAL is lost, run `drystone utl export \
                 --allow-incomplete` to save the data in the store",
                dir.log_path().display()
            );
        }
        Ok(dir)
    }

    /// As [`DataDir::open`], also for a member whose log is lost. [`DataDir::copy_acknowledged`] works
    /// without one.
    ///
    /// # Errors
    /// When it is none of Drystone, its log is known to be elsewhere, or a server uses it.
    pub fn open_even_without_log(data_dir: &Path, wal_dir: Option<&Path>) -> anyhow::Result<Self> {
        let layout = Layout::new(data_dir, wal_dir);
        layout.refuse_unfinished()?;
        layout.refuse_etcd()?;

        let dir = data_dir.display();
        let Some(StoredIdentity { owner: identity, .. }) = layout.identity()? else {
            bail!("{dir} is not a Drystone data directory: member/identity.json is missing");
        };

        let wal = layout.wal();
        if !Wal::exists(&ReadOnlyDisk, wal)? {
            layout.refuse_log_elsewhere()?;
            let fingerprint = layout.fingerprint();
            return Ok(Self { fingerprint, layout, identity, log_lock: None });
        }

        // Take the fingerprint after the lock: until then, a server may still change the files.
        let lock = ReadOnlyDisk.lock(wal).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => {
                anyhow::anyhow!(
                    "a running server is using {dir}; stop it first. If no server is running, wait \
                     for the other `drystone utl` command that is using the directory"
                )
            }
            _ => anyhow::Error::new(error).context(format!("cannot lock {}", wal.display())),
        })?;
        Ok(Self { fingerprint: layout.fingerprint(), layout, identity, log_lock: Some(lock) })
    }

    /// Whether the log is there.
    #[must_use]
    pub fn has_log(&self) -> bool {
        self.log_lock.is_some()
    }

    /// The cluster.
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.identity.cluster
    }

    /// The member.
    #[must_use]
    pub fn member(&self) -> MemberId {
        self.identity.member
    }

    /// The directory of the log.
    #[must_use]
    pub fn log_path(&self) -> &Path {
        self.layout.wal()
    }

    /// The directory of the store in use.
    ///
    /// # Errors
    /// When the file that names it is damaged.
    pub fn store_path(&self) -> anyhow::Result<PathBuf> {
        self.layout.current_store()
    }

    /// The store in use, for a tool that writes to it.
    ///
    /// # Errors
    /// When it is missing, or the directory was replaced since it was opened.
    pub fn pin_store(&self) -> anyhow::Result<PinnedDir> {
        self.unless_replaced(|| PinnedDir::open(&self.store_path()?))
    }

    /// See [`remove_kept_files`](crate::etcd::remove_kept_files). The caller has written to the store, so
    /// it must check with [`PinnedDir::refuse_moved`] that the directory is still the same.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn remove_etcd_files(&self, membership: &Membership) -> anyhow::Result<Option<String>> {
        crate::etcd::remove_kept_files(&self.layout, membership)
    }

    /// Runs `read`, and fails if it may have seen other data than the locked one.
    fn unless_replaced<T>(&self, read: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
        let check = || {
            ensure!(
                !self.layout.is_replaced(&self.fingerprint),
                "the data in {} was moved or replaced while it was in use. Run the command again",
                self.layout.data_dir().display()
            );
            Ok(())
        };

        check()?;
        let result = read();
        check().and(result)
    }

    /// Checks the whole log, and returns the entries from `from` on.
    ///
    /// # Errors
    /// When it is damaged.
    pub fn log(&self, from: LogIndex) -> anyhow::Result<Recovered> {
        self.unless_replaced(|| {
            Ok(Wal::inspect(&ReadOnlyDisk, self.log_path(), self.identity, from)?)
        })
    }

    /// Reads entries from the log piece by piece.
    #[must_use]
    pub fn log_reader(&self) -> Reader {
        Reader::new(Arc::new(ReadOnlyDisk), self.log_path(), self.identity)
    }

    /// Opens a copy of the store in the new directory `to`. `log` is the result of [`DataDir::log`].
    /// The files share their space with the store's if `to` is on the same file system.
    ///
    /// # Errors
    /// When the copy cannot be written or the store is damaged.
    pub fn copy_store(&self, log: &Recovered, to: &Path) -> anyhow::Result<Arc<dyn Backend>> {
        let start = log.start.index;
        let current = self.store_path()?;
        let store = self.unless_replaced(|| copy_and_open(&current, to))?;
        self.layout.refuse_unrelated_log(log, store.applied().index)?;
        if store.applied().index >= start {
            return Ok(store);
        }
        drop(store);
        // A crash interrupted the installation of a received snapshot.
        let received = self.layout.store_at(start);
        if !received.exists() {
            bail!(
                "entries are missing: the store in {} ends before the WAL begins",
                current.display()
            );
        }
        fs::remove_dir_all(to)?;
        self.unless_replaced(|| copy_and_open(&received, to))
    }

    /// As [`DataDir::copy_store`], and applies all entries that are known to be committed.
    ///
    /// # Errors
    /// Also when an entry cannot be applied, or the member is quarantined.
    pub fn copy_state(&self, to: &Path) -> anyhow::Result<Arc<dyn Backend>> {
        self.copy_acknowledged(to).map(|(store, _)| store)
    }

    /// As [`DataDir::copy_state`]. Also returns the number of writes at the end of the log that were
    /// left out: the cluster may have committed them, but this member does not know it. Without a
    /// log, the store is copied as it is.
    ///
    /// # Errors
    /// As [`DataDir::copy_state`].
    pub fn copy_acknowledged(&self, to: &Path) -> anyhow::Result<(Arc<dyn Backend>, usize)> {
        self.layout.refuse_quarantined("copying the data")?;
        if !self.has_log() {
            return Ok((self.unless_replaced(|| copy_and_open(&self.store_path()?, to))?, 0));
        }
        let store = self.copy_store(&self.log(LogIndex(u64::MAX))?, to)?;
        let log = self.log(store.applied().index.next())?;
        let left_out = self.apply_committed(&store, &log)?;
        Ok((store, left_out))
    }

    /// As [`DataDir::copy_acknowledged`], with the entries that are intact in a corrupted log. The
    /// number is `None` if the corruption hides entries that the store lacks.
    ///
    /// # Errors
    /// As [`DataDir::copy_state`].
    pub fn copy_salvaged(&self, to: &Path) -> anyhow::Result<(Arc<dyn Backend>, Option<usize>)> {
        self.layout.refuse_quarantined("copying the data")?;
        let store = self.unless_replaced(|| copy_and_open(&self.store_path()?, to))?;
        let applied = store.applied();

        let found = self.unless_replaced(|| {
            Ok(Wal::salvage(&ReadOnlyDisk, self.log_path(), self.identity, applied)?)
        })?;
        self.layout.refuse_unrelated_log(&found.log, applied.index)?;

        let left_out = self.apply_committed(&store, &found.log)?;
        Ok((store, found.is_complete.then_some(left_out)))
    }

    /// Returns the number of writes that are not known to be committed.
    fn apply_committed(&self, store: &Arc<dyn Backend>, log: &Recovered) -> anyhow::Result<usize> {
        let mut machine = start::open_machine(store.clone(), log)?;
        let mut rest = log.entries.as_slice();
        loop {
            // What a single voter has synced is committed, up to its next change of membership.
            let is_alone = machine.membership().conf_state().voters == [self.member()];
            let is_change = |entry: &Entry| entry.kind != EntryKind::Normal;
            let alone = rest.iter().take(ENTRIES_MAX).position(is_change).map(|at| at + 1);
            let alone = if is_alone { alone.unwrap_or(rest.len()) } else { 0 };

            let committed = rest.partition_point(|entry| entry.index <= log.hard_state.commit);
            let (entries, later) = rest.split_at(committed.max(alone).min(ENTRIES_MAX));
            if entries.is_empty() {
                return Ok(rest.iter().filter(|entry| may_be_write(entry)).count());
            }

            assert!(is_alone || entries.len() <= committed, "only committed entries are applied");
            machine.apply(entries, Duration::ZERO)?;
            rest = later;
        }
    }
}

/// False for the entries that members propose among themselves, which change nothing that a snapshot restores. A
/// cluster that is stopped member by member often leaves some of those uncommitted.
fn may_be_write(entry: &Entry) -> bool {
    if entry.kind != EntryKind::Normal || entry.data.is_empty() {
        return false;
    }
    !decode_request(&entry.data).is_ok_and(|request| {
        request.cluster_member_attr_set.is_some()
            || request.cluster_version_set.is_some()
            || request.lease_checkpoint.is_some()
            || request.authenticate.is_some()
            || request.auth_status.is_some()
    })
}

/// The version that etcd's tools show for the data of a store; `None` before 3.6.
///
/// # Errors
/// When the store cannot be read, or this program is too old for it.
pub fn storage_version(store: &dyn Read) -> anyhow::Result<Option<String>> {
    let membership = Membership::load(store)?;
    crate::version::refuse_newer(&membership)?;
    Ok(crate::version::storage(&membership))
}

fn copy_and_open(from: &Path, to: &Path) -> anyhow::Result<Arc<dyn Backend>> {
    let copy = || -> io::Result<()> {
        fs::create_dir_all(to)?;
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            if !entry.file_type()?.is_file() {
                continue;
            }
            let path = entry.path();
            let name = entry.file_name();
            // Files with data never change; the others may when the copy is opened.
            let is_data = path.extension().is_some_and(|extension| extension == "sst");
            if !(is_data && fs::hard_link(&path, to.join(&name)).is_ok()) {
                fs::copy(&path, to.join(name))?;
            }
        }
        Ok(())
    };
    copy().with_context(|| format!("cannot copy {} to {}", from.display(), to.display()))?;
    crate::storage::open_offline(to)
        .with_context(|| format!("cannot open a copy of {}", from.display()))
}
