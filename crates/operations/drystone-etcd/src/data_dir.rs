//! A data directory: the database and the log that continues it.

use crate::log::Log;
use crate::{Error, SnapshotMembers, snap};
use drystone_backend::{Backend as _, Read as _, Table};
use drystone_common::etcd::minor;
use drystone_snapshot::SnapshotFile;
use drystone_types::{Applied, ClusterId, Entry, EntryKind, HardState, LogIndex, MemberId, Term};
use prost::Message as _;
use rustix::fs::{FlockOperation, fcntl_lock, flock};
use rustix::io::Errno;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

/// Entries before the end of the database that are kept for members that lag behind (etcd: 5,000).
const CATCH_UP_ENTRIES: u64 = 5_000;

/// The data of a stopped member.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    database: SnapshotFile,
    log: Log,
    applied: Applied,
    minor_version: Option<u64>,
    owner: (ClusterId, MemberId),
    /// With it, etcd cannot start.
    _lock: File,
}

impl DataDir {
    /// Reads the directory of etcd's `--data-dir`, and the log in `wal_dir` if it is elsewhere.
    ///
    /// # Errors
    /// When etcd runs, or something is missing or damaged.
    pub fn open(dir: &Path, wal_dir: Option<&Path>) -> Result<Self, Error> {
        let member = dir.join("member");
        let mut path = member.join("snap").join("db");
        let lock = lock(&path)?;
        let log = Log::open(&wal_dir.map_or_else(|| member.join("wal"), Path::to_path_buf))?;
        refuse_log_in_use(log.last_segment())?;
        let owner =
            log.owner().ok_or_else(|| Error::UnknownLog { file: log.last_segment().to_owned() })?;
        let mut database = SnapshotFile::open(&path)?;
        // A crash interrupted the installation of a received snapshot.
        let snapshot = log.snapshot();
        let index = database.applied().index;
        if index < snapshot.index {
            path = member.join("snap").join(format!("{:016x}.snap.db", snapshot.index.0));
            if !path.exists() {
                return Err(Error::NoSnapshot { applied: index, snapshot: snapshot.index, path });
            }
            database = SnapshotFile::open(&path)?;
        }
        if let Some(found) = drystone_snapshot::version::newer_version(&database)? {
            return Err(Error::Newer { found });
        }
        let version = database.get(Table::Cluster, b"clusterVersion")?;
        let minor_version = version.and_then(|version| minor(&String::from_utf8_lossy(&version)));
        let applied = applied(&database, &log, minor_version)?;
        Ok(Self { path, database, log, applied, minor_version, owner, _lock: lock })
    }

    /// The cluster.
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.owner.0
    }

    /// The member.
    #[must_use]
    pub fn member(&self) -> MemberId {
        self.owner.1
    }

    /// The database.
    #[must_use]
    pub fn database(&self) -> &SnapshotFile {
        &self.database
    }

    /// The database's file.
    #[must_use]
    pub fn database_path(&self) -> &Path {
        &self.path
    }

    /// The last entry that the database contains.
    #[must_use]
    pub fn applied(&self) -> Applied {
        self.applied
    }

    /// The minor version of the cluster, if it has agreed on one: 5 for etcd 3.5.
    #[must_use]
    pub fn minor_version(&self) -> Option<u64> {
        self.minor_version
    }

    /// The members at the snapshot that the log continues. Those in the database may be stale.
    ///
    /// # Errors
    /// When the snapshot's file is damaged, or missing and needed.
    pub fn snapshot_members(&self) -> Result<SnapshotMembers, Error> {
        let dir = self.path.parent().unwrap_or(&self.path);
        snap::members(dir, self.log.snapshot(), self.log.conf_state())
    }

    /// Checks that clients have no keys of the v2 API, in the last snapshot or in the log after it.
    ///
    /// # Errors
    /// [`Error::V2Keys`], and when those files cannot be read.
    pub fn refuse_v2_keys(&self) -> Result<(), Error> {
        let snapshot = self.snapshot_members()?;
        snapshot.refuse_v2_keys()?;
        if self.minor_version.is_some_and(|minor| minor >= 6) {
            return Ok(());
        }
        self.log.entries(snapshot.index, |entry| {
            if entry.kind == EntryKind::Normal && drystone_machine::writes_v2_key(&entry.data) {
                let found = format!("WAL entry {} writes a v2 key", entry.index);
                return Err(Error::V2Keys { found });
            }
            Ok(())
        })
    }

    /// The log.
    #[must_use]
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The entry after which a new log begins: a few thousand before the end of the database.
    #[must_use]
    pub fn start(&self) -> Applied {
        let wanted = LogIndex(self.applied.index.0.saturating_sub(CATCH_UP_ENTRIES));
        let first = self.log.first().unwrap_or(self.applied.index);
        let index = wanted.max(first).min(self.applied.index);
        match (index.0, self.log.last() >= Some(self.applied.index)) {
            // The first entry of a cluster follows none.
            (0 | 1, true) if first.0 <= 1 => Applied::default(),
            (_, true) => self.log.term(index).map_or(self.applied, |term| Applied { index, term }),
            (_, false) => self.applied,
        }
    }

    /// The last entry.
    #[must_use]
    pub fn last(&self) -> LogIndex {
        self.log.last().unwrap_or_default().max(self.applied.index)
    }

    /// The term, the vote, and what is known to be committed.
    #[must_use]
    pub fn hard_state(&self) -> HardState {
        let mut state = self.log.hard_state();
        // What is applied is committed, and the log may not say so yet.
        state.commit = state.commit.max(self.applied.index).min(self.last());
        let last = self.log.term(self.last()).unwrap_or_default();
        if state.term < last.max(self.applied.term) {
            state.term = last.max(self.applied.term);
            state.vote = MemberId(0);
        }
        state
    }

    /// Passes all entries after [`DataDir::start`] to `take`, in order.
    ///
    /// # Errors
    /// When the log cannot be read again or an entry is of no known kind, and those of `take`.
    pub fn entries<E: From<Error>>(
        &self,
        take: impl FnMut(Entry) -> Result<(), E>,
    ) -> Result<(), E> {
        self.entries_after(self.start().index, take)
    }

    /// As [`DataDir::entries`], after the entry `start`.
    ///
    /// # Errors
    /// Also when the log begins later.
    pub fn entries_after<E: From<Error>>(
        &self,
        start: LogIndex,
        mut take: impl FnMut(Entry) -> Result<(), E>,
    ) -> Result<(), E> {
        if self.log.last().is_none_or(|last| last <= start) {
            return Ok(());
        }
        if let Some(first) = self.log.first().filter(|first| *first > start.next()) {
            let reason = format!("the WAL begins at entry {first}");
            return Err(Error::Entry { index: start.next(), reason }.into());
        }
        self.log.entries(start, |mut entry: Entry| {
            // Other entries keep their bytes.
            if entry.kind == EntryKind::Normal
                && let Some(request) = drystone_machine::translate_v2(&entry.data)
            {
                let request = request.map_err(|reason| Error::Entry { index: entry.index, reason });
                entry.data = request?.encode_to_vec().into();
            }
            take(entry)
        })
    }
}

/// Locks a file as etcd locks its database.
fn lock(path: &Path) -> Result<File, Error> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(Error::Missing { path: path.to_owned() });
        }
        file => file.map_err(Error::io(path))?,
    };
    match flock(&file, FlockOperation::NonBlockingLockShared) {
        Ok(()) => Ok(file),
        Err(Errno::WOULDBLOCK) => Err(Error::Running { path: path.to_owned() }),
        Err(error) => Err(Error::io(path)(error.into())),
    }
}

/// Fails if an etcd writes the log. The lock of the database does not show that if `--wal-dir` names the log
/// of another member.
fn refuse_log_in_use(segment: &Path) -> Result<(), Error> {
    // etcd takes this kind of lock where the system lacks the other one.
    let file = lock(segment)?;
    match fcntl_lock(&file, FlockOperation::NonBlockingLockShared) {
        Err(Errno::WOULDBLOCK | Errno::ACCESS) => Err(Error::Running { path: segment.to_owned() }),
        locked => locked.map_err(|error| Error::io(segment)(error.into())),
    }
}

/// The last entry in the database, if the log continues it.
fn applied(database: &SnapshotFile, log: &Log, minor: Option<u64>) -> Result<Applied, Error> {
    let mut applied = database.applied();
    // etcd 3.4 does not store the term, but keeps that of a snapshot from a later version. Until it
    // has started, such a snapshot also has that version, and only the log shows who restored it.
    let snapshot = log.snapshot().index;
    let is_restored_by_3_4 =
        snapshot.0 > 0 && snapshot == applied.index && log.conf_state().is_none();
    if is_restored_by_3_4 || minor.is_some_and(|minor| minor < 5) {
        applied.term = Term(0);
    }
    let index = applied.index;
    if let Some(first) = log.first().filter(|first| *first > index.next()) {
        return Err(Error::Gap { applied: index, first });
    }
    match log.term(index) {
        Some(term) if applied.term.0 == 0 => applied.term = term,
        Some(term) if applied.term != term => {
            return Err(Error::Foreign { index, database: applied.term, log: term });
        }
        _ => {}
    }
    Ok(applied)
}

#[cfg(test)]
mod tests;
