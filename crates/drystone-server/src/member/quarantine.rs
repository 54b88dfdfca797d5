//! This member's [`Quarantine`], in memory and on disk.

use drystone_datadir::Layout;
use drystone_member::{Quarantine, QuarantineRecord};
use drystone_types::LogIndex;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

/// A quarantined member serves no clients and does not lead. It still keeps the log and votes.
#[derive(Debug)]
pub(crate) struct QuarantineState {
    layout: Layout,
    state: Mutex<Quarantine>,
    /// Every call asks, and need not take the lock for that.
    is_set: AtomicBool,
    pub(crate) was_set_at_start: bool,
    /// What is on disk. Held while that is written.
    stored: Mutex<Option<QuarantineRecord>>,
}

impl QuarantineState {
    /// The state of a member that starts.
    pub(crate) fn open(layout: &Layout) -> anyhow::Result<Self> {
        let stored = layout.quarantine()?;
        let state = Quarantine::recover(layout.current_store_index()?, stored);
        if let Some(record) = state.record() {
            log_quarantined(record.revision);
        }
        Ok(Self {
            layout: layout.clone(),
            state: Mutex::new(state),
            is_set: AtomicBool::new(state.record().is_some()),
            was_set_at_start: state.record().is_some(),
            stored: Mutex::new(stored),
        })
    }

    /// Why this member is quarantined; `None` while it is not.
    pub(crate) fn get(&self) -> Option<QuarantineRecord> {
        self.is_set.load(Ordering::Acquire).then(|| self.state.lock().record()).flatten()
    }

    /// See [`Quarantine::store`].
    pub(crate) fn store(&self) -> LogIndex {
        self.state.lock().store()
    }

    /// Quarantines this member, unless `store` was replaced meanwhile.
    pub(crate) fn begin(&self, store: LogIndex, revision: i64) {
        if self.change(|state| state.differs(store, revision)) {
            log_quarantined(revision);
        }
    }

    /// The snapshot at `index` is installed.
    pub(crate) fn store_replaced(&self, index: LogIndex) {
        if self.change(|state| state.store_replaced(index)) {
            tracing::info!(
                "replaced this member's data with a snapshot from the leader; the member is no \
                 longer quarantined"
            );
        }
    }

    fn change(&self, change: impl FnOnce(&mut Quarantine) -> bool) -> bool {
        let mut state = self.state.lock();
        let is_changed = change(&mut state);
        self.is_set.store(state.record().is_some(), Ordering::Release);
        drop(state);
        self.persist();
        is_changed
    }

    /// Writes the state to disk unless it is there. Call it again if that may have failed.
    pub(crate) fn persist(&self) {
        let mut stored = self.stored.lock();
        let record = self.get();
        if record == *stored {
            return;
        }
        match self.layout.set_quarantine(record) {
            Ok(()) => *stored = record,
            Err(error) => {
                tracing::error!(
                    error = format!("{error:#}"),
                    "failed to save the quarantine state"
                );
            }
        }
    }
}

fn log_quarantined(revision: i64) {
    tracing::error!(
        revision,
        "this member's data is corrupted, or differs from the majority starting at the logged \
         revision. The member is quarantined and serves no clients. If it does not repair itself, \
         replace it with `drystone ctl member replace`"
    );
}
