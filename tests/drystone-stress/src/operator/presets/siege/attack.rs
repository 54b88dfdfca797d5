//! The attacks: what each does on one connection, and how many connections it has.

use super::attacker::{Stream, Target};
use super::floods::{self, Pieces};
use super::slow_clients::{self, HALF_GREETING};
use super::slow_readers;
use Attack::{Churn, Flood, Handshakes, HttpDrip, Idle, PingUnread, PrefaceDrip, Silent};
use Attack::{StuckLists, StuckUploads, StuckWatches};
use Transport::{Plain, TcpToTls, Tls};

/// How an attack connects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transport {
    Plain,
    /// The attacker has a certificate that the server takes.
    Tls,
    /// Plain TCP to a TLS listener: the attack is on the handshake.
    TcpToTls,
}

/// A kind of denial-of-service attack.
#[derive(Clone, Copy, Debug)]
pub(super) enum Attack {
    /// Sends these bytes, and nothing more.
    Silent(&'static [u8]),
    /// Sends as much as the server reads, and reads its responses.
    Flood(fn() -> Pieces),
    HttpDrip,
    PrefaceDrip,
    PingUnread,
    StuckLists,
    StuckWatches,
    StuckUploads,
    Churn,
    Idle,
    Handshakes,
}

/// An attack with its size.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    pub(super) attack: Attack,
    pub(super) name: &'static str,
    pub(super) transport: Transport,
    /// Concurrent connections.
    pub(super) connections: usize,
    /// Addresses that they come from.
    pub(super) addresses: u8,
    /// Whether it makes calls, whose bytes have a limit of their own.
    pub(super) calls: bool,
}

/// Connections of an attack that does not depend on their number.
const FEW: usize = 16;

const fn plan(
    attack: Attack,
    name: &'static str,
    transport: Transport,
    connections: usize,
) -> Plan {
    Plan { attack, name, transport, connections, addresses: 4, calls: false }
}

impl Plan {
    const fn calling(self) -> Plan {
        Plan { calls: true, ..self }
    }

    const fn from(self, addresses: u8) -> Plan {
        Plan { addresses, ..self }
    }

    /// Whether each connection waits for the server's SETTINGS frame.
    pub(super) fn waits_for_settings(&self) -> bool {
        matches!(self.attack, Idle)
    }
}

/// All attacks, those without TLS first.
pub(super) const PLANS: [Plan; 25] = [
    plan(Silent(b""), "TCP, silent", Plain, 1_000),
    plan(HttpDrip, "HTTP/1, header drip", Plain, 500),
    plan(PrefaceDrip, "HTTP/2, preface drip", Plain, 500),
    plan(Flood(floods::rapid_resets), "rapid reset", Plain, FEW).calling(),
    plan(Flood(floods::late_resets), "reset of calls under way", Plain, FEW).calling(),
    plan(Flood(floods::settings), "SETTINGS", Plain, FEW),
    plan(Flood(floods::pings), "PING", Plain, FEW),
    plan(PingUnread, "PING, answers not read", Plain, FEW),
    plan(Flood(floods::ping_answers), "PING, unexpected acknowledgements", Plain, FEW),
    plan(Flood(floods::continuations), "CONTINUATION", Plain, FEW),
    plan(Flood(floods::empty_data), "empty DATA", Plain, FEW).calling(),
    plan(Flood(floods::window_updates), "WINDOW_UPDATE", Plain, FEW),
    plan(Flood(floods::priorities), "PRIORITY", Plain, FEW),
    plan(Flood(floods::header_lists), "header bomb, long lists", Plain, FEW).calling(),
    plan(Flood(floods::hpack_bombs), "header bomb, HPACK", Plain, FEW).calling(),
    plan(StuckLists, "lists, answers not read", Plain, FEW).calling(),
    plan(StuckWatches, "watches, events not read", Plain, FEW).calling(),
    plan(StuckUploads, "requests that do not end", Plain, FEW).calling(),
    plan(Churn, "connections opened and closed", Plain, FEW),
    plan(Idle, "10,000 idle connections", Plain, 10_000).from(16),
    plan(Silent(&HALF_GREETING), "TLS, half a handshake", TcpToTls, 1_000),
    plan(Handshakes, "TLS, handshakes without a certificate", TcpToTls, FEW),
    plan(Flood(floods::settings), "SETTINGS over TLS", Tls, FEW),
    plan(Flood(floods::header_lists), "header bomb over TLS", Tls, FEW).calling(),
    plan(Idle, "1,000 idle connections over TLS", Tls, 1_000).from(16),
];

impl Attack {
    /// Runs the attack on one connection until the server closes it.
    pub(super) async fn run(self, target: &Target, mut stream: Stream) {
        match self {
            Silent(first) => slow_clients::silence(stream, first).await,
            Flood(pieces) => floods::flood(&target.counters, stream, pieces()).await,
            HttpDrip => slow_clients::http_drip(stream).await,
            PrefaceDrip => slow_clients::preface_drip(stream).await,
            PingUnread => target.counters.send(&mut stream, floods::pings()).await,
            StuckLists => slow_readers::lists(&target.counters, stream).await,
            StuckWatches => slow_readers::watches(&target.counters, stream).await,
            StuckUploads => slow_readers::uploads(&target.counters, stream).await,
            Churn => slow_clients::connect_and_close(stream).await,
            Idle => slow_clients::idle(&target.counters, stream).await,
            Handshakes => target.handshake_without_certificate(stream).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique() {
        for (n, plan) in PLANS.iter().enumerate() {
            assert!(PLANS[n + 1..].iter().all(|other| other.name != plan.name), "{plan:?}");
            assert!(plan.connections >= usize::from(plan.addresses), "{plan:?}");
        }
    }
}
