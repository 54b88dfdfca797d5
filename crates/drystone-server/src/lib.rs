//! A Drystone member as a process: configuration, startup, threads, and the gRPC and HTTP services.
//!
//! # What it is
//! [`Settings::parse`] reads and validates etcd's flags and `ETCD_*` variables. [`Server`]
//! opens the member in the data directory or creates a new one, runs it, and stops it. [`run`] does
//! all of this as a complete program.
//!
//! The `drystone-member` loops and the watch hub run on dedicated threads (`member/`). The services
//! (`services/`) run on tokio workers, and access the member only through the handles listed in
//! `member.rs`.
//!
//! # What it is not
//! The logic for consensus, keys, leases and watchers is in lower-level crates. A tokio worker
//! reads the store only for small requests; all other blocking work runs on other threads.
//!
//! # Example
//! ```no_run
//! # async fn example() -> anyhow::Result<()> {
//! use drystone_server::{Server, Settings};
//!
//! let settings = Settings::parse(["--name=a", "--data-dir=/var/lib/drystone"], std::env::vars())?;
//! let server = Server::builder(settings).start().await?;
//! tokio::signal::ctrl_c().await?;
//! server.stop().await;
//! # Ok(())
//! # }
//! ```
//!
//! # Invariants
//! * A write is acknowledged after a majority has synced it and this member has applied it.
//! * After a WAL or store failure, the member neither serves nor votes. The process exits, unless the program has
//!   registered a [handler](ServerBuilder::on_fatal_error).
//! * Every queue is bounded. If the member's queue is full, requests wait until their deadline.
//!   Slow watchers read their events from the store.

mod audit;
mod backup;
mod bootstrap;
mod check_files;
mod error;
mod http;
mod initial_auth;
mod integrity;
mod member;
mod membership;
mod migration;
mod milestones;
mod observe;
mod peers;
mod periodic;
mod process;
mod range;
mod repair;
mod serve;
mod services;
mod survey;
mod tls;
mod wakeups;

pub use self::http::set_allocator_report;
pub use check_files::check_files;
#[doc(inline)]
pub use drystone_config::{Settings, UsageError};
#[doc(inline)]
pub use drystone_datadir::Storage;
#[doc(inline)]
pub use drystone_limits::connection::{Accept, Connection, PeerIdentity};
pub use drystone_logging::{OpenError, flush as flush_log, start as start_logging};
/// A connection between members.
pub use drystone_peer::Stream as PeerStream;
pub use error::{Error, ErrorKind};
pub use member::shrink::set_allocator_release;
/// The version of `metrics` whose global recorder receives the server's metrics.
pub use metrics;
pub use observe::{Load, Observer};
pub use process::run;
pub use serve::{Server, ServerBuilder, WrapStream};

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/use/embedding.md")]
struct Manual;
