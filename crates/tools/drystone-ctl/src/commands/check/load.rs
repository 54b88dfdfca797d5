//! Puts from many clients at once, at a fixed rate or of a fixed number.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use drystone_api::etcdserverpb as pb;
use drystone_client::{Client, Error};
use indicatif::ProgressBar;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use crate::exit::call_message;

/// Time between two updates of the progress bar.
const TICK: Duration = Duration::from_millis(200);

/// After this time a put counts as failed.
const PUT_TIMEOUT: Duration = Duration::from_secs(30);

/// What is written.
#[derive(Clone, Debug)]
pub(super) struct PutWorkload {
    pub(super) prefix: Bytes,
    /// Size of a key after the prefix.
    pub(super) key_bytes: usize,
    pub(super) value_bytes: usize,
    pub(super) schedule: PutSchedule,
}

/// How fast, and how much.
#[derive(Clone, Copy, Debug)]
pub(super) enum PutSchedule {
    /// Evenly spaced; what was missed while all clients waited is not made up for.
    Rate { per_second: u32, duration: Duration },
    /// This many, as fast as possible.
    Count(u64),
}

/// Times in seconds, and errors.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Results {
    pub(super) elapsed: f64,
    /// Successful puts.
    pub(super) count: u64,
    pub(super) sum: f64,
    pub(super) sum_of_squares: f64,
    pub(super) slowest: f64,
    /// How often each error occurred.
    pub(super) errors: BTreeMap<String, u64>,
}

impl Results {
    fn add(&mut self, took: Duration, answer: Result<(), Error>) {
        match answer {
            Ok(()) => {
                let took = took.as_secs_f64();
                self.count += 1;
                self.sum += took;
                self.sum_of_squares += took * took;
                self.slowest = self.slowest.max(took);
            }
            Err(error) => *self.errors.entry(call_message(&error)).or_default() += 1,
        }
    }

    fn merge(&mut self, other: Results) {
        self.count += other.count;
        self.sum += other.sum;
        self.sum_of_squares += other.sum_of_squares;
        self.slowest = self.slowest.max(other.slowest);
        for (text, count) in other.errors {
            *self.errors.entry(text).or_default() += count;
        }
    }
}

/// The load, shared by its workers.
struct Shared {
    load: PutWorkload,
    value: Bytes,
    begun: Instant,
    /// When the next put of a fixed rate is due.
    next: Mutex<Instant>,
    /// Puts that a worker has taken.
    taken: AtomicU64,
    done: AtomicU64,
}

/// Puts the load on the servers, with one worker for each client.
pub(super) async fn run(clients: &[Client], load: PutWorkload, bar: &ProgressBar) -> Results {
    let begun = Instant::now();
    let shared = Arc::new(Shared {
        value: vec![0; load.value_bytes].into(),
        load,
        begun,
        next: Mutex::new(begun),
        taken: AtomicU64::new(0),
        done: AtomicU64::new(0),
    });
    let mut workers = JoinSet::new();
    for client in clients {
        workers.spawn(work(client.clone(), shared.clone()));
    }
    let mut results = Results::default();
    let mut tick = tokio::time::interval(TICK);
    loop {
        tokio::select! {
            ended = workers.join_next() => match ended {
                Some(Ok(part)) => results.merge(part),
                Some(Err(died)) => *results.errors.entry(died.to_string()).or_default() += 1,
                None => break,
            },
            _ = tick.tick() => bar.set_position(shared.position()),
        }
    }
    results.elapsed = begun.elapsed().as_secs_f64();
    results
}

async fn work(client: Client, shared: Arc<Shared>) -> Results {
    let mut results = Results::default();
    while shared.turn().await {
        let request = pb::PutRequest {
            key: key(&shared.load, rand::random()),
            value: shared.value.clone(),
            ..Default::default()
        };
        let begun = Instant::now();
        let answer = timeout(PUT_TIMEOUT, client.put(request)).await;
        results.add(begun.elapsed(), answer.unwrap_or(Err(Error::Deadline)).map(drop));
        shared.done.fetch_add(1, Ordering::Relaxed);
    }
    results
}

/// The prefix, a number as Go's signed varint, and zeros, as in etcdctl.
fn key(load: &PutWorkload, number: u64) -> Bytes {
    let mut key = BytesMut::with_capacity(load.prefix.len() + load.key_bytes);
    key.extend_from_slice(&load.prefix);
    // Numbers of this encoding are positive when they are even.
    prost::encoding::encode_varint(number & !1, &mut key);
    key.resize(load.prefix.len() + load.key_bytes, 0);
    key.freeze()
}

impl Shared {
    /// Waits until the caller may put; `false` when the load has ended.
    async fn turn(&self) -> bool {
        match self.load.schedule {
            PutSchedule::Count(total) => self.taken.fetch_add(1, Ordering::Relaxed) < total,
            PutSchedule::Rate { per_second, duration } => {
                let due = {
                    let mut next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
                    let due = (*next).max(Instant::now());
                    *next = due + Duration::from_secs(1) / per_second;
                    due
                };
                if due >= self.begun + duration {
                    return false;
                }
                sleep_until(due).await;
                true
            }
        }
    }

    /// Where the progress bar stands: seconds or puts.
    fn position(&self) -> u64 {
        match self.load.schedule {
            PutSchedule::Count(_) => self.done.load(Ordering::Relaxed),
            PutSchedule::Rate { duration, .. } => self.begun.elapsed().min(duration).as_secs(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shared(schedule: PutSchedule) -> Shared {
        let begun = Instant::now();
        Shared {
            load: PutWorkload { prefix: "p/".into(), key_bytes: 16, value_bytes: 1, schedule },
            value: Bytes::new(),
            begun,
            next: Mutex::new(begun),
            taken: AtomicU64::new(0),
            done: AtomicU64::new(0),
        }
    }

    #[test]
    fn keys_have_the_size_that_etcdctl_uses() {
        let load = shared(PutSchedule::Count(1)).load;
        assert_eq!(key(&load, 5), "p/\x04\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0");
        assert_eq!(key(&load, u64::MAX).len(), 18);
    }

    #[tokio::test(start_paused = true)]
    async fn a_rate_is_kept_and_not_exceeded_after_a_pause() {
        let duration = Duration::from_secs(10);
        let load = shared(PutSchedule::Rate { per_second: 10, duration });
        for _ in 0..21 {
            assert!(load.turn().await);
        }
        assert_eq!(load.begun.elapsed(), Duration::from_secs(2));
        tokio::time::sleep(Duration::from_secs(4)).await;
        let mut later = 0;
        while load.turn().await {
            later += 1;
        }
        // 4 of the 10 seconds are left, and the first put of them is due at once.
        assert_eq!(later, 40);
    }

    #[tokio::test]
    async fn a_number_of_puts_is_divided_among_all_workers() {
        let load = shared(PutSchedule::Count(3));
        let mut turns = Vec::new();
        for _ in 0..5 {
            turns.push(load.turn().await);
        }
        assert_eq!(turns, [true, true, true, false, false]);
    }
}
