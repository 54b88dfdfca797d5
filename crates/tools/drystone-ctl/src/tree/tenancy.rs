//! The commands of `docs/operate/tenants.md`.

use clap::{Args, Subcommand};
use drystone_go::flags::{Csv, uint};

use super::{BackupFlags, Confirmation, SnapshotFlag, arguments};

/// The flag that sets a tenant's quota.
#[derive(Debug, Args)]
pub(crate) struct QuotaFlag {
    /// Storage quota for the tenant's live data and history, such as 200MiB.
    #[arg(long)]
    pub(crate) quota: Option<String>,
}

/// The flags that set a tenant's other limits.
#[derive(Debug, Args)]
pub(crate) struct Limits {
    /// Cluster-wide limit on the tenant's leases (10000 for a new tenant).
    #[arg(long)]
    pub(crate) max_leases: Option<String>,
    /// Per-member limit on the tenant's watchers (10000 for a new tenant).
    #[arg(long)]
    pub(crate) max_watches: Option<String>,
    /// Per-member limit on writes per second (1000 for a new tenant).
    #[arg(long)]
    pub(crate) max_write_rate: Option<String>,
    /// Per-member rate limit for large reads, in bytes per second (25MB for a new tenant).
    #[arg(long)]
    pub(crate) max_read_rate: Option<String>,
}

/// The subcommands of `quota`.
#[derive(Debug, Subcommand)]
pub(crate) enum Quota {
    /// Set a storage quota for a prefix
    ///
    /// The quota covers both live data and history. Specify a size such as 200MiB or 1GB.
    #[command(verbatim_doc_comment, arg = arguments("<prefix> <size>"))]
    Set {
        /// Apply the quota separately to each folder directly under the prefix.
        #[arg(long)]
        per_folder: bool,
    },
    /// List quotas and their usage.
    List,
    /// Remove a prefix's quota.
    #[command(arg = arguments("<prefix>"))]
    Remove,
}

/// The flags of `tenant add`.
#[derive(Debug, Args)]
pub(crate) struct TenantAddFlags {
    #[command(flatten)]
    pub(crate) quota: QuotaFlag,
    /// The tenant's key prefix (default: /tenants/NAME/).
    #[arg(long)]
    pub(crate) prefix: Option<String>,
    #[command(flatten)]
    pub(crate) limits: Limits,
}

/// The flags of `tenant resume`.
#[derive(Debug, Args)]
pub(crate) struct ResumeFlags {
    /// If the tenant was exported or moved to another cluster, raise this cluster's revision by
    /// this amount. The result must exceed every revision that the tenant's clients saw on the
    /// other cluster. Use 0 if the tenant never ran elsewhere.
    #[arg(long, default_value = "2000000000", value_parser = uint)]
    pub(crate) bump_revision: u64,
    /// Serve the tenant from this cluster even if it has moved to another cluster, or if its move
    /// to this cluster copied all data but did not finish. Use this flag if the other cluster is
    /// lost.
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) confirmation: Confirmation,
}

/// The flags of `tenant export`.
#[derive(Debug, Args)]
pub(crate) struct ExportFlags {
    /// State to export: a revision, a time such as 10m (10 minutes ago), or a point in the
    /// continuous backup (backup:POINT).
    #[arg(long, default_value = "now")]
    pub(crate) at: String,
    #[command(flatten)]
    pub(crate) snapshot: SnapshotFlag,
    #[command(flatten)]
    pub(crate) backup: BackupFlags,
}

/// The flags of `tenant import`.
#[derive(Debug, Args)]
pub(crate) struct ImportFlags {
    /// Raise the cluster's revision to the snapshot's revision plus this amount. The amount must
    /// exceed the number of revisions that the old cluster has created since the snapshot.
    #[arg(long, default_value = "1000000000", value_parser = uint)]
    pub(crate) bump_revision: u64,
    /// Import only the keys in this folder, such as /team-a/.
    #[arg(long)]
    pub(crate) folder: Option<String>,
    /// Import all keys, even if the file appears to contain data from several customers.
    #[arg(long)]
    pub(crate) all_folders: bool,
    /// New file in which to save the tenant's current keys before replacing them (default:
    /// NAME-before-REVISION.db).
    #[arg(long)]
    pub(crate) save_to: Option<String>,
    #[command(flatten)]
    pub(crate) confirmation: Confirmation,
}

/// The flags of `tenant restore`.
#[derive(Debug, Args)]
pub(crate) struct TenantRestoreFlags {
    /// State to restore: a revision, a time such as 10m (10 minutes ago), a cluster snapshot file,
    /// or a point in the continuous backup (backup:POINT).
    #[arg(long)]
    pub(crate) to: Option<String>,
    /// New file in which to save the tenant's current keys before replacing them (default:
    /// NAME-before-REVISION.db).
    #[arg(long)]
    pub(crate) save_to: Option<String>,
    #[command(flatten)]
    pub(crate) confirmation: Confirmation,
    #[command(flatten)]
    pub(crate) backup: BackupFlags,
}

/// The flags of `tenant move`.
#[derive(Debug, Args)]
pub(crate) struct MoveFlags {
    /// Comma-separated endpoints of the target cluster.
    #[arg(long)]
    pub(crate) to: Vec<Csv>,
    #[arg(
        long,
        help = "User on the target, in the form name[:password] (default: same as on the source)"
    )]
    pub(crate) to_user: Option<String>,
    /// CA bundle for verifying the target's certificates (default: --cacert).
    #[arg(long)]
    pub(crate) to_cacert: Option<String>,
    /// TLS client certificate file for the target (default: --cert).
    #[arg(long)]
    pub(crate) to_cert: Option<String>,
    /// TLS key file for --to-cert.
    #[arg(long)]
    pub(crate) to_key: Option<String>,
    /// Move the tenant even if the move would permanently raise the target cluster's revision by an
    /// extremely large amount.
    #[arg(long)]
    pub(crate) force: bool,
    /// Check both clusters and show the plan without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) confirmation: Confirmation,
}

/// The subcommands of `tenant`.
#[derive(Debug, Subcommand)]
pub(crate) enum Tenant {
    /// Add a tenant with its own key prefix and quota
    ///
    /// The command creates a user and a role with the tenant's name. The tenant sees only the keys under
    /// its prefix, as if they were the entire store.
    #[command(verbatim_doc_comment, arg = arguments("<name> --quota <size>"))]
    Add(TenantAddFlags),
    /// List tenants and their usage.
    List,
    /// Change a tenant's quota or limits.
    #[command(arg = arguments("<name>"))]
    Update {
        #[command(flatten)]
        quota: QuotaFlag,
        #[command(flatten)]
        limits: Limits,
    },
    /// Make a tenant read-only.
    #[command(arg = arguments("<name>"))]
    Freeze,
    /// Reactivate a frozen or removed tenant.
    #[command(arg = arguments("<name>"))]
    Resume(ResumeFlags),
    /// Export a tenant's keys and leases as an etcd snapshot.
    #[command(arg = arguments("<name> <file>"))]
    Export(ExportFlags),
    /// Replace a tenant's keys and leases with an export or an etcd snapshot.
    #[command(arg = arguments("<name> <file>"))]
    Import(ImportFlags),
    /// Restore a tenant to an earlier state.
    #[command(arg = arguments("<name> --to <point>"))]
    Restore(TenantRestoreFlags),
    /// Move a running tenant to another cluster, or finish an interrupted move.
    #[command(arg = arguments("<name> --to <endpoints>"))]
    Move(MoveFlags),
    /// Block all of a tenant's requests, but keep its data.
    #[command(arg = arguments("<name>"))]
    Remove(Confirmation),
    /// Permanently delete a removed tenant and all its data.
    #[command(arg = arguments("<name>"))]
    Purge {
        /// Purge the tenant even if an unfinished move has copied all its data to this cluster,
        /// which may now hold the only up-to-date copy.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}
