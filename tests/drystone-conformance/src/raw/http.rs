//! HTTP/1 and WebSocket, as bytes on a socket.

use super::site::{Listener, Site, Stream, WAIT_MAX};
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

/// Their values change from one response to the next.
const CHANGING: [&str; 2] = ["date", "content-length"];
pub(super) const HANDSHAKE: &str = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
                         Sec-WebSocket-Key: ZHJ5c3RvbmUgY29tcGFyZQ==\r\n";
/// A WebSocket that lasts so long counts as open.
const SOCKET_WAIT_MAX: Duration = Duration::from_secs(10);
/// The first bytes of frames of WebSocket.
pub(super) const TEXT: u8 = 0x81;
pub(super) const CLOSE: u8 = 0x88;
const PING: u8 = 0x89;

/// Names of cases, and what happened.
pub(super) async fn observe(
    site: &Site,
    listener: &Listener,
) -> anyhow::Result<Vec<(String, String)>> {
    let Some(path) = listener.probe else { return Ok(Vec::new()) };
    let connect = || site.connect(listener, "http/1.1");
    let last = |method, path| request(method, path, "Connection: close\r\n");
    let mut seen = Vec::new();
    let mut add = |name: &str, text: String| seen.push((name.to_owned(), text));
    let probe = Exchange::of(connect().await?, &last("GET", path), false).await;
    add("an HTTP probe", probe.outcome());
    add("response headers of an HTTP probe", probe.headers());
    add(
        "an HTTP probe that uses HEAD",
        Exchange::of(connect().await?, &last("HEAD", path), false).await.outcome(),
    );
    for (name, text) in [
        ("an HTTP/1.1 probe that half-closes the connection", request("GET", path, "")),
        (
            "an HTTP/1.0 probe that half-closes the connection",
            format!("GET {path} HTTP/1.0\r\n\r\n"),
        ),
    ] {
        add(name, Exchange::of(connect().await?, &text, true).await.outcome());
    }
    if !listener.has_json {
        return Ok(seen);
    }
    let body = format!(r#"{{"key":"aw==","value":"{}"}}"#, "A".repeat(20_000_000));
    let more = format!("Connection: close\r\nContent-Length: {}\r\n", body.len());
    let put = request("POST", "/v3/kv/put", &more) + &body;
    add("a 20 MB JSON put", Exchange::of(connect().await?, &put, false).await.outcome());
    for (name, path, frames) in [
        ("a WebSocket that the client closes", "/v3/watch", vec![(CLOSE, &[3, 232][..])]),
        (
            "a WebSocket that the client pings and then closes",
            "/v3/watch",
            vec![(PING, b"p"), (CLOSE, b"")],
        ),
        ("a WebSocket whose RPC has finished", "/v3/kv/range", vec![(TEXT, br#"{"key":"eA=="}"#)]),
    ] {
        let exchange = socket(connect().await?, request("GET", path, HANDSHAKE), frames);
        add(name, timeout(SOCKET_WAIT_MAX, exchange).await.unwrap_or(Ok("stays open".to_owned()))?);
    }
    Ok(seen)
}

/// The head of a request with `more` header lines.
pub(super) fn request(method: &str, path: &str, more: &str) -> String {
    format!("{method} {path} HTTP/1.1\r\nHost: localhost\r\n{more}\r\n")
}

/// Reads the head of a response, and nothing after it.
pub(super) async fn head(stream: &mut Box<dyn Stream>) -> io::Result<String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    Ok(String::from_utf8_lossy(&head).into_owned())
}

pub(super) async fn is_ok(site: &Site, listener: &Listener, path: &str) -> bool {
    let Ok(stream) = site.connect(listener, "http/1.1").await else { return false };
    let exchange = Exchange::of(stream, &format!("GET {path} HTTP/1.0\r\n\r\n"), false).await;
    exchange.outcome().contains(" 200 ")
}

/// A request, and all that came back.
struct Exchange {
    head: String,
    ending: String,
}

impl Exchange {
    async fn of(mut stream: Box<dyn Stream>, request: &str, closes_half: bool) -> Self {
        let mut response = Vec::new();
        let exchange = async {
            stream.write_all(request.as_bytes()).await?;
            if closes_half {
                stream.shutdown().await?
            } else {
                stream.flush().await?
            }
            stream.read_to_end(&mut response).await
        };
        let ending = timeout(WAIT_MAX, exchange).await.map_or("stays open".to_owned(), ending);
        let response = String::from_utf8_lossy(&response);
        Self { head: response.split("\r\n\r\n").next().unwrap_or_default().to_owned(), ending }
    }

    fn outcome(&self) -> String {
        format!("{}, {}", self.head.lines().next().unwrap_or("no response"), self.ending)
    }

    fn headers(&self) -> String {
        let shown = |line: &str| match line.split_once(':') {
            Some((name, _)) if CHANGING.contains(&&*name.to_lowercase()) => name.to_owned(),
            _ => line.to_owned(),
        };
        let mut lines = Vec::from_iter(self.head.lines().skip(1).map(shown));
        lines.sort();
        lines.join(", ")
    }
}

fn ending(read: io::Result<usize>) -> String {
    read.map_or_else(|error| error.kind().to_string(), |_| "closed".to_owned())
}

/// Sends short frames, and describes the control frames that come back. Each ping waits for its answer.
async fn socket(
    mut stream: Box<dyn Stream>,
    handshake: String,
    frames: Vec<(u8, &[u8])>,
) -> io::Result<String> {
    stream.write_all(handshake.as_bytes()).await?;
    let mut seen = Vec::from_iter(head(&mut stream).await?.lines().next().map(str::to_owned));
    for (kind, payload) in frames {
        write_frame(&mut stream, kind, payload).await?;
        if kind == PING {
            seen.push(frame(&mut stream).await?);
        }
    }
    while let Ok(frame) = frame(&mut stream).await {
        seen.push(frame);
    }
    Ok(seen.join(", ") + ", closed")
}

/// Sends a WebSocket frame of up to 125 bytes.
pub(super) async fn write_frame(
    stream: &mut Box<dyn Stream>,
    kind: u8,
    payload: &[u8],
) -> io::Result<()> {
    let length = u8::try_from(payload.len()).map_err(io::Error::other)?;
    // The mask of zeros changes nothing.
    stream.write_all(&[&[kind, 0x80 | length, 0, 0, 0, 0], payload].concat()).await
}

/// The first byte and the payload of a WebSocket frame.
pub(super) async fn read_frame(stream: &mut Box<dyn Stream>) -> io::Result<(u8, Vec<u8>)> {
    let kind = stream.read_u8().await?;
    let length = match stream.read_u8().await? {
        126 => stream.read_u16().await?.into(),
        127 => usize::try_from(stream.read_u64().await?).map_err(io::Error::other)?,
        length => usize::from(length),
    };
    let mut payload = vec![0; length];
    stream.read_exact(&mut payload).await?;
    Ok((kind, payload))
}

async fn frame(stream: &mut Box<dyn Stream>) -> io::Result<String> {
    let (kind, payload) = read_frame(stream).await?;
    Ok(match kind {
        TEXT => "text".to_owned(),
        CLOSE => format!("close {:?}", payload.first_chunk().map(|code| u16::from_be_bytes(*code))),
        _ => format!("frame {kind:#x} {payload:?}"),
    })
}
