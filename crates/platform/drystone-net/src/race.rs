//! Staggered attempts at the same goal.

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use std::time::Duration;
use tokio::time::timeout;

/// Returns the first success, or else the last failure. `None` if there are no attempts.
///
/// Each attempt starts when an earlier one fails, or after `delay` without a result. Earlier attempts
/// keep running, so neither a silent nor a slow one hides the others.
pub async fn race<T, E>(
    attempts: Vec<impl Future<Output = Result<T, E>>>,
    delay: Duration,
) -> Option<Result<T, E>> {
    let mut untried = attempts.into_iter();
    let mut running = FuturesUnordered::new();
    let mut failure = None;
    loop {
        running.extend(untried.next());
        let ended = match untried.len() {
            0 => Ok(running.next().await),
            _ => timeout(delay, running.next()).await,
        };
        match ended {
            Ok(Some(Ok(value))) => return Some(Ok(value)),
            Ok(Some(Err(error))) => failure = Some(Err(error)),
            Ok(None) => return failure,
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{Instant, sleep};

    #[tokio::test(start_paused = true)]
    async fn silence_costs_the_delay_and_refusal_costs_nothing() {
        for (attempts, expected, seconds) in [
            (vec![(0, Ok(1)), (0, Ok(2))], Some(Ok(1)), 0),
            (vec![(0, Err(1)), (0, Ok(2))], Some(Ok(2)), 0),
            (vec![(99, Ok(1)), (0, Ok(2))], Some(Ok(2)), 1),
            (vec![(5, Ok(1)), (0, Err(2))], Some(Ok(1)), 5),
            (vec![(5, Err(1)), (0, Err(2))], Some(Err(1)), 5),
            (vec![], None, 0),
        ] {
            let attempt = |(seconds, outcome)| async move {
                sleep(Duration::from_secs(seconds)).await;
                outcome
            };
            let began = Instant::now();
            let attempts = attempts.into_iter().map(attempt).collect();
            assert_eq!(race(attempts, Duration::from_secs(1)).await, expected);
            assert_eq!(began.elapsed().as_secs(), seconds);
        }
    }
}
