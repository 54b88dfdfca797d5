//! A member that goes on alone, when the others are gone for good.
//!
//! etcd's `--force-new-cluster` (`server/etcdserver/bootstrap.go`): the member appends, on its own
//! authority, the removal of everybody else to its log and takes the whole log for committed.
//! That breaks the promise of a majority, which is why an operator has to request it.
//!
//! etcd drops the entries that it does not know to be committed. Here they are kept: a member
//! learns late what is committed, so the end of its log may hold acknowledged writes. Writes that
//! were not acknowledged may take effect late, as after any call that timed out.

use drystone_machine::{Change, Member, Membership};
use drystone_types::{Entry, EntryKind, HardState, LogIndex, MemberId, Term};

/// What to append, and to sync together, before the member starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forced {
    /// Changes of membership that follow on the log; none when the member is alone already.
    pub entries: Vec<Entry>,
    /// The hard state after them: everything is committed.
    pub hard_state: HardState,
}

/// What the log of a member holds.
#[derive(Clone, Copy, Debug)]
pub struct ForcedFrom<'a> {
    /// Membership of the store.
    pub membership: &'a Membership,
    /// The newest entry that the store holds.
    pub applied: LogIndex,
    /// The hard state of the log.
    pub hard_state: HardState,
    /// The entries of the log.
    pub entries: &'a [Entry],
    /// The newest entry of the log, or what it begins after.
    pub last: LogIndex,
    /// The limit of learners for entries that carry none.
    pub learners_max: usize,
}

/// Why a member cannot go on alone.
#[derive(Debug, thiserror::Error)]
pub enum ForceError {
    /// It was removed before, and a removed member never comes back.
    #[error("member {0} was removed from the cluster; use a current member instead")]
    Removed(MemberId),
    /// The log cannot be decoded.
    #[error("entry {index} cannot be decoded: {reason}")]
    Log {
        /// The entry.
        index: LogIndex,
        /// What is wrong with it.
        reason: String,
    },
}

/// Makes `own` the only member of its cluster. It keeps its id, the cluster's id and its data;
/// `peer_urls` are for a member that its own cluster does not know.
///
/// # Errors
/// [`ForceError`]; nothing has changed then.
pub fn force_alone(
    own: MemberId,
    peer_urls: &[String],
    from: ForcedFrom<'_>,
) -> Result<Forced, ForceError> {
    // The whole log is committed below, so its pending membership changes count too.
    let unapplied = from.entries.iter().filter(|entry| entry.index > from.applied);
    let membership = from.membership.after(unapplied, from.learners_max);
    let membership = membership.map_err(|(index, reason)| ForceError::Log { index, reason })?;
    if membership.is_removed(own) {
        return Err(ForceError::Removed(own));
    }

    // Make this member a voter before removing the others: the last voter cannot be removed.
    let mut changes = Vec::new();
    match membership.member(own) {
        None => {
            let peer_urls = peer_urls.to_vec();
            changes.push(Change::Add(Member { id: own.0, peer_urls, ..Member::default() }));
        }
        Some(member) if member.is_learner => changes.push(Change::Promote(own)),
        Some(_) => {}
    }
    let others = membership.members().map(Member::member_id).filter(|id| *id != own);
    changes.extend(others.map(Change::Remove));

    // A crash may have kept the first entries of a term without the hard state that follows them.
    let term = from.entries.last().map_or(Term(0), |last| last.term).max(from.hard_state.term);
    let entries: Vec<Entry> = (from.last.0 + 1..)
        .zip(&changes)
        .map(|(index, change)| Entry {
            term,
            index: LogIndex(index),
            kind: EntryKind::ConfChange,
            data: change.encode(0),
        })
        .collect();

    // No quorum is left to commit anything. The old entries may have been acknowledged to clients
    // without this member knowing, so keep them all.
    let commit = entries.last().map_or(from.last, |entry| entry.index);
    // Its vote is forgotten: it may have been kept back until others had repaired this member.
    let hard_state = HardState { term, vote: MemberId(0), commit };
    Ok(Forced { entries, hard_state })
}
