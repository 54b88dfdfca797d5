//! What a long operation is doing.

use parking_lot::Mutex;
use std::sync::Arc;

/// The current step, for another task to show. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<Mutex<(&'static str, u64)>>);

impl Progress {
    /// Such as `keys compared: 12000`; empty when there is nothing to show.
    #[must_use]
    pub fn text(&self) -> String {
        match *self.0.lock() {
            (step, 0) => step.to_owned(),
            (step, count) => format!("{step}: {count}"),
        }
    }

    /// Makes the text empty.
    pub fn clear(&self) {
        self.set("", 0);
    }

    /// Sets the current step, and how much it has counted.
    pub fn set(&self, step: &'static str, count: u64) {
        *self.0.lock() = (step, count);
    }
}
