//! Complete transports over loopback.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod bounds;
mod damage;
mod etcd;
mod forwards;
mod harness;
mod large_packets;
mod late_proposals;
mod refusals;
mod requests;
mod slow_handshakes;
mod snapshots;
mod streams;
mod urls;
