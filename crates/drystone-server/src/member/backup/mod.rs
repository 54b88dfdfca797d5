//! Continuous backup: the leader archives applied entries and base images (`--backup-url`).
//!
//! No writer waits for it. What is not archived yet is kept in memory up to a limit; older entries
//! are read back from the log. If they are gone there too, a new timeline begins with a new image.

mod base;
mod recent;

use crate::config::Config;
use crate::member::shared::Shared;
use base::Image;
use drystone_archive::{Archive, Key, LogName, LoggedEntry, Settings, encode};
use drystone_config::Backup;
use drystone_member::LogReader;
use drystone_types::{LogIndex, Term};
use parking_lot::Mutex;
use recent::{Next, Recent, now_ms};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// Bytes of entries in one object.
const OBJECT_BYTES: usize = 8 << 20;
/// Pause before a failed base image is tried again.
const BASE_RETRY_MS: u64 = 30_000;

/// What the archive, the apply thread and the log share.
#[derive(Debug)]
pub(crate) struct BackupState {
    archive: Archive,
    pub(crate) recent: Recent,
    log: Arc<Mutex<Option<LogReader>>>,
}

impl BackupState {
    /// `None` if backup is off.
    pub(crate) fn open(config: &Config) -> anyhow::Result<Option<Self>> {
        let Some(backup) = &config.backup else { return Ok(None) };
        let key = backup.key_file.as_deref().map(Key::read).transpose()?;
        let archive = Archive::create(&backup.url, key, Archive::environment())?;
        Ok(Some(Self { archive, recent: Recent::default(), log: Arc::default() }))
    }

    /// Sets the log from which older entries are read.
    pub(crate) fn read_from(&self, log: LogReader) {
        *self.log.lock() = Some(log);
    }

    /// Committed entries from the log; empty if `first` is gone.
    async fn read_back(&self, first: LogIndex, last: LogIndex) -> Vec<drystone_types::Entry> {
        let log = self.log.clone();
        let read = move || log.lock().as_mut().map(|log| log.committed(first, last));
        tokio::task::spawn_blocking(read).await.ok().flatten().unwrap_or_default()
    }
}

/// Where a leader continues.
struct Position {
    timeline: u64,
    next: LogIndex,
    revision: i64,
    /// When the newest image was made; 0 if there is none.
    base_ms: u64,
}

struct Archiver {
    shared: Arc<Shared>,
    config: Backup,
    position: Option<Position>,
    /// The upload of an image: its time, and how it ends.
    base: Option<(u64, JoinHandle<anyhow::Result<u64>>)>,
    base_retry_ms: u64,
}

/// Archives while this member leads, until `stop` is set, and then once more.
pub(crate) async fn archive(shared: Arc<Shared>, mut stop: watch::Receiver<bool>) {
    let registry = &shared.metrics.registry;
    let lag = registry.gauge("drystone_backup_lag_seconds", &[]);
    let failures = registry.counter("drystone_backup_failures_total", &[]);
    // All metrics are there from the start, also without an archive.
    lag.set(0.0);
    failures.increment(0);
    registry.gauge("drystone_backup_base_seconds", &[]).set(0.0);
    registry.counter("drystone_backup_bytes_total", &[]).increment(0);
    let (Some(backup), Some(config)) = (&shared.backup, shared.config.backup.clone()) else {
        return;
    };
    let interval = config.interval;
    let mut archiver =
        Archiver { shared: shared.clone(), config, position: None, base: None, base_retry_ms: 0 };
    let mut complete_ms = now_ms();
    let mut is_retrying = false;
    loop {
        let is_full = async {
            if is_retrying {
                std::future::pending::<()>().await;
            }
            backup.recent.is_full.notified().await;
        };
        let is_stopping = tokio::select! {
            () = tokio::time::sleep(interval) => false,
            () = is_full => false,
            _ = stop.changed() => true,
        };
        if shared.status.is_leader.load(Ordering::Acquire) {
            let began_ms = now_ms();
            let mut step = Box::pin(archiver.step(backup));
            let done = loop {
                tokio::select! {
                    done = &mut step => break done,
                    () = tokio::time::sleep(Duration::from_secs(1)) => {
                        lag.set(seconds(now_ms().saturating_sub(complete_ms)));
                    }
                }
            };
            drop(step);
            is_retrying = done.is_err();
            match done {
                Ok(()) => complete_ms = began_ms,
                Err(error) => {
                    failures.increment(1);
                    tracing::warn!(
                        error = format!("{error:#}"),
                        "the backup failed; it is retried"
                    );
                }
            }
            lag.set(seconds(now_ms().saturating_sub(complete_ms)));
        } else {
            (archiver.position, complete_ms) = (None, now_ms());
            backup.recent.follow();
            lag.set(0.0);
        }
        if is_stopping {
            return;
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "metrics are floating-point numbers")]
fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}

impl Drop for Archiver {
    fn drop(&mut self) {
        if let Some((_, base)) = &self.base {
            base.abort();
        }
    }
}

impl Archiver {
    /// Archives everything that is applied.
    async fn step(&mut self, backup: &BackupState) -> anyhow::Result<()> {
        let mut position = match self.position.take() {
            Some(position) => position,
            None => self.find(backup).await?,
        };
        let archived = self.continue_from(backup, &mut position).await;
        self.position = Some(position);
        archived?;
        self.care_for_base().await
    }

    async fn continue_from(
        &mut self,
        backup: &BackupState,
        position: &mut Position,
    ) -> anyhow::Result<()> {
        let applied = LogIndex(self.shared.status.applied.load(Ordering::Acquire));
        while position.next <= applied {
            let Some(next) = next(backup, position, applied).await else {
                tracing::warn!(
                    first = %position.next,
                    "entries are gone that were not archived: their moments cannot be restored"
                );
                *position = self.begin(position.timeline).await?;
                continue;
            };
            self.write(backup, position, next).await?;
        }
        Ok(())
    }

    async fn write(
        &self,
        backup: &BackupState,
        position: &mut Position,
        next: Next,
    ) -> anyhow::Result<()> {
        let (Some(first), Some(last)) = (next.entries.first(), next.entries.last()) else {
            return Ok(());
        };
        let name = LogName {
            first: first.entry.index,
            last: last.entry.index,
            time_ms: first.time_ms,
            revision: next.revision,
            term: last.entry.term,
        };
        let settings = Settings {
            lease_ttl_seconds_min: self.shared.config.lease_ttl_seconds_min(),
            learners_max: self.shared.config.learners_max as u64,
        };
        let entries = next.entries;
        let batch = tokio::task::spawn_blocking(move || encode(settings, &entries)).await??;
        let bytes =
            backup.archive.put_log(self.shared.cluster, position.timeline, name, batch).await?;
        self.count(bytes);
        (position.next, position.revision) = (name.last.next(), name.revision);
        backup.recent.archived(position.next);
        Ok(())
    }

    fn count(&self, bytes: u64) {
        let registry = &self.shared.metrics.registry;
        registry.counter("drystone_backup_bytes_total", &[]).increment(bytes);
    }

    /// Finds where the archive ends, and whether this member's log continues it.
    async fn find(&mut self, backup: &BackupState) -> anyhow::Result<Position> {
        let newest = backup.archive.newest(self.shared.cluster).await?;
        let Some(newest) = newest else { return self.begin(0).await };
        let Some((end, term)) = newest.end() else { return self.begin(newest.id).await };
        let status = &self.shared.status;
        let applied = status.applied.load(Ordering::Acquire);
        let is_current =
            status.applied_term.load(Ordering::Acquire) == status.term.load(Ordering::Acquire);
        if end.0 > applied && !is_current {
            anyhow::bail!("this member has not applied everything yet");
        }
        if end.0 > applied || self.term(backup, end).await != Some(term) {
            tracing::info!(%end, "the log does not continue the archive: a new timeline begins");
            return self.begin(newest.id).await;
        }
        let base_ms = newest.bases.last().map_or(0, |base| base.name.time_ms);
        let (timeline, revision) = (newest.id, newest.revision());
        Ok(Position { timeline, next: end.next(), revision, base_ms })
    }

    /// The term of an applied entry.
    async fn term(&self, backup: &BackupState, index: LogIndex) -> Option<Term> {
        let status = &self.shared.status;
        if let Some(next) = backup.recent.from(index, 1) {
            return next.entries.first().map(|first| first.entry.term);
        }
        if let Some(entry) = backup.read_back(index, index).await.first() {
            return Some(entry.term);
        }
        let applied = status.applied.load(Ordering::Acquire);
        (applied == index.0).then(|| Term(status.applied_term.load(Ordering::Acquire)))
    }

    /// Begins a timeline after `last` with an image of now.
    async fn begin(&mut self, last: u64) -> anyhow::Result<Position> {
        let image = Image::take(&self.shared).await?;
        let name = image.name;
        let timeline = name.time_ms.max(last + 1);
        self.upload(image, timeline);
        Ok(Position { timeline, next: name.index.next(), revision: name.revision, base_ms: 0 })
    }

    fn upload(&mut self, image: Image, timeline: u64) {
        let time_ms = image.name.time_ms;
        let upload = tokio::spawn(image.upload(self.shared.clone(), timeline));
        if let Some((_, replaced)) = self.base.replace((time_ms, upload)) {
            replaced.abort();
        }
    }

    /// Looks after the image that is being written, and makes a new one when it is time.
    async fn care_for_base(&mut self) -> anyhow::Result<()> {
        let Some(position) = &mut self.position else { return Ok(()) };
        if let Some((time_ms, upload)) = self.base.take_if(|(_, upload)| upload.is_finished()) {
            self.base_retry_ms = now_ms() + BASE_RETRY_MS;
            let bytes = upload.await??;
            position.base_ms = time_ms;
            tracing::info!(bytes, "archived a base image");
            self.count(bytes);
        }
        let Some(position) = &self.position else { return Ok(()) };
        let registry = &self.shared.metrics.registry;
        registry.gauge("drystone_backup_base_seconds", &[]).set(seconds(position.base_ms));
        let interval = u64::try_from(self.config.base_interval.as_millis()).unwrap_or(u64::MAX);
        let is_due = position.base_ms == 0 || now_ms() >= position.base_ms.saturating_add(interval);
        if is_due && self.base.is_none() && (position.base_ms > 0 || now_ms() >= self.base_retry_ms)
        {
            let timeline = position.timeline;
            let image = Image::take(&self.shared).await?;
            self.upload(image, timeline);
        }
        Ok(())
    }
}

/// The next entries, from memory or from the log; `None` if they are gone.
async fn next(backup: &BackupState, position: &Position, applied: LogIndex) -> Option<Next> {
    if let Some(next) = backup.recent.from(position.next, OBJECT_BYTES) {
        return Some(next);
    }
    let kept = backup.recent.first();
    let last = kept.map_or(applied, |(first, _)| LogIndex(first.0.saturating_sub(1)).min(applied));
    // When they were applied is not known, only that it was before these.
    let time_ms = kept.map_or_else(now_ms, |(_, time_ms)| time_ms);
    let entries = backup.read_back(position.next, last).await;
    let entries: Vec<_> = entries.into_iter().map(|entry| LoggedEntry { entry, time_ms }).collect();
    (!entries.is_empty()).then_some(Next { entries, revision: position.revision })
}
