//! etcdutl's command line: snapshots and data directories without a running server.
//!
//! # What it is
//! [`run_process`] is the program `drystone utl`, and `etcdutl` when the binary has that name.
//! Commands, flags, output and exit codes are those of etcdutl 3.7. More commands import data
//! directories of etcd, restore continuous backups, and check and show what a member has stored.
//!
//! # What it is not
//! Except for `defrag`, it changes no existing file. It needs no running server.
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
mod export;
mod failure;
mod from_ctl;
mod hashkv;
mod import;
mod migrate;
mod new_member;
mod offline;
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
