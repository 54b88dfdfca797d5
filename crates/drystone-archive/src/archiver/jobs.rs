//! What takes long, and therefore runs beside the batches: images, verification and retention.

use super::position::Position;
use super::{Export, Source};
use crate::chain::{Chain, Link};
use crate::image::Piece;
use crate::retention::{Retention, before, outdated};
use crate::{Archive, BaseName, BaseUpload, Error, ImageWriter, Invalid, Listing};
use drystone_machine::HistoryId;
use drystone_probe::{mark, mutant};
use drystone_types::{ClusterId, LogIndex, Term};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// The newest timelines, among which a member looks for its own.
pub(super) const TIMELINES_MAX: usize = 64;
/// Pieces of an image between the thread that reads the store and the upload.
const PIECES_MAX: usize = 8;
/// What one check reads, on average. A larger object is followed by checks that read nothing.
const CHECK_BYTES: u64 = 1 << 20;
const CHECK_OBJECTS_MAX: usize = 32;

/// The result of a job.
pub(super) enum Done {
    /// An image of a timeline, of the state at a time of the steady clock, and its size.
    Image { timeline: u64, name: BaseName, taken: u64, written: Result<u64, Error> },
    /// The leader's check of a timeline.
    Check(u64, Result<Checked, Error>),
    /// A follower's check: what it had applied some time ago, and whether that is archived.
    Follow(LogIndex, Result<bool, Error>),
    /// The number of objects that were removed.
    Retention(Result<usize, Error>),
}

/// How far the objects from the newest image on have been read.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cursor {
    image: Option<BaseName>,
    /// The last entry that was read, and the chain there; `None` if the image is next.
    at: Option<(LogIndex, Link)>,
    /// Bytes that were read beyond the share of the checks so far.
    ahead_bytes: u64,
}

pub(super) struct Checked {
    pub(super) cursor: Cursor,
    pub(super) is_image_requested: bool,
}

/// What a job needs.
pub(super) struct Job<S> {
    pub(super) archive: Archive,
    pub(super) source: Arc<S>,
    pub(super) cluster: ClusterId,
    pub(super) timeline: u64,
}

impl<S: Source> Job<S> {
    /// Writes an image, unless the sender of `cancelled` is dropped. Returns its size.
    pub(super) async fn image(
        &self,
        (name, export): (BaseName, Export),
        link: Link,
        cancelled: oneshot::Receiver<()>,
    ) -> Result<u64, Error> {
        let (pieces, received) = mpsc::channel(PIECES_MAX);
        let writer = ImageWriter { link, index: name.index, pieces };
        let exported = async { Ok(self.source.compute(move || export(writer)).await) };
        // An error of the archive also makes the export fail, so it is the one to report.
        match futures::try_join!(self.upload(name, received, cancelled), exported)? {
            (Some(bytes), _) => Ok(bytes),
            (None, Some(Err(cause))) => Err(Error::Member(cause)),
            (None, _) => Err(Error::Cancelled),
        }
    }

    /// `None` if the pieces end too early.
    async fn upload(
        &self,
        name: BaseName,
        mut pieces: mpsc::Receiver<Piece>,
        mut cancelled: oneshot::Receiver<()>,
    ) -> Result<Option<u64>, Error> {
        let first = tokio::select! {
            biased;
            _ = &mut cancelled => return Err(Error::Cancelled),
            first = pieces.recv() => first,
        };
        let Some(Piece::Size(bytes)) = first else { return Ok(None) };
        let mut upload = self.archive.put_base(self.cluster, self.timeline, name, bytes).await?;
        let filled = tokio::select! {
            biased;
            _ = cancelled => Err(Error::Cancelled),
            filled = fill(&mut upload, pieces) => filled,
        };
        if let Ok(true) = filled {
            return Ok(Some(upload.finish().await?));
        }
        // The first error is the one to report.
        let _ = upload.abort().await;
        filled.map(|_| None)
    }

    /// Verifies that an image and the batches from it to `position` exist, and reads some of them. This
    /// member leads in `term`.
    pub(super) async fn check(
        &self,
        term: Term,
        position: Position,
        cursor: Cursor,
    ) -> Result<Checked, Error> {
        let Self { archive, cluster, timeline, source } = self;
        let timeline = archive.timeline(*cluster, *timeline, true).await?;
        // Entries that this member does not have, while it still leads: a copy of its cluster writes here.
        let foreign = || {
            let logs = timeline.logs.iter().map(|log| (log.name.last, log.name.term));
            let mut ends =
                logs.chain(timeline.bases.iter().map(|it| (it.name.index, it.name.term)));
            ends.find(|end| end.0 > source.applied() || end.1 > term)
        };
        if foreign().is_some()
            && source.confirm().await
            && source.leader_term() == Some(term)
            && let Some((index, _)) = foreign()
        {
            mark!("archive.copy_found");
            return Err(Error::Disagree { index });
        }
        let image = timeline.bases.last().map(|base| base.name);
        let image = image.ok_or(Error::damaged("the timeline", "its base image is gone"))?;
        let (listing, index) = (Listing { timeline, head: None }, position.index.max(image.index));
        let end = listing.restorable(index).map_or(image.index, |end| end.index);
        if end < index {
            return Err(Error::Missing { expected: end.next(), found: index });
        }
        let mut cursor = if cursor.image == Some(image) { cursor } else { Cursor::default() };
        cursor.image = Some(image);
        if !mutant!("archive.timeline_continued_with_another_key") {
            self.read(&listing, position, &mut cursor).await?;
        }
        let is_image_requested =
            archive.image_request(*cluster, self.timeline).await? == Some(image);
        Ok(Checked { cursor, is_image_requested })
    }

    async fn read(
        &self,
        listing: &Listing,
        own: Position,
        cursor: &mut Cursor,
    ) -> Result<(), Error> {
        let Self { archive, cluster, timeline, .. } = self;
        cursor.ahead_bytes = cursor.ahead_bytes.saturating_sub(CHECK_BYTES);
        let Some(image) = listing.timeline.bases.last() else { return Ok(()) };
        let mut logs = listing.timeline.logs.iter();
        for _ in 0..CHECK_OBJECTS_MAX {
            if cursor.ahead_bytes >= CHECK_BYTES {
                break;
            }
            let Some((index, link)) = cursor.at else {
                let header = archive.image(*cluster, *timeline, image.name, |_, _| Ok(())).await?;
                if header.snapshot_bytes == 0 {
                    return Err(Error::damaged(image.name.to_string(), "it has no header"));
                }
                cursor.at = Some((image.name.index, header.link));
                cursor.ahead_bytes += image.bytes;
                continue;
            };
            if index == own.index {
                link.check(Link { chain: own.chain, ..link }, index)?;
            }
            let Some(log) = logs.find(|log| log.name.last > index) else {
                mark!("archive.all_objects_verified");
                cursor.at = None;
                break;
            };
            let (name, batch) = (log.name, archive.log(*cluster, *timeline, log.name).await?);
            let follow = move || {
                let Some(mut own) = batch.header.map(|header| header.link) else {
                    return Ok(Link { chain: Chain::UNKNOWN, ..link });
                };
                let is_linked = own.chain != Chain::UNKNOWN;
                for logged in batch.entries() {
                    let damaged = |Invalid(reason)| Error::damaged(name.to_string(), reason);
                    let entry = logged.map_err(damaged)?.entry;
                    if entry.index == index.next() && is_linked {
                        link.check(own, entry.index)?;
                    }
                    own.chain = own.chain.after(&entry);
                }
                Ok::<_, Error>(own)
            };
            let link = self.source.compute(follow).await.ok_or(Error::Cancelled)??;
            cursor.at = Some((name.last, link));
            cursor.ahead_bytes += log.bytes;
        }
        Ok(())
    }

    /// Removes what the retention does not need. Returns the number of objects. A cluster that runs
    /// rewrites its head within `period`.
    pub(super) async fn retain(
        &self,
        retention: Retention,
        period: Duration,
    ) -> Result<usize, Error> {
        let Self { archive, cluster, .. } = self;
        let listings = archive.listings(*cluster).await?;
        let (objects, over) = outdated(&listings, self.timeline, retention);
        archive.remove(*cluster, &objects).await?;
        let mut removed = objects.len();
        if over.iter().any(|listing| listing.head.is_some()) {
            // If this member's clock is ahead, a timeline looks old that another cluster still writes.
            tokio::time::sleep(2 * period).await;
        }
        for Listing { timeline, head } in over {
            if archive.head(*cluster, timeline.id).await? == *head {
                mark!("archive.timeline_expired");
                let objects = before(timeline, None);
                archive.remove(*cluster, &objects).await?;
                archive.remove_head(*cluster, timeline.id).await?;
                removed += objects.len();
            }
        }
        Ok(removed)
    }
}

/// Returns whether the image is complete.
async fn fill(upload: &mut BaseUpload, mut pieces: mpsc::Receiver<Piece>) -> Result<bool, Error> {
    loop {
        match pieces.recv().await {
            Some(Piece::Bytes(bytes)) => upload.write(&bytes).await?,
            Some(Piece::End) => return Ok(true),
            _ => return Ok(false),
        }
    }
}

/// Whether the head of a timeline of `history` has reached the entry `index`.
pub(super) async fn has_entry(
    archive: &Archive,
    cluster: ClusterId,
    history: HistoryId,
    index: LogIndex,
) -> Result<bool, Error> {
    for id in archive.timeline_ids(cluster).await?.into_iter().rev().take(TIMELINES_MAX) {
        let head = archive.head(cluster, id).await?;
        if head.is_some_and(|head| head.history == history && head.index >= index) {
            return Ok(true);
        }
    }
    Ok(false)
}
