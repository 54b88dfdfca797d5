//! Long timers that continue after a restart, so that frequent restarts cannot postpone a task forever.
//!
//! They count only the time during which the member runs, by the monotonic clock. So no setting of the wall
//! clock can make history look older than it is, and a lost file only delays the tasks.

use drystone_datadir::Layout;
use drystone_wal::Identity;
use parking_lot::Mutex;
use prost::Message as _;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Timer {
    Compaction,
    DamageScan,
    HashCheck,
}

/// The content of the file. Times are the member's total running time.
#[derive(Clone, PartialEq, prost::Message)]
struct State {
    #[prost(fixed64, tag = "1")]
    cluster: u64,
    #[prost(fixed64, tag = "2")]
    member: u64,
    #[prost(uint64, tag = "3")]
    saved_ms: u64,
    /// When each [`Timer`] was last restarted.
    #[prost(uint64, repeated, tag = "4")]
    restarted_ms: Vec<u64>,
    #[prost(message, optional, tag = "5")]
    samples: Option<Samples>,
}

/// The revisions that periodic compaction has noted.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Samples {
    /// The retention, which determines the time between two samples.
    #[prost(uint64, tag = "1")]
    pub(crate) period_ms: u64,
    /// When the very first sample was taken.
    #[prost(uint64, tag = "2")]
    pub(crate) began_ms: u64,
    #[prost(int64, repeated, tag = "3")]
    pub(crate) revisions: Vec<i64>,
}

#[derive(Debug)]
pub(crate) struct Timers {
    opened: Instant,
    /// The running time before this start.
    earlier: Duration,
    state: Mutex<State>,
}

impl Timers {
    pub(crate) fn open(layout: &Layout, own: Identity) -> Self {
        let new = State { cluster: own.cluster.0, member: own.member.0, ..State::default() };
        let is_own = |state: &State| (state.cluster, state.member) == (new.cluster, new.member);
        let mut state = load(layout).filter(is_own).unwrap_or(new);
        state.restarted_ms.resize(Timer::HashCheck as usize + 1, 0);

        let earlier = Duration::from_millis(state.saved_ms);
        Self { opened: Instant::now(), earlier, state: Mutex::new(state) }
    }

    /// The member's total running time.
    pub(crate) fn now(&self) -> Duration {
        self.earlier + self.opened.elapsed()
    }

    /// The time until `interval` has passed since the timer was restarted.
    pub(crate) fn left(&self, timer: Timer, interval: Duration) -> Duration {
        let restarted = Duration::from_millis(self.state.lock().restarted_ms[timer as usize]);
        restarted.saturating_add(interval).saturating_sub(self.now())
    }

    pub(crate) fn restart(&self, timer: Timer) {
        self.state.lock().restarted_ms[timer as usize] = milliseconds(self.now());
    }

    pub(crate) fn samples(&self) -> Option<Samples> {
        self.state.lock().samples.clone()
    }

    /// Restarts [`Timer::Compaction`] in the same step, because that timer tells the age of the last sample.
    pub(crate) fn set_samples(&self, samples: Samples) {
        let mut state = self.state.lock();
        state.restarted_ms[Timer::Compaction as usize] = milliseconds(self.now());
        state.samples = Some(samples);
    }

    pub(super) fn save(&self, layout: &Layout) -> std::io::Result<()> {
        let mut state = self.state.lock().clone();
        state.saved_ms = milliseconds(self.now());
        layout.replace_checked(&layout.timers(), state.encode_to_vec())
    }
}

fn load(layout: &Layout) -> Option<State> {
    State::decode(&*Layout::read_checked(&layout.timers())?).ok()
}

/// Rounds up, so that a timer never ends early.
pub(crate) fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_types::{ClusterId, MemberId};

    const HOUR: Duration = Duration::from_secs(3_600);

    #[tokio::test(start_paused = true)]
    async fn a_timer_continues_after_a_restart_and_ignores_the_downtime() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path(), None);
        layout.create().unwrap();
        let own = Identity { cluster: ClusterId(1), member: MemberId(2) };

        let timers = Timers::open(&layout, own);
        tokio::time::advance(HOUR).await;
        timers.restart(Timer::HashCheck);
        tokio::time::advance(HOUR).await;
        timers.save(&layout).unwrap();
        tokio::time::advance(100 * HOUR).await;

        let timers = Timers::open(&layout, own);
        assert_eq!(timers.left(Timer::DamageScan, 6 * HOUR), 4 * HOUR);
        assert_eq!(timers.left(Timer::HashCheck, 6 * HOUR), 5 * HOUR);
        let other = Timers::open(&layout, Identity { cluster: ClusterId(3), ..own });
        assert_eq!(other.left(Timer::DamageScan, 6 * HOUR), 6 * HOUR);
    }
}
