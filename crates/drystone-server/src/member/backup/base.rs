//! Base images: the whole store, written to the archive while the member goes on.

use super::recent::now_ms;
use crate::member::access::Authority;
use crate::member::paced::PacedView;
use crate::member::shared::Shared;
use anyhow::Context;
use drystone_archive::{Archive, BaseName, BaseUpload, expired};
use drystone_backend::{Read, applied_of};
use drystone_snapshot::Export;
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc;

/// Size of the pieces between the thread that reads the store and the upload.
const PIECE_BYTES: usize = 256 << 10;
const PIECES_MAX: usize = 8;

/// A state of the store that is to be archived.
pub(super) struct Image {
    pub(super) name: BaseName,
    view: Arc<dyn Read>,
    version: Option<String>,
}

impl Image {
    /// The state of now.
    pub(super) async fn take(shared: &Shared) -> anyhow::Result<Self> {
        let (view, version) = {
            let member = shared.view.read();
            let version = crate::version::storage(&member.membership);
            (member.backend(&Authority::of_this_member()).view()?, version)
        };
        let applied = applied_of(&*view)?;
        // The name must not have an older revision than the image. Revisions are published shortly
        // after they are written.
        while shared.status.applied.load(Ordering::Acquire) < applied.index.0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let (revision, time_ms) = (shared.revision(), now_ms());
        let name = BaseName { index: applied.index, revision, time_ms, term: applied.term };
        Ok(Self { name, view, version })
    }

    /// Archives it, and removes what the retention does not need any more. Returns the number of
    /// written bytes.
    pub(super) async fn upload(self, shared: Arc<Shared>, timeline: u64) -> anyhow::Result<u64> {
        let backup = shared.backup.as_ref().context("backup is off")?;
        let Self { name, view, version } = self;
        let (pieces, received) = mpsc::channel(PIECES_MAX);
        let member = shared.clone();
        let writing = tokio::task::spawn_blocking(move || -> anyhow::Result<()> {
            let view = PacedView::new(&*view, &member);
            let export = Export::plan(&view, version.as_deref())?;
            let mut out = Pieces { out: pieces, piece: Vec::new() };
            out.out.blocking_send(Piece::Size(export.database_bytes()))?;
            export.write(&view, &mut out)?;
            out.out.blocking_send(Piece::End)?;
            Ok(())
        });
        let sent = send(&backup.archive, &shared, timeline, name, received).await;
        // An error of the archive also makes the writing fail, so it is the one to report.
        let sent = sent?;
        writing.await??;
        let bytes = sent.context("the image is incomplete")?;
        let retention = shared.config.backup.as_ref().map_or(Duration::ZERO, |own| own.retention);
        if !retention.is_zero() {
            let kept_ms = u64::try_from(retention.as_millis()).unwrap_or(u64::MAX);
            let timelines = backup.archive.timelines(shared.cluster).await?;
            let old = expired(&timelines, now_ms().saturating_sub(kept_ms));
            backup.archive.remove(shared.cluster, &old).await?;
            tracing::info!(objects = old.len(), "removed old backups");
        }
        Ok(bytes)
    }
}

enum Piece {
    /// The size of the image, first.
    Size(u64),
    Bytes(Vec<u8>),
    /// The image is complete.
    End,
}

/// Uploads the pieces and returns their bytes; `None` if they end too early.
async fn send(
    archive: &Archive,
    shared: &Shared,
    timeline: u64,
    name: BaseName,
    mut pieces: mpsc::Receiver<Piece>,
) -> anyhow::Result<Option<u64>> {
    let Some(Piece::Size(bytes)) = pieces.recv().await else {
        return Ok(None);
    };
    let mut upload = archive.put_base(shared.cluster, timeline, name, bytes).await?;
    match fill(&mut upload, pieces).await {
        Ok(true) => Ok(Some(upload.finish().await?)),
        incomplete => {
            // The first error is the one to report.
            let _ = upload.abort().await;
            incomplete.map(|_| None)
        }
    }
}

/// Returns whether the image is complete.
async fn fill(upload: &mut BaseUpload, mut pieces: mpsc::Receiver<Piece>) -> anyhow::Result<bool> {
    loop {
        match pieces.recv().await {
            Some(Piece::Bytes(bytes)) => upload.write(&bytes).await?,
            Some(Piece::End) => return Ok(true),
            _ => return Ok(false),
        }
    }
}

/// Passes an image on in pieces.
struct Pieces {
    out: mpsc::Sender<Piece>,
    piece: Vec<u8>,
}

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.piece.extend_from_slice(bytes);
        if self.piece.len() >= PIECE_BYTES {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let piece = std::mem::take(&mut self.piece);
        self.out.blocking_send(Piece::Bytes(piece)).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}
