//! Raised revisions.

use crate::rig::Rig;
use drystone_backend::Batch;

#[test]
fn revisions_that_a_raise_skips_are_not_counted_as_writes() {
    let mut rig = Rig::new();
    let mut written = vec![1];
    for raise in [1_000, 1_003, 1_000_000_000] {
        written.extend([rig.put("a", "1").revision, rig.put("b", "1").revision, raise]);
        let mut batch = Batch::new();
        rig.store.raise_revision(&mut batch, raise);
        rig.commit(batch);
    }

    for snapshot in [rig.snapshot(), rig.restarted().snapshot()] {
        for (kept, oldest) in (0..).zip(written.iter().rev()) {
            let skipped = snapshot.skipped_revisions(kept).unwrap();
            assert_eq!(snapshot.revision() - skipped - kept, *oldest);
        }
    }
}
