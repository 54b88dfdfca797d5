//! What is reported of single requests: log lines with etcd's fields, and the figures of the last hour.

use super::answer::ResponseSummary;
use super::content::{describe, first_key, occurrences};
use super::record::Record;
use super::sampler::short_key;
use crate::metrics::{CODES, Calls};
use drystone_api::activitypb::SlowCall;
use drystone_api::methods::{Inspection, Method};
use drystone_go::format_duration;
use drystone_logging::timestamp;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tonic::Code;
use tracing::level_filters::LevelFilter;

/// The service whose requests are logged with their content.
const KV: &str = "etcdserverpb.KV";
/// The value that etcd logs for other services.
const NOT_COUNTED: i64 = -1;

/// Number of keys or operations in a request and its response, and their sizes.
#[derive(Clone, Copy, Debug)]
struct Sizes {
    request_count: i64,
    request_bytes: i64,
    response_count: i64,
    response_bytes: i64,
}

impl Sizes {
    const NOT_COUNTED: Self = Self {
        request_count: NOT_COUNTED,
        request_bytes: NOT_COUNTED,
        response_count: NOT_COUNTED,
        response_bytes: NOT_COUNTED,
    };

    fn of(record: &Record, summary: &ResponseSummary) -> Self {
        let method = record.series.method;
        let succeeded = summary.second_field().is_some_and(|succeeded| succeeded != 0);
        let branch = if succeeded { 2 } else { 3 };
        let (request_count, response_count) = match method.name() {
            "Range" => (0, record.count()),
            "Put" => (1, 0),
            "DeleteRange" => (0, summary.second_field().unwrap_or_default().cast_signed()),
            "Txn" => (record.with_message(|message| occurrences(message, branch)), 0),
            _ => return Self::NOT_COUNTED,
        };
        let bytes = |bytes| i64::try_from(bytes).unwrap_or(i64::MAX);
        Self {
            request_count,
            request_bytes: bytes(record.received_bytes()),
            response_count,
            response_bytes: bytes(summary.bytes),
        }
    }
}

/// The steps of slower operations are logged, as in etcd.
const STEPS_LOGGED_FROM: Duration = Duration::from_millis(100);

/// The codes that count in etcd's alert on failed requests.
const FAILURES: [Code; 7] = [
    Code::Unknown,
    Code::DeadlineExceeded,
    Code::ResourceExhausted,
    Code::FailedPrecondition,
    Code::Internal,
    Code::Unavailable,
    Code::DataLoss,
];

/// Counts a call in the figures of the last hour, and keeps it if it was slow.
pub(super) fn count_recent(calls: &Calls, record: &Record, took: Duration, code: usize) {
    let method = record.series.method;
    if !crate::metrics::shows_latency(method) {
        return;
    }
    calls.recent.calls.count(took);
    if code != Code::Ok as usize && FAILURES.iter().any(|failure| *failure as usize == code) {
        calls.recent.failed_calls.fetch_add(1, Ordering::Relaxed);
    }
    if took > STEPS_LOGGED_FROM {
        let (address, user) = record.client();
        let key =
            record.with_message(|it| first_key(method.service(), method.name(), it).map(short_key));
        calls.recent.add_slow_call(SlowCall {
            time_ms: u64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis())
                .unwrap_or_default(),
            seconds: took.as_secs_f64(),
            method: method.name().to_owned(),
            key: key.unwrap_or_default(),
            address,
            user,
            code: CODES[code].to_owned(),
        });
    }
}

/// Logs the steps of a slow operation of the KV service with their durations.
pub(super) fn log_steps(record: &Record, took: Duration) {
    if took <= STEPS_LOGGED_FROM || record.series.method.service() != KV {
        return;
    }
    let operation = match record.series.method.name() {
        "Range" => "range",
        "RangeStream" => "range_streaming",
        "Put" => "put",
        "DeleteRange" => "delete_range",
        "Txn" => "transaction",
        "Compact" => "compact",
        _ => return,
    };
    let mut before = record.began;
    let mut steps = Vec::new();
    for (at, step) in record.steps() {
        let duration = format_duration(at.saturating_duration_since(before));
        steps.push(format!("'{step}'  (duration: {duration})"));
        before = at;
    }
    let began = SystemTime::now() - record.began.elapsed();
    tracing::info!(
        trace_id = rand::random::<u32>() >> 1,
        operation,
        detail = "",
        duration = format_duration(took),
        start = timestamp(began),
        end = timestamp(began + took),
        ?steps,
        step_count = steps.len(),
        "trace"
    );
}

/// Logs a warning for a unary request that took longer than `slow`, and all others at debug level.
pub(super) fn log_request(
    record: &Record,
    summary: &ResponseSummary,
    took: Duration,
    slow: Duration,
) {
    let method = record.series.method;
    // `top` and the console ask for a second of samples.
    let is_slow = took > slow && method != Method::Inspection(Inspection::Load);
    if !is_slow && LevelFilter::current() < LevelFilter::DEBUG {
        return;
    }
    if !method.is_unary() {
        return;
    }
    let is_kv = method.service() == KV;
    let sizes = if is_kv { Sizes::of(record, summary) } else { Sizes::NOT_COUNTED };
    let content = |message: &[u8]| describe(method.name(), message, record.received_bytes());
    let content = if is_kv { record.with_message(content) } else { String::new() };
    let remote =
        record.origin.address.map_or("No remote client info.".to_owned(), |peer| peer.to_string());
    macro_rules! log_stats {
        ($level:ident) => {
            tracing::$level!(
                "start time" = timestamp(SystemTime::now() - record.began.elapsed()),
                "time spent" = format_duration(took),
                remote,
                "response type" = method.path(),
                "request count" = sizes.request_count,
                "request size" = sizes.request_bytes,
                "response count" = sizes.response_count,
                "response size" = sizes.response_bytes,
                "request content" = content,
                "request stats"
            )
        };
    }
    if is_slow {
        log_stats!(warn);
    } else {
        log_stats!(debug);
    }
}
