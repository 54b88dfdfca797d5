//! Event dispatch to watchers: watch streams, catch-up, progress and slow readers.
//!
//! # What it is
//! [`Hub`] is the watch side of one member, without I/O. Clients open streams and create watchers
//! on them; the apply side publishes changes; responses are queued on each stream until the server
//! sends them. The rules are those of etcd's watch (`server/storage/mvcc` and
//! `server/etcdserver/api/v3rpc/watch.go` there).
//!
//! # What it is not
//! This crate has no sockets, threads, clock or store. It does not check permissions or fill in
//! cluster and member IDs. It reads past events through [`History`].
//!
//! # The model
//! A watcher is either *synced* or *unsynced*. [`Hub::publish`] finds the synced watchers of each
//! key and queues events on their streams. The lookup uses a map of keys and a tree of ranges, so
//! its cost grows with the number of matches. Each event is encoded once, and its bytes are shared.
//!
//! A watcher that starts in the past is unsynced. [`Hub::catch_up`] reads history for it in chunks,
//! and watchers at similar positions share those chunks.
//!
//! Each stream has a bounded queue. When the queue is full, a watcher with a matching event becomes
//! unsynced instead of buffering events, and catches up after the stream is drained. A slow reader
//! therefore uses bounded memory and never slows down the publisher. It misses no events unless
//! they are compacted first, in which case the watcher is canceled with the compacted revision.
//! No stream's queue limits another's. To bound all of them together, limit the number of streams.
//!
//! # Example
//! ```
//! use drystone_types::KeyRange;
//! use drystone_watch::{Config, Create, History, Hub, MemoryHistory, ResponseKind};
//! use std::time::Duration;
//!
//! let mut store = MemoryHistory::new();
//! store.put_one("a/1", "old");
//! let mut hub = Hub::new(Config::default(), 7, store.revision(), store.compacted());
//!
//! let stream = hub.open_stream(Duration::ZERO);
//! hub.create(stream, Create { start_revision: 2, ..Create::new(KeyRange::prefix(b"a/")) });
//! while hub.catch_up(&store, 1000)? {}
//! let change = store.put_one("a/2", "new");
//! hub.publish(&[change], &store);
//!
//! assert_eq!(hub.ready_streams(), [stream]);
//! let responses = hub.drain(stream, 1 << 20);
//! assert_eq!(responses[0].kind, ResponseKind::Created);
//! let events: usize = responses.iter().map(|response| response.events.len()).sum();
//! assert_eq!(events, 2);
//! # Ok::<(), drystone_watch::HistoryError>(())
//! ```
//!
//! # Invariants
//! * A watcher receives each event that matches its range, filters and revisions exactly once, in
//!   order; the events of one revision come in one response, unless it accepts fragments.
//! * `created` is the first response for a watch ID, and `canceled` is the last.
//! * A progress response comes after every event up to its revision and before every later one.
//! * Events are queued on streams only; a queue exceeds its bound by at most one response and one
//!   revision, apart from responses to requests (see [`Hub::accepts`]).
//! * A response with several revisions has at most [`Config::response_bytes_max`] bytes of events.
//! * [`Hub::publish`] never blocks or fails, regardless of readers and history.

mod config;
mod encode;
mod history;
mod hub;
mod index;
mod memory;
mod meter;
mod random;
mod response;
mod share;
mod stream;
mod watcher;

pub use config::Config;
pub use history::{Changes, History, HistoryError};
pub use hub::{Hub, Lag, Stats};
pub use memory::{MemoryHistory, Op};
#[doc(hidden)]
pub use meter::{EventMeter, QueueMeter};
pub use response::{Response, ResponseKind, WatchId};
#[doc(hidden)]
pub use share::Allowance;
pub use stream::StreamId;
pub use watcher::Create;

// The crates whose types are in the signatures.
pub use bytes;
pub use drystone_api as api;
pub use drystone_types as types;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
