//! Settings.

use drystone_types::MemberId;
use drystone_wal::{Disk, FsDisk};
use std::sync::Arc;

/// Settings of a [`DurableReplica`](crate::DurableReplica).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// The name of the group. The directory of a group with another name is refused.
    pub group: String,
    /// This member's id, timing and bounds.
    pub raft: drystone_raft::Config,
    /// The log's files.
    pub wal: drystone_wal::Config,
    /// The first voters of the group. They must be the same for all members, also for those added later.
    /// Only the first start reads them.
    pub founders: Vec<MemberId>,
    /// A snapshot is taken after so many entries, 10,000 by default.
    pub snapshot_entries: u64,
    /// Or after so many bytes of entries, 64 MiB by default. Up to twice as many are in memory.
    pub snapshot_bytes: usize,
    /// Where the files are; a test can take `SimDisk`.
    pub disk: Arc<dyn Disk>,
    /// The seed for election timeouts and the log's checksums, in a test. Each start needs another one.
    pub seed: Option<u64>,
}

impl Config {
    /// The defaults for member `id`. No id may be 0.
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
