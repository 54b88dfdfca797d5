//! The commands for operator tasks.

use std::time::Duration;

use clap::{Args, Subcommand};
use drystone_go::flags::{Csv, duration};

use super::{Confirmation, arguments};

/// The flags of a command that shows its plan and asks before it changes the cluster.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Approval {
    /// Run the checks and show the plan without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) confirmation: Confirmation,
}

/// What a restore or a rollback takes from the other state.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct SwitchFlags {
    /// Keep the current users, roles, tenants and quotas (the default once the cluster has had a
    /// key).
    #[arg(long)]
    pub(crate) keep_users: bool,
    /// Also restore the users, roles, tenants and quotas, including revoked passwords.
    #[arg(long)]
    pub(crate) restore_users: bool,
    /// Also bring back deleted keys of leases that are still active, except for locks.
    #[arg(long)]
    pub(crate) include_owned: bool,
}

/// The flags of `cluster restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreFlags {
    /// Restore to this revision or time in the backup, such as 1234 or 10m.
    #[arg(long)]
    pub(crate) to: Option<String>,
    /// Restore to this point in time, such as 10m (10 minutes ago) or 2026-01-31T12:00:00Z
    /// (default: the latest state in the backup).
    #[arg(long)]
    pub(crate) to_time: Option<String>,
    /// Restore to this revision in the backup.
    #[arg(long)]
    pub(crate) to_revision: Option<String>,
    /// Restore up to and including this log index in the backup.
    #[arg(long)]
    pub(crate) to_index: Option<String>,
    /// Backup encryption key files: the servers' --backup-key-file and any earlier keys.
    #[arg(long)]
    pub(crate) backup_key_file: Vec<Csv>,
    /// ID of the cluster to restore from, if the backup contains several clusters.
    #[arg(long)]
    pub(crate) backup_cluster: Option<String>,
    /// Use only this backup timeline.
    #[arg(long)]
    pub(crate) backup_timeline: Option<String>,
    #[command(flatten)]
    pub(crate) switch: SwitchFlags,
    /// Restore even if the source is empty or has no checksum, or if the restore would lock you out
    /// or leave authentication off.
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) approval: Approval,
}

/// The flags of `cluster rollback`.
#[derive(Debug, Args)]
pub(crate) struct RollbackFlags {
    #[command(flatten)]
    pub(crate) switch: SwitchFlags,
    /// Roll back even if that would lock you out or leave authentication off.
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) approval: Approval,
}

/// The subcommands of `cluster`.
#[derive(Debug, Subcommand)]
pub(crate) enum Cluster {
    /// Show the health of the cluster and of each member
    ///
    /// The exit code is 0 if the cluster is healthy, 1 if there is a warning, and 2 if there is an outage
    /// or the cluster's state is unknown.
    #[command(verbatim_doc_comment)]
    Status {
        /// Query the local member that uses this data directory (no login required).
        #[arg(long)]
        data_dir: String,
    },
    /// Restore the running cluster from a snapshot or a continuous backup
    ///
    /// The members keep serving requests while they copy the data, and then all switch to it together. The
    /// previous state is kept, so you can return to it with `cluster rollback`. If the command is
    /// interrupted, run it again.
    ///
    /// If all members are lost, start an empty cluster (see `drystone init --start-over`) and restore into
    /// that cluster.
    #[command(verbatim_doc_comment, arg = arguments("<snapshot file|backup URL>"))]
    Restore(RestoreFlags),
    /// Roll back to the state before the last restore
    ///
    /// To roll back to a different previous state, pass its number as shown by `cluster status`. The
    /// current state is kept as well, so you can return to it. Repeating a rollback changes nothing.
    #[command(verbatim_doc_comment, arg = arguments("[state]"))]
    Rollback(RollbackFlags),
    /// Delete a previous state or an unfinished restore to free disk space
    ///
    /// `cluster status` lists the previous states and any unfinished restore. The current data is not
    /// affected.
    #[command(verbatim_doc_comment, arg = arguments("<state|staged|all>"))]
    Drop(Approval),
}

/// The flags of `member replace`.
#[derive(Debug, Args)]
pub(crate) struct ReplaceFlags {
    /// Peer URLs of the replacement (default: the member's current peer URLs).
    #[arg(long)]
    pub(crate) peer_urls: Vec<Csv>,
    /// Wait for the replacement to join, even if it must first be started manually.
    #[arg(long)]
    pub(crate) wait: bool,
    /// Maximum time to wait (0 means no limit).
    #[arg(long, default_value = "10m0s", value_parser = duration)]
    pub(crate) wait_timeout: Duration,
    #[command(flatten)]
    pub(crate) approval: Approval,
}

/// The flags of `member can-stop`.
#[derive(Debug, Args)]
pub(crate) struct CanStopFlags {
    /// Wait until the member can be stopped.
    #[arg(long)]
    pub(crate) wait: bool,
    /// Maximum time to wait (0 means no limit).
    #[arg(long, default_value = "10m0s", value_parser = duration)]
    pub(crate) wait_timeout: Duration,
    /// Query the local member that uses this data directory (no login required).
    #[arg(long)]
    pub(crate) data_dir: String,
}
