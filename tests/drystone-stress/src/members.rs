//! Questions to the members of a cluster: who leads, and what they store.

use anyhow::Context as _;
use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_api::mvccpb::Event;
use drystone_client::raw::Watch;
use drystone_client::{Client, Config, WatchOptions};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Limit on opening a connection to a member that may be dead.
const CONNECT_MAX: Duration = Duration::from_millis(500);
/// Limit on one request for a member's status.
const STATUS_MAX: Duration = Duration::from_secs(1);
/// Limit on one call of a client that retries; generous, as two members share a machine with a third
/// that catches up.
const CALL_MAX: Duration = Duration::from_secs(10);
/// As the start and the end of a range: all keys.
const ALL: Bytes = Bytes::from_static(b"\0");
const EVENT_MAX: Duration = Duration::from_secs(60);

pub(crate) fn config(endpoints: &[String]) -> Config {
    Config::parse(endpoints).expect("the harness makes valid endpoints")
}

/// A client that tries every call once.
pub(crate) fn with_timeout(mut config: Config, call_max: Duration) -> Client {
    config.timeouts.call = Some(call_max);
    config.timeouts.connect = CONNECT_MAX;
    config.retries.attempts_max = 1;
    Client::new(config).expect("a config with endpoints and without a token is valid")
}

/// A client that retries as drystone-client does by default.
pub(crate) fn retrying_client(endpoints: &[String]) -> Client {
    let mut config = config(endpoints);
    config.timeouts.call = Some(CALL_MAX);
    Client::new(config).expect("a config with endpoints and without a token is valid")
}

/// Asks every member whether it leads; the answer of the highest term counts.
pub(crate) async fn leader(all: &Config) -> Option<usize> {
    let mut found = None;
    for (member, endpoint) in all.endpoints.iter().enumerate() {
        let mut one = all.clone();
        one.endpoints = vec![endpoint.clone()];
        let asked = with_timeout(one, STATUS_MAX);
        let Ok(status) = asked.status(pb::StatusRequest {}).await else { continue };
        let own = status.header.as_ref().map_or(0, |header| header.member_id);
        let leads = own != 0 && status.leader == own;
        found = found.max(leads.then_some((status.raft_term, member)));
    }
    found.map(|(_, member)| member)
}

/// A member's HTTP response, with its head.
pub(crate) async fn http_get(endpoint: &str, path: &str) -> anyhow::Result<String> {
    let request = format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n");
    let mut response = String::new();
    let exchange = async {
        let mut stream = TcpStream::connect(endpoint).await?;
        stream.write_all(request.as_bytes()).await?;
        stream.read_to_string(&mut response).await
    };
    tokio::time::timeout(CALL_MAX, exchange).await??;
    Ok(response)
}

/// The value of a member's metric that has no labels.
pub(crate) async fn metric(endpoint: &str, name: &str) -> anyhow::Result<f64> {
    let metrics = http_get(endpoint, "/metrics").await?;
    let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    Ok(value.with_context(|| format!("{endpoint} has no {name}"))?.parse()?)
}

pub(crate) fn everything() -> pb::RangeRequest {
    pb::RangeRequest { key: ALL, range_end: ALL, ..Default::default() }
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
