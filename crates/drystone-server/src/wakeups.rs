//! Wakes connections once for a batch of answers, and consensus once for a batch of requests.
//!
//! A connection that is woken by the first answer of a batch writes that answer alone. On a busy
//! machine it also takes the processor from the thread that has the other answers.

use std::cell::{Cell, RefCell};
use std::task::Waker;

/// So many tasks are woken without waiting for the end of their batch.
const DEFERRED_MAX: usize = 128;

thread_local! {
    /// `Some` during a batch.
    static DEFERRED: RefCell<Option<Vec<Waker>>> = const { RefCell::new(None) };
    /// The empty buffer of the last batch, for the next one.
    static SPARE: Cell<Vec<Waker>> = const { Cell::new(Vec::new()) };
}

/// Runs `answer`, and then wakes the tasks that it passed to [`wake`]. It must not wait for them.
pub(crate) fn batch<T>(answer: impl FnOnce() -> T) -> T {
    let outer = DEFERRED.replace(Some(SPARE.take()));
    let result = answer();

    let mut deferred = DEFERRED.replace(outer).unwrap_or_default();
    deferred.drain(..).for_each(Waker::wake);
    SPARE.set(deferred);
    result
}

/// [`batch`], but the caller wakes the tasks.
#[must_use]
pub(crate) fn collect(answer: impl FnOnce()) -> Vec<Waker> {
    let outer = DEFERRED.replace(Some(Vec::new()));
    answer();
    DEFERRED.replace(outer).unwrap_or_default()
}

/// Wakes a task at the end of this thread's batch, or now if there is none.
pub(crate) fn wake(task: Waker) {
    let Some(mut deferred) = DEFERRED.take() else { return task.wake() };
    if !deferred.last().is_some_and(|last| last.will_wake(&task)) {
        deferred.push(task);
    }
    if deferred.len() == DEFERRED_MAX {
        deferred.drain(..).for_each(Waker::wake);
    }
    DEFERRED.set(Some(deferred));
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    #[derive(Default)]
    struct Task(AtomicUsize);

    impl std::task::Wake for Task {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn tasks_are_woken_when_their_batch_ends_or_is_full() {
        let task = Arc::new(Task::default());
        let add = || wake(task.clone().into());
        let woken = || task.0.swap(0, Ordering::Relaxed);
        batch(|| {
            add();
            assert_eq!(woken(), 0);
            batch(add);
            assert_eq!(woken(), 1);
            // The same task in a row counts once.
            (0..DEFERRED_MAX).for_each(|_| add());
            assert_eq!(woken(), 0);
            (1..DEFERRED_MAX).for_each(|_| wake(Arc::new(Task::default()).into()));
            assert_eq!(woken(), 1);
            add();
        });
        assert_eq!(woken(), 1);
        add();
        assert_eq!(woken(), 1);
    }
}
