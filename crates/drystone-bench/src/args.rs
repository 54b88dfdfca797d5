//! The command line.

use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};

/// Puts load on any etcd v3 server and prints throughput and latency.
#[derive(Clone, Debug, Parser)]
#[command(version, about, disable_help_subcommand = true)]
pub struct Bench {
    /// The kind of load.
    #[command(subcommand)]
    pub work: Work,
    /// Options of every kind of load.
    #[command(flatten)]
    pub common: Common,
}

/// The kind of load on the server.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
#[non_exhaustive]
pub enum Work {
    /// Write keys.
    Put,
    /// Read single keys.
    Range,
    /// Update keys as Kubernetes does: put if the key is as last seen, else read it.
    Txn,
    /// Read all keys in one response.
    List,
    /// Read all keys page by page, at the revision of the first page.
    Page {
        /// Number of keys per page.
        #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..))]
        page_size: u32,
    },
    /// Count all keys.
    Count,
    /// Write keys while watchers receive the events; measures the time from the put to the event.
    Watch(WatchArgs),
    /// Guarded updates, reads and pages while ranges are watched, as in a Kubernetes cluster.
    Mix(MixArgs),
    /// The load of a large Kubernetes cluster, with real pods; --keys is their number.
    Pods(PodsArgs),
}

/// Options of [`Work::Pods`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Args)]
#[non_exhaustive]
pub struct PodsArgs {
    /// What to measure.
    #[arg(value_enum, default_value_t = Phase::Update)]
    pub phase: Phase,
    /// The number of nodes. Each renews its lease every 10 s during updates.
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub nodes: u32,
    /// Do not renew the leases of the nodes.
    #[arg(long)]
    pub no_leases: bool,
    /// The number of API servers. Each watches pods, leases and a prefix without writes.
    #[arg(long, default_value_t = 3)]
    pub watchers: u16,
    /// Compact the history of the whole store at this interval, for example 5m. The last interval
    /// is kept.
    #[arg(long, value_parser = parse_interval)]
    pub compact_every: Option<Duration>,
    /// Compactions keep at least this many updates of pods.
    #[arg(long, default_value_t = 0, requires = "compact_every")]
    pub history: u32,
}

/// What [`Work::Pods`] measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum Phase {
    /// Create the pods that are missing.
    Fill,
    /// Update pods and leases while they are watched, and check the events.
    Update,
    /// Read all pods with RangeStream; once, unless --total or --duration is set.
    List,
}

fn parse_size<const MAX: u32>(text: &str) -> Result<u32, String> {
    // Unlike etcd's flags, these have no octal numbers.
    let bytes = text.parse().or_else(|_| drystone_go::read::size(text))?;
    u32::try_from(bytes)
        .ok()
        .filter(|bytes| *bytes <= MAX)
        .ok_or_else(|| format!("it must be at most {MAX}"))
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    let interval = drystone_go::read::duration(text)?;
    if !(Duration::from_millis(10)..=Duration::from_secs(86_400)).contains(&interval) {
        return Err("it must be between 10ms and 24h".to_owned());
    }
    Ok(interval)
}

/// Options of [`Work::Mix`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Args)]
#[non_exhaustive]
pub struct MixArgs {
    /// The weight of guarded updates. One that fails is repeated once.
    #[arg(long, default_value_t = 80)]
    pub updates: u16,
    /// The weight of reads of one key.
    #[arg(long, default_value_t = 10)]
    pub reads: u16,
    /// The weight of pages of 500 keys.
    #[arg(long, default_value_t = 10)]
    pub pages: u16,
    /// The number of watch streams. Each watches an equal part of the keys, with previous values.
    #[arg(long, default_value_t = 200)]
    pub watchers: u16,
    /// Send nine of ten requests to one in a hundred keys.
    #[arg(long)]
    pub skewed: bool,
}

/// Options of [`Work::Watch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Args)]
pub struct WatchArgs {
    /// The number of watchers, distributed over the streams.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    pub watchers: u32,
    /// The number of streams, distributed over the connections.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    pub streams: u32,
    /// What each watcher watches.
    #[arg(long, value_enum, default_value_t = Scope::Prefix)]
    pub scope: Scope,
}

/// What each watcher watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Scope {
    /// All keys: every watcher receives each event.
    Prefix,
    /// One key, the n-th watcher the n-th key (modulo their number).
    Key,
}

/// Options of every kind of load.
#[derive(Clone, Debug, PartialEq, Args)]
pub struct Common {
    /// Comma-separated endpoints; connections are distributed over them.
    #[arg(long, global = true, value_delimiter = ',', default_value = "127.0.0.1:2379")]
    pub endpoints: Vec<String>,
    /// The number of connections.
    #[arg(long, global = true, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=65_535))]
    pub connections: u32,
    /// Concurrent requests, distributed over the connections.
    #[arg(long, global = true, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub clients: u32,
    /// The number of requests; 10000 if no duration is set.
    #[arg(long, global = true)]
    pub total: Option<u64>,
    /// How long to run, for example 30s.
    #[arg(long, global = true, value_parser = drystone_go::read::duration)]
    pub duration: Option<Duration>,
    /// Requests per second of all clients together; 0 for no limit.
    #[arg(long, global = true, default_value_t = 0)]
    pub rate: u32,
    /// Size of a key in bytes.
    #[arg(long, global = true, default_value_t = 32, value_parser = parse_size::<65_536>)]
    pub key_size: u32,
    /// Size of a value in bytes.
    #[arg(long, global = true, default_value_t = 256, value_parser = parse_size::<1_048_576>)]
    pub val_size: u32,
    /// The number of different keys.
    #[arg(long, global = true, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub keys: u64,
    /// The prefix of all keys.
    #[arg(long, global = true, default_value = "bench/")]
    pub prefix: String,
    /// Use the keys in order instead of at random.
    #[arg(long, global = true)]
    pub sequential: bool,
    /// The seed of the random numbers.
    #[arg(long, global = true, default_value_t = 1)]
    pub seed: u64,
    /// Serializable reads, which do not wait for the leader.
    #[arg(long, global = true)]
    pub serializable: bool,
    /// Do not create missing keys before the load.
    #[arg(long, global = true)]
    pub no_fill: bool,
    /// Delete all keys with the prefix at the end.
    #[arg(long, global = true)]
    pub clean: bool,
    /// Timeout of a request.
    #[arg(long, global = true, value_parser = drystone_go::read::duration, default_value = "60s")]
    pub request_timeout: Duration,
    /// The number of errors after which to stop.
    #[arg(long, global = true, default_value_t = 1000)]
    pub errors_max: u64,
    /// Threads of the load generator.
    #[arg(long, global = true, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub threads: u16,
    /// Process id of a server on this machine, to report its processor time and memory; may be
    /// repeated.
    #[arg(long = "server-pid", global = true)]
    pub server_pids: Vec<u32>,
    /// Print the result as JSON.
    #[arg(long, global = true)]
    pub json: bool,
}

impl Work {
    /// The name on the command line.
    pub fn name(&self) -> &'static str {
        match self {
            Work::Put => "put",
            Work::Range => "range",
            Work::Txn => "txn",
            Work::List => "list",
            Work::Page { .. } => "page",
            Work::Count => "count",
            Work::Watch(_) => "watch",
            Work::Mix(_) => "mix",
            Work::Pods(_) => "pods",
        }
    }

    /// Whether the keys must exist before the load.
    pub(crate) fn reads(&self) -> bool {
        match self {
            Work::Range | Work::List | Work::Page { .. } | Work::Count | Work::Mix(_) => true,
            Work::Put | Work::Txn | Work::Watch(_) => false,
            // It creates its own keys.
            Work::Pods(_) => false,
        }
    }
}

impl Common {
    /// The number of requests if neither it nor a duration is set.
    const TOTAL: u64 = 10_000;

    /// The maximum number of requests.
    pub(crate) fn total(&self) -> u64 {
        match (self.total, self.duration) {
            (Some(total), _) => total,
            (None, Some(_)) => u64::MAX,
            (None, None) => Common::TOTAL,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;

    #[test]
    fn command_lines() {
        Bench::command().debug_assert();
        let parse = |line: &str| Bench::try_parse_from(line.split_whitespace());
        let bench = parse("bench --clients 8 page --page-size 7 --duration 3s --json").unwrap();
        assert_eq!(bench.work, Work::Page { page_size: 7 });
        assert_eq!((bench.common.clients, bench.common.json), (8, true));
        assert_eq!(bench.common.total(), u64::MAX);
        assert_eq!(parse("bench put").unwrap().common.total(), 10_000);
        let watch = parse("bench watch --scope key --endpoints a:1,b:2").unwrap();
        assert_eq!(watch.common.endpoints, ["a:1", "b:2"]);
        for line in ["bench pods --compact-every 0s", "bench pods --history 5", "bench pods fly"] {
            assert!(parse(line).is_err(), "{line}");
        }
        for line in ["bench", "bench fly", "bench put --clients 0", "bench put --page-size 2"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
