//! Drystone's own metrics.

use super::of;
use crate::family::{Family, NONE, Section, counter, doubling, gauge, histogram};

pub(super) const FAMILIES: [Family; 76] = of(
    Section::Own,
    [
        gauge(
            "drystone_build_info",
            &["version"],
            "Always 1. The label is the Drystone version, followed by a plus sign and the Git \
             commit.",
        ),
        gauge(
            "drystone_finding",
            &["finding", "member_id"],
            "1 while this member has the named finding of `cluster status`. The ID is this \
             member's, except that `link_failing` has the ID of the peer that it cannot call.",
        ),
        gauge("drystone_raft_term", NONE, "This member's current Raft term."),
        gauge(
            "drystone_apply_lag_entries",
            NONE,
            "Entries that this member knows to be committed, and has not applied yet. New \
             proposals are rejected while this value is 5,000 or more. `LAG` in `cluster status` \
             also counts the entries that the member has not received.",
        ),
        gauge(
            "drystone_flushed_index",
            NONE,
            "Index of the newest entry that the store has flushed to disk.",
        ),
        gauge("drystone_inbox_depth", NONE, "Inputs queued for the thread that runs Raft."),
        gauge("drystone_inbox_depth_max", NONE, "Upper limit for drystone_inbox_depth."),
        gauge(
            "drystone_apply_queue_depth",
            NONE,
            "Inputs queued for the thread that applies committed entries.",
        ),
        gauge("drystone_waiters", NONE, "Requests waiting for their proposal to be applied."),
        counter(
            "drystone_refused_total",
            &["reason"],
            "Rejected requests, by reason: `quota` (the storage quota is exceeded) or `queues` \
             (queues are full, or entries are applied too slowly).",
        ),
        gauge(
            "drystone_request_bytes",
            NONE,
            "Bytes of memory held by in-flight requests, unsent responses and watch events.",
        ),
        gauge("drystone_request_bytes_max", NONE, "The same as drystone_client_bytes_max."),
        gauge(
            "drystone_client_bytes",
            NONE,
            "Bytes of memory that clients hold: drystone_request_bytes, plus connections, \
             open streams and watchers.",
        ),
        gauge(
            "drystone_client_bytes_max",
            NONE,
            "The limit for drystone_client_bytes. Clients that hold little may exceed it.",
        ),
        gauge(
            "drystone_lists_reading",
            NONE,
            "Large range requests that are currently reading from the store.",
        ),
        gauge("drystone_leader_priority", &[], "This member's leader priority, from 0 to 100."),
        gauge(
            "drystone_quorum_needs_arbiter",
            &[],
            "1 on the leader if every write has to wait for an arbiter (a member with priority \
             0) because too few other members are keeping up.",
        ),
        gauge(
            "drystone_prefix_quota_bytes",
            &["prefix", "tenant"],
            "Quota of a prefix, folder or tenant, in bytes. On a client port, it needs the \
             monitor privilege.",
        ),
        gauge(
            "drystone_prefix_used_bytes",
            &["prefix", "tenant"],
            "Bytes that count toward the prefix's quota: live data plus history. On a client \
             port, it needs the monitor privilege.",
        ),
        gauge(
            "drystone_prefix_live_bytes",
            &["prefix", "tenant"],
            "Bytes of live data under the prefix. Writes to the prefix may be rejected when this \
             value exceeds 90% of the quota. On a client port, it needs the monitor privilege.",
        ),
        counter(
            "drystone_tenant_delayed_calls_total",
            &["tenant", "limit"],
            "Tenant requests delayed by the `max-write-rate` or `max-read-rate` limit. On a \
             client port, it needs the monitor privilege.",
        ),
        counter(
            "drystone_tenant_requests_total",
            &["tenant"],
            "Requests per tenant. A stream counts as one request. On a client port, it needs the \
             monitor privilege.",
        ),
        counter(
            "drystone_tenant_refused_total",
            &["tenant", "grpc_code"],
            "Tenant requests that failed with `PermissionDenied`, `ResourceExhausted`, \
             `FailedPrecondition` or `Unavailable`. On a client port, it needs the monitor \
             privilege.",
        ),
        gauge(
            "drystone_tenant_request_bytes",
            &["tenant"],
            "The tenant's part of drystone_client_bytes. On a client port, it needs the monitor \
             privilege.",
        ),
        gauge(
            "drystone_tenant_connections",
            &["tenant"],
            "Open connections on which the tenant has sent a request. On a client port, it needs \
             the monitor privilege.",
        ),
        gauge(
            "drystone_tenant_watchers",
            &["tenant"],
            "The tenant's watchers on this member. On a client port, it needs the monitor \
             privilege.",
        ),
        gauge(
            "drystone_tenant_inactive",
            &["tenant", "state"],
            "1 for each tenant that is not active, labeled with the state that `tenant list` \
             shows. On a client port, it needs the monitor privilege.",
        ),
        gauge("drystone_lists_waiting", NONE, "Large range requests waiting for a reader thread."),
        gauge(
            "drystone_live_bytes",
            NONE,
            "Bytes of records and leases that count toward the storage quota.",
        ),
        gauge("drystone_value_cache_bytes", NONE, "Bytes of current values cached in memory."),
        gauge(
            "drystone_value_cache_bytes_max",
            NONE,
            "Upper limit for drystone_value_cache_bytes.",
        ),
        gauge("drystone_watch_queued_bytes", NONE, "Bytes of events queued for watch streams."),
        gauge(
            "drystone_feature_level",
            NONE,
            "The cluster feature level that this member has applied.",
        ),
        gauge(
            "drystone_migration_open",
            NONE,
            "1 while the cluster is in mixed mode, in which it accepts etcd members.",
        ),
        gauge(
            "drystone_migration_etcd_members",
            NONE,
            "Number of members that identify as etcd while the cluster is in mixed mode.",
        ),
        gauge(
            "drystone_migration_differing_members",
            NONE,
            "In mixed mode, the number of members whose data differs from this member's data.",
        ),
        gauge(
            "drystone_migration_equal_hash_seconds",
            NONE,
            "In mixed mode, the Unix time at which this member's hash last matched another \
             member's hash.",
        ),
        counter(
            "drystone_migration_bytes_total",
            &["step"],
            "Bytes of database files received from or sent to etcd, by step: receive, check, \
             copy, compare or send.",
        ),
        gauge(
            "drystone_digest_set_aside",
            NONE,
            "1 while this member is quarantined because its data differs from the data on the \
             majority of members.",
        ),
        gauge(
            "drystone_digest_differing_revision",
            NONE,
            "First revision at which this member's data is known to differ from the data on the \
             majority of members, or 0 if there is none.",
        ),
        gauge(
            "drystone_digest_unconfirmed_seconds",
            NONE,
            "How long this member has gone without confirmation that its data matches the data on \
             a majority of members, or 0 while the match is confirmed.",
        ),
        gauge(
            "drystone_health",
            &["state"],
            "1 for the current state of this member's data: `sound` (healthy), `degraded`, \
             `quarantined`, `catching-up` or `rejoining`.",
        ),
        gauge(
            "drystone_members_of_other_history",
            NONE,
            "Number of peers that this member rejects because they have a different cluster \
             lineage. Lineages differ when some members were restored or bootstrapped again and \
             others were not.",
        ),
        gauge(
            "drystone_log_damaged",
            NONE,
            "1 if the last scan found corruption in this member's WAL.",
        ),
        gauge(
            "drystone_repair_seconds",
            NONE,
            "Unix time at which this member last started repairing itself, or 0 if it never \
             has.",
        ),
        gauge("drystone_audit_failing", NONE, "1 while the audit log cannot be written."),
        gauge(
            "drystone_audit_gap_seconds",
            NONE,
            "Unix time at which this member last omitted changes from its audit log, or 0 if it \
             has omitted none since startup.",
        ),
        gauge(
            "drystone_backup_lag_seconds",
            NONE,
            "Age of the newest state that is known to be restorable from the backup. A follower \
             reports 0 only while its checks find its Raft entries in the backup. Always 0 \
             without --backup-url.",
        ),
        counter("drystone_backup_bytes_total", NONE, "Bytes written to the backup."),
        counter(
            "drystone_backup_failures_total",
            NONE,
            "Failed attempts to write, verify or delete backup data.",
        ),
        gauge(
            "drystone_backup_gap_seconds",
            NONE,
            "Unix time at which this member last found a gap in the backup (states that can \
             never be restored), or 0 if it has found none since startup.",
        ),
        gauge(
            "drystone_backup_log_bytes",
            NONE,
            "Disk space used by WAL segments that this member keeps only because it has not yet \
             confirmed that they are in the backup.",
        ),
        gauge(
            "drystone_backup_base_overdue_seconds",
            NONE,
            "How long the backup's next base image (a full copy of the data) has been overdue. \
             Always 0 on members that are not writing the backup.",
        ),
        gauge(
            "drystone_backup_base_seconds",
            NONE,
            "Unix time at which the backup's newest base image was created, or 0 if this member \
             does not know that time.",
        ),
        gauge(
            "drystone_members",
            &["role"],
            "Number of cluster members, by role (voter or learner).",
        ),
        gauge(
            "drystone_peer_clock_difference_seconds",
            &["To"],
            "The peer's clock minus this member's clock.",
        )
        .open(),
        counter(
            "drystone_peer_dropped_messages_total",
            &["To"],
            "Messages to the peer that were dropped because a queue was full or a stream was \
             lost.",
        )
        .open(),
        gauge(
            "drystone_snapshot_downloads",
            NONE,
            "Number of snapshots that clients are currently downloading.",
        ),
        gauge("drystone_stopping", NONE, "1 while this member is shutting down."),
        histogram(
            "drystone_apply_batch_duration_seconds",
            NONE,
            doubling(0.000_1, 20),
            "Time to apply one batch of entries.",
        ),
        counter("drystone_apply_entries_total", NONE, "Entries applied since startup."),
        counter("drystone_wal_syncs_total", NONE, "Number of WAL syncs."),
        histogram(
            "drystone_wal_batch_appends",
            NONE,
            doubling(1.0, 12),
            "Number of appends made durable per WAL sync.",
        ),
        histogram(
            "drystone_store_flush_duration_seconds",
            NONE,
            doubling(0.001, 14),
            "Time to flush the store to disk.",
        ),
        gauge(
            "drystone_store_memory_table_bytes",
            NONE,
            "Bytes that the store has not flushed to disk yet.",
        ),
        gauge("drystone_store_file_bytes", NONE, "Total size of the store's files in bytes."),
        gauge(
            "drystone_store_block_cache_bytes",
            NONE,
            "Bytes in the store's caches, which hold file blocks and the base values for delta \
             compression.",
        ),
        gauge(
            "drystone_store_compaction_backlog_bytes",
            NONE,
            "Bytes that the store must rewrite to clear its backlog of file compactions.",
        ),
        gauge("drystone_store_compactions_running", NONE, "File compactions in progress."),
        gauge("drystone_store_flushes_running", NONE, "Flushes in progress."),
        gauge(
            "drystone_store_write_rate_bytes_per_second",
            NONE,
            "Write rate limit while the store is throttling writes, or 0 when it is not \
             throttling.",
        ),
        gauge("drystone_store_writes_stopped", NONE, "1 while the store is not accepting writes."),
        gauge("drystone_store_background_errors", NONE, "Failures of the store's background jobs."),
        gauge(
            "drystone_certificate_expiry_seconds",
            &["use"],
            "Unix time at which a certificate in use expires.",
        )
        .open(),
        counter(
            "drystone_client_connections_ended_total",
            &["reason"],
            "Client connections that this member rejected or closed, by reason: `address` (too \
             many connections from one address), `pace` (too many new connections), `memory` \
             (clients have reached their memory limit), `opening` \
             (connection setup failed), `slow` (connection setup was too slow), `flood` (too many \
             frames), `http` (invalid or excessive HTTP), `stuck` (the client does not read \
             responses) or `tenant` (the tenant was removed, is served by another cluster, or has \
             exceeded its share of this member's resources).",
        ),
        counter(
            "drystone_scrape_sampling_seconds_total",
            NONE,
            "Time spent responding to scrapes.",
        ),
    ],
);
