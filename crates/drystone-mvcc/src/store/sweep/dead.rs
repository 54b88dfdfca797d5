//! The revisions that a compaction removes.

use drystone_types::Revision;
use std::collections::BTreeMap;

/// A set of revisions, as one bit each. Unlike a list it needs no sorting, for which puts would wait.
#[derive(Debug, Default)]
pub(super) struct Dead {
    /// Words of 64 main revisions, by the first. A bit stands for the sub revision 0.
    firsts: BTreeMap<i64, u64>,
    /// The further changes of transactions: words of 64 sub revisions, by the first.
    others: BTreeMap<Revision, u64>,
}

fn word_of(revision: Revision) -> Revision {
    Revision { sub: revision.sub & !63, ..revision }
}

impl Dead {
    pub(super) fn insert(&mut self, revision: Revision) {
        match revision {
            Revision { main, sub: 0 } => {
                *self.firsts.entry(main & !63).or_default() |= 1 << (main & 63)
            }
            Revision { sub, .. } => {
                *self.others.entry(word_of(revision)).or_default() |= 1 << (sub & 63)
            }
        }
    }

    pub(super) fn contains(&self, revision: Revision) -> bool {
        let (word, number) = match revision {
            Revision { main, sub: 0 } => (self.firsts.get(&(main & !63)), main),
            Revision { sub, .. } => (self.others.get(&word_of(revision)), sub),
        };
        word.is_some_and(|word| word >> (number & 63) & 1 == 1)
    }

    /// False only if none is between `first` and `last`, both included.
    pub(super) fn may_overlap(&self, first: Revision, last: Revision) -> bool {
        let mains = first.main + i64::from(first.sub > 0)..=last.main;
        (!mains.is_empty() && self.firsts.range(mains.start() & !63..=last.main).next().is_some())
            || self.others.range(word_of(first)..=last).next().is_some()
    }
}
