//! Keeps calling the members that `utl recover` has removed, until they are back.
//!
//! A first member that has lost its disk learns of its cluster only from such calls (see `bootstrap/founding.rs`).
//! Without them, it would bootstrap an empty cluster with the same ID when its machine comes back.

use crate::member::cluster::Cluster;
use crate::member::transport::parse_urls;
use crate::periodic::sleep_unless_stopped;
use drystone_machine::{Member, Membership};
use drystone_types::MemberId;
use futures::future::join_all;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;

/// As often as members redial each other, because a starting member listens only briefly.
const INTERVAL: Duration = Duration::from_millis(100);
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// A recovery restarts the whole process, which has one member.
static LEFT_OUT: OnceLock<Vec<Member>> = OnceLock::new();

/// Call this with the members from before the recovery.
pub(super) fn remember(membership: &Membership, own: MemberId) {
    let others = membership.members().filter(|member| member.member_id() != own);
    LEFT_OUT.get_or_init(|| others.cloned().collect());
}

pub(crate) async fn call(cluster: Arc<Cluster>, stop: watch::Receiver<bool>) {
    let members = LEFT_OUT.get().into_iter().flatten();
    join_all(members.map(|member| call_until_back(&cluster, member, stop.clone()))).await;
}

async fn call_until_back(cluster: &Cluster, old: &Member, mut stop: watch::Receiver<bool>) {
    let fetch = cluster.fetch.with_timeout(CALL_TIMEOUT).with_own_handshake_time();
    let urls = parse_urls(&old.peer_urls);
    while sleep_unless_stopped(INTERVAL, &mut stop).await {
        let members = cluster.members();
        let is_successor =
            |it: &Member| it.id != old.id && (it.name == old.name || it.peer_urls == old.peer_urls);
        let Some(own) = members.iter().find(|it| it.member_id() == cluster.member) else { return };
        if members.iter().any(is_successor) {
            return;
        }

        let own_urls = parse_urls(&own.peer_urls);
        join_all(urls.iter().map(|url| fetch.announce(url, cluster.id, &own_urls))).await;
    }
}
