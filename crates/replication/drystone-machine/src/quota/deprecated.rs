//! Former names of public items. Released programs use them.

use super::{QuotaCheck, QuotaMonitor};
use crate::alarm::RaisedBy;
use std::time::Duration;

/// The former name of [`QuotaMonitor`].
#[deprecated(note = "renamed to `QuotaMonitor`")]
pub type Room = QuotaMonitor;

/// The former name of [`QuotaCheck`].
#[deprecated(note = "renamed to `QuotaCheck`")]
pub type Look = QuotaCheck;

impl QuotaMonitor {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `check`")]
    pub fn look(&mut self, now: Duration, live_bytes: u64, alarm: Option<RaisedBy>) -> QuotaCheck {
        self.check(now, live_bytes, alarm)
    }
}
