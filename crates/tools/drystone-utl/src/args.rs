//! The commands and their flags.

use crate::examples::{PROGRAM, with_examples};
use crate::new_member::NewMember;
use clap::{Args, CommandFactory, Parser, Subcommand};
use std::path::PathBuf;
use std::time::Duration;

/// Work with snapshots, backups and data directories.
#[derive(Debug, Parser)]
// An unlimited width keeps each description next to its flag.
#[command(name = "utl", term_width = 0)]
pub(crate) struct Utl {
    /// Output format: simple, json, fields, table.
    #[arg(long, short, global = true, default_value = "simple", value_name = "FORMAT")]
    pub(crate) write_out: String,
    /// How long defrag and migrate wait for a running server to stop, such as 10s (0: forever;
    /// default: no wait).
    #[arg(long, global = true, value_name = "DURATION", value_parser = timeout)]
    pub(crate) timeout: Option<Duration>,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Work with snapshot files.
    #[command(subcommand)]
    Snapshot(Snapshot),
    /// List, verify, restore and export continuous backups.
    #[command(subcommand)]
    Backup(Box<crate::backup::Backup>),
    /// Recover a cluster that has permanently lost quorum, using a surviving member.
    Recover(crate::recover::Recover),
    /// Convert a stopped etcd member's data directory into a Drystone data directory.
    Import(crate::import::Import),
    /// Export a stopped member's data, or a native snapshot, in a format that etcd can use.
    Export(crate::export::Export),
    /// Check a stopped member's data directory for corruption.
    Verify(crate::verify::Verify),
    /// Print a stopped member's WAL or store.
    #[command(subcommand)]
    Dump(crate::dump::Dump),
    /// Check this machine and the server configuration before starting a server.
    Doctor(crate::doctor::Doctor),
    /// Defragment a stopped member's store to free disk space.
    Defrag(crate::defrag::Defrag),
    /// Check that a stopped member's data is compatible with a given etcd version.
    Migrate(crate::migrate::Migrate),
    /// Print the key-value hash of a snapshot, like `endpoint hashkv` does for a server.
    Hashkv(HashKv),
    /// Print the version.
    Version,
    /// Print a shell completion script.
    Completion {
        /// The shell to generate the script for.
        shell: clap_complete::Shell,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum Snapshot {
    /// Print a snapshot's hash, revision, key count, size and version.
    Status(Status),
    /// Restore a snapshot into a data directory for a member of a new cluster.
    Restore(Restore),
}

#[derive(Debug, Args)]
pub(crate) struct Status {
    /// The snapshot file.
    #[arg(value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct HashKv {
    /// The snapshot file.
    #[arg(value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// The last revision to include (0: the latest).
    #[arg(long, default_value_t = 0)]
    pub(crate) rev: i64,
}

#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// The snapshot file.
    #[arg(value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) member: NewMember,
    /// Skip the checksum check. Required for a database file copied from an etcd data directory.
    #[arg(long)]
    pub(crate) skip_hash_check: bool,
    /// Ignored; accepted for compatibility with etcdutl.
    #[arg(long, default_value_t = 0, hide = true)]
    pub(crate) initial_memory_map_size: u64,
}

fn timeout(text: &str) -> Result<Duration, drystone_go::DurationError> {
    // Zero waits for ever; a negative time has passed already.
    Ok(Duration::from_nanos(u64::try_from(drystone_go::read::nanoseconds(text)?).unwrap_or(1)))
}

/// The command line for `clap`, under this name.
#[must_use]
pub fn describe(name: &'static str) -> clap::Command {
    with_examples(Utl::command().name(name), PROGRAM)
}
