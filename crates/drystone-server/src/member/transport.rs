//! The connections to the other members.

use drystone_machine::Membership;
use drystone_peer::{PeerUrl, Transport};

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
