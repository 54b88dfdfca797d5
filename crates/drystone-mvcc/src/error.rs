//! Errors of the store.

use drystone_backend::BackendError;
use drystone_types::LeaseId;

/// Why an operation was refused or failed.
///
/// All variants except [`OpError::Store`] are responses to the client: the store is unchanged, and
/// every member returns the same error. [`OpError::Store`] is fatal: it is unknown what the
/// operation had staged, so the [`Store`](crate::Store) must no longer be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpError {
    /// `ignore_value` or `ignore_lease` of a key that does not exist at that point.
    #[error("the key does not exist")]
    KeyNotFound,
    /// A put names a lease that does not exist.
    #[error("lease {0} does not exist")]
    LeaseNotFound(LeaseId),
    /// The requested revision is below the compacted one, or is compacted already.
    #[error("the revision has been compacted; the oldest readable revision is {compacted}")]
    Compacted {
        /// The compacted revision, -1 if there is none.
        compacted: i64,
    },
    /// The requested revision is above the current one.
    #[error("revision {requested} is newer than the current revision {current}")]
    FutureRevision {
        /// The requested revision.
        requested: i64,
        /// The store's current revision.
        current: i64,
    },
    /// A transaction with writes was given to [`Snapshot::txn_read_only`][ro].
    ///
    /// [ro]: crate::Snapshot::txn_read_only
    #[error("a read-only transaction contains writes")]
    NotReadOnly,
    /// Transactions are nested deeper than [`RECURSION_MAX`](crate::validate::RECURSION_MAX).
    #[error("transactions are nested too deeply")]
    TooDeep,
    /// A put would take a prefix above its quota.
    #[error("the key's prefix has reached its quota")]
    PrefixFull,
    /// The backend failed, or its data is corrupted.
    #[error(transparent)]
    Store(#[from] Error),
}

/// A fatal error of the store.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The backend failed.
    #[error(transparent)]
    Backend(#[from] BackendError),
    /// A record is corrupted.
    #[error("record {record} in table {table} is corrupted: {reason}")]
    Corrupt {
        /// The table's name.
        table: &'static str,
        /// The record's key, printed.
        record: String,
        /// What is wrong.
        reason: &'static str,
    },
}

impl Error {
    pub(crate) fn corrupt(
        table: drystone_backend::Table,
        key: &[u8],
        reason: &'static str,
    ) -> Self {
        Self::Corrupt { table: table.name(), record: key.escape_ascii().to_string(), reason }
    }
}

impl From<BackendError> for OpError {
    fn from(error: BackendError) -> Self {
        Self::Store(Error::Backend(error))
    }
}
