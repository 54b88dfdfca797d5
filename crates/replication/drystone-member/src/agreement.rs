//! Compares a member with others by what etcd shows its peers: a hash, and two revisions.

pub mod decision;

use crate::corruption::PeriodicAnswer;
use drystone_mvcc::HashKv;

/// What a member found when it asked another one for a hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HashVerdict {
    /// They cannot be compared now.
    Unknown,
    /// They have the same keys and history.
    Equal,
    /// They differ, and no lag explains it.
    Differs(Difference),
}

/// What differs between two members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Difference {
    /// The hash of their keys.
    Hash,
    /// Their newest revision.
    Revision,
    /// The revision of their last compaction.
    CompactedRevision,
    /// The members that they know.
    MemberList,
}

impl Difference {
    /// Its name in logs and in `migrate status`.
    #[must_use]
    pub fn text(self) -> &'static str {
        match self {
            Self::Hash => "hash",
            Self::Revision => "revision",
            Self::CompactedRevision => "compacted revision",
            Self::MemberList => "member list",
        }
    }
}

/// A [`HashVerdict`] with its difference as a text. Decide by the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agreement {
    /// They cannot be compared now.
    Unknown,
    /// They have the same keys and history.
    Equal,
    /// They differ, in what the text says.
    Differs(&'static str),
}

/// Why a member has no hash for a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoSuchRevision {
    /// It has compacted it.
    Compacted,
    /// It has not reached it.
    Future,
}

impl HashVerdict {
    /// The steps are these: this member hashed `own`; the other applied all that was committed, and
    /// answered for that revision; this member applied all that was committed, and is now at
    /// `revision` and `compacted`.
    #[must_use]
    pub fn of(
        own: HashKv,
        answer: Result<PeriodicAnswer, NoSuchRevision>,
        (revision, compacted): (i64, i64),
    ) -> Self {
        let (other_revision, other) = match answer {
            Ok(answer) => (answer.revision, answer.hash),
            Err(NoSuchRevision::Future) => return Self::Differs(Difference::Revision),
            Err(NoSuchRevision::Compacted) if compacted >= own.revision => return Self::Unknown,
            Err(NoSuchRevision::Compacted) => return Self::Differs(Difference::CompactedRevision),
        };
        // For the revision of a compaction, members answer with the hash from before it.
        let is_behind = other.compact_revision < own.compact_revision && compacted < own.revision;
        if other_revision > revision {
            Self::Differs(Difference::Revision)
        } else if other.compact_revision > compacted.max(0) || is_behind && own.compact_revision > 0
        {
            Self::Differs(Difference::CompactedRevision)
        } else {
            Self::of_hashes(own, other)
        }
    }

    /// Compares two hashes of one revision.
    #[must_use]
    pub fn of_hashes(own: HashKv, other: HashKv) -> Self {
        if other.compact_revision != own.compact_revision {
            Self::Unknown
        } else if other.hash == own.hash {
            Self::Equal
        } else {
            Self::Differs(Difference::Hash)
        }
    }
}

impl Agreement {
    /// See [`HashVerdict::of`].
    #[must_use]
    pub fn of(
        own: HashKv,
        answer: Result<PeriodicAnswer, NoSuchRevision>,
        now: (i64, i64),
    ) -> Self {
        Self::of_verdict(HashVerdict::of(own, answer, now))
    }

    /// See [`HashVerdict::of_hashes`].
    #[must_use]
    pub fn of_hashes(own: HashKv, other: HashKv) -> Self {
        Self::of_verdict(HashVerdict::of_hashes(own, other))
    }

    fn of_verdict(verdict: HashVerdict) -> Self {
        match verdict {
            HashVerdict::Unknown => Self::Unknown,
            HashVerdict::Equal => Self::Equal,
            HashVerdict::Differs(difference) => Self::Differs(difference.text()),
        }
    }

    /// Whether a member must quarantine itself that differs from so many of the `voters`. In a tie
    /// etcd is right: it had the data first, and cannot take itself out of service.
    #[must_use]
    pub fn is_outvoted(differing: usize, differs_from_etcd: bool, voters: usize) -> bool {
        2 * differing + usize::from(differs_from_etcd) > voters
    }
}

#[cfg(test)]
mod tests {
    use super::Agreement::{Differs, Equal, Unknown};
    use super::*;
    use drystone_types::MemberId;

    #[test]
    fn only_what_no_lag_explains_is_a_difference() {
        let own = HashKv { hash: 1, compact_revision: 5, revision: 10 };
        let answer = |hash, compact_revision, revision| {
            let hash = HashKv { hash, compact_revision, ..own };
            Ok(PeriodicAnswer { member: MemberId(2), revision, hash })
        };
        for (answer, now, expected) in [
            (answer(1, 5, 12), (12, 5), Equal),
            (answer(2, 5, 12), (12, 5), Differs("hash")),
            (answer(1, 5, 13), (12, 5), Differs("revision")),
            (Err(NoSuchRevision::Future), (12, 5), Differs("revision")),
            (answer(2, 7, 12), (12, 7), Unknown),
            (answer(2, 7, 12), (12, 5), Differs("compacted revision")),
            (answer(2, 3, 12), (12, 5), Differs("compacted revision")),
            (answer(2, 3, 12), (12, 10), Unknown),
            (Err(NoSuchRevision::Compacted), (12, 11), Unknown),
            (Err(NoSuchRevision::Compacted), (12, 5), Differs("compacted revision")),
        ] {
            assert_eq!(Agreement::of(own, answer, now), expected, "{answer:?} {now:?}");
        }
    }

    #[test]
    fn a_majority_decides_and_etcd_wins_a_tie() {
        assert!(Agreement::is_outvoted(2, false, 3) && !Agreement::is_outvoted(1, true, 3));
        assert!(Agreement::is_outvoted(2, true, 4) && !Agreement::is_outvoted(2, false, 4));
        assert!(Agreement::is_outvoted(1, true, 1) && !Agreement::is_outvoted(0, false, 1));
    }
}
