//! One HTTP/1.1 connection to a peer, and small requests over it.

use crate::{CallError, Dial, PeerUrl};
use bytes::{Bytes, BytesMut};
use drystone_net::Progress;
use drystone_net::WriteDeadline;
use http::header::HOST;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Empty, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::rt::Timer as _;
use hyper_util::rt::TokioIo;
use std::error::Error;
use std::future::Future;
use std::time::Duration;
use tokio::time::timeout;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

pub(crate) type Body = UnsyncBoxBody<Bytes, Box<dyn Error + Send + Sync>>;

pub(crate) fn empty() -> Body {
    Empty::new().map_err(|never| match never {}).boxed_unsync()
}

pub(crate) fn full(bytes: impl Into<Bytes>) -> Body {
    Full::new(bytes.into()).map_err(|never| match never {}).boxed_unsync()
}

/// Maximum length of the error text that is read.
const REFUSAL_BYTES_MAX: usize = 1024;

/// Timeouts of the steps of a call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) dial: Duration,
    pub(crate) read: Duration,
    pub(crate) write: Duration,
}

/// An open connection. Dropping it ends the task that drives it.
#[derive(Debug)]
pub(crate) struct Connection {
    sender: SendRequest<Body>,
    _driver: AbortOnDropHandle<()>,
    host: HeaderValue,
    limits: Limits,
    progress: Progress,
}

impl Connection {
    pub(crate) async fn open(
        dialer: &dyn Dial,
        url: &PeerUrl,
        limits: Limits,
        tasks: &TaskTracker,
    ) -> Result<Self, CallError> {
        let stream = match drystone_net::timeout(limits.dial, dialer.dial(url.clone())).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(source)) => return Err(CallError::Dial { url: url.to_string(), source }),
            Err(_) => {
                return Err(CallError::DialTimeout { url: url.to_string(), after: limits.dial });
            }
        };
        let (stream, progress) = Progress::track(stream);
        let io = TokioIo::new(WriteDeadline::new(stream, limits.write));
        let (sender, connection) = http1::handshake(io).await.map_err(CallError::http)?;
        let driver = tasks.spawn(async move {
            if let Err(error) = connection.with_upgrades().await {
                tracing::trace!(%error, "connection to a peer ended");
            }
        });
        let host = HeaderValue::from_str(url.authority())
            .map_err(|_| CallError::Malformed("the URL is not a valid HTTP host"))?;
        Ok(Self { sender, _driver: AbortOnDropHandle::new(driver), host, limits, progress })
    }

    /// Whether another request may be sent.
    pub(crate) fn is_open(&self) -> bool {
        !self.sender.is_closed()
    }

    /// Sends a request, and returns a future of the response head.
    pub(crate) fn start(
        &mut self,
        method: Method,
        path: &str,
        headers: HeaderMap,
        body: Body,
    ) -> Result<impl Future<Output = Result<Response<Incoming>, CallError>> + use<>, CallError>
    {
        let mut request = Request::new(body);
        *request.method_mut() = method;
        *request.uri_mut() =
            path.parse().map_err(|_| CallError::Malformed("the request path is not valid"))?;
        *request.headers_mut() = headers;
        request.headers_mut().insert(HOST, self.host.clone());
        let answer = self.sender.send_request(request);
        Ok(async move { answer.await.map_err(CallError::http) })
    }

    /// Sends a request and waits for the response head for as long as a read may take, plus the
    /// same time for each MiB of `body_bytes` that has to be sent first. The time starts again whenever
    /// the upload makes progress.
    pub(crate) async fn send(
        &mut self,
        method: Method,
        path: &str,
        headers: HeaderMap,
        body: Body,
        body_bytes: usize,
    ) -> Result<Response<Incoming>, CallError> {
        let mebibytes = u32::try_from(body_bytes >> 20).unwrap_or(u32::MAX);
        let after = self.limits.read.saturating_mul(mebibytes.saturating_add(1));
        self.sender.ready().await.map_err(CallError::http)?;
        let answer = self.start(method, path, headers, body)?;
        tokio::select! {
            biased;
            answer = answer => answer,
            () = self.progress.stall_timer().sleep(after) => Err(CallError::ReadTimeout { after }),
        }
    }

    /// Reads the rest of a response so that the connection can be reused.
    pub(crate) async fn body(
        &self,
        answer: Response<Incoming>,
        bytes_max: usize,
    ) -> Result<Bytes, CallError> {
        let (head, body) = answer.into_parts();
        collect(&head.headers, body, bytes_max, self.limits.read).await
    }
}

/// Reads a whole body, piece by piece, up to `bytes_max`, and verifies the checksum in its `headers`.
pub(crate) async fn collect(
    headers: &HeaderMap,
    mut body: impl hyper::body::Body<Data = Bytes, Error = hyper::Error> + Unpin,
    bytes_max: usize,
    pause_max: Duration,
) -> Result<Bytes, CallError> {
    let mut all = BytesMut::new();
    loop {
        let frame = timeout(pause_max, body.frame()).await;
        let frame = frame.map_err(|_| CallError::ReadTimeout { after: pause_max })?;
        let Some(frame) = frame else { break };
        let Ok(data) = frame.map_err(CallError::http)?.into_data() else { continue };
        if data.len() > bytes_max - all.len() {
            return Err(CallError::TooLong { bytes_max });
        }
        all.extend_from_slice(&data);
    }
    if crate::checksum::matches(headers, &all) {
        Ok(all.freeze())
    } else {
        Err(CallError::Checksum)
    }
}

/// The meaning of an unsuccessful response, as interpreted by etcd's dialers and senders.
pub(crate) async fn refusal(connection: &Connection, answer: Response<Incoming>) -> CallError {
    let status = answer.status();
    let version = crate::headers::text(answer.headers(), &crate::headers::SERVER_VERSION);
    let version = version.to_owned();
    let text = connection.body(answer, REFUSAL_BYTES_MAX).await.unwrap_or_default();
    let text = String::from_utf8_lossy(&text).trim_end().to_owned();
    match status {
        // Another member answers at this address. That does not affect this member, although etcd
        // would stop it.
        StatusCode::FORBIDDEN if text.contains("mismatch member") => {
            CallError::Status { status: status.as_u16(), text }
        }
        StatusCode::GONE | StatusCode::FORBIDDEN => CallError::Removed,
        StatusCode::PRECONDITION_FAILED if text == "cluster ID mismatch" => {
            CallError::ClusterMismatch
        }
        StatusCode::PRECONDITION_FAILED if text == "incompatible version" => {
            CallError::Incompatible(version)
        }
        StatusCode::INSUFFICIENT_STORAGE => CallError::NoRoom(text),
        status => CallError::Status { status: status.as_u16(), text },
    }
}
