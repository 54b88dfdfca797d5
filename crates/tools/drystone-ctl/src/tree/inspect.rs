//! The commands of `docs/operate/inspect.md`, and the console.

use super::{GLOBAL, leaf};
use crate::cli::{Command, Flag, Kind};

const MATCH: Flag = Flag::new(
    "match",
    Kind::Repeated,
    "",
    "Select only keys that match this pattern, where * matches any text (repeatable)",
);
const ONLY: Flag = Flag::new(
    "only",
    Kind::Repeated,
    "",
    "Select only this exact key, without wildcards (repeatable)",
);
const EXCEPT: Flag = Flag::new("except", Kind::Repeated, "", "Exclude this key (repeatable)");
const NAMESPACE: Flag =
    Flag::text("namespace", "", "Select only this Kubernetes namespace and its objects").short('n');
/// The flags that select keys below the prefix.
pub(crate) const SELECTION: [Flag; 4] = [MATCH, ONLY, EXCEPT, NAMESPACE];
/// `get` and `del` need it, so people type it here too.
const PREFIX: Flag =
    Flag::bool("prefix", "Ignored, because the argument is always treated as a prefix");
const RECORD_DIR: Flag = Flag::text(
    "record-dir",
    "",
    "Directory for revert records (default: ~/.local/state/drystone/reverts)",
);
const SECRETS: Flag = Flag::bool(
    "show-secrets",
    "Show passwords, private keys and Kubernetes Secrets instead of hiding them",
);
pub(super) const SNAPSHOT: Flag = Flag::text(
    "snapshot",
    "",
    "Read from this snapshot file instead of a running cluster; use backup:POINT, such as \
     backup:10m, to read from the continuous backup",
);

pub(super) const BACKUP_KEY_FILE: Flag = Flag::new(
    "backup-key-file",
    Kind::List,
    "",
    "Backup encryption key files: the servers' --backup-key-file and any earlier keys",
);
pub(crate) const BACKUP: [Flag; 4] = [
    Flag::text(
        "backup",
        "",
        "URL of the continuous backup (the servers' --backup-url), for reading compacted history",
    ),
    BACKUP_KEY_FILE,
    Flag::text(
        "backup-cluster",
        "",
        "ID of the cluster to read from the backup, if it is not the connected cluster",
    ),
    Flag::text("backup-timeline", "", "Use only this backup timeline"),
];

pub(super) const fn with_backup(command: Command) -> Command {
    Command { shared: &BACKUP, ..command }
}

pub(super) const TOP: Command = leaf(
    "top",
    "",
    "Show lagging watchers and the load by client, method and key",
    &[
        Flag::bool("once", "Measure for one window, print the result and exit"),
        Flag::duration(
            "window",
            "1s",
            "Time window for averaging the load, up to 5m (full-screen mode defaults to 30s)",
        ),
        Flag::text(
            "sort-by",
            "share",
            "Sort by calls, bytes, time or share (a row's percentage of all calls or of all bytes, \
             whichever is larger)",
        )
        .values(&["share", "calls", "bytes", "time"]),
        Flag::new("limit", Kind::Uint, "5", "Maximum rows per table (0 means no limit)"),
        Flag::new(
            "depth",
            Kind::Uint,
            "2",
            "Group keys by this many leading path segments (0 means all segments)",
        ),
    ],
);

pub(super) const DU: Command = with_backup(leaf(
    "du",
    "[prefix]",
    "Show the space used by keys and their history, per prefix",
    &[
        MATCH,
        PREFIX,
        Flag::new(
            "limit",
            Kind::Uint,
            "15",
            "Maximum rows per table (0 means up to 1000 prefixes and 100 keys)",
        ),
        Flag::new(
            "depth",
            Kind::Uint,
            "0",
            "Number of path segments to show below the prefix (0 means all)",
        ),
        SNAPSHOT,
    ],
));

pub(super) const HISTORY: Command = with_backup(leaf(
    "history",
    "<key>",
    "Show a key's history: what changed, who changed it and when",
    &[
        Flag::bool("prefix", "Not supported; use the diff command to see changes under a prefix"),
        Flag::new(
            "limit",
            Kind::Uint,
            "0",
            "Maximum number of versions to show, keeping the most recent (0 means no limit)",
        ),
        Flag::text(
            "to",
            "now",
            "Show history up to this revision, time, snapshot file, or point in the continuous \
             backup (backup:POINT)",
        ),
        SECRETS,
        SNAPSHOT,
    ],
));

pub(super) const AUDIT: Command = leaf(
    "audit",
    "[prefix]",
    "Search the audit log by user, time, operation and key prefix

The members must run with --audit-log-path, and you need the root role. Changes are printed oldest
first. With --write-out json, the audit log entries are printed unmodified.",
    &[
        Flag::text("by", "", "Show only changes made by this user or certificate common name"),
        Flag::text("from", "", "Start time, such as 1d (one day ago), 14:30 or 2026-01-31"),
        Flag::text("to", "", "End time (default: now)"),
        Flag::new(
            "operation",
            Kind::List,
            "",
            "Show only these operations, such as delete or user_add",
        ),
        Flag::new(
            "limit",
            Kind::Uint,
            "0",
            "Maximum number of entries to show, keeping the most recent (up to 10000; 0 means no \
             limit)",
        ),
        Flag::text("member", "", "Member whose audit log to search (default: the leader)"),
        PREFIX,
    ],
);

pub(super) const DIFF: Command = with_backup(leaf(
    "diff",
    "[prefix] --from <point>",
    "Show the keys added, changed and deleted between two points in time",
    &[
        Flag::text(
            "from",
            "",
            "Earlier state: a revision, a time such as 10m (10 minutes ago), a snapshot file, or a \
             point in the continuous backup (backup:POINT)",
        ),
        Flag::text("to", "now", "Later state, in the same format as --from"),
        MATCH,
        ONLY,
        EXCEPT,
        NAMESPACE,
        PREFIX,
        Flag::bool("keys-only", "List the changed keys without showing how their values differ"),
        SECRETS,
        SNAPSHOT,
    ],
));

pub(super) const REVERT: Command = with_backup(leaf(
    "revert",
    "<prefix> --to <point>",
    "Revert keys to an earlier state",
    &[
        Flag::text(
            "to",
            "",
            "State to revert to: a revision, a time such as 10m (10 minutes ago), a snapshot file, \
             or a point in the continuous backup (backup:POINT)",
        ),
        MATCH,
        ONLY,
        EXCEPT,
        NAMESPACE,
        PREFIX,
        Flag::bool("only-deleted", "Only restore keys that have been deleted"),
        Flag::text("unchanged-since", "", "Skip keys that changed after this revision or time"),
        Flag::bool(
            "detach-leases",
            "If a key's lease has expired or been revoked, restore the key without a lease instead \
             of skipping it",
        ),
        Flag::bool("include-owned", "Also revert keys that a running program owns, such as locks"),
        Flag::bool(
            "include-unreadable",
            "Also restore values that Kubernetes may no longer be able to read",
        ),
        Flag::bool(
            "undo",
            "Undo an earlier revert; identify it with --record, or repeat that revert's --to and \
             --unchanged-since values",
        ),
        Flag::text(
            "record",
            "",
            "Record ID of the revert to undo, as printed by that revert (requires --undo)",
        ),
        Flag::bool("list", "List the recorded reverts for this cluster"),
        RECORD_DIR,
        Flag::text("cluster-id", "", "Fail unless the cluster has this ID"),
        Flag::bool("dry-run", "Show the plan without changing anything"),
        Flag::bool("yes", "Skip the confirmation prompt").short('y'),
    ],
));

/// `drystone ui`, a tree of one command.
pub(crate) static UI: Command = Command {
    shared: GLOBAL,
    ..leaf(
        "ui",
        "",
        "Serve the web console and print its URL",
        &[
            Flag::text(
                "listen",
                "127.0.0.1:0",
                "Address to listen on; a non-loopback address requires TLS or --public-url",
            ),
            Flag::bool("write", "Allow editing keys in the console"),
            Flag::text(
                "listen-cert",
                "",
                "TLS certificate file for serving the console; users must then log in",
            ),
            Flag::text("listen-key", "", "TLS key file for --listen-cert"),
            Flag::text(
                "host",
                "",
                "Host name that browsers use, when serving TLS (default: the host in --listen)",
            ),
            Flag::text(
                "listen-client-ca",
                "",
                "Let users skip the login if they have a client certificate signed by this CA \
                 (requires TLS)",
            ),
            Flag::text("listen-client-crl", "", "Revocation list for client certificates"),
            Flag::text(
                "public-url",
                "",
                "URL that browsers use to reach the console, such as a reverse proxy's URL",
            ),
            Flag::text(
                "secret-file",
                "",
                "File containing the access secret, so that the secret stays the same across \
                 restarts",
            ),
            Flag::text(
                "user-header",
                "",
                "Take the user name from this HTTP header, set by a reverse proxy, instead of \
                 asking users to log in",
            ),
            Flag::text(
                "cluster-name",
                "",
                "Cluster name shown at the top of each page (default: the cluster ID)",
            ),
            RECORD_DIR,
            SNAPSHOT,
            BACKUP[0],
            BACKUP[1],
            BACKUP[2],
            BACKUP[3],
        ],
    )
};
