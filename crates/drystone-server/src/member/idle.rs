//! Lets other threads use the state of a thread while it sleeps. Waking it costs more than a short step of its work.

use parking_lot::Mutex;
use std::fmt;

/// Has the state while its owner sleeps.
pub(crate) struct IdleSlot<T>(Mutex<Option<Box<T>>>);

impl<T> IdleSlot<T> {
    /// Offers `state` during `sleep`, and takes it back as soon as no other thread uses it.
    pub(crate) fn lend<R>(&self, state: Box<T>, sleep: impl FnOnce() -> R) -> (Box<T>, R) {
        *self.0.lock() = Some(state);
        let woken_by = sleep();
        (self.0.lock().take().expect("only the owner takes the state"), woken_by)
    }

    /// Never waits. `None` if another thread has the state.
    pub(crate) fn try_use<R>(&self, step: impl FnOnce(&mut T) -> R) -> Option<R> {
        self.0.try_lock()?.as_deref_mut().map(step)
    }
}

impl<T> Default for IdleSlot<T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<T> fmt::Debug for IdleSlot<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("IdleSlot")
    }
}
