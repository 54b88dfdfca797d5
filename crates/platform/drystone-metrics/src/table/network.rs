//! Other members and clients' bytes.

use super::of;
use crate::family::{Family, NONE, Section, counter, doubling, gauge, histogram};

pub(super) const FAMILIES: [Family; 18] = of(
    Section::Network,
    [
        gauge(
            "etcd_network_active_peers",
            &["Local", "Remote"],
            "1 while requests to the peer succeed.",
        )
        .open(),
        gauge(
            "etcd_network_known_peers",
            &["Local", "Remote"],
            "1 for each current cluster member, including this member, and 0 for former \
             members.",
        )
        .open(),
        counter(
            "etcd_network_disconnected_peers_total",
            &["Local", "Remote"],
            "Number of times that requests to the peer started failing.",
        )
        .open(),
        counter(
            "etcd_network_peer_sent_bytes_total",
            &["To"],
            "Bytes of messages sent to the peer.",
        )
        .open(),
        counter("etcd_network_peer_sent_failures_total", &["To"], "Failed requests to the peer.")
            .open(),
        counter(
            "etcd_network_peer_received_bytes_total",
            &["From"],
            "Bytes of messages received from the peer.",
        )
        .open(),
        counter(
            "etcd_network_peer_received_failures_total",
            &["From"],
            "Messages from the peer that were malformed or rejected.",
        )
        .open(),
        histogram(
            "etcd_network_peer_round_trip_time_seconds",
            &["To"],
            doubling(0.000_1, 16),
            "Smoothed round-trip time of probes to the peer.",
        )
        .open(),
        counter(
            "etcd_network_client_grpc_sent_bytes_total",
            NONE,
            "Bytes of responses sent to clients.",
        ),
        counter(
            "etcd_network_client_grpc_received_bytes_total",
            NONE,
            "Bytes of requests received from clients.",
        ),
        counter(
            "etcd_network_snapshot_send_success",
            &["To"],
            "Snapshots sent to the peer and installed there.",
        )
        .open(),
        counter(
            "etcd_network_snapshot_send_failures",
            &["To"],
            "Snapshots sent to the peer but not installed there.",
        )
        .open(),
        gauge(
            "etcd_network_snapshot_send_inflights_total",
            &["To"],
            "Snapshots currently being sent to the peer.",
        )
        .open(),
        histogram(
            "etcd_network_snapshot_send_total_duration_seconds",
            &["To"],
            doubling(0.1, 10),
            "Time to send a snapshot to the peer.",
        )
        .open(),
        counter(
            "etcd_network_snapshot_receive_success",
            &["From"],
            "Snapshots received from the peer.",
        )
        .open(),
        counter(
            "etcd_network_snapshot_receive_failures",
            &["From"],
            "Snapshots from the peer that were interrupted or rejected.",
        )
        .open(),
        gauge(
            "etcd_network_snapshot_receive_inflights_total",
            &["From"],
            "Snapshots currently being received from the peer.",
        )
        .open(),
        histogram(
            "etcd_network_snapshot_receive_total_duration_seconds",
            &["From"],
            doubling(0.1, 10),
            "Time to receive a snapshot from the peer.",
        )
        .open(),
    ],
);
