//! One call, from its headers to the end of its response.

use super::Protocol;
use super::backpressure::Upload;
use super::body::{self, BodySender};
use super::route::{Route, Router};
use super::wake::{CallWaker, ReadyCalls};
use crate::http::answers;
use crate::range::pieces::ok_trailers;
use crate::services::accounts::CallGroup;
use crate::services::unary::Reply;
use bytes::{Buf as _, Bytes};
use drystone_go::grpc::{name_unknown_method, respell_status};
use drystone_http2::{ErrorCode, HeaderBlock, StreamId, Timeout};
use drystone_limits::memory::{Charge, Reservation};
use futures::future::BoxFuture;
use http::{HeaderValue, Method, Response, header};
use http_body::{Body as _, Frame};
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, Waker, ready};
use std::time::SystemTime;
use tonic::body::Body;

static OK_TRAILERS: LazyLock<HeaderBlock> = LazyLock::new(|| HeaderBlock::trailers(&ok_trailers()));

/// The output keeps all of a buffer that it refers to, even after its call has ended. So larger ones are copied.
const SHARED_BYTES_MAX: usize = 72 << 10;

/// What a header takes in a map, beside its text.
const HEADER_BYTES: usize = 128;

enum State {
    /// Not started. It has this part of the request's body.
    Collecting(Vec<u8>),
    Running(BoxFuture<'static, Reply>),
    /// Sends a single message, which `grpc-status: 0` follows.
    SendingMessage {
        _memory: Arc<Reservation>,
    },
    /// A body works when it is polled, which is useless while nothing of it can be sent.
    AwaitingWindow(Body),
    SendingBody(Body),
}

/// Dropping a call cancels it.
pub(super) struct Call {
    stream: StreamId,
    route: Arc<Route>,
    /// Set if the call is a tenant's, or anonymous.
    group: Option<Arc<CallGroup>>,
    timeout: Option<Timeout>,
    state: State,
    /// Set if the service reads the request as a stream.
    request: Option<BodySender>,
    /// Some responses are made before any layer counts the call, and stay until the client reads them.
    head_memory: Option<Charge>,
    upload: Upload,
    /// Data of the response that waits for flow control.
    unsent: Bytes,
    may_share: bool,
    wake: Arc<CallWaker>,
    waker: Waker,
}

impl Call {
    pub(super) fn new(
        stream: StreamId,
        route: Arc<Route>,
        group: Option<Arc<CallGroup>>,
        timeout: Option<Timeout>,
        ready: &ReadyCalls,
    ) -> Self {
        let wake = ready.waker(stream);
        let state = State::Collecting(Vec::new());
        let waker = wake.clone().into();
        let upload = Upload::default();
        let unsent = Bytes::new();
        Self {
            stream,
            route,
            group,
            timeout,
            state,
            request: None,
            head_memory: None,
            upload,
            unsent,
            may_share: false,
            wake,
            waker,
        }
    }

    pub(super) fn is_canceled(&self) -> bool {
        self.group.as_ref().is_some_and(|group| group.is_canceled())
    }

    /// Whether it waits for the result of a write or for events, and can send them as they are.
    pub(super) fn fits_short_turn(&self) -> bool {
        match self.state {
            State::Running(_) => self.route.is_plain_write,
            State::SendingBody(_) => self.route.is_plain_watch,
            _ => false,
        }
    }

    pub(super) fn upload(&mut self) -> (&Route, &mut Upload) {
        (&self.route, &mut self.upload)
    }

    pub(super) fn collected_bytes(&self) -> usize {
        if let State::Collecting(data) = &self.state { data.len() } else { 0 }
    }

    /// A measure of the last poll's work: the bytes that it read, and those that it could not send.
    pub(super) fn work_bytes(&self) -> usize {
        self.request.as_ref().map_or(0, BodySender::consumed) + self.unsent.len()
    }

    /// Adds a part of the request's body. It is copied, so that no call keeps the input buffer.
    pub(super) fn receive(&mut self, data: &[u8], end: bool) {
        if let State::Collecting(collected) = &mut self.state {
            collected.extend_from_slice(data);
        } else if let Some(request) = &self.request {
            request.send(data, end);
        }
    }

    /// Passes the request to its service.
    pub(super) fn start(
        &mut self,
        is_complete: bool,
        router: &mut Router,
        protocol: &mut Protocol,
    ) {
        let State::Collecting(data) = &mut self.state else { return };
        let data = Bytes::from(std::mem::take(data));
        let tenant = self.group.as_ref().map(|group| &group.info);
        if is_complete
            && let Some(reply) = router.call_unary(&self.route, tenant, self.timeout, &data)
        {
            protocol.release(self.stream, data.len());
            self.state = State::Running(reply);
            return;
        }

        let head = &self.route.head;
        let mut memory = router.buffer(tenant);
        if memory.resize(head.bytes + head.headers.len() * HEADER_BYTES).is_err() {
            let refusal = Reply::Response(answers::busy(&head.headers));
            self.state = State::Running(Box::pin(std::future::ready(refusal)));
            return;
        }
        self.head_memory = Some(memory);

        let length = head.content_length;
        let memory = router.buffer(tenant);
        let (sender, body) = body::channel(data.into(), is_complete, length, memory, &self.waker);
        self.request = Some(sender);
        self.state =
            State::Running(router.call(&self.route, tenant, self.timeout, Body::new(body)));
    }

    /// Sends as much of the response as possible. Ready when its stream has ended.
    pub(super) fn poll(&mut self, protocol: &mut Protocol) -> Poll<()> {
        let Self { stream, route, state, unsent, .. } = self;
        let stream = *stream;
        let cx = &mut Context::from_waker(&self.waker);
        self.wake.rearm();
        if let Some(bytes @ 1..) = self.request.as_ref().map(BodySender::take_consumed) {
            protocol.release(stream, bytes);
        }
        loop {
            if !unsent.is_empty() {
                let end = matches!(state, State::SendingBody(body) if body.is_end_stream());
                let sent = if self.may_share {
                    protocol.send_shared(stream, unsent, end)
                } else {
                    protocol.send_data(stream, unsent, end)
                };
                if sent < unsent.len() {
                    unsent.advance(sent);
                    return Poll::Pending;
                }
                if end {
                    return Poll::Ready(());
                }
                *unsent = Bytes::new();
            }
            match state {
                State::Collecting(_) => return Poll::Pending,
                State::Running(reply) => match ready!(reply.as_mut().poll(cx)) {
                    Reply::Message(message, memory) => {
                        let (_, headers) = route.unary.as_ref().expect("it was a unary call");
                        protocol.send_headers(stream, headers, false);
                        (*unsent, *state) = (message, State::SendingMessage { _memory: memory });
                    }
                    Reply::Response(mut response) => {
                        let end =
                            response.body().is_end_stream() || route.head.method == Method::HEAD;
                        protocol.send_headers(
                            stream,
                            &headers(&mut response, route.head.uri.path()),
                            end,
                        );
                        if end {
                            return Poll::Ready(());
                        }
                        *state = State::AwaitingWindow(response.into_body());
                    }
                },
                State::SendingMessage { .. } => {
                    protocol.send_headers(stream, &OK_TRAILERS, true);
                    return Poll::Ready(());
                }
                State::AwaitingWindow(_) if protocol.wait_for_window(stream) => {
                    return Poll::Pending;
                }
                State::AwaitingWindow(body) => *state = State::SendingBody(std::mem::take(body)),
                State::SendingBody(body) => {
                    match ready!(Pin::new(body).poll_frame(cx))
                        .map(|frame| frame.map(Frame::into_data))
                    {
                        Some(Ok(Ok(data))) => {
                            self.may_share = data.len() <= SHARED_BYTES_MAX;
                            *unsent = data;
                            continue;
                        }
                        Some(Ok(Err(mut frame))) => {
                            let Some(trailers) = frame.trailers_mut() else { continue };
                            respell_status(trailers);
                            protocol.send_headers(stream, &HeaderBlock::trailers(trailers), true);
                        }
                        Some(Err(_)) => protocol.reset(stream, ErrorCode::Internal),
                        None => _ = protocol.send_data(stream, &[], true),
                    }
                    return Poll::Ready(());
                }
            }
        }
    }
}

/// The headers of a response. Except in gRPC, its date and a known length are added.
fn headers(response: &mut Response<Body>, path: &str) -> HeaderBlock {
    let length = response.body().size_hint().exact().filter(|length| *length > 0);
    let headers = response.headers_mut();
    respell_status(headers);
    name_unknown_method(headers, path);
    if headers.get(header::CONTENT_TYPE).is_none_or(|kind| kind != "application/grpc") {
        if let Ok(date) = HeaderValue::try_from(httpdate::fmt_http_date(SystemTime::now())) {
            headers.entry(header::DATE).or_insert(date);
        }
        if let Some(length) = length {
            headers.entry(header::CONTENT_LENGTH).or_insert(length.into());
        }
    }
    HeaderBlock::response(response.status()).with(response.headers())
}
