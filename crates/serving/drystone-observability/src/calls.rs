//! Observes calls for metrics, the access log, traces, warnings and `top`.
//!
//! One layer wraps everything that may refuse a call. It reads the passing bytes and keeps only the
//! first of them. They are decoded only for calls that are logged.

mod access;
mod answer;
mod content;
mod frames;
mod record;
mod sampler;
mod spans;
mod stats;
mod top;

pub(crate) use access::AccessLog;
pub(crate) use frames::Seen;
pub use record::Record;
pub use sampler::{Sampler, short_key};
pub(crate) use spans::Spans;
pub use top::OTHER_CLIENTS;

use crate::metrics::{CANCELED, CODES, CallCounters, Calls, UNKNOWN};
use answer::ResponseSummary;
use anyhow::Context as _;
use bytes::Bytes;
use drystone_config::Config;
use drystone_limits::account::Account;
use drystone_limits::connection::{ConnectionInfo, PeerIdentity};
use frames::Frames;
use http::{HeaderMap, Request, Response};
use http_body::{Body as HttpBody, Frame, SizeHint};
use spans::CallSpan;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll, ready};
use std::time::Duration;
use tonic::Status;
use tonic::body::Body;

/// Where calls are reported to.
#[derive(Debug)]
pub struct Observers {
    pub calls: Arc<Calls>,
    /// Unary calls that take longer are logged as warnings.
    pub slow: Duration,
    pub access: Option<AccessLog>,
    pub(crate) spans: Option<Spans>,
    pub sampler: Arc<Sampler>,
}

impl Observers {
    /// Opens all observers that are configured.
    ///
    /// # Errors
    /// The access log or the connection to the trace collector cannot be opened.
    pub fn open(config: &Config, calls: Arc<Calls>) -> anyhow::Result<Arc<Self>> {
        Ok(Arc::new(Self {
            calls,
            slow: config.warning_unary_request_duration,
            access: AccessLog::open(config).context("--drystone-access-log")?,
            spans: config.tracing.as_ref().map(Spans::open).transpose()?,
            sampler: Arc::default(),
        }))
    }

    /// Reports a new call of a known method, and gives it its [`Record`].
    pub fn begin_call(self: &Arc<Self>, request: &mut Request<Body>) -> Option<CallEnd> {
        let counters = self.calls.counters(request.uri().path(), request.headers())?;
        let connection = request.extensions().get::<ConnectionInfo>();
        let peer = connection.map(|info| &*info.peer);
        let mut end = self.begin(&counters, peer, request.headers(), None);
        if let Some(account) = connection.and_then(|info| info.account.as_ref()) {
            end.count_for(account);
        }
        request.extensions_mut().insert(end.record.clone());
        Some(end)
    }

    /// Reports a new call, with its request if that is one `message` and complete.
    pub fn begin(
        self: &Arc<Self>,
        counters: &CallCounters,
        peer: Option<&PeerIdentity>,
        headers: &HeaderMap,
        message: Option<&Bytes>,
    ) -> CallEnd {
        let origin = peer.map(|peer| peer.origin(headers)).unwrap_or_default();
        let mut record = Record::new(counters.begin(), origin);
        if let Some(message) = message {
            record.received_message(message);
        }
        CallEnd {
            observers: self.clone(),
            span: self.spans.as_ref().and_then(|spans| spans.begin(&record, headers)),
            record: Arc::new(record),
            summary: ResponseSummary::default(),
            took: None,
            account: None,
            is_reported: false,
        }
    }

    /// Flushes the access log and traces, with a timeout. Blocks.
    pub fn close(&self) {
        if let Some(access) = &self.access {
            access.flush();
        }
        if let Some(spans) = &self.spans {
            spans.close();
        }
    }
}

fn code_in(headers: &HeaderMap) -> Option<usize> {
    let code = headers.get("grpc-status")?.to_str().ok()?.parse().ok()?;
    Some(if code < CODES.len() { code } else { UNKNOWN })
}

/// Reports the end of a call once. On drop the call counts as cancelled.
#[derive(Debug)]
pub struct CallEnd {
    observers: Arc<Observers>,
    record: Arc<Record>,
    summary: ResponseSummary,
    /// Time until the response was ready.
    took: Option<Duration>,
    span: Option<Box<CallSpan>>,
    account: Option<Arc<Account>>,
    is_reported: bool,
}

impl CallEnd {
    pub fn record(&self) -> &Arc<Record> {
        &self.record
    }

    /// Counts the call in the metrics of a tenant.
    pub fn count_for(&mut self, account: &Arc<Account>) {
        account.count_start();
        self.account = Some(account.clone());
    }

    /// Reports a successful call whose response is one message.
    pub fn succeeded(mut self, message: &[u8]) {
        let seen = Seen::message(message);
        self.record.series.sent(seen);
        self.summary.see(seen, message);
        self.report(tonic::Code::Ok as usize);
    }

    /// Reports the call when this response ends.
    pub fn observe(mut self, response: Response<Body>) -> Response<Body> {
        self.took = Some(self.record.began.elapsed());
        if let Some(code) = code_in(response.headers()) {
            self.report(code);
            return response;
        }
        response.map(|body| Body::new(Sent { body, frames: Frames::default(), end: self }))
    }

    fn report(&mut self, code: usize) {
        if std::mem::replace(&mut self.is_reported, true) {
            return;
        }
        let record = &self.record;
        let took = self.took.unwrap_or_else(|| record.began.elapsed());
        record.series.ended(code, record.began);
        if let Some(account) = &self.account {
            account.count_end(code);
        }
        if record.series.method.is_unary() {
            let seen = Seen { messages: 1, bytes: record.received_bytes() + self.summary.bytes };
            self.observers.sampler.offer(record, seen, took, &[]);
        }
        stats::count_recent(&self.observers.calls, record, took, code);
        stats::log_steps(record, took);
        stats::log_request(record, &self.summary, took, self.observers.slow);
        if let Some(access) = &self.observers.access {
            access.log(record, &self.summary, code);
        }
        if let (Some(spans), Some(span)) = (&self.observers.spans, self.span.take()) {
            spans.end(*span, record, took, code);
        }
    }
}

impl Drop for CallEnd {
    fn drop(&mut self) {
        self.report(CANCELED);
    }
}

/// The body of a response. Counts its bytes and reports its status.
struct Sent {
    body: Body,
    frames: Frames,
    end: CallEnd,
}

impl HttpBody for Sent {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut task::Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        match &frame {
            Some(Ok(frame)) => {
                if let Some(data) = frame.data_ref() {
                    let seen = self.frames.see(data);
                    self.end.record.series.sent(seen);
                    self.end.summary.see(seen, data);
                    if !self.end.record.series.method.is_unary() {
                        self.end.observers.sampler.offer(
                            &self.end.record,
                            seen,
                            Duration::ZERO,
                            data,
                        );
                    }
                }
                if let Some(trailers) = frame.trailers_ref() {
                    self.end.report(code_in(trailers).unwrap_or(UNKNOWN));
                }
            }
            Some(Err(_)) | None => self.end.report(UNKNOWN),
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests;
