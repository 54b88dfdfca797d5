//! Copies a kept state to new revisions, in steps, so that a rollback neither lowers modification revisions nor
//! pauses writes for long. Each member copies from its own store.

use crate::machine::{Machine, MachineError};
use crate::restore::reserved_for_copy;
use drystone_api::adminpb::CopyKeys;
use drystone_mvcc::Store;
use drystone_mvcc::scope::Revisions;
use drystone_types::Revision;

/// Client writes wait behind one step. Both limits decide what an entry does, so they must never change.
const STEP_KEYS_MAX: u32 = 4_096;
const STEP_BYTES: usize = 1 << 20;

/// The copy for the prepared rollback.
#[derive(Debug)]
pub(super) struct KeptCopy {
    pub(super) store: Store,
    /// Where the keys of the kept state are. After a restart, the next step looks them up again.
    originals: Option<Vec<Revision>>,
}

impl KeptCopy {
    pub(super) fn new(store: Store) -> Self {
        Self { store, originals: None }
    }
}

impl Machine {
    pub(super) fn copy_kept_keys(&mut self, step: CopyKeys) -> Result<(), MachineError> {
        let min_revision = if self.restore_rules().stages_ahead { step.min_revision } else { 0 };
        let standby = &mut self.standby;
        let mut prepared = standby.state.prepared.expect("it was checked");
        let originals = match standby.copy.as_mut().and_then(|copy| copy.originals.take()) {
            Some(originals) => originals,
            None => {
                let kept =
                    standby.state.kept.iter().find(|it| it.revision == prepared.kept_revision);
                let revisions = Revisions::decode(&kept.expect("it is prepared").revisions)?;
                self.store.open_standby(revisions)?.key_revisions(b"")
            }
        };

        if prepared.first_revision == 0 {
            prepared.first_revision = self.store.taken_revision().max(min_revision) + 1;
            prepared.keys = originals.len() as u64;
            let reserved = reserved_for_copy(prepared).expect("the copy has begun");
            self.reserve(reserved.clone(), min_revision);
            self.standby.copy = Some(KeptCopy::new(self.store.open_standby(reserved.into())?));
        }
        assert_eq!(originals.len() as u64, prepared.keys, "a kept state never changes");

        let (mut pairs, mut bytes) = (Vec::new(), 0);
        let offset = usize::try_from(prepared.copied_keys).expect("the keys are in memory");
        let keys_max = step.keys_max.clamp(1, STEP_KEYS_MAX) as usize;
        for revision in originals[offset..].iter().take(keys_max) {
            let pair = self.store.stored_pair(*revision)?;
            bytes += pair.key.len() + pair.value.len();
            pairs.push(pair);
            if bytes >= STEP_BYTES {
                break;
            }
        }

        let copy = self.standby.copy.as_mut().expect("the copy has begun");
        copy.store.stage(&mut self.batch, &pairs)?;
        copy.originals = Some(originals);
        prepared.copied_keys += pairs.len() as u64;
        self.standby.state.prepared = Some(prepared);
        self.track_lookalikes(&pairs)
    }
}
