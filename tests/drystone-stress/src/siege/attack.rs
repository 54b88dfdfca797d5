//! The attacks: what each does on one connection, and how many connections it has.

use super::attacker::{Stream, Target};
use super::{floods, slow_clients, slow_readers};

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
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attack {
    SilentTcp,
    HttpDrip,
    PrefaceDrip,
    RapidReset,
    LateReset,
    Settings,
    Ping,
    PingUnread,
    PingAck,
    Continuation,
    EmptyData,
    WindowUpdate,
    Priority,
    HeaderLists,
    Hpack,
    StuckLists,
    StuckWatches,
    StuckUploads,
    Churn,
    Idle,
    HalfHandshake,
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

/// Names that were replaced. A filter may still use them.
const FORMER_NAMES: [(&str, &str); 4] = [
    ("PING, unexpected acknowledgements", "PING, answers never asked for"),
    ("lists, answers not read", "lists nobody reads"),
    ("watches, events not read", "watches nobody reads"),
    ("connections opened and closed", "connections that come and go"),
];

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
        self.attack == Attack::Idle
    }

    /// Whether a user's filter selects this one.
    pub(super) fn is_called(&self, only: &str) -> bool {
        let former =
            FORMER_NAMES.iter().any(|(name, former)| *name == self.name && former.contains(only));
        former || self.name.contains(only)
    }
}

/// All attacks, those without TLS first.
pub(super) const PLANS: [Plan; 25] = [
    plan(Attack::SilentTcp, "TCP, silent", Transport::Plain, 1_000),
    plan(Attack::HttpDrip, "HTTP/1, header drip", Transport::Plain, 500),
    plan(Attack::PrefaceDrip, "HTTP/2, preface drip", Transport::Plain, 500),
    plan(Attack::RapidReset, "rapid reset", Transport::Plain, FEW).calling(),
    plan(Attack::LateReset, "reset of calls under way", Transport::Plain, FEW).calling(),
    plan(Attack::Settings, "SETTINGS", Transport::Plain, FEW),
    plan(Attack::Ping, "PING", Transport::Plain, FEW),
    plan(Attack::PingUnread, "PING, answers not read", Transport::Plain, FEW),
    plan(Attack::PingAck, "PING, unexpected acknowledgements", Transport::Plain, FEW),
    plan(Attack::Continuation, "CONTINUATION", Transport::Plain, FEW),
    plan(Attack::EmptyData, "empty DATA", Transport::Plain, FEW).calling(),
    plan(Attack::WindowUpdate, "WINDOW_UPDATE", Transport::Plain, FEW),
    plan(Attack::Priority, "PRIORITY", Transport::Plain, FEW),
    plan(Attack::HeaderLists, "header bomb, long lists", Transport::Plain, FEW).calling(),
    plan(Attack::Hpack, "header bomb, HPACK", Transport::Plain, FEW).calling(),
    plan(Attack::StuckLists, "lists, answers not read", Transport::Plain, FEW).calling(),
    plan(Attack::StuckWatches, "watches, events not read", Transport::Plain, FEW).calling(),
    plan(Attack::StuckUploads, "requests that do not end", Transport::Plain, FEW).calling(),
    plan(Attack::Churn, "connections opened and closed", Transport::Plain, FEW),
    plan(Attack::Idle, "10,000 idle connections", Transport::Plain, 10_000).from(16),
    plan(Attack::HalfHandshake, "TLS, half a handshake", Transport::TcpToTls, 1_000),
    plan(Attack::Handshakes, "TLS, handshakes without a certificate", Transport::TcpToTls, FEW),
    plan(Attack::Settings, "SETTINGS over TLS", Transport::Tls, FEW),
    plan(Attack::HeaderLists, "header bomb over TLS", Transport::Tls, FEW).calling(),
    plan(Attack::Idle, "1,000 idle connections over TLS", Transport::Tls, 1_000).from(16),
];

impl Attack {
    /// Runs the attack on one connection until the server closes it.
    pub(super) async fn run(self, target: &Target, stream: Stream) {
        match self {
            Attack::SilentTcp => slow_clients::silence(stream, b"").await,
            Attack::HttpDrip => slow_clients::http_drip(stream).await,
            Attack::PrefaceDrip => slow_clients::preface_drip(stream).await,
            Attack::Idle => slow_clients::idle(&target.counters, stream).await,
            Attack::HalfHandshake => slow_clients::half_handshake(stream).await,
            Attack::Handshakes => target.handshake_without_certificate(stream).await,
            Attack::Churn => slow_clients::connect_and_close(stream).await,
            Attack::StuckLists => slow_readers::lists(&target.counters, stream).await,
            Attack::StuckWatches => slow_readers::watches(&target.counters, stream).await,
            Attack::StuckUploads => slow_readers::uploads(&target.counters, stream).await,
            Attack::PingUnread => floods::unread(stream, floods::pings()).await,
            Attack::RapidReset => floods::rapid_resets(&target.counters, stream).await,
            Attack::LateReset => floods::late_resets(&target.counters, stream).await,
            Attack::HeaderLists => floods::header_lists(&target.counters, stream).await,
            Attack::Hpack => floods::hpack_bombs(&target.counters, stream).await,
            Attack::Settings => {
                floods::repeat(&target.counters, stream, vec![], floods::settings()).await;
            }
            Attack::Ping => floods::repeat(&target.counters, stream, vec![], floods::pings()).await,
            Attack::PingAck => {
                floods::repeat(&target.counters, stream, vec![], floods::ping_answers()).await;
            }
            Attack::Priority => {
                floods::repeat(&target.counters, stream, vec![], floods::priorities()).await;
            }
            Attack::Continuation => {
                let (begun, more) = floods::continuations();
                floods::repeat(&target.counters, stream, begun, more).await;
            }
            Attack::EmptyData => {
                let (begun, more) = floods::empty_data();
                floods::repeat(&target.counters, stream, begun, more).await;
            }
            Attack::WindowUpdate => {
                floods::repeat(&target.counters, stream, vec![], floods::window_updates()).await;
            }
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
