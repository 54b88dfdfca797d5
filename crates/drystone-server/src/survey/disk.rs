//! The facts that need the disk, which may hang.

use super::facts::age_seconds;
use super::{READ_MAX, Surveyor};
use crate::member::snapshots::{room, room_beside_new_log};
use drystone_api::adminpb as pb;
use drystone_config::Listeners;
use drystone_datadir::space::{disk_bytes, free_bytes, lacks_inodes};
use drystone_metrics::{Registry, metric};
use drystone_tls::Expiry;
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
}

impl Surveyor {
    /// The free space, the certificates and the last repair. `None` if the disk hangs.
    ///
    /// It also sets the metrics of the last two, so that a scrape does not have to read files itself.
    pub(super) async fn check_files(&self) -> Option<pb::Details> {
        let (layout, listeners) = (self.cluster.layout.clone(), self.listeners.clone());
        let registry = self.cluster.metrics.registry.clone();
        let check = move || {
            let repaired = layout.repairs().pop().unwrap_or_default();
            let gauge = registry.gauge(metric!("drystone_repair_seconds"), &[]);
            gauge.set(Duration::from_secs(repaired).as_secs_f64());
            let certificate_seconds_left =
                listeners.get().map(|it| check_certificates(it, &registry)).unwrap_or_default();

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
                certificate_seconds_left,
                repair_age_seconds: age_seconds(repaired),
                ..pb::Details::default()
            }
        };
        self.file_probe.run(check).await
    }
}

/// The seconds that each certificate has left.
fn check_certificates(listeners: &Listeners, registry: &Registry) -> BTreeMap<String, i64> {
    let unix = |time: SystemTime| time.duration_since(UNIX_EPOCH).unwrap_or_default();
    let now_seconds = unix(SystemTime::now()).as_secs().cast_signed();
    let mut seconds_left = BTreeMap::new();
    for (side, Expiry { of, at, .. }) in listeners.expiries() {
        let name = metric!("drystone_certificate_expiry_seconds");
        registry.gauge(name, &[&format!("{side}_{of}")]).set(unix(at).as_secs_f64());
        let left = unix(at).as_secs().cast_signed() - now_seconds;
        seconds_left.insert(format!("{side} {}", of.replace('_', " ")), left);
    }
    seconds_left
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

        release.send(1).unwrap();
        while probe.run(|| 2).await != Some(2) {
            tokio::task::yield_now().await;
        }
    }
}
