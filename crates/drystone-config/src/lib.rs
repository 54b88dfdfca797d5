//! The server's configuration: etcd's flags, `ETCD_*` variables and configuration file, read into
//! a checked [`Config`].
//!
//! # What it is
//! [`parse()`] reads a command line and an environment as etcd reads them and returns a [`Config`],
//! a text to print (`--help`, `--version`), or a [`UsageError`] with etcd's message and exit code.
//! One table of flags (`flags.rs`) drives the command line, the variables, the keys of the file,
//! `--help`, and the description for manual pages and shell completion ([`describe()`]).
//! [`report()`] is `drystone config check`: it shows each value, its source, and what is wrong.
//!
//! # What it is not
//! It starts nothing, opens no listener and writes no file. Its dependencies hold no storage
//! engine and no gRPC, so that it builds and is tested in seconds. Whether files that the
//! configuration names exist is checked by the server that opens them.
//!
//! # The model
//! Values come from one of three sources: the configuration file alone if one is named, otherwise
//! flags, then variables. Each value is checked by the kind of its flag, then all of them against
//! each other, in etcd's order, so that the first error is the one etcd reports. What is not an
//! error but should be known becomes a [`Note`], which the server logs once its log is open.
//!
//! # Example
//! ```
//! use drystone_config::{Parsed, parse};
//! use std::time::Duration;
//!
//! let arguments = ["--name=a".to_owned(), "--heartbeat-interval=50".to_owned()];
//! let environment = [("ETCD_MAX_TXN_OPS".to_owned(), "256".to_owned())];
//! let Ok(Parsed::Run { config, .. }) = parse(arguments, environment) else { panic!() };
//! assert_eq!(config.heartbeat_interval, Duration::from_millis(50));
//! assert_eq!(config.max_txn_ops, 256);
//!
//! let error = parse(["--heartbeat-interval=0".to_owned()], []).unwrap_err();
//! assert_eq!(error.message, "--heartbeat-interval must be >0 (set to 0ms)");
//! ```
//!
//! # Invariants
//! * A configuration that etcd accepts is accepted, and one that etcd refuses is refused with
//!   etcd's message and exit code. `docs/operate/configuration.md` lists the exceptions.
//! * No secret appears in a note, an error or a report.
//! * No input panics, and memory for a configuration file is bounded.

mod args;
mod backup;
mod bootstrap;
mod checks;
mod config;
mod deprecated;
mod describe;
mod environment;
mod file;
mod flags;
mod gates;
mod help;
#[doc(hidden)]
pub mod initial_auth;
mod join;
mod kind;
mod listeners;
mod log;
mod members;
mod memory;
mod note;
mod numbers;
mod parse;
mod report;
mod secrets;
mod settings_dir;
mod spans;
mod tls;
mod urls;
mod usage;
mod values;
mod yaml;

pub use backup::Backup;
pub use bootstrap::{Bootstrap, RegistryConfig, SrvConfig, parse_initial_cluster};
#[doc(hidden)]
pub use config::{AuditConfig, ProcessConfig};
pub use config::{AutoCompaction, ClusterState, Config, RepairConfig};
pub use describe::describe;
pub use environment::variables;
pub use gates::Feature;
pub use help::{ETCD_VERSION, arch};
#[doc(hidden)]
pub use join::JoinConfig;
pub use listeners::{ClientTls, Listeners, certificates, is_secure};
pub use log::{LogFormat, LogOutput, LogRotation};
pub use members::{MembersError, check_members, check_unique_urls, format_members, own_urls};
#[doc(hidden)]
pub use memory::hard_memory_limit;
pub use memory::{memory_limit, scaled};
pub use note::{Note, NoteLevel};
pub use numbers::{format_nanoseconds, parse_bool, parse_nanoseconds};
#[doc(hidden)]
pub use parse::parse_process;
pub use parse::{Parsed, Printout, parse, parse_with_repair};
pub use report::{check_config, check_config_with, report};
pub use secrets::{is_secret, without_secrets};
pub use spans::Tracing;
pub use tls::TlsConfig;
pub use urls::{bind_address, check_urls, parse_urls, split_host_port};
pub use usage::{UsageError, write_text};
