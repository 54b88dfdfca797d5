//! The layout of a data directory, and crash-safe changes in it.
//!
//! ```text
//! member/identity.json          ids of the cluster and the member
//! member/rejoining.json         progress of a member that rejoins automatically
//! member/stale.json             mark of a member whose data is not its cluster's
//! member/peers.json             URLs of the other members, for a repair
//! member/history.json           the history id, for a repair
//! member/repairs.json           times of recent repairs
//! member/repairing.json         mark of a repair that is moving files
//! member/incomplete.json        mark of a repaired member that has not caught up
//! member/audit-position         how far the audit trail is complete
//! member/damaged/               the stores before the last repair; its log is in wal/damaged/
//! member/replaced-<id>/         a store that --auto-join has kept, as a data directory
//! member/unfinished             source of a restore or an import that has not ended
//! member/wal/                   the log
//! member/store/CURRENT          name of the store in use
//! member/store/quarantine.json  mark of a store that differs from the majority's
//! member/store/terms.json       what was committed in the newest terms
//! member/store/revision-times   when revisions were applied
//! member/store/recent-load      the calls of the last hour
//! member/store/timers           the timers of compaction and of integrity checks
//! member/store/db-<hex>/        stores: the one in use, and one that is being installed
//! member/store/log-id.json      the ID of the log, which has the same file
//! member/snap/db                a placeholder: tools for etcd take it as the sign of data
//! member/snapshots/             checkpoints on their way to or from other members
//! ```

mod fingerprint;
mod pairing;
mod pin;
mod placeholder;
mod records;
mod refresh;
mod repair;
mod sweep;

pub use fingerprint::Fingerprint;
pub use pin::PinnedDir;
pub(crate) use pin::{any_pinned, leads_to};
pub use placeholder::is_placeholder;
pub use records::{RecordError, StoredIdentity};
pub(crate) use sweep::{list, remove_dir};

use crate::locked_disk::LockedDisk;
use crate::storage::{Storage, open_offline};
use anyhow::{Context, bail};
use drystone_backend::Backend;
use drystone_common::text::shell_path;
use drystone_types::LogIndex;
use drystone_wal::{Disk, FsDisk, Wal};
use std::fs::{self, File, TryLockError};
use std::io::Write;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

const UNFINISHED: &str = "unfinished";
const CURRENT: &str = "CURRENT";
pub(crate) const LOG_ID: &str = "log-id.json";
const REVISION_TIMES: &str = "revision-times";
const RECENT_LOAD: &str = "recent-load";
const TIMERS: &str = "timers";
const STORE_PREFIX: &str = "db-";
/// More than the first two records of a segment of etcd take.
const ETCD_HEAD_BYTES: u64 = 4096;
/// Only the server's user may read the data.
const DIR_MODE: u32 = 0o700;

/// The directories of one member.
#[derive(Clone, Debug)]
pub struct Layout {
    data_dir: PathBuf,
    /// The configured directory of the log, if it is not the default one.
    wal_dir: Option<PathBuf>,
    member: PathBuf,
    wal: PathBuf,
    stores: PathBuf,
    snapshots: PathBuf,
    /// Keep the four paths above valid in a pinned layout.
    pins: Vec<PinnedDir>,
    /// The store in use, in a pinned layout and its clones.
    store: Arc<Mutex<Option<PinnedDir>>>,
    /// What takes the place of the log's files and of RocksDB.
    pub storage: Option<Arc<dyn Storage>>,
}

impl Layout {
    /// The layout under `data_dir`, with the log in `wal_dir` if given.
    pub fn new(data_dir: &Path, wal_dir: Option<&Path>) -> Self {
        let member = data_dir.join("member");
        let wal = wal_dir.map_or_else(|| member.join("wal"), Path::to_path_buf);
        let data_dir = member.parent().filter(|dir| !dir.as_os_str().is_empty());
        Self {
            data_dir: data_dir.unwrap_or(Path::new(".")).to_owned(),
            wal_dir: (wal != member.join("wal")).then(|| wal.clone()),
            stores: member.join("store"),
            snapshots: member.join("snapshots"),
            member,
            wal,
            pins: Vec::new(),
            store: Arc::default(),
            storage: None,
        }
    }

    /// The file system of the log.
    pub fn log_disk(&self) -> Arc<dyn Disk> {
        match &self.storage {
            Some(storage) => storage.disk(),
            None if self.is_pinned() => Arc::new(LockedDisk::default()),
            None => Arc::new(FsDisk),
        }
    }

    /// Opens or creates a store beside the one in use.
    pub fn open_other_store(&self, dir: &Path) -> anyhow::Result<Arc<dyn Backend>> {
        create_dir(dir)?;
        self.storage.as_ref().map_or_else(|| open_offline(dir), |storage| storage.open_store(dir))
    }

    /// Creates missing directories durably, with access for this user only. Existing directories
    /// keep their mode; if others can access them, a warning is logged as in etcd.
    pub fn create(&self) -> anyhow::Result<()> {
        self.create_with(create_dir)
    }

    fn create_with(&self, create: impl Fn(&Path) -> anyhow::Result<()>) -> anyhow::Result<()> {
        for error in self.open_to_others() {
            tracing::warn!(error, "check file permission");
        }
        for folder in [self.stores(), self.snapshots(), self.member.join("snap")] {
            create(&folder)?;
        }
        Ok(())
    }

    /// Syncs the directory of the stores after a store was opened, which may have created it. The
    /// log may be truncated soon, and then only the store holds those entries.
    pub fn sync_stores(&self) -> anyhow::Result<()> {
        let stores = self.stores();
        FsDisk.sync_dir(&stores).with_context(|| format!("cannot sync {}", stores.display()))
    }

    /// Warnings about existing directories that others can access.
    fn open_to_others(&self) -> Vec<String> {
        let folders = [&self.data_dir, &self.member, &self.wal].into_iter();
        let warnings = folders.filter_map(|folder| {
            let mode = fs::metadata(folder).ok()?.permissions().mode() & 0o777;
            (mode & !DIR_MODE != 0).then(|| {
                format!(
                    "directory {:?} exist, but the permission is \"d{}\". The recommended \
                     permission is \"-rwx------\" to prevent possible unprivileged access to the \
                     data",
                    folder.display().to_string(),
                    letters(mode)
                )
            })
        });
        warnings.collect()
    }

    /// The directory of the log.
    pub fn wal(&self) -> &Path {
        &self.wal
    }

    /// The folder for checkpoints on their way to or from other members.
    pub fn snapshots(&self) -> PathBuf {
        self.snapshots.clone()
    }

    /// The data directory itself.
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// The folder with all files of the member.
    pub fn member(&self) -> &Path {
        &self.member
    }

    /// The folder of the stores.
    pub fn stores(&self) -> PathBuf {
        self.stores.clone()
    }

    /// The file that says how far the audit trail is complete. It outlives a repair.
    pub fn audit_position(&self) -> PathBuf {
        self.member.join("audit-position")
    }

    /// The file with the times of revisions, which a member can do without.
    pub fn revision_times(&self) -> PathBuf {
        self.stores().join(REVISION_TIMES)
    }

    /// The file with the calls of the last hour, which a member can do without.
    pub fn recent_load(&self) -> PathBuf {
        self.stores().join(RECENT_LOAD)
    }

    /// The file with the timers that continue after a restart, which a member can do without.
    pub fn timers(&self) -> PathBuf {
        self.stores().join(TIMERS)
    }

    /// [`Layout::replace_unsynced`] with a checksum behind the content.
    pub fn replace_checked(&self, path: &Path, mut content: Vec<u8>) -> std::io::Result<()> {
        content.extend(crc32c::crc32c(&content).to_le_bytes());
        self.replace_unsynced(path, &content)
    }

    /// The content that [`Layout::replace_checked`] has written. `None` if the file is missing or corrupted.
    pub fn read_checked(path: &Path) -> Option<Vec<u8>> {
        let bytes = fs::read(path).ok()?;
        let (content, checksum) = bytes.split_last_chunk()?;
        (crc32c::crc32c(content) == u32::from_le_bytes(*checksum)).then(|| content.to_vec())
    }

    /// Replaces a file that may be lost or corrupted in a crash.
    pub fn replace_unsynced(&self, path: &Path, content: &[u8]) -> std::io::Result<()> {
        use std::os::unix::fs::OpenOptionsExt as _;

        if !self.accepts_new_files() {
            return Ok(());
        }

        let part = path.with_extension("part");
        let mut file =
            File::options().write(true).create(true).truncate(true).mode(0o600).open(&part)?;
        file.write_all(content)?;
        fs::rename(part, path)
    }

    /// Keeps other servers that start, and restores, out of the data directory while the file is
    /// open. Creates the directory. `None` if another process has the lock.
    pub fn lock(&self) -> anyhow::Result<Option<File>> {
        let shown = self.data_dir().display();
        create_dir(self.data_dir())?;
        let dir = File::open(self.data_dir()).with_context(|| format!("cannot open {shown}"))?;
        Ok(match dir.try_lock() {
            // Some file systems, such as NFS, cannot lock a directory.
            Ok(()) | Err(TryLockError::Error(_)) => Some(dir),
            Err(TryLockError::WouldBlock) => None,
        })
    }

    /// The file in which etcd has its data. Drystone has a placeholder there.
    pub fn etcd_database(&self) -> PathBuf {
        self.member.join("snap").join("db")
    }

    /// Fails if this is a data directory of etcd, or has etcd's log, or has a snapshot in the place of etcd's
    /// database.
    pub fn refuse_etcd(&self) -> anyhow::Result<()> {
        let database = self.etcd_database();
        if !self.has_etcd_database() || self.identity()?.is_some() {
            return self.refuse_etcd_log();
        }
        let dir = self.data_dir().display();
        let import = format!(
            "drystone utl import --from-data-dir {} --data-dir NEW",
            shell_path(self.data_dir())
        );
        // The segments of both logs have names of one form.
        if Wal::exists(&*self.log_disk(), &self.wal)? {
            let wal = self.separate_wal().map(|wal| format!(" --from-wal-dir {}", shell_path(wal)));
            let wal = wal.unwrap_or_default();
            bail!("{dir} is a data directory of etcd; convert it with `{import}{wal}`");
        }
        let default = self.member.join("wal");
        if Wal::exists(&FsDisk, &default)? {
            bail!(
                "{dir} contains an etcd database, but there is no WAL in {}. If etcd kept \
                 its WAL there, mount that disk. If etcd used the WAL in {}, omit --wal-dir",
                self.wal.display(),
                default.display()
            );
        }
        bail!(
            "{dir} contains an etcd database, but no WAL. Restore it as a new cluster with \
             `drystone utl snapshot restore {} --data-dir NEW`, adding --skip-hash-check if \
             the database was copied from a data directory. If etcd used a --wal-dir, start \
             the server with that flag instead, or run `{import} --from-wal-dir DIR`",
            shell_path(&database)
        )
    }

    /// Fails if the log is etcd's, and the data directory is not. Reading it as a log of Drystone would
    /// create a lock file there, and report damage.
    fn refuse_etcd_log(&self) -> anyhow::Result<()> {
        let names = FsDisk.list(&self.wal).unwrap_or_default();
        let mut segments = names.iter().filter(|name| name.ends_with(".wal"));
        if segments.any(|name| is_etcd_segment(&self.wal.join(name))) {
            if let Some(own) = self.own_log_elsewhere()? {
                bail!(
                    "{} contains an etcd WAL, but the store in {} was written by Drystone. {}",
                    self.wal.display(),
                    self.data_dir().display(),
                    self.advise_own_log(&own, "--wal-dir")
                );
            }
            bail!(
                "{} contains an etcd WAL, but {} is not an etcd data directory. To convert the \
                 etcd member that wrote this WAL, set --data-dir to the directory that etcd used \
                 with this WAL (it contains member/snap/db). Otherwise, use a different --wal-dir",
                self.wal.display(),
                self.data_dir().display()
            );
        }
        Ok(())
    }

    /// The source of a restore or an import that has not ended, if there is one.
    pub fn unfinished(&self) -> anyhow::Result<Option<String>> {
        let path = self.member.join(UNFINISHED);
        let source = path.exists().then(|| fs::read_to_string(&path)).transpose();
        source.with_context(|| format!("cannot read {}", path.display()))
    }

    /// Marks the directory as incomplete, durably.
    pub fn set_unfinished(&self, source: &str) -> anyhow::Result<()> {
        replace(&self.member, UNFINISHED, source)
    }

    /// Removes that mark, durably.
    pub fn clear_unfinished(&self) -> anyhow::Result<()> {
        let path = self.member.join(UNFINISHED);
        let removed = fs::remove_file(&path).and_then(|()| FsDisk.sync_dir(&self.member));
        removed.with_context(|| format!("cannot remove {}", path.display()))
    }

    /// Fails if the directory has only a part of its data.
    pub fn refuse_unfinished(&self) -> anyhow::Result<()> {
        if self.is_repairing() {
            bail!(
                "a repair of {} has not finished; start drystone on this data directory to finish it",
                self.member.display()
            );
        }
        if self.unfinished()?.is_some() {
            bail!(
                "a restore or import into {} has not finished; run the same command again \
                 to continue, or remove the directory",
                self.member.display()
            );
        }
        Ok(())
    }

    /// Whether there is a store in `dir`. An empty directory is a mount point whose disk is missing,
    /// unless the program provides the storage.
    pub fn has_store(&self, dir: &Path) -> bool {
        match fs::read_dir(dir) {
            Ok(mut files) => self.storage.is_some() || files.next().is_some(),
            // Opening it reports any other error.
            Err(error) => error.kind() != std::io::ErrorKind::NotFound,
        }
    }

    /// The index of the snapshot that the current store began as; 0 for the first store.
    pub fn current_store_index(&self) -> anyhow::Result<LogIndex> {
        let store = self.current_store()?;
        let name = store.file_name().unwrap_or_default().to_string_lossy();
        let index = u64::from_str_radix(name.trim_start_matches(STORE_PREFIX), 16);
        Ok(LogIndex(index.unwrap_or_default()))
    }

    /// The path of the current store, or of the first one if there is none yet.
    pub fn current_store(&self) -> anyhow::Result<PathBuf> {
        Ok(self.read_current_store()?)
    }

    fn read_current_store(&self) -> Result<PathBuf, RecordError> {
        let path = self.stores().join(CURRENT);
        let Some(bytes) = records::read_bytes(&path)? else {
            // The file may be lost. A newer store than the oldest may be a snapshot that was never installed.
            let oldest = self.all_stores().unwrap_or_default().into_iter().next();
            return Ok(oldest.unwrap_or_else(|| self.store_at(LogIndex(0))));
        };
        let name = str::from_utf8(&bytes).unwrap_or_default().trim();
        if !name.starts_with(STORE_PREFIX) || name.contains(['/', '\\']) {
            let reason = format!("it refers to {name:?}, which is not a valid store name");
            return Err(RecordError::Damaged { path, reason });
        }
        Ok(self.stores().join(name))
    }

    /// The path of the store that is made from the snapshot at `index`.
    pub fn store_at(&self, index: LogIndex) -> PathBuf {
        self.stores().join(format!("{STORE_PREFIX}{:016x}", index.0))
    }

    /// Makes `store` the current one, durably and atomically.
    pub fn set_current_store(&self, store: &Path) -> anyhow::Result<()> {
        let name = store.file_name().context("a store has a name")?.to_string_lossy();
        // The previous store may be deleted before this one is opened.
        if self.is_pinned() {
            self.pin_store(store)?;
        }

        // Every start comes here. The file's content is durable then, but a crash may have preceded the sync of its name.
        let content = format!("{name}\n");
        if fs::read_to_string(self.stores().join(CURRENT)).is_ok_and(|found| found == content) {
            return self.sync_stores();
        }
        replace(&self.stores(), CURRENT, &content)
    }
}

/// Whether a file begins with two valid records of etcd, as each of its segments does.
fn is_etcd_segment(path: &Path) -> bool {
    let Ok(file) = File::open(path) else { return false };
    let records = drystone_etcd::Records::new(file, ETCD_HEAD_BYTES, 0, false);
    records.take(2).flatten().count() == 2
}

/// A mode in the notation of `ls`.
fn letters(mode: u32) -> String {
    let letter = |bit: u32| if mode & (1 << bit) != 0 { b"xwr"[bit as usize % 3] } else { b'-' };
    (0..9).rev().map(|bit| char::from(letter(bit))).collect()
}

/// Replaces a small file atomically and durably.
fn replace(folder: &Path, name: &str, content: &str) -> anyhow::Result<()> {
    let path = folder.join(name);
    let fresh = folder.join(format!("{name}.new"));
    let write = || {
        let mut file = File::create(&fresh)?;
        file.write_all(content.as_bytes())?;
        file.sync_all()?;
        fs::rename(&fresh, &path)?;
        File::open(folder)?.sync_all()
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

/// Creates a directory and its parents durably.
pub(crate) fn create_dir(dir: &Path) -> anyhow::Result<()> {
    FsDisk.create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))
}

/// Removes the leftovers of an earlier attempt.
pub fn make_room(dir: &Path) -> std::io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Moves a directory durably.
pub fn move_folder(from: &Path, to: &Path) -> std::io::Result<()> {
    if to.exists() {
        fs::remove_dir_all(to)?;
    }
    fs::rename(from, to)?;
    for folder in [from.parent(), to.parent()].into_iter().flatten() {
        File::open(folder)?.sync_all()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_is_replaced_at_once_and_the_rest_swept() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::new(folder.path(), None);
        layout.create().unwrap();
        let first = layout.current_store().unwrap();
        fs::create_dir(&first).unwrap();
        layout.set_current_store(&first).unwrap();
        let second = layout.store_at(LogIndex(9));
        let incoming = layout.snapshots().join("x");
        fs::create_dir(&incoming).unwrap();
        move_folder(&incoming, &second).unwrap();
        layout.set_current_store(&second).unwrap();
        assert_eq!(layout.current_store().unwrap(), second);
        assert_eq!(layout.current_store_index().unwrap(), LogIndex(9));
        layout.sweep(&second).unwrap();
        assert!(!first.exists() && second.exists());
    }

    /// CVE-2020-15113: etcd took a directory that was there with whatever mode it had.
    #[test]
    fn cve_2020_15113_what_is_made_is_closed_and_what_is_open_is_warned_of() {
        let folder = tempfile::tempdir().unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        let data = folder.path().join("some/data");
        let layout = Layout::new(&data, None);
        layout.create().unwrap();
        let made = ["", "member", "member/store", "member/snapshots"];
        for made in made {
            assert_eq!(mode(&data.join(made)), 0o700, "{made}");
        }
        assert!(layout.open_to_others().is_empty());

        let open = folder.path().join("open");
        let log = folder.path().join("log");
        for folder in [&open, &log] {
            fs::create_dir(folder).unwrap();
        }
        fs::set_permissions(&open, fs::Permissions::from_mode(0o755)).unwrap();
        fs::set_permissions(&log, fs::Permissions::from_mode(0o720)).unwrap();
        let layout = Layout::new(&open, Some(&log));
        layout.create().unwrap();
        assert_eq!((mode(&open), mode(&log)), (0o755, 0o720), "they may be meant so");
        assert_eq!(mode(&open.join("member")), 0o700, "no other user can access it");
        let warnings = layout.open_to_others();
        assert_eq!(warnings.len(), 2);
        let text = format!("directory {open:?} exist, but the permission is \"drwxr-xr-x\".");
        assert!(warnings[0].starts_with(&text), "{}", warnings[0]);
        assert!(warnings[1].contains("\"drwx-w----\""), "{}", warnings[1]);
    }

    #[test]
    fn every_folder_of_a_new_data_directory_gets_a_durable_name() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("some/data");
        let made = std::cell::RefCell::new(Vec::<PathBuf>::new());
        let create = |dir: &Path| {
            let missing = dir.ancestors().take_while(|dir| !dir.exists());
            made.borrow_mut().extend(missing.map(Path::to_path_buf));
            create_dir(dir)
        };
        Layout::new(&data, None).create_with(create).unwrap();

        let mut made = made.into_inner();
        made.sort();
        let names = [
            "",
            "data",
            "data/member",
            "data/member/snap",
            "data/member/snapshots",
            "data/member/store",
        ];
        assert_eq!(made, names.map(|name| folder.path().join("some").join(name)));
    }

    #[test]
    fn damage_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::new(folder.path(), None);
        layout.create().unwrap();
        fs::write(folder.path().join("member").join("identity.json"), "{}").unwrap();
        assert!(layout.identity().unwrap_err().to_string().contains("identity.json"));
        fs::write(folder.path().join("member/store").join(CURRENT), "../x").unwrap();
        assert!(layout.current_store().is_err());
    }
}
