//! The state of a connection, its start and its end.

mod bandwidth;
mod control;
mod output;
mod receive;
mod send;
mod window;

use crate::frame::{self, CONNECTION, INITIAL_WINDOW_BYTES, U31_MAX, setting};
use crate::framer::Framer;
use crate::head::HeadCache;
use crate::{Config, Error, ErrorCode, StreamId, Timeout};
use std::collections::{BTreeMap, BTreeSet};
use window::ReceiveWindow;

/// Payloads of the server's pings.
const KEEPALIVE_PING: [u8; 8] = *b"liveness";
const SHUTDOWN_PING: [u8; 8] = *b"shutdown";

/// The effect of one received frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event<'a, H> {
    /// A new stream.
    Request {
        /// Its number.
        stream: StreamId,
        /// Its headers, as the caller converted them.
        head: H,
        /// Its `grpc-timeout`.
        timeout: Option<Timeout>,
        /// True if the request has no body.
        end: bool,
    },
    /// Part of a request body. Trailers appear as an empty final part.
    Data {
        /// The request's stream.
        stream: StreamId,
        /// The bytes. They use up the windows until [`Connection::release`] or the stream's end.
        data: &'a [u8],
        /// True for the last part.
        end: bool,
    },
    /// The client canceled an open stream, or caused an error on it. No response can be sent.
    Reset(StreamId),
    /// The response to [`Connection::ping`].
    Pong,
    /// The connection handled the frame itself.
    Handled,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Preface,
    FirstSettings,
    Frames,
    Failed(Error),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shutdown {
    No,
    /// The client was asked to open no more streams. Those that it has sent already are accepted.
    Announced,
    /// Streams after this one are ignored.
    After(StreamId),
}

/// A stream whose response has not ended.
#[derive(Debug)]
struct Stream {
    /// Negative if the client has lowered its initial window.
    send_window: i64,
    receive_window: ReceiveWindow,
    is_receiving: bool,
    is_widened: bool,
    /// Whether the caller has data that could not be sent.
    is_blocked: bool,
    framer: Framer,
    /// What is left of `content-length`.
    expected_bytes: Option<u64>,
}

/// The server side of one connection. `H` is the type that the caller converts a request's headers
/// into.
#[derive(Debug)]
pub struct Connection<H> {
    config: Config,
    phase: Phase,
    shutdown: Shutdown,
    heads: HeadCache<H>,
    partial_headers: Option<receive::PartialHeaders>,
    streams: BTreeMap<StreamId, Stream>,
    /// The newest stream that the client has opened.
    last_opened: StreamId,
    /// The highest stream that the server has reset. Frames of closed streams up to it are ignored,
    /// since the client may have sent them before it saw the reset.
    last_reset: StreamId,
    stream_errors: u32,
    receive_window: ReceiveWindow,
    send_window: i64,
    /// The client's setting for the window of a new stream.
    initial_send_window: i64,
    /// Blocked streams whose own window is open, and the one whose turn was last.
    writable: BTreeSet<StreamId>,
    last_writable: StreamId,
    /// The client has set the size of its header table, which the next block must confirm.
    must_resize_table: bool,
    bandwidth_pings: bandwidth::BandwidthPings,
    output: output::Output,
}

impl<H: Clone> Connection<H> {
    /// Creates a connection that expects the client's preface. Its output already contains the
    /// server's settings.
    #[must_use]
    pub fn new(mut config: Config) -> Self {
        for window in [&mut config.stream_window_bytes, &mut config.connection_window_bytes] {
            *window = (*window).clamp(INITIAL_WINDOW_BYTES, U31_MAX);
        }
        let mut connection = Self {
            config,
            phase: Phase::Preface,
            shutdown: Shutdown::No,
            heads: HeadCache::new(config.header_bytes_max as usize),
            partial_headers: None,
            streams: BTreeMap::new(),
            last_opened: CONNECTION,
            last_reset: CONNECTION,
            stream_errors: 0,
            receive_window: ReceiveWindow::new(config.connection_window_bytes),
            send_window: INITIAL_WINDOW_BYTES.into(),
            initial_send_window: INITIAL_WINDOW_BYTES.into(),
            writable: BTreeSet::new(),
            last_writable: CONNECTION,
            must_resize_table: false,
            bandwidth_pings: bandwidth::BandwidthPings::default(),
            output: output::Output::default(),
        };
        let mut settings = Vec::new();
        for (id, value) in [
            (setting::MAX_CONCURRENT_STREAMS, config.streams_max),
            (setting::INITIAL_WINDOW_SIZE, config.stream_window_bytes),
            (setting::MAX_HEADER_LIST_SIZE, config.header_bytes_max),
        ] {
            if value != u32::MAX {
                settings.extend(id.to_be_bytes().into_iter().chain(value.to_be_bytes()));
            }
        }
        connection.write(frame::SETTINGS, 0, CONNECTION, &settings);
        connection.extend_window(CONNECTION, config.connection_window_bytes - INITIAL_WINDOW_BYTES);
        connection
    }

    /// Sends a ping. The response arrives as [`Event::Pong`].
    pub fn ping(&mut self) {
        self.write(frame::PING, 0, CONNECTION, &KEEPALIVE_PING);
    }

    /// Begins a graceful shutdown. No request that the client has sent is lost.
    pub fn shut_down(&mut self) {
        if self.shutdown == Shutdown::No && !matches!(self.phase, Phase::Failed(_)) {
            self.shutdown = Shutdown::Announced;
            self.go_away(StreamId(U31_MAX), ErrorCode::NoError.because(""));
            // Its answer follows all requests that the client sent before it saw the GOAWAY.
            self.write(frame::PING, 0, CONNECTION, &SHUTDOWN_PING);
        }
    }

    /// Terminates the connection and all its streams. The caller then writes the output and closes
    /// the socket.
    pub fn fail(&mut self, error: Error) {
        if !matches!(self.phase, Phase::Failed(_)) {
            self.phase = Phase::Failed(error);
            self.streams.clear();
            self.writable.clear();
            let last =
                if let Shutdown::After(last) = self.shutdown { last } else { self.last_opened };
            self.go_away(last, error);
        }
    }

    /// Whether a graceful shutdown is complete, once the output is written.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        matches!(self.shutdown, Shutdown::After(_)) && self.streams.is_empty()
    }

    fn go_away(&mut self, last: StreamId, error: Error) {
        self.answer_held_ping();
        let numbers = [last.0, error.code as u32].map(u32::to_be_bytes);
        let payload = [numbers.as_flattened(), error.reason.as_bytes()].concat();
        self.write(frame::GOAWAY, 0, CONNECTION, &payload);
    }

    /// Forgets a stream, and gives its share of the connection's window back.
    fn close(&mut self, id: StreamId) -> Option<Stream> {
        let stream = self.streams.remove(&id)?;
        self.writable.remove(&id);
        self.release_connection(stream.receive_window.held());
        Some(stream)
    }
}
