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
mod counts;
mod floods;
mod frames;
mod slow_clients;
mod slow_readers;
mod table;

use crate::members::http_get;
use crate::operator::cluster::{Operator, Setup};
use crate::operator::plan::Security;
use crate::operator::security::ROOT;
use crate::options::Server;
use crate::report::Report;
use crate::traffic::{Latencies, Traffic};
use attack::{PLANS, Plan, Transport};
use attacker::{Attacker, Seen, TlsConnectors};
use drystone_client::Client;
use drystone_cluster::process;
use std::time::Duration;
use table::Row;
use tokio::time::{Instant, sleep};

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
/// Keys that the attacks list, and bytes of each value.
const FILL_KEYS: u64 = 2_000;
const FILL_VALUE_BYTES: usize = 1 << 10;
/// Puts under way at once.
const FILL_CLIENTS: usize = 32;
const FILL_MAX: Duration = Duration::from_secs(600);
/// How long an attack may take until all of its connections were made.
const OPENING_MAX: Duration = Duration::from_secs(60);
/// How often that is checked.
const POLL: Duration = Duration::from_millis(20);
/// Pause after an attack, in which the server closes its connections.
const REST: Duration = Duration::from_secs(1);

/// The options of the subcommand.
#[derive(Clone, Debug, clap::Parser)]
pub struct Config {
    #[command(flatten)]
    server: Server,
    /// Requests per second of the normal client.
    #[arg(long, default_value_t = 200)]
    rate: u32,
    /// Seconds of each period, with and without the flood.
    #[arg(long, default_value = "10", value_parser = parse_seconds)]
    seconds: Duration,
    /// Periods of each test.
    #[arg(long, default_value_t = 2)]
    rounds: u32,
    /// Run only tests whose names contain this.
    #[arg(long, default_value = "")]
    only: String,
    /// No attack has more connections than this.
    #[arg(skip = usize::MAX)]
    pub connections_max: usize,
    /// The limit on the p99 under attack, as a multiple of the baseline's. Not checked without one.
    #[arg(skip = 2.0)]
    pub ratio_max: Option<f64>,
}

fn parse_seconds(text: &str) -> anyhow::Result<Duration> {
    Ok(Duration::try_from_secs_f64(text.parse()?)?)
}

/// Runs all attacks, one after the other, and prints the result of each.
///
/// # Errors
/// The server cannot be started, or does not serve without an attack.
pub async fn run(config: &Config) -> anyhow::Result<Report> {
    let program = config.server.program()?;
    process::raise_descriptors();
    let mut report = Report::default();
    report.lines.push(table::heading(&program.title(), config));

    for security in [Security::Open, Security::Tls] {
        let mut plans = Vec::from(PLANS);
        plans.retain(|plan| (plan.transport == Transport::Plain) == (security == Security::Open));
        plans.retain(|plan| plan.name.contains(&config.only));
        if plans.is_empty() {
            continue;
        }

        let mut setup = Setup::new(&program, 1, &config.server.flags);
        setup.options.security = security;
        let part = Operator::report(setup, async |it, part| attack(it, plans, config, part).await);
        let Report { lines, faults, kept, .. } = part.await?;
        report.lines.extend(lines);
        report.faults.extend(faults);
        report.kept = report.kept.or(kept);
    }
    Ok(report)
}

async fn attack(
    operator: &Operator,
    plans: Vec<Plan>,
    config: &Config,
    report: &mut Report,
) -> anyhow::Result<()> {
    let client = Client::new(operator.clients.config(&[0]))?;
    let writer = Traffic::new(client.clone(), "siege", FILL_KEYS, FILL_VALUE_BYTES);
    writer.fill(FILL_KEYS, FILL_CLIENTS, FILL_MAX).await?;

    let client = Traffic::normal(client);
    let _running = client.measure(config.rate, true).await?;
    for plan in plans {
        let row = measure(operator, &client, plan, config).await?;
        eprintln!("{row}");
        report.lines.push(row.to_string());
        report.faults.extend(row.faults(config));
    }
    Ok(())
}

/// Runs one attack in turns with a baseline.
async fn measure(
    operator: &Operator,
    client: &Traffic,
    mut plan: Plan,
    config: &Config,
) -> anyhow::Result<Row> {
    plan.connections = plan.connections.min(config.connections_max);
    let mut baseline = Latencies::default();
    let mut attacked = Latencies::default();
    let mut seen = Seen::default();

    let server = &operator.nodes[0];
    let address = server.process.client_address().parse()?;
    let connectors = operator.certificates.of(ROOT).map(TlsConnectors::new).transpose()?;
    // No attack uses that listener.
    let metrics = || http_get(&server.metrics_address, "/metrics");
    let first_metrics = metrics().await?;
    let before = process::memory(server.pid()?).now;
    process::reset_peak(server.pid()?)?;

    let mut share = 0.0;
    for _ in 0..config.rounds {
        drop(client.take());
        let attacker = Attacker::begin(plan, address, connectors.clone())?;
        // Opening the connections counts too: for some attacks that is the worst. For idle connections
        // it does not.
        opened(&attacker, plan).await;
        if plan.waits_for_settings() {
            drop(client.take());
        }
        sleep(config.seconds).await;
        attacked.add(&client.take());
        seen = attacker.seen();
        share = tokio::task::spawn_blocking(move || attacker.end()).await?;
        sleep(REST).await;
        let busy_thread = busy_thread::spawn(share, config.seconds);
        baseline.add(&client.watch(config.seconds).await);
        tokio::task::spawn_blocking(move || drop(busy_thread.join())).await?;
    }
    let peak = process::memory(server.pid()?).peak;
    let counted = counts::closed_between(&first_metrics, &metrics().await?);
    Ok(Row {
        name: plan.name,
        connections: plan.connections,
        requests: attacked.count(),
        baseline: [50, 99].map(|percent| baseline.percentile(percent)),
        attacked: [50, 99].map(|percent| attacked.percentile(percent)),
        failed: [baseline.failed, attacked.failed].concat(),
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
