//! Frames of a client. Each has a short header here, so that most inputs get past the framing.
#![no_main]

use drystone_http2::{Config, Connection, Event, HeaderBlock, PREFACE};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let mut received = [&PREFACE[..], b"\0\0\0\x04\0\0\0\0\0"].concat();
    let mut rest = input;
    while let Some((&[length, kind, flags, stream], after)) = rest.split_first_chunk()
        && let Some((payload, after)) = after.split_at_checked(length.into())
    {
        // Some frames are filled up with zeros, so that windows run out.
        let blocks = if kind >= 0xf0 { 63 } else { 0 };
        received.extend([0, blocks, length, kind & 0xf, flags, 0, 0, 0, stream]);
        received.extend(payload);
        received.resize(received.len() + 256 * usize::from(blocks), 0);
        rest = after;
    }
    received.extend(rest);

    let mut config = Config::default();
    (config.stream_window_bytes, config.connection_window_bytes) = (65_535, 100_000);
    (config.streams_max, config.header_bytes_max, config.stream_errors_max) = (8, 1024, 16);
    let (mut connection, mut input) = (Connection::new(config), &received[..]);
    while let Ok(Some(event)) = connection.receive(&mut input, |head| head) {
        match event {
            Event::Request { stream, head, end, .. } => {
                assert!(head.bytes <= 1024);
                let headers = HeaderBlock::response(http::StatusCode::OK).with(&head.headers);
                connection.send_headers(stream, &headers, false);
                connection.send_data(stream, &[0; 20_000], end);
            }
            Event::Data { stream, data, .. } => connection.release(stream, data.len() / 2),
            Event::Pong => connection.shut_down(),
            Event::Reset(_) | Event::Handled => {}
        }
        while let Some(stream) = connection.next_writable() {
            connection.send_data(stream, &[0; 100], true);
        }
        connection.consume_output(usize::MAX);
    }
});
