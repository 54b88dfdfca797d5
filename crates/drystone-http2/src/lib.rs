//! The server side of an HTTP/2 connection (RFC 9113) for gRPC, without I/O.
//!
//! # What it is
//! A [`Connection`] turns received bytes into [`Event`]s, and responses into bytes to send. It
//! tracks stream states, flow control in both directions, and the HPACK table (RFC 7541).
//!
//! # What it is not
//! The crate has no sockets, TLS, clock or tasks, and does not implement the client side. It
//! ignores priorities and never pushes. Timeouts and rate limits need a clock, so the caller is
//! responsible for them.
//!
//! # Model
//! 1. Read from the socket, and call [`Connection::receive`] until it returns `None`.
//! 2. Respond with [`Connection::send_headers`], and [`Connection::send_messages`] or
//!    [`Connection::send_data`]. Keep any data that flow control does not allow yet, until
//!    [`Connection::next_writable`] returns its stream.
//! 3. Write [`Connection::output`] with one system call.
//!
//! Clients tend to repeat their headers, so the caller converts each distinct [`Head`] only once
//! (to a route, for example) and receives a clone of the result with later requests. `grpc-timeout`
//! differs between requests, so it is passed separately. Responses use a [`HeaderBlock`], which can
//! be encoded once and reused.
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
//! * Events and output do not depend on how the input is split into reads.
//! * No more data is sent than the client's windows allow.
//! * Each gRPC message begins a new DATA frame. Only flow control splits one that fits into a frame.
//! * Memory is bounded by [`Config`], provided that the caller reads only while
//!   [`Connection::wants_input`] is true.

mod body;
mod config;
mod connection;
mod error;
mod frame;
mod framer;
mod head;
mod hpack;
mod timeout;

pub use body::FramedBody;
pub use config::{Config, NARROW_WINDOW_BYTES};
pub use connection::{Connection, Event};
pub use error::{Error, ErrorCode};
pub use frame::{PREFACE, StreamId};
pub use head::Head;
pub use hpack::HeaderBlock;
pub use timeout::Timeout;

// The crates whose types are in the signatures.
pub use http;
pub use http_body;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
