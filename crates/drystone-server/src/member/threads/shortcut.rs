//! Lets the thread that runs a round of consensus apply the committed entries itself, after the round.

use drystone_member::Work;
use std::cell::{Cell, RefCell};
use std::sync::Arc;

/// The apply loop, for other threads. No method waits for the apply thread.
pub(crate) trait ApplyShortcut: Send + Sync {
    /// Empties `work` and returns true if the caller should apply it.
    fn take(&self, work: &mut Vec<Work>) -> bool;
    fn apply(&self);
}

thread_local! {
    static SHORTCUT: RefCell<Option<Arc<dyn ApplyShortcut>>> = const { RefCell::new(None) };
    static HAS_WORK: Cell<bool> = const { Cell::new(false) };
}

/// Runs `rounds`, and then applies what [`offer`] has taken from them.
pub(super) fn applying_afterwards(shortcut: &Arc<dyn ApplyShortcut>, rounds: impl FnOnce()) {
    SHORTCUT.set(Some(shortcut.clone()));
    rounds();
    SHORTCUT.set(None);

    if HAS_WORK.take() {
        shortcut.apply();
    }
}

/// Returns false if the work must go to the apply thread.
pub(super) fn offer(work: &mut Vec<Work>) -> bool {
    let is_taken = SHORTCUT.with_borrow(|it| it.as_ref().is_some_and(|it| it.take(work)));
    HAS_WORK.set(HAS_WORK.get() || is_taken);
    is_taken
}
