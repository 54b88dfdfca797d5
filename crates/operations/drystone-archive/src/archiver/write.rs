//! How batches, images and timelines are begun and written.

use super::check::Cursor;
use super::position::{Position, released_by};
use super::recent::BatchEntries;
use super::round::{Archiver, Done, Occasion};
use super::{Export, Source};
use crate::batch::State;
use crate::chain::Link;
use crate::head::Anchor;
use crate::{BaseName, Error, Invalid, LoggedEntry, Now};
use drystone_machine::HistoryId;
use drystone_probe::mark;
use drystone_types::LogIndex;
use tokio::sync::oneshot;

/// How the writing of entries has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Written {
    All,
    /// The next entry has left the log, or is of another history: the timeline cannot go on.
    Gap,
}

impl<S: Source> Archiver<S> {
    /// Archives what is applied, and begins an image or a timeline if one is needed.
    pub(super) async fn advance(&mut self, occasion: Occasion) -> Result<(), Error> {
        let Some(position) = self.position else { return self.begin_timeline(occasion).await };
        let mut view = None;
        if self.is_image_due(&position, occasion) {
            view = Some(self.source.view().await.map_err(Error::Member)?);
        }
        // An image needs the chain at its entry, so a batch ends there.
        let last = view.as_ref().map_or_else(|| self.source.applied(), |(name, _)| name.index);
        if self.write_up_to(last).await? == Written::Gap {
            mark!("archive.entries_gone");
            if !position.has_ended {
                self.note_gap();
            }
            self.position = self.position.map(|it| Position { has_ended: true, ..it });
            // A new timeline would cancel the image. Under lasting overload, none would ever finish.
            if self.is_writing_first_image() {
                return Ok(());
            }
            return self.begin_timeline(occasion).await;
        }
        match view {
            Some(_) if position.is_broken => return self.begin_timeline(occasion).await,
            Some((name, export)) => self.start_image(name, export),
            None => {}
        }
        Ok(())
    }

    /// See [`Archive::permit_writing`](crate::Archive::permit_writing).
    pub(super) async fn permit_writing(&self, timeline: Option<u64>) -> Result<(), Error> {
        self.archive.permit_writing(self.config.cluster, self.source.history(), timeline).await
    }

    fn note_gap(&mut self) {
        self.report.gap_ms = self.source.now().wall_ms;
        self.report.failures += 1;
        tracing::warn!(
            "the backup has a gap: this member cannot continue from the last archived \
             entry, usually because entries were removed from the WAL before they were \
             archived. Run `drystone utl backup verify` to list the revisions that \
             cannot be restored"
        );
    }

    fn is_image_due(&self, position: &Position, occasion: Occasion) -> bool {
        let is_needed = !position.is_restorable();
        let may_begin = match occasion {
            Occasion::Regular => true,
            Occasion::Flush => is_needed,
            Occasion::Stop => false,
        };
        let now = self.source.now().steady_ms;
        may_begin && !self.is_writing_image() && self.schedule.is_image_due(is_needed, now)
    }

    async fn begin_timeline(&mut self, occasion: Occasion) -> Result<(), Error> {
        self.permit_writing(self.position.map(|position| position.timeline)).await?;

        let newest = self.archive.timeline_ids(self.config.cluster).await?.pop();
        let mut archived_end = None;
        if self.position.is_none() {
            // A share may have been mounted since the caller looked. The next round then continues its timeline.
            if newest.is_some() && self.find().await?.is_some() {
                return Ok(());
            }
            archived_end = self.own_timeline().await?.map(|listing| listing.last());
        }

        // Only the time before the quorum's answer is one at which the state is known to be current.
        let began = self.source.now();
        // The newest timeline must not be begun by a member that has been deposed.
        if occasion == Occasion::Stop || !self.confirm(occasion).await {
            return Ok(());
        }

        // Bring the old timeline up to the new image, if it can be continued, to avoid a gap.
        let view = self.source.view().await.map_err(Error::Member)?;
        self.write_up_to(view.0.index).await?;
        if archived_end.is_some_and(|end| end.is_apart_from(view.0)) {
            self.note_gap();
        }

        let last = newest.max(self.position.map(|position| position.timeline)).unwrap_or_default();
        let mut position = Position::begin(last, self.config.seed, view.0, began);
        let request = self.last_request(view.0.index, view.0.term).await;
        position.anchor = request.map(|request| Anchor { chain: position.chain, request });

        // An empty archive may be the mount point of a share that is not mounted yet. Unless it accepts a write, keep
        // the log and look again: the real archive has a timeline to continue.
        if newest.is_none() {
            self.write_head(&position).await?;
            let ids = self.archive.timeline_ids(self.config.cluster).await?;
            if ids.iter().any(|id| *id != position.timeline) {
                // It was mounted just before that write. The new timeline has nothing but that head.
                return self.archive.remove_notes(self.config.cluster, position.timeline).await;
            }
        }

        let timeline = format!("{:016x}", position.timeline);
        let revision = position.revision;
        tracing::info!(timeline, revision, "started a new backup timeline");

        self.source.recent().archived(position.index);
        self.history = self.source.history();
        self.take_position(Some(position), began);
        let (name, export) = view;
        self.start_image(name, export);
        Ok(())
    }

    /// The leader has found or begun its timeline.
    pub(super) fn take_position(&mut self, position: Option<Position>, now: Now) {
        self.position = position;
        if let Some(position) = position {
            self.report.released = released_by(position.index);
        }
        self.cursor = position.as_ref().map(Cursor::at).unwrap_or_default();
        self.schedule.timeline_found(position.and_then(|position| position.image), now);
    }

    /// Archives the entries up to `last`, if there is a position.
    pub(super) async fn write_up_to(&mut self, last: LogIndex) -> Result<Written, Error> {
        while let Some(position) = self.position.filter(|position| position.index < last) {
            let Some(mut next) = self.next(position.index.next(), last).await else {
                return Ok(Written::Gap);
            };
            for logged in &mut next.entries {
                logged.entry = super::secrets::without_token(&logged.entry);
            }

            let history = self.source.history();
            // The cluster was opened to etcd and closed again since the last batch. A restore would
            // refuse the next one.
            let are_known = history != HistoryId::NONE && self.history != HistoryId::NONE;
            if are_known && history != self.history {
                return Ok(Written::Gap);
            }

            let settings = self.config.settings;
            let batch = self.source.compute(move || position.batch(history, settings, &next)).await;
            let invalid = |Invalid(reason)| Error::damaged("the next batch", reason);
            let (name, batch, after) = batch.ok_or(Error::Cancelled)?.map_err(invalid)?;
            let cluster = self.config.cluster;
            self.permit_writing(Some(after.timeline)).await?;
            self.report.bytes += self.archive.put_log(cluster, after.timeline, name, batch).await?;

            // Release the entries only after the upload has succeeded. After a failure, the next
            // round starts from the same position.
            self.position = Some(after);
            self.report.released = released_by(after.index);
            self.history = history;
            self.schedule.batch_written(self.source.now().steady_ms);
            self.source.recent().archived(after.index);
        }
        Ok(Written::All)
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
        let entries = self.source.committed(first, last).await;
        if entries.is_empty() {
            return None;
        }
        let logged = |entry| LoggedEntry { entry, time_ms: at.wall_ms };
        Some(BatchEntries {
            entries: entries.into_iter().map(logged).collect(),
            first_appended: None,
            last_at: at,
            is_exact: false,
            state: State::default(),
        })
    }

    /// Replaces the image that is being written, if any.
    fn start_image(&mut self, name: BaseName, export: Export) {
        let Some(Position { timeline, chain, .. }) = self.position else { return };
        let job = self.job(timeline);
        let link = Link { history: self.source.history(), chain };
        let taken = self.source.now().steady_ms;
        let (cancel, cancelled) = oneshot::channel();
        self.running.cancel_image = Some(cancel);
        self.running.images += 1;
        self.start(async move {
            let written = job.image(name, export, link, cancelled).await;
            Done::Image { timeline, name, taken, written }
        });
    }
}
