//! Reserves revisions for a standby state.
//!
//! Keys that are staged far ahead of the live state are newer than anything that a client can read before the switch.
//! So the switch has nothing to renumber, however many of them differ. The live state never writes to a reserved
//! revision: it skips the range when it gets there.

use super::Store;
use drystone_backend::Batch;
use drystone_probe::mark;
use std::ops::Range;

#[doc(hidden)]
impl Store {
    /// The highest revision that is used or reserved.
    pub fn taken_revision(&self) -> i64 {
        let first_free = self.shared.backend.scope.load().revisions.last_start().unwrap_or(0);
        self.revision.max(first_free - 1)
    }

    /// Reserves future revisions, and skips them at once.
    pub fn reserve(&mut self, out: &mut Batch, range: Range<i64>) {
        self.give_up(out, range);
        self.skip_reserved(out);
    }

    /// Reserves future revisions, and continues below them.
    pub fn reserve_ahead(&mut self, out: &mut Batch, range: Range<i64>) {
        mark!("mvcc.reserved_ahead");
        self.give_up(out, range);

        // The filter would miss the changes below the range. Without it, every key of an overtaken state is suspected.
        self.forget_deletes(out);
    }

    /// Moves past all reserved revisions.
    pub fn skip_reserved(&mut self, out: &mut Batch) {
        let taken = self.taken_revision();
        if taken > self.revision {
            self.raise_revision(out, taken + 1);
        }
    }

    fn give_up(&mut self, out: &mut Batch, range: Range<i64>) {
        assert!(range.start > self.taken_revision(), "only unused revisions are reserved");
        self.set_live(out, self.revisions().without(&range.into()));
    }

    /// Makes `revision` the next one to be written, or else the first one after it that is not reserved.
    pub(super) fn move_before(&mut self, out: &mut Batch, revision: i64) {
        self.revision = revision - 1;
        if revision < self.next_reserved {
            return;
        }

        // A block of summaries must not span the records of another state.
        mark!("mvcc.reservation_skipped");
        self.blocks.seal(&mut self.newest_block, out);
        let run = self.revisions().run_from(revision).expect("the live state has no last revision");
        self.revision = run.start - 1;
        self.next_reserved = run.end;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, KeyValue, NoLeases, Put};
    use drystone_backend::{Backend as _, MemBackend};
    use std::sync::Arc;

    const RESERVED: Range<i64> = 10..13;

    fn open(backend: &Arc<MemBackend>) -> Store {
        Store::open(backend.clone(), Config::default()).unwrap()
    }

    /// A live state at revision 2 with the key `a`, and `a`, `b` and `c` staged ahead of it.
    fn with_staged_keys() -> Arc<MemBackend> {
        let backend = Arc::new(MemBackend::new());
        let mut live = open(&backend);
        let out = &mut Batch::new();
        live.put(out, &Put::new("a", "new"), &NoLeases).unwrap();
        live.track_deletes(out);
        live.reserve_ahead(out, RESERVED);
        assert_eq!((live.revision(), live.taken_revision()), (2, RESERVED.end - 1));

        let mut staged = live.open_standby(RESERVED.into()).unwrap();
        let numbers = live.pair(b"a").unwrap().unwrap();
        for key in ["a", "b", "c"] {
            let pair = KeyValue { key: key.into(), value: "old".into(), ..numbers.clone() };
            staged.stage(out, &[pair]).unwrap();
        }
        backend.write(out).unwrap();
        backend
    }

    #[test]
    fn a_switch_renumbers_nothing_until_the_live_state_overtakes_the_staged_keys() {
        for writes in 0..12 {
            let backend = with_staged_keys();
            for _ in 0..writes {
                let out = &mut Batch::new();
                let put = open(&backend).put(out, &Put::new("d", "new"), &NoLeases).unwrap();
                assert!(!RESERVED.contains(&put.revision), "{}", put.revision);
                backend.write(out).unwrap();
            }

            let live = open(&backend);
            let mut next = live.open_standby(RESERVED.into()).unwrap();
            let out = &mut Batch::new();
            next.succeed(out, &live);
            let changed = next.changed_revisions(&live, usize::MAX);
            assert_eq!(changed.len(), if live.revision() < RESERVED.start { 0 } else { 3 });

            for revision in changed {
                next.carry_over(out, live.stored_pair(revision).unwrap()).unwrap();
            }
            next.go_live(out, &*backend, 0).unwrap();
            backend.write(out).unwrap();
            for key in ["a", "b", "c"] {
                let pair = open(&backend).pair(key.as_bytes()).unwrap().unwrap();
                assert!(pair.value == "old" && pair.mod_revision > live.revision(), "{pair:?}");
            }
        }
    }

    #[test]
    fn the_quota_check_counts_all_that_small_keys_take_when_they_are_staged() {
        const FAR: Range<i64> = 1 << 40..(1 << 40) + 100;
        let mut live = open(&Arc::new(MemBackend::new()));
        let out = &mut Batch::new();
        live.put(out, &Put::new("k", "v"), &NoLeases).unwrap();
        let pair = live.pair(b"k").unwrap().unwrap();

        live.reserve_ahead(out, FAR);
        let mut staged = live.open_standby(FAR.into()).unwrap();
        let pair_bytes = pair.encode().len() as u64;
        staged.stage(out, &[pair]).unwrap();
        assert_eq!(staged.live_bytes(), crate::scope::staged_bytes(1, pair_bytes));
    }

    #[test]
    fn a_switch_to_one_reservation_leaves_the_other_one_alone() {
        const LATER: Range<i64> = 20..23;
        let backend = with_staged_keys();
        let mut live = open(&backend);
        let out = &mut Batch::new();
        live.reserve_ahead(out, LATER);

        let mut next = live.open_standby(RESERVED.into()).unwrap();
        next.succeed(out, &live);
        next.go_live(out, &*backend, 0).unwrap();
        assert!(next.revision() >= LATER.end);
        for state in [live.revisions(), next.revisions()] {
            assert_eq!(state.without(&LATER.into()), state);
        }
    }

    #[test]
    fn no_raise_or_delete_takes_a_reserved_revision() {
        for target in 3..16 {
            let mut live = open(&with_staged_keys());
            let out = &mut Batch::new();
            live.raise_revision(out, target);
            let raised = if RESERVED.contains(&target) { RESERVED.end } else { target };
            assert_eq!(live.delete_keys(out, &["missing".into()]).revision, raised);

            let deleted = live.delete_keys(out, &["a".into()]).revision;
            assert!(deleted > raised && !RESERVED.contains(&deleted), "{deleted}");
        }
    }
}
