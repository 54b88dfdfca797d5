//! The facts that need the disk, which may hang.

use super::facts::age_seconds;
use super::{READ_MAX, Surveyor};
use crate::member::snapshots::{room, room_beside_new_log};
use drystone_api::adminpb as pb;
use drystone_config::Listeners;
use drystone_datadir::space::{disk_bytes, free_bytes, lacks_inodes};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::sync::watch;

/// Blocking work that concurrent callers share, so that a hung disk holds only one thread.
#[derive(Debug, Default)]
pub(super) struct Probe<T>(Mutex<Option<(Instant, watch::Receiver<Option<T>>)>>);

impl<T: Clone + Send + Sync + 'static> Probe<T> {
    /// `None` once the work has taken longer than [`READ_MAX`].
    pub(super) async fn run(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let (began, mut result) = {
            let mut latest = self.0.lock();
            latest.take_if(|(_, result)| result.has_changed().is_err());
            let start = || {
                let (sender, result) = watch::channel(None);
                tokio::task::spawn_blocking(move || sender.send_replace(Some(work())));
                (Instant::now(), result)
            };
            latest.get_or_insert_with(start).clone()
        };

        let left = READ_MAX.saturating_sub(began.elapsed());
        tokio::time::timeout(left, result.wait_for(Option::is_some)).await.ok()?.ok()?.clone()
    }

    /// For how long the work has been running.
    pub(super) fn pending_for(&self) -> Duration {
        let latest = self.0.lock();
        let pending = latest.as_ref().filter(|(_, result)| result.has_changed().is_ok());
        pending.map(|(began, _)| began.elapsed()).unwrap_or_default()
    }
}

impl Surveyor {
    /// The free space, the certificates and the last repair. `None` if the disk hangs.
    pub(super) async fn check_files(&self) -> Option<pb::Details> {
        let (layout, listeners) = (self.cluster.layout.clone(), self.listeners.clone());
        let check = move || {
            let for_store = room(&layout).unwrap_or(0);
            let for_log = free_bytes(layout.wal()).unwrap_or(0);
            let disks = [(layout.member(), for_store), (layout.wal(), for_log)]
                .map(|(dir, free_bytes)| pb::Disk { bytes: disk_bytes(dir), free_bytes });
            let has_inodes = !lacks_inodes(layout.member()) && !lacks_inodes(layout.wal());
            pb::Details {
                free_bytes: if has_inodes { for_store.min(for_log) } else { 0 },
                disks: disks.into(),
                store_room_bytes: for_store,
                successor_room_bytes: room_beside_new_log(&layout, [0, 0]).ok(),
                certificate_seconds_left: listeners.get().map(seconds_left).unwrap_or_default(),
                repair_age_seconds: layout.repairs().pop().and_then(age_seconds),
                ..pb::Details::default()
            }
        };
        self.file_probe.run(check).await
    }
}

fn seconds_left(listeners: &Listeners) -> BTreeMap<String, i64> {
    let unix = |time: SystemTime| time.duration_since(UNIX_EPOCH).map_or(0, |it| it.as_secs());
    BTreeMap::from_iter(listeners.expiries().into_iter().map(|(side, expiry)| {
        let left = unix(expiry.at).cast_signed() - unix(SystemTime::now()).cast_signed();
        (format!("{side} {}", expiry.of.replace('_', " ")), left)
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn hung_work_is_shared_and_runs_again_once_it_has_ended() {
        let probe = Probe::default();
        let (release, hang) = std::sync::mpsc::channel();
        assert_eq!(probe.run(move || hang.recv().unwrap()).await, None);
        assert_eq!(probe.run(|| unreachable!()).await, None);
        assert!(probe.pending_for() >= READ_MAX);

        release.send(1).unwrap();
        while !probe.pending_for().is_zero() {
            tokio::task::yield_now().await;
        }
        assert_eq!(probe.run(|| 2).await, Some(2));
    }
}
