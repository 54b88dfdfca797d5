//! Removes what the retention no longer needs.
//!
//! Why this is safe: clusters with equal names and token share a folder, as a drill does with the cluster
//! that it was restored from. So the leader removes only from the timeline that it writes, and from
//! earlier ones whose head has its history id. A timeline without an id may be anybody's, and stays.
//! A copy of the data directories has the same id. So the leader first waits until a cluster that runs
//! has rewritten its head, or has left a timeline that both wrote, and removes nothing if it sees one.
//! `retention.rs` decides all this from the listings.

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

        let period_ms = writer.longest_period_ms(&listings).max(position.period_ms);
        tokio::time::sleep(Duration::from_millis(period_ms.saturating_mul(PERIODS_WAITED))).await;
        if let Some(timeline) = self.written_meanwhile(writer, &listings).await? {
            mark!("archive.retention_saw_another_writer");
            tracing::warn!(
                timeline = format!("{timeline:016x}"),
                "old backups are kept for now: another timeline of this history is being written. If \
                 a copy of this cluster runs, give it another --backup-url"
            );
            return Ok(0);
        }
        let own = archive.timeline(*cluster, self.timeline, true).await?;
        self.check_single_writer(&own, term).await?;

        let trimmed = before(outdated.trimmed, Some(outdated.kept));
        let mut removed = self.remove(&trimmed).await?;
        archive.remove_old_notes(*cluster, outdated.trimmed.id, outdated.kept.time_ms).await?;
        for timeline in outdated.over {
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
