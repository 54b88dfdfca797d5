//! gRPC's framing: a compression flag and a length before each message.
//!
//! tonic's reader allocates the announced length at the first byte, and keeps its largest buffer for as long as the
//! stream is open. [`Frames`] allocates only for bytes that have arrived, and keeps nothing between messages.

use bytes::Bytes;

/// The size of the flag and the length.
pub const HEADER_BYTES: usize = 5;

/// The length of the first message, once its header is complete.
#[inline]
pub fn length(bytes: &[u8]) -> Option<usize> {
    let [_, length @ ..] = *bytes.first_chunk::<HEADER_BYTES>()?;
    Some(u32::from_be_bytes(length) as usize)
}

/// Adds the header to an uncompressed message.
pub fn framed(message: &[u8]) -> Bytes {
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX);
    [&[0][..], &length.to_be_bytes(), message].concat().into()
}

/// A header has announced a message of this length, which exceeds the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooLong(pub usize);

/// Splits the data of a body into messages.
#[derive(Debug, Default)]
pub struct Frames {
    /// The start of a message that spans several pieces of data.
    partial: Vec<u8>,
    /// The unread part of the last piece, which keeps all `piece_bytes` in memory.
    rest: Bytes,
    piece_bytes: usize,
}

impl Frames {
    /// Adds data, after [`Self::take`] has returned `None`.
    pub fn push(&mut self, data: Bytes) {
        assert!(self.rest.is_empty(), "the previous data was not taken");
        (self.piece_bytes, self.rest) = (data.len(), data);
    }

    /// The next message with its header, if it is complete.
    pub fn take(&mut self, bytes_max: usize) -> Result<Option<Bytes>, TooLong> {
        if self.partial.is_empty()
            && let Some(length) = length(&self.rest).filter(|length| *length <= bytes_max)
            && self.rest.len() - HEADER_BYTES >= length
        {
            return Ok(Some(self.rest.split_to(HEADER_BYTES + length)));
        }

        loop {
            let wanted = match length(&self.partial) {
                Some(length) if length > bytes_max => return Err(TooLong(length)),
                length => HEADER_BYTES + length.unwrap_or(0),
            };
            let held = self.partial.len();
            if held == wanted {
                return Ok(Some(self.take_partial()));
            }
            if self.rest.is_empty() {
                return Ok(None);
            }

            let more = self.rest.split_to(self.rest.len().min(wanted - held));
            if held + more.len() > self.partial.capacity() {
                self.partial.reserve_exact(more.len().max(held).min(wanted - held));
            }
            self.partial.extend_from_slice(&more);
        }
    }

    /// What has arrived of an incomplete message.
    pub fn take_partial(&mut self) -> Bytes {
        std::mem::take(&mut self.partial).into()
    }

    /// The received bytes that were not taken yet.
    pub fn pending_bytes(&self) -> usize {
        self.partial.len() + self.rest.len()
    }

    /// The memory that these bytes take.
    pub fn allocated_bytes(&self) -> usize {
        self.partial.capacity() + if self.rest.is_empty() { 0 } else { self.piece_bytes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn messages_are_found_however_they_are_cut_and_leave_nothing_behind(
            lengths in prop::collection::vec(0..300_usize, 0..8),
            piece_bytes in 1..700_usize,
        ) {
            let messages = Vec::from_iter(lengths.iter().map(|it| framed(&vec![7; *it])));
            let (mut frames, mut found) = (Frames::default(), Vec::new());
            for piece in messages.concat().chunks(piece_bytes) {
                frames.push(Bytes::copy_from_slice(piece));
                found.extend(std::iter::from_fn(|| frames.take(300).unwrap()));
                prop_assert!(frames.allocated_bytes() <= 2 * frames.pending_bytes());
            }
            prop_assert_eq!((found, frames.allocated_bytes()), (messages, 0));
        }

        #[test]
        fn any_bytes_are_messages_or_too_long(bytes in prop::collection::vec(0..3_u8, 0..64)) {
            let mut frames = Frames::default();
            frames.push(bytes.clone().into());
            let taken: usize = std::iter::from_fn(|| frames.take(2).ok()?).map(|it| it.len()).sum();
            prop_assert_eq!(taken + frames.pending_bytes(), bytes.len());
        }
    }

    #[test]
    fn a_long_message_is_refused_at_its_header() {
        let mut frames = Frames::default();
        frames.push(framed(&[0; 11]).slice(..HEADER_BYTES));
        assert_eq!(frames.take(10), Err(TooLong(11)));
    }
}
