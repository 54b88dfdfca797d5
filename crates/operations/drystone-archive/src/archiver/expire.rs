//! Deletes the objects of a backup that are older than `--backup-retention`. With a retention of 0, nothing is deleted.
//!
//! The leader does this after each image, and at intervals. It keeps the newest image that is older than the
//! retention, and all that follows it; at least two images always stay. It deletes the images and batches before that
//! image, earlier timelines that ended before it, and old versions of the small objects beside them.
//! `retention.rs` computes this from the listings; a long gap between two images counts only as a usual one, since a
//! clock may have jumped. Apart from that, only unfinished uploads and the test object of
//! `utl doctor` are ever deleted.
//!
//! A *timeline* is one unbroken run of log entries with its images. Its *head* is a small object that names the
//! writer's history id, and that the writer rewrites at least once in each *period*.
//!
//! Why this is safe: clusters with equal names and token share a folder, as the test of a restore does with the
//! cluster that it was restored from. So the leader deletes only from the timeline that it writes, and from earlier
//! ones whose head has its history id. A timeline without an id may be anybody's, and stays. A cluster that runs from
//! copies of the data directories has the same id. So the leader first sleeps for two periods, in which such a cluster
//! would rewrite its head. It deletes nothing if another head with its history id has changed meanwhile, or if its
//! own timeline has an object beyond its applied index or its term.

use super::Source;
use super::jobs::Job;
use super::position::Position;
use crate::retention::{Retention, Writer, before, outdated};
use crate::{Error, Expired, Listing};
use drystone_probe::mark;
use drystone_types::Term;
use std::time::Duration;

/// A leader rewrites its head in each period. One more allows for slow requests.
const PERIODS_WAITED: u64 = 2;

impl<S: Source> Job<S> {
    /// Returns the number of images and batches that were removed. This member leads in `term`.
    pub(super) async fn expire(
        &self,
        term: Term,
        position: Position,
        retention: Retention,
    ) -> Result<usize, Error> {
        let Self { archive, cluster, .. } = self;
        let writer = Writer { timeline: self.timeline, history: self.source.history() };
        let listings = archive.listings(*cluster).await?;
        let Some(outdated) = outdated(&listings, writer, retention) else { return Ok(0) };

        // A running copy of this cluster reveals itself by rewriting its head during this wait.
        let period_ms = writer.longest_period_ms(&listings).max(position.period_ms);
        tokio::time::sleep(Duration::from_millis(period_ms.saturating_mul(PERIODS_WAITED))).await;
        if let Some(timeline) = self.written_meanwhile(writer, &listings).await? {
            mark!("archive.retention_saw_another_writer");
            tracing::warn!(
                timeline = format!("{timeline:016x}"),
                "old backups are kept for now, because another process is also backing up this \
                 cluster, to a separate timeline. If a copy of this cluster is running, give the \
                 copy a different --backup-url"
            );
            return Ok(0);
        }
        let own = archive.timeline(*cluster, self.timeline, true).await?;
        self.check_single_writer(&own, term).await?;
        self.permit_writing().await?;

        // Only images and batches that were listed before the wait are deleted.
        let trimmed = before(outdated.trimmed, Some(outdated.kept));
        let kept = Expired::Base(outdated.trimmed.id, outdated.kept);
        assert!(!trimmed.contains(&kept), "the oldest needed image is kept");
        let mut removed = self.remove(&trimmed).await?;
        archive.remove_old_notes(*cluster, outdated.trimmed.id, outdated.kept.time_ms).await?;

        for timeline in outdated.over {
            assert!(timeline.id < self.timeline, "only earlier timelines are deleted whole");
            mark!("archive.timeline_expired");
            removed += self.remove(&before(timeline, None)).await?;
            // Last, because the head shows whose the rest is.
            archive.remove_notes(*cluster, timeline.id).await?;
        }
        Ok(removed)
    }

    /// Another timeline of the writer's history whose head is not the one in `earlier`.
    async fn written_meanwhile(
        &self,
        writer: Writer,
        earlier: &[Listing],
    ) -> Result<Option<u64>, Error> {
        for id in self.archive.timeline_ids(self.cluster).await? {
            let head = self.archive.head(self.cluster, id).await?;
            if writer.has_rival(id, head, earlier) {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    async fn remove(&self, objects: &[Expired]) -> Result<usize, Error> {
        self.archive.remove(self.cluster, objects).await?;
        Ok(objects.len())
    }
}
