//! Metrics of gRPC calls.

mod methods;

pub(crate) use methods::{CODES, shows_latency};

use super::recent::Recent;
use crate::calls::Seen;
use drystone_api::methods::Method;
use drystone_metrics::{Counter, Histogram, Registry, metric};
use http::{HeaderMap, HeaderValue};
use methods::{exists_at_start, form_label};
use parking_lot::RwLock;
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

/// The code of a call that its client cancelled.
pub(crate) const CANCELED: usize = 1;
/// The code of a response without a status.
pub const UNKNOWN: usize = 2;
/// Maximum number of client versions with their own series; more count as `unknown`.
const VERSIONS_MAX: usize = 32;
/// Maximum length of a valid version.
const VERSION_BYTES_MAX: usize = 32;
const NO_VERSION: &str = "unknown";

/// One method and its handles.
#[derive(Debug)]
pub struct Series {
    pub method: Method,
    started: Counter,
    received: Counter,
    sent: Counter,
    /// By code.
    handled: Vec<Counter>,
    /// Only with `--metrics=extensive`.
    seconds: Option<Histogram>,
    bytes_received: Counter,
    bytes_sent: Counter,
}

/// The handles of one method and one version of clients.
#[derive(Debug)]
pub struct CallCounters {
    series: Arc<Series>,
    of_version: Counter,
}

impl CallCounters {
    /// Counts a new call.
    pub fn begin(&self) -> Arc<Series> {
        self.of_version.increment(1);
        self.series.started.increment(1);
        self.series.clone()
    }
}

impl Series {
    /// Counts received messages.
    pub fn received(&self, seen: Seen) {
        self.received.increment(seen.messages);
        self.bytes_received.increment(seen.bytes);
    }

    /// Counts sent messages.
    pub fn sent(&self, seen: Seen) {
        self.sent.increment(seen.messages);
        self.bytes_sent.increment(seen.bytes);
    }

    /// Records the end of a call that began at `began`.
    pub fn ended(&self, code: usize, began: Instant) {
        self.handled[code].increment(1);
        if let Some(seconds) = &self.seconds {
            seconds.record(began.elapsed());
        }
    }
}

/// Counters for clients of one version.
#[derive(Clone, Debug)]
struct Version {
    unary: Counter,
    stream: Counter,
}

/// Handles of all methods.
#[derive(Debug)]
pub struct Calls {
    registry: Arc<Registry>,
    extensive: bool,
    methods: HashMap<&'static str, (Method, OnceLock<Arc<Series>>)>,
    versions: RwLock<Vec<(HeaderValue, Version)>>,
    no_version: OnceLock<Version>,
    pub recent: Arc<Recent>,
}

impl Calls {
    pub fn new(registry: &Arc<Registry>, extensive: bool) -> Arc<Self> {
        let all = Method::ALL.iter().map(|method| (method.path(), (*method, OnceLock::new())));
        let calls = Self {
            registry: registry.clone(),
            extensive,
            methods: all.collect(),
            versions: RwLock::default(),
            no_version: OnceLock::new(),
            recent: Arc::default(),
        };
        for (method, series) in calls.methods.values().filter(|(it, _)| exists_at_start(*it)) {
            series.get_or_init(|| calls.register(*method));
        }
        for bytes in [
            metric!("etcd_network_client_grpc_received_bytes_total"),
            metric!("etcd_network_client_grpc_sent_bytes_total"),
        ] {
            drop(registry.counter(bytes, &[]));
        }
        Arc::new(calls)
    }

    fn register(&self, method: Method) -> Arc<Series> {
        let registry = &self.registry;
        let labels = [form_label(method), method.service(), method.name()];
        let with_code = |code: &&str| {
            let [form, service, name] = labels;
            registry.counter(metric!("grpc_server_handled_total"), &[form, service, name, code])
        };
        let seconds = || registry.histogram(metric!("grpc_server_handling_seconds"), &labels);
        let bytes_sent = metric!("etcd_network_client_grpc_sent_bytes_total");
        let bytes_received = metric!("etcd_network_client_grpc_received_bytes_total");
        Arc::new(Series {
            method,
            started: registry.counter(metric!("grpc_server_started_total"), &labels),
            received: registry.counter(metric!("grpc_server_msg_received_total"), &labels),
            sent: registry.counter(metric!("grpc_server_msg_sent_total"), &labels),
            handled: CODES.iter().map(with_code).collect(),
            seconds: self.extensive.then(seconds),
            bytes_received: registry.counter(bytes_received, &[]),
            bytes_sent: registry.counter(bytes_sent, &[]),
        })
    }

    /// The handles for calls with this path and these headers; `None` for an unknown path.
    pub fn counters(&self, path: &str, headers: &HeaderMap) -> Option<CallCounters> {
        let (method, series) = self.methods.get(path)?;
        let version = headers.get("client-api-version").and_then(|header| self.version(header));
        let none = || self.no_version.get_or_init(|| self.register_version(NO_VERSION)).clone();
        let version = version.unwrap_or_else(none);
        Some(CallCounters {
            series: series.get_or_init(|| self.register(*method)).clone(),
            of_version: if method.is_unary() { version.unary } else { version.stream },
        })
    }

    /// The handles of a version; `None` if it is invalid or there are too many.
    fn version(&self, header: &HeaderValue) -> Option<Version> {
        let known = |versions: &[(HeaderValue, Version)]| {
            versions.iter().find(|(known, _)| known == header).map(|(_, version)| version.clone())
        };
        if let Some(version) = known(&self.versions.read()) {
            return Some(version);
        }
        let text = header.to_str().ok().filter(|text| text.len() <= VERSION_BYTES_MAX)?;
        let mut versions = self.versions.write();
        if let Some(version) = known(&versions) {
            return Some(version);
        }
        if versions.len() >= VERSIONS_MAX {
            return None;
        }
        let version = self.register_version(text);
        versions.push((header.clone(), version.clone()));
        Some(version)
    }

    fn register_version(&self, text: &str) -> Version {
        let counter = |form| {
            self.registry.counter(metric!("etcd_server_client_requests_total"), &[form, text])
        };
        Version { unary: counter("unary"), stream: counter("stream") }
    }
}
