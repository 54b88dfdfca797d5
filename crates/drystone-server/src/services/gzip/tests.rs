//! Requests and responses in pieces of any size, and messages that are too large.

use super::*;
use crate::services::framing::Messages;
use crate::services::framing::tests::messages;
use drystone_api::methods::{KV, Method};
use futures::stream;
use http_body_util::{BodyExt as _, StreamBody};
use tonic::Code;

fn plain(message: &[u8]) -> Vec<u8> {
    let mut framed = vec![0];
    framed.extend(u32::try_from(message.len()).unwrap().to_be_bytes());
    framed.extend(message);
    framed
}

fn cut(bytes: &[u8], size: usize) -> Body {
    let pieces: Vec<_> = bytes.chunks(size).map(Bytes::copy_from_slice).collect();
    let frames = pieces.into_iter().map(|piece| Ok::<_, Status>(Frame::data(piece)));
    Body::new(StreamBody::new(stream::iter(frames)))
}

fn decompressed(body: Body, bytes_max: usize) -> Messages {
    messages(Method::KV(KV::Put), body, bytes_max)
}

/// Makes sure that the next message is compressed, however slow the machine has been.
fn renew_budget() {
    BUDGET.set(Budget { repaid_at: Instant::now() });
}

async fn collected(body: impl HttpBody<Data = Bytes, Error = Status>) -> Result<Bytes, Status> {
    Ok(Box::pin(body).collect().await?.to_bytes())
}

#[tokio::test]
async fn what_is_zipped_here_is_what_is_read_here_however_it_is_cut() {
    let long = vec![b'x'; ANSWER_BYTES_MAX + 1];
    let messages = [&[7; 3_000][..], b"a", b"", &long, b"after"];
    let clear: Vec<u8> = messages.iter().flat_map(|message| plain(message)).collect();
    for size in [1_000, 65_536, usize::MAX] {
        renew_budget();
        let zipping = CompressedBody { body: cut(&clear, size), held: BytesMut::new(), passing: 0 };
        let zipped = collected(zipping).await.unwrap();
        assert!(
            zipped.len() < clear.len() && zipped.len() > long.len(),
            "the long one is as it was"
        );
        let bytes_max = long.len();
        let unzipped = decompressed(cut(&zipped, size), bytes_max);
        assert!(collected(unzipped).await.unwrap() == clear, "in pieces of {size}");
    }
}

#[test]
fn a_thread_compresses_for_half_of_its_time_after_a_burst() {
    let start = Instant::now();
    let step = Duration::from_millis(10);
    // An hour without work earns no more than one burst.
    let mut budget = Budget { repaid_at: start };
    let steps = (0..1_000).map(|number| start + Duration::from_secs(3_600) + number * step);
    let compresses = Vec::from_iter(steps.map(|now| {
        let compresses = !budget.is_spent(now);
        if compresses {
            budget = budget.after(now, step);
        }
        compresses
    }));

    assert_eq!(compresses.iter().take_while(|it| **it).count(), 11);
    assert_eq!(compresses.iter().filter(|it| **it).count(), 505);
}

#[tokio::test]
async fn compression_is_charged_and_messages_beyond_the_budget_are_sent_unchanged() {
    let clear = [plain(&[7; 3_000]), plain(b""), plain(b"after")].concat();
    let sent = |size| collected(compressed(Response::new(cut(&clear, size))).into_body());
    renew_budget();
    let before = BUDGET.get().repaid_at;
    assert!(sent(usize::MAX).await.unwrap().len() < 200);
    assert!(BUDGET.get().repaid_at > before);

    BUDGET.set(Budget { repaid_at: before + Duration::from_secs(3_600) });
    for size in [1, 1_000, usize::MAX] {
        assert!(sent(size).await.unwrap() == clear, "in pieces of {size}");
    }
}

#[tokio::test]
async fn a_small_request_does_not_expand_beyond_the_limit() {
    let read = |bytes: Vec<u8>| collected(decompressed(cut(&bytes, 100), 10_000));
    let fits = compress(&[0; 10_000]).to_vec();
    assert!(fits.len() < 200);
    assert_eq!(read(fits).await.unwrap().len(), 10_005);
    let bomb = compress(&vec![0; 100 << 20]).to_vec();
    let text = "grpc: received message larger than max";
    assert!(read(bomb).await.unwrap_err().message().starts_with(text));
    let smaller = compress(&vec![0; 5 << 20]).to_vec();
    assert!(smaller.len() < 30_000);
    let refused = collected(decompressed(cut(&smaller, 100), 30_000));
    let refused = refused.await.unwrap_err();
    assert_eq!(refused.code(), Code::ResourceExhausted);
    assert!(refused.message().contains("after decompression larger than max 30000"), "{refused}");
    let mut damaged = compress(b"abc").to_vec();
    damaged[8] ^= 0xff;
    assert_eq!(read(damaged).await.unwrap_err().code(), Code::Internal);
    // An incomplete message is passed on, so that the reader reports the error.
    assert_eq!(read(vec![1, 0, 0]).await.unwrap(), [1, 0, 0][..]);
}

#[tokio::test]
async fn an_answer_is_compressed_if_its_client_accepts_that() {
    let clear = plain(&[b'x'; 5_000]);
    for (encoding, accepted, answers) in [
        (None, Some("gzip"), None),
        (Some("gzip"), None, Some("gzip")),
        (Some("gzip"), Some("identity, gzip"), Some("gzip")),
        (Some("gzip"), Some("identity"), None),
        (Some("identity"), None, None),
    ] {
        let mut headers = HeaderMap::new();
        for (name, value) in [(ENCODING, encoding), (ACCEPT_ENCODING, accepted)] {
            if let Some(value) = value {
                headers.insert(name, HeaderValue::from_static(value));
            }
        }
        let is_gzip = take_encoding(&mut headers);
        assert_eq!(is_gzip, encoding == Some("gzip"));
        assert_ne!(headers.get(ENCODING), Some(&GZIP));

        renew_budget();
        let mut answer = Response::new(cut(&clear, usize::MAX));
        if is_gzip && accepts_gzip(&headers) {
            answer = compressed(answer);
        }
        let text = answer.headers().get(ENCODING).map(|value| value.to_str().unwrap());
        assert_eq!(text, answers, "{encoding:?} {accepted:?}");
        let body = answer.into_body().collect().await.unwrap().to_bytes();
        assert_eq!(body.len() < 200, answers.is_some());
        let unzipped = decompressed(cut(&body, 9), 10_000);
        assert!(collected(unzipped).await.unwrap() == clear);
    }
}
