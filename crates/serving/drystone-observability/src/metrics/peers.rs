//! Metrics of other members: round trip times and snapshots.

use drystone_metrics::{Registry, metric};
use drystone_peer::{PeerStatus, Phase, Transfer};
use drystone_types::MemberId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How often to look for new round trip times. Probes are sent less often.
const PROBES_PAUSE: Duration = Duration::from_secs(2);
/// etcd's label for the sender of a snapshot whose message was not read yet.
const UNKNOWN_SENDER: &str = "UNKNOWN_SNAPSHOT_SENDER";

/// Records the round trip times of probes until `stop` is set. `peers` returns the transport's
/// peers.
pub async fn follow_peers(
    registry: Arc<Registry>,
    peers: impl Fn() -> Vec<PeerStatus> + Send,
    mut stop: watch::Receiver<bool>,
) {
    let mut seen: BTreeMap<MemberId, u64> = BTreeMap::new();
    loop {
        let peers = peers();
        seen.retain(|id, _| peers.iter().any(|peer| peer.id == *id));
        for peer in &peers {
            let before = seen.insert(peer.id, peer.probes).unwrap_or_default();
            if let (true, Some(round_trip)) = (peer.probes > before, peer.round_trip) {
                let labels = [&*peer.id.to_string()];
                let name = metric!("etcd_network_peer_round_trip_time_seconds");
                registry.histogram(name, &labels).record(round_trip);
            }
        }
        if tokio::time::timeout(PROBES_PAUSE, stop.changed()).await.is_ok() {
            return;
        }
    }
}

/// Records the phases of a snapshot's transfer.
pub(super) fn transferred(registry: &Registry, transfer: &Transfer) {
    let name = transfer.peer.map(|id| id.to_string());
    let labels = [name.as_deref().unwrap_or(UNKNOWN_SENDER)];
    if !transfer.incoming {
        // The other phases are in the peer's status.
        if let Phase::Done(took) = transfer.phase {
            let name = metric!("etcd_network_snapshot_send_total_duration_seconds");
            registry.histogram(name, &labels).record(took);
        }
        return;
    }
    match transfer.phase {
        Phase::Begun => {
            registry
                .gauge(metric!("etcd_network_snapshot_receive_inflights_total"), &labels)
                .increment(1.0);
            return;
        }
        Phase::Done(took) => {
            registry
                .counter(metric!("etcd_network_snapshot_receive_success"), &labels)
                .increment(1);
            let name = metric!("etcd_network_snapshot_receive_total_duration_seconds");
            registry.histogram(name, &labels).record(took);
            registry
                .histogram(metric!("etcd_snap_db_save_total_duration_seconds"), &[])
                .record(took);
        }
        Phase::Failed => {
            registry
                .counter(metric!("etcd_network_snapshot_receive_failures"), &labels)
                .increment(1);
        }
    }
    if transfer.peer.is_some() {
        registry
            .gauge(metric!("etcd_network_snapshot_receive_inflights_total"), &labels)
            .decrement(1.0);
    }
}

/// Sets the metrics that the transport counts for one peer. `local` is this member.
pub fn sample(registry: &Registry, local: MemberId, peer: &PeerStatus) {
    let local = local.to_string();
    let remote = peer.id.to_string();
    let pair = [&*local, &*remote];
    let one = [&*remote];
    let active = f64::from(u8::from(peer.active_since.is_some()));
    registry.gauge(metric!("etcd_network_active_peers"), &pair).set(active);
    #[expect(clippy::cast_precision_loss, reason = "Prometheus has only floats")]
    let count = |name, labels: &[&str], number: u64| {
        registry.counted_elsewhere(name, labels).set(number as f64);
    };
    count(metric!("etcd_network_disconnected_peers_total"), &pair, peer.disconnects);
    count(metric!("etcd_network_peer_sent_bytes_total"), &one, peer.sent_bytes);
    count(metric!("etcd_network_peer_sent_failures_total"), &one, peer.sent_failures);
    count(metric!("etcd_network_peer_received_bytes_total"), &one, peer.received_bytes);
    count(metric!("etcd_network_peer_received_failures_total"), &one, peer.received_failures);
    count(metric!("drystone_peer_dropped_messages_total"), &one, peer.dropped_messages);
    if peer.snapshots_sent + peer.snapshots_failed + peer.snapshots_in_flight > 0 {
        count(metric!("etcd_network_snapshot_send_success"), &one, peer.snapshots_sent);
        count(metric!("etcd_network_snapshot_send_failures"), &one, peer.snapshots_failed);
        #[expect(clippy::cast_precision_loss, reason = "Prometheus has only floats")]
        let in_flight = peer.snapshots_in_flight as f64;
        registry.gauge(metric!("etcd_network_snapshot_send_inflights_total"), &one).set(in_flight);
    }
    if let Some(nanos) = peer.clock_difference_nanos {
        #[expect(clippy::cast_precision_loss, reason = "a difference of clocks is rough")]
        let seconds = nanos as f64 / 1e9;
        registry.gauge(metric!("drystone_peer_clock_difference_seconds"), &one).set(seconds);
    }
}
