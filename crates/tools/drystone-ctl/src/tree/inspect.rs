//! The flags of the commands of `docs/operate/inspect.md`, and of the console.

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;
use drystone_go::flags::{Csv, Suggested, duration, uint};

use super::Confirmation;

/// The flags that select keys below the prefix.
#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// Select only keys that match this pattern, where * matches any text (repeatable).
    #[arg(long = "match")]
    pub(crate) patterns: Vec<OsString>,
    /// Select only this exact key, without wildcards (repeatable).
    #[arg(long)]
    pub(crate) only: Vec<OsString>,
    /// Exclude this key (repeatable).
    #[arg(long)]
    pub(crate) except: Vec<OsString>,
    /// Select only this Kubernetes namespace and its objects.
    #[arg(long, short = 'n')]
    pub(crate) namespace: Option<String>,
}

/// The continuous backup from which compacted history is read.
#[derive(Debug, Args)]
pub(crate) struct BackupFlags {
    /// URL of the continuous backup (the servers' --backup-url), for reading compacted history.
    #[arg(long)]
    pub(crate) backup: String,
    /// Backup encryption key files: the servers' --backup-key-file and any earlier keys.
    #[arg(long)]
    pub(crate) backup_key_file: Vec<Csv>,
    /// ID of the cluster to read from the backup, if it is not the connected cluster.
    #[arg(long)]
    pub(crate) backup_cluster: String,
    /// Use only this backup timeline.
    #[arg(long)]
    pub(crate) backup_timeline: String,
}

/// The flag that replaces the cluster with a file or a backup.
#[derive(Debug, Args)]
pub(crate) struct SnapshotFlag {
    /// Read from this snapshot file instead of a running cluster; use backup:POINT, such as
    /// backup:10m, to read from the continuous backup.
    #[arg(long)]
    pub(crate) snapshot: Option<String>,
}

/// `get` and `del` need this flag, so people type it here too.
#[derive(Debug, Args)]
pub(crate) struct IgnoredPrefix {
    /// Ignored, because the argument is always treated as a prefix.
    #[arg(long)]
    pub(crate) prefix: bool,
}

/// The flags of `top`.
#[derive(Debug, Args)]
pub(crate) struct TopFlags {
    /// Measure for one window, print the result and exit.
    #[arg(long)]
    pub(crate) once: bool,
    /// Time window for averaging the load, up to 5m (full-screen mode defaults to 30s).
    #[arg(long, default_value = "1s", value_parser = duration)]
    pub(crate) window: Duration,
    /// Sort by calls, bytes, time or share (a row's percentage of all calls or of all bytes,
    /// whichever is larger).
    #[arg(
        long,
        default_value = "share",
        value_parser = Suggested(&["share", "calls", "bytes", "time"])
    )]
    pub(crate) sort_by: String,
    /// Maximum rows per table (0 means no limit).
    #[arg(long, default_value = "5", value_parser = uint)]
    pub(crate) limit: u64,
    /// Group keys by this many leading path segments (0 means all segments).
    #[arg(long, default_value = "2", value_parser = uint)]
    pub(crate) depth: u64,
}

/// The flags of `du`.
#[derive(Debug, Args)]
pub(crate) struct DuFlags {
    /// Select only keys that match this pattern, where * matches any text (repeatable).
    #[arg(long = "match")]
    pub(crate) patterns: Vec<OsString>,
    #[command(flatten)]
    _prefix: IgnoredPrefix,
    /// Maximum rows per table (0 means up to 1000 prefixes and 100 keys).
    #[arg(long, default_value = "15", value_parser = uint)]
    pub(crate) limit: u64,
    /// Number of path segments to show below the prefix (0 means all).
    #[arg(long, value_parser = uint)]
    pub(crate) depth: u64,
    #[command(flatten)]
    pub(crate) snapshot: SnapshotFlag,
    #[command(flatten)]
    pub(crate) backup: BackupFlags,
}

/// The flags of `history`.
#[derive(Debug, Args)]
pub(crate) struct HistoryFlags {
    /// Not supported; use the diff command to see changes under a prefix.
    #[arg(long)]
    pub(crate) prefix: bool,
    /// Maximum number of versions to show, keeping the most recent (0 means no limit).
    #[arg(long, value_parser = uint)]
    pub(crate) limit: u64,
    /// Show history up to this revision, time, snapshot file, or point in the continuous backup
    /// (backup:POINT).
    #[arg(long, default_value = "now")]
    pub(crate) to: String,
    /// Show passwords, private keys and Kubernetes Secrets instead of hiding them.
    #[arg(long)]
    pub(crate) show_secrets: bool,
    #[command(flatten)]
    pub(crate) snapshot: SnapshotFlag,
    #[command(flatten)]
    pub(crate) backup: BackupFlags,
}

/// The flags of `diff`.
#[derive(Debug, Args)]
pub(crate) struct DiffFlags {
    /// Earlier state: a revision, a time such as 10m (10 minutes ago), a snapshot file, or a point
    /// in the continuous backup (backup:POINT).
    #[arg(long)]
    pub(crate) from: Option<String>,
    /// Later state, in the same format as --from.
    #[arg(long, default_value = "now")]
    pub(crate) to: String,
    #[command(flatten)]
    pub(crate) selection: Selection,
    #[command(flatten)]
    _prefix: IgnoredPrefix,
    /// List the changed keys without showing how their values differ.
    #[arg(long)]
    pub(crate) keys_only: bool,
    /// Show passwords, private keys and Kubernetes Secrets instead of hiding them.
    #[arg(long)]
    pub(crate) show_secrets: bool,
    #[command(flatten)]
    pub(crate) snapshot: SnapshotFlag,
    #[command(flatten)]
    pub(crate) backup: BackupFlags,
}

/// The flags of `audit`.
#[derive(Debug, Args)]
pub(crate) struct AuditFlags {
    /// Show only changes made by this user or certificate common name.
    #[arg(long)]
    pub(crate) by: Option<String>,
    /// Start time, such as 1d (one day ago), 14:30 or 2026-01-31.
    #[arg(long)]
    pub(crate) from: Option<String>,
    /// End time (default: now).
    #[arg(long)]
    pub(crate) to: Option<String>,
    /// Show only these operations, such as delete or user_add.
    #[arg(long)]
    pub(crate) operation: Vec<Csv>,
    /// Maximum number of entries to show, keeping the most recent (up to 10000; 0 means no limit).
    #[arg(long, value_parser = uint)]
    pub(crate) limit: u64,
    /// Member whose audit log to search (default: the leader).
    #[arg(long)]
    pub(crate) member: Option<String>,
    #[command(flatten)]
    _prefix: IgnoredPrefix,
}

/// The flags of `revert`.
#[derive(Debug, Args)]
pub(crate) struct RevertFlags {
    /// State to revert to: a revision, a time such as 10m (10 minutes ago), a snapshot file, or a
    /// point in the continuous backup (backup:POINT).
    #[arg(long)]
    pub(crate) to: Option<String>,
    #[command(flatten)]
    pub(crate) selection: Selection,
    #[command(flatten)]
    _prefix: IgnoredPrefix,
    /// Only restore keys that have been deleted.
    #[arg(long)]
    pub(crate) only_deleted: bool,
    /// Skip keys that changed after this revision or time.
    #[arg(long)]
    pub(crate) unchanged_since: Option<String>,
    /// If a key's lease has expired or been revoked, restore the key without a lease instead of
    /// skipping it.
    #[arg(long)]
    pub(crate) detach_leases: bool,
    /// Also revert keys that a running program owns, such as locks.
    #[arg(long)]
    pub(crate) include_owned: bool,
    /// Also restore values that Kubernetes may no longer be able to read.
    #[arg(long)]
    pub(crate) include_unreadable: bool,
    /// Undo an earlier revert; identify it with --record, or repeat that revert's --to and
    /// --unchanged-since values.
    #[arg(long)]
    pub(crate) undo: bool,
    /// Record ID of the revert to undo, as printed by that revert (requires --undo).
    #[arg(long)]
    pub(crate) record: Option<String>,
    /// List the recorded reverts for this cluster.
    #[arg(long)]
    pub(crate) list: bool,
    /// Directory for revert records (default: ~/.local/state/drystone/reverts).
    #[arg(long)]
    pub(crate) record_dir: Option<String>,
    /// Fail unless the cluster has this ID.
    #[arg(long)]
    pub(crate) cluster_id: Option<String>,
    /// Show the plan without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) confirmation: Confirmation,
    #[command(flatten)]
    pub(crate) backup: BackupFlags,
}

/// The flags of `drystone ui`.
#[derive(Debug, Args)]
pub(crate) struct UiFlags {
    /// Address to listen on; a non-loopback address requires TLS or --public-url.
    #[arg(long, default_value = "127.0.0.1:0")]
    pub(crate) listen: String,
    /// Allow editing keys in the console.
    #[arg(long)]
    pub(crate) write: bool,
    /// TLS certificate file for serving the console; users must then log in.
    #[arg(long)]
    pub(crate) listen_cert: String,
    /// TLS key file for --listen-cert.
    #[arg(long)]
    pub(crate) listen_key: String,
    /// Host name that browsers use, when serving TLS (default: the host in --listen).
    #[arg(long)]
    pub(crate) host: String,
    /// Let users skip the login if they have a client certificate signed by this CA (requires TLS).
    #[arg(long)]
    pub(crate) listen_client_ca: String,
    /// Revocation list for client certificates.
    #[arg(long)]
    pub(crate) listen_client_crl: String,
    /// URL that browsers use to reach the console, such as a reverse proxy's URL.
    #[arg(long)]
    pub(crate) public_url: String,
    /// File containing the access secret, so that the secret stays the same across restarts.
    #[arg(long)]
    pub(crate) secret_file: String,
    /// Take the user name from this HTTP header, set by a reverse proxy, instead of asking users to
    /// log in.
    #[arg(long)]
    pub(crate) user_header: String,
    /// Cluster name shown at the top of each page (default: the cluster ID).
    #[arg(long)]
    pub(crate) cluster_name: String,
    /// Directory for revert records (default: ~/.local/state/drystone/reverts).
    #[arg(long)]
    pub(crate) record_dir: Option<String>,
    #[command(flatten)]
    pub(crate) snapshot: SnapshotFlag,
    #[command(flatten)]
    pub(crate) backup: BackupFlags,
}
