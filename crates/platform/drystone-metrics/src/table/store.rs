//! Keys, watchers and leases.

use super::of;
use crate::family::{Family, NONE, Section, counter, doubling, gauge, histogram};

pub(super) const FAMILIES: [Family; 24] = of(
    Section::Store,
    [
        counter(
            "etcd_mvcc_range_total",
            NONE,
            "Range operations, including those in transactions.",
        ),
        counter("etcd_mvcc_put_total", NONE, "Put operations, including those in transactions."),
        counter(
            "etcd_mvcc_delete_total",
            NONE,
            "Delete operations, including those in transactions.",
        ),
        counter("etcd_mvcc_txn_total", NONE, "Transactions with more than one operation."),
        histogram(
            "etcd_mvcc_hash_duration_seconds",
            NONE,
            doubling(0.01, 15),
            "Time to hash the whole store.",
        ),
        histogram(
            "etcd_mvcc_hash_rev_duration_seconds",
            NONE,
            doubling(0.01, 15),
            "Time to hash the keys at a revision.",
        ),
        gauge("etcd_debugging_mvcc_keys_total", NONE, "Keys in the store."),
        gauge("etcd_debugging_mvcc_watch_stream_total", NONE, "Open watch streams."),
        gauge("etcd_debugging_mvcc_watcher_total", NONE, "Open watchers."),
        gauge(
            "etcd_debugging_mvcc_slow_watcher_total",
            NONE,
            "Watchers that are behind and catching up from history.",
        ),
        gauge(
            "etcd_debugging_mvcc_pending_events_total",
            NONE,
            "Queued watch responses that contain events.",
        )
        .nearest(
            "counts responses instead of events; drystone_watch_queued_bytes shows their size",
        ),
        gauge(
            "etcd_debugging_mvcc_total_put_size_in_bytes",
            NONE,
            "Bytes of keys and values written by puts since startup.",
        ),
        gauge("etcd_debugging_mvcc_current_revision", NONE, "The store's current revision."),
        gauge("etcd_debugging_mvcc_compact_revision", NONE, "The revision of the last compaction."),
        counter("etcd_debugging_mvcc_events_total", NONE, "Events sent to watch streams."),
        counter(
            "etcd_debugging_mvcc_db_compaction_keys_total",
            NONE,
            "Records removed by compactions.",
        ),
        histogram(
            "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
            NONE,
            doubling(0.5, 14),
            "Time to apply a compaction, in milliseconds.",
        )
        .nearest("compaction removes old revisions in steps, without locking the index"),
        histogram(
            "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
            NONE,
            doubling(1.0, 13),
            "Duration of one compaction step, in milliseconds.",
        ),
        histogram(
            "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
            NONE,
            doubling(100.0, 14),
            "Total duration of a compaction, in milliseconds.",
        ),
        counter("etcd_debugging_lease_granted_total", NONE, "Leases granted."),
        counter("etcd_debugging_lease_revoked_total", NONE, "Leases revoked."),
        counter(
            "etcd_debugging_lease_renewed_total",
            NONE,
            "Lease renewals handled by this member as the leader.",
        ),
        histogram(
            "etcd_debugging_lease_ttl_total",
            NONE,
            doubling(1.0, 24),
            "TTLs of granted leases, in seconds.",
        ),
        counter(
            "etcd_network_server_stream_failures_total",
            &["Type", "API"],
            "Watch and keepalive streams that failed while sending or receiving.",
        ),
    ],
);
