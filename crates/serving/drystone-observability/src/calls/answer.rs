//! Information from the first bytes of a response.

use super::content::{bytes, number};
use super::frames::{HEAD_BYTES, Seen};

/// Bytes that are kept: gRPC's message header, the response header, and one more field.
const KEPT_BYTES: usize = 72;

/// The beginning and size of a response.
#[derive(Debug)]
pub(super) struct ResponseSummary {
    kept: [u8; KEPT_BYTES],
    kept_bytes: usize,
    /// Total size of its messages.
    pub(super) bytes: u64,
}

impl Default for ResponseSummary {
    fn default() -> Self {
        Self { kept: [0; KEPT_BYTES], kept_bytes: 0, bytes: 0 }
    }
}

impl ResponseSummary {
    /// Reads the next piece of the response.
    pub(super) fn see(&mut self, seen: Seen, data: &[u8]) {
        self.bytes += seen.bytes;
        let room = &mut self.kept[self.kept_bytes..];
        let more = room.len().min(data.len());
        room[..more].copy_from_slice(&data[..more]);
        self.kept_bytes += more;
    }

    /// The second field of its first message, if it is a number: how many keys were deleted, or
    /// whether a transaction succeeded.
    pub(super) fn second_field(&self) -> Option<u64> {
        number(self.message(), 2).map(i64::cast_unsigned)
    }

    /// The revision in the header of the first message. In a stream of chunks the header is one
    /// level deeper.
    pub(super) fn revision(&self, chunked: bool) -> Option<u64> {
        let message = self.message();
        let response = if chunked { bytes(message, 1)? } else { message };
        number(bytes(response, 1)?, 3).and_then(|revision| u64::try_from(revision).ok())
    }

    fn message(&self) -> &[u8] {
        self.kept[..self.kept_bytes].get(usize::from(HEAD_BYTES)..).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::etcdserverpb::{DeleteRangeResponse, ResponseHeader};
    use prost::Message as _;

    #[test]
    fn numbers_are_found_however_large_the_header_is() {
        for number in [0, 7, u64::MAX] {
            let signed = i64::from_ne_bytes(number.to_ne_bytes());
            let header = ResponseHeader {
                cluster_id: number,
                member_id: number,
                revision: signed,
                raft_term: number,
            };
            let response =
                DeleteRangeResponse { header: Some(header), deleted: signed, ..Default::default() };
            let mut frame = vec![0; usize::from(HEAD_BYTES)];
            frame.extend(response.encode_to_vec());
            frame.extend([7; 100]);
            let mut answered = ResponseSummary::default();
            for piece in frame.chunks(9) {
                answered.see(Seen { messages: 0, bytes: 9 }, piece);
            }
            assert_eq!(answered.second_field().unwrap_or_default(), number);
            let positive = u64::try_from(signed).ok().filter(|revision| *revision > 0);
            assert_eq!(answered.revision(false), positive);
        }
        assert_eq!(ResponseSummary::default().second_field(), None);
    }
}
