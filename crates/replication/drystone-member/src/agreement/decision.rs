//! What a member of an open cluster concludes from one round of comparisons.
//!
//! Both conclusions take something out of service, so each needs proof from the voters. A member that
//! could not be compared counts for neither side, and a learner is never a witness. A member quarantines
//! itself if a majority differs from it. It blames an etcd only if a majority is equal to itself, at the
//! revision of the difference or a later one.

use super::{Agreement, Difference, HashVerdict};
use drystone_probe::mutant;
use drystone_types::MemberId;
use std::time::Duration;

/// One comparison with one member.
#[derive(Clone, Copy, Debug)]
pub struct Compared {
    /// The other member.
    pub member: MemberId,
    /// Whether it votes.
    pub is_voter: bool,
    /// Whether it runs etcd.
    pub is_etcd: bool,
    /// How the two hashes compare.
    pub verdict: HashVerdict,
    /// The revision that was hashed.
    pub revision: i64,
    /// How long the hashes took; `None` for those that were taken during a compaction.
    pub hashing: Option<Duration>,
}

impl Compared {
    /// Whether the data of the two members differs.
    pub fn differs(&self) -> bool {
        matches!(self.verdict, HashVerdict::Differs(_))
    }

    /// Whether the other member votes and has the same data.
    pub fn is_equal_voter(&self) -> bool {
        self.is_voter && self.verdict == HashVerdict::Equal
    }
}

/// What a member does about its comparisons.
#[derive(Debug, PartialEq, Eq)]
pub enum Decision {
    /// It keeps running.
    Nothing,
    /// The data of this member is wrong at that revision.
    Quarantine {
        /// The revision that was compared.
        revision: i64,
    },
    /// The keys of these members of etcd are wrong. A Drystone would find that out by itself.
    Corrupt(Vec<MemberId>),
}

/// The decision of the member `own`. `round` has each other member at most once.
pub fn decide(own: MemberId, voters: &[MemberId], round: &[Compared]) -> Decision {
    let own_vote = usize::from(voters.contains(&own));
    let differing: Vec<&Compared> = round.iter().filter(|it| it.is_voter && it.differs()).collect();
    let equal: Vec<&Compared> = round.iter().filter(|it| it.is_equal_voter()).collect();
    // A voter that was not compared may be an etcd that agrees.
    let is_complete = own_vote + differing.len() + equal.len() == voters.len();
    let etcd_differs = differing.iter().any(|it| it.is_etcd);
    let etcd_agrees = equal.iter().any(|it| it.is_etcd);
    let loses_tie = is_complete && etcd_differs && !etcd_agrees;
    if let Some(last) = differing.last()
        && (Agreement::is_outvoted(differing.len(), loses_tie, voters.len())
            || mutant!("member.outvoted_by_one"))
    {
        return Decision::Quarantine { revision: last.revision };
    }
    // The cluster must not depend on a learner.
    if own_vote == 0 {
        return Decision::Nothing;
    }
    let is_corrupt = |suspect: &&Compared| {
        let has_other_keys =
            suspect.differs() && suspect.verdict != HashVerdict::Differs(Difference::MemberList);
        let witnesses = equal.iter().filter(|it| it.revision >= suspect.revision).count();
        suspect.is_etcd && has_other_keys && 2 * (own_vote + witnesses) > voters.len()
    };
    let corrupt: Vec<MemberId> = round.iter().filter(is_corrupt).map(|it| it.member).collect();
    if corrupt.is_empty() { Decision::Nothing } else { Decision::Corrupt(corrupt) }
}

#[cfg(test)]
mod tests {
    use super::Decision::{Corrupt, Nothing};
    use super::*;

    const QUARANTINE: Decision = Decision::Quarantine { revision: 7 };
    const OWN: MemberId = MemberId(0);

    /// Members 1, 2 and so on. Each has a letter, `E` for a voter of etcd, `D` for one of Drystone and
    /// lower case for learners, and a sign: equal, differs, or unknown.
    fn round(text: &str) -> Vec<Compared> {
        let compared = |(id, word): (u64, &str)| Compared {
            member: MemberId(id),
            is_voter: word.starts_with(['E', 'D']),
            is_etcd: word.starts_with(['E', 'e']),
            verdict: match &word[1..] {
                "=" => HashVerdict::Equal,
                "!" => HashVerdict::Differs(Difference::Hash),
                _ => HashVerdict::Unknown,
            },
            revision: 7,
            hashing: None,
        };
        (1..).zip(text.split(' ')).map(compared).collect()
    }

    fn decided(is_voter: bool, round: &[Compared]) -> Decision {
        let others = round.iter().filter(|it| it.is_voter).map(|it| it.member);
        let voters: Vec<MemberId> = others.chain(is_voter.then_some(OWN)).collect();
        decide(OWN, &voters, round)
    }

    #[test]
    fn a_member_that_was_not_compared_counts_for_neither_side() {
        for (text, expected) in [
            ("E! D!", QUARANTINE),
            ("E! D?", Nothing),
            ("E!", QUARANTINE),
            ("D!", Nothing),
            ("E! D! D=", QUARANTINE),
            ("E! D! E=", Nothing),
            ("E! D! E?", Nothing),
            ("E! D! D! D?", QUARANTINE),
            ("E= e! d!", Corrupt(vec![MemberId(2)])),
            ("E! D=", Corrupt(vec![MemberId(1)])),
            ("E! D? d=", Nothing),
            ("E! D= D? D?", Nothing),
            ("E! E! D= E=", Corrupt(vec![MemberId(1), MemberId(2)])),
            ("D! E=", Nothing),
            ("E? D=", Nothing),
        ] {
            assert_eq!(decided(true, &round(text)), expected, "{text}");
        }
    }

    #[test]
    fn a_learner_quarantines_itself_and_blames_nobody() {
        assert_eq!(decided(false, &round("E!")), QUARANTINE);
        assert_eq!(decided(false, &round("E! E= E=")), Nothing);
    }

    #[test]
    fn neither_an_older_hash_nor_a_member_list_shows_that_keys_are_corrupt() {
        let mut older = round("E! D=");
        older[1].revision -= 1;
        assert_eq!(decided(true, &older), Nothing);
        let mut members = round("E! D=");
        members[0].verdict = HashVerdict::Differs(Difference::MemberList);
        assert_eq!(decided(true, &members), Nothing);
    }
}
