//! etcdctl's commands and their flags. The comments on variants and fields are their help texts.

mod cluster;
mod flags;
mod inspect;
mod tenancy;

pub(crate) use cluster::*;
pub(crate) use flags::*;
pub(crate) use inspect::*;
pub(crate) use tenancy::*;

use clap::{Arg, Args as _, Subcommand};
use drystone_go::flags::{Csv, declare, int};

/// The root of all commands.
pub(crate) fn ctl() -> clap::Command {
    let root = Command::augment_subcommands(Global::augment_args(clap::Command::new("etcdctl")));
    declare(root.about("A command-line client for Drystone and etcd v3."))
}

/// `drystone ui`, a tree of one command.
pub(crate) fn ui() -> clap::Command {
    let root = Global::augment_args(UiFlags::augment_args(clap::Command::new("ui")));
    declare(root.about("Serve the web console and print its URL"))
}

/// The arguments in a command's usage line. The command checks them itself, with etcdctl's messages.
fn arguments(usage: &'static str) -> Arg {
    Arg::new("arguments").value_name(usage).num_args(0..).hide(true)
}

// etcdctl accepts the aliases as abbreviations. Here `top`, `history`, `revert` and `audit` begin with them too.
/// The commands below the root.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Write a key.
    #[command(arg = arguments("<key> [value]"))]
    Put(PutFlags),
    /// Read a key or a range of keys.
    #[command(arg = arguments("<key> [range_end]"))]
    Get(GetFlags),
    /// Delete a key or a range of keys.
    #[command(arg = arguments("<key> [range_end]"))]
    Del(DelFlags),
    /// Run a transaction: operations that depend on comparisons
    ///
    /// The transaction is read from standard input. It has three sections, each ended by an empty line:
    ///
    ///   1. Comparisons, one per line.
    ///   2. Operations to run if all comparisons are true.
    ///   3. Operations to run if any comparison is false.
    ///
    /// A section may be empty, but still needs its empty line.
    ///
    /// A comparison has the form TARGET("KEY") OPERATOR "VALUE". The quotes and spaces are required.
    ///
    ///   TARGET    value, version, create (create revision), mod (modification revision),
    ///             or lease (lease ID in hexadecimal)
    ///   OPERATOR  =, !=, < or >
    ///
    /// An operation is a put, get or del command with its usual arguments and flags. Put double quotes
    /// around a key or value that contains spaces.
    ///
    /// The output is SUCCESS or FAILURE, followed by the results of the operations that ran.
    #[command(verbatim_doc_comment, alias = "t")]
    Txn {
        /// Prompt for each section of the transaction.
        #[arg(long, short = 'i')]
        interactive: bool,
    },
    /// Watch keys and print changes as they happen.
    #[command(arg = arguments("[key] [range_end] [-- command ...]"))]
    Watch {
        /// Read watch commands from standard input.
        #[arg(long, short = 'i')]
        interactive: bool,
        #[command(flatten)]
        watch: WatchFlags,
    },
    /// Discard the key history before a revision.
    #[command(arg = arguments("<revision>"))]
    Compaction {
        /// Wait until the old revisions are physically removed.
        #[arg(long)]
        physical: bool,
    },
    /// Manage alarms.
    #[command(subcommand)]
    Alarm(Alarm),
    /// Acquire a lock, and optionally run a command while holding it.
    #[command(arg = arguments("<name> [command ...]"))]
    Lock {
        /// Lease TTL in seconds. A holder that cannot renew its lease for this long loses the lock,
        /// and its command is killed.
        #[arg(long, default_value = "10", value_parser = int)]
        ttl: i64,
    },
    /// Campaign in a leader election, or observe the election.
    #[command(arg = arguments("<election> [proposal]"))]
    Elect {
        /// Print each elected leader instead of campaigning.
        #[arg(long, short = 'l')]
        listen: bool,
    },
    /// Manage leases.
    #[command(subcommand)]
    Lease(Lease),
    /// Check cluster health, or restore the cluster.
    #[command(subcommand)]
    Cluster(Cluster),
    /// Manage cluster members.
    #[command(subcommand)]
    Member(Member),
    /// Transfer leadership to a member.
    #[command(arg = arguments("<memberID|name>"))]
    MoveLeader,
    /// Check individual endpoints.
    Endpoint {
        /// Use the endpoints of all cluster members.
        #[arg(long, global = true)]
        cluster: bool,
        #[command(subcommand)]
        command: Endpoint,
    },
    /// Defragment server storage (Drystone does this automatically).
    Defrag {
        /// Use the endpoints of all cluster members.
        #[arg(long)]
        cluster: bool,
    },
    /// Save snapshots.
    #[command(subcommand)]
    Snapshot(Snapshot),
    /// Mirror keys to another cluster continuously.
    #[command(arg = arguments("<destination>"))]
    MakeMirror(MirrorFlags),
    /// Test cluster performance under load.
    #[command(subcommand)]
    Check(Check),
    /// Manage a downgrade to the previous minor version.
    #[command(subcommand)]
    Downgrade(Downgrade),
    /// Migrate a running cluster from etcd to Drystone, or back.
    #[command(subcommand)]
    Migrate(Migrate),
    /// Show lagging watchers and the load by client, method and key.
    Top(TopFlags),
    /// Show the space used by keys and their history, per prefix.
    #[command(arg = arguments("[prefix]"))]
    Du(DuFlags),
    /// Show a key's history: what changed, who changed it and when.
    #[command(arg = arguments("<key>"))]
    History(HistoryFlags),
    /// Show the keys added, changed and deleted between two points in time.
    #[command(arg = arguments("[prefix] --from <point>"))]
    Diff(DiffFlags),
    /// Search the audit log by user, time, operation and key prefix
    ///
    /// The members must run with --audit-log-path, and you need the root role. Changes are printed oldest
    /// first. With --write-out json, the audit log entries are printed unmodified.
    #[command(verbatim_doc_comment, arg = arguments("[prefix]"))]
    Audit(AuditFlags),
    /// Revert keys to an earlier state.
    #[command(arg = arguments("<prefix> --to <point>"))]
    Revert(RevertFlags),
    /// Manage storage quotas for key prefixes.
    #[command(subcommand)]
    Quota(Quota),
    /// Manage tenants (users confined to their own key prefix).
    #[command(subcommand)]
    Tenant(Tenant),
    /// Enable or disable authentication.
    #[command(subcommand, alias = "au")]
    Auth(Auth),
    /// Manage users.
    #[command(subcommand)]
    User(User),
    /// Manage roles and their permissions.
    #[command(subcommand, alias = "r")]
    Role(Role),
    /// Print a shell completion script for etcdctl.
    #[command(arg = arguments("bash|zsh|fish|powershell"))]
    Completion,
    /// Print the version.
    Version,
    /// List the global flags.
    Options,
    /// Show help for a command.
    #[command(alias = "h", arg = arguments("[command]"))]
    Help,
    /// `drystone ui`, which is the root of its own tree.
    #[command(skip)]
    Ui(UiFlags),
}

/// The subcommands of `alarm`.
#[derive(Debug, Subcommand)]
pub(crate) enum Alarm {
    /// List all alarms.
    List,
    /// Clear all alarms.
    Disarm,
}

/// The subcommands of `lease`.
#[derive(Debug, Subcommand)]
pub(crate) enum Lease {
    /// Grant a lease.
    #[command(arg = arguments("<ttl>"))]
    Grant,
    /// Revoke a lease and delete its keys.
    #[command(arg = arguments("<leaseID>"))]
    Revoke,
    /// Show the remaining TTL of a lease.
    #[command(arg = arguments("<leaseID>"))]
    Timetolive {
        /// Also list the keys attached to the lease.
        #[arg(long)]
        keys: bool,
    },
    /// List all leases.
    List,
    /// Keep a lease alive.
    #[command(arg = arguments("<leaseID>"))]
    KeepAlive {
        /// Renew the lease once and exit.
        #[arg(long)]
        once: bool,
    },
}

/// The subcommands of `member`.
#[derive(Debug, Subcommand)]
pub(crate) enum Member {
    /// Add a member.
    #[command(arg = arguments("<memberName>"))]
    Add {
        /// Comma-separated peer URLs of the member.
        #[arg(long)]
        peer_urls: Vec<Csv>,
        /// Add the member as a learner, which does not vote until it is promoted.
        #[arg(long)]
        learner: bool,
    },
    /// Remove a member.
    #[command(arg = arguments("<memberID|name>"))]
    Remove,
    /// Change a member's peer URLs or leader priority.
    #[command(arg = arguments("<memberID|name>"))]
    Update(MemberUpdateFlags),
    /// Promote a learner to a voter.
    #[command(arg = arguments("<memberID|name>"))]
    Promote,
    /// Replace a member with a fresh copy, at the same or a new address
    ///
    /// The command first checks that the other members keep a quorum without this member. If the member is
    /// running, it then moves its old data aside and rejoins automatically. Otherwise, start the member
    /// with the --join flag that the command prints.
    ///
    /// You can also use this command to add back a recently removed member, for example after
    /// `drystone utl recover`.
    #[command(verbatim_doc_comment, arg = arguments("<memberID|name>"))]
    Replace(ReplaceFlags),
    /// Check whether a member can be stopped without losing quorum
    ///
    /// The command succeeds only if the other members keep a quorum without this member. With --data-dir,
    /// you can omit the name to check the local member.
    #[command(verbatim_doc_comment, arg = arguments("<memberID|name>"))]
    CanStop(CanStopFlags),
    /// List all members.
    List(Consistency),
    /// Show leader priorities, and whether writes wait for an arbiter (a member with priority 0).
    Priorities,
}

/// The subcommands of `endpoint`.
#[derive(Debug, Subcommand)]
pub(crate) enum Endpoint {
    /// Check whether each endpoint can commit proposals.
    Health,
    /// Show the status of each endpoint.
    Status,
    /// Show the hash of each endpoint's keys and values.
    Hashkv {
        /// Revision to hash up to (0 means the latest).
        #[arg(long, value_parser = int)]
        rev: i64,
    },
}

/// The subcommands of `snapshot`.
#[derive(Debug, Subcommand)]
pub(crate) enum Snapshot {
    /// Save a snapshot from one server to a file.
    #[command(arg = arguments("<filename>"))]
    Save,
}

/// The subcommands of `check`.
#[derive(Debug, Subcommand)]
pub(crate) enum Check {
    /// Check write performance at a fixed rate for 60 seconds.
    Perf(PerfFlags),
    /// Write many keys and measure the memory usage of the first endpoint.
    Datascale(DatascaleFlags),
}

/// The subcommands of `downgrade`.
#[derive(Debug, Subcommand)]
pub(crate) enum Downgrade {
    /// Check whether a downgrade is possible.
    #[command(arg = arguments("<target version>"))]
    Validate,
    /// Start a downgrade.
    #[command(arg = arguments("<target version>"))]
    Enable,
    /// Cancel a downgrade in progress.
    Cancel,
}

/// The subcommands of `migrate`.
#[derive(Debug, Subcommand)]
pub(crate) enum Migrate {
    /// Check whether the cluster is ready to migrate, without changing anything.
    Check {
        /// Compare hashes even if the database is over 64 MiB (each etcd member pauses while it
        /// computes its hash).
        #[arg(long)]
        hash: bool,
    },
    /// Show each member's software, whether the members' data matches, and the next step.
    Status,
    /// Leave mixed mode, so that etcd members can no longer join.
    Finish,
    /// Return to mixed mode, so that etcd members can join again.
    Reopen {
        /// Minor version of etcd that may join, such as 3.6 (default: the cluster version, which is
        /// 3.7 after `migrate finish`).
        #[arg(long)]
        to: String,
        /// Discard any quotas and tenants instead of refusing to return to mixed mode.
        #[arg(long)]
        discard_tenants: bool,
    },
}

/// The subcommands of `auth`.
#[derive(Debug, Subcommand)]
pub(crate) enum Auth {
    /// Enable authentication.
    Enable,
    /// Disable authentication.
    Disable,
    /// Show whether authentication is enabled.
    Status,
}

/// The subcommands of `user`.
#[derive(Debug, Subcommand)]
pub(crate) enum User {
    /// Add a user.
    #[command(arg = arguments("<user name or user:password>"))]
    Add(UserAddFlags),
    /// Delete a user.
    #[command(arg = arguments("<user name>"))]
    Delete,
    /// Show a user's roles.
    #[command(arg = arguments("<user name>"))]
    Get {
        /// Also show the permissions of each role.
        #[arg(long)]
        detail: bool,
    },
    /// List all users.
    List,
    /// Change a user's password.
    #[command(arg = arguments("<user name>"))]
    Passwd {
        /// Prompt for the password; if false, read one line from standard input.
        #[arg(long, default_value = "true")]
        interactive: bool,
    },
    /// Grant a role to a user.
    #[command(arg = arguments("<user name> <role name>"))]
    GrantRole,
    /// Revoke a role from a user.
    #[command(arg = arguments("<user name> <role name>"))]
    RevokeRole,
}

/// The subcommands of `role`.
#[derive(Debug, Subcommand)]
pub(crate) enum Role {
    /// Add a role.
    #[command(arg = arguments("<role name>"))]
    Add,
    /// Delete a role.
    #[command(arg = arguments("<role name>"))]
    Delete,
    /// Show a role's permissions.
    #[command(arg = arguments("<role name>"))]
    Get,
    /// List all roles.
    List,
    /// Grant a permission to a role.
    #[command(arg = arguments("<role name> <permission type> <key> [endkey]"))]
    GrantPermission(RangeFlags),
    /// Revoke a permission from a role.
    #[command(arg = arguments("<role name> <key> [endkey]"))]
    RevokePermission(RangeFlags),
    /// Grant a role the snapshot, maintenance or monitor privilege
    ///
    /// A privilege allows specific operations without the root role:
    ///
    ///   snapshot     snapshot save
    ///   maintenance  compaction and defrag
    ///   monitor      cluster status, member can-stop, endpoint hashkv, and all metrics on a client port
    #[command(verbatim_doc_comment, arg = arguments("<role name> snapshot|maintenance|monitor"))]
    GrantPrivilege,
    /// Revoke a privilege from a role.
    #[command(arg = arguments("<role name> snapshot|maintenance|monitor"))]
    RevokePrivilege,
}
