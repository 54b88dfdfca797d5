//! Counts the messages in a gRPC body. Each has a header of five bytes: a flag and its length.

/// The position in a body.
#[derive(Debug, Default)]
pub(super) struct Frames {
    /// Remaining bytes of the current message.
    left: usize,
    /// Received bytes of the next message's header, and the length so far.
    head_bytes: u8,
    length: u32,
}

/// The content of a piece of a body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// Messages that are complete with this piece.
    pub messages: u64,
    /// Bytes of messages without their headers.
    pub bytes: u64,
}

impl Seen {
    /// One whole message with its header.
    pub(super) fn message(bytes: &[u8]) -> Self {
        Self { messages: 1, bytes: (bytes.len() - usize::from(HEAD_BYTES)) as u64 }
    }
}

/// Length of a message's header.
pub(super) const HEAD_BYTES: u8 = 5;

impl Frames {
    /// Counts the next piece.
    pub(super) fn see(&mut self, mut piece: &[u8]) -> Seen {
        let mut seen = Seen::default();
        while !piece.is_empty() {
            if self.left > 0 {
                let taken = self.left.min(piece.len());
                self.left -= taken;
                seen.bytes += taken as u64;
                piece = &piece[taken..];
                seen.messages += u64::from(self.left == 0);
                continue;
            }
            // The flag is the first byte. The four bytes of the length shift it out.
            self.length = self.length << 8 | u32::from(piece[0]);
            self.head_bytes += 1;
            piece = &piece[1..];
            if self.head_bytes == HEAD_BYTES {
                self.left = self.length as usize;
                seen.messages += u64::from(self.left == 0);
                (self.head_bytes, self.length) = (0, 0);
            }
        }
        seen
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_counted_however_the_body_is_cut() {
        let mut body = Vec::new();
        for message in [&b"abc"[..], b"", &[7; 300], b"x"] {
            body.push(1);
            body.extend(u32::try_from(message.len()).unwrap().to_be_bytes());
            body.extend(message);
        }
        for size in 1..body.len() {
            let mut frames = Frames::default();
            let mut messages = 0;
            let mut bytes = 0;
            for piece in body.chunks(size) {
                let seen = frames.see(piece);
                messages += seen.messages;
                bytes += seen.bytes;
            }
            assert_eq!((messages, bytes), (4, 304), "in pieces of {size}");
        }
    }
}
