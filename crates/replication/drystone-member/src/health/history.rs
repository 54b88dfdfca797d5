//! Whether two members with equal cluster ids belong together.
//!
//! Raft takes two entries with one index and term for equal. That holds within one cluster, but not
//! after an operator has restored some members, or founded the cluster again, while others kept their
//! data. A member would then apply the entries of one cluster to the data of another. So members tell
//! each other how their data began, and drop the messages of those whose data began differently.

use drystone_machine::{HistoryId, Membership, Migration};
use drystone_probe::mutant;
use drystone_types::MemberId;
use std::fmt;

/// What a member knows about where its data comes from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// False while it has no data: it gets everything from a leader, of whatever history.
    has_data: bool,
    restored_state: Option<u64>,
    first_request: Option<u64>,
    id: HistoryId,
    /// Its cluster is or was open to etcd, whose members drop the records of the origin.
    has_migrated: bool,
    is_open: bool,
    is_restored_by_etcd: bool,
    /// Whether a member has published itself in its cluster. It is not sent to peers.
    has_run: bool,
}

/// How the histories of two members differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// One was restored from a backup, and the other one was not.
    OnlyOneRestored,
    /// They were restored from different data.
    RestoredFromOtherData,
    /// Their cluster was founded, restored or forced twice.
    StartedTwice,
    /// This member was restored, and the peer has not shown that it was too.
    NotShownRestored,
    /// Their data began alike, but their [`CommittedTerms`](super::CommittedTerms) contradict each other.
    Forked,
}

impl History {
    /// The history of the member `own`, which has applied `membership`. `has_log` is true if its log
    /// had entries at its start. `is_replaying` is true from a repair until it has caught up.
    #[must_use]
    pub fn of(own: MemberId, membership: &Membership, has_log: bool, is_replaying: bool) -> Self {
        let origin = membership.origin();
        // A log may hold several ids, one after each `--force-new-cluster`. That removes all other
        // members, so a new member is past the last one when it has applied its own addition.
        let is_id_final = membership.member(own).is_some() && !is_replaying;
        Self {
            has_data: has_log
                || origin.restored_state.is_some()
                || membership.members().next().is_some(),
            restored_state: origin.restored_state,
            first_request: origin.first_request,
            id: if is_id_final { membership.history() } else { HistoryId::NONE },
            has_migrated: membership.migration() != Migration::Never,
            is_open: membership.is_open_to_etcd(),
            is_restored_by_etcd: origin.is_restored_by_etcd,
            has_run: membership.has_published_member(),
        }
    }

    /// The history id; [`HistoryId::NONE`] while it is unknown.
    #[must_use]
    pub fn id(&self) -> HistoryId {
        self.id
    }

    /// Why this member must drop the messages of a peer. `None` for the peer's history if it has not
    /// named one: it runs etcd, or has not connected yet.
    #[must_use]
    pub fn refuses(&self, peer: Option<&Self>) -> Option<Mismatch> {
        if mutant!("member.other_history_accepted") {
            return None;
        }
        let Some(peer) = peer else {
            // A cluster that has run without recording its first request may have members that name nothing.
            // Any other restored cluster has none, unless it has been open to etcd.
            let is_recent = !self.has_run || self.first_request.is_some();
            let needs_proof = self.restored_state.is_some() && is_recent && !self.has_migrated;
            return needs_proof.then_some(Mismatch::NotShownRestored);
        };
        if !self.has_data || !peer.has_data {
            return None;
        }
        match (self.restored_state, peer.restored_state) {
            (Some(own), Some(other)) if own != other => {
                return Some(Mismatch::RestoredFromOtherData);
            }
            (Some(_), None) | (None, Some(_)) if !(self.has_migrated && peer.has_migrated) => {
                return Some(Mismatch::OnlyOneRestored);
            }
            _ => {}
        }
        if self.is_restored_by_etcd_without(peer) || peer.is_restored_by_etcd_without(self) {
            return Some(Mismatch::OnlyOneRestored);
        }
        let first_requests = self.first_request.zip(peer.first_request);
        let is_first_other = first_requests.is_some_and(|(own, other)| own != other);
        // `migrate finish` makes a new id only after every member has dropped the old one.
        let has_ids = self.id != HistoryId::NONE && peer.id != HistoryId::NONE;
        (is_first_other || has_ids && self.id != peer.id).then_some(Mismatch::StartedTwice)
    }

    /// Whether both come from the same bootstrap or restore. `--force-new-cluster` does not change that.
    #[must_use]
    pub fn began_as(&self, other: &Self) -> bool {
        let origin = |it: &Self| (it.restored_state, it.first_request, it.is_restored_by_etcd);
        origin(self) == origin(other)
    }

    /// While both are open, the other one may have run etcd since the same restore.
    fn is_restored_by_etcd_without(&self, other: &Self) -> bool {
        self.is_restored_by_etcd && self.is_open && !other.is_restored_by_etcd && !other.is_open
    }

    /// Reads what [`Display`](fmt::Display) writes. Unknown words are skipped, so that later releases
    /// can add some.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut history = Self::default();
        for word in text.split(' ') {
            let (name, value) = word.split_once('=').unwrap_or((word, ""));
            let number = || u64::from_str_radix(value, 16).ok();
            match name {
                "data" => history.has_data = true,
                "migrated" => history.has_migrated = true,
                "open" => history.is_open = true,
                "etcdutl" => history.is_restored_by_etcd = true,
                "restored" => history.restored_state = Some(number()?),
                "first" => history.first_request = Some(number()?),
                "id" => history.id = HistoryId(number()?),
                _ => {}
            }
        }
        Some(history)
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.has_data { "data" } else { "empty" })?;
        for (word, is_set) in [
            (" migrated", self.has_migrated),
            (" open", self.is_open),
            (" etcdutl", self.is_restored_by_etcd),
        ] {
            if is_set {
                f.write_str(word)?;
            }
        }
        if let Some(hash) = self.restored_state {
            write!(f, " restored={hash:016x}")?;
        }
        if let Some(hash) = self.first_request {
            write!(f, " first={hash:016x}")?;
        }
        if self.id != HistoryId::NONE {
            write!(f, " id={}", self.id)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt as _, SeedableRng as _};

    fn history(text: &str) -> History {
        History { has_run: text.contains("first") || text.contains("id"), ..parse(text) }
    }

    fn parse(text: &str) -> History {
        History::parse(text).unwrap()
    }

    #[test]
    fn members_refuse_each_other_exactly_if_their_data_began_differently() {
        use Mismatch::*;
        for (one, other, expected) in [
            ("data first=1 id=2", "data first=1 id=2", None),
            ("data first=1 id=2", "data", None),
            ("data first=1 id=2", "data id=2", None),
            ("data restored=7 first=1 id=2", "data restored=7", None),
            ("data restored=7 first=1 id=2", "empty", None),
            ("data migrated restored=7 id=2", "data migrated id=2", None),
            ("data first=1 id=2", "data migrated open first=1", None),
            ("data migrated open etcdutl", "data migrated open", None),
            ("data migrated open etcdutl", "data migrated etcdutl id=2", None),
            ("data migrated etcdutl id=2", "data migrated id=2", None),
            ("data migrated open etcdutl", "data first=1 id=2", Some(OnlyOneRestored)),
            ("data migrated open etcdutl", "data migrated id=2", Some(OnlyOneRestored)),
            ("data first=1 id=2", "data first=1 id=3", Some(StartedTwice)),
            ("data first=1 id=2", "data migrated id=3", Some(StartedTwice)),
            ("data migrated id=2", "data migrated id=3", Some(StartedTwice)),
            ("data first=1 id=2", "data restored=7", Some(OnlyOneRestored)),
            ("data", "data restored=7 first=1", Some(OnlyOneRestored)),
            ("data migrated id=2", "data restored=7 first=1 id=3", Some(OnlyOneRestored)),
            ("data restored=7", "data restored=8", Some(RestoredFromOtherData)),
            ("data restored=7 first=1", "data restored=7 first=4", Some(StartedTwice)),
            ("data first=1 id=2", "data first=4", Some(StartedTwice)),
            ("data id=2", "data first=4 id=3", Some(StartedTwice)),
        ] {
            assert_eq!(history(one).refuses(Some(&parse(other))), expected, "{one}, {other}");
            assert_eq!(history(other).refuses(Some(&parse(one))), expected, "{other}, {one}");
        }
    }

    #[test]
    fn only_a_member_that_was_restored_under_this_release_refuses_a_peer_that_names_no_history() {
        let restored = history("data restored=7");
        assert_eq!(restored.refuses(None), Some(Mismatch::NotShownRestored));
        assert_eq!(restored.refuses(Some(&parse("data restored=7"))), None);
        let has_run = history("data restored=7 first=1 id=2");
        assert_eq!(has_run.refuses(None), Some(Mismatch::NotShownRestored));
        for text in
            ["empty", "data", "data restored=7 id=2", "data migrated open restored=7 first=1"]
        {
            assert_eq!(history(text).refuses(None), None, "{text}");
        }
    }

    #[test]
    fn a_history_is_read_as_it_was_written_and_no_text_panics() {
        let full =
            parse("data migrated open etcdutl restored=7 first=ffffffffffffffff id=2 later=x");
        assert_eq!(full.first_request, Some(u64::MAX));
        for history in [full, History::default(), parse("data restored=0")] {
            assert_eq!(parse(&history.to_string()), history);
        }
        assert_eq!(History::parse("data id=x"), None);
        let words = ["data", "id", "first", "restored", "=", " ", "f", "é", "-1", "0123456789"];
        let mut rng = rand::rngs::StdRng::seed_from_u64(1);
        for _ in 0..10_000 {
            let text: String = (0..8).map(|_| words[rng.random_range(0..words.len())]).collect();
            if let Some(history) = History::parse(&text) {
                assert_eq!(parse(&history.to_string()), history, "{text}");
            }
        }
    }
}
