//! Drystone's own metrics.

use super::of;
use crate::family::{Family, NONE, Section, counter, doubling, gauge, histogram};

pub(super) const FAMILIES: [Family; 73] = of(
    Section::Own,
    [
        gauge("drystone_build_info", &["version"], "1 for the version of Drystone, with its commit after a plus sign."),
        gauge("drystone_raft_term", NONE, "The term this member is in."),
        gauge(
            "drystone_apply_lag_entries",
            NONE,
            "Committed entries that are not applied yet; from 5,000 on proposals are refused.",
        ),
        gauge("drystone_flushed_index", NONE, "The newest entry that the store has made durable."),
        gauge("drystone_inbox_depth", NONE, "Inputs queued for the member's thread."),
        gauge("drystone_inbox_depth_max", NONE, "Limit of drystone_inbox_depth."),
        gauge("drystone_apply_queue_depth", NONE, "Inputs queued for the apply thread."),
        gauge("drystone_waiters", NONE, "Callers that wait for a command to be applied."),
        counter(
            "drystone_refused_total",
            &["reason"],
            "Requests that were refused: `quota` is exceeded, or `queues` are full or applied too \
             slowly.",
        ),
        gauge(
            "drystone_request_bytes",
            NONE,
            "Bytes of calls in memory: requests, and responses that are not sent yet.",
        ),
        gauge("drystone_request_bytes_max", NONE, "Limit of drystone_request_bytes."),
        gauge("drystone_lists_reading", NONE, "Large ranges that are being read."),
        gauge("drystone_leader_priority", &[], "The leader priority of this member, from 0 to 100."),
        gauge(
            "drystone_quorum_needs_arbiter",
            &[],
            "1 on a leader whose writes all wait for a member of priority 0, since too few others keep up.",
        ),
        gauge(
            "drystone_prefix_quota_bytes",
            &["prefix", "tenant"],
            "The quota of a prefix, a folder or a tenant. On a client port only root gets this and the next two.",
        ),
        gauge(
            "drystone_prefix_used_bytes",
            &["prefix", "tenant"],
            "What counts towards that quota: live data and history.",
        ),
        gauge(
            "drystone_prefix_live_bytes",
            &["prefix", "tenant"],
            "The live data of that prefix. Above nine tenths of the quota, its writes may be refused.",
        ),
        counter(
            "drystone_tenant_delayed_calls_total",
            &["tenant", "limit"],
            "Calls of a tenant that have waited for its `max-write-rate` or `max-read-rate`. On a client port only root gets it.",
        ),
        counter(
            "drystone_tenant_requests_total",
            &["tenant"],
            "Requests of a tenant; a stream counts once. On a client port only root gets this and the next five.",
        ),
        counter(
            "drystone_tenant_refused_total",
            &["tenant", "grpc_code"],
            "Requests of a tenant that ended with `PermissionDenied`, `ResourceExhausted`, `FailedPrecondition` or `Unavailable`.",
        ),
        gauge(
            "drystone_tenant_request_bytes",
            &["tenant"],
            "A tenant's part of drystone_request_bytes.",
        ),
        gauge(
            "drystone_tenant_connections",
            &["tenant"],
            "Open connections on which a tenant has sent a request.",
        ),
        gauge(
            "drystone_tenant_watchers",
            &["tenant"],
            "Watchers of a tenant on this member.",
        ),
        gauge(
            "drystone_tenant_inactive",
            &["tenant", "state"],
            "1 for a tenant that is not active, with its state as in `tenant list`.",
        ),
        gauge("drystone_lists_waiting", NONE, "Large ranges that wait for a thread to read them."),
        gauge(
            "drystone_live_bytes",
            NONE,
            "Bytes of records and leases, which the quota limits.",
        ),
        gauge("drystone_value_cache_bytes", NONE, "Bytes of the values of current keys that are cached in memory."),
        gauge("drystone_value_cache_bytes_max", NONE, "Limit of drystone_value_cache_bytes."),
        gauge("drystone_watch_queued_bytes", NONE, "Bytes of events that wait for their streams."),
        gauge("drystone_feature_level", NONE, "The cluster's feature level, as this member has applied it."),
        gauge("drystone_migration_open", NONE, "1 while the cluster is open to members of etcd."),
        gauge("drystone_migration_etcd_members", NONE, "Members that respond as etcd while the cluster is in mixed mode."),
        gauge("drystone_migration_differing_members", NONE, "Members of an open cluster whose data differs from this one's."),
        gauge("drystone_migration_equal_hash_seconds", NONE, "Unix time at which this member of an open cluster last had the hash of another one."),
        counter("drystone_migration_bytes_total", &["step"], "Bytes of databases from or for etcd, by step: receive, check, copy, compare, send."),
        gauge(
            "drystone_digest_set_aside",
            NONE,
            "1 when this member's data differs from the majority's and it is quarantined.",
        ),
        gauge(
            "drystone_digest_differing_revision",
            NONE,
            "The first revision known to differ from the majority's; 0 while there is none.",
        ),
        gauge("drystone_digest_unconfirmed_seconds", NONE, "For how long no majority is known to have this member's data; 0 while one is."),
        gauge("drystone_health", &["state"], "1 for the state of this member's data: sound, degraded, quarantined, catching-up or rejoining."),
        gauge("drystone_members_of_other_history", NONE, "Members that this one refuses, because only some were restored or founded again."),
        gauge("drystone_log_damaged", NONE, "1 when the last scan has found damage in this member's log."),
        gauge("drystone_repair_seconds", NONE, "When this member last began to repair itself, in seconds since 1970; 0 for never."),
        gauge("drystone_audit_failing", NONE, "1 while the audit trail cannot be written."),
        gauge("drystone_audit_gap_seconds", NONE, "When this member last left changes out of its audit trail, in seconds since 1970; 0 for not since its start."),
        gauge(
            "drystone_backup_lag_seconds",
            NONE,
            "Age of the newest state that is known to be restorable. On a follower 0 only while it finds its entries in the archive. Always 0 without --backup-url.",
        ),
        counter("drystone_backup_bytes_total", NONE, "Bytes that were written to the archive."),
        counter("drystone_backup_failures_total", NONE, "Failed writes, checks and removals in the archive."),
        gauge("drystone_backup_gap_seconds", NONE, "When this member last found that some states can never be restored, in seconds since 1970; 0 if it has not since its start."),
        gauge("drystone_backup_log_bytes", NONE, "Disk space of log segments that are kept only because this member has not found them in the archive yet."),
        gauge("drystone_backup_base_overdue_seconds", NONE, "For how long the next base image has been due; 0 unless this member archives."),
        gauge(
            "drystone_backup_base_seconds",
            NONE,
            "When the newest base image was made, in seconds since 1970; 0 unless this member knows.",
        ),
        gauge("drystone_members", &["role"], "Members of the cluster, voters and learners."),
        gauge(
            "drystone_peer_clock_difference_seconds",
            &["To"],
            "The other member's clock minus this one's.",
        )
        .open(),
        counter(
            "drystone_peer_dropped_messages_total",
            &["To"],
            "Messages to the other member that were dropped because of a full queue or a lost stream.",
        )
        .open(),
        gauge("drystone_snapshot_downloads", NONE, "Snapshots that clients are downloading."),
        gauge("drystone_stopping", NONE, "1 while this member is stopping."),
        histogram(
            "drystone_apply_batch_duration_seconds",
            NONE,
            doubling(0.000_1, 20),
            "Time of applying one batch of entries.",
        ),
        counter("drystone_apply_entries_total", NONE, "Entries that were applied since the start."),
        counter("drystone_wal_syncs_total", NONE, "Syncs of the log."),
        histogram(
            "drystone_wal_batch_appends",
            NONE,
            doubling(1.0, 12),
            "Appends that one sync of the log made durable.",
        ),
        histogram(
            "drystone_store_flush_duration_seconds",
            NONE,
            doubling(0.001, 14),
            "Time of making the store durable.",
        ),
        gauge("drystone_store_memory_table_bytes", NONE, "Bytes that the store has not flushed."),
        gauge("drystone_store_file_bytes", NONE, "Bytes of the store's files."),
        gauge("drystone_store_block_cache_bytes", NONE, "Bytes of blocks and delta bases in the store's caches."),
        gauge(
            "drystone_store_compaction_backlog_bytes",
            NONE,
            "Bytes that the store has to rewrite until its compaction has caught up.",
        ),
        gauge("drystone_store_compactions_running", NONE, "Compactions of files that run."),
        gauge("drystone_store_flushes_running", NONE, "Flushes that run."),
        gauge(
            "drystone_store_write_rate_bytes_per_second",
            NONE,
            "Write rate that the store allows while it throttles writers; 0 when it does not.",
        ),
        gauge("drystone_store_writes_stopped", NONE, "1 while the store accepts no writes."),
        gauge("drystone_store_background_errors", NONE, "Failures of the store in the background."),
        gauge(
            "drystone_certificate_expiry_seconds",
            &["use"],
            "When a certificate in use expires, in seconds since 1970.",
        )
        .open(),
        counter(
            "drystone_client_connections_ended_total",
            &["reason"],
            "Client connections that this server refused or closed: too many of one `address`; too \
             many new ones (`pace`); `opening` failed or was too `slow`; a `flood` of frames; \
             invalid or excessive `http`; responses that the client does not read (`stuck`); \
             a `tenant` that is removed, served elsewhere or above its share.",
        ),
        counter("drystone_scrape_sampling_seconds_total", NONE, "Time spent on answering scrapes."),
    ],
);
