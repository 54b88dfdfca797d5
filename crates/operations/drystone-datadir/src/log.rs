//! The settings of a member's log, and the first log of a founding member.

use crate::layout::{Layout, StoredIdentity};
use anyhow::Context as _;
use drystone_config::{Bootstrap, Config};
use drystone_member::Founding;
use drystone_member::start::Origin;
use drystone_wal::{Disk, Identity, Recovered, Wal};
use std::sync::Arc;

/// Size of a log segment. A new member fills one with zeros, and a restart reads the last one whole.
pub const SEGMENT_BYTES: u32 = 16 << 20;
/// Size of applied entries that are read into memory at start, for members that lag behind when
/// this one leads.
const OLDER_BYTES_MAX: usize = 32 << 20;
/// The most bytes that are written to the log at once: many may wait when a slow disk goes on.
const LOG_BUFFER_BYTES_MAX: usize = 16 << 20;
/// Segments that are kept for reuse: what a few flushes of the store free.
const SPARE_SEGMENTS_MAX: usize = 8;

/// An open log, and what it held.
#[derive(Debug)]
pub struct OpenLog {
    /// The log.
    pub wal: Wal,
    /// Its entries and hard state.
    pub recovered: Recovered,
    /// The member that it belongs to.
    pub identity: StoredIdentity,
}

/// The settings of a member's log.
pub fn wal_config(checksum_seed: u64) -> drystone_wal::Config {
    drystone_wal::Config {
        segment_bytes: SEGMENT_BYTES,
        recycle_segments_max: SPARE_SEGMENTS_MAX,
        checksum_seed,
        older_bytes_max: OLDER_BYTES_MAX,
        buffer_bytes_max: LOG_BUFFER_BYTES_MAX,
        ..drystone_wal::Config::default()
    }
}

/// Creates the identity and the log of a founding member.
pub fn founding_log(
    config: &Config,
    layout: &Layout,
    origin: Origin,
    (disk, wal_config): (Arc<dyn Disk>, drystone_wal::Config),
) -> anyhow::Result<OpenLog> {
    let founding = Founding::new(&config.initial_cluster, &config.initial_cluster_token)?;
    let member = founding.id_of(&config.name).with_context(|| {
        format!("couldn't find local name {:?} in the initial cluster configuration", config.name)
    })?;
    let identity = layout.set_identity(Identity { cluster: founding.cluster, member }, origin)?;
    let founding = match &config.bootstrap {
        // With SRV discovery each member chose its own names for the others.
        Bootstrap::Srv(_) => founding.without_names(),
        Bootstrap::Listed { .. } | Bootstrap::Registry(_) => founding,
    };
    let (entries, hard_state) = founding.log();
    let mut wal = Wal::create(disk, layout.wal(), wal_config, identity.owner)?;
    wal.append_and_sync(&entries, Some(hard_state))?;
    let recovered = Recovered { hard_state, last: wal.last(), entries, ..Recovered::default() };
    Ok(OpenLog { wal, recovered, identity })
}
