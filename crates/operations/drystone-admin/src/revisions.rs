//! How far the revision jumps when clients may have seen revisions that a cluster does not have.
//!
//! A fixed margin would not do after a total loss: the lost cluster may have been restored from the same snapshot, with
//! the same margin. So that jump follows the clock, and no other jump may get ahead of the clock.

/// 2026-01-01, and a rate of writes that no cluster sustains.
const EPOCH_MS: u64 = 1_767_225_600_000;
const REVISIONS_PER_MS: u64 = 20;
/// For a revision that the clock does not bound.
const MARGIN: i64 = 1_000_000_000;
/// Each restored key takes a revision, so a cluster is ahead of the clock for some minutes after a large restore.
const LEAD_MAX: i64 = 10_000_000;
/// For a revision that has caught up with the clock. The clock passes it five seconds later.
const MARGIN_MIN: i64 = 100_000;
/// A quarter of an hour at the rate of the clock. It is far below [`MARGIN`], so that the usual bump of an earlier
/// snapshot still passes the revisions of many restores.
const STAGING_LEAD: i64 = 20_000_000;

/// `None` if the clock is wrong, or an explicit bump has taken `revision` beyond it.
fn clock_near_or_above(revision: i64, time_ms: u64) -> Option<i64> {
    let by_clock = (time_ms.saturating_sub(EPOCH_MS) * REVISIONS_PER_MS).cast_signed();
    (by_clock > MARGIN.max(revision - LEAD_MAX)).then_some(by_clock)
}

/// A revision above all that the clients of a lost cluster have seen.
pub fn revision_after_loss(source_revision: i64, now_ms: u64) -> i64 {
    clock_near_or_above(source_revision, now_ms)
        .map_or(source_revision.saturating_add(MARGIN), |it| it.max(source_revision + MARGIN_MIN))
}

/// Where a restore or a rollback puts its keys, if the cluster is at `revision`. It is so far ahead that clients' writes
/// do not get there before the switch.
pub fn staging_revision(revision: i64, now_ms: u64) -> i64 {
    revision.saturating_add(limited_bump(revision, MARGIN, now_ms).min(STAGING_LEAD))
}

/// Whether [`limited_bump`] keeps `revision` from getting ahead of the clock, at this time and any later one.
pub fn is_bounded_by_clock(revision: i64, now_ms: u64) -> bool {
    clock_near_or_above(revision, now_ms).is_some()
}

/// `bump`, or less if it would take `revision` ahead of the clock.
pub fn limited_bump(revision: i64, bump: i64, now_ms: u64) -> i64 {
    // The minimum is proportional to `bump`, so that a resume passes a copy even when the clock leaves no room.
    let least = bump / (2 * MARGIN / MARGIN_MIN);
    clock_near_or_above(revision, now_ms).map_or(bump, |it| (it - revision).clamp(least, bump))
}
