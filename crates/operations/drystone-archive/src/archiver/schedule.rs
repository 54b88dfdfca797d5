//! When each task of the archiver is due. All times are those of the steady clock, in milliseconds.

use super::Config;
use crate::retention::Retention;
use crate::{BaseName, Now};
use std::time::Duration;

/// The archive is verified once in so many intervals.
const CHECK_INTERVALS: u64 = 12;
/// The longest pause after an image that failed or was lost.
const IMAGE_PAUSE_MAX_MS: u64 = 600_000;
/// The longest time between two runs of the retention.
const RETENTION_PAUSE_MAX_MS: u64 = 3_600_000;
/// An image is from the future if it is so much ahead of this member's clock.
const AHEAD_MS: u64 = 60_000;

#[derive(Debug, Default)]
pub(super) struct Schedule {
    interval_ms: u64,
    base_interval_ms: u64,
    retention_ms: u64,
    image_due: u64,
    /// No image was written since.
    image_seen: u64,
    /// No image begins before this, and so many attempts in a row have not given a good one.
    image_retry: u64,
    image_failures: u32,
    check_due: u64,
    retention_due: u64,
    /// When the head and the last batch were written.
    head_written: Option<u64>,
    batch_written: u64,
}

fn ms(time: Duration) -> u64 {
    // Far from an overflow in sums.
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX).min(u64::MAX >> 16)
}

impl Schedule {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            interval_ms: ms(config.interval).max(1),
            base_interval_ms: ms(config.base_interval),
            retention_ms: ms(config.retention),
            ..Self::default()
        }
    }

    pub(super) fn check_period_ms(&self) -> u64 {
        CHECK_INTERVALS * self.interval_ms
    }

    /// The checks between two images, at least one.
    pub(super) fn checks_per_image(&self) -> u64 {
        (self.base_interval_ms / self.check_period_ms()).max(1)
    }

    pub(super) fn check_now(&mut self) {
        self.check_due = 0;
    }

    /// The member has found or begun a timeline, whose newest good image is `image`.
    pub(super) fn timeline_found(&mut self, image: Option<BaseName>, now: Now) {
        let image = image.filter(|image| image.time_ms <= now.wall_ms + AHEAD_MS);
        let age = image.map_or(u64::MAX, |image| now.wall_ms.saturating_sub(image.time_ms));
        self.image_due = now.steady_ms + self.base_interval_ms.saturating_sub(age);
        self.image_seen = now.steady_ms;
        (self.check_due, self.retention_due, self.head_written) = (0, 0, None);
    }

    pub(super) fn is_image_due(&self, is_needed: bool, now: u64) -> bool {
        now >= self.image_retry && (is_needed || now >= self.image_due)
    }

    pub(super) fn image_overdue(&self, now: u64) -> Duration {
        Duration::from_millis(now.saturating_sub(self.image_due))
    }

    pub(super) fn image_requested(&mut self, now: u64) {
        self.image_due = self.image_due.min(now);
    }

    /// An image of the state at `taken` is complete.
    pub(super) fn image_written(&mut self, taken: u64, now: u64) {
        self.image_seen = now;
        (self.image_due, self.retention_due) = (taken + self.base_interval_ms, 0);
    }

    /// An image could not be written, or the archive has lost an object. Only a good check ends the
    /// growth of the pause, so a bucket that loses every image does not get one after the other.
    pub(super) fn image_failed(&mut self, now: u64) {
        let pause = self.interval_ms << self.image_failures.min(15);
        self.image_retry = now + pause.min(IMAGE_PAUSE_MAX_MS);
        self.image_failures = self.image_failures.saturating_add(1);
    }

    pub(super) fn check_passed(&mut self, now: u64) {
        if now < self.image_due {
            self.image_failures = 0;
        }
    }

    /// True once in each period.
    pub(super) fn take_check(&mut self, now: u64) -> bool {
        let is_due = now >= self.check_due;
        if is_due {
            self.check_due = now + self.check_period_ms();
        }
        is_due
    }

    /// The retention, if it is due.
    pub(super) fn take_retention(&mut self, now: Now) -> Option<Retention> {
        if self.retention_ms == 0 || now.steady_ms < self.retention_due {
            return None;
        }
        let pause = self.base_interval_ms.min(RETENTION_PAUSE_MAX_MS);
        self.retention_due = now.steady_ms + pause;
        let step_ms = self.base_interval_ms + 2 * self.interval_ms;
        let newest_age_ms = now.steady_ms - self.image_seen;
        Some(Retention { now_ms: now.wall_ms, kept_ms: self.retention_ms, step_ms, newest_age_ms })
    }

    pub(super) fn batch_written(&mut self, now: u64) {
        self.batch_written = now;
    }

    /// Batches show how far a busy cluster is archived. For an idle one the head does: at first in each
    /// interval, then less often. Followers read it, so it is never older than the period of checks.
    pub(super) fn is_head_due(&self, is_idle: bool, now: u64) -> bool {
        let period = self.check_period_ms();
        let pause =
            if is_idle { (now.saturating_sub(self.batch_written) / 8).min(period) } else { period };
        self.head_written.is_none_or(|written| now >= written + pause)
    }

    pub(super) fn head_written(&mut self, now: u64) {
        self.head_written = Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_types::{ClusterId, LogIndex, Term};

    const DAY: u64 = 86_400_000;

    fn schedule() -> Schedule {
        Schedule::new(&Config::new(ClusterId(1), Duration::from_secs(5)))
    }

    #[test]
    fn an_image_from_the_future_does_not_put_off_the_next_one() {
        for (time_ms, due) in [(99 * DAY + 7, 7), (100 * DAY, DAY), (140 * DAY, 0), (DAY, 0)] {
            let mut schedule = schedule();
            let image = BaseName { index: LogIndex(1), revision: 1, time_ms, term: Term(1) };
            schedule.timeline_found(Some(image), Now::new(100 * DAY, 0));
            assert_eq!(schedule.image_due, due);
        }
    }

    #[test]
    fn images_that_fail_are_tried_ever_less_often() {
        let mut schedule = schedule();
        let mut attempts = 0;
        for now in (0..DAY).step_by(5_000) {
            if schedule.is_image_due(true, now) {
                attempts += 1;
                schedule.image_failed(now);
            }
            schedule.check_passed(now);
        }
        assert_eq!(attempts, 150);
    }
}
