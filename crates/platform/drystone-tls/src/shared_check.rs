//! Lets the handshakes that wait together share one check of the files.
//!
//! With a check for each, slow storage or a busy host builds a queue that outlasts the handshake timeout, and redials
//! then keep it that long.

use crate::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

/// Runs one blocking check at a time.
pub(crate) struct SharedCheck<T> {
    /// The number of checks that have begun.
    begun: AtomicU64,
    /// Locked while a check runs.
    last: Arc<Mutex<Option<Checked<T>>>>,
}

struct Checked<T> {
    number: u64,
    result: Result<T, Error>,
}

impl<T: Clone + Send + 'static> SharedCheck<T> {
    pub(crate) fn new() -> Self {
        Self { begun: AtomicU64::new(0), last: Arc::default() }
    }

    /// The result of a check that began after this call, and so has seen every earlier change of the files. A caller
    /// waits for two checks at most. `check` gets the previous result, if that was a success.
    pub(crate) async fn run(
        &self,
        check: impl FnOnce(Option<&T>) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let outdated = self.begun.load(Ordering::SeqCst);
        let mut last = self.last.clone().lock_owned().await;
        if let Some(last) = &*last
            && last.number > outdated
        {
            return last.result.clone();
        }

        // The thread holds the lock, so that the result reaches the others even if this caller gives up.
        let number = self.begun.fetch_add(1, Ordering::SeqCst) + 1;
        let checked = spawn_blocking(move || {
            let result = check(last.as_ref().and_then(|last| last.result.as_ref().ok()));
            *last = Some(Checked { number, result: result.clone() });
            result
        });
        checked.await.map_err(|error| Error::Refused { reason: error.to_string() })?
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use futures::future::{join, join_all};
    use std::sync::mpsc;

    #[tokio::test]
    async fn callers_share_the_next_check_but_not_the_one_that_is_running() {
        let shared = SharedCheck::new();
        let (release, slow) = mpsc::channel();
        let abandoned = shared.run(move |_| Ok(slow.recv().unwrap()));
        assert!(abandoned.now_or_never().is_none());

        let count = |previous: Option<&u32>| Ok(previous.unwrap() + 1);
        let waiting = join_all((0..20).map(|_| shared.run(count)));
        let (results, ()) = join(waiting, async { release.send(1).unwrap() }).await;
        assert!(results.into_iter().all(|result| result.unwrap() == 2));
        assert_eq!(shared.run(count).await.unwrap(), 3);
    }
}
