#![doc = include_str!("../README.md")]
//!
//! # Model
//! The client opens one HTTP/2 connection per endpoint, on first use, and sends requests to the
//! connected endpoints round-robin. An unreachable endpoint is skipped for a backoff period that
//! doubles from 50 ms up to 2 s. It is then reconnected in the background while the other endpoints
//! serve requests. A [`Dial`] opens the connections. By default it uses the system's sockets; pass
//! a different one to [`Client::over`]. Reads are retried on `UNAVAILABLE`. Writes are retried only
//! if nothing was sent, which the transport always knows.
//!
//! Lease renewals share one stream, and the watchers of [`Kv`] share another. Background tasks read
//! both streams. A [`raw::Watch`] or a [`RangeStream`] is read by its caller, so these streams use
//! separate connections, with 64 streams per connection. Once the client has sent 32 KiB to an
//! endpoint, renewals move to a connection of their own too, so that they do not queue behind uploads.
//!
//! # Invariants
//! * A write is resent only if it is known to have had no effect. As in etcd's client, lease
//!   grants, lease revocations, alarm requests and leadership transfers are retried like reads.
//! * A watch returns each event once and in order, and never splits a revision.
//! * [`Config`] limits every wait, with three exceptions: streams, waits for other clients (locks,
//!   barriers, queues), and requests whose [`Timeouts::call`] is `None` and that
//!   [`Retries::attempts_max`] allows to keep retrying.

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
pub use config::{Config, Credentials, FlowControl, Retries, Timeouts};
#[doc(hidden)]
pub use dial::set_tcp_connector;
pub use dial::{Connection, Dial, Dialing, SystemDialer};
pub use drystone_api::etcdserverpb::range_request::{SortOrder, SortTarget};
pub use drystone_api::mvccpb::{Event, KeyValue};
/// etcd's messages and errors.
pub use drystone_api::{errors::EtcdError, etcdserverpb, mvccpb};
/// File-based TLS settings, and the underlying TLS library.
#[cfg(feature = "tls")]
pub use drystone_tls::{Connector, Pair, Settings as TlsSettings, Version as TlsVersion, rustls};
pub use endpoint::{Endpoint, EndpointError, Target};
pub use error::{Cause, Error, ErrorKind};
/// Methods for the streams of this crate, such as `try_next`.
#[doc(no_inline)]
pub use futures::TryStreamExt;
#[cfg(feature = "serde")]
pub use kv::JsonValue;
pub use kv::{Call, Compare, Field, Keys, Kv, ListUpdate, Update, Watcher};
pub use list::RangeStream;
pub use snapshot::SnapshotStream;
#[cfg(feature = "dns")]
pub use srv::{Resolver, SrvError, SrvTarget, discover_endpoints, lookup_srv};
#[cfg(feature = "tls")]
pub use tls::Tls;
/// gRPC's status codes, as returned by [`Error::code`].
pub use tonic::Code;
pub use watch::WatchOptions;

/// A transaction condition, as built by [`Compare`] or returned by [`LockGuard::is_owner`].
pub type Condition = etcdserverpb::Compare;

/// The streams and connections below [`Kv`], with etcd's messages.
pub mod raw {
    pub use crate::lease::KeepAlive;
    pub use crate::transport::Transport;
    pub use crate::watch::Watch;
}

/// Crates whose types appear in this crate's API.
#[cfg(feature = "serde")]
pub use serde_json;
pub use {futures, http, metrics, prost, tonic, tower};
