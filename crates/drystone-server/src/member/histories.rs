//! The histories that the other members have named ([`History`]).

use drystone_member::health::{CommittedTerms, History, Mismatch};
use drystone_peer::PeerHistory;
use drystone_types::MemberId;
use parking_lot::RwLock;
use std::collections::BTreeMap;

/// Far more than a cluster has members. Any peer can name any id.
const PEERS_MAX: usize = 1_024;

/// The last history of each peer that has named one.
#[derive(Debug, Default)]
pub(crate) struct PeerHistories(RwLock<BTreeMap<MemberId, Named>>);

#[derive(Debug)]
struct Named {
    history: History,
    terms: CommittedTerms,
}

impl PeerHistories {
    pub(crate) fn get(&self, peer: MemberId) -> Option<History> {
        self.0.read().get(&peer).map(|named| named.history)
    }

    /// Whether `peer` has named committed entries that contradict `own`.
    pub(crate) fn contradicts(&self, peer: MemberId, own: &CommittedTerms) -> bool {
        self.0.read().get(&peer).is_some_and(|named| own.contradicts(&named.terms))
    }

    pub(crate) fn set(&self, peer: MemberId, named: PeerHistory<'_>) {
        let history = match named {
            PeerHistory::Named(text) => History::parse(text),
            PeerHistory::Restored(state) => Some(History::restored_from(state)),
            PeerHistory::Unknown => None,
        };
        let terms = match named {
            PeerHistory::Named(text) => CommittedTerms::parse(text),
            PeerHistory::Restored(_) | PeerHistory::Unknown => CommittedTerms::default(),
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
        histories.insert(peer, Named { history, terms });
    }
}

/// What a fork is, and what an operator can do.
pub(crate) const FORKED: &str = "the members have committed different entries, as when a majority was \
    started from old copies of their data directories. Each side keeps its data. To keep the majority's, \
    replace the other members. To keep that of another member, stop all, start it with \
    --force-new-cluster, and add the others again with empty data directories";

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
        Mismatch::Forked => FORKED,
    }
}
