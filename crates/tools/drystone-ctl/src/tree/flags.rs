//! The global flags, and those of etcdctl's commands.

use std::time::Duration;

use clap::Args;
use drystone_go::flags::{Csv, Suggested, duration, int, size};

/// The global flags. Each can be set in the environment: `ETCDCTL_` and the name in capitals.
#[derive(Debug, Args)]
pub(crate) struct Global {
    /// Comma-separated server endpoints.
    #[arg(long, global = true, default_value = "127.0.0.1:2379")]
    pub(crate) endpoints: Vec<Csv>,
    /// Output format: simple, json, fields, table or protobuf.
    #[arg(
        long,
        short = 'w',
        global = true,
        default_value = "simple",
        value_parser = Suggested(&["simple", "json", "fields", "table", "protobuf"])
    )]
    pub(crate) write_out: String,
    /// Print byte strings and IDs in hexadecimal.
    #[arg(long, global = true)]
    pub(crate) hex: bool,
    /// Command timeout, excluding the time to connect.
    #[arg(long, global = true, default_value = "5s", value_parser = duration)]
    pub(crate) command_timeout: Duration,
    /// Timeout for connecting to a server.
    #[arg(long, global = true, default_value = "2s", value_parser = duration)]
    pub(crate) dial_timeout: Duration,
    /// Idle time before sending a keepalive ping.
    #[arg(long, global = true, default_value = "2s", value_parser = duration)]
    pub(crate) keepalive_time: Duration,
    /// Timeout for the response to a keepalive ping.
    #[arg(long, global = true, default_value = "6s", value_parser = duration)]
    pub(crate) keepalive_timeout: Duration,
    /// Maximum request size in bytes (0 means 2 MiB).
    #[arg(long, global = true, value_parser = size)]
    pub(crate) max_request_bytes: i64,
    /// Maximum response size in bytes (0 means 2 GiB).
    #[arg(long, global = true, value_parser = size)]
    pub(crate) max_recv_bytes: i64,
    /// Print the values of the global flags.
    #[arg(long, global = true)]
    pub(crate) debug: bool,
    #[arg(
        long,
        global = true,
        default_value = "true",
        help = "Use plaintext for endpoints that do not start with https://"
    )]
    pub(crate) insecure_transport: bool,
    /// Skip verification of the server's certificate.
    #[arg(long, global = true)]
    pub(crate) insecure_skip_tls_verify: bool,
    /// Accept discovered servers that do not use TLS.
    #[arg(long, global = true, default_value = "true")]
    pub(crate) insecure_discovery: bool,
    /// CA bundle for verifying server certificates.
    #[arg(long, global = true)]
    pub(crate) cacert: Option<String>,
    /// TLS client certificate file.
    #[arg(long, global = true)]
    pub(crate) cert: Option<String>,
    /// TLS client key file.
    #[arg(long, global = true)]
    pub(crate) key: Option<String>,
    /// Server name to expect in server certificates.
    #[arg(long, global = true)]
    pub(crate) tls_server_name: String,
    /// Domain to query for SRV records that list the servers.
    #[arg(long, short = 'd', global = true)]
    pub(crate) discovery_srv: String,
    /// Service name suffix for --discovery-srv.
    #[arg(long, global = true)]
    pub(crate) discovery_srv_name: String,
    #[arg(long, global = true, help = "User to authenticate as, in the form name[:password]")]
    pub(crate) user: String,
    /// Password for --user.
    #[arg(long, global = true)]
    pub(crate) password: String,
    /// JWT token to authenticate with.
    #[arg(long, global = true)]
    pub(crate) auth_jwt_token: String,
}

/// The flag of a command that asks before it acts.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Confirmation {
    /// Skip the confirmation prompt.
    #[arg(long, short = 'y')]
    pub(crate) yes: bool,
}

/// The flags that turn a key into a range.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct RangeFlags {
    /// Match all keys that start with the given key.
    #[arg(long)]
    pub(crate) prefix: bool,
    /// Match all keys greater than or equal to the given key.
    #[arg(long)]
    pub(crate) from_key: bool,
}

/// The flag of a read that a single member may serve.
#[derive(Debug, Args)]
pub(crate) struct Consistency {
    /// Read consistency: linearizable (l) or serializable (s).
    #[arg(long, default_value = "l", value_parser = Suggested(&["l", "s"]))]
    pub(crate) consistency: String,
}

/// The flags of one watch, also in lines of `watch -i`.
#[derive(Debug, Args)]
pub(crate) struct WatchFlags {
    /// Match all keys that start with the given key.
    #[arg(long)]
    pub(crate) prefix: bool,
    /// Revision to start watching from.
    #[arg(long, value_parser = int)]
    pub(crate) rev: i64,
    /// Also print the previous key-value pair.
    #[arg(long)]
    pub(crate) prev_kv: bool,
    /// Request periodic progress notifications.
    #[arg(long)]
    pub(crate) progress_notify: bool,
}

/// What `check` does after it has deleted its keys.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Cleanup {
    /// Compact the history after the test.
    #[arg(long)]
    pub(crate) auto_compact: bool,
    /// Defragment the servers after the test.
    #[arg(long)]
    pub(crate) auto_defrag: bool,
}

/// The flags of `put`, also in transactions.
#[derive(Debug, Args)]
pub(crate) struct PutFlags {
    /// ID of the lease to attach to the key, in hexadecimal.
    #[arg(long, default_value = "0")]
    pub(crate) lease: String,
    /// Also print the previous key-value pair.
    #[arg(long)]
    pub(crate) prev_kv: bool,
    /// Keep the key's current value.
    #[arg(long)]
    pub(crate) ignore_value: bool,
    /// Keep the key's current lease.
    #[arg(long)]
    pub(crate) ignore_lease: bool,
}

/// The flags of `get`, also in transactions.
#[derive(Debug, Args)]
pub(crate) struct GetFlags {
    #[command(flatten)]
    pub(crate) consistency: Consistency,
    /// Sort order: ASCEND or DESCEND.
    #[arg(long, value_parser = Suggested(&["ASCEND", "DESCEND"]))]
    pub(crate) order: String,
    /// Sort by CREATE, KEY, MODIFY, VALUE or VERSION.
    #[arg(long, value_parser = Suggested(&["CREATE", "KEY", "MODIFY", "VALUE", "VERSION"]))]
    pub(crate) sort_by: String,
    /// Maximum number of keys to return.
    #[arg(long, value_parser = int)]
    pub(crate) limit: i64,
    #[command(flatten)]
    pub(crate) range_flags: RangeFlags,
    /// Revision to read at.
    #[arg(long, value_parser = int)]
    pub(crate) rev: i64,
    /// Print only the keys.
    #[arg(long)]
    pub(crate) keys_only: bool,
    /// Print only the number of keys.
    #[arg(long)]
    pub(crate) count_only: bool,
    /// Print only the values.
    #[arg(long)]
    pub(crate) print_value_only: bool,
    /// Minimum create revision.
    #[arg(long, value_parser = int)]
    pub(crate) min_create_rev: i64,
    /// Maximum create revision.
    #[arg(long, value_parser = int)]
    pub(crate) max_create_rev: i64,
    /// Minimum modification revision.
    #[arg(long, value_parser = int)]
    pub(crate) min_mod_rev: i64,
    /// Maximum modification revision.
    #[arg(long, value_parser = int)]
    pub(crate) max_mod_rev: i64,
    /// Stream the results in chunks.
    #[arg(long)]
    pub(crate) stream: bool,
}

/// The flags of `del`, also in transactions.
#[derive(Debug, Args)]
pub(crate) struct DelFlags {
    #[command(flatten)]
    pub(crate) range_flags: RangeFlags,
    /// Also print the previous key-value pair.
    #[arg(long)]
    pub(crate) prev_kv: bool,
    /// Delete a range of keys without the warning and its 2-second delay.
    #[arg(long)]
    pub(crate) range: bool,
}

/// The flags of `make-mirror`.
#[derive(Debug, Args)]
pub(crate) struct MirrorFlags {
    /// Mirror only keys with this prefix.
    #[arg(long)]
    pub(crate) prefix: String,
    /// Mirror changes from this revision onward, and skip the initial copy of all keys.
    #[arg(long, value_parser = int)]
    pub(crate) rev: i64,
    /// Prefix that replaces --prefix at the destination.
    #[arg(long)]
    pub(crate) dest_prefix: String,
    /// Strip --prefix from the keys at the destination.
    #[arg(long)]
    pub(crate) no_dest_prefix: bool,
    /// Maximum number of operations per transaction at the destination.
    #[arg(long, default_value = "128", value_parser = int)]
    pub(crate) max_txn_ops: i64,
    /// TLS client certificate file for the destination.
    #[arg(long)]
    pub(crate) dest_cert: Option<String>,
    /// TLS client key file for the destination.
    #[arg(long)]
    pub(crate) dest_key: Option<String>,
    /// CA bundle for verifying the destination's certificate.
    #[arg(long)]
    pub(crate) dest_cacert: Option<String>,
    #[arg(
        long,
        default_value = "true",
        help = "Use plaintext if the destination does not start with https://"
    )]
    pub(crate) dest_insecure_transport: bool,
    #[arg(long, help = "User at the destination, in the form name[:password]")]
    pub(crate) dest_user: String,
    /// Password for --dest-user.
    #[arg(long)]
    pub(crate) dest_password: String,
}

/// The flags of `member update`.
#[derive(Debug, Args)]
pub(crate) struct MemberUpdateFlags {
    /// Comma-separated peer URLs of the member.
    #[arg(long)]
    pub(crate) peer_urls: Vec<Csv>,
    /// Leader priority from 0 to 100. The healthy member with the highest priority becomes leader.
    /// Priority 0 makes the member an arbiter.
    #[arg(long)]
    pub(crate) leader_priority: Option<String>,
}

/// The flags of `check perf`.
#[derive(Debug, Args)]
pub(crate) struct PerfFlags {
    /// Workload size: s, m, l or xl.
    #[arg(
        long,
        default_value = "s",
        value_parser = Suggested(&["s", "small", "m", "medium", "l", "large", "xl", "xLarge"])
    )]
    pub(crate) load: String,
    /// Prefix for the test keys; no existing key may have this prefix.
    #[arg(long, default_value = "/etcdctl-check-perf/")]
    pub(crate) prefix: String,
    #[command(flatten)]
    pub(crate) cleanup: Cleanup,
}

/// The flags of `check datascale`.
#[derive(Debug, Args)]
pub(crate) struct DatascaleFlags {
    /// Workload size: s, m, l or xl.
    #[arg(
        long,
        default_value = "s",
        value_parser = Suggested(&["s", "small", "m", "medium", "l", "large", "xl", "xLarge"])
    )]
    pub(crate) load: String,
    /// Prefix for the test keys; no existing key may have this prefix.
    #[arg(long, default_value = "/etcdctl-check-datascale/")]
    pub(crate) prefix: String,
    #[command(flatten)]
    pub(crate) cleanup: Cleanup,
}

/// The flags of `user add`.
#[derive(Debug, Args)]
pub(crate) struct UserAddFlags {
    /// Prompt for the password; if false, read one line from standard input.
    #[arg(long, default_value = "true")]
    pub(crate) interactive: bool,
    /// Password for the new user.
    #[arg(long)]
    pub(crate) new_user_password: String,
    /// Create a user that can authenticate only with a client certificate.
    #[arg(long)]
    pub(crate) no_password: bool,
}
