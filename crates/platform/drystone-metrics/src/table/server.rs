//! The member, consensus and applying.

use super::of;
use crate::family::{Family, NONE, Section, counter, doubling, gauge, histogram};

pub(super) const FAMILIES: [Family; 36] = of(
    Section::Server,
    [
        gauge("etcd_server_has_leader", NONE, "1 if this member has a leader."),
        gauge("etcd_server_is_leader", NONE, "1 if this member is the leader."),
        gauge("etcd_server_is_learner", NONE, "1 if this member is a learner."),
        counter(
            "etcd_server_leader_changes_seen_total",
            NONE,
            "Number of leader changes seen by this member.",
        ),
        counter(
            "etcd_server_learner_promote_successes",
            NONE,
            "Successful learner promotions while this member was the leader.",
        ),
        counter(
            "etcd_server_learner_promote_failures",
            &["Reason"],
            "Failed learner promotions while this member was the leader, by error.",
        )
        .open(),
        counter(
            "etcd_server_heartbeat_send_failures_total",
            NONE,
            "Number of times that the leader's heartbeat was late by more than one heartbeat \
             interval.",
        ),
        gauge(
            "etcd_server_snapshot_apply_in_progress_total",
            NONE,
            "1 while this member is installing a received snapshot.",
        ),
        gauge(
            "etcd_server_proposals_committed_total",
            NONE,
            "Index of the newest committed entry.",
        ),
        gauge("etcd_server_proposals_applied_total", NONE, "Index of the newest applied entry."),
        gauge("etcd_server_proposals_pending", NONE, "Proposals waiting for a result."),
        counter(
            "etcd_server_proposals_failed_total",
            NONE,
            "Proposals that failed without a result.",
        ),
        histogram(
            "etcd_server_request_duration_seconds",
            &["type", "success"],
            doubling(0.001, 14),
            "Server-side latency of proposals and reads, by request type.",
        ),
        histogram(
            "etcd_server_apply_duration_seconds",
            &["version", "op", "success"],
            doubling(0.000_1, 20),
            "Time to apply one entry, by request type.",
        )
        .nearest(
            "entries are applied in batches, and each entry is assigned its share of the \
             batch's time",
        ),
        histogram(
            "etcd_server_range_duration_seconds",
            &["success"],
            doubling(0.000_1, 20),
            "Time that a read spends in the store.",
        ),
        counter(
            "etcd_server_slow_apply_total",
            NONE,
            "Entries that took longer to apply than --warning-apply-duration.",
        )
        .nearest("counts batches instead of entries"),
        counter(
            "etcd_server_slow_read_indexes_total",
            NONE,
            "Linearizable reads for which the leader's confirmation took longer than half a second.",
        ),
        counter(
            "etcd_server_read_indexes_failed_total",
            NONE,
            "Linearizable reads that were not confirmed by a quorum.",
        ),
        counter(
            "etcd_server_client_requests_total",
            &["type", "client_api_version"],
            "Client requests, by the API version that the client reports.",
        )
        .open(),
        gauge(
            "etcd_server_quota_backend_bytes",
            NONE,
            "Storage quota in bytes. Writes are rejected when the data reaches this size.",
        ),
        gauge(
            "etcd_server_version",
            &["server_version"],
            "Always 1. The label is the etcd version that this member reports.",
        ),
        gauge(
            "etcd_server_go_version",
            &["server_go_version"],
            "Always 1. The label is the compiler version.",
        )
        .nearest("the rustc version"),
        gauge(
            "etcd_server_id",
            &["server_id"],
            "Always 1. The label is this member's ID in hexadecimal.",
        ),
        gauge(
            "etcd_server_feature_enabled",
            &["name", "stage"],
            "1 if the feature gate is enabled, 0 if it is disabled.",
        ),
        counter("etcd_server_health_success", NONE, "Successful /health checks."),
        counter("etcd_server_health_failures", NONE, "Failed /health checks."),
        gauge(
            "etcd_server_healthcheck",
            &["type", "name"],
            "Latest result of each /livez and /readyz check; 1 means healthy.",
        ),
        counter(
            "etcd_server_healthchecks_total",
            &["type", "name", "status"],
            "Number of /livez and /readyz checks, by result.",
        ),
        gauge(
            "etcd_cluster_version",
            &["cluster_version"],
            "1 for the current cluster version, 0 for previous versions.",
        ),
        gauge(
            "etcd_debugging_server_alarms",
            &["server_id", "alarm_type"],
            "1 for an active alarm, 0 for a cleared alarm.",
        )
        .open(),
        counter(
            "etcd_debugging_server_lease_expired_total",
            NONE,
            "Leases that expired while this member was the leader.",
        ),
        histogram(
            "etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds",
            NONE,
            doubling(0.001, 14),
            "Time to send a response with events on a watch stream.",
        ),
        histogram(
            "etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds",
            NONE,
            doubling(0.001, 14),
            "Time to send a response with events on a watch stream, divided by the number of \
             events.",
        ),
        histogram(
            "etcd_debugging_server_watch_send_loop_control_stream_duration_seconds",
            NONE,
            doubling(0.001, 14),
            "Time to send the response to a create or cancel request on a watch stream.",
        ),
        histogram(
            "etcd_debugging_server_watch_send_loop_progress_duration_seconds",
            NONE,
            doubling(0.001, 14),
            "Time to send a progress notification on a watch stream.",
        ),
        gauge(
            "etcd_debugging_auth_revision",
            NONE,
            "Current auth revision, which increases when users or roles change.",
        ),
    ],
);
