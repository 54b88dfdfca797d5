#![doc = include_str!("../README.md")]
//!
//! # Model
//! There is one HTTP/2 connection per endpoint, opened on first use. Calls go to the connected
//! endpoints in turn. An unreachable endpoint is not tried again for a delay that doubles from 50
//! ms up to 2 s, and is then reconnected in the background while others serve the calls.
//! Connections are opened by a [`Dial`]: the system's sockets, unless [`Client::over`] gets another
//! one. Reads are retried on `UNAVAILABLE`; writes only if nothing was sent, which the transport
//! always knows.
//!
//! Renewals share a stream, and so do the watchers of [`Kv`]; tasks read both. A [`Watch`] and a
//! [`RangeStream`] are read by their callers, so they use further connections, 64 streams on each.
//!
//! # Invariants
//! * A write is sent again only if it is known to have had no effect. Grants and revocations of
//!   leases, alarms and transfers of leadership are repeated like reads, as in etcd's client.
//! * A watch returns each event once, in order, and complete revisions.
//! * Every wait has a limit in [`Config`], except streams, waits for other clients (locks, barriers,
//!   queues), and calls whose [`Timeouts::call`] is `None` and whose [`Retries::attempts_max`] allows it.

mod blocking;
mod cache;
mod client;
mod concurrency;
mod config;
mod dial;
mod endpoint;
mod error;
mod kv;
mod lease;
mod list;
mod members;
#[cfg(feature = "serde")]
pub mod naming;
mod snapshot;
#[cfg(feature = "dns")]
mod srv;
#[cfg(feature = "testing")]
pub mod testing;
#[cfg(feature = "tls")]
mod tls;
mod transport;
mod watch;

pub use blocking::BlockingClient;
pub use bytes::Bytes;
pub use cache::Cache;
pub use client::Client;
pub use concurrency::{
    Barrier, DoubleBarrier, Isolation, Leader, Leadership, LockGuard, Queue, Session, Stm,
};
#[cfg(not(feature = "tls"))]
pub use config::TlsSettings;
pub use config::{Config, Credentials, Retries, Timeouts, Windows};
#[doc(hidden)]
pub use dial::set_tcp_connector;
pub use dial::{Dial, Dialing, Stream, SystemDialer};
pub use drystone_api::etcdserverpb::range_request::{SortOrder, SortTarget};
pub use drystone_api::mvccpb::{Event, KeyValue};
/// etcd's messages and errors.
pub use drystone_api::{errors::EtcdError, etcdserverpb, mvccpb};
/// TLS from files, and the library behind it.
#[cfg(feature = "tls")]
pub use drystone_tls::{Connector, Pair, Settings as TlsSettings, Version as TlsVersion, rustls};
pub use endpoint::{Endpoint, EndpointError, Target};
pub use error::{Error, ErrorKind};
/// Methods for the streams of this crate, such as `try_next`.
#[doc(no_inline)]
pub use futures::TryStreamExt;
#[cfg(feature = "serde")]
pub use kv::JsonValue;
pub use kv::{Call, Compare, Field, Keys, Kv, ListUpdate, Update, Watcher};
pub use lease::KeepAlive;
pub use list::RangeStream;
pub use snapshot::SnapshotStream;
#[cfg(feature = "dns")]
pub use srv::{Resolver, SrvError, SrvTarget, discover_endpoints, lookup_srv};
#[cfg(feature = "tls")]
pub use tls::Tls;
/// gRPC's status codes, as returned by [`Error::code`].
pub use tonic::Code;
pub use transport::Transport;
pub use watch::{Watch, WatchOptions};

/// A condition of a transaction, as [`Compare`] builds it and [`LockGuard::is_owner`] returns it.
pub type Condition = etcdserverpb::Compare;
/// A clearer name for [`Windows`].
pub type FlowControl = Windows;
/// A clearer name for [`Stream`].
pub use dial::Stream as Connection;

/// Crates whose types are in this crate's signatures.
#[cfg(feature = "serde")]
pub use serde_json;
pub use {futures, http, prost, tonic, tower};
