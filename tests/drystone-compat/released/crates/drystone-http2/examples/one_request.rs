//! Answers a request that arrives byte by byte. The example `hello` does the same on a socket.

use drystone_http2::{Config, Connection, Event, HeaderBlock, PREFACE};

/// Empty settings, and `GET /index.html` on stream 1.
const FRAMES: &[u8] = b"\0\0\0\x04\0\0\0\0\0\0\0\x03\x01\x05\0\0\0\x01\x82\x86\x85";

fn main() -> Result<(), drystone_http2::Error> {
    let (mut connection, mut input) = (Connection::new(Config::default()), Vec::new());
    for byte in PREFACE.iter().chain(FRAMES) {
        input.push(*byte);
        let mut rest = input.as_slice();
        while let Some(event) = connection.receive(&mut rest, |head| head.uri)? {
            if let Event::Request { stream, head: uri, .. } = event {
                connection.send_headers(
                    stream,
                    &HeaderBlock::response(http::StatusCode::OK),
                    false,
                );
                connection.send_data(stream, uri.path().as_bytes(), true);
            }
        }
        // An incomplete frame stays for the next call.
        input = rest.to_vec();
    }
    eprintln!("to write: {}", connection.output().escape_ascii());
    Ok(())
}
