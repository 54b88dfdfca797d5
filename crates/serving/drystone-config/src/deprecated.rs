//! Former names of public items. Released programs use them.

use crate::usage::UsageError;

impl UsageError {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `report`")]
    pub fn tell(&self) {
        self.report();
    }
}
