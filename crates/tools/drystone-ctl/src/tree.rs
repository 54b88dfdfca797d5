//! etcdctl's commands and their flags.

mod cluster;
mod inspect;
mod tenancy;

pub(crate) use inspect::{BACKUP, SELECTION, UI};

use crate::cli::{Command, Flag, Kind};

/// The root of all commands; its shared flags are the global ones.
pub(crate) static ROOT: Command = Command {
    name: "etcdctl",
    arguments: "",
    about: "A command-line client for Drystone and etcd v3.",
    flags: &[],
    shared: GLOBAL,
    children: COMMANDS,
};

/// Global flags. Each can be set in the environment: `ETCDCTL_` and the name in capitals.
pub(crate) const GLOBAL: &[Flag] = &[
    Flag::new("endpoints", Kind::List, "127.0.0.1:2379", "Comma-separated server endpoints"),
    Flag::text("write-out", "simple", "Output format: simple, json, fields, table or protobuf")
        .short('w')
        .values(&["simple", "json", "fields", "table", "protobuf"]),
    Flag::bool("hex", "Print byte strings and IDs in hexadecimal"),
    Flag::duration("command-timeout", "5s", "Command timeout, excluding the time to connect"),
    Flag::duration("dial-timeout", "2s", "Timeout for connecting to a server"),
    Flag::duration("keepalive-time", "2s", "Idle time before sending a keepalive ping"),
    Flag::duration("keepalive-timeout", "6s", "Timeout for the response to a keepalive ping"),
    Flag::int("max-request-bytes", "Maximum request size in bytes (0 means 2 MiB)"),
    Flag::int("max-recv-bytes", "Maximum response size in bytes (0 means 2 GiB)"),
    Flag::bool("debug", "Print the values of the global flags"),
    Flag::new(
        "insecure-transport",
        Kind::Bool,
        "true",
        "Use plaintext for endpoints that do not start with https://",
    ),
    Flag::bool("insecure-skip-tls-verify", "Skip verification of the server's certificate"),
    Flag::new(
        "insecure-discovery",
        Kind::Bool,
        "true",
        "Accept discovered servers that do not use TLS",
    ),
    Flag::text("cacert", "", "CA bundle for verifying server certificates"),
    Flag::text("cert", "", "TLS client certificate file"),
    Flag::text("key", "", "TLS client key file"),
    Flag::text("tls-server-name", "", "Server name to expect in server certificates"),
    Flag::text("discovery-srv", "", "Domain to query for SRV records that list the servers")
        .short('d'),
    Flag::text("discovery-srv-name", "", "Service name suffix for --discovery-srv"),
    Flag::text("user", "", "User to authenticate as, in the form name[:password]"),
    Flag::text("password", "", "Password for --user"),
    Flag::text("auth-jwt-token", "", "JWT token to authenticate with"),
];

const PREFIX: Flag = Flag::bool("prefix", "Match all keys that start with the given key");
const FROM_KEY: Flag =
    Flag::bool("from-key", "Match all keys greater than or equal to the given key");
const PREV_KV: Flag = Flag::bool("prev-kv", "Also print the previous key-value pair");

const CONSISTENCY: Flag =
    Flag::text("consistency", "l", "Read consistency: linearizable (l) or serializable (s)")
        .values(&["l", "s"]);

const CLUSTER: Flag = Flag::bool("cluster", "Use the endpoints of all cluster members");

/// Flags of `put`, also in transactions.
pub(crate) const PUT: &[Flag] = &[
    Flag::text("lease", "0", "ID of the lease to attach to the key, in hexadecimal"),
    PREV_KV,
    Flag::bool("ignore-value", "Keep the key's current value"),
    Flag::bool("ignore-lease", "Keep the key's current lease"),
];

/// Flags of `get`, also in transactions.
pub(crate) const GET: &[Flag] = &[
    CONSISTENCY,
    Flag::text("order", "", "Sort order: ASCEND or DESCEND").values(&["ASCEND", "DESCEND"]),
    Flag::text("sort-by", "", "Sort by CREATE, KEY, MODIFY, VALUE or VERSION")
        .values(&["CREATE", "KEY", "MODIFY", "VALUE", "VERSION"]),
    Flag::int("limit", "Maximum number of keys to return"),
    PREFIX,
    FROM_KEY,
    Flag::int("rev", "Revision to read at"),
    Flag::bool("keys-only", "Print only the keys"),
    Flag::bool("count-only", "Print only the number of keys"),
    Flag::bool("print-value-only", "Print only the values"),
    Flag::int("min-create-rev", "Minimum create revision"),
    Flag::int("max-create-rev", "Maximum create revision"),
    Flag::int("min-mod-rev", "Minimum modification revision"),
    Flag::int("max-mod-rev", "Maximum modification revision"),
    Flag::bool("stream", "Stream the results in chunks"),
];

/// Flags of `del`, also in transactions.
pub(crate) const DEL: &[Flag] = &[
    PREFIX,
    FROM_KEY,
    PREV_KV,
    Flag::bool("range", "Delete a range of keys without the warning and its 2-second delay"),
];

/// Flags of `watch`, also in lines of `watch -i`.
pub(crate) const WATCH: &[Flag] = &[
    Flag::bool("interactive", "Read watch commands from standard input").short('i'),
    PREFIX,
    Flag::int("rev", "Revision to start watching from"),
    PREV_KV,
    Flag::bool("progress-notify", "Request periodic progress notifications"),
];

const fn leaf(
    name: &'static str,
    arguments: &'static str,
    about: &'static str,
    flags: &'static [Flag],
) -> Command {
    Command { name, arguments, about, flags, shared: &[], children: &[] }
}

const fn group(
    name: &'static str,
    about: &'static str,
    shared: &'static [Flag],
    children: &'static [Command],
) -> Command {
    Command { name, arguments: "", about, flags: &[], shared, children }
}

const COMMANDS: &[Command] = &[
    leaf("put", "<key> [value]", "Write a key", PUT),
    leaf("get", "<key> [range_end]", "Read a key or a range of keys", GET),
    leaf("del", "<key> [range_end]", "Delete a key or a range of keys", DEL),
    leaf(
        "txn",
        "",
        "Run a transaction: operations that depend on comparisons

The transaction is read from standard input. It has three sections, each ended by an empty line:

  1. Comparisons, one per line.
  2. Operations to run if all comparisons are true.
  3. Operations to run if any comparison is false.

A section may be empty, but still needs its empty line.

A comparison has the form TARGET(\"KEY\") OPERATOR \"VALUE\". The quotes and spaces are required.

  TARGET    value, version, create (create revision), mod (modification revision),
            or lease (lease ID in hexadecimal)
  OPERATOR  =, !=, < or >

An operation is a put, get or del command with its usual arguments and flags. Put double quotes
around a key or value that contains spaces.

The output is SUCCESS or FAILURE, followed by the results of the operations that ran.",
        &[Flag::bool("interactive", "Prompt for each section of the transaction").short('i')],
    ),
    leaf(
        "watch",
        "[key] [range_end] [-- command ...]",
        "Watch keys and print changes as they happen",
        WATCH,
    ),
    leaf(
        "compaction",
        "<revision>",
        "Discard the key history before a revision",
        &[Flag::bool("physical", "Wait until the old revisions are physically removed")],
    ),
    group(
        "alarm",
        "Manage alarms",
        &[],
        &[leaf("list", "", "List all alarms", &[]), leaf("disarm", "", "Clear all alarms", &[])],
    ),
    leaf(
        "lock",
        "<name> [command ...]",
        "Acquire a lock, and optionally run a command while holding it",
        &[Flag::new(
            "ttl",
            Kind::Int,
            "10",
            "Lease TTL in seconds. A holder that cannot renew its lease for this long loses the lock, and its command is killed",
        )],
    ),
    leaf(
        "elect",
        "<election> [proposal]",
        "Campaign in a leader election, or observe the election",
        &[Flag::bool("listen", "Print each elected leader instead of campaigning").short('l')],
    ),
    group("lease", "Manage leases", &[], LEASE),
    group("cluster", "Check cluster health, or restore the cluster", &[], cluster::CLUSTER),
    group("member", "Manage cluster members", &[], MEMBER),
    leaf("move-leader", "<memberID|name>", "Transfer leadership to a member", &[]),
    group("endpoint", "Check individual endpoints", &[CLUSTER], ENDPOINT),
    leaf("defrag", "", "Defragment server storage (Drystone does this automatically)", &[CLUSTER]),
    group(
        "snapshot",
        "Save snapshots",
        &[],
        &[leaf("save", "<filename>", "Save a snapshot from one server to a file", &[])],
    ),
    leaf("make-mirror", "<destination>", "Mirror keys to another cluster continuously", MIRROR),
    group("check", "Test cluster performance under load", &[], CHECK),
    group("downgrade", "Manage a downgrade to the previous minor version", &[], DOWNGRADE),
    group("migrate", "Migrate a running cluster from etcd to Drystone, or back", &[], MIGRATE),
    inspect::TOP,
    inspect::DU,
    inspect::HISTORY,
    inspect::DIFF,
    inspect::AUDIT,
    inspect::REVERT,
    group("quota", "Manage storage quotas for key prefixes", &[], tenancy::QUOTA),
    group(
        "tenant",
        "Manage tenants (users confined to their own key prefix)",
        &[],
        tenancy::TENANT,
    ),
    group("auth", "Enable or disable authentication", &[], AUTH),
    group("user", "Manage users", &[], USER),
    group("role", "Manage roles and their permissions", &[], ROLE),
    leaf(
        "completion",
        "bash|zsh|fish|powershell",
        "Print a shell completion script for etcdctl",
        &[],
    ),
    leaf("version", "", "Print the version", &[]),
    leaf("options", "", "List the global flags", &[]),
    leaf("help", "[command]", "Show help for a command", &[]),
];

const MIRROR: &[Flag] = &[
    Flag::text("prefix", "", "Mirror only keys with this prefix"),
    Flag::int(
        "rev",
        "Mirror changes from this revision onward, and skip the initial copy of all keys",
    ),
    Flag::text("dest-prefix", "", "Prefix that replaces --prefix at the destination"),
    Flag::bool("no-dest-prefix", "Strip --prefix from the keys at the destination"),
    Flag::new(
        "max-txn-ops",
        Kind::Int,
        "128",
        "Maximum number of operations per transaction at the destination",
    ),
    Flag::text("dest-cert", "", "TLS client certificate file for the destination"),
    Flag::text("dest-key", "", "TLS client key file for the destination"),
    Flag::text("dest-cacert", "", "CA bundle for verifying the destination's certificate"),
    Flag::new(
        "dest-insecure-transport",
        Kind::Bool,
        "true",
        "Use plaintext if the destination does not start with https://",
    ),
    Flag::text("dest-user", "", "User at the destination, in the form name[:password]"),
    Flag::text("dest-password", "", "Password for --dest-user"),
];

const LOAD: Flag = Flag::text("load", "s", "Workload size: s, m, l or xl")
    .values(&["s", "small", "m", "medium", "l", "large", "xl", "xLarge"]);
const AUTO_COMPACT: Flag = Flag::bool("auto-compact", "Compact the history after the test");
const AUTO_DEFRAG: Flag = Flag::bool("auto-defrag", "Defragment the servers after the test");

const CHECK: &[Command] = &[
    leaf(
        "perf",
        "",
        "Check write performance at a fixed rate for 60 seconds",
        &[
            LOAD,
            Flag::text(
                "prefix",
                "/etcdctl-check-perf/",
                "Prefix for the test keys; no existing key may have this prefix",
            ),
            AUTO_COMPACT,
            AUTO_DEFRAG,
        ],
    ),
    leaf(
        "datascale",
        "",
        "Write many keys and measure the memory usage of the first endpoint",
        &[
            LOAD,
            Flag::text(
                "prefix",
                "/etcdctl-check-datascale/",
                "Prefix for the test keys; no existing key may have this prefix",
            ),
            AUTO_COMPACT,
            AUTO_DEFRAG,
        ],
    ),
];

const DOWNGRADE: &[Command] = &[
    leaf("validate", "<target version>", "Check whether a downgrade is possible", &[]),
    leaf("enable", "<target version>", "Start a downgrade", &[]),
    leaf("cancel", "", "Cancel a downgrade in progress", &[]),
];

const MIGRATE: &[Command] = &[
    leaf(
        "check",
        "",
        "Check whether the cluster is ready to migrate, without changing anything",
        &[Flag::bool(
            "hash",
            "Compare hashes even if the database is over 64 MiB (each etcd member pauses while \
             it computes its hash)",
        )],
    ),
    leaf(
        "status",
        "",
        "Show each member's software, whether the members' data matches, and the next step",
        &[],
    ),
    leaf("finish", "", "Leave mixed mode, so that etcd members can no longer join", &[]),
    leaf(
        "reopen",
        "",
        "Return to mixed mode, so that etcd members can join again",
        &[
            Flag::text(
                "to",
                "",
                "Minor version of etcd that may join, such as 3.6 (default: the cluster version, \
                 which is 3.7 after `migrate finish`)",
            ),
            Flag::bool(
                "discard-tenants",
                "Discard any quotas and tenants instead of refusing to return to mixed mode",
            ),
        ],
    ),
];

const AUTH: &[Command] = &[
    leaf("enable", "", "Enable authentication", &[]),
    leaf("disable", "", "Disable authentication", &[]),
    leaf("status", "", "Show whether authentication is enabled", &[]),
];

const INTERACTIVE: Flag = Flag::new(
    "interactive",
    Kind::Bool,
    "true",
    "Prompt for the password; if false, read one line from standard input",
);

const USER: &[Command] = &[
    leaf(
        "add",
        "<user name or user:password>",
        "Add a user",
        &[
            INTERACTIVE,
            Flag::text("new-user-password", "", "Password for the new user"),
            Flag::bool(
                "no-password",
                "Create a user that can authenticate only with a client certificate",
            ),
        ],
    ),
    leaf("delete", "<user name>", "Delete a user", &[]),
    leaf(
        "get",
        "<user name>",
        "Show a user's roles",
        &[Flag::bool("detail", "Also show the permissions of each role")],
    ),
    leaf("list", "", "List all users", &[]),
    leaf("passwd", "<user name>", "Change a user's password", &[INTERACTIVE]),
    leaf("grant-role", "<user name> <role name>", "Grant a role to a user", &[]),
    leaf("revoke-role", "<user name> <role name>", "Revoke a role from a user", &[]),
];

const ROLE: &[Command] = &[
    leaf("add", "<role name>", "Add a role", &[]),
    leaf("delete", "<role name>", "Delete a role", &[]),
    leaf("get", "<role name>", "Show a role's permissions", &[]),
    leaf("list", "", "List all roles", &[]),
    leaf(
        "grant-permission",
        "<role name> <permission type> <key> [endkey]",
        "Grant a permission to a role",
        &[PREFIX, FROM_KEY],
    ),
    leaf(
        "revoke-permission",
        "<role name> <key> [endkey]",
        "Revoke a permission from a role",
        &[PREFIX, FROM_KEY],
    ),
    leaf(
        "grant-privilege",
        "<role name> snapshot|maintenance|monitor",
        "Grant a role the snapshot, maintenance or monitor privilege

A privilege allows specific operations without the root role:

  snapshot     snapshot save
  maintenance  compaction and defrag
  monitor      cluster status, member can-stop, endpoint hashkv, and all metrics on a client port",
        &[],
    ),
    leaf(
        "revoke-privilege",
        "<role name> snapshot|maintenance|monitor",
        "Revoke a privilege from a role",
        &[],
    ),
];

const PEER_URLS: Flag =
    Flag::new("peer-urls", Kind::List, "", "Comma-separated peer URLs of the member");

const MEMBER: &[Command] = &[
    leaf(
        "add",
        "<memberName>",
        "Add a member",
        &[
            PEER_URLS,
            Flag::bool(
                "learner",
                "Add the member as a learner, which does not vote until it is promoted",
            ),
        ],
    ),
    leaf("remove", "<memberID|name>", "Remove a member", &[]),
    leaf(
        "update",
        "<memberID|name>",
        "Change a member's peer URLs or leader priority",
        &[
            PEER_URLS,
            Flag::text(
                "leader-priority",
                "",
                "Leader priority from 0 to 100. The healthy member with the highest priority \
                 becomes leader. Priority 0 makes the member an arbiter",
            ),
        ],
    ),
    leaf("promote", "<memberID|name>", "Promote a learner to a voter", &[]),
    cluster::REPLACE,
    cluster::CAN_STOP,
    leaf("list", "", "List all members", &[CONSISTENCY]),
    leaf(
        "priorities",
        "",
        "Show leader priorities, and whether writes wait for an arbiter (a member with priority 0)",
        &[],
    ),
];

const LEASE: &[Command] = &[
    leaf("grant", "<ttl>", "Grant a lease", &[]),
    leaf("revoke", "<leaseID>", "Revoke a lease and delete its keys", &[]),
    leaf(
        "timetolive",
        "<leaseID>",
        "Show the remaining TTL of a lease",
        &[Flag::bool("keys", "Also list the keys attached to the lease")],
    ),
    leaf("list", "", "List all leases", &[]),
    leaf(
        "keep-alive",
        "<leaseID>",
        "Keep a lease alive",
        &[Flag::bool("once", "Renew the lease once and exit")],
    ),
];

const ENDPOINT: &[Command] = &[
    leaf("health", "", "Check whether each endpoint can commit proposals", &[]),
    leaf("status", "", "Show the status of each endpoint", &[]),
    leaf(
        "hashkv",
        "",
        "Show the hash of each endpoint's keys and values",
        &[Flag::int("rev", "Revision to hash up to (0 means the latest)")],
    ),
];
