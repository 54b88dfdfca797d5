//! Compares what members hold besides their keys: auth revision, alarms and member list.
//!
//! No call shows these at a given entry of the log, so members seem to differ while one lags or a change is
//! on its way. The remedy for a difference deletes a member's data. So a difference counts only between
//! members whose values stayed the same for three rounds, and that had applied, before the last round, all
//! that was committed after the first. Anything else is reported as unknown.

use std::collections::BTreeSet;

/// The rounds that prove a difference.
pub(super) const ROUNDS: usize = 3;

/// The id of each member, whether it is a learner, and its peer URLs.
pub(super) type MemberList = BTreeSet<(u64, bool, Vec<String>)>;

/// What a member answered in one round. The indexes are not newer than the values.
#[derive(Clone, Debug, Default)]
pub(super) struct Sample {
    pub(super) id: u64,
    pub(super) name: String,
    pub(super) committed: u64,
    pub(super) applied: u64,
    /// `None` if it does not tell.
    pub(super) auth_revision: Option<u64>,
    pub(super) alarms: BTreeSet<String>,
    pub(super) members: Option<MemberList>,
}

/// An obstacle for each value that is not the same on all members in the last of the `rounds`.
pub(super) fn unequal_state(rounds: &[Vec<Sample>]) -> Vec<String> {
    let all = [
        compare("auth revision", rounds, |it| it.auth_revision),
        compare("alarms", rounds, |it| Some(it.alarms.clone())),
        compare("member list", rounds, |it| it.members.clone()),
    ];
    all.into_iter().flatten().collect()
}

fn compare<T: PartialEq>(
    what: &str,
    rounds: &[Vec<Sample>],
    value: impl Fn(&Sample) -> Option<T>,
) -> Option<String> {
    let (last, earlier) = rounds.split_last()?;
    let named = |sample: &Sample| Some((sample.name.clone(), value(sample)?));
    let groups = unequal_groups(last.iter().filter_map(named))?;
    let committed = earlier.iter().flatten().map(|it| it.committed).max().unwrap_or(0);
    let is_settled = |now: &&Sample| {
        let is_same = |before: &Sample| before.id == now.id && value(before) == value(now);
        rounds.len() >= ROUNDS
            && now.applied >= committed
            && earlier.iter().all(|round| round.iter().any(is_same))
    };
    if let Some(proven) = unequal_groups(last.iter().filter(is_settled).filter_map(named)) {
        return Some(difference(what, &proven));
    }
    let behind = last.iter().filter(|it| it.applied < committed);
    let behind: Vec<&str> = behind.map(|it| it.name.as_str()).collect();
    Some(if behind.is_empty() {
        format!("the {what} cannot be compared during a change ({groups}): run the check again")
    } else {
        format!(
            "the {what} cannot be compared while members lag ({}): make sure that these members \
             can reach the leader, then run the check again",
            behind.join(", ")
        )
    })
}

/// The obstacle for members that are known to differ.
pub(super) fn difference(what: &str, groups: &str) -> String {
    format!(
        "members differ in their {what} ({groups}): remove the members in the minority, and add \
         them back with empty data directories"
    )
}

/// Names the groups of members with equal values, if there are several.
pub(super) fn unequal_groups<T: PartialEq>(
    values: impl Iterator<Item = (String, T)>,
) -> Option<String> {
    let mut groups: Vec<(T, String)> = Vec::new();
    for (member, value) in values {
        match groups.iter_mut().find(|(known, _)| *known == value) {
            Some((_, names)) => *names += &format!(", {member}"),
            None => groups.push((value, member)),
        }
    }
    let names: Vec<String> = groups.into_iter().map(|(_, names)| names).collect();
    (names.len() > 1).then(|| names.join(" against "))
}

#[cfg(test)]
mod tests {
    use super::*;

    type Change = fn(&mut Sample);

    const CHANGES: [(&str, Change); 3] = [
        ("auth revision", |it| it.auth_revision = Some(2)),
        ("alarms", |it| it.alarms = BTreeSet::from(["NOSPACE".to_owned()])),
        ("member list", |it| it.members = Some(MemberList::from([(9, true, Vec::new())]))),
    ];

    /// Three equal members, which apply ten entries in each round.
    fn rounds() -> Vec<Vec<Sample>> {
        let sample = |id, index| Sample {
            id,
            name: format!("m{id}"),
            committed: index,
            applied: index,
            auth_revision: Some(1),
            members: Some(MemberList::new()),
            ..Sample::default()
        };
        [10, 20, 30].map(|index| (0..3).map(|id| sample(id, index)).collect()).into()
    }

    #[test]
    fn a_member_that_lags_is_not_said_to_differ() {
        assert!(unequal_state(&rounds()).is_empty());
        for (what, change) in CHANGES {
            let mut rounds = rounds();
            rounds.iter_mut().for_each(|round| change(&mut round[2]));
            assert_eq!(unequal_state(&rounds), [difference(what, "m0, m1 against m2")]);

            rounds[2][2].applied = 19;
            let found = unequal_state(&rounds).concat();
            assert!(found.contains(&format!("{what} cannot be compared while members lag (m2)")));
            assert!(!found.contains("remove"), "{found}");
        }
    }

    #[test]
    fn a_change_that_is_on_its_way_is_no_difference() {
        for (what, change) in CHANGES {
            let mut rounds = rounds();
            change(&mut rounds[1][0]);
            change(&mut rounds[2][0]);
            let found = unequal_state(&rounds).concat();
            assert!(
                found.contains(&format!("{what} cannot be compared during a change")),
                "{found}"
            );
        }
    }
}
