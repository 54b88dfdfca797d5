//! OpenTelemetry traces of calls.
//!
//! A call is sampled if its caller's trace is, or else at the configured rate. Spans go into a
//! bounded queue, from which a thread of the library sends them. If the queue is full or the
//! collector too slow, spans are dropped.

use super::content::{bytes, number, occurrences, prefix};
use super::record::Record;
use anyhow::Context as _;
use drystone_config::Tracing;
use drystone_go::proxy::{host, port};
use http::{HeaderMap, Uri};
use hyper_util::rt::TokioIo;
use opentelemetry::propagation::{Extractor, TextMapPropagator as _};
use opentelemetry::trace::{
    Span as _, SpanContext, SpanKind, Status, TraceContextExt as _, Tracer as _,
    TracerProvider as _,
};
use opentelemetry::{Context, KeyValue};
use opentelemetry_otlp::{RetryPolicy, WithExportConfig as _, WithTonicConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{
    BatchConfigBuilder, BatchSpanProcessor, Sampler, SdkTracer, SdkTracerProvider, Span, SpanData,
    SpanExporter,
};
use std::time::{Duration, Instant, SystemTime};
use tonic::transport::Endpoint;

/// Maximum length of the queue.
const SPANS_MAX: usize = 2_048;
/// Maximum size of a batch.
const BATCH_SPANS_MAX: usize = 512;
/// How long spans wait for a batch.
const BATCH_DELAY: Duration = Duration::from_secs(1);
/// Timeout for connecting to the collector, and for sending a batch.
const SEND_MAX: Duration = Duration::from_secs(5);
/// Timeout for sending the last spans at shutdown.
const CLOSE_MAX: Duration = Duration::from_secs(2);
/// Denominator of the sampling rate.
const MILLION: f64 = 1_000_000.0;
/// gRPC codes that count as server errors in OpenTelemetry's conventions.
const FAULTS: [usize; 6] = [2, 4, 12, 13, 14, 15];

/// Makes spans of calls and sends them to a collector.
#[derive(Debug)]
pub(crate) struct Spans {
    provider: SdkTracerProvider,
    tracer: SdkTracer,
    parents: TraceContextPropagator,
}

/// The span of an active call.
#[derive(Debug)]
pub(super) struct CallSpan {
    span: Span,
    began: SystemTime,
}

impl Spans {
    /// Starts the exporter. It connects to the collector when the first spans are sent.
    ///
    /// # Errors
    /// The address is invalid.
    pub(crate) fn open(tracing: &Tracing) -> anyhow::Result<Self> {
        let address = &tracing.address;
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .with_context(|| format!("--distributed-tracing-address={address}"))?;
        let connector = tower::service_fn(|uri: Uri| async move {
            let connecting = drystone_net::connect(host(&uri), port(&uri));
            drystone_net::timeout(SEND_MAX, connecting).await?.map(TokioIo::new)
        });
        let channel = endpoint.timeout(SEND_MAX).connect_with_connector_lazy(connector);
        let once = RetryPolicy::disabled();
        let exporter = opentelemetry_otlp::SpanExporter::builder()
            .with_tonic()
            .with_channel(channel)
            .with_timeout(SEND_MAX)
            .with_retry_policy(once)
            .build()
            .context("cannot create the trace exporter")?;
        let batches = BatchConfigBuilder::default()
            .with_max_queue_size(SPANS_MAX)
            .with_max_export_batch_size(BATCH_SPANS_MAX)
            .with_scheduled_delay(BATCH_DELAY)
            .build();
        let exporter = LoggingExporter { exporter, address: address.clone() };
        let sender = BatchSpanProcessor::builder(exporter).with_batch_config(batches).build();
        let provider = SdkTracerProvider::builder()
            .with_span_processor(sender)
            .with_resource(resource(tracing))
            .with_sampler(Sampler::ParentBased(Box::new(sampler(tracing.samples_per_million))))
            .build();
        let tracer = provider.tracer("drystone-server");
        Ok(Self { provider, tracer, parents: TraceContextPropagator::new() })
    }

    /// Starts the span of a call, if it is sampled.
    pub(super) fn begin(&self, record: &Record, headers: &HeaderMap) -> Option<Box<CallSpan>> {
        let method = record.series.method;
        let parent = self.parents.extract_with_context(&Context::new(), &Headers(headers));
        // All other times of the call are offsets from this one, so they keep their order.
        let began = SystemTime::now() - record.began.elapsed();
        let builder = self
            .tracer
            .span_builder(format!("{}/{}", method.service(), method.name()))
            .with_kind(SpanKind::Server)
            .with_start_time(began);
        let mut span = self.tracer.build_with_context(builder, &parent);
        if !span.is_recording() {
            return None;
        }
        span.set_attributes([
            KeyValue::new("rpc.system", "grpc"),
            KeyValue::new("rpc.service", method.service()),
            KeyValue::new("rpc.method", method.name()),
        ]);
        if let Some(peer) = record.origin.proxy.or(record.origin.address) {
            span.set_attribute(KeyValue::new("network.peer.address", peer.ip().to_string()));
            span.set_attribute(KeyValue::new("network.peer.port", i64::from(peer.port())));
        }
        Some(Box::new(CallSpan { span, began }))
    }

    /// Ends the span of a call, and adds a span for the operation until the response was ready.
    pub(super) fn end(&self, call: CallSpan, record: &Record, took: Duration, code: usize) {
        let CallSpan { mut span, began } = call;
        self.record_operation(span.span_context().clone(), began, record, took);
        let number = i64::try_from(code).unwrap_or_default();
        span.set_attribute(KeyValue::new("rpc.grpc.status_code", number));
        if FAULTS.contains(&code) {
            span.set_status(Status::error(""));
        }
        span.end_with_timestamp(began + took);
    }

    /// Adds the inner span with etcd's name and the recorded steps.
    fn record_operation(
        &self,
        parent: SpanContext,
        began: SystemTime,
        record: &Record,
        took: Duration,
    ) {
        let method = record.series.method;
        let describe = |message: &[u8]| inner(method.name(), message);
        let Some((name, attributes)) = record.with_message(describe) else { return };
        let moment = |instant: Instant| began + instant.saturating_duration_since(record.began);
        let builder = self
            .tracer
            .span_builder(name)
            .with_kind(SpanKind::Internal)
            .with_start_time(began)
            .with_attributes(attributes);
        let parent = Context::new().with_remote_span_context(parent);
        let mut span = self.tracer.build_with_context(builder, &parent);
        for (at, step) in record.steps() {
            span.add_event_with_timestamp(step, moment(at), Vec::new());
        }
        span.end_with_timestamp(began + took);
    }

    /// Sends the remaining spans, with a timeout. Blocks.
    pub(crate) fn close(&self) {
        if let Err(error) = self.provider.shutdown_with_timeout(CLOSE_MAX) {
            tracing::warn!(%error, "failed to export the remaining trace spans at shutdown");
        }
    }
}

fn sampler(per_million: u32) -> Sampler {
    match per_million {
        0 => Sampler::AlwaysOff,
        rate => Sampler::TraceIdRatioBased(f64::from(rate) / MILLION),
    }
}

fn resource(tracing: &Tracing) -> Resource {
    let mut resource = Resource::builder_empty().with_service_name(tracing.service_name.clone());
    if !tracing.instance_id.is_empty() {
        let id = tracing.instance_id.clone();
        resource = resource.with_attribute(KeyValue::new("service.instance.id", id));
    }
    resource.build()
}

/// Name and attributes of the inner span, as in etcd 3.7. Only prefixes of keys are included.
fn inner(method: &str, message: &[u8]) -> Option<(&'static str, Vec<KeyValue>)> {
    let key = |name, field| {
        let key = prefix(bytes(message, field).unwrap_or_default());
        KeyValue::new(name, String::from_utf8_lossy(key).into_owned())
    };
    let value = |name, field| KeyValue::new(name, number(message, field).unwrap_or_default());
    let flag =
        |name, field| KeyValue::new(name, number(message, field).is_some_and(|flag| flag != 0));
    let count = |name, field| KeyValue::new(name, occurrences(message, field));
    let range = || {
        vec![
            key("range_begin", 1),
            key("range_end", 2),
            value("rev", 4),
            value("limit", 3),
            flag("count_only", 9),
        ]
    };
    Some(match method {
        "Range" => {
            let mut attributes = range();
            attributes.push(flag("keys_only", 8));
            ("range", attributes)
        }
        "RangeStream" => ("range_streaming", range()),
        "Put" => ("put", vec![key("key", 1)]),
        "DeleteRange" => ("delete_range", vec![key("range_begin", 1), key("range_end", 2)]),
        "Txn" => {
            ("txn", vec![count("compare_len", 1), count("success_len", 2), count("failure_len", 3)])
        }
        "Compact" => ("compact", vec![flag("is_physical", 2), value("rev", 1)]),
        "LeaseGrant" => ("lease_grant", vec![value("id", 2), value("ttl", 1)]),
        "LeaseRevoke" => ("lease_revoke", vec![value("id", 1)]),
        _ => return None,
    })
}

/// Lets the propagator read the caller's trace context from the headers.
struct Headers<'a>(&'a HeaderMap);

impl Extractor for Headers<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key)?.to_str().ok()
    }

    fn keys(&self) -> Vec<&str> {
        self.0.keys().map(http::HeaderName::as_str).collect()
    }
}

/// An exporter that logs a warning if the collector does not accept the spans.
#[derive(Debug)]
struct LoggingExporter {
    exporter: opentelemetry_otlp::SpanExporter,
    address: String,
}

impl SpanExporter for LoggingExporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let spans = batch.len();
        let sent = self.exporter.export(batch).await;
        if let Err(error) = &sent {
            tracing::warn!(address = self.address, spans, %error, "failed to export trace spans");
        }
        sent
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.exporter.shutdown_with_timeout(timeout)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.exporter.set_resource(resource);
    }
}
