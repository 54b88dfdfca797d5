//! Where the messages of each stream begin and end, relative to frames and chunks.
//!
//! No protocol promises a relation, but some clients parse each frame or chunk as one message.

mod calls;

use super::pieces::{self, Pieces, Post};
use super::site::{Listener, Site, WAIT_MAX};
use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use calls::{Call, SIZES};
use drystone_api::frames::{self, HEADER_BYTES, framed};
use futures::TryStreamExt as _;
use std::time::Duration;
use tokio::time::timeout;

/// The largest DATA frame that a client must accept.
const FRAME_BYTES_MAX: usize = 16 << 10;
/// Requests on a stream that takes several, so that several responses are ready at once.
const REQUESTS: usize = 5;
/// The wait for a call that is not expected to respond.
const SILENCE: Duration = Duration::from_millis(250);
/// What clients can rely on.
pub(super) const ALIGNED: &str = "each message begins a piece, and is whole if it fits";
const GRPC: [(&str, &str); 2] = [("content-type", "application/grpc"), ("te", "trailers")];
const WEB: [(&str, &str); 1] = [("content-type", "application/grpc-web")];
const WEB_TEXT: [(&str, &str); 2] =
    [("content-type", "application/grpc-web-text"), ("accept", "application/grpc-web-text")];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transport {
    Grpc,
    Gzip,
    Web,
    WebText,
    WebOnHttp2,
    Json,
    JsonOnHttp2,
    WebSocket,
}

impl Transport {
    fn of(listener: &Listener) -> Vec<Self> {
        let mut transports = Vec::new();
        if listener.has_grpc {
            transports.extend([Self::Grpc, Self::Gzip]);
        }
        if listener.has_json && listener.has_grpc {
            transports.extend([Self::Web, Self::WebText, Self::WebOnHttp2]);
        }
        if listener.has_json {
            transports.extend([Self::Json, Self::WebSocket]);
            transports.extend(listener.is_secure.then_some(Self::JsonOnHttp2));
        }
        transports
    }

    fn name(self) -> &'static str {
        match self {
            Self::Grpc => "gRPC",
            Self::Gzip => "gRPC with gzip",
            Self::Web => "gRPC-Web",
            Self::WebText => "gRPC-Web as text",
            Self::WebOnHttp2 => "gRPC-Web on HTTP/2",
            Self::Json => "JSON on HTTP/1.1",
            Self::JsonOnHttp2 => "JSON on HTTP/2",
            Self::WebSocket => "WebSocket",
        }
    }

    /// etcd has no gRPC-Web. A proxy in front of it would pass on the frames of gRPC.
    fn in_etcd(self) -> Self {
        if matches!(self, Self::Web | Self::WebText | Self::WebOnHttp2) { Self::Grpc } else { self }
    }

    fn is_json(self) -> bool {
        matches!(self, Self::Json | Self::JsonOnHttp2 | Self::WebSocket)
    }

    fn carries(self, call: &Call) -> bool {
        match self {
            Self::Json | Self::JsonOnHttp2 => call.json_path.is_some() && !call.is_unary,
            Self::WebSocket => call.json_path.is_some(),
            _ => true,
        }
    }

    /// The largest message that can be one piece.
    fn piece_bytes_max(self) -> usize {
        if matches!(self, Self::Json | Self::WebSocket) { usize::MAX } else { FRAME_BYTES_MAX }
    }

    /// The length of the first message, once it is known.
    fn message_bytes(self, data: &[u8]) -> Option<usize> {
        if self.is_json() {
            data.iter().position(|byte| *byte == b'\n').map(|end| end + 1)
        } else {
            frames::length(data).map(|length| HEADER_BYTES + length)
        }
    }
}

/// Names of cases, and what happened.
pub(super) async fn observe(
    site: &Site,
    listener: &Listener,
) -> anyhow::Result<Vec<(String, String)>> {
    if listener.has_grpc {
        for (_, bytes) in SIZES {
            let put = calls::put(bytes);
            let written = observe_call(site, listener, Transport::Grpc, &put).await?;
            written.with_context(|| format!("a put on {} has failed", listener.name))?;
        }
    }

    let mut seen = Vec::new();
    for transport in Transport::of(listener) {
        for call in calls::all().iter().filter(|call| transport.carries(call)) {
            let name = format!("boundaries of {} over {}", call.name, transport.name());
            let used = if site.is_etcd { transport.in_etcd() } else { transport };
            let observed = observe_call(site, listener, used, call).await;

            // etcd and the gRPC proxy lack some streams. A member's failure must not count as a match.
            let may_be_missing = site.is_etcd || listener.name == "gRPC proxy";
            let case = || format!("{name} on {}", listener.name);
            let text = observed.with_context(case)?.or(may_be_missing.then_some("no response"));
            let text = text.with_context(|| format!("{}: responses are missing", case()))?;
            seen.push((name, text.to_owned()));
        }
    }
    Ok(seen)
}

/// Returns `None` if the call ends or falls silent before it has all its responses.
async fn observe_call(
    site: &Site,
    listener: &Listener,
    transport: Transport,
    call: &Call,
) -> anyhow::Result<Option<&'static str>> {
    // Go's HTTP/1 server stops reading a request when the response begins.
    let repeats = call.has_request_stream && transport != Transport::Json;
    let requests = if repeats { REQUESTS } else { 1 };
    let read = async {
        let pieces = open(site, listener, transport, call, requests).await?;
        Received::read(pieces, transport, requests * call.responses).await
    };
    let is_stuck = site.is_etcd && transport == Transport::WebSocket && !call.has_request_stream;
    let outcome = timeout(if is_stuck { SILENCE } else { WAIT_MAX }, read).await;
    let Some(received) = outcome.ok().transpose()?.flatten() else { return Ok(None) };

    let largest = received.messages().map(|(start, end)| end - start).max();
    ensure!(largest >= Some(call.value_bytes), "no response has the value");
    Ok(Some(received.describe(transport)))
}

async fn open(
    site: &Site,
    listener: &Listener,
    transport: Transport,
    call: &Call,
    requests: usize,
) -> anyhow::Result<Pieces> {
    let messages = framed(&call.message).repeat(requests);
    let post = |headers| Post { path: call.path, headers, body: messages.clone() };
    let json_path = call.json_path.unwrap_or_default();
    let json = Post { path: json_path, headers: &[], body: call.json.repeat(requests).into() };
    let gzip = [GRPC[0], GRPC[1], ("grpc-encoding", "gzip")];
    let is_complete = !call.has_request_stream;

    match transport {
        Transport::Grpc => pieces::frames(site, listener, post(&GRPC), is_complete).await,
        Transport::Gzip => pieces::frames(site, listener, post(&gzip), is_complete).await,
        Transport::WebOnHttp2 => pieces::frames(site, listener, post(&WEB), is_complete).await,
        Transport::Web => pieces::chunks(site, listener, post(&WEB)).await,
        Transport::WebText => {
            let text = Post { body: STANDARD.encode(&messages).into(), ..post(&WEB_TEXT) };
            pieces::chunks(site, listener, text).await.map(pieces::without_base64)
        }
        Transport::Json => pieces::chunks(site, listener, json).await,
        Transport::JsonOnHttp2 => pieces::frames(site, listener, json, is_complete).await,
        Transport::WebSocket => {
            let requests = vec![call.json.clone(); requests];
            pieces::socket_frames(site, listener, json_path, &requests).await
        }
    }
}

/// Offsets in the body of a response.
#[derive(Debug, Default)]
struct Received {
    piece_ends: Vec<usize>,
    message_ends: Vec<usize>,
}

impl Received {
    async fn read(
        mut pieces: Pieces,
        transport: Transport,
        messages: usize,
    ) -> anyhow::Result<Option<Self>> {
        let mut received = Self::default();
        let mut data = Vec::new();
        while received.message_ends.len() < messages {
            let start = received.message_ends.last().copied().unwrap_or(0);
            let end = transport.message_bytes(&data[start..]).map(|bytes| start + bytes);
            if let Some(end) = end.filter(|end| *end <= data.len()) {
                received.message_ends.push(end);
                continue;
            }

            let Some(piece) = pieces.try_next().await? else { return Ok(None) };
            data.extend_from_slice(&piece);
            received.piece_ends.push(data.len());
        }
        Ok(Some(received))
    }

    /// The start and the end of each message.
    fn messages(&self) -> impl Iterator<Item = (usize, usize)> {
        let ends = self.message_ends.iter().copied();
        [0].into_iter().chain(ends.clone()).zip(ends)
    }

    fn describe(&self, transport: Transport) -> &'static str {
        if !self.message_ends.iter().all(|end| self.piece_ends.contains(end)) {
            return "messages share a piece";
        }

        let fitting =
            self.messages().filter(|(start, end)| end - start <= transport.piece_bytes_max());
        let bytes_after_cuts = fitting.flat_map(|(start, end)| {
            self.piece_ends
                .iter()
                .filter(move |cut| (start + 1..end).contains(cut))
                .map(move |cut| end - cut)
        });
        match bytes_after_cuts.max() {
            None => ALIGNED,
            Some(1) if transport.is_json() => "a newline is a separate piece",
            Some(_) => "a message that fits into a piece is split",
        }
    }
}
