//! The server side of an HTTP/2 connection (RFC 9113) for gRPC, without I/O.
//!
//! # What it is
//! A [`Connection`] turns received bytes into [`Event`]s, and responses into bytes to send. It keeps
//! the states of streams, both directions of flow control, and the table of HPACK (RFC 7541).
//!
//! # What it is not
//! It has no socket, TLS, clock or task, and no client side. It ignores priorities and never pushes.
//! Timeouts and rate limits need a clock, so they are the caller's.
//!
//! # Model
//! 1. Read from the socket, and call [`Connection::receive`] until it returns `None`.
//! 2. Answer with [`Connection::send_headers`] and [`Connection::send_data`]. Data that flow control
//!    does not allow stays with the caller, until [`Connection::next_writable`] returns its stream.
//! 3. Write [`Connection::output`] with one system call.
//!
//! Clients repeat their headers. So the caller converts each distinct [`Head`] once, to a route for
//! example, and gets a clone of the result with later requests. `grpc-timeout` differs from call to
//! call, and is passed beside it. Responses use a [`HeaderBlock`], which can be encoded once.
//!
//! # Example
//! ```
//! use drystone_http2::{Config, Connection, Event, HeaderBlock, PREFACE};
//!
//! let settings = b"\0\0\0\x04\0\0\0\0\0";
//! let get = b"\0\0\x03\x01\x05\0\0\0\x01\x82\x86\x84";
//! let received = [&PREFACE[..], settings, get].concat();
//!
//! let mut connection = Connection::new(Config::default());
//! let mut input = received.as_slice();
//! while let Some(event) = connection.receive(&mut input, |head| head.uri.path() == "/")? {
//!     if let Event::Request { stream, head: true, .. } = event {
//!         connection.send_headers(stream, &HeaderBlock::response(http::StatusCode::OK), false);
//!         connection.send_data(stream, b"hello", true);
//!     }
//! }
//! assert!(connection.output().ends_with(b"hello"));
//! # Ok::<(), drystone_http2::Error>(())
//! ```
//!
//! # Invariants
//! * No input causes a panic.
//! * How the input is split into reads changes neither events nor output.
//! * No more data is sent than the client's windows allow.
//! * Memory is bounded by [`Config`], if the caller reads only while [`Connection::wants_input`].

mod config;
mod connection;
mod error;
mod frame;
mod head;
mod hpack;
mod timeout;

pub use config::{Config, NARROW_WINDOW_BYTES};
pub use connection::{Connection, Event};
pub use error::{Error, ErrorCode};
pub use frame::{PREFACE, StreamId};
pub use head::Head;
pub use hpack::HeaderBlock;
pub use timeout::Timeout;

// The crates whose types are in the signatures.
pub use http;
