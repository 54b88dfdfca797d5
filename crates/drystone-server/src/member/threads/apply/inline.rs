//! Applies short batches on the log's thread, right after the sync that committed them.
//!
//! Only a cluster of one member does this. Even a short entry can take long to apply, and in a larger cluster other
//! members may be waiting for this log.

use super::{ApplyThread, is_short};
use crate::member::idle::IdleSlot;
use crate::member::inputs::ApplyInput;
use crate::member::threads::shortcut::ApplyShortcut;
use drystone_member::Work;

impl ApplyShortcut for IdleSlot<ApplyThread> {
    fn take(&self, work: &mut Vec<Work>) -> bool {
        let take = |state: &mut ApplyThread| {
            let is_taken = state.may_apply_inline(work);
            if is_taken {
                state.apply.take(ApplyInput::Work(std::mem::take(work)), state.now());
            }
            is_taken
        };
        self.try_use(take) == Some(true)
    }

    fn apply(&self) {
        // If this fails, the apply thread has woken up since and applies the work.
        self.try_use(|state| {
            // A panic must be reported before the apply thread gets its state back.
            let failure = state.cluster.failure.clone();
            if failure.catch_panic(|| state.apply_pending()) != Some(true) {
                return;
            }

            // The entries may have begun a compaction, granted the first lease, or filled the store.
            let now = state.now();
            if now + state.wait(now) < state.wakes_at || now >= state.next_quota_check {
                let _ = state.proposer.consensus.apply.send(ApplyInput::Work(Vec::new()));
            }
        });
    }
}

impl ApplyThread {
    fn may_apply_inline(&self, work: &[Work]) -> bool {
        let [Work::Entries(entries)] = work else { return false };
        let machine = self.apply.machine();
        let applied = machine.applied();

        // Earlier entries, or the leadership of a new term, may still be on their way to the apply thread.
        let is_next = entries.first().is_some_and(|first| first.index == applied.index.next())
            && entries.last().is_some_and(|last| last.term == applied.term);
        is_next
            && self.inputs.is_empty()
            && machine.membership().members().count() == 1
            && is_short(entries.iter().map(|entry| entry.data.len()))
    }
}
