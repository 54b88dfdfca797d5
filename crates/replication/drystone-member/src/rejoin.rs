//! `--auto-join`: what a member that has lost its log or its store does in a cluster that is running.
//!
//! If only the store is lost, and the log still has every entry since an empty store, the member rebuilds it and needs
//! no rejoin (`start.rs`). Otherwise it returns as a learner under a new id, and deletes what is left of its data. That is
//! safe because:
//!
//! * Nothing is deleted before the leader has replaced the member. The leader does that only if the old id is not
//!   connected, and the others have a quorum without it (the server's `membership/replace.rs`).
//! * What is left must name this cluster, and no other member of it. The member's name and peer URLs must be those
//!   in the member list, and no member may run etcd when the rejoin begins (the server's `bootstrap/rejoin.rs`).
//! * The cluster must not have another history than the data ([`check_same_history`](crate::health::check_same_history)).
//!   If the histories cannot be compared, the store and the log are kept in `replaced-ID` until an operator
//!   deletes them.
//! * If data is left although the cluster has never seen the member start, the cluster was founded or restored again.
//!   That data may be the only copy, so the member stops and keeps it.
//! * The member never votes under an id whose log it has lost. It may have voted or acknowledged entries under that
//!   id, and would not know. If it loses the log of its new id, it takes yet another one.
//!
//! It keeps its id only if the cluster has never seen it start, and its directory has nothing of an earlier run. The
//! remains of an interrupted first start, a log without a term and no store, count as nothing and are deleted.
//!
//! Here an *entry* is a member's record in the member list, and a [`Note`] is the file that lets a rejoin go on after
//! a crash.

use drystone_machine::Member;
use drystone_probe::mutant;
use drystone_types::{ClusterId, MemberId};

/// The progress of a member that is rejoining.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The leader is asked to replace the old entry.
    Replacing,
    /// It has started, or is about to start, under its new id.
    Learning,
}

/// What a member that is rejoining keeps on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Note {
    /// How far it is.
    pub stage: Stage,
    /// The cluster.
    pub cluster: ClusterId,
    /// The id that it must not use any more.
    pub old: MemberId,
    /// Its new id.
    pub new: MemberId,
    /// Whether it was a voter and is to become one again.
    pub votes: bool,
}

/// What a member knows when another one has answered it.
#[derive(Clone, Copy, Debug)]
pub struct Situation<'a> {
    /// The running cluster.
    pub cluster: ClusterId,
    /// Its member with this member's peer URLs.
    pub entry: Option<&'a Member>,
    /// The note on disk.
    pub note: Option<Note>,
    /// The id under which this member has run, if a part of its data is left.
    pub ran_as: Option<MemberId>,
    /// The new id for a note that does not exist yet.
    pub unused_id: MemberId,
}

/// What the member does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The cluster does not know it, or has never had the data that is left of it.
    NotMember,
    /// This is the first start of a founding member, or of one that an operator added. It keeps its
    /// id and its role.
    FirstStart(MemberId),
    /// It has lost data. It writes this note, and asks the leader to replace it.
    Replace(Note),
    /// It was rejoining this other cluster.
    OtherCluster(ClusterId),
}

impl Situation<'_> {
    /// Decides what the member does.
    #[must_use]
    pub fn decide(&self) -> Decision {
        let replace = |old, votes| {
            let stage = Stage::Replacing;
            let cluster = self.cluster;
            let new = self.unused_id;
            Decision::Replace(Note { stage, cluster, old, new, votes })
        };
        // A member publishes its client URLs at its first start.
        let unstarted = self.entry.filter(|entry| entry.client_urls.is_empty());
        // A cluster that has never seen this member run was founded or restored again, with the same
        // ids, and what is left here may be the only copy of the earlier data. A replacement is a
        // learner until it has started.
        let is_refounded = self.ran_as.is_some()
            && unstarted.is_some_and(|entry| self.note.is_none() || !entry.is_learner);
        let unstarted = unstarted.map(Member::member_id).filter(|id| self.ran_as != Some(*id));
        match (self.note, self.entry) {
            (Some(note), _) if note.cluster != self.cluster => Decision::OtherCluster(note.cluster),
            _ if is_refounded => Decision::NotMember,
            // There may have been a log under the new id, which was lost.
            (Some(note), _) if note.stage == Stage::Learning => replace(note.new, note.votes),
            // Earlier releases wrote a note for a member that an operator had added.
            (Some(note), _) if unstarted == Some(note.old) => Decision::FirstStart(note.old),
            (Some(note), _) => Decision::Replace(note),
            (None, None) => Decision::NotMember,
            (None, Some(entry))
                if unstarted.is_some() || mutant!("member.rejoins_under_old_id") =>
            {
                Decision::FirstStart(entry.member_id())
            }
            (None, Some(entry)) => replace(entry.member_id(), !entry.is_learner),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: ClusterId = ClusterId(9);
    const OLD: MemberId = MemberId(1);
    const NEW: MemberId = MemberId(2);
    const UNUSED: MemberId = MemberId(3);

    fn entry(is_learner: bool, was_started: bool) -> Member {
        let client_urls = if was_started { vec!["http://a:1".to_owned()] } else { Vec::new() };
        Member { id: OLD.0, is_learner, client_urls, ..Member::default() }
    }

    fn note(stage: Stage, old: MemberId, new: MemberId, votes: bool) -> Note {
        Note { stage, cluster: CLUSTER, old, new, votes }
    }

    fn decide(entry: Option<&Member>, note: Option<Note>, ran_as: Option<MemberId>) -> Decision {
        Situation { cluster: CLUSTER, entry, note, ran_as, unused_id: UNUSED }.decide()
    }

    #[test]
    fn only_a_member_that_has_run_is_replaced_and_it_keeps_its_role() {
        for is_learner in [false, true] {
            let replaced = Decision::Replace(note(Stage::Replacing, OLD, UNUSED, !is_learner));
            assert_eq!(decide(Some(&entry(is_learner, true)), None, None), replaced);
            let added = entry(is_learner, false);
            assert_eq!(decide(Some(&added), None, None), Decision::FirstStart(OLD));
        }
        assert_eq!(decide(None, None, Some(OLD)), Decision::NotMember);
    }

    #[test]
    fn data_that_the_cluster_has_never_had_is_not_given_up() {
        let founder = entry(false, false);
        for stage in [None, Some(Stage::Replacing), Some(Stage::Learning)] {
            let note = stage.map(|stage| note(stage, OLD, NEW, true));
            for ran_as in [OLD, NEW] {
                assert_eq!(decide(Some(&founder), note, Some(ran_as)), Decision::NotMember);
            }
        }
        let replacement = Member { id: NEW.0, ..entry(true, false) };
        assert_eq!(decide(Some(&replacement), None, Some(NEW)), Decision::NotMember);
        let learning = Some(note(Stage::Learning, OLD, NEW, true));
        let again = Decision::Replace(note(Stage::Replacing, NEW, UNUSED, true));
        assert_eq!(decide(Some(&replacement), learning, Some(NEW)), again);
    }

    #[test]
    fn a_note_is_continued_and_an_id_that_had_a_log_is_not_used_again() {
        let replacing = note(Stage::Replacing, OLD, NEW, true);
        assert_eq!(decide(None, Some(replacing), None), Decision::Replace(replacing));
        let learning = Note { stage: Stage::Learning, ..replacing };
        let again = Decision::Replace(note(Stage::Replacing, NEW, UNUSED, true));
        assert_eq!(decide(None, Some(learning), None), again);
        let added = entry(false, false);
        assert_eq!(decide(Some(&added), Some(replacing), None), Decision::FirstStart(OLD));
        let other = Note { cluster: ClusterId(8), ..replacing };
        assert_eq!(decide(None, Some(other), None), Decision::OtherCluster(ClusterId(8)));
    }
}
