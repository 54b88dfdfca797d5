//! Where the data of this member and of the others comes from ([`History`]), and whom it refuses for that.

use super::Cluster;
use drystone_machine::Member;
use drystone_member::health::{CommittedTerms, History, Mismatch};
use drystone_peer::Fetch;
use drystone_types::MemberId;
use parking_lot::RwLock;
use std::collections::BTreeMap;

/// Far more than a cluster has members. Any peer can name any id.
const PEERS_MAX: usize = 1_024;

/// What the members are known to have committed.
#[derive(Debug)]
pub(crate) struct Histories {
    /// What this member has committed.
    pub(crate) terms: RwLock<CommittedTerms>,
    /// The voters after the log of its start; none if it had no entries.
    first_voters: Vec<MemberId>,
    pub(crate) peers: PeerHistories,
}

impl Histories {
    pub(super) fn new(terms: CommittedTerms, first_voters: Vec<MemberId>) -> Self {
        Self { terms: RwLock::new(terms), first_voters, peers: PeerHistories::default() }
    }
}

impl Cluster {
    /// Where this member's data comes from.
    pub(crate) fn history(&self) -> History {
        let has_log = !self.histories.first_voters.is_empty();
        History::of(self.member, &self.membership(), has_log, self.is_replaying())
    }

    /// Its history and its committed terms, as it names them to peers.
    pub(crate) fn history_text(&self) -> String {
        let history = self.history();
        format!("{history} {}", self.histories.terms.read())
    }

    /// Why this member drops the messages of `peer`.
    pub(crate) fn refuses(&self, peer: MemberId) -> Option<Mismatch> {
        let is_removed = self.membership().is_removed(peer);
        // A forced member applies the removals before its new history id.
        if is_removed && self.config.force_new_cluster && !self.lifecycle.is_ready() {
            return Some(Mismatch::StartedTwice);
        }

        let mismatch = self.history().refuses(self.histories.peers.get(peer).as_ref());
        let is_forked = || self.histories.peers.contradicts(peer, &self.histories.terms.read());
        let mismatch = mismatch.or_else(|| is_forked().then_some(Mismatch::Forked))?;
        if is_removed {
            // A removal applies only within one lineage: the peer may have the only copy of another.
            return (mismatch != Mismatch::NotShownRestored).then_some(mismatch);
        }

        // A member that began alone must get the message of the real leader, at which it exits: else it
        // would go on serving beside them.
        let is_alone = self.histories.first_voters == [self.member] && self.is_only_voter();
        (!is_alone).then_some(mismatch)
    }

    /// How the members differ that have named another history.
    pub(crate) fn mismatches(&self) -> Vec<Mismatch> {
        let membership = self.membership();
        let members = membership.members().map(Member::member_id);
        let named = members.filter(|id| self.histories.peers.get(*id).is_some());
        named.filter_map(|id| self.refuses(id)).collect()
    }

    /// The members that have committed other entries than this one.
    pub(crate) fn forked_members(&self) -> Vec<MemberId> {
        let membership = self.membership();
        let members = membership.members().map(Member::member_id);
        members.filter(|id| self.refuses(*id) == Some(Mismatch::Forked)).collect()
    }

    /// Whether a fork leaves no quorum on this member's side.
    pub(crate) fn is_in_minority_of_fork(&self) -> bool {
        let voters = self.membership().conf_state().voters;
        let forked = self.forked_members().into_iter().filter(|id| voters.contains(id)).count();
        forked > 0 && 2 * forked >= voters.len()
    }

    /// For comparisons of data, which members with another history refuse.
    pub(crate) fn fetch_in_history(&self) -> Fetch {
        self.fetch.sent_by(self.member, &self.history_text())
    }
}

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

    pub(crate) fn set(&self, peer: MemberId, named: Option<&str>) {
        let history = named.and_then(History::parse);
        let terms = named.map(CommittedTerms::parse).unwrap_or_default();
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
pub(crate) const FORKED: &str = "the members have committed different entries. This can happen \
     when a majority is started from old copies of their data directories. No member discards its \
     data automatically. To keep the majority's data, replace the members in the minority. To \
     keep a minority member's data, stop all members, start that member with --force-new-cluster, \
     and add the others again with empty data directories";

/// The reason for a refusal, for the logs of both members.
pub(crate) fn explain(mismatch: Mismatch) -> &'static str {
    match mismatch {
        Mismatch::OnlyOneRestored => {
            "only one of the two members was restored from a backup, so they belong to different \
             cluster lineages. This error also occurs if a member was restored by etcdutl and \
             then started in mixed mode. In that case, restore that member again with \
             `drystone utl snapshot restore`"
        }
        Mismatch::RestoredFromOtherData => "restored from other data",
        Mismatch::StartedTwice => {
            "the two members belong to different cluster lineages, because the cluster was \
             bootstrapped, restored or restarted with --force-new-cluster twice"
        }
        Mismatch::NotShownRestored => {
            "one member was restored, and the other has not confirmed that it was restored too"
        }
        Mismatch::Forked => FORKED,
    }
}
