//! Settings.

use drystone_types::MemberId;
use drystone_wal::{Disk, FsDisk};
use std::sync::Arc;

/// Settings of a [`DurableReplica`](crate::DurableReplica).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// The name of the group. A directory that belongs to a group with a different name is
    /// rejected.
    pub group: String,
    /// This member's ID, timing and limits.
    pub raft: drystone_raft::Config,
    /// Settings for the log files.
    pub wal: drystone_wal::Config,
    /// The initial voters of the group. The list must be the same on all members, including members
    /// added later. It is read only at the first startup.
    pub founders: Vec<MemberId>,
    /// The number of entries after which a snapshot is taken. The default is 10,000.
    pub snapshot_entries: u64,
    /// The total size of entries, in bytes, after which a snapshot is also taken. The default is 64
    /// MiB. Up to twice this amount is kept in memory, or four times while a member with its state on disk is behind.
    pub snapshot_bytes: usize,
    /// The disk that holds the files. Tests can use `SimDisk`.
    pub disk: Arc<dyn Disk>,
    /// For tests: the seed for election timeouts and log checksums. Use a different seed for each
    /// startup.
    pub seed: Option<u64>,
}

impl Config {
    /// Returns the defaults for member `id`. Member IDs must not be 0.
    pub fn new(group: &str, id: u64, founders: impl IntoIterator<Item = u64>) -> Self {
        Self {
            group: group.to_owned(),
            raft: drystone_raft::Config::new(MemberId(id)),
            wal: drystone_wal::Config::default(),
            founders: founders.into_iter().map(MemberId).collect(),
            snapshot_entries: 10_000,
            snapshot_bytes: 64 << 20,
            disk: Arc::new(FsDisk),
            seed: None,
        }
    }
}
