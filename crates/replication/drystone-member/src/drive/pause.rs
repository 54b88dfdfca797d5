//! Fewer and larger watch responses under high load. Times are since any one origin.

use std::time::Duration;

/// The hub does not pause up to one response in this time, which is 100,000 a second.
const PER_RESPONSE: Duration = Duration::from_micros(10);
/// The responses of this much time may be sent at once.
const BURST: Duration = Duration::from_millis(50);
/// The most that a pause adds to the latency of an event.
const PAUSE_MAX: Duration = Duration::from_millis(10);

/// Pauses the watch hub while it sends very many responses: a token bucket of responses.
///
/// A response costs the server and the client several times as much as one more event in it. The
/// events that arrive during a pause share one response for each watcher.
#[derive(Debug, Default)]
pub struct HubPause {
    /// When the bucket is full again.
    full_at: Duration,
}

impl HubPause {
    /// The pause after so many responses with events.
    pub fn after(&mut self, responses: usize, now: Duration) -> Duration {
        let cost = PER_RESPONSE * u32::try_from(responses).unwrap_or(u32::MAX);
        self.full_at = (self.full_at.max(now) + cost).min(now + BURST + PAUSE_MAX);
        self.full_at.saturating_sub(now + BURST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_high_rate_is_paused() {
        let mut pause = HubPause::default();
        let millis = Duration::from_millis;
        for now in 0..1_000 {
            assert_eq!(pause.after(100, millis(now)), Duration::ZERO);
        }
        assert_eq!(pause.after(5_000, millis(1_000)), Duration::ZERO);
        assert_eq!(pause.after(200, millis(1_000)), millis(2));
        assert_eq!(pause.after(usize::MAX, millis(1_002)), millis(10));
        assert_eq!(pause.after(0, millis(1_012)), Duration::ZERO);
    }
}
