//! The memory that a server needs to list all of its keys: in chunks, and at once.

use crate::members::everything;
use crate::options::Server;
use crate::report::{Report, mib};
use crate::traffic::Traffic;
use anyhow::{Context as _, ensure};
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use drystone_client::Config as ClientConfig;
use drystone_client::raw::Transport;
use drystone_cluster::{Cluster, Limits, Stop, process};
use http_body_util::{BodyExt as _, Full};
use prost::Message as _;
use std::time::Duration;
use tokio::time::Instant;
use tonic::codegen::{Service as _, http};

/// The options of the subcommand.
#[derive(Clone, Debug, clap::Parser)]
pub struct Config {
    #[command(flatten)]
    server: Server,
    /// Keys of the store.
    #[arg(long, default_value_t = 1_000_000)]
    keys: u64,
    /// Bytes of each value.
    #[arg(long, default_value_t = 1024)]
    value_bytes: usize,
    /// By how many MiB a list may raise the server's memory.
    #[arg(long, default_value_t = 32)]
    rise_mib_max: u64,
    /// Also list at once, with a plain `Range`, under the same limit.
    #[arg(skip = true)]
    pub plain: bool,
}

/// Writes under way at once while the store is filled, and the limit on filling it.
const FILL_CLIENTS: usize = 512;
const FILL_MAX: Duration = Duration::from_secs(3600);
/// Bound on one call; a list of everything is one.
const CALL_MAX: Duration = Duration::from_secs(300);
/// Bound on a restart, which reads all records.
const START_MAX: Duration = Duration::from_secs(120);
/// How often the server's memory is looked at before a list, how many looks in a row must find it
/// within how many bytes, and the bound on waiting for that.
const REST_LOOK: Duration = Duration::from_millis(250);
const REST_LOOKS: u32 = 8;
const REST_BYTES: u64 = 1 << 20;
const REST_MAX: Duration = Duration::from_secs(60);
/// Flag and length before a gRPC message.
const FRAME_HEADER_BYTES: usize = 5;

/// Fills a store, restarts its server so that caches are empty, and lists everything.
///
/// # Errors
/// What kept it from coming to an end; an answer that lacks a key.
pub async fn run(config: &Config) -> anyhow::Result<Report> {
    let program = config.server.program()?;
    let mut launch = config.server.launch(1, &[]);
    launch.limits = Limits { start: START_MAX, call: CALL_MAX, ..Limits::default() };
    let mut cluster = Cluster::start(&program, &launch).await?;
    let begun = Instant::now();
    let writer = Traffic::new(cluster.client(), "list", config.keys, config.value_bytes);
    writer.fill(config.keys, FILL_CLIENTS, FILL_MAX).await?;
    let filled = begun.elapsed();
    eprintln!("list: {} keys after {filled:.1?}; the server starts anew", config.keys);
    cluster.member_mut(0).restart(Stop::Terminate).await?;

    let Config { keys, value_bytes, .. } = config;
    let title = program.title();
    let lines = vec![
        format!("{title}: {keys} keys of {value_bytes} bytes, written in {filled:.1?}\n"),
        "| list | time | messages | bytes | resident before | peak | more |".to_owned(),
        "|---|---|---|---|---|---|---|".to_owned(),
    ];
    let mut report = Report { lines, ..Report::default() };

    let pid = cluster.members()[0].pid().context("the server has no process")?;
    let rise_max = config.rise_mib_max << 20;
    for name in ["in chunks, first", "in chunks, second"] {
        measure(name, in_chunks(&cluster, config), pid, rise_max, &mut report).await?;
    }
    if config.plain {
        for name in ["at once, first", "at once, second"] {
            measure(name, at_once(&cluster, config), pid, rise_max, &mut report).await?;
        }
    }
    Ok(report)
}

async fn measure(
    name: &str,
    list: impl Future<Output = anyhow::Result<(u64, u64)>>,
    pid: i32,
    rise_max: u64,
    report: &mut Report,
) -> anyhow::Result<()> {
    rest(pid).await;
    process::reset_peak(pid).context("cannot reset the peak of the server's memory")?;
    let before = process::memory(pid).now;
    let begun = Instant::now();
    let (chunks, bytes) = list.await.with_context(|| format!("a list {name}"))?;
    let took = begun.elapsed();
    let peak = process::memory(pid).peak;
    let rise = peak.saturating_sub(before);

    eprintln!("list: {name}: {took:.1?}, {} more", mib(rise));
    let sizes = [bytes, before, peak, rise].map(mib).join(" | ");
    report.lines.push(format!("| {name} | {took:.2?} | {chunks} | {sizes} |"));
    report.require(
        rise < rise_max,
        format!("{name}: {} more, not under {}", mib(rise), mib(rise_max)),
    );
    Ok(())
}

/// Waits until a server's memory is stable, so that its start, or the list before, does not count for
/// the next list. Gives up after [`REST_MAX`].
async fn rest(pid: i32) {
    let until = Instant::now() + REST_MAX;
    let mut still = 0;
    let mut last = process::memory(pid).now;
    while still < REST_LOOKS && Instant::now() < until {
        tokio::time::sleep(REST_LOOK).await;
        let now = process::memory(pid).now;
        still = if now.abs_diff(last) < REST_BYTES { still + 1 } else { 0 };
        last = now;
    }
    eprintln!("list: the server rests at {}", mib(last));
}

/// Chunks and bytes of a list by `RangeStream`.
async fn in_chunks(cluster: &Cluster, config: &Config) -> anyhow::Result<(u64, u64)> {
    let mut stream = cluster.client().range_stream(everything()).await?;
    let mut chunks = 0;
    let mut bytes = 0;
    let mut pairs = 0;
    let mut last = Bytes::new();
    let mut count = 0;
    while let Some(chunk) = stream.message().await? {
        chunks += 1;
        bytes += u64::try_from(chunk.encoded_len()).unwrap_or(u64::MAX);
        count += chunk.count;
        for pair in chunk.kvs {
            ensure!(pair.key > last, "{:?} comes after {last:?}", pair.key);
            ensure!(pair.value.len() == config.value_bytes, "{:?} has another value", pair.key);
            last = pair.key;
            pairs += 1;
        }
    }
    ensure!(pairs == config.keys, "{pairs} keys were listed");
    ensure!(u64::try_from(count) == Ok(config.keys), "{count} keys were counted");
    Ok((chunks, bytes))
}

/// Messages and bytes of a list by `Range`. The answer is counted as it comes in and not kept,
/// so that this process needs no memory for it either.
async fn at_once(cluster: &Cluster, config: &Config) -> anyhow::Result<(u64, u64)> {
    let mut client = ClientConfig::parse(cluster.endpoints())?;
    client.timeouts.call = Some(CALL_MAX);
    let message = everything().encode_to_vec();
    let mut framed = BytesMut::with_capacity(FRAME_HEADER_BYTES + message.len());
    framed.put_u8(0);
    framed.put_u32(u32::try_from(message.len())?);
    framed.extend_from_slice(&message);
    let request = http::Request::post("http://server/etcdserverpb.KV/Range")
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(tonic::body::Body::new(Full::new(framed.freeze())))?;
    let response = Transport::new(&client)?.call(request).await?;
    let mut status = response.headers().get("grpc-status").cloned();
    let mut body = response.into_body();
    let mut head = BytesMut::new();
    let mut bytes = 0_u64;
    while let Some(frame) = body.frame().await {
        match frame?.into_data() {
            Ok(data) => {
                bytes += u64::try_from(data.len())?;
                if head.len() < FRAME_HEADER_BYTES {
                    head.extend_from_slice(&data[..data.len().min(FRAME_HEADER_BYTES)]);
                }
            }
            Err(frame) => {
                let trailers = frame.into_trailers().ok();
                status = trailers.and_then(|trailers| trailers.get("grpc-status").cloned());
            }
        }
    }
    ensure!(status.as_ref().is_some_and(|code| code == "0"), "it ended with {status:?}");
    ensure!(head.len() >= FRAME_HEADER_BYTES, "there is no message");
    head.advance(1);
    let length = u64::from(head.get_u32());
    ensure!(bytes == length + 5, "{bytes} bytes came of a message of {length}");
    let least = config.keys * u64::try_from(config.value_bytes)?;
    ensure!(length > least, "a message of {length} bytes cannot hold {least}");
    Ok((1, length))
}
