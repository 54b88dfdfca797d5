//! An interrupted copy goes on where it stopped.

use crate::stores::{Op, build, hashes};
use drystone_backend::{Backend as _, MemBackend};
use drystone_snapshot::{Error, RestoreOptions, copy, restore};
use drystone_types::{Applied, LogIndex, Term};
use proptest::prelude::*;
use std::sync::Arc;

/// Full batches of [`source`]. One more has the rest.
const BATCHES: usize = 3;

fn source(first_key: u8) -> Arc<MemBackend> {
    build(&(first_key..).take(2 * BATCHES).map(|key| Op::Put(key, 2 << 20)).collect::<Vec<_>>())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn only_what_a_crash_has_lost_is_written_again(
        written in 0..=BATCHES,
        lost in 0..2_usize,
        is_restore: bool,
    ) {
        let (source, applied) = (source(0), Applied { index: LogIndex(9), term: Term(2) });
        let run = |store: &MemBackend| match is_restore {
            true => restore(&*source, store, &RestoreOptions::default(), |_| {}),
            false => copy(&*source, applied, store, |_| {}),
        };
        let store = MemBackend::new();
        store.fail_write_after(written);
        prop_assert!(run(&store).is_err());
        let kept = written.saturating_sub(lost);
        let store = Arc::new(store.crash(kept));
        store.fail_write_after(BATCHES - kept + 1);
        run(&store).unwrap();
        prop_assert_eq!(store.applied() == applied, !is_restore);
        // Opening it writes summaries.
        store.fail_write_after(usize::MAX);
        prop_assert_eq!(hashes(store), hashes(source));
    }
}

#[test]
fn a_store_with_parts_of_another_snapshot_is_not_accepted() {
    let (store, options) = (MemBackend::new(), RestoreOptions::default());
    restore(&*source(0), &store, &options, |_| {}).unwrap();
    let second = restore(&*source(1), &store, &options, |_| {});
    assert!(matches!(second, Err(Error::Different { .. })), "{second:?}");
}
