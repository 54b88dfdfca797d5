//! One call, from its headers to the end of its response.

use super::Protocol;
use super::body::{self, BodySender};
use super::route::{Route, Router};
use super::wake::{CallWaker, ReadyCalls};
use crate::http::answers;
use crate::range::pieces::ok_trailers;
use crate::services::accounts::Identity;
use crate::services::unary::Reply;
use bytes::{Buf as _, Bytes};
use drystone_go::grpc::{name_unknown_method, respell_status};
use drystone_http2::{ErrorCode, HeaderBlock, StreamId, Timeout};
use drystone_limits::memory::{Direction, Transfer, Upload};
use futures::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Method, Response, header};
use http_body::{Body as _, Frame};
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, Waker, ready};
use std::time::SystemTime;
use tonic::body::Body;

static OK_TRAILERS: LazyLock<HeaderBlock> = LazyLock::new(|| HeaderBlock::trailers(&ok_trailers()));

enum State {
    /// Not started. It has this part of the request's body.
    Collecting(Vec<u8>),
    Running(BoxFuture<'static, Reply>),
    /// Sends a single message, which `grpc-status: 0` follows.
    SendingMessage,
    /// A body works when it is polled, which is useless while nothing of it can be sent.
    AwaitingWindow(Body),
    SendingBody(Body),
}

/// Dropping a call cancels it.
pub(super) struct Call {
    stream: StreamId,
    route: Arc<Route>,
    pub(super) identity: Identity,
    timeout: Option<Timeout>,
    state: State,
    /// Set if the service reads the request as a stream.
    request: Option<BodySender>,
    /// As the connection last saw it.
    pub(super) upload: Upload,
    /// Set once the call has started. It keeps the call's memory reserved.
    download: Option<Transfer>,
    /// Data of the response that waits for flow control.
    unsent: Bytes,
    /// Whether the response's body consists of gRPC messages.
    is_grpc: bool,
    wake: Arc<CallWaker>,
    waker: Waker,
}

impl Call {
    pub(super) fn new(
        stream: StreamId,
        route: Arc<Route>,
        identity: Identity,
        timeout: Option<Timeout>,
        ready: &ReadyCalls,
    ) -> Self {
        let wake = ready.waker(stream);
        let state = State::Collecting(Vec::new());
        let waker = wake.clone().into();
        let unsent = Bytes::new();
        Self {
            stream,
            route,
            identity,
            timeout,
            state,
            request: None,
            upload: Upload::Idle,
            download: None,
            unsent,
            is_grpc: false,
            wake,
            waker,
        }
    }

    /// Whether it waits for the result of a write or for events, and can send them as they are.
    pub(super) fn fits_short_turn(&self) -> bool {
        match self.state {
            State::Running(_) => self.route.is_plain_write,
            State::SendingBody(_) => self.route.is_plain_watch,
            _ => false,
        }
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

    pub(super) fn refuse(&self) {
        self.request.as_ref().expect("only a request that is being read can wait").refuse();
    }

    /// The state of the request, if it has changed.
    pub(super) fn take_upload_change(&mut self) -> Option<Upload> {
        let is_complete = self.request.as_ref()?.is_complete();
        let upload = if is_complete { Upload::Idle } else { self.download.as_ref()?.call.upload() };
        (std::mem::replace(&mut self.upload, upload) != upload).then_some(upload)
    }

    /// Passes the request to its service.
    pub(super) fn start(
        &mut self,
        is_complete: bool,
        router: &mut Router,
        protocol: &mut Protocol,
    ) {
        let Self { route, identity, timeout, state: State::Collecting(data), .. } = self else {
            return;
        };
        let data = Bytes::from(std::mem::take(data));
        let memory = router.memory().call(&identity.payer, route.demand);
        let is_unary = is_complete && route.unary.is_some();

        let reply = if let Err(refusal) = memory.begin(if is_unary { data.len() } else { 0 }) {
            let refusal = Reply::Response(answers::refusal(refusal, &route.head.headers));
            Box::pin(std::future::ready(refusal))
        } else if is_unary
            && let Some(reply) = router.call_unary(route, identity, &memory, *timeout, &data)
        {
            protocol.release(self.stream, data.len());
            reply
        } else {
            let length = route.head.content_length;
            let (sender, body) =
                body::channel(data.into(), is_complete, length, memory.buffer(), &self.waker);
            self.request = Some(sender);
            router.call(route, identity, &memory, *timeout, Body::new(body))
        };
        self.state = State::Running(reply);
        self.download = Some(Transfer::new(memory, Direction::Download));
    }

    /// Sends as much of the response as possible. Ready when its stream has ended.
    pub(super) fn poll(&mut self, protocol: &mut Protocol) -> Poll<()> {
        if self.poll_response(protocol).is_ready() {
            return Poll::Ready(());
        }

        // A stream that only waits for its turn advances with its connection.
        let Some(download) = &mut self.download else { return Poll::Pending };
        let has_data = !self.unsent.is_empty() || matches!(self.state, State::AwaitingWindow(_));
        if !has_data || !protocol.wait_for_window(self.stream) {
            download.rest();
        } else if download.must_end(&Context::from_waker(&self.waker)) {
            protocol.reset(self.stream, super::RESUMABLE);
            return Poll::Ready(());
        }
        Poll::Pending
    }

    fn poll_response(&mut self, protocol: &mut Protocol) -> Poll<()> {
        let Self { stream, route, state, unsent, is_grpc, download, .. } = self;
        let stream = *stream;
        let cx = &mut Context::from_waker(&self.waker);
        self.wake.rearm();
        if let Some(bytes @ 1..) = self.request.as_ref().map(BodySender::take_consumed) {
            protocol.release(stream, bytes);
        }
        loop {
            if !unsent.is_empty() {
                let end =
                    !*is_grpc && matches!(state, State::SendingBody(body) if body.is_end_stream());
                // The output may outlive the call. A body's data stays counted until it is dropped, but a message does not.
                let sent = if *is_grpc {
                    protocol.send_messages(stream, unsent)
                } else if matches!(state, State::SendingBody(_)) {
                    protocol.send_shared(stream, unsent, end)
                } else {
                    protocol.send_data(stream, unsent, end)
                };
                download.iter_mut().for_each(|download| download.moved(sent));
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
                    Reply::Message(message) => {
                        let (_, headers) = route.unary.as_ref().expect("it was a unary call");
                        protocol.send_headers(stream, headers, false);
                        (*unsent, *state) = (message, State::SendingMessage);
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
                        *is_grpc = has_grpc_type(response.headers());
                        *state = State::AwaitingWindow(response.into_body());
                    }
                },
                State::SendingMessage => {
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

fn has_grpc_type(headers: &HeaderMap) -> bool {
    headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind == "application/grpc")
}

/// The headers of a response. Except in gRPC, its date and a known length are added.
fn headers(response: &mut Response<Body>, path: &str) -> HeaderBlock {
    let length = response.body().size_hint().exact().filter(|length| *length > 0);
    let headers = response.headers_mut();
    respell_status(headers);
    name_unknown_method(headers, path);
    if !has_grpc_type(headers) {
        if let Ok(date) = HeaderValue::try_from(httpdate::fmt_http_date(SystemTime::now())) {
            headers.entry(header::DATE).or_insert(date);
        }
        if let Some(length) = length {
            headers.entry(header::CONTENT_LENGTH).or_insert(length.into());
        }
    }
    HeaderBlock::response(response.status()).with(response.headers())
}
