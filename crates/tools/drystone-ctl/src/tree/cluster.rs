//! The commands for operator tasks.

use super::leaf;
use crate::cli::{Command, Flag, Kind};

const YES: Flag = Flag::bool("yes", "Skip the confirmation prompt").short('y');
const DRY_RUN: Flag =
    Flag::bool("dry-run", "Run the checks and show the plan without changing anything");
const KEEP_USERS: Flag = Flag::bool(
    "keep-users",
    "Keep the current users, roles, tenants and quotas (the default once the cluster has had a key)",
);
const RESTORE_USERS: Flag = Flag::bool(
    "restore-users",
    "Also restore the users, roles, tenants and quotas, including revoked passwords",
);
const INCLUDE_OWNED: Flag = Flag::bool(
    "include-owned",
    "Also bring back deleted keys of leases that are still active, except for locks",
);
const DATA_DIR: Flag = Flag::text(
    "data-dir",
    "",
    "Query the local member that uses this data directory (no login required)",
);
const WAIT_TIMEOUT: Flag =
    Flag::new("wait-timeout", Kind::Duration, "10m0s", "Maximum time to wait (0 means no limit)");

pub(super) const CLUSTER: &[Command] = &[
    leaf(
        "status",
        "",
        "Show the health of the cluster and of each member

The exit code is 0 if the cluster is healthy, 1 if there is a warning, and 2 if there is an outage
or the cluster's state is unknown.",
        &[DATA_DIR],
    ),
    leaf(
        "restore",
        "<snapshot file|backup URL>",
        "Restore the running cluster from a snapshot or a continuous backup

The members keep serving requests while they copy the data, and then all switch to it together. The
previous state is kept, so you can return to it with `cluster rollback`. If the command is
interrupted, run it again.

If all members are lost, start an empty cluster (see `drystone init --start-over`) and restore into
that cluster.",
        &[
            Flag::text(
                "to",
                "",
                "Restore to this revision or time in the backup, such as 1234 or 10m",
            ),
            Flag::text(
                "to-time",
                "",
                "Restore to this point in time, such as 10m (10 minutes ago) or \
                 2026-01-31T12:00:00Z (default: the latest state in the backup)",
            ),
            Flag::text("to-revision", "", "Restore to this revision in the backup"),
            Flag::text("to-index", "", "Restore up to and including this log index in the backup"),
            super::inspect::BACKUP_KEY_FILE,
            Flag::text(
                "backup-cluster",
                "",
                "ID of the cluster to restore from, if the backup contains several clusters",
            ),
            Flag::text("backup-timeline", "", "Use only this backup timeline"),
            KEEP_USERS,
            RESTORE_USERS,
            INCLUDE_OWNED,
            Flag::bool(
                "force",
                "Restore even if the source is empty or has no checksum, or if the restore would \
                 lock you out or leave authentication off",
            ),
            DRY_RUN,
            YES,
        ],
    ),
    leaf(
        "rollback",
        "[state]",
        "Roll back to the state before the last restore

To roll back to a different previous state, pass its number as shown by `cluster status`. The
current state is kept as well, so you can return to it. Repeating a rollback changes nothing.",
        &[
            KEEP_USERS,
            RESTORE_USERS,
            INCLUDE_OWNED,
            Flag::bool(
                "force",
                "Roll back even if that would lock you out or leave authentication off",
            ),
            DRY_RUN,
            YES,
        ],
    ),
    leaf(
        "drop",
        "<state|staged|all>",
        "Delete a previous state or an unfinished restore to free disk space

`cluster status` lists the previous states and any unfinished restore. The current data is not
affected.",
        &[DRY_RUN, YES],
    ),
];

pub(super) const REPLACE: Command = leaf(
    "replace",
    "<memberID|name>",
    "Replace a member with a fresh copy, at the same or a new address

The command first checks that the other members keep a quorum without this member. If the member is
running, it then moves its old data aside and rejoins automatically. Otherwise, start the member
with the --join flag that the command prints.

You can also use this command to add back a recently removed member, for example after
`drystone utl recover`.",
    &[
        Flag::new(
            "peer-urls",
            Kind::List,
            "",
            "Peer URLs of the replacement (default: the member's current peer URLs)",
        ),
        Flag::bool(
            "wait",
            "Wait for the replacement to join, even if it must first be started manually",
        ),
        WAIT_TIMEOUT,
        DRY_RUN,
        YES,
    ],
);

pub(super) const CAN_STOP: Command = leaf(
    "can-stop",
    "<memberID|name>",
    "Check whether a member can be stopped without losing quorum

The command succeeds only if the other members keep a quorum without this member. With --data-dir,
you can omit the name to check the local member.",
    &[Flag::bool("wait", "Wait until the member can be stopped"), WAIT_TIMEOUT, DATA_DIR],
);
