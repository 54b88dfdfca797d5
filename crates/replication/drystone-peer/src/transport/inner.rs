//! What the transport shares with its listener: the known peers.

use crate::PeerUrl;
use crate::peer::{Peer, Shared};
use drystone_types::MemberId;
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Semaphore;

#[derive(Default)]
pub(super) struct KnownPeers {
    pub(super) peers: BTreeMap<MemberId, Arc<Peer>>,
    pub(super) remotes: BTreeMap<MemberId, Arc<Peer>>,
    pub(super) stopped: bool,
}

pub(crate) struct Inner {
    pub(crate) shared: Arc<Shared>,
    pub(crate) snapshot_receives: Arc<Semaphore>,
    pub(super) known_peers: RwLock<KnownPeers>,
}

impl Inner {
    /// A member by its id.
    pub(crate) fn peer(&self, id: MemberId) -> Option<Arc<Peer>> {
        self.known_peers.read().peers.get(&id).cloned()
    }

    /// A member or a remote by its id.
    pub(crate) fn peer_or_remote(&self, id: MemberId) -> Option<Arc<Peer>> {
        let known_peers = self.known_peers.read();
        known_peers.peers.get(&id).or_else(|| known_peers.remotes.get(&id)).cloned()
    }

    pub(crate) fn reachable(&self) -> Vec<MemberId> {
        let known_peers = self.known_peers.read();
        known_peers.peers.values().filter(|peer| peer.is_reachable()).map(|peer| peer.id).collect()
    }

    pub(crate) fn add_remote(&self, id: MemberId, urls: Vec<PeerUrl>) {
        if id.is_none() || id == self.shared.config.member || self.peer_or_remote(id).is_some() {
            return;
        }
        if self.shared.handler.inbox.is_removed(id) {
            return;
        }
        let mut known_peers = self.known_peers.write();
        let known = known_peers.peers.contains_key(&id) || known_peers.remotes.contains_key(&id);
        if known
            || known_peers.stopped
            || known_peers.remotes.len() >= self.shared.config.remotes_max
        {
            return;
        }
        tracing::info!(remote = %id, "added remote peer");
        known_peers.remotes.insert(id, Peer::start(&self.shared, id, urls, false));
    }
}
