//! Denial-of-service tests: what each kind of attack on the transport costs a server in memory, and
//! its normal clients in latency.
//!
//! One member is started as a process, without and then with TLS. A normal client at `127.0.0.1` puts
//! and gets at a steady rate all the time. Each attack has a fixed number of connections from other
//! loopback addresses, and alternates with a baseline without one: the p99 under attack is compared
//! with that of the baseline after it. All connections of an attack are on one thread of the lowest
//! priority, so that it takes no processor time from client and server. During the baseline a thread
//! is as busy that attacks nothing.

mod attack;
mod attacker;
mod busy_thread;
mod floods;
mod frames;
mod server;
mod slow_clients;
mod slow_readers;
mod table;

use crate::normal_client::{Latencies, NormalClient};
use attack::{PLANS, Plan};
use attacker::{Attacker, Seen};
use busy_thread::BusyThread;
use drystone_cluster::{Program, process};
use server::Server;
use std::time::Duration;
use tokio::time::{Instant, sleep};

pub use table::Outcome;
use table::Row;

/// Bytes that a connection may cost the server beside what has limits of its own: its task, bytes
/// that were read and not parsed, bytes that are not written yet, its HPACK table, and TLS.
const CONNECTION_BYTES_MAX: u64 = 64 << 10;
/// Unread bytes that may be buffered for a connection.
const UNREAD_BYTES_MAX: u64 = 2 << 20;
/// Bytes that calls may hold, over all connections: requests until they are answered, answers
/// until they were taken.
const CALLS_BYTES_MAX: u64 = 512 << 20;
/// Bytes of events that may wait for all watch streams: in the hub, and on their way from it.
const EVENTS_BYTES_MAX: u64 = 512 << 20;
/// By how much a server's memory may grow for other reasons: the normal client's data, and what the
/// allocator keeps.
const SLACK_BYTES: u64 = 48 << 20;
/// How long an attack may take until all of its connections were made.
const OPENING_MAX: Duration = Duration::from_secs(60);
/// How often that is checked.
const POLL: Duration = Duration::from_millis(20);
/// Pause after an attack, in which the server closes its connections.
const REST: Duration = Duration::from_secs(1);

/// What is done, and what it may cost.
#[derive(Clone, Debug)]
pub struct Config {
    /// Requests per second of the normal client.
    pub rate: u32,
    /// Length of each period, with and without an attack.
    pub watched: Duration,
    /// Periods of each attack.
    pub rounds: u32,
    /// Only attacks whose names contain this.
    pub only: String,
    /// No attack has more connections than this.
    pub connections_max: usize,
    /// The limit on the p99 under attack, as a multiple of the baseline's. Not checked without one.
    pub ratio_max: Option<f64>,
    /// More flags for the server.
    pub flags: Vec<String>,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            rate: 200,
            watched: Duration::from_secs(10),
            rounds: 2,
            only: String::new(),
            connections_max: usize::MAX,
            ratio_max: Some(2.0),
            flags: Vec::new(),
        }
    }
}

/// Runs all attacks, one after the other, and prints the result of each.
///
/// # Errors
/// The server cannot be started, or does not serve without an attack.
pub async fn run(program: &Program, config: &Config) -> anyhow::Result<Outcome> {
    process::raise_descriptors();
    let mut outcome = Outcome::new(program.title(), config.clone());
    for secure in [false, true] {
        let plans = PLANS.iter().filter(|plan| plan.is_called(&config.only));
        let plans: Vec<Plan> =
            plans.filter(|plan| server::is_secure(plan) == secure).copied().collect();
        if plans.is_empty() {
            continue;
        }
        let server = Server::start(program, secure, &config.flags).await?;
        let client = NormalClient::begin(server.client()?, config.rate).await?;
        for plan in plans {
            let row = measure(&server, &client, plan, config).await?;
            eprintln!("{}", outcome.add(row));
        }
    }
    Ok(outcome)
}

/// Runs one attack in turns with a baseline.
async fn measure(
    server: &Server,
    client: &NormalClient,
    mut plan: Plan,
    config: &Config,
) -> anyhow::Result<Row> {
    plan.connections = plan.connections.min(config.connections_max);
    let mut baseline = Latencies::default();
    let mut attacked = Latencies::default();
    let mut seen = Seen::default();
    let counted = server.counts().await?;
    let before = process::memory(server.pid()?).now;
    process::reset_peak(server.pid()?)?;
    let mut share = 0.0;
    for _ in 0..config.rounds {
        drop(client.take());
        let attacker = Attacker::begin(plan, server.address(), server.connectors())?;
        // Opening the connections counts too: for some attacks that is the worst. For idle connections
        // it does not.
        opened(&attacker, plan).await;
        if plan.waits_for_settings() {
            drop(client.take());
        }
        sleep(config.watched).await;
        attacked.add(&client.take());
        seen = attacker.seen();
        share = tokio::task::spawn_blocking(move || attacker.end()).await?;
        sleep(REST).await;
        let busy_thread = BusyThread::begin(share)?;
        baseline.add(&client.watch(config.watched).await);
        tokio::task::spawn_blocking(move || drop(busy_thread)).await?;
    }
    let peak = process::memory(server.pid()?).peak;
    let counted = server.counts().await?.since(&counted);
    Ok(Row {
        plan,
        baseline,
        attacked,
        seen,
        before,
        peak,
        bound: bound(&plan, before),
        counted,
        share,
    })
}

/// Waits until an attack has all its connections, or the time is over.
async fn opened(attacker: &Attacker, plan: Plan) {
    let until = Instant::now() + OPENING_MAX;
    let wanted = u64::try_from(plan.connections).unwrap_or(u64::MAX);
    let made = |seen: Seen| if plan.waits_for_settings() { seen.served } else { seen.opened };
    while made(attacker.seen()) < wanted && Instant::now() < until {
        sleep(POLL).await;
    }
}

/// The limit on a server's memory during an attack, from its memory before.
fn bound(plan: &Plan, before: u64) -> u64 {
    let connections = u64::try_from(plan.connections).unwrap_or(u64::MAX);
    let (each, all) = if plan.calls {
        (CONNECTION_BYTES_MAX + UNREAD_BYTES_MAX, CALLS_BYTES_MAX + EVENTS_BYTES_MAX)
    } else {
        (CONNECTION_BYTES_MAX, 0)
    };
    before + connections.saturating_mul(each) + all + SLACK_BYTES
}
