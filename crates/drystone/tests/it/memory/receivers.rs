//! Clients that ask for a large value in every encoding, and are slow to take it, or never do.

use super::flood;
use drystone_api::etcdserverpb::request_op::Request as Op;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::{
    PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest, WatchRequest,
};
use drystone_api::frames::framed;
use drystone_api::v3electionpb::LeaderRequest;
use prost::Message as _;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

/// It is also the leader of the election `e`. In base64 it is `ZS9r`.
pub(super) const KEY: &str = "e/k";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    Grpc,
    Gzip,
    Web,
    WebText,
    Json,
    WebSocket,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Asks {
    Watch,
    Range,
    Observe,
    /// A transaction that writes another key, so that it cannot be repeated.
    Write,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pace {
    Slow,
    /// It reads its socket, but opens no window. In HTTP/1, that is the same as being gone.
    Stalled,
    /// It has opened its windows, and never reads its socket.
    Gone,
}

pub(super) const ENCODINGS: [Encoding; 6] = {
    use Encoding::{Grpc, Gzip, Json, Web, WebSocket, WebText};
    [Grpc, Gzip, Web, WebText, Json, WebSocket]
};
pub(super) const ASKS: [Asks; 4] = [Asks::Watch, Asks::Range, Asks::Observe, Asks::Write];
pub(super) const PACES: [Pace; 3] = [Pace::Slow, Pace::Stalled, Pace::Gone];

impl Asks {
    pub(super) fn grpc(self) -> (&'static str, Vec<u8>) {
        let create = WatchCreateRequest { key: KEY.into(), ..Default::default() };
        let watch = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let range = RangeRequest { key: KEY.into(), ..Default::default() };
        let observe = LeaderRequest { name: "e".into() };
        let put = PutRequest { key: "w".into(), ..Default::default() };
        let ops = [Op::RequestPut(put), Op::RequestRange(range.clone())];
        let success = ops.map(|op| RequestOp { request: Some(op) }).into();
        let write = TxnRequest { success, ..Default::default() };

        let (path, message) = match self {
            Self::Watch => ("/etcdserverpb.Watch/Watch", watch.encode_to_vec()),
            Self::Range => ("/etcdserverpb.KV/Range", range.encode_to_vec()),
            Self::Observe => ("/v3electionpb.Election/Observe", observe.encode_to_vec()),
            Self::Write => ("/etcdserverpb.KV/Txn", write.encode_to_vec()),
        };
        (path, framed(&message).into())
    }

    fn json(self) -> (&'static str, &'static str) {
        match self {
            Self::Watch => ("/v3/watch", r#"{"create_request":{"key":"ZS9r"}}"#),
            Self::Range => ("/v3/kv/range", r#"{"key":"ZS9r"}"#),
            Self::Observe => ("/v3/election/observe", r#"{"name":"ZQ=="}"#),
            Self::Write => (
                "/v3/kv/txn",
                r#"{"success":[{"request_put":{"key":"dw=="}},{"request_range":{"key":"ZS9r"}}]}"#,
            ),
        }
    }
}

pub(super) struct Receiver {
    pub(super) socket: TcpStream,
    is_reading: bool,
}

impl Receiver {
    pub(super) fn open(address: &str, token: &str, how: (Encoding, Asks, Pace)) -> Self {
        let (encoding, asks, pace) = how;
        let (path, message) = asks.grpc();
        let (json_path, json) = asks.json();
        let post = |path: &str, kind: &str, body: &[u8]| {
            let head = format!(
                "POST {path} HTTP/1.1\r\nHost: a\r\nAuthorization: {token}\r\n\
                 Content-Type: {kind}\r\nAccept: {kind}\r\nContent-Length: {}\r\n\r\n",
                body.len()
            );
            flood::http1(address, &head, body)
        };

        let is_http2 = matches!(encoding, Encoding::Grpc | Encoding::Gzip);
        let socket = match encoding {
            Encoding::Grpc | Encoding::Gzip => {
                let mut headers = vec![(":method", "POST"), (":scheme", "http"), (":path", path)];
                headers.extend([("content-type", "application/grpc"), ("token", token)]);
                headers.extend((encoding == Encoding::Gzip).then_some(("grpc-encoding", "gzip")));
                flood::http2(address, &headers, &message, asks != Asks::Watch, 1)
            }
            Encoding::Web => post(path, "application/grpc-web", &message),
            Encoding::WebText => {
                post(path, "application/grpc-web-text", base64(&message).as_bytes())
            }
            Encoding::Json => post(json_path, "application/json", json.as_bytes()),
            Encoding::WebSocket => web_socket(address, json_path, token, json),
        };

        if is_http2 && pace != Pace::Stalled {
            flood::open_windows(&socket);
        }
        socket.set_nonblocking(true).unwrap();
        Self { socket, is_reading: pace == Pace::Slow || is_http2 && pace == Pace::Stalled }
    }

    /// Takes as much as a slow link carries in a tenth of a second.
    pub(super) fn read_some(&mut self) {
        if self.is_reading {
            let _ = self.socket.read(&mut [0; 5_000]);
        }
    }
}

/// Opens a WebSocket, and sends one short request.
pub(super) fn web_socket(address: &str, path: &str, token: &str, json: &str) -> TcpStream {
    let head = format!(
        "GET {path} HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: a\r\nCookie: token={token}\r\n\r\n"
    );
    // A text frame with a mask of zeros.
    let start = [0x81, 0x80 | u8::try_from(json.len()).unwrap(), 0, 0, 0, 0];
    let mut socket = flood::http1(address, &head, &start);
    socket.write_all(json.as_bytes()).unwrap();
    socket
}

pub(super) fn base64(bytes: &[u8]) -> String {
    base64::Engine::encode(&base64::engine::general_purpose::STANDARD, bytes)
}
