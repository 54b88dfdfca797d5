//! Files of snapshots for other members, and removal of replaced stores.

use crate::member::cluster::Cluster;
use drystone_backend::Backend;
use drystone_datadir::Layout;
use drystone_types::{LogIndex, MemberId};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// How often to check whether a replaced store still has readers.
const IDLE_PAUSE: Duration = Duration::from_millis(500);

/// Disk space reserved for the log while a snapshot is received: two segments.
const LOG_ROOM_BYTES: u64 = 2 * drystone_datadir::SEGMENT_BYTES as u64;

/// A new log takes a segment, and prepares the next one.
pub(crate) const NEW_LOG_BYTES: u64 = 2 * drystone_datadir::SEGMENT_BYTES as u64;

/// Received snapshots that wait to be installed, by index.
pub(crate) type Received = Arc<Mutex<BTreeMap<LogIndex, PathBuf>>>;

/// The disk space that another copy of the data may take.
pub(crate) fn room(layout: &Layout) -> std::io::Result<u64> {
    let free =
        drystone_datadir::space::free_bytes(layout.member()).map_err(std::io::Error::other)?;
    Ok(free.saturating_sub(LOG_ROOM_BYTES))
}

/// [`room`] for a member that also starts a new log, once so many bytes of stores and logs are removed. It is 0 if the
/// log does not fit.
pub(crate) fn room_beside_new_log(
    layout: &Layout,
    [old_stores, old_log]: [u64; 2],
) -> anyhow::Result<u64> {
    let for_store = room(layout)? + old_stores;
    if layout.wal().metadata()?.dev() == layout.member().metadata()?.dev() {
        return Ok((for_store + old_log).saturating_sub(NEW_LOG_BYTES));
    }
    let for_log = drystone_datadir::space::free_bytes(layout.wal())? + old_log;
    Ok(if for_log < NEW_LOG_BYTES { 0 } else { for_store })
}

/// The path of a checkpoint while it is sent to a member.
pub(crate) fn outgoing(layout: &Layout, index: LogIndex, to: MemberId) -> PathBuf {
    layout.snapshots().join(format!("to-{to}-{:016x}", index.0))
}

/// A new path for a checkpoint that is being made, and has no index yet. Only its maker removes it.
pub(crate) fn unfinished(layout: &Layout, to: MemberId) -> PathBuf {
    static MADE: AtomicU64 = AtomicU64::new(0);
    let number = MADE.fetch_add(1, Ordering::Relaxed);
    layout.snapshots().join(format!("to-{to}.{number}-{:016x}", 0))
}

/// Removes the finished checkpoints for a member.
pub(crate) fn remove_outgoing(layout: &Layout, to: MemberId) {
    let prefix = format!("to-{to}-");
    let Ok(entries) = std::fs::read_dir(layout.snapshots()) else { return };
    for entry in entries.flatten() {
        if entry.file_name().to_string_lossy().starts_with(&prefix)
            && let Err(error) = std::fs::remove_dir_all(entry.path())
        {
            tracing::warn!(%error, "failed to remove a checkpoint");
        }
    }
}

/// Removes a replaced store once it has no readers. If the member stops first, its next start removes the store.
pub(crate) fn remove_when_idle(old: Arc<dyn Backend>, current: PathBuf, cluster: &Cluster) {
    let layout = cluster.layout.clone();
    let writers = cluster.writers.clone();
    let last = Arc::downgrade(&old);
    drop(old);
    std::thread::spawn(move || {
        while last.strong_count() > 0 {
            std::thread::sleep(IDLE_PAUSE);
        }
        if let Some(Err(error)) = writers.run(|| layout.sweep_stores(&current)) {
            tracing::warn!(%error, "failed to remove a replaced store");
        }
    });
}
