//! What a follower knows of the archive. It looks there for what it applied some time ago, which finds
//! a leader that does not archive, or does so elsewhere.

use crate::Head;
use drystone_machine::HistoryId;
use drystone_types::LogIndex;
use std::collections::VecDeque;

/// A follower expects in the archive what it had applied so many checks ago.
const CHECKS_BEHIND: usize = 3;

#[derive(Debug, Default)]
pub(super) struct Follower {
    /// What it had applied at its last checks, oldest first.
    applied: VecDeque<LogIndex>,
    /// Whether its last check has found what it looked for.
    pub(super) has_found: bool,
}

/// What a check looks for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Expected {
    pub(super) index: LogIndex,
    /// False in the first checks: the leader may not have written it yet.
    pub(super) is_overdue: bool,
}

impl Follower {
    pub(super) fn begin_check(&mut self, applied: LogIndex) -> Expected {
        self.applied.push_back(applied);
        let index = self.applied[0];
        let is_overdue = self.applied.len() > CHECKS_BEHIND;
        if is_overdue {
            self.applied.pop_front();
        }
        Expected { index, is_overdue }
    }

    /// Whether the archive is known to keep up. `age_ms` have passed since a check last showed that,
    /// and one begins every `period_ms`. A check that hangs shows nothing.
    pub(super) fn is_archived(&self, age_ms: u64, period_ms: u64) -> bool {
        self.has_found && age_ms <= 2 * period_ms
    }
}

/// Whether `head` belongs to the cluster with `history`. `applied` is what the member has applied after it
/// read the head.
pub(super) fn is_own(head: Head, history: HistoryId, applied: LogIndex) -> bool {
    if head.history != HistoryId::NONE && history != HistoryId::NONE {
        return head.history == history;
    }
    // A cluster that is open to etcd has no history id. A head beyond its log is another cluster's.
    head.index <= applied
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_head_of_another_cluster_covers_nothing() {
        for (of_head, index, own, is_covered) in [
            (1, 5, 1, true),
            (1, 4, 1, false),
            (2, 5, 1, false),
            (0, 5, 0, true),
            (0, 5, 1, true),
            (0, 4, 0, false),
            (0, 10, 0, false),
            (2, 10, 0, false),
        ] {
            let head =
                Head { history: HistoryId(of_head), index: LogIndex(index), ..Head::default() };
            let found = is_own(head, HistoryId(own), LogIndex(9)) && index >= 5;
            assert_eq!(found, is_covered, "{head:?} in history {own}");
        }
    }
}
