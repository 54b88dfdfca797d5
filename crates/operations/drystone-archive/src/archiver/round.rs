//! One round of the archiver, and what it makes of the results of its jobs.
//!
//! A leader's round has four steps: a quorum confirms the leader; it finds its timeline; it writes what is
//! applied (`write.rs`); and it notes in the head that this state was current before the quorum answered.
//! A follower only writes what is left from its time as the leader. Then the jobs begin that are due.

use super::check::{Checked, Cursor};
use super::follower::{Expected, Follower};
use super::jobs::Job;
use super::position::{Position, released_by};
use super::schedule::Schedule;
use super::{Config, Report, Source};
use crate::{Archive, BaseName, Error, Now};
use drystone_machine::HistoryId;
use drystone_probe::{mark, mutant};
use drystone_types::{LogIndex, Term};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// For how long a member that stops waits for a quorum. The others may be stopping too.
const LAST_CONFIRM_MAX: Duration = Duration::from_millis(500);
/// For how long a follower keeps applied entries in memory, at least.
const FOLLOWER_KEEPS_MS: u64 = 60_000;

/// Why a round runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occasion {
    Regular,
    /// The member is about to give up its leadership and stop.
    Flush,
    Stop,
}

/// The result of a job.
pub(super) enum Done {
    /// An image of a timeline, of the state at a time of the steady clock, and its size.
    Image { timeline: u64, name: BaseName, taken: u64, written: Result<u64, Error> },
    /// The leader's check of a timeline.
    Check(u64, Result<Checked, Error>),
    /// A follower's check: what it looked for, and the last archived entry.
    Follow(Expected, Result<Option<LogIndex>, Error>),
    /// The number of objects that were removed.
    Retention(Result<usize, Error>),
}

/// What the member was in the last round.
#[derive(Debug)]
enum Role {
    Leader(Term),
    Follower(Follower),
}

/// The jobs that run.
#[derive(Debug, Default)]
pub(super) struct Running {
    /// Cancelled ones count until they have removed their parts.
    pub(super) images: usize,
    /// Dropping it cancels the image that is being written.
    pub(super) cancel_image: Option<oneshot::Sender<()>>,
    check: bool,
    retention: bool,
}

pub(super) struct Archiver<S> {
    pub(super) archive: Archive,
    pub(super) source: Arc<S>,
    pub(super) config: Config,
    /// Jobs that the caller has to run. The lock only makes this struct `Sync`.
    pub(super) started: Mutex<Vec<BoxFuture<'static, Done>>>,
    pub(super) running: Running,
    pub(super) schedule: Schedule,
    role: Role,
    /// The end of the timeline that this member writes. A former leader keeps it for its last entries.
    pub(super) position: Option<Position>,
    /// The history id in the newest object at `position`.
    pub(super) history: HistoryId,
    pub(super) cursor: Cursor,
    /// The steady clock when the archive was last known to be up to date; at first, the member's start.
    pub(super) restorable_ms: u64,
    /// Whether the last round has failed.
    pub(super) is_failing: bool,
    pub(super) report: Report,
}

impl<S: Source> Archiver<S> {
    pub(super) fn new(archive: Archive, source: Arc<S>, config: Config) -> Self {
        let now = source.now().steady_ms;
        Self {
            archive,
            source,
            config,
            started: Mutex::default(),
            running: Running::default(),
            schedule: Schedule::new(&config),
            role: Role::Follower(Follower::default()),
            position: None,
            history: HistoryId::NONE,
            cursor: Cursor::default(),
            restorable_ms: now,
            is_failing: false,
            report: Report::default(),
        }
    }

    pub(super) fn is_writing_image(&self) -> bool {
        self.running.images > 0
    }

    /// Whether nothing can be restored until the image is complete.
    pub(super) fn is_writing_first_image(&self) -> bool {
        self.is_writing_image() && self.position.is_some_and(|position| position.image.is_none())
    }

    pub(super) fn report(&self) -> Report {
        let now = self.source.now().steady_ms;
        let age_ms = now - self.restorable_ms;
        let period = match self.role {
            Role::Leader(_) => self.config.interval,
            Role::Follower(_) => Duration::from_millis(self.schedule.check_period_ms()),
        };
        let usual_lag = period.saturating_mul(2);
        let mut report = Report { lag: Duration::from_millis(age_ms), usual_lag, ..self.report };
        match (&self.role, self.position) {
            (Role::Leader(_), Some(position)) => {
                report.base_ms = position.image.map_or(0, |image| image.time_ms);
                report.base_overdue = self.schedule.image_overdue(now);
            }
            (Role::Leader(_), None) => {}
            (Role::Follower(follower), _) => {
                if follower.is_archived(age_ms, self.schedule.check_period_ms()) {
                    report.lag = Duration::ZERO;
                }
            }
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
            self.running.cancel_image = None;
        }
        self.report.restorable = None;
        self.update_role();
        let done = match self.role {
            Role::Leader(_) => self.lead(occasion).await,
            Role::Follower(_) => self.follow().await,
        };
        self.is_failing = done.is_err();
        self.source.round_ended(done.as_ref().err());
        if let Err(error) = done {
            let message = if self.position.is_none() && error.is_denied() {
                "the backup failed; retrying. If the archived objects will stay unreadable, set \
                 --backup-url to a new location"
            } else {
                "the backup failed; retrying"
            };
            self.fail(&error, message);
        }
        // Also after a failure: the archive's disk may be full.
        if occasion == Occasion::Regular {
            match self.role {
                Role::Leader(term) => self.start_leaders_jobs(term),
                Role::Follower(_) => self.start_followers_check(),
            }
        }
    }

    fn term(&self) -> Option<Term> {
        match self.role {
            Role::Leader(term) => Some(term),
            Role::Follower(_) => None,
        }
    }

    fn update_role(&mut self) {
        let term = self.source.leader_term();
        if term == self.term() {
            return;
        }
        if let Some(term) = term {
            self.role = Role::Leader(term);
            // Another leader may have written since.
            self.position = None;
        } else {
            self.role = Role::Follower(Follower::default());
            self.schedule.check_now();
        }
    }

    /// Whether a quorum confirms that this member still leads in the term of this round.
    pub(super) async fn confirm(&self, occasion: Occasion) -> bool {
        let limit = if occasion == Occasion::Regular { Duration::MAX } else { LAST_CONFIRM_MAX };
        tokio::time::timeout(limit, self.source.confirm()).await == Ok(true)
            && self.source.leader_term() == self.term()
    }

    async fn lead(&mut self, occasion: Occasion) -> Result<(), Error> {
        let began = self.source.now();
        let is_confirmed = self.confirm(occasion).await;

        let before = self.position.map(|position| position.index);
        if before.is_none() {
            self.history = self.source.history();
            let found = self.find().await?;
            // It may not have applied the archive's last entries yet, and could not compare them.
            if found.is_none() && !is_confirmed {
                return Ok(());
            }
            self.take_position(found, began);
        }

        self.advance(occasion).await?;
        if self.position.is_some_and(|position| position.has_ended) {
            return Ok(());
        }

        if is_confirmed {
            self.note_current(began);
        }
        let Some(position) = self.position else { return Ok(()) };
        let now = self.source.now().steady_ms;
        let is_head_due = match occasion {
            Occasion::Regular => {
                let is_idle = before == Some(position.index);
                is_confirmed && self.schedule.is_head_due(is_idle, now)
            }
            // The last head, of a member that is or was the confirmed leader.
            Occasion::Flush | Occasion::Stop => is_confirmed || before.is_some(),
        };
        if is_head_due {
            self.write_head(&position).await?;
            self.schedule.head_written(now);
        }
        Ok(())
    }

    pub(super) async fn write_head(&self, position: &Position) -> Result<(), Error> {
        self.permit_writing(Some(position.timeline)).await?;

        let mut head = position.head(self.source.history(), self.archive.key_id());
        head.period_ms = self.schedule.check_period_ms();
        self.archive.put_head(self.config.cluster, position.timeline, &head).await
    }

    /// Everything is archived that was committed at `confirmed`.
    fn note_current(&mut self, confirmed: Now) {
        let Some(position) = &mut self.position else { return };
        position.was_current(confirmed);
        if position.is_restorable() || mutant!("archive.lag_ignores_images") {
            self.restorable_ms = confirmed.steady_ms;
            self.report.restorable = Some((position.timeline, position.index));
        }
    }

    async fn follow(&mut self) -> Result<(), Error> {
        let now = self.source.now().steady_ms;
        let recent = self.source.recent();
        // The leader has archived older entries by now.
        recent.forget(now.saturating_sub(self.schedule.check_period_ms().max(FOLLOWER_KEEPS_MS)));
        // Only the member that led knows the times of its entries, and no other may be left.
        if let Some(last) = recent.last_exact() {
            mark!("archive.former_leader_wrote");
            if self.position.is_none() {
                self.history = self.source.history();
                self.position = self.find().await?;
            }
            match self.write_up_to(last).await {
                // The new leader has a key, and its timeline begins after these entries.
                Ok(_) | Err(Error::KeyRequired { .. }) => self.source.recent().archived(last),
                Err(error) => return Err(error),
            }
        }
        self.position = None;
        Ok(())
    }

    pub(super) fn job(&self, timeline: u64) -> Job<S> {
        let archive = self.archive.clone();
        Job { archive, source: self.source.clone(), cluster: self.config.cluster, timeline }
    }

    pub(super) fn start(&mut self, job: impl Future<Output = Done> + Send + 'static) {
        self.started.get_mut().push(Box::pin(job));
    }

    fn start_leaders_jobs(&mut self, term: Term) {
        let Some(mut position) = self.position.filter(|it| !it.has_ended) else { return };
        let now = self.source.now();
        let timeline = position.timeline;
        if !self.running.check
            && position.is_restorable()
            && self.schedule.take_check(now.steady_ms)
        {
            let job = self.job(timeline);
            let cursor = self.cursor;
            let checks = self.schedule.checks_per_image();
            self.running.check = true;
            self.start(async move {
                Done::Check(timeline, job.check(term, position, cursor, checks).await)
            });
        }
        if !self.running.retention
            && let Some(retention) = self.schedule.take_retention(now)
        {
            let job = self.job(timeline);
            position.period_ms = position.period_ms.max(self.schedule.check_period_ms());
            self.running.retention = true;
            self.start(async move { Done::Retention(job.expire(term, position, retention).await) });
        }
    }

    fn start_followers_check(&mut self) {
        let Role::Follower(follower) = &mut self.role else { return };
        if self.running.check || !self.schedule.take_check(self.source.now().steady_ms) {
            return;
        }
        let expected = follower.begin_check(self.source.applied());
        let job = self.job(0);
        self.running.check = true;
        self.start(async move { Done::Follow(expected, job.archived_index(expected.index).await) });
    }

    /// Takes the result of a job. Returns whether a round should follow at once.
    pub(super) fn finish(&mut self, done: Done) -> bool {
        match done {
            Done::Image { timeline, name, taken, written } => {
                self.running.images -= 1;
                self.finish_image(timeline, name, taken, written);
                return true;
            }
            Done::Check(timeline, checked) => {
                self.running.check = false;
                self.finish_check(timeline, checked);
            }
            Done::Follow(expected, found) => {
                self.running.check = false;
                self.finish_followers_check(expected, found);
            }
            Done::Retention(removed) => {
                self.running.retention = false;
                match removed {
                    Ok(0) => {}
                    Ok(objects) => tracing::info!(objects, "removed old backups"),
                    Err(error) => self.fail(&error, "failed to remove old backups"),
                }
            }
        }
        false
    }

    fn finish_image(
        &mut self,
        timeline: u64,
        name: BaseName,
        taken: u64,
        written: Result<u64, Error>,
    ) {
        let now = self.source.now().steady_ms;
        match written {
            Ok(bytes) => {
                tracing::info!(bytes, "archived a base image");
                self.report.bytes += bytes;
                if let Some(position) = self.position.as_mut().filter(|it| it.timeline == timeline)
                {
                    position.image = Some(name);
                    self.schedule.image_written(taken, now);
                }
            }
            Err(Error::Cancelled) => {}
            Err(error) => {
                self.schedule.image_failed(now);
                self.fail(&error, "failed to archive a base image; retrying");
            }
        }
    }

    fn finish_check(&mut self, timeline: u64, checked: Result<Checked, Error>) {
        let now = self.source.now().steady_ms;
        let Some(position) = self.position.as_mut().filter(|own| own.timeline == timeline) else {
            return;
        };
        match checked {
            Ok(checked) => {
                self.cursor = checked.cursor;
                if checked.is_image_requested {
                    self.schedule.image_requested(now);
                }
                self.schedule.check_passed(now);
            }
            Err(error) if error.is_damage() => {
                mark!("archive.damage_found");
                position.is_broken = true;
                self.report.gap_ms = self.source.now().wall_ms;
                self.report.restorable = None;
                self.schedule.image_failed(now);
                self.fail(&error, "the backup cannot be restored; starting a new timeline");
            }
            Err(error) => self.fail(&error, "failed to verify the backup"),
        }
    }

    fn finish_followers_check(&mut self, expected: Expected, end: Result<Option<LogIndex>, Error>) {
        let Role::Follower(follower) = &mut self.role else { return };
        if let Ok(Some(end)) = end {
            self.report.released = released_by(end);
        }
        if mutant!("archive.follower_keeps_no_log") {
            self.report.released = self.source.applied();
        }

        let found = end.map(|end| end >= Some(expected.index));
        follower.has_found = matches!(found, Ok(true));
        match found {
            Ok(true) => self.restorable_ms = self.source.now().steady_ms,
            Ok(false) if expected.is_overdue => {
                mark!("archive.follower_found_it_behind");
                tracing::warn!(
                    entry = %expected.index,
                    "the backup is missing entries that this member applied some time ago. The \
                     leader writes the backup, so check the leader's log for errors. All members \
                     need the same --backup-url, and a file:// directory must be on shared \
                     storage"
                );
            }
            Ok(false) => {}
            Err(error) => self.fail(&error, "failed to verify the backup"),
        }
    }
}
