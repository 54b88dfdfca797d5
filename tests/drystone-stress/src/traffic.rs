//! The ways in which clients pace their requests.

use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Interval, MissedTickBehavior, interval};

/// Turns at a fixed rate. One that comes late does not make the next ones come sooner.
pub(crate) fn pace(period: Duration) -> Interval {
    let mut turns = interval(period);
    turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
    turns
}

/// Starts numbered calls at a fixed rate, whether or not the earlier ones have returned. Dropping it cancels them.
pub(crate) async fn open_loop<F>(period: Duration, mut call: impl FnMut(u64) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let (mut turns, mut calls) = (interval(period), JoinSet::new());
    for n in 0.. {
        turns.tick().await;
        calls.spawn(call(n));
        while calls.try_join_next().is_some() {}
    }
}
