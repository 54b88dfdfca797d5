//! The primary lessor: deadlines, renewals and expiry.
//!
//! Each lease has one position in an ordered set of times. A renewal moves the lease's deadline and
//! not its position; a scan that finds the position before the deadline moves it. So a renewal
//! costs one look-up, and the set never holds more than one position per lease.

use super::{Lease, Lessor, Renewed, TimeToLive};
use crate::{Config, Error};
use drystone_backend::Batch;
use drystone_probe::{mark, mutant};
use drystone_types::LeaseId;
use std::collections::BTreeSet;
use std::time::Duration;

/// Nanoseconds since the caller's origin; sufficient for 584 years.
type Nanos = u64;

const SECOND: Nanos = 1_000_000_000;
/// "Not in the queue", and a deadline that never comes.
const NEVER: Nanos = Nanos::MAX;
/// Positions that a call may move besides those that it reports, so that many renewed leases cannot
/// make one call long.
const MOVES_MIN: usize = 1024;

#[derive(Clone, Debug, Default)]
pub(super) struct Primary {
    expiries: BTreeSet<(Nanos, LeaseId)>,
    checkpoints: BTreeSet<(Nanos, LeaseId)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Timing {
    expires_at: Nanos,
    /// The lease's position in `expiries`.
    expiry_queued_at: Nanos,
    checkpoint_at: Nanos,
    /// The lease's position in `checkpoints`.
    checkpoint_queued_at: Nanos,
    /// A remainder was returned for logging and is not applied yet.
    remainder_pending: bool,
    /// A renewal requested a zero checkpoint that is not applied yet.
    zero_pending: bool,
    /// It was returned as expired. Its revoke may be on its way, so nothing may extend it.
    is_reported: bool,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            expires_at: NEVER,
            expiry_queued_at: NEVER,
            checkpoint_at: NEVER,
            checkpoint_queued_at: NEVER,
            remainder_pending: false,
            zero_pending: false,
            is_reported: false,
        }
    }
}

impl Timing {
    /// A checkpoint of this lease was applied.
    pub(super) fn settle(&mut self, remaining_seconds: i64) {
        self.remainder_pending = false;
        if remaining_seconds == 0 {
            self.zero_pending = false;
        }
    }
}

impl Primary {
    /// Starts the time of a new lease.
    pub(super) fn start(&mut self, config: &Config, id: LeaseId, lease: &mut Lease, now: Duration) {
        let interval = config.checkpoint_interval.map(nanos);
        lease.timing = lease.start(nanos(now), 0, interval);
        let Timing { expiry_queued_at, checkpoint_queued_at, .. } = lease.timing;
        for (queue, at) in
            [(&mut self.expiries, expiry_queued_at), (&mut self.checkpoints, checkpoint_queued_at)]
        {
            if at != NEVER {
                queue.insert((at, id));
            }
        }
    }

    pub(super) fn forget(&mut self, id: LeaseId, timing: &Timing) {
        self.expiries.remove(&(timing.expiry_queued_at, id));
        self.checkpoints.remove(&(timing.checkpoint_queued_at, id));
    }

    fn queue_expiry(&mut self, id: LeaseId, timing: &mut Timing, at: Nanos) {
        self.expiries.remove(&(timing.expiry_queued_at, id));
        timing.expiry_queued_at = at;
        if at != NEVER {
            self.expiries.insert((at, id));
        }
    }

    fn queue_checkpoint(&mut self, id: LeaseId, timing: &mut Timing, at: Nanos) {
        self.checkpoints.remove(&(timing.checkpoint_queued_at, id));
        timing.checkpoint_queued_at = at;
        if at != NEVER {
            self.checkpoints.insert((at, id));
        }
    }

    /// Sets when the lease's remaining time is checked next.
    fn schedule_checkpoint(
        &mut self,
        config: &Config,
        id: LeaseId,
        timing: &mut Timing,
        now: Nanos,
    ) {
        let interval = config.checkpoint_interval.map(nanos);
        timing.checkpoint_at = checkpoint_at(timing.expires_at, now, interval);
        // A position that is too early is moved when a scan finds it.
        if timing.checkpoint_at < timing.checkpoint_queued_at {
            self.queue_checkpoint(id, timing, timing.checkpoint_at);
        }
    }
}

impl Lease {
    /// Gives a paused lease another TTL when it would expire.
    fn outlast_pause(&mut self, now: Nanos) {
        if self.is_paused && self.timing.expires_at <= now && !self.timing.is_reported {
            self.timing.expires_at = now.saturating_add(seconds(self.ttl_seconds));
        }
    }

    /// The timing of a lease with its full remaining time plus `extend`.
    fn start(&self, now: Nanos, extend: Nanos, checkpoint_interval: Option<Nanos>) -> Timing {
        let due = seconds(self.base_seconds()).saturating_add(extend);
        let expires_at = now.saturating_add(due);
        let checkpoint_at = checkpoint_at(expires_at, now, checkpoint_interval);
        Timing {
            expires_at,
            expiry_queued_at: expires_at,
            checkpoint_at,
            checkpoint_queued_at: checkpoint_at,
            ..Timing::default()
        }
    }
}

impl Lessor {
    /// Makes this member the primary. Every lease is reset to its granted TTL, or to the remainder
    /// in its last checkpoint, plus `extend`, because renewals handled by the previous primary are
    /// unknown. If there are many leases, those that would expire in the same second are spread
    /// over later seconds. Takes time proportional to the number of leases.
    pub fn promote(&mut self, now: Duration, extend: Duration) {
        if self.is_primary() && mutant!("lease.time_kept_over_demotion") {
            return;
        }
        if !self.is_empty() {
            mark!("lease.promoted_with_leases");
        }
        let now = nanos(now);
        let extend = nanos(extend);
        let interval = self.config.checkpoint_interval.map(nanos);
        let mut expiries = Vec::with_capacity(self.leases.len());
        let mut checkpoints = Vec::new();
        for (&id, lease) in &mut self.leases {
            lease.timing = lease.start(now, extend, interval);
            if mutant!("lease.promoted_without_time") {
                lease.timing.expires_at = now.saturating_add(extend);
                lease.timing.expiry_queued_at = lease.timing.expires_at;
            }
            let Timing { expiry_queued_at, checkpoint_queued_at, .. } = lease.timing;
            expiries.push((expiry_queued_at, id));
            checkpoints.push((checkpoint_queued_at, id));
        }
        // Build the sets from sorted lists: there can be a million leases.
        expiries.sort_unstable();
        if self.leases.len() > self.config.spread_leases_min {
            mark!("lease.expiries_spread");
            self.spread(&mut expiries);
        }
        debug_assert!(
            expiries.is_sorted_by_key(|(at, _)| *at),
            "spreading keeps the order of deadlines"
        );
        let queued =
            |list: Vec<(Nanos, LeaseId)>| list.into_iter().filter(|(at, _)| *at != NEVER).collect();
        self.primary =
            Some(Primary { expiries: queued(expiries), checkpoints: queued(checkpoints) });
    }

    /// Moves deadlines, which are ascending, to later times until no second holds too many. Their
    /// order stays.
    fn spread(&mut self, expiries: &mut [(Nanos, LeaseId)]) {
        let limit = self.config.spread_expiries_per_second_max.max(1);
        let mut window = 0_u64;
        let mut held = 0;
        for (at, id) in expiries {
            let window_end = window.saturating_add(SECOND);
            if *at >= window_end {
                (window, held) = (*at, 0);
            } else if held == limit {
                (window, held) = (window_end, 0);
            }
            held += 1;
            if *at >= window {
                continue;
            }
            *at = window;
            if let Some(lease) = self.leases.get_mut(id) {
                lease.timing.expires_at = window;
                lease.timing.expiry_queued_at = window;
            }
        }
    }

    /// Stops being the primary: all deadlines are dropped.
    pub fn demote(&mut self) {
        if mutant!("lease.time_kept_over_demotion") {
            return;
        }
        if self.is_primary() && !self.is_empty() {
            mark!("lease.demoted_with_leases");
        }
        self.primary = None;
        for lease in self.leases.values_mut() {
            lease.timing = Timing::default();
        }
    }

    /// True between [`Lessor::promote`] and [`Lessor::demote`].
    #[must_use]
    pub fn is_primary(&self) -> bool {
        self.primary.is_some()
    }

    /// Renews lease `id` for its full TTL, from `now`. The caller has verified that this member is
    /// still the leader, and handles [`Renewed::checkpoint_zero`] before it answers.
    ///
    /// # Errors
    /// [`Error::NotPrimary`]; [`Error::NotFound`]; [`Error::Expired`] when the lease has expired
    /// and waits to be revoked.
    pub fn renew(&mut self, id: LeaseId, now: Duration) -> Result<Renewed, Error> {
        let Self { config, leases, primary } = self;
        let Some(primary) = primary else {
            mark!("lease.renewal_came_to_no_primary");
            return Err(Error::NotPrimary);
        };
        let lease = leases.get_mut(&id).ok_or(Error::NotFound(id))?;
        let now = nanos(now);
        lease.outlast_pause(now);
        let timing = &mut lease.timing;
        // Another thread may have reported it by a later reading of the clock.
        if timing.expires_at <= now || timing.is_reported {
            mark!("lease.renewal_came_too_late");
            return Err(Error::Expired(id));
        }
        timing.expires_at = now.saturating_add(seconds(lease.ttl_seconds));
        // A later deadline keeps its old position, which makes a renewal cheap: `expired` moves it on arrival.
        // It is earlier only if a promotion had extended the lease.
        if timing.expires_at < timing.expiry_queued_at {
            primary.queue_expiry(id, timing, timing.expires_at);
        }
        debug_assert!(
            timing.expiry_queued_at <= timing.expires_at,
            "a lease is looked at no later than its deadline"
        );
        primary.schedule_checkpoint(config, id, timing, now);

        // A stored remainder, or one that is on its way into the log, would shorten the lease on the next primary.
        let checkpoint_zero =
            lease.remaining_seconds != 0 || timing.remainder_pending || timing.zero_pending;
        if checkpoint_zero {
            mark!("lease.renewed_after_checkpoint");
        }
        let checkpoint_zero = checkpoint_zero && !mutant!("lease.renewal_keeps_the_checkpoint");
        timing.zero_pending = checkpoint_zero;
        Ok(Renewed { ttl_seconds: lease.ttl_seconds, checkpoint_zero })
    }

    /// A paused lease does not expire, unless [`Lessor::expired`] has already returned it. This is not stored.
    #[doc(hidden)]
    pub fn set_paused(&mut self, id: LeaseId, is_paused: bool) {
        if let Some(lease) = self.leases.get_mut(&id) {
            lease.is_paused = is_paused;
        }
    }

    /// Gives a lease at least its full TTL from `now` on this primary, unless [`Lessor::expired`] has returned it.
    #[doc(hidden)]
    pub fn extend(&mut self, id: LeaseId, now: Duration) {
        let Some(lease) = self.leases.get_mut(&id) else { return };
        if let Some(primary) = &mut self.primary
            && !lease.timing.is_reported
        {
            let full = nanos(now).saturating_add(seconds(lease.ttl_seconds));
            lease.timing.expires_at = lease.timing.expires_at.max(full);
            primary.schedule_checkpoint(&self.config, id, &mut lease.timing, nanos(now));
        }
    }

    /// [`Lessor::extend`] that also holds on later primaries. Every member applies it.
    #[doc(hidden)]
    pub fn restart(&mut self, out: &mut Batch, id: LeaseId, now: Duration) {
        self.extend(id, now);
        if self.leases.get(&id).is_some_and(|lease| lease.remaining_seconds != 0) {
            self.checkpoint(out, &[(id, 0)]).expect("the lease exists");
        }
    }

    /// Expired leases, at most `max`, in no particular order; the caller proposes to revoke each. A
    /// lease that still exists after [`Config::expiry_retry`] is returned again. Always empty on a
    /// member that is not primary.
    ///
    /// One call does work for at most `max` leases and a fixed number of renewed ones, so it
    /// may leave some for the next call even when it returns fewer than `max`.
    pub fn expired(&mut self, now: Duration, max: usize) -> Vec<LeaseId> {
        let mut due = Vec::new();
        let Self { config, leases, primary: Some(primary) } = self else { return due };
        debug_assert!(
            primary.expiries.len() <= leases.len(),
            "each lease has one position at most"
        );

        let retry = nanos(config.expiry_retry).max(1);
        let now = nanos(now);
        let mut moves = MOVES_MIN;
        while due.len() < max && moves > 0 {
            let Some(&(at, id)) = primary.expiries.first() else { break };
            if at > now {
                break;
            }
            let Some(lease) = leases.get_mut(&id) else {
                primary.expiries.pop_first();
                continue;
            };
            debug_assert_eq!(lease.timing.expiry_queued_at, at, "a lease knows its position");

            // The position is only a lower bound. The lease's own deadline decides whether its TTL has passed.
            lease.outlast_pause(now);
            let again = if lease.timing.expires_at <= now {
                if lease.timing.expires_at < at {
                    mark!("lease.expiry_retried");
                }
                mark!("lease.expired");
                lease.timing.is_reported = true;
                due.push(id);
                // The proposal to revoke it may be lost, so it stays queued until it is revoked.
                now.saturating_add(retry)
            } else {
                mark!("lease.expiry_moved_by_renewal");
                moves -= 1;
                lease.timing.expires_at
            };
            primary.queue_expiry(id, &mut lease.timing, again);
        }
        due
    }

    /// Leases whose remaining time is due for a checkpoint, at most `max`, with the whole seconds
    /// left (rounded up, never above the last checkpoint). Each is returned once per interval while
    /// it has more than one interval left. The caller proposes them as one checkpoint; a lost one
    /// is harmless, because the next primary only gives the lease more time.
    pub fn due_checkpoints(&mut self, now: Duration, max: usize) -> Vec<(LeaseId, i64)> {
        let mut due = Vec::new();
        let Self { config, leases, primary: Some(primary) } = self else { return due };
        let now = nanos(now);
        let mut moves = MOVES_MIN;
        while due.len() < max && moves > 0 {
            let Some(&(at, id)) = primary.checkpoints.first() else { break };
            if at > now {
                break;
            }
            let Some(lease) = leases.get_mut(&id) else {
                primary.checkpoints.pop_first();
                continue;
            };
            debug_assert_eq!(lease.timing.checkpoint_queued_at, at, "a lease knows its position");

            moves -= 1;
            // A renewal has postponed the checkpoint without moving it.
            if lease.timing.checkpoint_at > now {
                let later = lease.timing.checkpoint_at;
                primary.queue_checkpoint(id, &mut lease.timing, later);
                continue;
            }
            primary.queue_checkpoint(id, &mut lease.timing, NEVER);
            primary.schedule_checkpoint(config, id, &mut lease.timing, now);
            let left = lease.timing.expires_at.saturating_sub(now).div_ceil(SECOND);
            let left = i64::try_from(left).unwrap_or(i64::MAX).min(lease.base_seconds());
            // While a renewal's zero checkpoint is pending, a remainder would overwrite it.
            let news = left > 0 && left != lease.base_seconds() && !lease.timing.zero_pending;
            if news && !lease.is_paused {
                mark!("lease.checkpoint_due");
                debug_assert!(left < lease.base_seconds(), "a remainder grows only by a renewal");
                lease.timing.remainder_pending = true;
                due.push((id, left));
            }
        }
        due
    }

    /// When [`Lessor::expired`] or [`Lessor::due_checkpoints`] may next return something, so that
    /// the caller can sleep until then. `None` when there is no deadline.
    #[must_use]
    pub fn next_due(&self) -> Option<Duration> {
        let primary = self.primary.as_ref()?;
        let first = [primary.expiries.first(), primary.checkpoints.first()];
        first.into_iter().flatten().map(|(at, _)| Duration::from_nanos(*at)).min()
    }

    /// The remaining time of lease `id`; `None` when it does not exist.
    #[must_use]
    pub fn time_to_live(&self, id: LeaseId, now: Duration, with_keys: bool) -> Option<TimeToLive> {
        let lease = self.leases.get(&id)?;
        let remaining_seconds = if self.is_primary() {
            let left = lease.timing.expires_at.saturating_sub(nanos(now));
            i64::try_from(left / SECOND).unwrap_or(i64::MAX)
        } else {
            lease.base_seconds()
        };
        Some(TimeToLive {
            remaining_seconds,
            granted_seconds: lease.ttl_seconds,
            keys: if with_keys { lease.keys.to_vec() } else { Vec::new() },
        })
    }

    /// All leases, sorted by remaining time (shortest first) on the primary, and by ID on other
    /// members.
    #[must_use]
    pub fn list(&self) -> Vec<LeaseId> {
        let mut ids: Vec<LeaseId> = self.leases.keys().copied().collect();
        if self.is_primary() {
            ids.sort_by_cached_key(|id| {
                (self.leases.get(id).map_or(NEVER, |lease| lease.timing.expires_at), *id)
            });
        }
        ids
    }
}

/// A lease that has more than one interval left is checked after the interval.
fn checkpoint_at(expires_at: Nanos, now: Nanos, interval: Option<Nanos>) -> Nanos {
    match interval {
        Some(interval) if expires_at.saturating_sub(now) > interval => {
            now.saturating_add(interval.max(1))
        }
        _ => NEVER,
    }
}

fn nanos(duration: Duration) -> Nanos {
    Nanos::try_from(duration.as_nanos()).unwrap_or(NEVER)
}

fn seconds(seconds: i64) -> Nanos {
    Nanos::try_from(seconds).unwrap_or(0).saturating_mul(SECOND)
}

#[cfg(test)]
impl Primary {
    /// At most one position per lease, at the time in the lease's timing, and not after its
    /// deadline.
    pub(super) fn check(&self, leases: &std::collections::BTreeMap<LeaseId, Lease>) {
        assert_eq!(self.expiries.len(), leases.len());
        for (at, id) in &self.expiries {
            assert_eq!(leases[id].timing.expiry_queued_at, *at);
        }
        for (at, id) in &self.checkpoints {
            assert_eq!(leases[id].timing.checkpoint_queued_at, *at);
            assert!(leases[id].timing.checkpoint_at >= *at);
        }
    }
}
