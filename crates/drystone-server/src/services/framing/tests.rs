use super::*;
use drystone_api::etcdserverpb::RangeRequest;
use drystone_api::methods::{KV, Watch};
use drystone_limits::memory::{Demand, Memory, Payer};
use futures::{FutureExt as _, StreamExt as _, stream};
use http_body_util::{BodyExt as _, StreamBody};
use tonic::Code;

pub(in crate::services) fn messages(method: Method, body: Body, bytes_max: usize) -> Messages {
    let demand = Demand::of(method.path(), &http::HeaderMap::new());
    let call = Memory::of_member(None).open("client").call(&Payer::Connection, demand);
    Messages {
        body: Some(body),
        frames: Frames::default(),
        method,
        is_gzip: true,
        memory: call.buffer(),
        call,
        passed_bytes: 0,
        record: None,
        bytes_max,
        txn_ops_max: 128,
    }
}

fn put(frames: &[&'static [u8]], bytes_max: usize) -> Messages {
    let frames = frames.iter().map(|it| Ok::<_, Status>(Frame::data(Bytes::from(*it))));
    let body = Body::new(StreamBody::new(stream::iter(Vec::from_iter(frames))));
    messages(Method::KV(KV::Put), body, bytes_max)
}

#[tokio::test]
async fn a_message_is_passed_on_when_it_is_complete_or_cut_off() {
    let cases: [(&[&[u8]], &[usize]); 3] = [
        (&[b"\0\0\0", b"\0\x03a", b"bc", b"more"], &[8, 4]),
        (&[b"\0\0\0\0\x03", b"a"], &[6]),
        (&[], &[]),
    ];
    for (frames, expected) in cases {
        let mut body = put(frames, 3);
        let mut lengths = Vec::new();
        while let Some(frame) = body.frame().await {
            lengths.push(frame.unwrap().into_data().unwrap().len());
        }
        assert_eq!(lengths, expected);
    }
}

#[tokio::test]
async fn a_message_that_is_too_long_is_refused_at_its_header() {
    let mut body = put(&[b"\0\0\0\0\x04", b"ab", b"cd"], 3);
    let error = body.frame().await.unwrap().unwrap_err();
    assert_eq!(error.message(), "grpc: received message larger than max (4 vs. 3)");
    assert!(body.frame().await.is_none());
}

#[test]
fn a_request_is_decoded_whole_or_refused() {
    let decoded = |flag: u8, length: u32, message: &[u8]| {
        decode::<RangeRequest>(&[&[flag][..], &length.to_be_bytes(), message].concat().into(), 100)
    };
    let message = RangeRequest { key: "a".into(), ..Default::default() }.encode_to_vec();
    let length = u32::try_from(message.len()).unwrap();
    assert_eq!(decoded(0, length, &message).unwrap().key, "a");
    for (outcome, code) in [
        (decoded(1, length, &message), Code::Unimplemented),
        (decoded(0, 101, &[0; 101]), Code::ResourceExhausted),
        (decoded(0, u32::MAX, &[0; 300]), Code::ResourceExhausted),
        (decoded(0, 50, &message), Code::Internal),
        (decoded(0, 2, &[0xff, 0xff]), Code::Internal),
        (decode(&Bytes::new(), 100), Code::Internal),
    ] {
        assert_eq!(outcome.unwrap_err().code(), code);
    }
}

#[test]
fn a_stream_is_charged_for_its_current_message_only() {
    // An unknown field of 160,000 bytes.
    let message = framed(&[&[0x7a, 0x80, 0xe2, 0x09][..], &vec![0; 160_000]].concat());
    let frames = [message.clone(), message.clone()].map(|it| Ok::<_, Status>(Frame::data(it)));
    let body = Body::new(StreamBody::new(stream::iter(frames).chain(stream::pending())));
    let mut body = messages(Method::Watch(Watch::Watch), body, 1 << 20);

    // The call's fixed cost covers the first KiB.
    let charged = message.len() - (1 << 10);
    for expected in [charged, charged, 0] {
        assert_eq!(body.frame().now_or_never().is_some(), expected > 0);
        assert_eq!(body.call.memory.usage().bytes(), expected);
    }
}
