//! A connection as its client sees it. `drystone-conformance` also runs h2spec against the server.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod bandwidth;
mod flow;
mod headers;
mod lifecycle;
mod messages;
mod wire;

use drystone_http2::{Config, Connection, Error, ErrorCode, Event, Head, HeaderBlock, StreamId};
use proptest::collection::vec;
use proptest::prelude::*;
use wire::*;

const RST_STREAM: u8 = 3;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;

/// A frame of the server: kind, flags, stream and payload.
type Sent = (u8, u8, u32, Vec<u8>);

struct Server {
    connection: Connection<Head>,
    conversions: usize,
}

impl Server {
    /// A connection after the handshake.
    fn new(change: impl FnOnce(&mut Config)) -> Self {
        let mut config = Config::default();
        change(&mut config);
        let mut server = Self { connection: Connection::new(config), conversions: 0 };
        server.receive(&hello()).unwrap();
        server.sent();
        server
    }

    fn receive<'a>(&mut self, mut frame: &'a [u8]) -> Result<Event<'a, Head>, Error> {
        let event = self.connection.receive(&mut frame, |head| {
            self.conversions += 1;
            head
        });
        event.map(Option::unwrap)
    }

    /// Opens a stream; `None` if the request is refused.
    fn open(&mut self, stream: u32, block: &[u8]) -> Option<Head> {
        match self.receive(&frame(HEADERS, END_HEADERS, stream, block)).unwrap() {
            Event::Request { head, .. } => Some(head),
            _ => None,
        }
    }

    fn sent(&mut self) -> Vec<Sent> {
        let output = Vec::from_iter(self.connection.output_slices()).concat();
        let mut rest = output.as_slice();
        let mut frames = Vec::new();
        while let Some(head) = rest.split_off(..9) {
            let payload = rest.split_off(..number(&head[..3]) as usize).unwrap();
            assert!(payload.len() <= 16 << 10);
            frames.push((head[3], head[4], number(&head[5..]), payload.to_vec()));
        }
        self.connection.consume_output(output.len());
        frames
    }
}

fn number(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0, |number, byte| number << 8 | u32::from(*byte))
}

fn reset(stream: u32, code: ErrorCode) -> Sent {
    (RST_STREAM, 0, stream, (code as u32).to_be_bytes().to_vec())
}

fn ok() -> HeaderBlock {
    HeaderBlock::response(http::StatusCode::OK)
}
