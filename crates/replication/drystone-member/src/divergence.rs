//! Which members write something else, and from which revision on.
//!
//! A member that is in the minority stops serving, so that verdict needs proof: a majority of all members
//! differs from it, and agrees among itself. A member that did not answer counts for neither side. So
//! of two groups that differ, at most one can make the other stop.

use drystone_mvcc::DigestMark;
use drystone_types::{LogIndex, MemberId};
use std::cmp::Ordering;

/// The result of comparing the marks of two members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// They have too few revisions in common.
    Unknown,
    /// They wrote the same, as far as the marks reach.
    Same,
    /// They wrote the same up to `after`, as far as the marks reach, and something else in at
    /// least one revision behind it, up to `upto`.
    Differs {
        /// The last revision before they parted that both have a mark of.
        after: i64,
        /// The first revision after that.
        upto: i64,
    },
}

/// Compares the marks of two members; each has its own base. Both ascend.
#[must_use]
pub fn compare(own: &[DigestMark], other: &[DigestMark]) -> Comparison {
    let mut other = other.iter().peekable();
    let mut last: Option<(i64, u64)> = None;
    let mut verdict = Comparison::Unknown;
    for own in own {
        while other.next_if(|mark| mark.revision < own.revision).is_some() {}
        let Some(found) = other.next_if(|mark| mark.revision == own.revision) else { continue };
        // Equal as long as both added the same since the mark before.
        let apart = own.sum.wrapping_sub(found.sum);
        match last {
            Some((after, before)) if before != apart => {
                return Comparison::Differs { after, upto: own.revision };
            }
            Some(_) => verdict = Comparison::Same,
            None => {}
        }
        last = Some((own.revision, apart));
    }
    verdict
}

/// Whether a member's data is that of the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DigestStatus {
    /// No other member is known to write something else.
    Sound,
    /// A majority writes what this member writes; these others do not.
    Majority(Vec<MemberId>),
    /// A majority agrees on something else. This member must not serve.
    Minority(Vec<MemberId>),
    /// Members differ, and there is no majority; these differ from this one.
    Undecided(Vec<MemberId>),
}

/// The revision of a member's store after it has applied an entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The entry.
    pub index: LogIndex,
    /// The revision.
    pub revision: i64,
}

impl Position {
    /// Whether no log leads to both. Each entry has one revision, and revisions never fall.
    fn contradicts(self, other: Self) -> bool {
        match self.index.cmp(&other.index) {
            Ordering::Less => self.revision > other.revision,
            Ordering::Equal => self.revision != other.revision,
            Ordering::Greater => self.revision < other.revision,
        }
    }
}

/// What a member shows of its data.
#[derive(Clone, Debug, Default)]
pub struct Digests {
    /// Its marks, ascending.
    pub marks: Vec<DigestMark>,
    /// Where it is; `None` if it did not say. It shows a member that is ahead in revisions, for
    /// which no other one has marks.
    pub position: Option<Position>,
}

impl Digests {
    fn differs_from(&self, other: &Self) -> bool {
        let positions = self.position.zip(other.position);
        positions.is_some_and(|(own, other)| own.contradicts(other))
            || matches!(compare(&self.marks, &other.marks), Comparison::Differs { .. })
    }

    /// Whether both are shown to be equal. Without writes since a start, only the positions can show it.
    fn equals(&self, other: &Self) -> bool {
        let is_shown = compare(&self.marks, &other.marks) == Comparison::Same
            || self.position.is_some() && self.position == other.position;
        is_shown && !self.differs_from(other)
    }

    /// Whether two other members stand together. They may have no marks for what this one asked.
    fn fits(&self, other: &Self) -> bool {
        let has_positions = self.position.is_some() && other.position.is_some();
        self.equals(other) || has_positions && !self.differs_from(other)
    }

    /// Judges this member by the others that answered, in a cluster of `members`, itself included.
    /// `None` if that is unknown: nobody differs, but no majority is shown to be equal.
    #[must_use]
    pub fn judge(&self, others: &[(MemberId, Self)], members: usize) -> Option<DigestStatus> {
        let majority = members / 2 + 1;
        let equal = others.iter().filter(|(_, other)| self.equals(other)).count();
        let is_in_majority = equal + 1 >= majority;
        let differ: Vec<_> = others.iter().filter(|(_, other)| self.differs_from(other)).collect();
        if differ.is_empty() {
            return is_in_majority.then_some(DigestStatus::Sound);
        }
        let names = differ.iter().map(|(member, _)| *member).collect();
        if is_in_majority {
            return Some(DigestStatus::Majority(names));
        }
        let fitting = |one: &Self| differ.iter().filter(|(_, other)| one.fits(other)).count();
        let right = differ.iter().filter(|(_, digests)| fitting(digests) >= majority);
        let right: Vec<MemberId> = right.map(|(member, _)| *member).collect();
        if right.is_empty() {
            return Some(DigestStatus::Undecided(names));
        }
        Some(DigestStatus::Minority(right))
    }
}

impl DigestStatus {
    /// Judges a member with the marks `own` by those of the others that answered, in a cluster
    /// of `members`, itself included.
    #[must_use]
    pub fn of(own: &[DigestMark], others: &[(MemberId, Vec<DigestMark>)], members: usize) -> Self {
        let digests = |marks: &[DigestMark]| Digests { marks: marks.to_vec(), position: None };
        let others: Vec<_> = others.iter().map(|(id, marks)| (*id, digests(marks))).collect();
        digests(own).judge(&others, members).unwrap_or(Self::Sound)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const B: MemberId = MemberId(2);
    const C: MemberId = MemberId(3);

    /// The marks of a member that started at `base` and writes `digest(revision)`.
    fn marks(base: i64, upto: i64, digest: impl Fn(i64) -> u64) -> Vec<DigestMark> {
        let mut sum = 0u64;
        let mut marks = vec![DigestMark { revision: base, sum }];
        for revision in base + 1..=upto {
            sum = sum.wrapping_add(digest(revision));
            marks.push(DigestMark { revision, sum });
        }
        marks
    }

    fn sound(revision: i64) -> u64 {
        revision.cast_unsigned().wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }

    fn from_7_on(revision: i64) -> u64 {
        sound(revision) + u64::from(revision == 7)
    }

    #[test]
    fn members_that_started_at_different_times_compare_what_both_wrote() {
        let old = marks(1, 20, sound);
        assert_eq!(compare(&old, &marks(9, 15, sound)), Comparison::Same);
        assert_eq!(compare(&marks(20, 30, sound), &old), Comparison::Unknown, "one in common");
        assert_eq!(compare(&old, &[]), Comparison::Unknown);
        let differs = Comparison::Differs { after: 6, upto: 7 };
        assert_eq!(compare(&old, &marks(3, 18, from_7_on)), differs, "the first revision");
        let few: Vec<_> = old.iter().filter(|m| m.revision % 4 == 0).copied().collect();
        let differs = Comparison::Differs { after: 4, upto: 8 };
        assert_eq!(compare(&few, &marks(3, 18, from_7_on)), differs);
        assert_eq!(compare(&old, &marks(8, 18, from_7_on)), Comparison::Same, "before it began");
    }

    #[test]
    fn the_minority_knows_itself_and_the_majority_names_it() {
        let good = marks(1, 20, sound);
        let bad = marks(3, 19, from_7_on);
        let of = |own: &[DigestMark], b: &[DigestMark], c: &[DigestMark]| {
            DigestStatus::of(own, &[(B, b.to_vec()), (C, c.to_vec())], 3)
        };
        assert_eq!(of(&good, &good, &good), DigestStatus::Sound);
        assert_eq!(of(&good, &good, &bad), DigestStatus::Majority(vec![C]));
        assert_eq!(of(&bad, &good, &good), DigestStatus::Minority(vec![B, C]));
        assert_eq!(of(&bad, &good, &[]), DigestStatus::Undecided(vec![B]), "one did not answer");
        assert_eq!(of(&good, &[], &[]), DigestStatus::Sound);
        let third = marks(1, 20, |revision| sound(revision) + 5 * u64::from(revision == 9));
        assert_eq!(of(&good, &bad, &third), DigestStatus::Undecided(vec![B, C]), "all differ");
        let two = DigestStatus::of(&good, &[(B, bad)], 2);
        assert_eq!(two, DigestStatus::Undecided(vec![B]), "one against one");
    }

    #[test]
    fn a_member_that_is_ahead_in_revisions_differs_and_silence_shows_nothing() {
        let at = |index, revision| Digests {
            marks: Vec::new(),
            position: Some(Position { index: LogIndex(index), revision }),
        };
        let judge = |own: Digests, b, c| own.judge(&[(B, b), (C, c)], 3);
        let minority = Some(DigestStatus::Minority(vec![B, C]));
        assert_eq!(judge(at(80, 144), at(80, 74), at(82, 76)), minority);
        assert_eq!(judge(at(80, 4), at(80, 74), at(79, 73)), minority);
        let majority = Some(DigestStatus::Majority(vec![C]));
        assert_eq!(judge(at(80, 74), at(80, 74), at(79, 143)), majority);
        let undecided = Some(DigestStatus::Undecided(vec![B, C]));
        assert_eq!(judge(at(80, 144), at(80, 74), at(80, 75)), undecided);
        assert_eq!(judge(at(80, 74), at(80, 74), Digests::default()), Some(DigestStatus::Sound));
        assert_eq!(judge(at(80, 74), at(70, 64), Digests::default()), None);
    }
}
