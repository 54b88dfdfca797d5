//! What takes long, and therefore runs beside the batches: images, checks (`check.rs`) and the retention
//! (`expire.rs`).

use super::follower::is_own;
use super::{Export, Source};
use crate::chain::Link;
use crate::image::Piece;
use crate::store::TIMELINES_MAX;
use crate::{Archive, BaseName, BaseUpload, Error, ImageWriter};
use drystone_machine::HistoryId;
use drystone_types::{ClusterId, LogIndex};
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// Pieces of an image between the thread that reads the store and the upload.
const PIECES_MAX: usize = 8;

/// What a job needs.
pub(super) struct Job<S> {
    pub(super) archive: Archive,
    pub(super) source: Arc<S>,
    pub(super) cluster: ClusterId,
    pub(super) timeline: u64,
}

impl<S: Source> Job<S> {
    /// See [`Archive::permit_writing`].
    pub(super) async fn permit_writing(&self) -> Result<(), Error> {
        self.archive.permit_writing(self.cluster, self.source.history(), Some(self.timeline)).await
    }

    /// Writes an image, unless the sender of `cancelled` is dropped. Returns its size.
    pub(super) async fn image(
        &self,
        name: BaseName,
        export: Export,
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

        self.permit_writing().await?;
        let mut upload = self.archive.put_base(self.cluster, self.timeline, name, bytes).await?;
        let filled = tokio::select! {
            biased;
            _ = cancelled => Err(Error::Cancelled),
            filled = self.fill(&mut upload, pieces) => filled,
        };
        if let Ok(true) = filled {
            return Ok(Some(upload.finish().await?));
        }
        // The first error is the one to report.
        let _ = upload.abort().await;
        filled.map(|_| None)
    }

    /// Returns whether the image is complete, and may be published.
    async fn fill(
        &self,
        upload: &mut BaseUpload,
        mut pieces: mpsc::Receiver<Piece>,
    ) -> Result<bool, Error> {
        loop {
            match pieces.recv().await {
                Some(Piece::Bytes(bytes)) => upload.write(&bytes).await?,
                // The upload may have outlasted this member's leadership.
                Some(Piece::End) => return self.permit_writing().await.map(|()| true),
                _ => return Ok(false),
            }
        }
    }

    /// The highest entry in the heads of this cluster's timelines. The search stops once it reaches `wanted`.
    pub(super) async fn archived_index(&self, wanted: LogIndex) -> Result<Option<LogIndex>, Error> {
        let Self { archive, source, cluster, .. } = self;
        let mut end = None;
        for id in archive.timeline_ids(*cluster).await?.into_iter().rev().take(TIMELINES_MAX) {
            let Some(head) = archive.head(*cluster, id).await? else { continue };
            if head.history == HistoryId::NONE && head.index > source.applied() {
                // The leader may only be a moment ahead. If this fails, the head does not count.
                source.confirm().await;
            }
            if is_own(head, source.history(), source.applied()) {
                end = end.max(Some(head.index));
            }
            if end >= Some(wanted) {
                break;
            }
        }
        Ok(end)
    }
}
