//! The etcdctl command line as a library. The binary runs it as `drystone ctl`, or when invoked as
//! `etcdctl`.
//!
//! # What it is
//! [`run()`] takes command-line arguments and the streams to use, and returns the exit code. The
//! commands, flags, `ETCDCTL_*` variables, output formats (simple, json, fields, table, protobuf),
//! messages and exit codes match etcdctl 3.7, so existing scripts keep working.
//!
//! # What it is not
//! This crate does not open a server's data files. The logic behind `top`, `du`, `history`, `diff` and
//! `revert` is in `drystone-inspect`.
//!
//! # Model
//! Commands are looked up in a tree, and can be abbreviated to any unambiguous prefix. Flags are
//! parsed with pflag's rules, as in etcdctl. A command first validates its arguments (exit code 128),
//! then the environment (exit code 1) and the output format (exit code 4), and only then sends
//! requests. Output is produced by functions that convert a response to bytes.
//!
//! # Example
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() {
//! use drystone_ctl::{Exit, Io, run};
//!
//! let mut io = Io { env: Default::default(), ..Io::process() };
//! let args = ["version"].map(Into::into);
//! assert_eq!(run("etcdctl", args, &mut io).await, Exit::SUCCESS);
//! # }
//! ```
//!
//! # Invariants
//! * No request is sent until the arguments, environment and output format have been validated.
//! * Standard output contains only the command's result.

mod cli;
mod commands;
mod completion;
mod connections;
mod context;
mod describe;
mod discovery;
mod exit;
pub mod format;
mod go;
mod io;
mod print;
mod run;
mod tree;

pub use describe::{describe, describe_ui};
pub use exit::Exit;
pub use io::Io;
pub use run::{run, run_process, run_ui_process};
