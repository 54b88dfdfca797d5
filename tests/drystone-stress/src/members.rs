//! Questions to the members of a cluster: who leads, how far each is, whether their data is equal.

use anyhow::{Context as _, bail, ensure};
use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_api::mvccpb::Event;
use drystone_client::{Client, Config, Watch, WatchOptions};
use drystone_cluster::Cluster;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::Instant;

/// Limit on opening a connection to a member that may be dead.
const CONNECT_MAX: Duration = Duration::from_millis(500);
/// Limit on one request for a member's status.
const STATUS_MAX: Duration = Duration::from_secs(1);
/// Limit on one call of a client that retries; generous, as two members share a machine with a third
/// that catches up.
const CALL_MAX: Duration = Duration::from_secs(10);
/// How long a member may take to apply what the others have applied.
const SETTLE_MAX: Duration = Duration::from_secs(30);
/// Limit on one hash, which reads the whole store.
const HASH_MAX: Duration = Duration::from_secs(600);
/// As the start and the end of a range: all keys.
const ALL: Bytes = Bytes::from_static(b"\0");
const EVENT_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(20);

/// A client that tries every call once.
pub(crate) fn client(endpoints: &[String], call_max: Duration) -> Client {
    let mut config = Config::parse(endpoints).expect("the harness makes valid endpoints");
    config.timeouts.call = Some(call_max);
    config.timeouts.connect = CONNECT_MAX;
    config.retries.attempts_max = 1;
    Client::new(config).expect("a config with endpoints and without a token is valid")
}

/// A client that retries as drystone-client does by default.
pub(crate) fn retrying_client(endpoints: &[String]) -> Client {
    let mut config = Config::parse(endpoints).expect("the harness makes valid endpoints");
    config.timeouts.call = Some(CALL_MAX);
    Client::new(config).expect("a config with endpoints and without a token is valid")
}

/// The leader and its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leader {
    /// Its index among the endpoints.
    pub(crate) member: usize,
    pub(crate) term: u64,
}

/// Asks every member whether it leads; the answer of the highest term counts.
pub(crate) async fn leader(endpoints: &[String]) -> Option<Leader> {
    let mut found: Option<Leader> = None;
    for member in 0..endpoints.len() {
        let asked = client(&endpoints[member..=member], STATUS_MAX);
        let Ok(status) = asked.status(pb::StatusRequest {}).await else { continue };
        let own = status.header.as_ref().map_or(0, |header| header.member_id);
        let leads = own != 0 && status.leader == own;
        if leads && found.is_none_or(|found| found.term < status.raft_term) {
            found = Some(Leader { member, term: status.raft_term });
        }
    }
    found
}

/// A member's HTTP response with all its metrics.
pub(crate) async fn metrics(endpoint: &str) -> anyhow::Result<String> {
    let mut metrics = String::new();
    let scrape = async {
        let mut stream = TcpStream::connect(endpoint).await?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n").await?;
        stream.read_to_string(&mut metrics).await
    };
    tokio::time::timeout(CALL_MAX, scrape).await??;
    Ok(metrics)
}

/// The value of a member's metric that has no labels.
pub(crate) async fn metric(endpoint: &str, name: &str) -> anyhow::Result<f64> {
    let metrics = metrics(endpoint).await?;
    let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    Ok(value.with_context(|| format!("{endpoint} has no {name}"))?.parse()?)
}

/// The last log index that a member has applied.
pub(crate) async fn applied(endpoint: &str) -> anyhow::Result<u64> {
    let status = retrying_client(&[endpoint.to_owned()]).status(pb::StatusRequest {}).await?;
    Ok(status.raft_applied_index)
}

/// Waits until a member has applied `index` and answers a linearizable read.
pub(crate) async fn catch_up(
    cluster: &mut Cluster,
    member: usize,
    index: u64,
    max: Duration,
) -> anyhow::Result<()> {
    let until = Instant::now() + max;
    let address = cluster.members()[member].client_address().to_owned();
    loop {
        let reached = applied(&address).await.unwrap_or(0);
        if reached >= index {
            cluster.member_mut(member).ready().await?;
            return Ok(());
        }
        if let Some(status) = cluster.member_mut(member).ended() {
            bail!("it ended: {status}\n{}", cluster.members()[member].log_tail());
        }
        ensure!(
            Instant::now() < until,
            "it has applied {reached} of {index} within {max:?}\n{}",
            cluster.members()[member].log_tail()
        );
        tokio::time::sleep(POLL).await;
    }
}

/// The last revision, and every member's hash at it.
pub(crate) async fn hashes(endpoints: &[String]) -> anyhow::Result<(i64, Vec<u32>)> {
    let mut revision = 0;
    for endpoint in endpoints {
        // A linearizable read on each, so that each has applied all.
        let read = pb::RangeRequest { key: "settle".into(), ..Default::default() };
        let response = retrying_client(std::slice::from_ref(endpoint)).range(read).await?;
        revision = response.header.map_or(0, |header| header.revision);
    }
    let mut hashes = Vec::new();
    for endpoint in endpoints {
        let hash = hash(endpoint, revision).await;
        hashes.push(hash.with_context(|| format!("no hash by {endpoint}"))?);
    }
    Ok((revision, hashes))
}

/// The hash of one member at a revision, once it has applied that.
pub(crate) async fn hash(endpoint: &str, revision: i64) -> anyhow::Result<u32> {
    let client = client(&[endpoint.to_owned()], HASH_MAX);
    let until = Instant::now() + SETTLE_MAX;
    loop {
        match client.hash_kv(pb::HashKvRequest { revision }).await {
            Ok(response) => return Ok(response.hash),
            Err(error) if Instant::now() > until => {
                return Err(error).with_context(|| format!("no hash at revision {revision}"));
            }
            Err(_) => tokio::time::sleep(POLL).await,
        }
    }
}

pub(crate) async fn all_pairs(client: &Client) -> anyhow::Result<pb::RangeResponse> {
    let all = pb::RangeRequest { key: ALL, range_end: ALL, ..Default::default() };
    Ok(client.range(all).await?)
}

pub(crate) fn watch_from(client: &Client, start_revision: i64, prev_kv: bool) -> Watch {
    let all = pb::WatchCreateRequest {
        key: ALL,
        range_end: ALL,
        start_revision,
        prev_kv,
        ..Default::default()
    };
    client.watch(all, WatchOptions::default())
}

/// The next events of a watch, up to those of `revision`.
pub(crate) async fn events_until(watch: &mut Watch, revision: i64) -> anyhow::Result<Vec<Event>> {
    let mut events: Vec<Event> = Vec::new();
    let revision_of = |event: &Event| event.kv.as_ref().map_or(0, |pair| pair.mod_revision);
    while events.last().map_or(0, revision_of) < revision {
        let response = tokio::time::timeout(EVENT_MAX, watch.next()).await;
        let response = response.with_context(|| format!("no event of revision {revision}"))??;
        events.extend(response.filter(|it| !it.canceled).context("the watch ended")?.events);
    }
    Ok(events)
}
