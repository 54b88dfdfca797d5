//! Runs blocking lookups.
//!
//! The system's resolver blocks its thread, for about ten seconds if a name server does not
//! respond, and cannot be cancelled. So each lookup runs on a thread of its own, not on the
//! blocking threads that TLS, range reads and logins need, and that a runtime waits for at shutdown.

use crate::timeout::StoppedClocks;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::time::timeout;

/// Maximum number of concurrent lookups, and of remembered results.
const LOOKUPS_MAX: usize = 256;
/// Timeout for one lookup. A dead name server costs 5 s for each search domain.
const LOOKUP_MAX: Duration = Duration::from_secs(60);
/// How long [`Lookups::run_or_recall`] waits if it has an earlier result.
const RECALL_DELAY: Duration = Duration::from_millis(250);

/// The result of a lookup, once it is complete.
type Answer<V> = watch::Receiver<Option<io::Result<V>>>;

/// The lookups for one purpose. Concurrent lookups of the same key share one thread.
#[derive(Debug)]
pub struct Lookups<K, V> {
    age_max: Duration,
    is_temporary: fn(&io::Error) -> bool,
    under_way: Mutex<BTreeMap<K, Answer<V>>>,
    known: Mutex<BTreeMap<K, (Instant, V)>>,
}

impl<K: Clone + Ord + Send + 'static, V: Clone + Send + Sync + 'static> Lookups<K, V> {
    /// Remembers each result for `age_max`, or until a lookup of its key fails with an error that
    /// is not temporary.
    pub fn new(age_max: Duration, is_temporary: fn(&io::Error) -> bool) -> Arc<Self> {
        let (under_way, known) = Default::default();
        Arc::new(Self { age_max, is_temporary, under_way, known })
    }

    /// Calls `ask`, unless a lookup of `key` is in progress, and waits for the result.
    ///
    /// # Errors
    /// That of `ask`, a timeout, or [`ErrorKind::ResourceBusy`] if no thread is available.
    pub async fn run(
        self: &Arc<Self>,
        key: K,
        ask: impl FnOnce(&K) -> io::Result<V> + Send + 'static,
    ) -> io::Result<V> {
        let mut answer = self.begin(key, ask)?;
        let _stopped = StoppedClocks::new();
        match timeout(LOOKUP_MAX, answer.wait_for(Option::is_some)).await.as_ref() {
            Ok(Ok(found)) => match found.as_ref().expect("the lookup is complete") {
                Ok(found) => Ok(found.clone()),
                Err(error) => Err(io::Error::new(error.kind(), error.to_string())),
            },
            Ok(Err(_)) => Err(io::Error::other("the DNS lookup was aborted")),
            Err(_) => Err(io::Error::new(ErrorKind::TimedOut, "the DNS lookup timed out")),
        }
    }

    /// [`run`](Self::run), but returns the remembered result if the lookup is slow or fails temporarily.
    ///
    /// # Errors
    /// Those of `run`.
    pub async fn run_or_recall(
        self: &Arc<Self>,
        key: K,
        ask: impl FnOnce(&K) -> io::Result<V> + Send + 'static,
    ) -> io::Result<V> {
        let last = self.known.lock().get(&key).cloned();
        let Some((_, last)) = last.filter(|(at, _)| at.elapsed() < self.age_max) else {
            return self.run(key, ask).await;
        };
        match timeout(RECALL_DELAY, self.run(key, ask)).await {
            Ok(found) if !found.as_ref().is_err_and(self.is_temporary) => found,
            _ => Ok(last),
        }
    }

    fn begin(
        self: &Arc<Self>,
        key: K,
        ask: impl FnOnce(&K) -> io::Result<V> + Send + 'static,
    ) -> io::Result<Answer<V>> {
        let mut under_way = self.under_way.lock();
        // A closed channel without an answer means that `ask` has panicked.
        under_way.retain(|_, answer| answer.borrow().is_none() && answer.has_changed().is_ok());
        if let Some(answer) = under_way.get(&key) {
            return Ok(answer.clone());
        }
        let busy =
            || io::Error::new(ErrorKind::ResourceBusy, "too many DNS lookups are in progress");
        if under_way.len() >= LOOKUPS_MAX {
            return Err(busy());
        }

        let (sender, answer) = watch::channel(None);
        let (lookups, asked) = (self.clone(), key.clone());
        let thread = std::thread::Builder::new().name("names".to_owned()).spawn(move || {
            let found = ask(&asked);
            lookups.remember(asked, &found);
            sender.send_replace(Some(found));
        });
        thread.map_err(|_| busy())?;
        Ok(under_way.entry(key).or_insert(answer).clone())
    }

    fn remember(&self, key: K, found: &io::Result<V>) {
        let mut known = self.known.lock();
        match found {
            Ok(found) => drop(known.insert(key, (Instant::now(), found.clone()))),
            Err(error) if (self.is_temporary)(error) => {}
            Err(_) => drop(known.remove(&key)),
        }
        if known.len() > LOOKUPS_MAX {
            let oldest = known.values().map(|(at, _)| *at).min();
            known.retain(|_, (at, _)| Some(*at) != oldest);
        }
    }
}

#[cfg(test)]
mod tests;
