//! Continuous backup (`--backup-url`): gives [`drystone_archive::archive`] this member's clocks, log and
//! store.

mod hold;

use crate::member::cluster::Cluster;
use crate::member::paced::PacedView;
use crate::member::reader::Reader;
use crate::member::threads::OnAppend;
use crate::member::view::ThisMember;
use drystone_archive::{
    Applied, Archive, BaseName, Cause, Export, ImageWriter, Key, Listing, Now, Recent, Report,
    Settings, Source,
};
use drystone_backend::applied_of;
use drystone_machine::{HistoryId, Machine};
use drystone_member::{LogHold, LogReader, LogWriter};
use drystone_metrics::metric;
use drystone_types::text::with_sources;
use drystone_types::{ClusterId, Entry, LogIndex, Term};
use hold::Unarchived;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::sync::{mpsc, oneshot, watch};

/// For how long a leader that stops waits for the archive.
const FLUSH_MAX: Duration = Duration::from_secs(5);
/// For how long a member without data waits for the archive.
pub(crate) const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// The SHA-256 at the end of a snapshot.
const TRAILER_BYTES: u64 = 32;

/// What the archiver, the apply thread and the log share.
#[derive(Debug)]
pub(crate) struct Backup {
    reader: Arc<Reader>,
    archive: Archive,
    recent: Recent,
    log: Arc<Mutex<LogReader>>,
    unarchived: Arc<Unarchived>,
    /// Set while the archiver runs.
    flushes: Mutex<Option<mpsc::Sender<oneshot::Sender<()>>>>,
}

/// The archive of `--backup-url`, if there is one. This does not access it.
fn open_archive(config: &drystone_config::Config) -> anyhow::Result<Option<Archive>> {
    let Some(backup) = &config.backup else { return Ok(None) };
    let key = backup.key_file.as_deref().map(Key::read).transpose()?;
    Ok(Some(Archive::open_lazily(&backup.url, key)?))
}

/// For a member's first start: fails if the backup's settings are invalid, or its directory cannot be created. A
/// directory that does not respond in time passes.
pub(crate) async fn check_archive(backup: Option<drystone_config::Backup>) -> anyhow::Result<()> {
    let Some(backup) = backup else { return Ok(()) };
    let key = backup.key_file.as_deref().map(Key::read).transpose()?;
    let create = move || Archive::create(&backup.url, key, Archive::environment()).map(drop);
    let created = tokio::time::timeout(CHECK_TIMEOUT, tokio::task::spawn_blocking(create)).await;
    Ok(created.unwrap_or(Ok(Ok(())))??)
}

/// Where the timelines of `cluster` that have a base image end, oldest first. Empty without `--backup-url`.
pub(crate) async fn archived_ends(
    config: &drystone_config::Config,
    cluster: ClusterId,
    timeout: Duration,
) -> anyhow::Result<Vec<Listing>> {
    let Some(archive) = open_archive(config)? else { return Ok(Vec::new()) };
    let mut ends = tokio::time::timeout(timeout, archive.ends(cluster)).await??;
    ends.retain(|listing| !listing.timeline.bases.is_empty());
    Ok(ends)
}

impl Backup {
    /// `None` if backup is off.
    pub(crate) fn open(reader: &Arc<Reader>, log: &LogWriter) -> anyhow::Result<Option<Self>> {
        let Some(archive) = open_archive(&reader.cluster.config)? else { return Ok(None) };
        let recent = Recent::scaled(drystone_config::scaled);
        let unarchived = Arc::new(Unarchived::new(reader.cluster.clone()));
        let log = Arc::new(Mutex::new(log.reader()));
        Ok(Some(Self {
            reader: reader.clone(),
            archive,
            recent,
            log,
            unarchived,
            flushes: Mutex::default(),
        }))
    }

    /// Keeps the entries in the log that are not archived yet.
    pub(crate) fn log_hold(&self) -> Arc<dyn LogHold> {
        self.unarchived.clone()
    }

    /// Takes entries that `machine` has just applied.
    pub(crate) fn push(&self, entries: &[Entry], machine: &Machine) {
        let reader = machine.reader();
        let mark = reader.digests_at(&[reader.revision()]).pop().unwrap_or_default();
        self.recent.push(entries, Applied::new(self.now(), self.leader_term(), mark));
    }

    /// Archives what is applied, before the leader hands over: the others may be stopping too.
    pub(crate) async fn flush(&self) {
        let (done, flushed) = oneshot::channel();
        let is_asked = self.flushes.lock().as_ref().is_some_and(|to| to.try_send(done).is_ok());
        if is_asked && tokio::time::timeout(FLUSH_MAX, flushed).await.is_err() {
            tracing::warn!("shutting down although the backup has not caught up");
        }
    }
}

/// Archives until `stop` is set, and then once more.
pub(crate) async fn archive(
    cluster: Arc<Cluster>,
    backup: Option<Arc<Backup>>,
    mut stop: watch::Receiver<bool>,
) {
    // All metrics are there from the start, also without an archive.
    publish(&cluster, &Report::default());
    cluster.metrics.registry.gauge(metric!("drystone_backup_log_bytes"), &[]).set(0.0);
    let (Some(backup), Some(flags)) = (backup, &cluster.config.backup) else { return };
    let mut config = drystone_archive::Config::new(cluster.id, flags.interval);
    (config.base_interval, config.retention) = (flags.base_interval, flags.retention);
    config.seed = rand::random();
    config.settings = Settings {
        lease_ttl_seconds_min: cluster.config.lease_ttl_seconds_min(),
        learners_max: cluster.config.learners_max as u64,
    };
    let (flush, flushes) = mpsc::channel(1);
    *backup.flushes.lock() = Some(flush);
    let end = async {
        let _ = stop.changed().await;
        backup.flushes.lock().take();
    };
    tokio::join!(
        drystone_archive::archive(backup.archive.clone(), backup.clone(), config, flushes),
        end
    );
}

fn publish(cluster: &Cluster, report: &Report) {
    let mut status = cluster.backup.lock();
    (status.report, status.reported_at) = (*report, cluster.now());
    drop(status);

    let registry = &cluster.metrics.registry;
    for (name, time) in [
        (metric!("drystone_backup_lag_seconds"), report.lag),
        (metric!("drystone_backup_base_seconds"), Duration::from_millis(report.base_ms)),
        (metric!("drystone_backup_base_overdue_seconds"), report.base_overdue),
        (metric!("drystone_backup_gap_seconds"), Duration::from_millis(report.gap_ms)),
    ] {
        registry.gauge(name, &[]).set(time.as_secs_f64());
    }
    registry.counter(metric!("drystone_backup_bytes_total"), &[]).absolute(report.bytes);
    registry.counter(metric!("drystone_backup_failures_total"), &[]).absolute(report.failures);
}

impl OnAppend for Backup {
    fn appending(&self, entries: &[Entry], term: Term) {
        self.recent.appending(entries, term, self.now());
    }
}

impl Source for Backup {
    fn now(&self) -> Now {
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or_default();
        Now::new(ms(UNIX_EPOCH.elapsed().unwrap_or_default()), ms(self.reader.cluster.now()))
    }

    fn applied(&self) -> LogIndex {
        LogIndex(self.reader.cluster.applied.index())
    }

    fn leader_term(&self) -> Option<Term> {
        let raft = &self.reader.cluster.raft;
        let term = Term(raft.term());
        raft.is_leader().then_some(term)
    }

    fn history(&self) -> HistoryId {
        self.reader.cluster.membership().history()
    }

    fn recent(&self) -> &Recent {
        &self.recent
    }

    async fn confirm(&self) -> bool {
        self.reader.confirm_read().await.is_ok()
    }

    async fn committed(&self, first: LogIndex, last: LogIndex) -> Vec<Entry> {
        let log = self.log.clone();
        let read = move || log.lock().committed(first, last);
        self.compute(read).await.unwrap_or_default()
    }

    async fn view(&self) -> Result<(BaseName, Export), Cause> {
        let cluster = self.reader.cluster.clone();
        let (view, version) = {
            let member = cluster.view();
            let version = drystone_datadir::version::storage(&member.membership);
            (member.backend(ThisMember)?.view()?, version)
        };
        let applied = applied_of(&*view)?;
        // The name must not have an older revision than the image. Revisions are published shortly
        // after they are written.
        while self.applied() < applied.index {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let revision = cluster.revision();
        let time_ms = self.now().wall_ms;
        let name = BaseName { index: applied.index, revision, time_ms, term: applied.term };
        let export = move |writer: ImageWriter| {
            let view = PacedView::new(&*view, &cluster);
            let export = drystone_snapshot::Export::plan_image(&view, version.as_deref())?;
            writer
                .write(export.database_bytes() + TRAILER_BYTES, |out| Ok(export.write(&view, out)?))
        };
        Ok((name, Box::new(export)))
    }

    async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        tokio::task::spawn_blocking(work).await.ok()
    }

    fn report(&self, report: &Report) {
        self.unarchived.release(report.released);
        publish(&self.reader.cluster, report);
    }

    fn round_ended(&self, error: Option<&drystone_archive::Error>) {
        self.reader.cluster.backup.lock().error =
            error.map(|it| with_sources(it)).unwrap_or_default();
    }
}
