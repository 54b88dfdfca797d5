//! The commands for operator tasks.

use super::leaf;
use crate::cli::{Action, Command, Flag, Kind};

const YES: Flag = Flag::bool("yes", "do not ask for confirmation").short('y');
const DRY_RUN: Flag = Flag::bool("dry-run", "check and show the plan, but change nothing");
const KEEP_USERS: Flag =
    Flag::bool("keep-users", "keep the current users, roles, tenants and quotas");
const DATA_DIR: Flag =
    Flag::text("data-dir", "", "ask the member that runs on this local directory; needs no login");
const WAIT_TIMEOUT: Flag =
    Flag::new("wait-timeout", Kind::Duration, "10m0s", "how long to wait; 0 is unlimited");

pub(super) const CLUSTER: &[Command] = &[
    leaf(
        "status",
        "",
        "Show the health of the cluster and of each member

The exit code is 0 if all is well, 1 for a warning, and 2 for an outage or an unknown state.

Examples:
  drystone ctl cluster status --write-out json
  drystone ctl cluster status --data-dir /var/lib/drystone/default",
        &[DATA_DIR],
        Action::ClusterStatus,
    ),
    leaf(
        "restore",
        "<snapshot file|backup URL>",
        "Restore the running cluster from a snapshot or the continuous backup

The members copy the data while they serve, and then switch together. The previous state is kept for
`cluster rollback`. If the command is interrupted, run it again. After a total loss, start an empty
cluster (see `drystone init --start-over`) and restore into it.

Examples:
  drystone ctl snapshot save snapshot.db
  drystone ctl cluster restore snapshot.db
  drystone ctl cluster restore s3://backups/prod --to-time 10m",
        &[
            Flag::text("to-time", "", "time in the backup, such as 10m or 2026-01-31T12:00:00Z; by default the newest"),
            Flag::text("to-revision", "", "revision in the backup"),
            Flag::text("to-index", "", "last log entry in the backup"),
            Flag::new("backup-key-file", Kind::List, "", "the servers' --backup-key-file, and earlier ones"),
            Flag::text("backup-cluster", "", "cluster ID, if the backup has several clusters"),
            Flag::text("backup-timeline", "", "use only this timeline of the backup"),
            KEEP_USERS,
            Flag::bool("force", "restore even if the source is empty, has no checksum, locks you out, or turns authentication off"),
            DRY_RUN,
            YES,
        ],
        Action::ClusterRestore,
    ),
    leaf(
        "rollback",
        "[state]",
        "Go back to the state before the last restore

To choose another previous state, give its number from `cluster status`. The state that you leave is kept too.",
        &[KEEP_USERS, Flag::bool("force", "roll back even if that locks you out or turns authentication off"), DRY_RUN, YES],
        Action::ClusterRollback,
    ),
    leaf(
        "drop",
        "<state|staged|all>",
        "Delete a previous state or an unfinished restore, and free its disk space

`cluster status` lists them. The current data does not change.",
        &[DRY_RUN, YES],
        Action::ClusterDrop,
    ),
];

pub(super) const REPLACE: Command = leaf(
    "replace",
    "<memberID|name>",
    "Replace a member with a fresh copy, at the same or a new address

It first checks that the other members can do without it. A running member then sets its data aside and
rejoins by itself. Otherwise, start the member with its usual settings, or with --join at a new address.
It also brings back a recently removed member, for example after `drystone utl recover`.

Examples:
  drystone ctl member replace m2
  drystone ctl member replace m2 --peer-urls https://10.0.0.9:2380",
    &[
        Flag::new("peer-urls", Kind::List, "", "peer URLs of the replacement; by default the current ones"),
        Flag::bool("wait", "wait for the replacement even if you have yet to start it"),
        WAIT_TIMEOUT,
        DRY_RUN,
        YES,
    ],
    Action::MemberReplace,
);

pub(super) const CAN_STOP: Command = leaf(
    "can-stop",
    "<memberID|name>",
    "Succeed only if the other members keep a quorum without this one

With --data-dir, the name can be left out.

Example:
  drystone ctl member can-stop m2 --wait && ssh m2 sudo systemctl restart drystone",
    &[Flag::bool("wait", "wait until it can stop"), WAIT_TIMEOUT, DATA_DIR],
    Action::MemberCanStop,
);
