//! Why a data directory cannot be read.

use drystone_types::{LogIndex, Term};
use std::io;
use std::path::{Path, PathBuf};

const REMEDY: &str = "Import a different member's data directory, or restore a snapshot";

/// Why a data directory cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file or directory cannot be read.
    #[error("cannot read {}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The system's answer.
        #[source]
        source: io::Error,
    },
    /// There is no database or no log.
    #[error("{} does not exist, so this is not an etcd v3 data directory", path.display())]
    Missing {
        /// What is missing.
        path: PathBuf,
    },
    /// etcd runs.
    #[error("etcd is using {}; stop it first", path.display())]
    Running {
        /// The file that it has locked.
        path: PathBuf,
    },
    /// The log is damaged.
    #[error("the WAL is corrupted: {} at byte {offset}: {reason}. {REMEDY}", file.display())]
    Log {
        /// The segment.
        file: PathBuf,
        /// Where in it.
        offset: u64,
        /// What is wrong.
        reason: &'static str,
    },
    /// Some segments are missing.
    #[error("the WAL segment before {} is missing. {REMEDY}", file.display())]
    Segment {
        /// The segment after the gap.
        file: PathBuf,
    },
    /// The log does not continue the database.
    #[error(
        "the database ends at entry {applied}, but the WAL begins at entry {first}, so the \
         entries in between are lost. {REMEDY}"
    )]
    Gap {
        /// The last entry in the database.
        applied: LogIndex,
        /// The first entry in the log.
        first: LogIndex,
    },
    /// The database and the log have different entries at one place.
    #[error(
        "the database and the WAL do not belong together: entry {index} has term {database} \
         in the database, but term {log} in the WAL. {REMEDY}"
    )]
    Foreign {
        /// The entry.
        index: LogIndex,
        /// Its term by the database.
        database: Term,
        /// Its term by the log.
        log: Term,
    },
    /// A snapshot was received whose database is missing.
    #[error(
        "the database ends at entry {applied}, but the WAL continues from a snapshot at \
         entry {snapshot}, and that snapshot's file {} is missing. {REMEDY}",
        path.display()
    )]
    NoSnapshot {
        /// The last entry in the database.
        applied: LogIndex,
        /// The last entry in the snapshot.
        snapshot: LogIndex,
        /// Where it should be.
        path: PathBuf,
    },
    /// The file with the members is missing or damaged.
    #[error(
        "cannot read the member list from {}: {reason}. {REMEDY}",
        path.display()
    )]
    Members {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// An entry is of no known kind.
    #[error("cannot read entry {index}: {reason}. {REMEDY}")]
    Entry {
        /// The entry.
        index: LogIndex,
        /// What is wrong.
        reason: String,
    },
    /// Clients have written keys with the v2 API.
    #[error(
        "etcd has v2 API keys, which Drystone does not support: {found}. Start etcd with \
         --enable-v2, copy the keys to v3, and delete them from v2. Then make each member \
         take a snapshot by restarting it once with --snapshot-count=1"
    )]
    V2Keys {
        /// Some of them, or where they are.
        found: String,
    },
    /// A newer etcd wrote the data.
    #[error(
        "the data is in the etcd {found} format, but the newest supported version is 3.7: {}",
        drystone_common::etcd::DOWNGRADE_ADVICE
    )]
    Newer {
        /// The version.
        found: String,
    },
    /// The database is damaged.
    #[error(transparent)]
    Database(#[from] drystone_snapshot::Error),
    /// The database cannot be read.
    #[error(transparent)]
    Backend(#[from] drystone_backend::BackendError),
    /// The log does not name its member, as every log of etcd does.
    #[error(
        "{} is not part of an etcd WAL; it may be a Drystone file left over from before a \
         restore. Use the WAL directory that etcd or etcdutl created for this database",
        file.display()
    )]
    UnknownLog {
        /// The last segment.
        file: PathBuf,
    },
}

impl Error {
    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        |source| Self::Io { path, source }
    }
}
