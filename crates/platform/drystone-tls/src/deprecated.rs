//! Former names of public items. Released programs use them.

pub use crate::accept::HandshakeInfo as FarEnd;
pub use crate::san::{Resolver as Names, SystemResolver as SystemNames};
