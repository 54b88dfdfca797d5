//! Where the frames of a gRPC response begin and end.

use super::*;
use bytes::{Buf as _, Bytes};
use drystone_http2::FramedBody;
use http_body::{Body, Frame};
use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

const FRAME_BYTES: usize = 16 << 10;
const STREAM: StreamId = StreamId(1);

/// Messages with their prefixes, and the same bytes in pieces that end anywhere.
fn messages_and_pieces() -> impl Strategy<Value = (Vec<Vec<u8>>, Vec<Bytes>)> {
    let length = prop_oneof![0..9_u32, 0..300_u32, 16_370..16_390_u32, 0..50_000_u32];
    let cut = prop_oneof![1..9_usize, 1..900_usize, 1..70_000_usize];
    (vec(length, 1..12), vec(cut, 1..9)).prop_map(|(lengths, cuts)| {
        let message = |length: u32| {
            let content = (0..=250).cycle().take(length as usize);
            Vec::from_iter([0].into_iter().chain(length.to_be_bytes()).chain(content))
        };
        let messages = Vec::from_iter(lengths.into_iter().map(message));

        let mut rest = Bytes::from(messages.concat());
        let piece = |cut: usize| (!rest.is_empty()).then(|| rest.split_to(cut.min(rest.len())));
        let pieces = cuts.into_iter().cycle().map_while(piece).collect();
        (messages, pieces)
    })
}

/// Checks that the frames are exactly these messages, and that none has bytes of two. Returns whether a message
/// that fits into a frame was split.
fn splits_a_short_message(messages: &[Vec<u8>], frames: &[Vec<u8>]) -> bool {
    let mut frames = frames.iter();
    let mut has_split = false;
    for message in messages {
        let mut received = frames.next().unwrap().clone();
        while received.len() < message.len() {
            has_split |= message.len() <= FRAME_BYTES;
            received.extend(frames.next().unwrap());
        }
        assert!(received == *message, "{} bytes instead of {}", received.len(), message.len());
    }
    assert!(frames.next().is_none());
    has_split
}

fn take_payloads(server: &mut Server) -> impl Iterator<Item = Vec<u8>> + use<> {
    server.sent().into_iter().filter(|it| it.0 == DATA).map(|it| it.3)
}

/// A server with one stream, whose window has this size. The connection's window never closes.
fn server_with_window(window: u32, output_bytes_max: usize) -> Server {
    let mut server = Server::new(|config| config.output_bytes_max = output_bytes_max);
    server.receive(&frame(WINDOW_UPDATE, 0, 0, &(1_u32 << 30).to_be_bytes())).unwrap();
    set_initial_window(&mut server, window);
    server.open(STREAM.0, POST).unwrap();
    server
}

fn set_initial_window(server: &mut Server, window: u32) {
    server.receive(&frame(SETTINGS, 0, 0, &[&[0, 4][..], &window.to_be_bytes()].concat())).unwrap();
}

struct Pieces(std::vec::IntoIter<Bytes>);

impl Body for Pieces {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        Poll::Ready(self.0.next().map(|piece| Ok(Frame::data(piece))))
    }
}

proptest! {
    #[test]
    fn neither_pieces_nor_a_full_output_split_a_short_message(
        (messages, pieces) in messages_and_pieces(),
        output_bytes_max in 1_000..100_000_usize,
        is_written_after_each_piece: bool,
    ) {
        let mut server = server_with_window(1 << 30, output_bytes_max);
        let mut frames = Vec::new();
        for mut piece in pieces {
            while !piece.is_empty() {
                piece.advance(server.connection.send_messages(STREAM, &piece));
                prop_assert!(server.connection.wants_input());
                prop_assert!(server.connection.output_bytes() < output_bytes_max + FRAME_BYTES + 9);

                if !piece.is_empty() || is_written_after_each_piece {
                    frames.extend(take_payloads(&mut server));
                    let writable = (!piece.is_empty()).then_some(STREAM);
                    prop_assert_eq!(server.connection.next_writable(), writable);
                }
            }
        }
        frames.extend(take_payloads(&mut server));
        prop_assert!(!splits_a_short_message(&messages, &frames));
    }

    /// After each attempt, the client sets the window to a new size.
    #[test]
    fn a_message_is_sent_as_far_as_a_changing_window_allows(
        (messages, pieces) in messages_and_pieces(),
        windows in vec(prop_oneof![1..9_u32, 100..30_000_u32], 1..5),
    ) {
        let mut server = server_with_window(0, 1 << 20);
        let mut windows = windows.into_iter().chain([5_000]).cycle();
        let mut frames = Vec::new();
        let mut sent = 0;
        for mut piece in pieces {
            while !piece.is_empty() {
                let window = windows.next().unwrap();
                set_initial_window(&mut server, sent + window);
                piece.advance(server.connection.send_messages(STREAM, &piece));

                let new = Vec::from_iter(take_payloads(&mut server));
                let bytes = u32::try_from(new.concat().len()).unwrap();
                let is_blocked = !piece.is_empty();
                prop_assert!(bytes == window || (bytes < window && !is_blocked));
                sent += bytes;
                frames.extend(new);
            }
        }
        splits_a_short_message(&messages, &frames);
    }

    #[test]
    fn a_framed_body_has_a_piece_for_each_short_message((messages, pieces) in messages_and_pieces()) {
        let mut body = FramedBody::new(Pieces(pieces.into_iter()));
        let context = &mut Context::from_waker(Waker::noop());
        let mut frames = Vec::new();
        while let Poll::Ready(Some(Ok(frame))) = Pin::new(&mut body).poll_frame(context) {
            frames.push(frame.into_data().unwrap().to_vec());
        }
        prop_assert!(!splits_a_short_message(&messages, &frames));
    }
}

#[test]
fn the_frames_of_many_messages_are_one_write() {
    let mut server = server_with_window(1 << 30, 1 << 20);
    server.sent();
    let messages = Bytes::from([0, 0, 0, 0, 1, 7].repeat(100));

    assert_eq!(server.connection.send_messages(STREAM, &messages), messages.len());
    assert_eq!(server.connection.output(), frame(DATA, 0, STREAM.0, &messages[..6]).repeat(100));
}

#[test]
fn a_full_output_does_not_split_other_short_data() {
    let mut server = server_with_window(1 << 30, 1_000);
    assert_eq!(server.connection.send_data(STREAM, &[7; 10_000], false), 10_000);
    assert_eq!(server.connection.send_data(STREAM, &[7; 10], false), 0);
    assert!(take_payloads(&mut server).eq([vec![7; 10_000]]));
}
