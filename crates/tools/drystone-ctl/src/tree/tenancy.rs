//! The commands of `docs/operate/tenants.md`.

use super::inspect::{SNAPSHOT, with_backup};
use super::leaf;
use crate::cli::{Command, Flag, Kind};

pub(super) const QUOTA: &[Command] = &[
    leaf(
        "set",
        "<prefix> <size>",
        "Set a storage quota for a prefix

The quota covers both live data and history. Specify a size such as 200MiB or 1GB.",
        &[Flag::bool(
            "per-folder",
            "Apply the quota separately to each folder directly under the prefix",
        )],
    ),
    leaf("list", "", "List quotas and their usage", &[]),
    leaf("remove", "<prefix>", "Remove a prefix's quota", &[]),
];

const SIZE: Flag =
    Flag::text("quota", "", "Storage quota for the tenant's live data and history, such as 200MiB");
const LEASES: Flag = Flag::text(
    "max-leases",
    "",
    "Cluster-wide limit on the tenant's leases (10000 for a new tenant)",
);
const WATCHES: Flag = Flag::text(
    "max-watches",
    "",
    "Per-member limit on the tenant's watchers (10000 for a new tenant)",
);
const WRITES: Flag = Flag::text(
    "max-write-rate",
    "",
    "Per-member limit on writes per second (1000 for a new tenant)",
);
const READS: Flag = Flag::text(
    "max-read-rate",
    "",
    "Per-member rate limit for large reads, in bytes per second (25MB for a new tenant)",
);
const YES: Flag = Flag::bool("yes", "Skip the confirmation prompt").short('y');
const SAVE: Flag = Flag::text(
    "save-to",
    "",
    "New file in which to save the tenant's current keys before replacing them (default: \
     NAME-before-REVISION.db)",
);

pub(super) const TENANT: &[Command] = &[
    leaf(
        "add",
        "<name> --quota <size>",
        "Add a tenant with its own key prefix and quota

The command creates a user and a role with the tenant's name. The tenant sees only the keys under
its prefix, as if they were the entire store.",
        &[
            SIZE,
            Flag::text("prefix", "", "The tenant's key prefix (default: /tenants/NAME/)"),
            LEASES,
            WATCHES,
            WRITES,
            READS,
        ],
    ),
    leaf("list", "", "List tenants and their usage", &[]),
    leaf(
        "update",
        "<name>",
        "Change a tenant's quota or limits",
        &[SIZE, LEASES, WATCHES, WRITES, READS],
    ),
    leaf("freeze", "<name>", "Make a tenant read-only", &[]),
    leaf(
        "resume",
        "<name>",
        "Reactivate a frozen or removed tenant",
        &[
            Flag::new(
                "bump-revision",
                Kind::Uint,
                "2000000000",
                "If the tenant was exported or moved to another cluster, raise this cluster's \
                 revision by this amount. The result must exceed every revision that the tenant's \
                 clients saw on the other cluster. Use 0 if the tenant never ran elsewhere",
            ),
            Flag::bool(
                "force",
                "Serve the tenant from this cluster even if it has moved to another cluster, or if \
                 its move to this cluster copied all data but did not finish. Use this flag if the \
                 other cluster is lost",
            ),
            YES,
        ],
    ),
    with_backup(leaf(
        "export",
        "<name> <file>",
        "Export a tenant's keys and leases as an etcd snapshot",
        &[
            Flag::text(
                "at",
                "now",
                "State to export: a revision, a time such as 10m (10 minutes ago), or a point in \
                 the continuous backup (backup:POINT)",
            ),
            SNAPSHOT,
        ],
    )),
    leaf(
        "import",
        "<name> <file>",
        "Replace a tenant's keys and leases with an export or an etcd snapshot",
        &[
            Flag::new(
                "bump-revision",
                Kind::Uint,
                "1000000000",
                "Raise the cluster's revision to the snapshot's revision plus this amount. The \
                 amount must exceed the number of revisions that the old cluster has created since \
                 the snapshot",
            ),
            Flag::text("folder", "", "Import only the keys in this folder, such as /team-a/"),
            Flag::bool(
                "all-folders",
                "Import all keys, even if the file appears to contain data from several customers",
            ),
            SAVE,
            YES,
        ],
    ),
    with_backup(leaf(
        "restore",
        "<name> --to <point>",
        "Restore a tenant to an earlier state",
        &[
            Flag::text(
                "to",
                "",
                "State to restore: a revision, a time such as 10m (10 minutes ago), a cluster \
                 snapshot file, or a point in the continuous backup (backup:POINT)",
            ),
            SAVE,
            YES,
        ],
    )),
    leaf(
        "move",
        "<name> --to <endpoints>",
        "Move a running tenant to another cluster, or finish an interrupted move",
        &[
            Flag::new("to", Kind::List, "", "Comma-separated endpoints of the target cluster"),
            Flag::text(
                "to-user",
                "",
                "User on the target, in the form name[:password] (default: same as on the source)",
            ),
            Flag::text(
                "to-cacert",
                "",
                "CA bundle for verifying the target's certificates (default: --cacert)",
            ),
            Flag::text(
                "to-cert",
                "",
                "TLS client certificate file for the target (default: --cert)",
            ),
            Flag::text("to-key", "", "TLS key file for --to-cert"),
            Flag::bool(
                "force",
                "Move the tenant even if the move would permanently raise the target cluster's \
                 revision by an extremely large amount",
            ),
            Flag::bool(
                "dry-run",
                "Check both clusters and show the plan without changing anything",
            ),
            YES,
        ],
    ),
    leaf("remove", "<name>", "Block all of a tenant's requests, but keep its data", &[YES]),
    leaf(
        "purge",
        "<name>",
        "Permanently delete a removed tenant and all its data",
        &[
            Flag::bool(
                "force",
                "Purge the tenant even if an unfinished move has copied all its data to this \
                 cluster, which may now hold the only up-to-date copy",
            ),
            YES,
        ],
    ),
];
