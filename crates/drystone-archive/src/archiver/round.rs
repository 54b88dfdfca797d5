//! One round of the archiver, and what it makes of the results of its jobs.

use super::jobs::{Cursor, Done, Job, has_entry};
use super::position::Position;
use super::recent::BatchEntries;
use super::schedule::Schedule;
use super::{Config, Export, Report, Source};
use crate::batch::State;
use crate::chain::Link;
use crate::{Archive, BaseName, Error, Invalid, LoggedEntry};
use drystone_machine::HistoryId;
use drystone_probe::{mark, mutant};
use drystone_types::{LogIndex, Term};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// For how long a member that stops waits for a quorum. The others may be stopping too.
const LAST_CONFIRM_MAX: Duration = Duration::from_millis(500);
/// A follower expects in the archive what it had applied so many checks ago.
const FOLLOWER_CHECKS: usize = 3;

/// Why a round runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occasion {
    Regular,
    /// The member is about to give up its leadership and stop.
    Flush,
    Stop,
}

pub(super) struct Archiver<S> {
    pub(super) archive: Archive,
    pub(super) source: Arc<S>,
    pub(super) config: Config,
    /// Jobs that the caller has to run. The lock only makes this struct `Sync`.
    pub(super) started: Mutex<Vec<BoxFuture<'static, Done>>>,
    schedule: Schedule,
    /// The term in which this member led in the last round.
    term: Option<Term>,
    position: Option<Position>,
    /// The history id in the newest object at `position`.
    history: HistoryId,
    /// Dropping it cancels the image that is being written.
    image: Option<oneshot::Sender<()>>,
    /// The jobs that run.
    images: usize,
    is_checking: bool,
    is_retaining: bool,
    cursor: Cursor,
    /// What a follower had applied at its last checks, and whether the archive lacks that.
    applied: VecDeque<LogIndex>,
    is_behind: bool,
    /// The steady clock at the newest state that is known to be restorable.
    pub(super) restorable_ms: u64,
    is_failing: bool,
    report: Report,
}

impl<S: Source> Archiver<S> {
    pub(super) fn new(archive: Archive, source: Arc<S>, config: Config) -> Self {
        let now = source.now().steady_ms;
        Self {
            archive,
            source,
            config,
            started: Mutex::default(),
            schedule: Schedule::new(&config),
            term: None,
            position: None,
            history: HistoryId::NONE,
            image: None,
            images: 0,
            is_checking: false,
            is_retaining: false,
            cursor: Cursor::default(),
            applied: VecDeque::new(),
            is_behind: false,
            restorable_ms: now,
            is_failing: false,
            report: Report::default(),
        }
    }

    pub(super) fn is_failing(&self) -> bool {
        self.is_failing
    }

    pub(super) fn is_writing_image(&self) -> bool {
        self.images > 0
    }

    /// Whether nothing can be restored until the image is complete.
    pub(super) fn is_writing_first_image(&self) -> bool {
        self.images > 0 && self.position.is_some_and(|position| position.image.is_none())
    }

    pub(super) fn report(&self) -> Report {
        let now = self.source.now().steady_ms;
        let mut report = self.report;
        if self.term.is_some() {
            report.base_ms = self.position.and_then(|it| it.image).map_or(0, |it| it.time_ms);
        }
        if self.term.is_some() && self.position.is_some() {
            report.base_overdue = self.schedule.image_overdue(now);
        }
        if self.is_behind || self.term.is_some() {
            report.lag = Duration::from_millis(now - self.restorable_ms);
        }
        report
    }

    fn fail(&mut self, error: &Error, consequence: &str) {
        if !matches!(error, Error::Cancelled) {
            self.report.failures += 1;
            tracing::warn!(%error, "{consequence}");
        }
    }

    pub(super) async fn round(&mut self, occasion: Occasion) {
        if occasion == Occasion::Stop {
            self.image = None;
        }
        let term = self.source.leader_term();
        if term.is_some() && term != self.term {
            // Another leader may have written since.
            self.position = None;
        }
        (self.term, self.report.restorable) = (term, None);
        let done = if term.is_some() { self.lead(occasion).await } else { self.follow().await };
        self.is_failing = done.is_err();
        if let Err(error) = done {
            self.fail(&error, "the backup failed; it is retried");
        }
        // Also after a failure: the archive's disk may be full.
        if occasion == Occasion::Regular {
            self.start_jobs();
        }
    }

    async fn confirm(&self, occasion: Occasion) -> bool {
        let limit = if occasion == Occasion::Regular { Duration::MAX } else { LAST_CONFIRM_MAX };
        tokio::time::timeout(limit, self.source.confirm()).await == Ok(true)
            && self.source.leader_term() == self.term
    }

    async fn lead(&mut self, occasion: Occasion) -> Result<(), Error> {
        self.applied.clear();
        let began = self.source.now();
        let is_confirmed = self.confirm(occasion).await;
        let before = self.position.map(|position| position.index);
        if self.position.is_none() {
            self.history = self.source.history();
            self.position = self.find().await?;
            self.schedule.timeline_found(self.position.and_then(|it| it.image), began);
        }
        self.advance(occasion).await?;
        let Some(position) = self.position.as_mut().filter(|_| is_confirmed || before.is_some())
        else {
            return Ok(());
        };
        let now = self.source.now().steady_ms;
        if is_confirmed {
            position.was_current(began);
        }
        if is_confirmed && (position.is_restorable() || mutant!("archive.lag_ignores_images")) {
            (self.restorable_ms, self.is_behind) = (began.steady_ms, false);
            self.report.restorable = Some((position.timeline, position.index));
        }
        let is_idle = before == Some(position.index);
        if occasion != Occasion::Regular || is_confirmed && self.schedule.is_head_due(is_idle, now)
        {
            let head = position.head(self.source.history(), self.archive.key_id());
            self.archive.put_head(self.config.cluster, position.timeline, &head).await?;
            self.schedule.head_written(now);
        }
        Ok(())
    }

    /// Archives what is applied, and begins an image or a timeline if one is needed.
    async fn advance(&mut self, occasion: Occasion) -> Result<(), Error> {
        let mut view = None;
        if let Some(position) = self.position {
            let (is_needed, now) = (!position.is_restorable(), self.source.now().steady_ms);
            let may_begin =
                occasion == Occasion::Regular || occasion == Occasion::Flush && is_needed;
            if may_begin && self.images == 0 && self.schedule.is_image_due(is_needed, now) {
                view = Some(self.source.view().await.map_err(Error::Member)?);
            }
            // An image needs the chain at its entry, so a batch ends there.
            let last = view.as_ref().map_or_else(|| self.source.applied(), |(name, _)| name.index);
            if !self.write_up_to(last).await? {
                mark!("archive.entries_gone");
                tracing::warn!(
                    "entries were removed from the log before they were archived: the backup has a gap"
                );
                self.position = None;
            } else if !position.is_broken || view.is_none() {
                view.into_iter().for_each(|view| self.start_image(view));
                return Ok(());
            }
        }
        // The newest timeline must not be begun by a member that has been deposed.
        let last = self.archive.timeline_ids(self.config.cluster).await?.pop().unwrap_or_default();
        if occasion == Occasion::Stop || !self.confirm(occasion).await {
            return Ok(());
        }
        let view = self.source.view().await.map_err(Error::Member)?;
        if self.position.is_some() {
            self.write_up_to(view.0.index).await?;
        }
        let (last, now) = (last.max(self.position.map_or(0, |it| it.timeline)), self.source.now());
        let position = Position::begin(last, self.config.seed, view.0, now);
        let timeline = format!("{:016x}", position.timeline);
        tracing::info!(
            timeline,
            revision = position.revision,
            "began a new timeline of the backup"
        );
        self.source.recent().archived(position.index);
        (self.position, self.history) = (Some(position), self.source.history());
        self.schedule.timeline_found(None, now);
        self.start_image(view);
        Ok(())
    }

    /// Archives the entries up to `last`; false if they are gone, or of another history.
    async fn write_up_to(&mut self, last: LogIndex) -> Result<bool, Error> {
        while let Some(position) = self.position.filter(|position| position.index < last) {
            let Some(next) = self.next(position.index.next(), last).await else { return Ok(false) };
            let (history, settings) = (self.source.history(), self.config.settings);
            // The cluster was opened to etcd and closed again since the last batch. A restore would
            // refuse the next one.
            if ![HistoryId::NONE, history].contains(&self.history) && history != HistoryId::NONE {
                return Ok(false);
            }
            let batch = self.source.compute(move || position.batch(history, settings, &next)).await;
            let invalid = |Invalid(reason)| Error::damaged("the next batch", reason);
            let (name, batch, after) = batch.ok_or(Error::Cancelled)?.map_err(invalid)?;
            let cluster = self.config.cluster;
            self.report.bytes += self.archive.put_log(cluster, after.timeline, name, batch).await?;
            (self.position, self.history) = (Some(after), history);
            self.schedule.batch_written(self.source.now().steady_ms);
            self.source.recent().archived(after.index);
        }
        Ok(true)
    }

    /// The first of these entries, from memory or from the log; `None` if they are gone.
    async fn next(&self, first: LogIndex, last: LogIndex) -> Option<BatchEntries> {
        let recent = self.source.recent();
        if let Some(next) = recent.next(first, last) {
            return Some(next);
        }
        mark!("archive.entries_read_back");
        // When they were applied is not known, only that it was before those in memory.
        let (last, at) = match recent.first().filter(|(kept, _)| *kept > first) {
            Some((kept, at)) => (last.min(LogIndex(kept.0 - 1)), at),
            None => (last, self.source.now()),
        };
        let entries = self.source.committed(first, last).await.into_iter();
        let entries: Vec<_> =
            entries.map(|entry| LoggedEntry { entry, time_ms: at.wall_ms }).collect();
        let next =
            BatchEntries { entries, times: (at, at), is_exact: false, state: State::default() };
        (!next.entries.is_empty()).then_some(next)
    }

    async fn follow(&mut self) -> Result<(), Error> {
        let (now, recent) = (self.source.now().steady_ms, self.source.recent());
        if !self.is_behind {
            self.restorable_ms = now;
        }
        // The leader has archived older entries by now.
        recent.forget(now.saturating_sub(self.schedule.check_period_ms().max(60_000)));
        // Only the member that led knows when its entries were applied, and no other may be left.
        let Some(last) = recent.last_exact() else {
            self.position = None;
            return Ok(());
        };
        mark!("archive.former_leader_wrote");
        if self.position.is_none() {
            self.history = self.source.history();
            self.position = self.find().await?;
        }
        self.write_up_to(last).await?;
        self.source.recent().archived(last);
        self.position = None;
        Ok(())
    }

    fn job(&self, timeline: u64) -> Job<S> {
        let (archive, source) = (self.archive.clone(), self.source.clone());
        Job { archive, source, cluster: self.config.cluster, timeline }
    }

    /// Replaces the image that is being written, if any.
    fn start_image(&mut self, view: (BaseName, Export)) {
        let Some(Position { timeline, chain, .. }) = self.position else { return };
        let (job, link) = (self.job(timeline), Link { history: self.source.history(), chain });
        let (cancel, cancelled) = oneshot::channel();
        let (name, taken) = (view.0, self.source.now().steady_ms);
        (self.image, self.images) = (Some(cancel), self.images + 1);
        self.started.get_mut().push(Box::pin(async move {
            Done::Image { timeline, name, taken, written: job.image(view, link, cancelled).await }
        }));
    }

    fn start_jobs(&mut self) {
        let now = self.source.now();
        let Some((position, term)) = self.position.zip(self.term) else {
            if self.term.is_none() && !self.is_checking && self.schedule.take_check(now.steady_ms) {
                self.start_following();
            }
            return;
        };
        let timeline = position.timeline;
        if !self.is_checking && position.is_restorable() && self.schedule.take_check(now.steady_ms)
        {
            let (job, cursor) = (self.job(timeline), self.cursor);
            self.is_checking = true;
            self.started.get_mut().push(Box::pin(async move {
                Done::Check(timeline, job.check(term, position, cursor).await)
            }));
        }
        if !self.is_retaining
            && let Some(retention) = self.schedule.take_retention(now)
        {
            let job = self.job(timeline);
            let period = Duration::from_millis(self.schedule.check_period_ms());
            self.is_retaining = true;
            self.started.get_mut().push(Box::pin(async move {
                Done::Retention(job.retain(retention, period).await)
            }));
        }
    }

    /// Looks for what this member applied some time ago. That finds a leader that does not archive, or
    /// does so elsewhere.
    fn start_following(&mut self) {
        let history = self.source.history();
        // Without an id the leader may run a release that writes no heads.
        if history == HistoryId::NONE {
            return;
        }
        self.applied.push_back(self.source.applied());
        if self.applied.len() <= FOLLOWER_CHECKS {
            return;
        }
        let (expected, job) = (self.applied.pop_front().unwrap_or_default(), self.job(0));
        self.is_checking = true;
        self.started.get_mut().push(Box::pin(async move {
            Done::Follow(expected, has_entry(&job.archive, job.cluster, history, expected).await)
        }));
    }

    /// Takes the result of a job. Returns whether a round should follow at once.
    pub(super) fn finish(&mut self, done: Done) -> bool {
        let now = self.source.now().steady_ms;
        match done {
            Done::Image { timeline, name, taken, written } => {
                self.images -= 1;
                self.finish_image(timeline, (name, taken), written);
                return true;
            }
            Done::Check(timeline, checked) => {
                self.is_checking = false;
                let position = self.position.as_mut().filter(|own| own.timeline == timeline);
                match (checked, position) {
                    (_, None) => {}
                    (Ok(checked), _) => {
                        self.cursor = checked.cursor;
                        if checked.is_image_requested {
                            self.schedule.image_requested(now);
                        }
                        self.schedule.check_passed(now);
                    }
                    (Err(error), Some(position)) if error.is_damage() => {
                        mark!("archive.damage_found");
                        (position.is_broken, self.report.restorable) = (true, None);
                        self.schedule.image_failed(now);
                        self.fail(
                            &error,
                            "the backup cannot be restored; a new timeline will begin",
                        );
                    }
                    (Err(error), _) => self.fail(&error, "the backup cannot be verified"),
                }
            }
            Done::Follow(expected, found) => {
                self.is_checking = false;
                self.finish_following(expected, found);
            }
            Done::Retention(removed) => {
                self.is_retaining = false;
                match removed {
                    Ok(0) => {}
                    Ok(objects) => tracing::info!(objects, "removed old backups"),
                    Err(error) => self.fail(&error, "old backups cannot be removed"),
                }
            }
        }
        false
    }

    fn finish_image(&mut self, timeline: u64, image: (BaseName, u64), written: Result<u64, Error>) {
        match written {
            Ok(bytes) => {
                tracing::info!(bytes, "archived a base image");
                self.report.bytes += bytes;
                if let Some(position) = self.position.as_mut().filter(|it| it.timeline == timeline)
                {
                    position.image = Some(image.0);
                    self.schedule.image_written(image.1, self.source.now().steady_ms);
                }
            }
            Err(Error::Cancelled) => {}
            Err(error) => {
                self.schedule.image_failed(self.source.now().steady_ms);
                self.fail(&error, "a base image could not be archived; it is retried");
            }
        }
    }

    fn finish_following(&mut self, expected: LogIndex, found: Result<bool, Error>) {
        if self.term.is_some() {
            return;
        }
        self.is_behind = !matches!(found, Ok(true));
        match found {
            Err(error) => self.fail(&error, "the backup cannot be verified"),
            Ok(_) if self.is_behind => {
                mark!("archive.follower_found_it_behind");
                tracing::warn!(
                    entry = %expected,
                    "the backup lacks what this member applied some time ago. Look at the leader's \
                     log; all members need the same --backup-url, and a directory must be shared"
                );
            }
            Ok(_) => {}
        }
    }
}
