//! Former names of public items. Released programs use them.

use crate::{PeerIdentity, set_allocator_report};

/// The former name of [`PeerIdentity`].
#[deprecated(note = "renamed to `PeerIdentity`")]
pub type FarEnd = PeerIdentity;

/// The former name of [`set_allocator_report`].
#[deprecated(note = "renamed to `set_allocator_report`")]
pub fn tell_of_allocator(report: fn() -> String) {
    set_allocator_report(report);
}
