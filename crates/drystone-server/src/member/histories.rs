//! The histories that the other members have named ([`History`]).

use drystone_member::health::{History, Mismatch};
use drystone_peer::PeerHistory;
use drystone_types::MemberId;
use parking_lot::RwLock;
use std::collections::BTreeMap;

/// Far more than a cluster has members. Any peer can name any id.
const PEERS_MAX: usize = 1_024;

/// The last history of each peer that has named one.
#[derive(Debug, Default)]
pub(crate) struct PeerHistories(RwLock<BTreeMap<MemberId, History>>);

impl PeerHistories {
    pub(crate) fn get(&self, peer: MemberId) -> Option<History> {
        self.0.read().get(&peer).copied()
    }

    pub(crate) fn set(&self, peer: MemberId, named: PeerHistory<'_>) {
        let history = match named {
            PeerHistory::Named(text) => History::parse(text),
            PeerHistory::Restored(state) => Some(History::restored_from(state)),
            PeerHistory::Unknown => None,
        };
        let mut histories = self.0.write();
        let Some(history) = history else {
            histories.remove(&peer);
            return;
        };
        if histories.len() >= PEERS_MAX {
            // Members name theirs again with their next request.
            histories.clear();
        }
        histories.insert(peer, history);
    }
}

/// The reason for a refusal, for the logs of both members.
pub(crate) fn explain(mismatch: Mismatch) -> &'static str {
    match mismatch {
        Mismatch::OnlyOneRestored => "only one of the two members was restored from a backup",
        Mismatch::RestoredFromOtherData => "restored from other data",
        Mismatch::StartedTwice => {
            "the cluster was founded, restored or forced twice, and the two members are of different ones"
        }
        Mismatch::NotShownRestored => {
            "one member was restored, and the other one has not shown that it was restored too"
        }
    }
}
