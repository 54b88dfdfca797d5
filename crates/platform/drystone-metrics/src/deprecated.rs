//! Former names of public items. Released programs use them.

use crate::family::Kind;

impl Kind {
    #[doc(hidden)]
    #[must_use]
    pub fn word(self) -> &'static str {
        self.type_name()
    }
}
