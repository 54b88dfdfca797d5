//! Calls with minimal overhead: gRPC directly on HTTP/2 frames.
//!
//! The overhead of a general client for every call (boxed bodies, a task for each of them, header
//! tables) is larger than the server's own work for a small request, and would be part of the
//! measurement.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};
use drystone_client::Endpoint;
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use http::header::{CONTENT_TYPE, TE};
use http::uri::Scheme;
use http::{HeaderMap, HeaderValue, Method, Request, Response, Uri};
use parking_lot::Mutex;
use prost::Message;
use tonic::Status;

use crate::scan::{Scan, whole_fields_len};
use crate::security::{Protocol, Security};
use crate::{Error, metrics};

/// Methods, by their index in [`PATHS`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Call {
    Range,
    Put,
    Txn,
    Watch,
    RangeStream,
    Compact,
    Authenticate,
}

const PATHS: [&str; 7] = [
    "/etcdserverpb.KV/Range",
    "/etcdserverpb.KV/Put",
    "/etcdserverpb.KV/Txn",
    "/etcdserverpb.Watch/Watch",
    "/etcdserverpb.KV/RangeStream",
    "/etcdserverpb.KV/Compact",
    "/etcdserverpb.Auth/Authenticate",
];

/// Large enough that lists do not wait for window updates.
const STREAM_WINDOW_BYTES: u32 = 16 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 32 << 20;
/// The prefix of a message: whether it is compressed, and its length.
const PREFIX_BYTES: usize = 5;
/// How many more bytes of a long message are awaited before it is scanned further.
const PART_BYTES: usize = 64 << 10;
/// How often a read is repeated after a change of leader.
const READ_REPEATS_MAX: u32 = 3;

/// One connection to one server, reopened when it is lost.
#[derive(Debug)]
pub(crate) struct Wire {
    endpoint: Endpoint,
    security: Arc<Security>,
    uris: [Uri; PATHS.len()],
    timeout: Duration,
    live: Mutex<Option<SendRequest<Bytes>>>,
}

impl Wire {
    pub(crate) fn new(endpoint: &Endpoint, security: &Arc<Security>, timeout: Duration) -> Wire {
        let scheme = if security.uses_tls(endpoint) { Scheme::HTTPS } else { Scheme::HTTP };
        let uri = |path| {
            let mut parts = http::uri::Parts::default();
            parts.scheme = Some(scheme.clone());
            parts.authority = Some(endpoint.authority().clone());
            parts.path_and_query = Some(http::uri::PathAndQuery::from_static(path));
            Uri::from_parts(parts).expect("all parts are there")
        };
        Wire {
            endpoint: endpoint.clone(),
            security: security.clone(),
            uris: PATHS.map(uri),
            timeout,
            live: Mutex::new(None),
        }
    }

    /// Another connection to the same server.
    pub(crate) fn another(&self) -> Wire {
        Wire::new(&self.endpoint, &self.security, self.timeout)
    }

    /// The value of one of the server's metrics, if it serves them on this port.
    pub(crate) async fn metric(&self, name: &str) -> Option<f64> {
        tokio::time::timeout(self.timeout, metrics::read(&self.endpoint, &self.security, name))
            .await
            .ok()?
    }

    /// Opens the connection.
    pub(crate) async fn connect(&self) -> Result<(), Error> {
        self.sender().await.map(drop).map_err(Error::step("connecting"))
    }

    /// Gets the first token, if the run has a user.
    pub(crate) async fn log_in(&self) -> Result<(), Error> {
        self.in_time(self.replace_token(None)).await.map_err(Error::step("logging in"))
    }

    /// Logs in, unless another client has already replaced the `rejected` token.
    async fn replace_token(&self, rejected: Option<HeaderValue>) -> Result<(), Status> {
        let Some(login) = &self.security.login else { return Ok(()) };
        let _only_login = login.in_progress.lock().await;
        if self.security.token() != rejected {
            return Ok(());
        }

        let request =
            AuthenticateRequest { name: login.name.clone(), password: login.password.clone() };
        let mut answer = match self.send_with(None, Call::Authenticate, &request).await {
            Err(status) if is(&status, EtcdError::AuthNotEnabled) => return Ok(()),
            answer => answer?,
        };
        let response: Option<AuthenticateResponse> = answer.next_whole().await?;
        let token = response.and_then(|it| HeaderValue::try_from(it.token).ok());
        *login.token.write() = Some(token.ok_or_else(not_a_message)?);
        Ok(())
    }

    /// One unary call. A read that a change of leader interrupts is repeated, as by etcd's client.
    pub(crate) async fn call<R: Scan>(
        &self,
        call: Call,
        request: &impl Message,
    ) -> Result<R, Status> {
        let answered = async {
            let mut repeats = if matches!(call, Call::Range) { READ_REPEATS_MAX } else { 0 };
            loop {
                match self.exchange(call, request).await {
                    Err(status) if repeats > 0 && is(&status, EtcdError::LeaderChanged) => {
                        repeats -= 1
                    }
                    answer => return answer,
                }
            }
        };
        self.in_time(answered).await
    }

    /// One call with a stream of responses. The timeout is that of each response.
    pub(crate) async fn stream<R: Scan>(
        &self,
        call: Call,
        request: &impl Message,
        mut each: impl FnMut(R),
    ) -> Result<(), Status> {
        let mut answer = self.in_time(self.send(call, request)).await?;
        while let Some(message) = self.in_time(answer.next()).await? {
            each(message);
        }
        Ok(())
    }

    async fn in_time<T>(&self, step: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
        match tokio::time::timeout(self.timeout, step).await {
            Ok(answer) => answer,
            Err(_) => Err(Status::deadline_exceeded("the request timed out")),
        }
    }

    /// Repeats the request once with a new token if the token has expired.
    async fn send(&self, call: Call, request: &impl Message) -> Result<Messages, Status> {
        let token = self.security.token();
        match self.send_with(token.clone(), call, request).await {
            Err(status) if self.security.login.is_some() && needs_new_token(&status) => {
                Box::pin(self.replace_token(token)).await?;
                self.send_with(self.security.token(), call, request).await
            }
            answer => answer,
        }
    }

    async fn send_with(
        &self,
        token: Option<HeaderValue>,
        call: Call,
        request: &impl Message,
    ) -> Result<Messages, Status> {
        let (response, mut body) = self.begin(token, call).await?;
        body.send_data(frame(request), true).map_err(|error| self.broken(error))?;
        Messages::new(response.await.map_err(|error| self.broken(error))?)
    }

    async fn exchange<R: Scan>(&self, call: Call, request: &impl Message) -> Result<R, Status> {
        let mut answer = self.send(call, request).await?;
        let Some(message) = answer.next::<R>().await? else {
            return Err(Status::internal("the response is empty"));
        };
        // The status follows the message, whatever it is.
        match answer.next::<R>().await? {
            None => Ok(message),
            Some(_) => Err(Status::internal("the response contains more than one message")),
        }
    }

    /// Opens a watch stream and sends its requests.
    pub(crate) async fn watch(
        &self,
        requests: impl IntoIterator<Item = impl Message>,
    ) -> Result<Watching, Status> {
        let (response, mut body) = self.begin(self.security.token(), Call::Watch).await?;
        for request in requests {
            body.send_data(frame(&request), false).map_err(|error| self.broken(error))?;
        }
        let response = response.await.map_err(|error| self.broken(error))?;
        Ok(Watching { answers: Messages::new(response)?, requests: Requests(body) })
    }

    async fn begin(
        &self,
        token: Option<HeaderValue>,
        call: Call,
    ) -> Result<(ResponseFuture, SendStream<Bytes>), Status> {
        let sender = self.sender().await?;
        let mut request = Request::new(());
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.uris[call as usize].clone();
        let headers = request.headers_mut();
        headers.insert(TE, HeaderValue::from_static("trailers"));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        if let Some(token) = token {
            headers.insert("token", token);
        }

        let mut sender = sender.ready().await.map_err(|error| self.broken(error))?;
        sender.send_request(request, false).map_err(|error| self.broken(error))
    }

    /// Converts an error of the call; drops a lost connection.
    fn broken(&self, error: h2::Error) -> Status {
        if error.is_io() || error.is_go_away() || !error.is_reset() {
            *self.live.lock() = None;
        }
        Status::unavailable(error.to_string())
    }

    async fn sender(&self) -> Result<SendRequest<Bytes>, Status> {
        if let Some(sender) = self.live.lock().clone() {
            return Ok(sender);
        }
        let opened = drystone_net::timeout(self.timeout, self.open()).await;
        let opened = opened.unwrap_or_else(|_| Err("timed out while connecting".into()));
        let failed = |reason| Status::unavailable(format!("{}: {reason}", self.endpoint));
        let sender = opened.map_err(failed)?;
        // Several callers may have opened one each: all but the last are closed when unused.
        *self.live.lock() = Some(sender.clone());
        Ok(sender)
    }

    async fn open(&self) -> Result<SendRequest<Bytes>, Box<dyn std::error::Error + Send + Sync>> {
        let stream = self.security.connect(&self.endpoint, Protocol::Grpc).await?;
        let (sender, mut connection) = h2::client::Builder::new()
            .enable_push(false)
            .initial_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            // The windows bound the memory. h2 would close a connection with many short unread events.
            .data_frame_budget(usize::MAX)
            .handshake(stream)
            .await?;

        // Nothing has been received yet. With TLS 1.3, that includes a rejection of the client's certificate.
        if let Some(mut pings) = connection.ping_pong() {
            tokio::select! {
                biased;
                ended = &mut connection => {
                    let cause = ended.map_or_else(|it| it.to_string(), |()| "no error".to_owned());
                    let advice = if self.security.uses_tls(&self.endpoint) {
                        "check --cert and --key"
                    } else {
                        "if it expects TLS, use an https endpoint"
                    };
                    return Err(format!("the server closed the connection; {advice} ({cause})").into());
                }
                pong = pings.ping(h2::Ping::opaque()) => {
                    pong?;
                }
            }
        }

        // Ends when the server closes or the last sender is dropped; calls get their own errors.
        tokio::spawn(async move { drop(connection.await) });
        Ok(sender)
    }
}

/// The error for a watch response that has `canceled` set. After a compaction, it has no reason.
pub(crate) fn watch_canceled(reason: &str) -> Status {
    let separator = if reason.is_empty() { "" } else { ": " };
    Status::aborted(format!("the server canceled a watch{separator}{reason}"))
}

/// A message with its prefix.
fn frame(message: &impl Message) -> Bytes {
    let len = message.encoded_len();
    let mut frame = BytesMut::with_capacity(PREFIX_BYTES + len);
    frame.put_u8(0);
    // Requests are created here, and options limit their size far below 4 GiB.
    frame.put_u32(u32::try_from(len).unwrap_or(u32::MAX));
    message.encode_raw(&mut frame);
    frame.freeze()
}

/// An open watch stream.
#[derive(Debug)]
pub(crate) struct Watching {
    answers: Messages,
    requests: Requests,
}

/// The sending half of a watch stream. Dropping it ends the stream.
#[derive(Debug)]
pub(crate) struct Requests(SendStream<Bytes>);

impl Requests {
    pub(crate) fn send(&mut self, request: &impl Message) -> Result<(), Status> {
        self.0.send_data(frame(request), false).map_err(lost)
    }
}

impl Watching {
    /// The next response; `None` at the end of the stream.
    pub(crate) async fn next<R: Scan>(&mut self) -> Result<Option<R>, Status> {
        self.answers.next().await
    }

    pub(crate) fn split(self) -> (Requests, Messages) {
        (self.requests, self.answers)
    }
}

/// The messages of a response's body.
#[derive(Debug)]
pub(crate) struct Messages {
    body: RecvStream,
    /// Received bytes that are not read yet.
    buffer: Bytes,
}

impl Messages {
    fn new(response: Response<RecvStream>) -> Result<Messages, Status> {
        let (head, body) = response.into_parts();
        // An error without a message has its status in the headers.
        check(&head.headers)?;
        if !head.status.is_success() {
            return Err(Status::unavailable(format!("HTTP status {}", head.status)));
        }
        Ok(Messages { body, buffer: Bytes::new() })
    }

    /// Reads the prefix of the next message, and returns its length; `None` at the end.
    async fn next_len(&mut self) -> Result<Option<usize>, Status> {
        if self.buffer.is_empty() && !self.more().await? {
            let trailers = self.body.trailers().await.map_err(lost)?;
            check(&trailers.unwrap_or_default())?;
            return Ok(None);
        }
        self.fill(PREFIX_BYTES).await?;
        let Some(&[compressed, a, b, c, d]) = self.buffer.first_chunk() else {
            return Err(cut_off());
        };
        if compressed != 0 {
            return Err(Status::internal("the response is compressed"));
        }
        self.buffer.advance(PREFIX_BYTES);
        Ok(Some(u32::from_be_bytes([a, b, c, d]) as usize))
    }

    /// Decodes the next message. Its keys and values are not copied.
    pub(crate) async fn next_whole<M: Message + Default>(&mut self) -> Result<Option<M>, Status> {
        let Some(len) = self.next_len().await? else { return Ok(None) };
        self.fill(len).await?;
        M::decode(self.buffer.split_to(len)).map(Some).map_err(|_| not_a_message())
    }

    async fn next<R: Scan>(&mut self) -> Result<Option<R>, Status> {
        let Some(mut left) = self.next_len().await? else { return Ok(None) };
        let mut scanned = R::default();
        // A long message is scanned in parts. A buffer for a whole list is new memory, and on a
        // virtual machine its page faults take several times as long as the list.
        while left > 0 {
            self.fill(left.min(self.buffer.len() + PART_BYTES)).await?;
            let len = if self.buffer.len() < left { whole_fields_len(&self.buffer) } else { left };
            let merged = scanned.merge(&self.buffer[..len]);
            merged.ok_or_else(not_a_message)?;
            self.buffer.advance(len);
            left -= len;
        }
        Ok(Some(scanned))
    }

    /// Waits for a frame; `false` at the end of the body.
    async fn more(&mut self) -> Result<bool, Status> {
        while let Some(data) = self.body.data().await {
            let data = data.map_err(lost)?;
            self.body.flow_control().release_capacity(data.len()).map_err(lost)?;
            if !data.is_empty() {
                self.buffer = data;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Waits for this many bytes; copies them only if they arrive in several frames.
    async fn fill(&mut self, len: usize) -> Result<(), Status> {
        if self.buffer.len() >= len {
            return Ok(());
        }
        let mut whole = BytesMut::from(std::mem::take(&mut self.buffer));
        while whole.len() < len {
            if !self.more().await? {
                return Err(cut_off());
            }
            whole.extend_from_slice(&self.buffer);
        }
        self.buffer = whole.freeze();
        Ok(())
    }
}

fn check(headers: &HeaderMap) -> Result<(), Status> {
    match Status::from_header_map(headers) {
        Some(status) if status.code() != tonic::Code::Ok => Err(status),
        _ => Ok(()),
    }
}

fn is(status: &Status, error: EtcdError) -> bool {
    status.message() == error.message()
}

/// The server has not executed such a request.
fn needs_new_token(status: &Status) -> bool {
    [EtcdError::InvalidAuthToken, EtcdError::AuthOldRevision, EtcdError::UserEmpty]
        .into_iter()
        .any(|error| is(status, error))
}

fn lost(error: h2::Error) -> Status {
    Status::unavailable(error.to_string())
}

fn not_a_message() -> Status {
    Status::internal("cannot decode the response")
}

fn cut_off() -> Status {
    Status::unavailable("the response was cut off in the middle of a message")
}
