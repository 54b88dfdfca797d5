//! The connections to the other members.

use drystone_config::Config;
use drystone_machine::Membership;
use drystone_peer::{PeerUrl, Transport};
use std::time::Duration;

/// The timeout for connecting to a member, without the TLS handshake (etcd's `PeerDialTimeout`).
pub(crate) fn dial_timeout(config: &Config) -> Duration {
    Duration::from_secs(1) + config.election_timeout()
}

/// The timeout for a whole request on a new connection, which takes several round trips. It is `usual`, unless the
/// election timeout shows that the members are far apart.
pub(crate) fn call_timeout(config: &Config, usual: Duration) -> Duration {
    usual.max(dial_timeout(config))
}

/// Connects the transport to exactly the current members.
pub(crate) fn follow(transport: &Transport, membership: &Membership) {
    for status in transport.peers() {
        if membership.is_removed(status.id) {
            transport.remove_peer(status.id);
        }
    }
    for member in membership.members() {
        drystone_logging::name_member(member.id, &member.name);
        transport.add_peer(member.member_id(), parse_urls(&member.peer_urls));
    }
}

/// The valid ones of a member's peer URLs.
pub(crate) fn parse_urls<'a>(urls: impl IntoIterator<Item = &'a String>) -> Vec<PeerUrl> {
    urls.into_iter().filter_map(|url| url.parse().ok()).collect()
}
