//! Parses the server's configuration (etcd's flags, `ETCD_*` environment variables and
//! configuration file) into a validated [`Config`].
//!
//! # What it is
//! [`Settings::parse`] reads a command line and an environment the way etcd does. It returns all
//! settings of a server, or a [`UsageError`] with etcd's message and exit code. [`parse_process`]
//! does the same for a server that has its own process, and also answers `--help` and `--version`.
//! One flag table (`flags.rs`) drives the command line, the environment variables, the file keys,
//! `--help`, and the description for man pages and shell completion ([`describe()`]). [`report()`]
//! implements `drystone config check`, which prints each setting with its source and reports any
//! problems.
//!
//! # What it is not
//! This crate does not start a server, open listeners or write files. It does not depend on a
//! storage engine or gRPC, so it builds and runs its tests in seconds. The server checks that the
//! files named in the configuration exist when it opens them.
//!
//! # The model
//! If a configuration file is specified, it is the only source of values. Otherwise values come
//! from flags and then from environment variables. Each value is first validated against its flag's
//! type. The values are then checked against each other in etcd's order, so that both report the
//! same first error. Warnings and informational messages become [`Note`]s, which the server logs
//! once logging is set up.
//!
//! # Example
//! ```
//! use drystone_config::Settings;
//! use std::time::Duration;
//!
//! let environment = [("ETCD_MAX_TXN_OPS".to_owned(), "256".to_owned())];
//! let settings = Settings::parse(["--name=a", "--heartbeat-interval=50"], environment).unwrap();
//! assert_eq!(settings.config().heartbeat_interval, Duration::from_millis(50));
//! assert_eq!(settings.config().max_txn_ops, 256);
//!
//! let error = Settings::parse(["--heartbeat-interval=0"], []).unwrap_err();
//! assert_eq!(error.message, "--heartbeat-interval must be >0 (set to 0ms)");
//! ```
//!
//! # Invariants
//! * Any configuration that etcd accepts is accepted. Any configuration that etcd rejects is
//!   rejected with etcd's message and exit code. `docs/reference/configuration.md` lists the
//!   exceptions.
//! * A security setting is honored or refused, unless etcd ignores it in the same place.
//! * A flag that cannot take effect, because of how the server is started, causes a note.
//! * No secret appears in a note, an error or a report.
//! * No input causes a panic, and the memory used to parse a configuration file is bounded.

mod args;
mod backup;
mod bootstrap;
mod checks;
mod config;
mod config_file;
mod describe;
mod environment;
mod file;
mod flags;
mod gates;
mod help;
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
mod security;
mod settings;
mod settings_dir;
mod spans;
mod tls;
mod urls;
mod usage;
mod values;
mod yaml;

pub use backup::Backup;
pub use bootstrap::{Bootstrap, RegistryConfig, SrvConfig, parse_initial_cluster};
pub use config::{AuditConfig, AutoCompaction, ClusterState, Config, RepairConfig};
pub use describe::describe;
pub use environment::variables;
pub use gates::Feature;
pub use help::{ETCD_VERSION, arch};
pub use join::JoinConfig;
pub use listeners::{ClientTls, Listeners, certificates};
pub use log::{LogFormat, LogOutput, LogRotation};
pub use members::{MembersError, check_members, check_unique_urls, format_members, own_urls};
pub use memory::{hard_memory_limit, memory_limit, scaled};
pub use note::{Note, NoteLevel};
pub use parse::{Invocation, Printout, parse_process};
pub use report::{check_config, report};
pub use secrets::{is_secret, without_secrets};
pub use settings::{Settings, unchecked_settings};
pub use spans::Tracing;
pub use tls::TlsConfig;
pub use urls::{bind_address, check_urls, is_secure, parse_urls, split_host_port};
pub use usage::{UsageError, write_text};

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
