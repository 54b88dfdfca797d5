//! The format of a base image: a header, then a snapshot of etcd compressed with gzip. In format 1 an
//! image is the snapshot alone.

use crate::chain::{Chain, Link};
use crate::{BaseName, Error, Invalid, record};
use drystone_machine::HistoryId;
use drystone_types::LogIndex;
use flate2::Compression;
use flate2::write::{GzDecoder, GzEncoder};
use std::io::{self, Write};
use tokio::sync::mpsc::{self, error::TrySendError};

const MAGIC: [u8; 8] = *b"DRYBASE\x02";
const HEADER_BYTES: usize = record::bytes(4);
/// Size of the pieces between the thread that reads the store and the upload.
const PIECE_BYTES: usize = 256 << 10;
/// Compressed bytes that are unpacked at a time. They may expand a thousandfold.
const UNPACK_BYTES: usize = 4 << 10;

/// Whether an object is an unencrypted image, by its first bytes. In format 1, an image is a bbolt database.
pub(crate) fn is_image(beginning: &[u8]) -> bool {
    const BBOLT_MAGIC: [u8; 4] = 0xED0C_DAED_u32.to_le_bytes();
    beginning.starts_with(&MAGIC[..7]) || beginning.get(16..20) == Some(&BBOLT_MAGIC[..])
}

/// What precedes the snapshot in an image.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ImageHeader {
    /// The size of the snapshot; 0 in format 1, where it is about that of the object.
    pub snapshot_bytes: u64,
    pub(crate) link: Link,
}

pub(crate) enum Piece {
    /// The size of the snapshot, first.
    Size(u64),
    Bytes(Vec<u8>),
    /// The image is complete.
    End,
}

/// Takes a snapshot, and passes it on to the upload as an image. It blocks while that is behind.
#[derive(Debug)]
pub struct ImageWriter {
    pub(crate) link: Link,
    pub(crate) index: LogIndex,
    pub(crate) pieces: mpsc::Sender<Piece>,
}

impl ImageWriter {
    /// Writes a snapshot of `snapshot_bytes`, which `fill` produces.
    ///
    /// # Errors
    /// Those of `fill`, and when the upload has ended.
    pub fn write<E: From<io::Error>>(
        self,
        snapshot_bytes: u64,
        fill: impl FnOnce(&mut dyn Write) -> Result<(), E>,
    ) -> Result<(), E> {
        let Self { link, index, pieces } = self;
        let piece = record::encode(MAGIC, &[link.history.0, link.chain.0, index.0, snapshot_bytes]);
        let out = Pieces { out: pieces, piece };
        out.send(Piece::Size(snapshot_bytes))?;
        let mut out = GzEncoder::new(out, Compression::fast());
        fill(&mut out)?;
        let mut out = out.finish()?;
        out.flush()?;
        Ok(out.send(Piece::End)?)
    }
}

struct Pieces {
    out: mpsc::Sender<Piece>,
    piece: Vec<u8>,
}

impl Pieces {
    fn send(&self, piece: Piece) -> io::Result<()> {
        // A small image never blocks, so it can be written on the thread of a runtime.
        let is_sent = match self.out.try_send(piece) {
            Err(TrySendError::Full(piece)) => self.out.blocking_send(piece).is_ok(),
            sent => sent.is_ok(),
        };
        if is_sent { Ok(()) } else { Err(io::ErrorKind::BrokenPipe.into()) }
    }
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
        self.send(Piece::Bytes(piece))
    }
}

/// Gives the snapshot in an image of either format, piece by piece.
pub(crate) struct Unpacker<F> {
    name: BaseName,
    out: F,
    state: State,
}

enum State {
    /// The first bytes, until they show the format.
    Beginning(Vec<u8>),
    Plain,
    Compressed {
        header: ImageHeader,
        decoder: Box<GzDecoder<Vec<u8>>>,
        bytes_left: u64,
    },
}

impl<F: FnMut(&ImageHeader, &[u8]) -> Result<(), Error>> Unpacker<F> {
    pub(crate) fn new(name: BaseName, out: F) -> Self {
        Self { name, out, state: State::Beginning(Vec::new()) }
    }

    fn damaged(&self, reason: &'static str) -> Error {
        Error::damaged(format!("the base image {}", self.name), reason)
    }

    pub(crate) fn push(&mut self, bytes: &[u8]) -> Result<(), Error> {
        match &mut self.state {
            State::Beginning(first) => {
                first.extend_from_slice(bytes);
                if first.len() >= HEADER_BYTES { self.begin() } else { Ok(()) }
            }
            State::Plain => (self.out)(&ImageHeader::default(), bytes),
            State::Compressed { .. } => bytes
                .chunks(UNPACK_BYTES)
                .try_for_each(|chunk| self.unpack(|decoder| decoder.write_all(chunk))),
        }
    }

    /// Decides on the format, unless that is known.
    fn begin(&mut self) -> Result<(), Error> {
        let State::Beginning(first) = &mut self.state else { return Ok(()) };
        let first = std::mem::take(first);
        self.state = State::Plain;

        if !first.starts_with(&MAGIC[..7]) {
            return self.push(&first);
        }
        let [history, chain, index, snapshot_bytes] =
            record::decode(MAGIC, &first).map_err(|Invalid(reason)| self.damaged(reason))?;
        if index != self.name.index.0 {
            return Err(self.damaged("its contents do not match its name"));
        }
        let link = Link { history: HistoryId(history), chain: Chain(chain) };
        let header = ImageHeader { snapshot_bytes, link };
        let decoder = GzDecoder::new(Vec::new());
        self.state =
            State::Compressed { header, decoder: Box::new(decoder), bytes_left: snapshot_bytes };
        self.push(&first[HEADER_BYTES..])
    }

    fn unpack(
        &mut self,
        step: impl FnOnce(&mut GzDecoder<Vec<u8>>) -> io::Result<()>,
    ) -> Result<(), Error> {
        let State::Compressed { header, decoder, bytes_left } = &mut self.state else {
            return Ok(());
        };
        let unpacked = step(decoder).map(|()| std::mem::take(decoder.get_mut())).ok();
        let Some(bytes) = unpacked.filter(|bytes| bytes.len() as u64 <= *bytes_left) else {
            return Err(self.damaged("it cannot be decompressed"));
        };
        *bytes_left -= bytes.len() as u64;
        (self.out)(header, &bytes)
    }

    /// Fails when the end is missing, or the checksum of a compressed image is wrong.
    pub(crate) fn finish(mut self) -> Result<ImageHeader, Error> {
        // An image may be shorter than a header.
        self.begin()?;
        self.unpack(GzDecoder::try_finish)?;
        match self.state {
            State::Compressed { header, bytes_left: 0, .. } => Ok(header),
            State::Compressed { .. } => Err(self.damaged("it is truncated")),
            State::Beginning(_) | State::Plain => Ok(ImageHeader::default()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_types::Term;
    use proptest::prelude::*;

    const NAME: BaseName = BaseName { index: LogIndex(4), revision: 2, time_ms: 1, term: Term(1) };

    fn pack(snapshot: &[u8]) -> Vec<u8> {
        let (pieces, mut received) = mpsc::channel(100);
        let link = Link { history: HistoryId(5), chain: Chain(6) };
        let writer = ImageWriter { link, index: NAME.index, pieces };
        writer.write(snapshot.len() as u64, |out| out.write_all(snapshot)).unwrap();
        let pieces = std::iter::from_fn(|| received.try_recv().ok());
        pieces
            .flat_map(|piece| if let Piece::Bytes(bytes) = piece { bytes } else { vec![] })
            .collect()
    }

    fn unpack(image: &[u8], piece: usize) -> Result<(Chain, Vec<u8>), Error> {
        let mut snapshot = Vec::new();
        let mut unpacker = Unpacker::new(NAME, |_: &ImageHeader, bytes: &[u8]| {
            snapshot.extend_from_slice(bytes);
            Ok(())
        });
        image.chunks(piece).try_for_each(|bytes| unpacker.push(bytes))?;
        Ok((unpacker.finish()?.link.chain, snapshot))
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(60))]
        #[test]
        fn an_image_gives_its_snapshot_or_an_error(
            bytes in 1..90_000_usize,
            piece in 1..9_000_usize,
            at: prop::sample::Index,
        ) {
            let snapshot: Vec<u8> = (0..bytes).map(|at| (at * at / 9).to_le_bytes()[1]).collect();
            let mut image = pack(&snapshot);
            prop_assert_eq!(unpack(&image, piece).unwrap(), (Chain(6), snapshot.clone()));
            prop_assert_eq!(unpack(&snapshot, piece).unwrap(), (Chain::UNKNOWN, snapshot.clone()));
            // Without its magic it counts as a snapshot, whose own SHA-256 is wrong.
            let at = 7 + at.index(image.len() - 7);
            prop_assert!(unpack(&image[..at], piece).is_err());
            prop_assert!(unpack(&[&image[..], b"x"].concat(), piece).is_err());
            image[at] ^= 4;
            prop_assert!(unpack(&image, piece).ok().is_none_or(|(_, found)| found == snapshot));
        }
    }
}
