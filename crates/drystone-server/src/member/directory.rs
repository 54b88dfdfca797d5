//! What a running member does when its directories or files are moved or deleted.

use crate::member::cluster::Cluster;
use crate::member::failure::exit;
use crate::periodic::sleep_unless_stopped;
use drystone_datadir::Layout;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::watch;

/// How long after the start of a shutdown a deletion is expected to have begun.
const REMOVAL_GRACE: Duration = Duration::from_millis(50);
/// How much longer the member waits if its directories have just changed.
const REMOVAL_TIME: Duration = Duration::from_millis(250);
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The interval for a member that would write into whatever takes its directory's place.
const URGENT_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// File times are refreshed, and missing files are reported again, once in so many checks.
const CHECKS_PER_REFRESH: u64 = 120;

/// Delays the last files of a member that began to stop at `began`. Test harnesses send SIGTERM and
/// delete the directory right away, which fails if a file appears during the deletion.
pub(crate) async fn yield_to_removal(layout: Layout, began: SystemTime) {
    if !layout.is_pinned() {
        return;
    }
    tokio::time::sleep(REMOVAL_GRACE.saturating_sub(began.elapsed().unwrap_or_default())).await;

    let has_changed = move || {
        let store = layout.current_store().unwrap_or_default();
        let dirs = [layout.member().to_owned(), layout.wal().to_owned(), layout.stores(), store];
        let mut times = dirs.iter().filter_map(|dir| dir.metadata().ok()?.modified().ok());
        times.any(|time| time >= began - REMOVAL_GRACE)
    };
    if tokio::task::spawn_blocking(has_changed).await.unwrap_or(false) {
        tokio::time::sleep(REMOVAL_TIME).await;
    }
}

/// Reports the first move. Exits the process if the member cannot follow its files.
pub(crate) async fn watch_for_moves(layout: Layout, mut stop: watch::Receiver<bool>) {
    let interval = if layout.follows_moves() { CHECK_INTERVAL } else { URGENT_CHECK_INTERVAL };
    while layout.is_pinned() && sleep_unless_stopped(interval, &mut stop).await {
        let watched = layout.clone();
        let check = move || watched.moved().map(|path| path.display().to_string());
        let Ok(Some(path)) = tokio::task::spawn_blocking(check).await else { continue };

        if !layout.follows_moves() {
            let error = std::io::Error::other(format!("{path} was moved or deleted"));
            // A handler would not do: RocksDB's own threads write into whatever now has this path.
            exit("the member cannot keep track of moved files without /proc", &error);
        }
        tracing::warn!(
            path,
            store = %layout.stores().display(),
            log = %layout.wal().display(),
            "this member's data or WAL directory was moved or deleted; the member keeps using the \
             original files until it is restarted"
        );
        return;
    }
}

/// Protects the member's files from jobs that delete old files, and reports if some are gone anyway.
pub(crate) async fn guard_files(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let mut was_whole = true;
    for number in (0..).take_while(|_| cluster.layout.is_pinned()) {
        let is_due = number % CHECKS_PER_REFRESH == 0;
        let layout = cluster.layout.clone();
        let check = move || {
            if is_due {
                layout.refresh_file_times();
            }
            // A move has its own report.
            layout.accepts_new_files() || layout.moved().is_some()
        };
        let is_whole = cluster.writers.run_blocking(check).await.unwrap_or(true);

        // It keeps serving: the same job may have run on all members, and open files can still be read.
        if !is_whole && (was_whole || is_due) {
            tracing::error!(
                data_dir = %cluster.layout.data_dir().display(),
                "files of this member were deleted, so it may be unable to restart. Exclude the data \
                 directory from cleanup jobs, and replace this member while it is running; if it is \
                 the only member, save a snapshot now"
            );
        }
        was_whole = is_whole;

        if !sleep_unless_stopped(CHECK_INTERVAL, &mut stop).await {
            return;
        }
    }
}
