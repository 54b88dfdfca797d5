//! The command line.

use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};

use crate::examples;
use crate::security::SecurityArgs;

/// The whole command line, for help pages and shell completion.
#[must_use]
pub fn describe() -> clap::Command {
    <Bench as clap::CommandFactory>::command()
}

/// Generate load on any etcd v3 server and report throughput and latency.
#[derive(Clone, Debug, Parser)]
#[command(version, disable_help_subcommand = true, after_help = examples::BENCH)]
// An unlimited width keeps each description next to its flag.
#[command(bin_name = "drystone bench", term_width = 0)]
pub struct Bench {
    /// The kind of load.
    #[command(subcommand)]
    pub work: Work,
    /// Options of every kind of load.
    #[command(flatten)]
    pub common: Common,
    #[command(flatten)]
    pub(crate) security: SecurityArgs,
}

/// The kind of load on the server.
#[derive(Clone, Debug, PartialEq, Eq, Subcommand, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Work {
    /// Write keys.
    #[command(after_help = examples::PUT)]
    Put,
    /// Read single keys.
    #[command(after_help = examples::RANGE)]
    Range,
    /// Update keys with compare-and-swap transactions, as Kubernetes does.
    #[command(after_help = examples::TXN)]
    Txn,
    /// Read all keys in one response.
    #[command(after_help = examples::LIST)]
    List,
    /// Read all keys page by page, at the revision of the first page.
    #[command(after_help = examples::PAGE)]
    Page {
        /// Number of keys per page.
        #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..))]
        page_size: u32,
    },
    /// Count all keys.
    #[command(after_help = examples::COUNT)]
    Count,
    /// Write watched keys, and measure the time from each put to its watch event.
    #[command(after_help = examples::WATCH)]
    Watch(WatchArgs),
    /// Run a Kubernetes-like mix of compare-and-swaps, reads, paginated lists and watches.
    #[command(after_help = examples::MIX)]
    Mix(MixArgs),
    /// Simulate a large Kubernetes cluster with realistic pods; --keys sets the number of pods.
    #[command(after_help = examples::PODS)]
    Pods(PodsArgs),
}

/// Options of [`Work::Pods`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Args)]
pub struct PodsArgs {
    /// What to measure: fill (create missing pods), update (update watched pods and leases) or
    /// list (read all pods; once, unless --total or --duration is set).
    #[arg(value_enum, default_value_t = Phase::Update, hide_possible_values = true)]
    pub phase: Phase,
    /// The number of nodes. Each node renews its lease every 10s during the update phase.
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub nodes: u32,
    /// Do not renew node leases.
    #[arg(long)]
    pub no_leases: bool,
    /// The number of simulated API servers. Each one watches pods, leases and an idle prefix.
    #[arg(long, default_value_t = 3)]
    pub watchers: u16,
    /// Watch without prev_kv, as newer API servers do.
    #[arg(long)]
    pub no_prev_kv: bool,
    /// Read the current revision this many times per second during the update phase. From
    /// Kubernetes 1.38, every GET causes such a read.
    #[arg(long, default_value_t = 0)]
    pub gets: u32,
    /// Write pods as random bytes, which is how they look when Kubernetes encrypts them.
    #[arg(long)]
    pub encrypted: bool,
    /// Compact the history of the whole store at this interval, such as 5m, keeping the most recent
    /// interval.
    #[arg(long, value_parser = parse_interval)]
    pub compact_every: Option<Duration>,
    /// Keep at least this many pod updates when compacting.
    #[arg(long, default_value_t = 0, requires = "compact_every")]
    pub history: u32,
}

/// What [`Work::Pods`] measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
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
        .ok_or_else(|| format!("the size must be at most {MAX} bytes"))
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    let interval = drystone_go::read::duration(text)?;
    if !(Duration::from_millis(10)..=Duration::from_secs(86_400)).contains(&interval) {
        return Err("the interval must be between 10ms and 24h".to_owned());
    }
    Ok(interval)
}

/// Options of [`Work::Mix`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Args)]
pub struct MixArgs {
    /// The relative weight of compare-and-swaps. A failed comparison is retried once.
    #[arg(long, default_value_t = 80)]
    pub updates: u16,
    /// The relative weight of single-key reads.
    #[arg(long, default_value_t = 10)]
    pub reads: u16,
    /// The relative weight of 500-key page reads.
    #[arg(long, default_value_t = 10)]
    pub pages: u16,
    /// The number of watch streams. Each one watches an equal share of the keys, with prev_kv.
    #[arg(long, default_value_t = 200)]
    pub watchers: u16,
    /// Send 90% of the requests to 1% of the keys.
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
    /// What each watcher watches: prefix (all keys) or key (a single key).
    #[arg(long, value_enum, default_value_t = Scope::Prefix, hide_possible_values = true)]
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
    /// Comma-separated endpoints of the cluster to put under load; connections are distributed over them. Required.
    // clap cannot require a global flag, so the run checks it.
    #[arg(long, global = true, value_delimiter = ',')]
    pub endpoints: Vec<String>,
    /// The number of connections.
    #[arg(long, global = true, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=65_535))]
    pub connections: u32,
    /// The number of concurrent requests, distributed over the connections.
    #[arg(long, global = true, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub clients: u32,
    /// The total number of requests. Default: 10000, unless --duration is set.
    #[arg(long, global = true)]
    pub total: Option<u64>,
    /// How long to run, for example 30s.
    #[arg(long, global = true, value_parser = drystone_go::read::duration)]
    pub duration: Option<Duration>,
    /// The combined request rate of all clients, per second (0: unlimited).
    #[arg(long, global = true, default_value_t = 0)]
    pub rate: u32,
    /// The key size, in bytes or with a unit.
    #[arg(long, global = true, default_value_t = 32, value_parser = parse_size::<65_536>)]
    pub key_size: u32,
    /// The value size, in bytes or with a unit such as 4KiB.
    #[arg(long, global = true, default_value_t = 256, value_parser = parse_size::<1_048_576>)]
    pub val_size: u32,
    /// The number of distinct keys.
    #[arg(long, global = true, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub keys: u64,
    /// The prefix of all keys.
    #[arg(long, global = true, default_value = "bench/")]
    pub prefix: String,
    /// Use the keys in order instead of at random.
    #[arg(long, global = true)]
    pub sequential: bool,
    /// The random seed.
    #[arg(long, global = true, default_value_t = 1)]
    pub seed: u64,
    /// Use serializable reads, which do not wait for the leader.
    #[arg(long, global = true)]
    pub serializable: bool,
    /// Do not create missing keys before the benchmark.
    #[arg(long, global = true)]
    pub no_fill: bool,
    /// After the benchmark, or after Ctrl-C, delete the keys that this run wrote. All other keys are kept.
    #[arg(long, global = true)]
    pub clean: bool,
    /// The timeout for each request.
    #[arg(long, global = true, value_parser = drystone_go::read::duration, default_value = "60s")]
    pub request_timeout: Duration,
    /// Stop after this many errors.
    #[arg(long, global = true, default_value_t = 1000)]
    pub errors_max: u64,
    /// The number of load generator threads.
    #[arg(long, global = true, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub threads: u16,
    /// Report the CPU time and memory of the local server process with this PID (repeatable).
    #[arg(long = "server-pid", global = true)]
    pub server_pids: Vec<u32>,
    /// Print the result as JSON.
    #[arg(long, global = true)]
    pub json: bool,
}

impl Work {
    /// The name on the command line.
    pub fn name(&self) -> &'static str {
        self.into()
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

    #[test]
    fn command_lines() {
        describe().debug_assert();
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

    #[test]
    fn a_rejected_size_is_echoed_as_typed() {
        let error = Bench::try_parse_from(["bench", "put", "--val-size", "2MiB"]).unwrap_err();
        assert!(error.to_string().contains("'2MiB'"), "{error}");
    }

    #[test]
    fn the_examples_are_valid_command_lines() {
        let root = describe();
        for command in root.get_subcommands().chain([&root]) {
            let help = command.get_after_help().unwrap().to_string();
            for line in help.lines().filter_map(|line| line.strip_prefix("  drystone ")) {
                let parsed = Bench::try_parse_from(line.split(' '));
                assert!(parsed.is_ok_and(|bench| !bench.common.endpoints.is_empty()), "{line}");
            }
        }
    }
}
