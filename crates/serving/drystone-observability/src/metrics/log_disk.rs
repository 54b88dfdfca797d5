//! The log's file system with metrics of writes and syncs.

use super::recent::Recent;
use drystone_metrics::{Counter, Gauge, Histogram, Registry, metric};
use drystone_wal::{DirLock, Disk, DiskFile};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The typical time of a sync is the median of so many, if they are recent enough.
const LATEST_SYNCS: RangeInclusive<usize> = 3..=9;
const LATEST_SYNC_AGE_MAX: Duration = Duration::from_secs(60);

/// Totals of all work on the log's files. The log's thread compares them before and after a batch,
/// since the work of an idle log is not included in the metrics.
#[derive(Debug, Default)]
pub struct LogWork {
    writes: AtomicU64,
    write_nanos: AtomicU64,
    bytes: AtomicU64,
    syncs: AtomicU64,
    sync_nanos: AtomicU64,
}

/// The values of [`LogWork`] at one time.
#[derive(Clone, Copy, Debug, Default)]
pub struct WorkMark {
    writes: u64,
    write_nanos: u64,
    bytes: u64,
    syncs: u64,
    sync_nanos: u64,
}

impl LogWork {
    pub fn mark(&self) -> WorkMark {
        let load = |number: &AtomicU64| number.load(Ordering::Relaxed);
        WorkMark {
            writes: load(&self.writes),
            write_nanos: load(&self.write_nanos),
            bytes: load(&self.bytes),
            syncs: load(&self.syncs),
            sync_nanos: load(&self.sync_nanos),
        }
    }
}

/// The file system, as the log uses it.
#[derive(Debug)]
pub struct LogDisk {
    disk: Arc<dyn Disk>,
    work: Arc<LogWork>,
}

impl LogDisk {
    pub fn new(disk: Arc<dyn Disk>, work: Arc<LogWork>) -> Self {
        Self { disk, work }
    }

    fn measured(&self, file: Box<dyn DiskFile>) -> Box<dyn DiskFile> {
        Box::new(LogFile { file, work: self.work.clone() })
    }
}

impl Disk for LogDisk {
    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.disk.create_dir_all(dir)
    }

    fn lock(&self, dir: &Path) -> io::Result<Box<dyn DirLock>> {
        self.disk.lock(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.disk.list(dir)
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.disk.create(path).map(|file| self.measured(file))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.disk.open(path).map(|file| self.measured(file))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.sync_dir(dir)
    }
}

#[derive(Debug)]
struct LogFile {
    file: Box<dyn DiskFile>,
    work: Arc<LogWork>,
}

/// Adds an operation and its duration.
fn add(count: &AtomicU64, nanos: &AtomicU64, began: Instant) {
    count.fetch_add(1, Ordering::Relaxed);
    let took = u64::try_from(began.elapsed().as_nanos()).unwrap_or(u64::MAX);
    nanos.fetch_add(took, Ordering::Relaxed);
}

impl DiskFile for LogFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(offset, buffer)
    }

    fn unwritten_from(&self) -> Option<u64> {
        self.file.unwritten_from()
    }

    fn drop_cached(&self) {
        self.file.drop_cached();
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let began = Instant::now();
        self.file.write_at(offset, bytes)?;
        self.work.bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        add(&self.work.writes, &self.work.write_nanos, began);
        Ok(())
    }

    fn lay_out(&mut self, bytes: u64) -> io::Result<()> {
        self.file.lay_out(bytes)
    }

    fn truncate(&mut self, bytes: u64) -> io::Result<()> {
        self.file.truncate(bytes)
    }

    fn sync_data(&mut self) -> io::Result<()> {
        let began = Instant::now();
        self.file.sync_data()?;
        add(&self.work.syncs, &self.work.sync_nanos, began);
        Ok(())
    }
}

/// Handles of the log's thread.
#[derive(Debug)]
pub struct LogMetrics {
    pub work: Arc<LogWork>,
    write_seconds: Histogram,
    sync_seconds: Histogram,
    bytes: Gauge,
    syncs: Counter,
    batch_appends: Histogram,
    recent: Arc<Recent>,
    /// When each ended, and how long it took.
    latest_syncs: Mutex<VecDeque<(Instant, Duration)>>,
}

impl LogMetrics {
    pub(super) fn new(registry: &Registry, recent: Arc<Recent>) -> Self {
        Self {
            recent,
            latest_syncs: Mutex::default(),
            work: Arc::default(),
            write_seconds: registry.histogram(metric!("etcd_disk_wal_write_duration_seconds"), &[]),
            sync_seconds: registry.histogram(metric!("etcd_disk_wal_fsync_duration_seconds"), &[]),
            bytes: registry.gauge(metric!("etcd_disk_wal_write_bytes_total"), &[]),
            syncs: registry.counter(metric!("drystone_wal_syncs_total"), &[]),
            batch_appends: registry.histogram(metric!("drystone_wal_batch_appends"), &[]),
        }
    }

    /// Records a batch of appends that was written and synced since `before`. Operations that were
    /// not necessary are not counted.
    pub fn synced(&self, before: WorkMark, appends: u32) {
        let now = self.work.mark();
        let seconds = |nanos: u64| Duration::from_nanos(nanos).as_secs_f64();
        if now.writes > before.writes {
            self.write_seconds.record(seconds(now.write_nanos - before.write_nanos));
            #[expect(clippy::cast_precision_loss, reason = "a gauge is a float")]
            self.bytes.increment((now.bytes - before.bytes) as f64);
        }
        if now.syncs > before.syncs {
            let took = Duration::from_nanos(now.sync_nanos - before.sync_nanos);
            self.sync_seconds.record(took.as_secs_f64());
            self.recent.log_syncs.count(took);
            crate::slow::sync(took);
            self.syncs.increment(1);
            self.batch_appends.record(f64::from(appends));

            let mut latest = self.latest_syncs.lock();
            latest.truncate(LATEST_SYNCS.end() - 1);
            latest.push_front((Instant::now(), took));
        }
    }

    /// `None` if the log has been nearly idle.
    pub fn typical_sync(&self) -> Option<Duration> {
        let latest = self.latest_syncs.lock();
        let recent = latest.iter().filter(|(ended, _)| ended.elapsed() < LATEST_SYNC_AGE_MAX);
        let mut times = Vec::from_iter(recent.map(|(_, took)| *took));
        times.sort_unstable();
        LATEST_SYNCS.contains(&times.len()).then(|| times[(times.len() - 1) / 2])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_and_synced_is_counted_and_what_lay_before_is_not() {
        let registry = Registry::new();
        let metrics = LogMetrics::new(&registry, Arc::default());
        let dir = tempfile::tempdir().unwrap();
        let disk = LogDisk::new(Arc::new(drystone_wal::FsDisk), metrics.work.clone());
        let mut file = disk.create(&dir.path().join("a")).unwrap();
        file.write_at(0, b"laid out before").unwrap();
        let before = metrics.work.mark();
        metrics.synced(before, 0);
        file.write_at(0, b"1234").unwrap();
        file.write_at(4, b"56").unwrap();
        file.sync_data().unwrap();
        metrics.synced(before, 3);
        let text = registry.render();
        for line in [
            "etcd_disk_wal_write_bytes_total 6",
            "etcd_disk_wal_write_duration_seconds_count 1",
            "etcd_disk_wal_fsync_duration_seconds_count 1",
            "drystone_wal_batch_appends_sum 3",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\n{text}");
        }
    }
}
