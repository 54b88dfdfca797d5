//! Turns the gateway's body into frames: one for each response.
//!
//! A stream has one piece for each response, which ends with a newline. A unary call has one response without a
//! newline, in several pieces if it is long. A frame begins with its length, so those pieces are collected first. If
//! that would take memory from other clients, the response is sent in fragments instead. No client of etcd can depend
//! on one frame there, because etcd does not serve lists over WebSocket.

use crate::range::streamed::PAGE_BYTES;
use bytes::Bytes;
use drystone_limits::memory::Reservation;
use futures::stream::{self, Stream};
use http_body::Body as _;
use http_body_util::BodyExt as _;
use tonic::Status;
use tonic::body::Body;

/// One response may collect this fraction of the memory for clients.
const COLLECTED_SHARE: usize = 16;

/// A response, or a fragment of one.
pub(super) struct TextFrame {
    pub(super) parts: Vec<Bytes>,
    pub(super) is_first: bool,
    pub(super) is_last: bool,
}

/// If the call fails in the middle of a response, its error takes that response's place. If fragments were sent
/// already, the frames end without the last one, so the client discards them.
pub(super) fn frames(body: Body, memory: &Reservation) -> impl Stream<Item = TextFrame> {
    stream::unfold(Some((body, true)), move |state| async move {
        let (mut body, is_first) = state?;
        match next_frame(&mut body, memory, is_first).await {
            Ok(frame) if frame.is_first && frame.parts.is_empty() => None,
            Ok(frame) => {
                let next = (body, frame.is_last);
                Some((frame, Some(next)))
            }
            Err(status) if is_first => {
                let parts = vec![drystone_gateway::error_json(&status).into()];
                Some((TextFrame { parts, is_first, is_last: true }, None))
            }
            Err(_) => None,
        }
    })
}

/// The frame has no parts at the end of the body.
async fn next_frame(
    body: &mut Body,
    memory: &Reservation,
    is_first: bool,
) -> Result<TextFrame, Status> {
    let mut parts = Vec::new();
    let mut bytes = 0;
    while let Some(frame) = body.frame().await {
        let mut piece = frame?.into_data().unwrap_or_default();
        let is_line = piece.ends_with(b"\n");
        if is_line || body.is_end_stream() {
            piece.truncate(piece.len() - usize::from(is_line));
            parts.push(piece);
            break;
        }

        bytes += piece.len();
        if !is_first || !may_collect(memory, bytes) {
            parts.push(piece);
            return Ok(TextFrame { parts, is_first, is_last: false });
        }
        // While memory is short, the body continues only after its last piece was dropped.
        parts.push(Bytes::copy_from_slice(&piece));
    }
    Ok(TextFrame { parts, is_first, is_last: true })
}

/// Whether the call may hold so many bytes of JSON, besides the page that is being converted.
fn may_collect(memory: &Reservation, bytes: usize) -> bool {
    // The ledger counts a converted response twice, but only the JSON is kept here. So one page is already paid for.
    bytes <= PAGE_BYTES
        || (bytes <= memory.memory.limit() / COLLECTED_SHARE
            && memory.try_expect(bytes / 2 + PAGE_BYTES))
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_limits::memory::{Kind, Memory, counted_response};
    use futures::StreamExt as _;
    use http_body::Frame;
    use http_body_util::StreamBody;
    use std::sync::Arc;

    const PIECE_BYTES: usize = 100_000;

    /// The size of each frame of a body with these pieces, and whether it is the first and the last of a response.
    async fn frames_of(
        pieces: Vec<Result<Bytes, Status>>,
        is_short: bool,
    ) -> Vec<(usize, bool, bool)> {
        let memory = Memory::of_member(Some(256 << 20));
        let used = if is_short { memory.limit() + 1 } else { 0 };
        let _others = memory.open("others").charge(Kind::Buffer).of(used);
        assert_eq!(memory.is_short(), is_short);

        let call: Arc<Reservation> = memory.open("client");
        let pieces = stream::iter(pieces).map(|piece| piece.map(Frame::data));
        let response = http::Response::new(Body::new(StreamBody::new(pieces)));
        let body = counted_response(response, call.clone()).into_body();
        frames(body, &call)
            .map(|it| (it.parts.concat().len(), it.is_first, it.is_last))
            .collect()
            .await
    }

    fn long(pieces: usize) -> Vec<Result<Bytes, Status>> {
        vec![Ok(vec![b'x'; PIECE_BYTES].into()); pieces]
    }

    #[tokio::test]
    async fn each_line_is_one_frame_and_so_is_a_response_in_pieces() {
        let lines = vec![Ok("one\n".into()), Ok([&[b'x'; 9 << 20][..], b"\n"].concat().into())];
        assert_eq!(frames_of(lines, true).await, [(3, true, true), (9 << 20, true, true)]);
        assert_eq!(frames_of(long(10), true).await, [(10 * PIECE_BYTES, true, true)]);
        assert_eq!(frames_of(long(60), false).await, [(60 * PIECE_BYTES, true, true)]);
    }

    #[tokio::test]
    async fn a_response_that_is_too_large_to_collect_is_served_in_fragments() {
        let frames = frames_of(long(600), false).await;
        assert_eq!(frames.iter().map(|(bytes, ..)| bytes).sum::<usize>(), 600 * PIECE_BYTES);
        for (n, (bytes, is_first, is_last)) in frames.iter().enumerate() {
            assert!(*bytes <= (128 << 20) / COLLECTED_SHARE + PIECE_BYTES);
            assert_eq!((*is_first, *is_last), (n == 0, n == frames.len() - 1));
        }
    }

    #[tokio::test]
    async fn a_response_that_fails_never_looks_complete() {
        let failing = |pieces| [long(pieces), vec![Err(Status::aborted("why"))]].concat();
        let error = r#"{"code":10,"message":"why"}"#;
        assert_eq!(frames_of(failing(2), true).await, [(error.len(), true, true)]);
        assert!(frames_of(failing(600), false).await.iter().all(|(.., is_last)| !is_last));
    }
}
