//! Names that etcd still carries although nothing moves them on its servers either.

use super::of;
use crate::family::{Family, NONE, Section, counter, gauge};

const V2: &str = "the v2 API was removed";
const PROXY: &str = "a member does not run the gRPC proxy";

pub(super) const FAMILIES: [Family; 10] = of(
    Section::Legacy,
    [
        counter("etcd_debugging_store_expires_total", NONE, "Expired v2 keys.").idle(V2),
        counter("etcd_debugging_store_watch_requests_total", NONE, "Watch requests to the v2 API.")
            .idle(V2),
        gauge("etcd_debugging_store_watchers", NONE, "Watchers on the v2 API.").idle(V2),
        counter("etcd_debugging_store_reads_total", &["action"], "Reads through the v2 API.")
            .idle(V2),
        counter("etcd_debugging_store_writes_total", &["action"], "Writes through the v2 API.")
            .idle(V2),
        gauge("etcd_grpc_proxy_cache_hits_total", NONE, "Cache hits in the gRPC proxy.")
            .idle(PROXY),
        gauge("etcd_grpc_proxy_cache_misses_total", NONE, "Cache misses in the gRPC proxy.")
            .idle(PROXY),
        gauge("etcd_grpc_proxy_cache_keys_total", NONE, "Keys in the gRPC proxy's cache.")
            .idle(PROXY),
        gauge(
            "etcd_grpc_proxy_watchers_coalescing_total",
            NONE,
            "Watchers coalesced by the gRPC proxy.",
        )
        .idle(PROXY),
        counter(
            "etcd_grpc_proxy_events_coalescing_total",
            NONE,
            "Events coalesced by the gRPC proxy.",
        )
        .idle(PROXY),
    ],
);
