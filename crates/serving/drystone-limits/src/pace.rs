//! Rate limit for new connections from one address. It is off by default, since all clients behind a
//! load balancer have one address.
//!
//! Faster connections are delayed, and only refused when too many wait.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::Instant;

/// Size of the burst, as time at the configured rate, so that many clients can reconnect together.
const AHEAD_MAX: Duration = Duration::from_secs(30);
/// How long a connection may be delayed. This limits how many wait from one address.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// Number of known addresses from which on outdated ones are removed.
const LOOK_AT: usize = 1_024;

/// When new connections may start, by address. An address is forgotten once its connections are no
/// longer ahead of the configured rate.
#[derive(Debug)]
pub(crate) struct AcceptRate {
    /// Time between two connections from an address; zero means no limit.
    step: Duration,
    /// When the next connection from an address would be due at the configured rate.
    due: HashMap<IpAddr, Instant>,
    look_at: usize,
}

impl AcceptRate {
    /// Allows so many connections a second from each address; 0 means no limit.
    pub(crate) fn new(per_second: u32) -> Self {
        let step = Duration::from_secs(1).checked_div(per_second).unwrap_or_default();
        Self { step, due: HashMap::new(), look_at: LOOK_AT }
    }

    /// When a connection from this address may start; `None` if too many wait.
    pub(crate) fn begin(&mut self, address: IpAddr, now: Instant) -> Option<Instant> {
        if self.step.is_zero() {
            return Some(now);
        }
        if self.due.len() >= self.look_at {
            self.due.retain(|_, due| *due > now);
            self.look_at = LOOK_AT.max(2 * self.due.len());
        }
        let due = self.due.entry(address).or_insert(now);
        // A token bucket kept as one time: `due` may be ahead of now by the burst.
        let next = (*due).max(now) + self.step;
        let at = now.max(next.checked_sub(AHEAD_MAX).unwrap_or(now));
        if at - now > WAIT_MAX {
            return None;
        }
        *due = next;
        Some(at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);
    const THERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(127, 0, 0, 2));
    const PER_SECOND: u32 = 100;
    const STEP: Duration = Duration::from_millis(10);

    /// A rate limit, and a time that is well after the clock's origin.
    fn pace() -> (AcceptRate, Instant) {
        (AcceptRate::new(PER_SECOND), Instant::now() + AHEAD_MAX)
    }

    #[test]
    fn three_thousand_begin_at_once_then_one_by_one_and_then_none() {
        let (mut pace, now) = pace();
        for n in 0..3_000 {
            assert_eq!(pace.begin(HERE, now), Some(now), "{n}");
        }
        assert_eq!(pace.begin(HERE, now), Some(now + STEP));
        assert_eq!(pace.begin(THERE, now), Some(now));
        let mut waiting = 1;
        while pace.begin(HERE, now).is_some() {
            waiting += 1;
        }
        assert_eq!(STEP * waiting, WAIT_MAX);
        let later = now + WAIT_MAX;
        assert_eq!(pace.begin(HERE, later), Some(later + STEP));
    }

    #[test]
    fn without_a_pace_all_begin_at_once() {
        let mut pace = AcceptRate::new(0);
        let now = Instant::now();
        for _ in 0..10_000 {
            assert_eq!(pace.begin(HERE, now), Some(now));
        }
        assert!(pace.due.is_empty());
    }

    #[test]
    fn addresses_whose_time_is_over_are_forgotten() {
        let (mut pace, mut now) = pace();
        for n in 0..100_000_u32 {
            let address = IpAddr::V4(n.into());
            assert_eq!(pace.begin(address, now), Some(now));
            now += STEP;
        }
        assert!(pace.due.len() <= LOOK_AT, "{}", pace.due.len());
    }
}
