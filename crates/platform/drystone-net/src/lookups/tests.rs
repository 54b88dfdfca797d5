use super::*;
use futures::FutureExt as _;
use futures::future::{join, join_all};
use std::sync::mpsc;

fn lookups(age_max: Duration) -> Arc<Lookups<usize, u8>> {
    Lookups::new(age_max, |error| error.kind() == ErrorKind::TimedOut)
}

fn fails(kind: ErrorKind) -> impl Fn(&usize) -> io::Result<u8> + Clone {
    move |_| Err(kind.into())
}

/// A lookup that blocks until it is given its result, or the sender is dropped.
fn silent() -> (mpsc::Sender<u8>, impl Fn(&usize) -> io::Result<u8> + Clone) {
    let (answer, answers) = mpsc::channel();
    let answers = Arc::new(Mutex::new(answers));
    (answer, move |_: &usize| answers.lock().recv().map_err(io::Error::other))
}

/// Regression: while a name server did not respond, every call to a member blocked a thread,
/// until none was left.
#[tokio::test]
async fn a_silent_name_server_holds_one_thread_a_name_and_no_other_name() {
    let lookups = lookups(Duration::MAX);
    let (answer, ask) = silent();
    let more = (0..100).map(|_| lookups.run(0, |_| panic!("asked a second time")));
    let other = async {
        assert_eq!(lookups.run(1, |_| Ok(1)).await.unwrap(), 1);
        answer.send(7).unwrap();
    };
    let ((first, more), ()) = join(join(lookups.run(0, ask), join_all(more)), other).await;
    assert_eq!(first.unwrap(), 7);
    assert!(more.into_iter().all(|found| found.unwrap() == 7));

    let failed = lookups.run(0, |_| Err(io::Error::other("unknown"))).await;
    assert_eq!(failed.unwrap_err().to_string(), "unknown");
}

#[test]
fn abandoned_lookups_are_bounded_and_do_not_delay_shutdown() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let lookups = lookups(Duration::MAX);
    let mut answers = Vec::new();
    runtime.block_on(async {
        lookups.run(LOOKUPS_MAX, |_| Ok(1)).await.unwrap();
        for key in 0..LOOKUPS_MAX {
            let (answer, ask) = silent();
            answers.push(answer);
            assert!(lookups.run(key, ask).now_or_never().is_none());
        }
        // This error is not temporary here, so the earlier result does not replace it.
        let refused = lookups.run_or_recall(LOOKUPS_MAX, |_| Ok(1)).await.unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ResourceBusy);
    });
    drop(runtime);
}

#[tokio::test]
async fn a_panic_fails_only_its_own_lookup() {
    let lookups = lookups(Duration::MAX);
    lookups.run(0, |_| panic!("a resolver's bug")).await.unwrap_err();
    assert_eq!(lookups.run(0, |_| Ok(1)).await.unwrap(), 1);
}

#[tokio::test]
async fn a_lookup_stops_the_clock_of_a_timeout() {
    let lookups = lookups(Duration::MAX);
    let (answer, ask) = silent();
    let slow_server = async {
        tokio::time::sleep(Duration::from_millis(50)).await;
        answer.send(1).unwrap();
    };
    let (found, ()) = join(crate::timeout(Duration::ZERO, lookups.run(0, ask)), slow_server).await;
    assert_eq!(found.unwrap().unwrap(), 1);
}

#[tokio::test]
async fn the_last_result_outlasts_a_name_server_but_not_a_denial() {
    let lookups = lookups(Duration::MAX);
    lookups.run_or_recall(0, fails(ErrorKind::TimedOut)).await.unwrap_err();
    lookups.run(0, |_| Ok(1)).await.unwrap();

    let (answer, ask) = silent();
    assert_eq!(lookups.run_or_recall(0, ask).await.unwrap(), 1);
    let late = lookups.run(0, fails(ErrorKind::Other));
    assert_eq!(join(late, async { answer.send(2).unwrap() }).await.0.unwrap(), 2);

    lookups.run(0, fails(ErrorKind::TimedOut)).await.unwrap_err();
    assert_eq!(lookups.run_or_recall(0, fails(ErrorKind::TimedOut)).await.unwrap(), 2);

    // On a slow machine, the previous lookup may still be running.
    let denied = || lookups.run(0, fails(ErrorKind::NotFound));
    while denied().await.unwrap_err().kind() != ErrorKind::NotFound {}
    lookups.run_or_recall(0, fails(ErrorKind::TimedOut)).await.unwrap_err();
}

#[tokio::test]
async fn old_results_are_not_recalled() {
    let expiring = lookups(Duration::ZERO);
    expiring.run(0, |_| Ok(1)).await.unwrap();
    expiring.run_or_recall(0, fails(ErrorKind::TimedOut)).await.unwrap_err();

    let full = lookups(Duration::MAX);
    for key in (0..=LOOKUPS_MAX).rev() {
        full.run(key, |_| Ok(1)).await.unwrap();
    }
    full.run_or_recall(LOOKUPS_MAX, fails(ErrorKind::TimedOut)).await.unwrap_err();
    full.run_or_recall(0, fails(ErrorKind::TimedOut)).await.unwrap();
}

/// Starts an attempt as a waiting caller would after `seconds`, and waits until `threads` are running.
async fn attempt_after(
    seconds: u64,
    lookups: &Arc<Lookups<usize, u8>>,
    ask: impl Fn(&usize) -> io::Result<u8> + Send + 'static,
    threads: usize,
) -> Option<Result<u8, ErrorKind>> {
    tokio::time::advance(Duration::from_secs(seconds)).await;
    let (answer, _) = lookups.join(&0, ask).unwrap();
    while lookups.under_way.lock().threads != threads {
        std::thread::yield_now();
    }
    answer.borrow().as_ref().map(|found| found.as_ref().copied().map_err(io::Error::kind))
}

/// Regression: every later caller joined a lookup that never ended.
#[tokio::test(start_paused = true)]
async fn a_repeat_answers_a_hung_lookup_whose_late_result_is_ignored() {
    let lookups = lookups(Duration::MAX);
    let (late, ask) = silent();
    assert_eq!(attempt_after(0, &lookups, ask, 1).await, None);
    assert_eq!(attempt_after(4, &lookups, |_| Ok(1), 1).await, None);
    assert_eq!(attempt_after(1, &lookups, |_| Ok(2), 1).await, Some(Ok(2)));

    // While the first name server holds a thread, other questions avoid it.
    let (other, ask) = silent();
    lookups.join(&1, ask).unwrap();
    assert_eq!(lookups.under_way.lock().questions[&1].first_server, 1);
    drop(other);

    late.send(3).unwrap();
    while lookups.under_way.lock().threads > 0 {
        std::thread::yield_now();
    }
    assert_eq!(lookups.known.lock()[&0].1, 2);
    assert_eq!(lookups.under_way.lock().first_server, 0);
}

#[tokio::test(start_paused = true)]
async fn a_repeat_cannot_deny_a_name_until_the_first_attempt_has_timed_out() {
    let lookups = lookups(Duration::MAX);
    let (_hung, ask) = silent();
    let denied = fails(ErrorKind::NotFound);
    assert_eq!(attempt_after(0, &lookups, ask, 1).await, None);
    assert_eq!(attempt_after(5, &lookups, denied.clone(), 1).await, None);
    assert_eq!(attempt_after(55, &lookups, denied, 1).await, Some(Err(ErrorKind::NotFound)));
}

/// Regression: the recovery took as long again as the outage.
#[tokio::test(start_paused = true)]
async fn repeats_slow_down_only_when_half_of_the_threads_hang() {
    let lookups = lookups(Duration::MAX);
    let (_hung, ask) = silent();
    for minute in 0..120 {
        assert_eq!(lookups.run(0, ask.clone()).await.unwrap_err().kind(), ErrorKind::TimedOut);
        let repeat_at = lookups.under_way.lock().questions[&0].repeat_at;
        assert!(minute >= 30 || repeat_at <= Instant::now() + REPEAT_DELAY_MAX, "{minute}");
    }
    assert!(lookups.under_way.lock().threads < CROWDED_THREADS + 10);
}

#[tokio::test(start_paused = true)]
async fn repeats_leave_threads_to_other_names() {
    let lookups = lookups(Duration::MAX);
    let (_hung, ask) = silent();
    join_all((1..=100).map(|key| lookups.run(key, ask.clone()))).await;
    assert_eq!(lookups.under_way.lock().threads, REPEAT_THREADS_MAX);
    assert_eq!(attempt_after(0, &lookups, |_| Ok(1), REPEAT_THREADS_MAX).await, Some(Ok(1)));
}
