//! Runs blocking lookups.
//!
//! The system's resolver blocks its thread, for about ten seconds if a name server does not
//! respond, and cannot be cancelled. So each lookup runs on a thread of its own, not on the
//! blocking threads that TLS, range reads and logins need, and that a runtime waits for at shutdown.
//!
//! Over TCP, glibc waits for a response forever. So an unanswered lookup is repeated on another thread.

use crate::timeout::StoppedClocks;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

/// Maximum number of threads, and of remembered results.
const LOOKUPS_MAX: usize = 256;
/// Timeout for one lookup. A dead name server costs 5 s for each search domain.
const LOOKUP_MAX: Duration = Duration::from_secs(60);
/// The wait before a lookup is repeated. It doubles with each repeat.
const REPEAT_DELAY: Duration = Duration::from_secs(5);
/// The limit of that wait, while fewer than [`CROWDED_THREADS`] are running.
const REPEAT_DELAY_MAX: Duration = Duration::from_secs(15);
/// A thread may never end, so a limited wait would use up all threads in a long outage, and nothing could notice its end.
const CROWDED_THREADS: usize = LOOKUPS_MAX / 2;
/// Repeats leave the remaining threads to other names.
const REPEAT_THREADS_MAX: usize = LOOKUPS_MAX - 32;
/// How long [`Lookups::run_or_recall`] waits if it has an earlier result.
const RECALL_DELAY: Duration = Duration::from_millis(250);

/// The result of a lookup, once it is complete.
type Answer<V> = watch::Sender<Option<io::Result<V>>>;

/// The lookups for one purpose. Concurrent lookups of the same key share their threads.
#[derive(Debug)]
pub struct Lookups<K, V> {
    age_max: Duration,
    is_temporary: fn(&io::Error) -> bool,
    under_way: Mutex<UnderWay<K, V>>,
    known: Mutex<BTreeMap<K, (std::time::Instant, V)>>,
}

#[derive(Debug)]
struct UnderWay<K, V> {
    /// Includes the threads whose question another thread has answered.
    threads: usize,
    /// The name server that responded when another one hung. Lookups begin there, or each would lose a thread.
    first_server: usize,
    questions: BTreeMap<K, Question<V>>,
}

/// A lookup that has no result yet.
#[derive(Debug)]
struct Question<V> {
    answer: Answer<V>,
    began: Instant,
    repeat_at: Instant,
    delay: Duration,
    attempts: usize,
    first_server: usize,
    /// The attempts that are still running.
    threads: u32,
}

impl<K: Clone + Ord + Send + 'static, V: Clone + Send + Sync + 'static> Lookups<K, V> {
    /// Remembers each result for `age_max`, or until a lookup of its key fails with an error that
    /// is not temporary.
    pub fn new(age_max: Duration, is_temporary: fn(&io::Error) -> bool) -> Arc<Self> {
        let under_way =
            Mutex::new(UnderWay { threads: 0, first_server: 0, questions: BTreeMap::new() });
        Arc::new(Self { age_max, is_temporary, under_way, known: Mutex::default() })
    }

    /// Calls `ask`, unless a lookup of `key` is in progress, and waits for the result. Calls it again while there is none.
    ///
    /// # Errors
    /// That of `ask`, a timeout, or [`ErrorKind::ResourceBusy`] if no thread is available.
    pub async fn run(
        self: &Arc<Self>,
        key: K,
        ask: impl Fn(&K) -> io::Result<V> + Clone + Send + 'static,
    ) -> io::Result<V> {
        let deadline = Instant::now() + LOOKUP_MAX;
        let _stopped = StoppedClocks::all();
        while Instant::now() < deadline {
            let (answer, repeat_at) = self.join(&key, ask.clone())?;
            let mut answered = answer.subscribe();
            let found =
                timeout_at(repeat_at.min(deadline), answered.wait_for(Option::is_some)).await;
            match found.iter().flatten().find_map(|found| found.as_ref()) {
                Some(Ok(found)) => return Ok(found.clone()),
                Some(Err(error)) => return Err(io::Error::new(error.kind(), error.to_string())),
                None => {}
            }
        }
        Err(io::Error::new(ErrorKind::TimedOut, "the DNS lookup timed out"))
    }

    /// [`run`](Self::run), but returns the remembered result if the lookup is slow or fails temporarily.
    ///
    /// # Errors
    /// Those of `run`.
    pub async fn run_or_recall(
        self: &Arc<Self>,
        key: K,
        ask: impl Fn(&K) -> io::Result<V> + Clone + Send + 'static,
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

    /// Begins or repeats the lookup if that is due. Returns its answer, and the time of the next attempt.
    fn join(
        self: &Arc<Self>,
        key: &K,
        ask: impl Fn(&K) -> io::Result<V> + Send + 'static,
    ) -> io::Result<(Answer<V>, Instant)> {
        let now = Instant::now();
        let UnderWay { threads, first_server, questions } = &mut *self.under_way.lock();
        let question = questions.entry(key.clone()).or_insert_with(|| Question {
            answer: Answer::new(None),
            began: now,
            repeat_at: now,
            delay: REPEAT_DELAY,
            attempts: 0,
            first_server: *first_server,
            threads: 0,
        });

        if now >= question.repeat_at {
            let limit = if question.attempts == 0 { LOOKUPS_MAX } else { REPEAT_THREADS_MAX };
            if *threads < limit && self.spawn(key.clone(), question, ask).is_ok() {
                *threads += 1;
                question.threads += 1;
                question.attempts += 1;
            }

            if *threads < CROWDED_THREADS {
                question.delay = question.delay.min(REPEAT_DELAY_MAX);
            }
            question.repeat_at = now + question.delay;
            question.delay *= 2;
        }

        if question.threads == 0 {
            questions.remove(key);
            let reason = "too many DNS lookups are in progress";
            return Err(io::Error::new(ErrorKind::ResourceBusy, reason));
        }
        Ok((question.answer.clone(), question.repeat_at))
    }

    fn spawn(
        self: &Arc<Self>,
        key: K,
        question: &Question<V>,
        ask: impl Fn(&K) -> io::Result<V> + Send + 'static,
    ) -> io::Result<()> {
        let lookups = self.clone();
        let answer = question.answer.clone();
        let server = question.first_server + question.attempts;
        // A repeat asks another name server, which may deny a name that the slow one knows.
        let may_fail = question.attempts == 0 || question.began.elapsed() >= LOOKUP_MAX;

        let work = move || {
            #[cfg(all(target_os = "linux", target_env = "gnu"))]
            crate::glibc::skip_servers_on_this_thread(server);
            let found = catch_unwind(AssertUnwindSafe(|| ask(&key)))
                .unwrap_or_else(|_| Err(io::Error::other("the DNS lookup was aborted")));
            let counts = found.is_ok() || may_fail;
            lookups.end_attempt(key, server, &answer, counts.then_some(found));
        };
        std::thread::Builder::new().name("names".to_owned()).spawn(work).map(drop)
    }

    fn end_attempt(&self, key: K, server: usize, answer: &Answer<V>, found: Option<io::Result<V>>) {
        let UnderWay { threads, first_server, questions } = &mut *self.under_way.lock();
        *threads -= 1;

        let question = questions.get_mut(&key).filter(|it| it.answer.same_channel(answer));
        let Some(question) = question else {
            // Another attempt was faster, so this result is outdated. This one did end, so the configured order is safe.
            *first_server = 0;
            return;
        };
        question.threads -= 1;

        if let Some(found) = found {
            if question.threads > 0 {
                *first_server = server;
            }
            questions.remove(&key);
            self.remember(key, &found);
            answer.send_replace(Some(found));
        }
    }

    fn remember(&self, key: K, found: &io::Result<V>) {
        let mut known = self.known.lock();
        match found {
            Ok(found) => drop(known.insert(key, (std::time::Instant::now(), found.clone()))),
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
