//! The commands of `docs/operate/inspect.md`, and the console.

use super::{GLOBAL, leaf};
use crate::cli::{Action, Command, Flag, Kind};

pub(crate) const MATCH: Flag =
    Flag::new("match", Kind::List, "", "only keys that match one of these patterns; * is any text");
const SECRETS: Flag = Flag::bool("show-secrets", "do not hide passwords, private keys and Secrets");
const SNAPSHOT: Flag =
    Flag::text("snapshot", "", "read this file or backup:POINT instead of a cluster");

pub(crate) const BACKUP: [Flag; 4] = [
    Flag::text("backup", "", "the servers' --backup-url, for history that is compacted"),
    Flag::new(
        "backup-key-file",
        Kind::List,
        "",
        "the servers' --backup-key-file, and earlier ones",
    ),
    Flag::text("backup-cluster", "", "id of the cluster in the backup, if it is another one"),
    Flag::text("backup-timeline", "", "look only at this timeline of the backup"),
];

const fn with_backup(command: Command) -> Command {
    Command { shared: &BACKUP, ..command }
}

pub(super) const TOP: Command = leaf(
    "top",
    "",
    "Show the load by client, method and key, and watchers that lag",
    &[
        Flag::bool("once", "measure for one second, and end"),
        Flag::text("sort-by", "share", "calls, bytes, time, or share (of calls or bytes)")
            .values(&["share", "calls", "bytes", "time"]),
        Flag::new("limit", Kind::Uint, "5", "rows of each table, 0 for all"),
        Flag::new("depth", Kind::Uint, "2", "names between slashes in a prefix, 0 for all"),
    ],
    Action::Top,
);

pub(super) const DU: Command = with_backup(leaf(
    "du",
    "[prefix]",
    "Show the space of keys and their history by prefix",
    &[
        MATCH,
        Flag::new(
            "limit",
            Kind::Uint,
            "15",
            "rows of each table, 0 for 1000 prefixes and 100 keys",
        ),
        Flag::new("depth", Kind::Uint, "0", "names between slashes after the prefix, 0 for all"),
        SNAPSHOT,
    ],
    Action::Du,
));

pub(super) const HISTORY: Command = with_backup(leaf(
    "history",
    "<key>",
    "Show the kept versions of a key, and what each changed",
    &[
        Flag::new("limit", Kind::Uint, "0", "only so many of the newest versions"),
        Flag::text("to", "now", "end at this revision, time, snapshot file or backup:POINT"),
        SECRETS,
        SNAPSHOT,
    ],
    Action::History,
));

pub(super) const DIFF: Command = with_backup(leaf(
    "diff",
    "[prefix] --from <point>",
    "Show the keys that were added, changed and deleted between two points",
    &[
        Flag::text("from", "", "a revision, a time such as 10m, a snapshot file, or backup:POINT"),
        Flag::text("to", "now", "the same for the later state"),
        MATCH,
        Flag::bool("keys-only", "leave out the differences of values"),
        SECRETS,
        SNAPSHOT,
    ],
    Action::Diff,
));

pub(super) const REVERT: Command = with_backup(leaf(
    "revert",
    "<prefix> --to <point>",
    "Put keys back as they were",
    &[
        Flag::text("to", "", "a revision, a time such as 10m, a snapshot file, or backup:POINT"),
        MATCH,
        Flag::text("unchanged-since", "", "skip keys that changed after this revision or time"),
        Flag::bool(
            "detach-leases",
            "put keys whose lease is gone without one; else they are skipped",
        ),
        Flag::bool("undo", "take back the revert that printed this --to and --unchanged-since"),
        Flag::bool("dry-run", "only show the plan"),
        Flag::bool("yes", "do not ask").short('y'),
    ],
    Action::Revert,
));

/// `drystone ui`, a tree of one command.
pub(crate) static UI: Command = Command {
    shared: GLOBAL,
    ..leaf(
        "ui",
        "",
        "Serve the web console, and print its address",
        &[
            Flag::text("listen", "127.0.0.1:0", "address to listen on; all but loopback need TLS"),
            Flag::bool("write", "allow changes of keys"),
            Flag::text(
                "listen-cert",
                "",
                "serve TLS with this certificate; visitors must log in then",
            ),
            Flag::text("listen-key", "", "file with the key of --listen-cert"),
            Flag::text(
                "host",
                "",
                "with TLS, the name that browsers use; by default that in --listen",
            ),
            SNAPSHOT,
            BACKUP[0],
            BACKUP[1],
            BACKUP[2],
            BACKUP[3],
        ],
        Action::Ui,
    )
};
