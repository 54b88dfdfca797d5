//! Denial-of-service attacks with raw HTTP/2 frames, including those of advisories for libraries
//! that etcd uses.

use super::*;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// Timeout of every wait. A flooding client is slowed down for a while before it is disconnected.
const PATIENCE: Duration = Duration::from_secs(180);

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const PRIORITY: u8 = 2;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
/// The error code for a client that causes excessive load.
const ENHANCE_YOUR_CALM: u32 = 11;
const CANCEL: u32 = 8;

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    let mut bytes = length[1..].to_vec();
    bytes.extend([kind, flags]);
    bytes.extend(stream.to_be_bytes());
    bytes.extend(payload);
    bytes
}

/// The headers of a call, encoded without entries in the connection's dynamic table.
fn call(path: &str) -> Vec<u8> {
    // `:method POST`, `:scheme http`, then names by their index in the static table.
    let mut block = vec![0x83, 0x86];
    let mut literal = |name: &[u8], value: &str| {
        block.extend(name);
        block.push(u8::try_from(value.len()).unwrap());
        block.extend(value.as_bytes());
    };
    literal(&[0x04], path);
    literal(&[0x01], "localhost");
    literal(&[0x0f, 0x10], "application/grpc");
    literal(b"\0\x02te", "trailers");
    block
}

/// A connection after the client's preface.
async fn connect(server: &Server) -> TcpStream {
    connect_with(server, &[]).await
}

/// A connection after the client's preface with these settings.
async fn connect_with(server: &Server, settings: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(server.client_addresses()[0]).await.unwrap();
    let hello = [PREFACE, &frame(SETTINGS, 0, 0, settings)].concat();
    stream.write_all(&hello).await.unwrap();
    stream
}

/// One frame: its kind, flags, stream and payload. `None` at the end of the connection.
async fn read_frame(stream: &mut TcpStream) -> Option<(u8, u8, u32, Vec<u8>)> {
    let read = async {
        let mut head = [0; 9];
        stream.read_exact(&mut head).await.ok()?;
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
        let mut payload = vec![0; usize::try_from(length).unwrap()];
        stream.read_exact(&mut payload).await.ok()?;
        let number = u32::from_be_bytes([head[5], head[6], head[7], head[8]]);
        Some((head[3], head[4], number, payload))
    };
    tokio::time::timeout(PATIENCE, read).await.unwrap()
}

/// Writes pieces and reads responses until the server closes the connection. Returns the code of
/// its GOAWAY frame, if that was received.
async fn flood(
    stream: TcpStream,
    pieces: impl Iterator<Item = Vec<u8>> + Send + 'static,
) -> Option<u32> {
    let (mut read, mut write) = stream.into_split();
    // The task returns its half, which keeps the connection open until the server closes it.
    let writer = tokio::spawn(async move {
        for piece in pieces {
            if write.write_all(&piece).await.is_err() {
                break;
            }
        }
        write
    });
    let mut received = Vec::new();
    // The connection may also end with a TCP reset, which discards the GOAWAY frame.
    let _ = tokio::time::timeout(PATIENCE, read.read_to_end(&mut received)).await.expect("it ends");
    drop(writer.await.unwrap());
    let mut rest = received.as_slice();
    while rest.len() >= 9 {
        let length = usize::from(rest[0]) << 16 | usize::from(rest[1]) << 8 | usize::from(rest[2]);
        let frame = rest.get(..9 + length)?;
        if frame[3] == GOAWAY {
            return Some(u32::from_be_bytes([frame[13], frame[14], frame[15], frame[16]]));
        }
        rest = &rest[9 + length..];
    }
    None
}

async fn serves(channel: &Channel) {
    KvClient::new(channel.clone()).put(put("a", "1")).await.unwrap();
}

/// Rapid reset: a client cancels each call immediately. So does an ordinary one whose deadlines pass
/// while the member pauses, and its other calls must go on.
#[tokio::test(flavor = "multi_thread")]
async fn cve_2023_44487_calls_that_are_reset_at_once_do_not_run_and_leave_the_connection_open() {
    const CALLS: u32 = 20_000;
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(folder.path()).await;
    let mut stream = connect(&server).await;
    let (block, mut frames) = (call("/etcdserverpb.KV/Put"), Vec::new());
    let message = b"\0\0\0\0\x03\x0a\x01k";
    for number in (0..CALLS).map(|n| 2 * n + 1) {
        frames.extend(frame(HEADERS, END_HEADERS, number, &block));
        frames.extend(frame(DATA, END_STREAM, number, message));
        frames.extend(frame(RST_STREAM, 0, number, &CANCEL.to_be_bytes()));
    }
    let last = 2 * CALLS + 1;
    frames.extend(frame(HEADERS, END_HEADERS, last, &block));
    frames.extend(frame(DATA, END_STREAM, last, message));
    stream.write_all(&frames).await.unwrap();
    assert!(!response(&mut stream, last).await.is_empty());
    // A call runs only if a turn ends between its request and its reset.
    let read = RangeRequest { key: "k".into(), ..Default::default() };
    let version = KvClient::new(channel).range(read).await.unwrap().into_inner().kvs[0].version;
    assert!(version < i64::from(CALLS) / 10, "{version}");
    drop(stream);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_of_zero_streams_is_no_limit() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) =
        start_as(Config { max_concurrent_streams: 0, ..config(folder.path()) }).await;
    tokio::time::timeout(PATIENCE, serves(&channel)).await.unwrap();
    server.stop().await;
}

/// Endless headers: a server that buffers them runs out of memory.
#[tokio::test(flavor = "multi_thread")]
async fn cve_2023_45288_headers_that_do_not_end_end_their_connection() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(folder.path()).await;
    // Empty frames, small ones, and frames of the maximum size.
    let field = [b"\0\x01x\x7f\x01".as_slice(), &[b'v'; 128]].concat();
    for filler in [Vec::new(), field.clone(), field.repeat(120)] {
        assert!(filler.len() < 16 << 10);
        let begun = frame(HEADERS, END_STREAM, 1, &call("/etcdserverpb.KV/Range"));
        let more = frame(CONTINUATION, 0, 1, &filler);
        let pieces = std::iter::once(begun).chain(std::iter::repeat_n(more, 100_000));
        let code = flood(connect(&server).await, pieces).await;
        assert!(code.is_none_or(|code| code == ENHANCE_YOUR_CALM), "{code:?}");
        serves(&channel).await;
    }
    server.stop().await;
}

/// A path without its slash bypassed permission checks by path (CVE-2026-33186 of Go's gRPC).
#[tokio::test(flavor = "multi_thread")]
async fn cve_2026_33186_a_path_without_its_slash_is_no_call() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(folder.path()).await;
    serves(&channel).await;
    // A range request for the key "a".
    let message = frame(DATA, END_STREAM, 1, b"\0\0\0\0\x03\x0a\x01a");
    for (path, is_call) in [("/etcdserverpb.KV/Range", true), ("etcdserverpb.KV/Range", false)] {
        let mut stream = connect(&server).await;
        let frames = [frame(HEADERS, END_HEADERS, 1, &call(path)), message.clone()].concat();
        stream.write_all(&frames).await.unwrap();
        let mut answered = false;
        loop {
            let Some((kind, flags, number, _)) = read_frame(&mut stream).await else { break };
            answered |= number == 1 && kind == DATA;
            let ended = kind == RST_STREAM || flags & END_STREAM != 0;
            if kind == GOAWAY || number == 1 && ended {
                break;
            }
        }
        assert_eq!(answered, is_call, "{path}");
    }
    server.stop().await;
}

/// HTTP/2 limits none of these frames, and each one costs the server work.
#[tokio::test(flavor = "multi_thread")]
async fn floods_of_frames_without_calls_end_their_connections() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(folder.path()).await;
    let mut floods = tokio::task::JoinSet::new();
    for (kind, flags, stream, payload) in [
        (SETTINGS, 0, 0, &b""[..]),
        (PING, 0, 0, b"question"),
        (PING, 1, 0, b"answered"),
        (PRIORITY, 0, 9, &[0; 5]),
        (WINDOW_UPDATE, 0, 0, &[0, 0, 0, 1]),
    ] {
        let piece = frame(kind, flags, stream, payload).repeat(1_000);
        let connection = connect(&server).await;
        floods.spawn(flood(connection, std::iter::repeat(piece)));
    }
    serves(&channel).await;
    while let Some(ended) = floods.join_next().await {
        ended.unwrap();
        serves(&channel).await;
    }
    server.stop().await;
}

/// Unread responses are held by the server. Below its memory limit, they delay no other read.
#[tokio::test(flavor = "multi_thread")]
async fn unread_responses_delay_nobody_and_are_sent_once_the_client_reads() {
    const CALLS: u32 = 100;
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(folder.path()).await;
    let mut kv = KvClient::new(channel);
    for key in ["a", "b", "c"] {
        kv.put(put(key, &"v".repeat(1 << 20))).await.unwrap();
    }
    // With an INITIAL_WINDOW_SIZE of 0 the server can send the headers of responses, but no bodies.
    let mut stream = connect_with(&server, &[0, 4, 0, 0, 0, 0]).await;
    let all = frame(DATA, END_STREAM, 1, b"\0\0\0\0\x06\x0a\x01\0\x12\x01\0");
    for n in 0..CALLS {
        let number = 2 * n + 1;
        let mut frames = frame(HEADERS, END_HEADERS, number, &call("/etcdserverpb.KV/Range"));
        frames.extend(&all);
        let at = frames.len() - all.len() + 5;
        frames[at..at + 4].copy_from_slice(&number.to_be_bytes());
        stream.write_all(&frames).await.unwrap();
    }
    let mut begun = 0;
    while begun < CALLS {
        begun += u32::from(read_frame(&mut stream).await.unwrap().0 == HEADERS);
    }
    let everything =
        RangeRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() };
    assert_eq!(kv.range(everything).await.unwrap().into_inner().kvs.len(), 3);
    let short = 2 * CALLS + 1;
    let mut frames = frame(HEADERS, END_HEADERS, short, &call("/etcdserverpb.KV/Range"));
    frames.extend(frame(DATA, END_STREAM, short, b"\0\0\0\0\x03\x0a\x01z"));
    stream.write_all(&frames).await.unwrap();
    assert!(
        matches!(read_frame(&mut stream).await, Some((HEADERS, _, number, _)) if number == short)
    );

    let mut frames = frame(SETTINGS, 0, 0, &[0, 4, 0x10, 0, 0, 0]);
    frames.extend(frame(WINDOW_UPDATE, 0, 0, &[0x40, 0, 0, 0]));
    stream.write_all(&frames).await.unwrap();
    let (mut ended, mut bytes) = (0, 0);
    while ended <= CALLS {
        let (kind, flags, _, payload) = read_frame(&mut stream).await.unwrap();
        ended += u32::from(kind == HEADERS && flags & END_STREAM != 0);
        bytes += if kind == DATA { payload.len() } else { 0 };
    }
    assert_eq!(bytes >> 20, 300, "all are answered");
    drop(stream);
    server.stop().await;
}

/// No limit affects a well-behaved client, even with a thousand calls and watches.
#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_calls_and_watches_on_one_connection_meet_no_limit() {
    const MANY: usize = 1_000;
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(folder.path()).await;
    // This watch would fail if the server closed the connection.
    let mut watch = WatchClient::new(channel.clone());
    let create = |key: &str| {
        let key = Bytes::copy_from_slice(key.as_bytes());
        let create = WatchCreateRequest { key, ..Default::default() };
        let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        futures::StreamExt::chain(futures::stream::iter([create]), futures::stream::pending())
    };
    let mut witness = watch.watch(create("last")).await.unwrap().into_inner();
    assert!(witness.message().await.unwrap().unwrap().created);
    let mut calls = tokio::task::JoinSet::new();
    for n in 0..MANY {
        let mut kv = KvClient::new(channel.clone());
        calls.spawn(async move { kv.put(put(&format!("k{n}"), "v")).await.map(drop) });
    }
    while let Some(done) = calls.join_next().await {
        done.unwrap().unwrap();
    }
    let mut watches = Vec::new();
    for n in 0..MANY {
        watches.push(watch.watch(create(&format!("k{n}"))).await.unwrap().into_inner());
    }
    for stream in &mut watches {
        assert!(stream.message().await.unwrap().unwrap().created);
    }
    // Cancel all watches at the same time.
    drop(watches);
    KvClient::new(channel).put(put("last", "v")).await.unwrap();
    let received = tokio::time::timeout(PATIENCE, witness.message()).await.unwrap();
    assert_eq!(received.unwrap().unwrap().events.len(), 1);
    server.stop().await;
}

/// Each is incomplete until all have begun. The client sends a frame of each in turn, as Go's does.
#[tokio::test(flavor = "multi_thread")]
async fn none_of_many_interleaved_large_requests_is_refused() {
    const CALLS: usize = 200;
    let folder = tempfile::tempdir().unwrap();
    let (server, _) = start(folder.path()).await;
    let request = RangeRequest { key: vec![b'k'; 1_000_000].into(), ..Default::default() };
    let request = prost::Message::encode_to_vec(&request);
    let length = u32::try_from(request.len()).unwrap().to_be_bytes();
    let message = [&[0][..], &length, &request].concat();
    let (mut stream, block) = (connect(&server).await, call("/etcdserverpb.KV/Range"));
    let number = |call: usize| u32::try_from(2 * call + 1).unwrap();
    for call in 0..CALLS {
        stream.write_all(&frame(HEADERS, END_HEADERS, number(call), &block)).await.unwrap();
    }
    let (mut unsent, mut credit) = ([&message[..]; CALLS], [0_i64; CALLS]);
    let (mut initial, mut shared, mut answers) = (65_535, 65_535, 0);
    let mut turns = (0..CALLS).cycle();
    while answers < CALLS {
        for call in turns.by_ref().take(CALLS) {
            let window = (initial + credit[call]).min(shared).clamp(0, 16 << 10);
            let length = usize::try_from(window).unwrap().min(unsent[call].len());
            let data = unsent[call].split_off(..length).unwrap();
            if length > 0 {
                let flags = if unsent[call].is_empty() { END_STREAM } else { 0 };
                stream.write_all(&frame(DATA, flags, number(call), data)).await.unwrap();
                credit[call] -= i64::try_from(length).unwrap();
                shared -= i64::try_from(length).unwrap();
            }
            if shared == 0 {
                break;
            }
        }
        if shared > 0 && (0..CALLS).any(|n| !unsent[n].is_empty() && initial + credit[n] > 0) {
            continue;
        }
        let value = |bytes: &[u8]| i64::from(u32::from_be_bytes(bytes.try_into().unwrap()));
        match read_frame(&mut stream).await.unwrap() {
            (SETTINGS, _, _, settings) => {
                let window = settings.chunks(6).find(|setting| setting[1] == 4);
                initial = window.map_or(initial, |setting| value(&setting[2..]));
            }
            (WINDOW_UPDATE, _, 0, bytes) => shared += value(&bytes),
            (WINDOW_UPDATE, _, number, bytes) => credit[number as usize / 2] += value(&bytes),
            (DATA, ..) => answers += 1,
            (RST_STREAM | GOAWAY, _, number, _) => panic!("call {number} was refused"),
            _ => {}
        }
    }
    drop(stream);
    server.stop().await;
}

/// They are more than the connection may have in progress, and only a later call can end them.
#[tokio::test(flavor = "multi_thread")]
async fn campaigns_that_wait_do_not_hold_back_later_requests() {
    use drystone_api::v3electionpb::{CampaignRequest, election_client::ElectionClient};
    const CANDIDATES: i64 = 60;
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(folder.path()).await;
    let (mut campaigns, value) = (tokio::task::JoinSet::new(), Bytes::from(vec![0; 1_000_000]));
    let mut kv = KvClient::new(channel.clone());
    for lease in 1..=CANDIDATES {
        let grant = LeaseGrantRequest { ttl: 600, id: lease };
        LeaseClient::new(channel.clone()).lease_grant(grant).await.unwrap();
        let campaign = CampaignRequest { name: "e".into(), lease, value: value.clone() };
        let mut election = ElectionClient::new(channel.clone());
        campaigns.spawn(async move { election.campaign(campaign).await });
        let key = format!("e/{lease:x}").into();
        let count = RangeRequest { key, count_only: true, ..Default::default() };
        let is_candidate = async {
            while kv.range(count.clone()).await.unwrap().into_inner().count == 0 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(PATIENCE, is_candidate).await.unwrap();
    }
    campaigns.shutdown().await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_keepalive_timeout_of_zero_switches_pings_off() {
    let folder = tempfile::tempdir().unwrap();
    let (grpc_keepalive_interval, grpc_keepalive_timeout) =
        (Duration::from_millis(1), Duration::ZERO);
    let config =
        Config { grpc_keepalive_interval, grpc_keepalive_timeout, ..config(folder.path()) };
    let (server, _) = start_as(config).await;
    let mut stream = connect(&server).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    stream.write_all(&frame(PING, 0, 0, b"question")).await.unwrap();
    loop {
        if let (PING, _, _, payload) = read_frame(&mut stream).await.unwrap() {
            assert_eq!(payload, b"question");
            break;
        }
    }
    drop(stream);
    server.stop().await;
}

/// The body of the response on a stream.
async fn response(stream: &mut TcpStream, wanted: u32) -> Vec<u8> {
    let mut body = Vec::new();
    loop {
        match read_frame(stream).await.unwrap() {
            (DATA, _, number, data) if number == wanted => body.extend(data),
            (HEADERS, flags, number, _) if number == wanted && flags & END_STREAM != 0 => {
                return body;
            }
            _ => {}
        }
    }
}

/// Calls wait for the end of their request only for a while. Then they go through the layers.
#[tokio::test(flavor = "multi_thread")]
async fn a_slow_request_has_a_deadline_and_the_response_of_a_fast_one() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(folder.path()).await;
    serves(&channel).await;
    let mut stream = connect(&server).await;
    let (block, message) = (call("/etcdserverpb.KV/Range"), b"\0\0\0\0\x03\x0a\x01a");
    let unfinished = [
        frame(HEADERS, END_HEADERS, 1, &block),
        frame(DATA, 0, 1, &message[..6]),
        frame(HEADERS, END_HEADERS, 3, &[&block[..], b"\0\x0cgrpc-timeout\x021m"].concat()),
    ];
    stream.write_all(&unfinished.concat()).await.unwrap();
    assert_eq!(response(&mut stream, 3).await, b"");
    stream.write_all(&frame(DATA, END_STREAM, 1, &message[6..])).await.unwrap();
    let slow = response(&mut stream, 1).await;
    let whole = [frame(HEADERS, END_HEADERS, 5, &block), frame(DATA, END_STREAM, 5, message)];
    stream.write_all(&whole.concat()).await.unwrap();
    assert_eq!(response(&mut stream, 5).await, slow);
    assert!(slow.ends_with(b"\x2a\x011\x20\x01"), "the value, then a count of 1: {slow:?}");
    drop(stream);
    server.stop().await;
}
