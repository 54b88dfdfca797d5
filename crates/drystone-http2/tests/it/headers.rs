//! Header blocks and their cache.

use super::*;

proptest! {
    /// The same bytes mean another token once the table has changed.
    #[test]
    fn a_request_never_gets_the_headers_of_another(steps in vec((0..3, 0_u8..3), 1..200)) {
        let mut server = Server::new(|_| {});
        let mut table: Vec<String> = Vec::new();
        for (stream, (how, n)) in (1..).step_by(2).zip(steps) {
            let (token, block) = match table.get(usize::from(n)) {
                Some(token) if how > 0 => (token.clone(), vec![0x80 | (62 + n)]),
                _ => {
                    table.insert(0, n.to_string().repeat(100));
                    (table[0].clone(), field("token", &table[0], true))
                }
            };
            let head = server.open(stream, &[POST, &block].concat()).unwrap();
            prop_assert_eq!(&head.headers["token"], &token);
        }
        prop_assert!(server.conversions <= 3);
    }
}

#[test]
fn headers_that_differ_only_in_their_timeout_are_converted_once() {
    let mut server = Server::new(|_| {});
    for n in 0..300 {
        let text = format!("{}m", n / 4);
        let block = [POST, &field("grpc-timeout", &text, n < 150)].concat();
        let headers = frame(HEADERS, END_HEADERS, 2 * n + 1, &block);
        let Ok(Event::Request { timeout, .. }) = server.receive(&headers) else { panic!("{n}") };
        assert_eq!(timeout.unwrap().to_string(), text);
    }
    assert_eq!(server.conversions, 1);
}

#[test]
fn refused_requests_still_change_the_table() {
    let mut server = Server::new(|config| (config.streams_max, config.header_bytes_max) = (1, 300));
    let adding = |value, more: &[u8]| [POST, more, &field("a", value, true)].concat();
    assert_eq!(server.open(1, &adding("malformed", &field("Upper", "", false))), None);
    assert_eq!(server.sent(), [reset(1, ErrorCode::Protocol)]);
    assert_eq!(server.open(3, &adding("large", &[0x80 | 62; 1000])), None);
    assert!(server.sent()[0].3.ends_with(b"431"));
    server.open(5, POST).unwrap();
    assert_eq!(server.open(7, &adding("many", &[])), None);
    assert_eq!(server.sent(), [reset(7, ErrorCode::RefusedStream)]);
    server.connection.reset(StreamId(5), ErrorCode::Cancel);
    let head = server.open(9, &[POST, &[0x80 | 62, 0x80 | 63, 0x80 | 64]].concat()).unwrap();
    assert_eq!(Vec::from_iter(head.headers.values()), ["many", "large", "malformed"]);
}

#[test]
fn an_endless_block_ends_the_connection() {
    for bytes in [0, 1, 16 << 10] {
        let mut server = Server::new(|_| {});
        server.receive(&frame(HEADERS, 0, 1, POST)).unwrap();
        let more = frame(CONTINUATION, 0, 1, &vec![0x90; bytes]);
        let error = (0..10).find_map(|_| server.receive(&more).err());
        assert_eq!(error.unwrap().code, ErrorCode::EnhanceYourCalm);
    }
}

#[test]
fn a_long_response_block_is_split_and_confirms_the_size_of_the_table() {
    let mut server = Server::new(|_| {});
    server.receive(&frame(SETTINGS, 0, 0, &[0, 1, 0, 0, 0, 0])).unwrap();
    server.open(1, POST).unwrap();
    server.sent();
    let long = (http::header::SERVER, "x".repeat(20_000).try_into().unwrap());
    server.connection.send_headers(StreamId(1), &ok().with(&[long].into_iter().collect()), true);
    let [(HEADERS, END_STREAM, 1, first), (CONTINUATION, END_HEADERS, 1, second), _] =
        &server.sent()[..]
    else {
        panic!("other frames")
    };
    assert_eq!(first[..8], [0x20, 0x88, 0x0f, 54 - 15, 0x7f, 0xa1, 0x9b, 0x01]);
    assert_eq!(first.len() + second.len(), 20_008);
}
