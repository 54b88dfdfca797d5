//! Errors and shutdown.

use super::*;

#[test]
fn a_shutdown_serves_the_requests_that_were_on_their_way() {
    let mut server = Server::new(|_| {});
    server.connection.shut_down();
    let [(GOAWAY, _, _, first), (PING, _, _, ping)] = &server.sent()[..] else {
        panic!("no GOAWAY")
    };
    assert_eq!(first, &[0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0]);
    assert!(!server.connection.is_finished());
    server.open(1, POST).unwrap();
    server.receive(&frame(PING, 1, 0, ping)).unwrap();
    assert_eq!(server.sent(), [(GOAWAY, 0, 0, vec![0, 0, 0, 1, 0, 0, 0, 0])]);
    assert_eq!(server.open(3, POST), None);
    assert!(!server.connection.is_finished());
    server.connection.send_headers(StreamId(1), &ok(), true);
    assert!(server.connection.is_finished());
}

#[test]
fn frames_that_cross_an_early_response_are_no_errors() {
    let mut server = Server::new(|config| config.stream_errors_max = 0);
    server.open(1, POST).unwrap();
    server.connection.send_headers(StreamId(1), &ok(), true);
    assert_eq!(server.sent()[1], reset(1, ErrorCode::NoError));
    for late in [
        frame(DATA, 0, 1, b"late"),
        frame(WINDOW_UPDATE, 0, 1, &[0, 0, 0, 1]),
        frame(HEADERS, END_HEADERS | END_STREAM, 1, &[]),
        frame(RST_STREAM, 0, 1, &[0; 4]),
    ] {
        assert_eq!(server.receive(&late), Ok(Event::Handled));
    }
    assert_eq!(server.sent(), []);
}

/// Resets that a client provokes would bypass the limits on those that it sends.
#[test]
fn cve_2025_8671_provoked_resets_end_the_connection() {
    let mut server = Server::new(|config| config.stream_errors_max = 5);
    let failed = (0..10).position(|n| {
        server.open(2 * n + 1, POST).unwrap();
        server.receive(&frame(WINDOW_UPDATE, 0, 2 * n + 1, &[0xff; 4])).is_err()
    });
    assert_eq!(failed, Some(5));
    assert_eq!(server.sent().pop().unwrap().0, GOAWAY);
}

/// The events and the output for input that arrives in pieces.
fn run(bytes: &[u8], piece_bytes: usize) -> (Vec<String>, Vec<u8>) {
    let mut connection = Connection::new(Config::default());
    let (mut events, mut input) = (Vec::new(), Vec::new());
    for piece in bytes.chunks(piece_bytes) {
        input.extend_from_slice(piece);
        let mut rest = &input[..];
        while let Ok(Some(event)) = connection.receive(&mut rest, |head| head) {
            events.push(format!("{event:?}"));
        }
        input = rest.to_vec();
    }
    (events, connection.output().to_vec())
}

proptest! {
    #[test]
    fn any_frames_have_the_same_effect_however_they_are_split(
        frames in vec((0_u8..11, any::<u8>(), 0_u32..4, vec(any::<u8>(), 0..9)), 0..8),
        piece_bytes in 1_usize..30,
    ) {
        let mut bytes = [hello(), frame(HEADERS, END_HEADERS, 1, POST)].concat();
        for (kind, flags, stream, payload) in frames {
            bytes.extend(frame(kind, flags, stream, &payload));
        }
        prop_assert_eq!(run(&bytes, piece_bytes), run(&bytes, bytes.len()));
    }
}
