//! The JSON gateway over WebSocket, which web pages use for streams. Each received message is a
//! request in JSON, and each response is sent as one frame. etcd never sends fragments, and clients
//! such as Vitastor parse each frame as one response. [`responses`] has the one exception.
//!
//! As in etcd it works on every path of the gateway. The token is the second of two subprotocols
//! (`Bearer, TOKEN`) or the cookie `token`, since a page cannot set headers for WebSocket. Browsers
//! do not apply CORS to WebSocket; pages that are not in `--cors` were refused before.

mod charged;
mod responses;
mod writer;

use super::answers;
use super::gateway::JsonGateway;
use crate::services::Services;
use bytes::{Bytes, BytesMut};
use charged::ChargedReader;
use drystone_gateway::BODY_GROWTH;
use drystone_limits::connection::ConnectionInfo;
use drystone_limits::memory::{Reservation, counted_response};
use futures::future::{BoxFuture, FutureExt as _, OptionFuture};
use futures::{Sink, SinkExt as _, Stream, StreamExt as _};
use http::header::{
    AUTHORIZATION, CONNECTION, COOKIE, HeaderName, ORIGIN, REFERER, SEC_WEBSOCKET_ACCEPT,
    SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION, UPGRADE,
};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Version};
use http_body::Frame;
use http_body_util::StreamBody;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use responses::{TextFrame, frames};
use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Interval, MissedTickBehavior, interval};
use tokio_stream::wrappers::ReceiverStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};
use tonic::body::Body;
use writer::{TextSender, Writer};

/// The only version of the protocol (RFC 6455).
const VERSION: HeaderValue = HeaderValue::from_static("13");
const WEBSOCKET: HeaderValue = HeaderValue::from_static("websocket");
const UPGRADED: HeaderValue = HeaderValue::from_static("Upgrade");
/// The subprotocol that precedes a token.
const BEARER: &str = "Bearer";
const TOKEN_COOKIE: &str = "token";
/// Requests that are buffered for the call. More stay in the connection.
const REQUESTS_MAX: usize = 1;
/// Requests are short, and the library's default takes 128 KiB per socket.
const READ_BUFFER_BYTES: usize = 4 << 10;

/// The task that serves a connection after its upgrade from HTTP. The connection's own task runs
/// it, so that the connection is counted until it ends.
#[derive(Clone, Default)]
pub(super) struct Upgraded(Arc<Mutex<Option<BoxFuture<'static, ()>>>>);

impl Upgraded {
    /// The task to run after HTTP has ended, if the connection was upgraded.
    pub(super) fn take(&self) -> Option<BoxFuture<'static, ()>> {
        self.0.lock().take()
    }
}

/// Whether a request is a WebSocket handshake.
pub(super) fn is_upgrade(request: &Request<Body>) -> bool {
    let names = |name: HeaderName, wanted: &str| {
        let values = request.headers().get_all(name).into_iter();
        let mut items = values.filter_map(|value| value.to_str().ok()).flat_map(|v| v.split(','));
        items.any(|item| item.trim().eq_ignore_ascii_case(wanted))
    };
    names(CONNECTION, "upgrade") && names(UPGRADE, "websocket")
}

/// Answers the handshake. The connection's task serves the socket afterwards.
pub(super) fn open(
    services: &Services,
    gateway: JsonGateway,
    mut request: Request<Body>,
) -> Response<Body> {
    if request.method() != Method::GET {
        return answers::method_not_allowed("GET");
    }
    let upgraded = request.extensions().get::<Upgraded>().cloned();
    let key = request.headers().get(SEC_WEBSOCKET_KEY).filter(|key| !key.is_empty());
    let accepted = key.map(|key| derive_accept_key(key.as_bytes()));
    let is_known = request.headers().get(SEC_WEBSOCKET_VERSION) == Some(&VERSION);
    let is_supported = is_known && request.version() == Version::HTTP_11;
    let accepted = if is_supported { accepted } else { None };
    let accepted = accepted.and_then(|accepted| HeaderValue::from_str(&accepted).ok());
    let memory = request.extensions().get::<Arc<Reservation>>().cloned();
    let (Some(accepted), Some(upgraded), Some(memory)) = (accepted, upgraded, memory) else {
        let mut refusal = answers::text(StatusCode::BAD_REQUEST, "Bad Request\n");
        refusal.headers_mut().insert(SEC_WEBSOCKET_VERSION, VERSION);
        return refusal;
    };
    let mut answer = Response::new(Body::empty());
    *answer.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = answer.headers_mut();
    headers.insert(UPGRADE, WEBSOCKET);
    headers.insert(CONNECTION, UPGRADED);
    headers.insert(SEC_WEBSOCKET_ACCEPT, accepted);
    if text(request.headers(), &SEC_WEBSOCKET_PROTOCOL).is_some_and(|p| p.starts_with(BEARER)) {
        headers.insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(BEARER));
    }
    let bounds = Bounds {
        message_bytes_max: services.cluster.message_bytes_max().saturating_mul(BODY_GROWTH),
        ping_interval: services.cluster.config.grpc_keepalive_interval,
    };
    let ready = hyper::upgrade::on(&mut request);
    // After the upgrade there is no HTTP body.
    let (asked, _) = request.into_parts();
    let served = async move {
        let Ok(connection) = ready.await else { return };
        serve(TokioIo::new(connection), memory, gateway, asked, bounds).await;
    };
    *upgraded.0.lock() = Some(served.boxed());
    answer
}

/// Limits of a socket.
struct Bounds {
    message_bytes_max: usize,
    /// How often the client is pinged, and how long it may be silent. Zero disables both.
    ping_interval: Duration,
}

/// Serves one call until either side ends it.
async fn serve<C>(
    connection: C,
    memory: Arc<Reservation>,
    gateway: JsonGateway,
    asked: Parts,
    bounds: Bounds,
) where
    C: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin,
{
    let (reader, writer) = tokio::io::split(connection);
    let reader = ChargedReader::new(reader, &memory);
    let unparsed = reader.unparsed_bytes();
    let texts = TextSender::default();
    let connection = tokio::io::join(reader, Writer::new(writer, texts.clone()));
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BUFFER_BYTES)
        .max_message_size(Some(bounds.message_bytes_max))
        .max_frame_size(Some(bounds.message_bytes_max));
    let socket = WebSocketStream::from_raw_socket(connection, Role::Server, Some(config)).await;
    let (out, incoming) = socket.split();
    let incoming = incoming.inspect(|message| match message {
        Ok(Message::Text(_) | Message::Binary(_)) => unparsed.store(0, Ordering::Relaxed),
        Ok(Message::Close(_)) => texts.close(),
        // A ping may arrive between the fragments of a message.
        _ => {}
    });

    let (sender, requests) = mpsc::channel(REQUESTS_MAX);
    let is_alive = AtomicBool::new(true);
    let sending = async {
        let answer = gateway.answer(call(&asked, &memory, requests)).await;
        let body = counted_response(answer, memory.clone()).into_body();
        let pings = pings(bounds.ping_interval);
        send_responses(frames(body, &memory), out, &texts, pings, &is_alive).await
    };
    tokio::select! {
        () = read_messages(incoming, sender, &is_alive) => {}
        outcome = sending => if let Err(error) = outcome {
            tracing::debug!(%error, "WebSocket connection failed");
        },
    }
}

/// The call with the received messages as its body.
fn call(
    asked: &Parts,
    memory: &Arc<Reservation>,
    requests: mpsc::Receiver<Bytes>,
) -> Request<Body> {
    let frames = ReceiverStream::new(requests).map(|bytes| Ok::<_, Infallible>(Frame::data(bytes)));
    let mut call = Request::new(Body::new(StreamBody::new(frames)));
    *call.method_mut() = Method::POST;
    *call.uri_mut() = asked.uri.clone();
    *call.headers_mut() = call_headers(&asked.headers);
    call.extensions_mut().insert(memory.clone());
    if let Some(info) = asked.extensions.get::<ConnectionInfo>() {
        call.extensions_mut().insert(info.clone());
    }
    call
}

/// The headers of the call that a handshake starts.
pub(super) fn call_headers(handshake: &HeaderMap) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for name in [ORIGIN, REFERER] {
        if let Some(value) = handshake.get(&name) {
            headers.insert(name, value.clone());
        }
    }
    if let Some(token) = token(handshake) {
        headers.insert(AUTHORIZATION, token);
    }
    headers
}

/// Reads messages until the client closes the socket.
async fn read_messages(
    mut incoming: impl Stream<Item = Result<Message, Error>> + Unpin,
    sender: mpsc::Sender<Bytes>,
    is_alive: &AtomicBool,
) {
    while let Some(Ok(message)) = incoming.next().await {
        is_alive.store(true, Ordering::Relaxed);
        let bytes = match message {
            Message::Text(text) => Bytes::from(text),
            Message::Binary(bytes) => bytes,
            // The next read sends the reply to a Close, and ends the stream.
            Message::Close(_) | Message::Ping(_) | Message::Pong(_) | Message::Frame(_) => continue,
        };
        let mut line = BytesMut::from(&bytes[..]);
        line.extend_from_slice(b"\n");
        // If the call reads no more requests, it may still send responses. So go on reading, to
        // notice pongs and the close.
        let _ = sender.send(line.freeze()).await;
    }
}

/// Sends the responses, then closes the socket.
async fn send_responses(
    frames: impl Stream<Item = TextFrame>,
    mut out: impl Sink<Message, Error = Error> + Unpin,
    texts: &TextSender,
    mut pings: Option<Interval>,
    is_alive: &AtomicBool,
) -> Result<(), Error> {
    let mut frames = pin!(frames);
    loop {
        let ping_due = OptionFuture::from(pings.as_mut().map(Interval::tick));
        tokio::select! {
            frame = frames.next() => match frame {
                Some(frame) => texts.send(frame, &mut out).await?,
                None => return out.close().await,
            },
            Some(_) = ping_due => {
                if !is_alive.swap(false, Ordering::Relaxed) {
                    return Err(Error::ConnectionClosed);
                }
                out.send(Message::Ping(Bytes::new())).await?;
            }
        }
    }
}

fn pings(every: Duration) -> Option<Interval> {
    let mut pings = (!every.is_zero()).then(|| interval(every))?;
    pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // The first tick would be due at once.
    pings.reset();
    Some(pings)
}

/// The token of a handshake as the value of an `Authorization` header.
fn token(headers: &HeaderMap) -> Option<HeaderValue> {
    let named = text(headers, &SEC_WEBSOCKET_PROTOCOL);
    // Some browsers send no space after the comma.
    let named = named.and_then(|protocols| protocols.split_once("Bearer,"));
    let cookies = headers.get_all(COOKIE).into_iter();
    let mut pairs = cookies.filter_map(|cookies| cookies.to_str().ok()).flat_map(|c| c.split(';'));
    let cookie = pairs.find_map(|pair| pair.trim().strip_prefix(TOKEN_COOKIE)?.strip_prefix('='));
    let cookie = cookie.map(|cookie| cookie.trim_matches('"'));
    let token = cookie.or(named.map(|(_, token)| token.trim_matches(' ')))?;
    HeaderValue::from_str(&format!("{BEARER} {token}")).ok()
}

fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::stream;

    #[test]
    fn a_token_comes_as_a_subprotocol_or_as_a_cookie() {
        for (protocol, cookie, expected) in [
            ("Bearer, abc", "", Some("Bearer abc")),
            ("Bearer,abc", "a=b; c=d", Some("Bearer abc")),
            ("Bearer, Bearer,abc", "", Some("Bearer Bearer,abc")),
            ("Bearer, abc", "a=b; token=def; token=x", Some("Bearer def")),
            ("", "token=\"def\"", Some("Bearer def")),
            ("chat", "mytoken=x; tokens=y", None),
            ("", "", None),
        ] {
            let mut headers = HeaderMap::new();
            for (name, value) in [(SEC_WEBSOCKET_PROTOCOL, protocol), (COOKIE, cookie)] {
                headers.insert(name, HeaderValue::from_str(value).unwrap());
            }
            let token = token(&headers);
            assert_eq!(token.as_ref().map(|token| token.to_str().unwrap()), expected);
        }
    }

    #[test]
    fn a_socket_whose_call_takes_no_more_is_still_read() {
        let (sender, requests) = mpsc::channel(REQUESTS_MAX);
        drop(requests);
        let is_alive = AtomicBool::new(false);
        let messages = [Message::text("{}"), Message::text("{}"), Message::Pong(Bytes::new())];
        // It returns after the last message, so all of them were read.
        let read = read_messages(stream::iter(messages.map(Ok)), sender, &is_alive).now_or_never();
        assert!(read.is_some(), "it waits for a call that has ended");
        assert!(is_alive.load(Ordering::Relaxed));
    }
}
