//! Why a data directory cannot be read.

use drystone_types::{LogIndex, Term};
use std::io;
use std::path::{Path, PathBuf};

const REMEDY: &str = "Import another member's directory, or restore a snapshot";

/// Why a data directory cannot be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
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
    #[error("{} does not exist: this is not the data directory of an etcd v3", path.display())]
    Missing {
        /// What is missing.
        path: PathBuf,
    },
    /// etcd runs.
    #[error("etcd is using {}: stop it first", path.display())]
    Running {
        /// The file that it has locked.
        path: PathBuf,
    },
    /// The log is damaged.
    #[error("the log is damaged: {} at byte {offset}: {reason}. {REMEDY}", file.display())]
    Log {
        /// The segment.
        file: PathBuf,
        /// Where in it.
        offset: u64,
        /// What is wrong.
        reason: &'static str,
    },
    /// Some segments are missing.
    #[error("the segment before {} is missing. {REMEDY}", file.display())]
    Segment {
        /// The segment after the gap.
        file: PathBuf,
    },
    /// The log does not continue the database.
    #[error(
        "the database ends at entry {applied}, but the log begins at entry {first}: the entries \
         between are lost. {REMEDY}"
    )]
    Gap {
        /// The last entry in the database.
        applied: LogIndex,
        /// The first entry in the log.
        first: LogIndex,
    },
    /// The database and the log have different entries at one place.
    #[error(
        "the database has entry {index} of term {database}, the log has it of term {log}: they do \
         not belong together. {REMEDY}"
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
        "the database ends at entry {applied}, but the log continues a snapshot of entry {snapshot}, \
         which is missing: {}. {REMEDY}",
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
        "cannot read the members from {}: {reason}. {REMEDY}",
        path.display()
    )]
    Members {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// An entry is of no known kind.
    #[error("entry {index} cannot be read: {reason}. {REMEDY}")]
    Entry {
        /// The entry.
        index: LogIndex,
        /// What is wrong.
        reason: String,
    },
    /// Clients have written keys with the v2 API.
    #[error(
        "etcd has keys of the v2 API, which Drystone does not keep: {found}. Start etcd with \
         --enable-v2, move them to v3, delete them, and let each member make a snapshot (restart it \
         once with --snapshot-count=1)"
    )]
    V2Keys {
        /// Some of them, or where they are.
        found: String,
    },
    /// A newer etcd wrote the data.
    #[error(
        "the data is in the format of etcd {found}; the newest supported one is 3.7: {}",
        drystone_types::etcd::DOWNGRADE_ADVICE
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
        "{} is not part of an etcd log; Drystone may have written it before a restore. Use the log \
         directory that etcd or etcdutl wrote with this database",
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
