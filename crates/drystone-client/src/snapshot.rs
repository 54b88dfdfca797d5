//! Downloads a snapshot, and verifies it.

use std::io;

use drystone_api::etcdserverpb::maintenance_client::MaintenanceClient;
use drystone_api::etcdserverpb::{SnapshotRequest, SnapshotResponse};
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::time::Instant;
use tonic::Streaming;

use crate::client::Backoff;
use crate::transport::Slot;
use crate::transport::Transport;
use crate::{Client, Error};

/// The largest accepted piece in bytes. Servers send much smaller ones.
const PIECE_BYTES_MAX: usize = 16 << 20;
/// The checksum after the database, in bytes.
const CHECKSUM_BYTES: usize = 32;
/// The database is a multiple of this size in bytes, which shows whether a checksum follows.
const BLOCK_BYTES: u64 = 512;

/// The response to [`Client::snapshot`]. Dropping it ends the download.
#[derive(Debug)]
pub struct SnapshotStream {
    first: Option<SnapshotResponse>,
    rest: Streaming<SnapshotResponse>,
    bytes: u64,
    checksum: Checksum,
    _slot: Option<Slot>,
}

impl Client {
    /// Starts downloading a snapshot of the responding member, in the format that
    /// `etcdutl snapshot restore` accepts. Use [`Client::member`] to choose the member. The timeout
    /// applies only to connecting.
    pub async fn snapshot(&self) -> Result<SnapshotStream, Error> {
        let begun = Instant::now();
        let mut backoff = Backoff::new(self.config());
        while let Err(error) = self.transport().connect().await {
            let is_late =
                self.timeout.is_some_and(|it| begun.elapsed() + backoff.pause_after(&error) >= it);
            if is_late || !backoff.another(&error).await {
                return Err(error);
            }
        }
        let attempt = |transport: Transport, request| async {
            let mut service = MaintenanceClient::new(transport.for_streams())
                .max_decoding_message_size(PIECE_BYTES_MAX);
            let mut response = service.snapshot(request).await?;
            // A refusal of the token may come after the headers.
            let first = response.get_mut().message().await?;
            let _slot = response.extensions().get().cloned();
            let checksum = Checksum::default();
            Ok(response.map(|rest| SnapshotStream { first, rest, bytes: 0, checksum, _slot }))
        };
        self.with_timeout(None).write_with("snapshot", SnapshotRequest {}, attempt).await
    }
}

impl SnapshotStream {
    /// Returns the next chunk of the file, or `None` once all chunks have arrived and the checksum
    /// matches.
    pub async fn message(&mut self) -> Result<Option<SnapshotResponse>, Error> {
        let piece = match self.first.take() {
            None => self.rest.message().await.map_err(|status| Error::from_status(&status))?,
            first => first,
        };
        if let Some(piece) = &piece {
            self.bytes += piece.blob.len() as u64;
            self.checksum.update(&piece.blob);
        } else if self.bytes % BLOCK_BYTES == CHECKSUM_BYTES as u64 {
            self.checksum.clone().check()?;
        } else {
            return Err(invalid(format!("sha256 checksum not found [bytes: {}]", self.bytes)));
        }
        Ok(piece)
    }

    /// Writes the snapshot to `out`, and returns its size. Sync the file before you rely on it.
    ///
    /// # Errors
    /// Returns the error from `out`, or an I/O error that wraps an [`Error`]. After an error, the
    /// output is not a valid snapshot.
    pub async fn write_to(mut self, mut out: impl AsyncWrite + Unpin) -> io::Result<u64> {
        while let Some(piece) = self.message().await.map_err(io::Error::other)? {
            out.write_all(&piece.blob).await?;
        }
        out.flush().await?;
        Ok(self.bytes)
    }
}

fn invalid(message: String) -> Error {
    Error::Snapshot { message }
}

/// The SHA-256 of everything except the last 32 bytes, which should be equal to it.
#[derive(Clone, Debug, Default)]
struct Checksum {
    hasher: Sha256,
    /// The last bytes, which are hashed once others follow.
    tail: Vec<u8>,
}

impl Checksum {
    fn update(&mut self, piece: &[u8]) {
        self.tail.extend_from_slice(piece);
        let followed = self.tail.len().saturating_sub(CHECKSUM_BYTES);
        self.hasher.update(&self.tail[..followed]);
        self.tail.drain(..followed);
    }

    fn check(self) -> Result<(), Error> {
        let actual = self.hasher.finalize();
        if actual.as_slice() == self.tail {
            return Ok(());
        }
        let hex = |bytes: &[u8]| bytes.iter().map(|b| format!("{b:02x}")).collect::<String>();
        let expected = hex(&self.tail);
        let actual = hex(&actual);
        Err(invalid(format!("the snapshot is corrupted: expected sha256 {expected}, got {actual}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_checksum_does_not_depend_on_the_pieces(
            content in prop::collection::vec(any::<u8>(), 0..600),
            sizes in prop::collection::vec(1_usize..100, 1..20),
            damaged in any::<Option<prop::sample::Index>>(),
        ) {
            let mut whole = content.clone();
            whole.extend_from_slice(&Sha256::digest(&content));
            if let Some(place) = damaged {
                let place = place.index(whole.len());
                whole[place] ^= 1;
            }
            let mut checksum = Checksum::default();
            let mut rest = whole.as_slice();
            for size in sizes.iter().cycle() {
                let (piece, later) = rest.split_at((*size).min(rest.len()));
                checksum.update(piece);
                rest = later;
                if rest.is_empty() {
                    break;
                }
            }
            prop_assert_eq!(checksum.check().is_ok(), damaged.is_none());
        }
    }
}
