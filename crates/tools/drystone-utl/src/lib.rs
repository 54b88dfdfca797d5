//! An etcdutl-compatible command line for snapshots, backups and data directories.
//!
//! # What it is
//! [`run_process`] implements `drystone utl`, and also `etcdutl` when the binary is invoked under
//! that name. Commands, flags, output and exit codes match etcdutl 3.7. Additional commands import
//! etcd data directories, restore continuous backups, and check and print a member's data.
//!
//! # What it is not
//! Except for `defrag`, no command modifies an existing file itself. Only `recover` and
//! `backup image` need a running server.
//!
//! # Example
//! ```
//! let status = drystone_utl::run_process("drystone utl", ["version".into()]);
//! assert_eq!(status, std::process::ExitCode::SUCCESS);
//! ```

mod args;
mod backup;
mod cancel;
mod defrag;
mod doctor;
mod dump;
mod examples;
mod export;
mod failure;
mod from_ctl;
mod hashkv;
mod import;
mod migrate;
mod new_member;
mod offline;
mod owner;
mod print;
mod recover;
mod restore;
mod resume;
mod run;
mod snapshot;
mod space;
mod status;
mod verify;
mod workspace;

pub use args::describe;
pub use from_ctl::run_for_ctl;
pub use run::run_process;
