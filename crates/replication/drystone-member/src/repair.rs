//! Whether the others are a majority without a damaged member. `health` decides on its repair.
//!
//! A repaired member moves its log and its store away, and starts under its id with an empty log and
//! [`hard_state_after_loss`](drystone_raft::hard_state_after_loss) of its [`TermLimit`](crate::TermLimit).
//! That term is higher than the leader's, so there is an election, and the member has no vote until it has caught up. So the others must be
//! able to elect a leader without it.

use drystone_probe::{mark, mutant};
use drystone_types::{ConfState, MemberId};
use std::collections::BTreeMap;
use std::time::Duration;

/// After so many repairs within [`PERIOD`] the disk is to blame.
pub const REPAIRS_MAX: usize = 3;
/// How long a repair counts.
pub const PERIOD: Duration = Duration::from_secs(24 * 3_600);

/// Why a member is not repaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Its data or its vote may be needed.
    NoSoundMajority,
    /// It was repaired too often, and must stop.
    Repeated,
}

/// `sound` has the other members that serve, vote and know of no damage, each with the members that it
/// counts. `repairs` is the number within the last [`PERIOD`].
///
/// # Errors
/// Why the member must keep its files.
pub fn decide(
    own: MemberId,
    sound: &BTreeMap<MemberId, ConfState>,
    repairs: usize,
) -> Result<(), Refusal> {
    let can_spare_it = |members: &ConfState| {
        let others = members.voters.iter().filter(|id| **id != own && sound.contains_key(id));
        others.count() > members.voters.len() / 2
            && (members.voters.contains(&own) || members.learners.contains(&own))
    };
    // During a change of membership, the others name different voters. They must be a majority of each list.
    let is_safe = !sound.is_empty() && sound.values().all(can_spare_it);
    if !is_safe && !mutant!("member.last_copy_discarded") {
        mark!("member.repair_refused");
        return Err(Refusal::NoSoundMajority);
    }
    if repairs >= REPAIRS_MAX { Err(Refusal::Repeated) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_of_the_voters_must_be_sound_without_it() {
        // Member 9 is a learner.
        let decide = |own, voters, sound: &[u64], repairs| {
            let members = ConfState {
                voters: (1..=voters).map(MemberId).collect(),
                learners: vec![MemberId(9)],
            };
            decide(
                MemberId(own),
                &sound.iter().map(|id| (MemberId(*id), members.clone())).collect(),
                repairs,
            )
        };
        for (own, voters, sound) in [(1, 3, &[2, 3][..]), (1, 5, &[3, 4, 5]), (9, 1, &[1])] {
            assert_eq!(decide(own, voters, sound, 2), Ok(()));
            assert_eq!(decide(own, voters, sound, 3), Err(Refusal::Repeated));
        }
        for (own, voters, sound) in
            [(1, 1, &[][..]), (1, 2, &[2]), (1, 3, &[1, 2, 9]), (1, 4, &[2, 3]), (7, 3, &[1, 2, 3])]
        {
            assert_eq!(decide(own, voters, sound, 3), Err(Refusal::NoSoundMajority));
        }
    }
}
