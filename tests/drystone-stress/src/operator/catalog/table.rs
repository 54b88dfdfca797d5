//! Which commands and flags are generated, and why the others are not.
//!
//! Switches of a generated command need no entry, because a coin decides about each of them.

/// The value of a flag that is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) enum Value {
    OneOf(&'static [&'static str]),
    ClusterId,
    NewFile,
}

/// Each command, with the flags that its task adds.
pub(super) const GENERATED: &[(&str, &str)] = &[
    (
        "ctl cluster restore",
        "--to --to-time --to-revision --to-index --backup-key-file --backup-cluster",
    ),
    ("ctl cluster rollback", ""),
    ("ctl cluster drop", ""),
    ("ctl member replace", "--peer-urls --wait"),
    ("ctl tenant add", "--quota --prefix --max-leases"),
    ("ctl tenant update", "--max-leases"),
    ("ctl tenant freeze", ""),
    ("ctl tenant resume", ""),
    ("ctl tenant remove", ""),
    ("ctl tenant purge", ""),
    ("ctl tenant import", ""),
    ("ctl tenant restore", "--to --backup --backup-key-file --backup-cluster"),
    ("ctl tenant move", "--to --to-cacert --to-cert --to-key"),
    ("ctl quota set", ""),
    ("ctl quota remove", ""),
    ("ctl user add", "--no-password"),
    ("ctl user delete", ""),
    (
        "ctl revert",
        "--to --record-dir --unchanged-since --backup --backup-key-file --backup-cluster",
    ),
    ("ctl compaction", ""),
    ("ctl defrag", ""),
    ("utl recover", "--data-dir"),
];

/// Every task uses these wherever they exist.
pub(super) const COMMON: [&str; 3] = ["--dry-run", "--yes", "--help"];

pub(super) const VALUES: &[(&str, Value)] = &[
    ("--bump-revision", Value::OneOf(&["0", "1000", "3000000000"])),
    ("--cluster-id", Value::ClusterId),
    ("--except", Value::OneOf(&["mistake/none"])),
    ("--match", Value::OneOf(&["*", "mistake/*"])),
    ("--max-read-rate", Value::OneOf(&["1MB", "4GB"])),
    ("--max-watches", Value::OneOf(&["1", "100"])),
    ("--max-write-rate", Value::OneOf(&["1", "100"])),
    ("--quota", Value::OneOf(&["64KiB", "1MiB"])),
    ("--save-to", Value::NewFile),
    ("--wait-timeout", Value::OneOf(&["0", "1m"])),
];

/// A flag without a command is excused for all commands.
pub(super) const EXCUSED_FLAGS: &[(&str, &str)] = &[
    ("--write-out, --timeout, ctl revert --list", "they change no data"),
    ("--backup-timeline", "each lineage of a run has an archive of its own"),
    (
        "--to-user, --interactive, --new-user-password",
        "commands log in with certificates, and `user add` gets its password with the name",
    ),
    ("ctl defrag --data-dir", "it is `utl defrag`"),
    (
        "ctl revert --only, ctl revert --namespace, ctl tenant import --folder",
        "the judge expects all keys to come back",
    ),
    ("ctl revert --undo, ctl revert --record", "the judge has no rule for undoing a revert"),
];

/// A group is excused with all its subcommands.
pub(super) const EXCUSED_COMMANDS: &[(&str, &str)] = &[
    (
        "ctl get, ctl watch, ctl du, ctl top, ctl diff, ctl history, ctl audit, ctl endpoint, \
         ctl snapshot, ctl completion, ctl version, ctl options, ctl cluster status, \
         ctl member list, ctl member can-stop, ctl tenant list, ctl tenant export, ctl quota list, \
         ctl user get, ctl user list, utl verify, utl dump, utl doctor, utl hashkv, utl version, \
         utl completion",
        "they change no data",
    ),
    (
        "ctl put, ctl del, ctl txn, ctl lease, ctl lock, ctl elect, ctl make-mirror, ctl check",
        "they send ordinary requests, as the clients do",
    ),
    (
        "ctl member add, ctl member remove, ctl member update, ctl member promote, \
         ctl member priorities, ctl move-leader, ctl alarm, ctl auth, ctl role, ctl user passwd, \
         ctl user grant-role, ctl user revoke-role, ctl downgrade",
        "each is a single request that brings back no data",
    ),
    (
        "utl snapshot, utl backup, utl import, utl export, utl migrate, utl defrag, ctl migrate",
        "they work on stopped members or with etcd, and the plan's procedures use fixed flags",
    ),
];
