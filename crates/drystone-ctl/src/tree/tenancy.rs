//! The commands of `docs/operate/tenants.md`.

use super::inspect::{SNAPSHOT, with_backup};
use super::leaf;
use crate::cli::{Action, Command, Flag, Kind};

pub(super) const QUOTA: &[Command] = &[
    leaf(
        "set",
        "<prefix> <size>",
        "Limit the live data and the history of a prefix, to a size such as 200MiB",
        &[Flag::bool("per-folder", "give each folder below the prefix this limit")],
        Action::QuotaSet,
    ),
    leaf("list", "", "Show the quotas, and how much of each is used", &[], Action::QuotaList),
    leaf("remove", "<prefix>", "Remove the quota of a prefix", &[], Action::QuotaRemove),
];

const SIZE: Flag = Flag::text("quota", "", "limit of its live data and history, such as 200MiB");
const LEASES: Flag = Flag::text("max-leases", "", "most leases that it may have; at first 10000");
const WATCHES: Flag =
    Flag::text("max-watches", "", "most watchers that it may have on each member; at first 10000");
const WRITES: Flag =
    Flag::text("max-write-rate", "", "most writes a second on each member; at first 1000");
const READS: Flag = Flag::text(
    "max-read-rate",
    "",
    "most bytes of large reads a second on each member; at first 25MB",
);
const YES: Flag = Flag::bool("yes", "do not ask").short('y');
const SAVE: Flag = Flag::text(
    "save-to",
    "",
    "new file for the keys that are replaced; by default NAME-before-REVISION.db",
);

pub(super) const TENANT: &[Command] = &[
    leaf(
        "add",
        "<name> --quota <size>",
        "Add a user for whom one prefix is the whole store, with its quota and its role",
        &[
            SIZE,
            Flag::text("prefix", "", "of its keys in the store; by default /tenants/NAME/"),
            LEASES,
            WATCHES,
            WRITES,
            READS,
        ],
        Action::TenantAdd,
    ),
    leaf("list", "", "Show the tenants, and how much each uses", &[], Action::TenantList),
    leaf(
        "update",
        "<name>",
        "Change the limits of a tenant",
        &[SIZE, LEASES, WATCHES, WRITES, READS],
        Action::TenantUpdate,
    ),
    leaf("freeze", "<name>", "Refuse the writes of a tenant", &[], Action::TenantFreeze),
    leaf(
        "resume",
        "<name>",
        "Undo a freeze or a removal",
        &[
            Flag::new(
                "bump-revision",
                Kind::Uint,
                "2000000000",
                "for an exported or moved tenant: raise the revision by this much, above all that its clients saw elsewhere; 0 if it never ran elsewhere",
            ),
            Flag::bool(
                "force",
                "serve a moved or arriving tenant here, because the other cluster is lost",
            ),
            YES,
        ],
        Action::TenantResume,
    ),
    with_backup(leaf(
        "export",
        "<name> <file>",
        "Write the keys and leases of a tenant as a snapshot of etcd",
        &[Flag::text("at", "now", "a revision, a time such as 10m, or backup:POINT"), SNAPSHOT],
        Action::TenantExport,
    )),
    leaf(
        "import",
        "<name> <file>",
        "Give a tenant the keys and leases of an export, or of a snapshot of etcd",
        &[
            Flag::new(
                "bump-revision",
                Kind::Uint,
                "1000000000",
                "raise the cluster's revision to that of the snapshot plus this, which must be more \
                 than the old cluster's revision has risen since",
            ),
            Flag::text("folder", "", "import only the keys in this folder, such as /team-a/"),
            Flag::bool(
                "all-folders",
                "import everything, even if the file seems to have several customers",
            ),
            SAVE,
            YES,
        ],
        Action::TenantImport,
    ),
    with_backup(leaf(
        "restore",
        "<name> --to <point>",
        "Put a tenant back as it was",
        &[
            Flag::text(
                "to",
                "",
                "a revision, a time such as 10m, a snapshot of the cluster, or backup:POINT",
            ),
            SAVE,
            YES,
        ],
        Action::TenantRestore,
    )),
    leaf(
        "move",
        "<name> --to <endpoints>",
        "Move a running tenant to another cluster, or finish an interrupted move",
        &[
            Flag::new("to", Kind::List, "", "endpoints of the target cluster"),
            Flag::text("to-user", "", "user[:password] on the target; by default as on the source"),
            Flag::text("to-cacert", "", "CA certificates of the target; by default --cacert"),
            Flag::text("to-cert", "", "client certificate for the target; by default --cert"),
            Flag::text("to-key", "", "key of --to-cert"),
            Flag::bool("force", "move even from a cluster with an extremely high revision"),
            Flag::bool("dry-run", "check both clusters and show the plan, but change nothing"),
            YES,
        ],
        Action::TenantMove,
    ),
    leaf(
        "remove",
        "<name>",
        "Refuse all calls of a tenant, and keep its data",
        &[YES],
        Action::TenantRemove,
    ),
    leaf(
        "purge",
        "<name>",
        "Delete a removed tenant and all its data for good",
        &[Flag::bool("force", "also delete the complete copy of an unfinished move"), YES],
        Action::TenantPurge,
    ),
];
