//! The limit of learners under which an earlier release applied its log.
//!
//! Those releases took it from `--max-learners` and did not store it. If the flag was changed with
//! the upgrade, and the store lost its last entries in a crash, the flag would give other members.

use drystone_machine::command::{Command, Proposal};
use drystone_machine::{Change, Membership};
use drystone_types::{Entry, EntryKind, MemberId};

/// `configured`, unless the entries contradict it: then the lowest limit that they agree with. A
/// learner that never started leaves no sign of whether it was accepted.
pub(super) fn earlier_limit(
    membership: &Membership,
    entries: &[Entry],
    configured: usize,
) -> usize {
    let changes = entries.iter().filter(|entry| entry.kind == EntryKind::ConfChange).count();
    if changes == 0 {
        return configured;
    }
    let shown: Vec<MemberId> = entries.iter().filter_map(member_shown_by).collect();
    let agrees = |limit: &usize| {
        membership.after(entries, *limit).is_ok_and(|after| {
            shown.iter().all(|id| after.member(*id).is_some() || after.is_removed(*id))
        })
    };
    let candidates = 1..=membership.members().count() + changes;
    let limit = [configured].into_iter().chain(candidates).find(agrees).unwrap_or(configured);
    if limit != configured {
        tracing::warn!(
            configured,
            limit,
            "the WAL was written with a different --max-learners value; applying the WAL's \
             entries with the original limit"
        );
    }
    limit
}

/// The member that must have been accepted for this entry to be proposed: it published its name, or
/// the leader found it ready for promotion.
fn member_shown_by(entry: &Entry) -> Option<MemberId> {
    match Proposal::decode(entry).ok()?.command {
        Command::Publish(member, _) => Some(MemberId(member.member_id)),
        Command::Membership(Change::Promote(id), _) => Some(id),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_machine::Member;

    fn add(id: u64, host: &str, is_learner: bool) -> Change {
        let peer_urls = vec![format!("http://{host}:2380")];
        Change::Add(Member { id, peer_urls, is_learner, ..Member::default() })
    }

    fn limit(changes: &[Change], configured: usize) -> usize {
        let entry = |change: &Change| Entry {
            kind: EntryKind::ConfChange,
            data: change.encode(0),
            ..Entry::default()
        };
        let entries: Vec<Entry> = [add(1, "a", false)].iter().chain(changes).map(entry).collect();
        earlier_limit(&Membership::default(), &entries, configured)
    }

    #[test]
    fn a_promotion_shows_which_learners_were_accepted() {
        let promote = |id| Change::Promote(MemberId(id));
        let three = [add(2, "b", true), add(3, "c", true), add(4, "d", true), promote(4)];
        assert_eq!((limit(&three, 1), limit(&three, 5)), (3, 5));
        // Member 3 was refused, and added again as 4 once there was room.
        let retried =
            [add(2, "b", true), add(3, "c", true), promote(2), add(4, "c", true), promote(4)];
        assert_eq!((limit(&retried, 1), limit(&retried, 2)), (1, 1));
        assert_eq!(limit(&[add(2, "b", true), add(3, "c", true)], 2), 2, "nothing shows it");
    }
}
