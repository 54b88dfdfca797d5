//! Turns the gateway's body into whole responses, since a frame begins with its length.
//!
//! A stream has one piece for each response, which ends with a newline. A unary call has one response without a
//! newline, in several pieces if it is long.

use crate::range::streamed::PAGE_BYTES;
use bytes::Bytes;
use drystone_limits::memory::Reservation;
use futures::stream::{self, Stream, StreamExt as _};
use http_body::Body as _;
use http_body_util::BodyExt as _;
use tonic::Status;
use tonic::body::Body;

/// The parts of each response. If the call fails in the middle of a response, its error takes that response's place.
pub(super) fn responses(body: Body, memory: &Reservation) -> impl Stream<Item = Vec<Bytes>> {
    let responses = stream::try_unfold(body, move |mut body| async move {
        let parts = next_response(&mut body, memory).await?;
        Ok((!parts.is_empty()).then_some((parts, body)))
    });
    responses.map(|response: Result<_, Status>| {
        response.unwrap_or_else(|status| vec![drystone_gateway::error_json(&status).into()])
    })
}

/// Returns no parts at the end of the body.
async fn next_response(body: &mut Body, memory: &Reservation) -> Result<Vec<Bytes>, Status> {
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

        // While memory is short, the body continues only after its last piece was dropped.
        bytes += piece.len();
        parts.push(Bytes::copy_from_slice(&piece));
        drop(piece);
        reserve(memory, bytes).await?;
    }
    Ok(parts)
}

/// Waits until the call may hold so many bytes of JSON, and the page that is being converted.
async fn reserve(memory: &Reservation, bytes: usize) -> Result<(), Status> {
    let bytes_max = memory.memory.limit() / 2;
    if bytes > bytes_max {
        return Err(Status::resource_exhausted(format!(
            "the request was executed, but its response is larger than {bytes_max} bytes, which is \
             this member's limit for a WebSocket response: request fewer keys at a time with \
             `limit`, or use HTTP POST or gRPC"
        )));
    }
    // The ledger counts a converted response twice, but only the JSON is kept here.
    Ok(memory.expect(bytes / 2 + PAGE_BYTES).await?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_limits::memory::{Kind, Memory, counted_response};
    use http_body::Frame;
    use http_body_util::StreamBody;
    use std::sync::Arc;

    const PIECE_BYTES: usize = 100_000;

    /// The responses in a body with these pieces, while all memory is in use.
    async fn at_the_limit(pieces: Vec<Result<Bytes, Status>>) -> Vec<Vec<u8>> {
        let memory = Memory::of_member(Some(16 << 20));
        let _others = memory.open("others").charge(Kind::Buffer).of(memory.limit() + 1);
        assert!(memory.is_short());

        let call: Arc<Reservation> = memory.open("client");
        let frames = stream::iter(pieces).map(|piece| piece.map(Frame::data));
        let response = http::Response::new(Body::new(StreamBody::new(frames)));
        let body = counted_response(response, call.clone()).into_body();
        responses(body, &call).map(|parts| parts.concat()).collect().await
    }

    fn long(pieces: usize) -> Vec<Result<Bytes, Status>> {
        vec![Ok(vec![b'x'; PIECE_BYTES].into()); pieces]
    }

    #[tokio::test]
    async fn each_line_is_a_response_and_a_long_response_is_joined() {
        let lines = vec![Ok("one\n".into()), Ok("two\n".into())];
        assert_eq!(at_the_limit(lines).await, [b"one", b"two"]);
        assert!(at_the_limit(long(30)).await == [vec![b'x'; 30 * PIECE_BYTES]]);
    }

    #[tokio::test]
    async fn an_error_replaces_a_response_that_fails_or_is_too_large() {
        let failing = [long(2), vec![Err(Status::aborted("why"))]].concat();
        assert_eq!(at_the_limit(failing).await, [br#"{"code":10,"message":"why"}"#]);

        let [refusal] = &at_the_limit(long(50)).await[..] else { panic!("not one response") };
        assert!(refusal.starts_with(br#"{"code":8,"message":"the request was executed"#));
    }
}
