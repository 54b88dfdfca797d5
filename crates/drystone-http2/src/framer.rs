//! Decides where the DATA frames of a gRPC response begin and end.
//!
//! gRPC lets frames and messages end anywhere. But grpc-go begins a new frame for each message
//! (`controlbuf.go`), and clients such as Swoole's decode each frame as one message. So a frame never has bytes of
//! two messages, and only flow control splits a message that fits into a frame.

use crate::frame::PAYLOAD_BYTES_MAX;

/// The compression flag and the length before each message.
const PREFIX_BYTES: usize = 5;

/// Cuts and joins the pieces of one response. It copies only the start of a frame whose end has not arrived.
#[derive(Debug, Default)]
pub(crate) struct Framer {
    held: Vec<u8>,
    /// The bytes of the current message that are in no frame yet, including those that are held.
    left: usize,
}

/// The payload of one frame.
pub(crate) struct Payload<'a> {
    /// Its start, from earlier pieces.
    pub(crate) held: Vec<u8>,
    pub(crate) rest: &'a [u8],
}

impl Framer {
    /// Treats the next bytes as one message, for a response that has no length prefixes.
    pub(crate) fn expect_message(&mut self, bytes: usize) {
        self.left = bytes;
    }

    /// Takes the next frame from `piece`. Returns `None` if it took all of the piece, and the frame needs more.
    ///
    /// No frame exceeds `window`. A message that needs several frames anyway is also cut at `part_bytes_max`, and
    /// where its pieces end.
    #[inline]
    pub(crate) fn next<'a>(
        &mut self,
        piece: &mut &'a [u8],
        window: usize,
        part_bytes_max: usize,
    ) -> Option<Payload<'a>> {
        if self.left == 0 {
            let Some(length) = self.announced_length(piece) else { return self.hold(piece) };
            self.left = PREFIX_BYTES.saturating_add(length as usize);
        }

        let available = self.held.len() + piece.len();
        let bytes = if self.left <= PAYLOAD_BYTES_MAX {
            self.left.min(window)
        } else {
            self.left.min(window).min(part_bytes_max).min(available)
        };
        if available < bytes {
            return self.hold(piece);
        }

        self.left -= bytes;
        let mut held = std::mem::take(&mut self.held);
        if held.len() > bytes {
            self.held = held.split_off(bytes);
        }
        let (rest, later) = piece.split_at(bytes - held.len());
        *piece = later;
        Some(Payload { held, rest })
    }

    #[inline]
    fn announced_length(&self, piece: &[u8]) -> Option<u32> {
        let [_, length @ ..]: [u8; PREFIX_BYTES] = if self.held.is_empty() {
            *piece.first_chunk()?
        } else {
            let prefix = self.held.iter().chain(piece).take(PREFIX_BYTES).copied();
            Vec::from_iter(prefix).try_into().ok()?
        };
        Some(u32::from_be_bytes(length))
    }

    fn hold<'a>(&mut self, piece: &mut &'a [u8]) -> Option<Payload<'a>> {
        self.held.extend_from_slice(std::mem::take(piece));
        None
    }
}
