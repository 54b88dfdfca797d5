//! Former names of public items. Released programs use them.

pub use crate::{is_mutant_active as is_planted, set_mutant as plant};

#[doc(hidden)]
#[macro_export]
macro_rules! planted {
    ($name:literal) => {
        $crate::mutant!($name)
    };
}
