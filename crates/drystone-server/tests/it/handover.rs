//! The hand-over of the consensus loop between threads, under shuttle's schedules.
//!
//! The server's own file runs here, with a loop that only records what its rounds have seen. There
//! are no ticks, so a lost wake-up is a deadlock, which shuttle reports.

#[path = "../../src/member/threads/handover.rs"]
mod product;

use crossbeam_channel::RecvTimeoutError;
use drystone_member::drive::DirectRounds;
use shuttle::scheduler::RandomScheduler;
use shuttle::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use shuttle::sync::{Condvar, Mutex, MutexGuard};
use shuttle::thread;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

const SCHEDULES: usize = 2_000;
const INBOX_MAX: usize = 2;
const PROPOSALS: [u64; 2] = [1, 2];
const SYNCS: u64 = 2;

enum Input {
    Propose { id: u64 },
    Wake,
    Stop,
}

/// A value for whose changes threads can wait.
#[derive(Default)]
struct Monitor<T>(Mutex<T>, Condvar);

impl<T> Monitor<T> {
    fn when<R>(&self, is_ready: impl Fn(&T) -> bool, change: impl FnOnce(&mut T) -> R) -> R {
        let result = change(&mut self.1.wait_while(self.lock(), |it| !is_ready(it)).unwrap());
        self.1.notify_all();
        result
    }

    fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap()
    }

    fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        self.0.try_lock().ok()
    }
}

type Receiver<T> = Monitor<VecDeque<T>>;

impl Receiver<Input> {
    fn is_empty(&self) -> bool {
        self.lock().is_empty()
    }

    fn send(&self, input: Input) {
        self.when(|queue| queue.len() < INBOX_MAX, |queue| queue.push_back(input));
    }

    fn try_send(&self, input: Input) -> Option<()> {
        self.when(|_| true, |queue| (queue.len() < INBOX_MAX).then(|| queue.push_back(input)))
    }

    fn try_recv(&self) -> Result<Input, ()> {
        self.when(|_| true, VecDeque::pop_front).ok_or(())
    }
}

fn receive(inbox: &Receiver<Input>, _: Duration) -> Result<Input, RecvTimeoutError> {
    Ok(inbox.when(|queue| !queue.is_empty(), VecDeque::pop_front).unwrap())
}

#[derive(Default)]
struct Consensus {
    inbox: Receiver<Input>,
    rounds: Monitor<Option<Rounds>>,
    persisted: AtomicU64,
    is_load_high: AtomicBool,
    /// The proposals and the last sync of the rounds that have finished.
    seen: Monitor<(Vec<u64>, u64)>,
}

impl Consensus {
    fn is_load_high(&self) -> bool {
        self.is_load_high.load(Ordering::SeqCst)
    }
}

#[derive(Default)]
struct Rounds {
    proposals: Vec<u64>,
    direct: DirectRounds,
    /// Entries that each sync commits. With many, the load becomes high.
    entries_per_sync: u64,
    stops: Arc<AtomicU64>,
}

impl Rounds {
    fn until_tick(&self) -> Duration {
        Duration::MAX
    }

    fn admit_direct(&mut self, has_proposal: bool) -> bool {
        self.direct.admit(has_proposal, self.until_tick())
    }

    fn is_full(&self) -> bool {
        self.proposals.len() == PROPOSALS.len()
    }

    fn take(&mut self, _: &Consensus, input: Input) -> bool {
        let Input::Propose { id } = input else { return false };
        self.proposals.push(id);
        true
    }

    fn finish(&mut self, consensus: &Consensus) {
        let persisted = consensus.persisted.load(Ordering::SeqCst);
        let record = |seen: &mut (Vec<u64>, u64)| {
            seen.0.append(&mut self.proposals);
            seen.1 = persisted;
        };
        consensus.seen.when(|_| true, record);
        let committed = persisted * self.entries_per_sync;
        let is_load_high = self.direct.after_round(committed, persisted, Duration::ZERO);
        consensus.is_load_high.store(is_load_high, Ordering::SeqCst);
    }

    fn stop(self) {
        self.stops.fetch_add(1, Ordering::SeqCst);
    }
}

/// Runs `others` beside the member's thread, which they must stop.
fn check(entries_per_sync: u64, others: fn(&Consensus)) {
    let scheduler = RandomScheduler::new_from_seed(entries_per_sync, SCHEDULES);
    shuttle::Runner::new(scheduler, shuttle::Config::new()).run(move || {
        let rounds = Rounds { entries_per_sync, ..Rounds::default() };
        let (consensus, stops) = (Consensus::default(), rounds.stops.clone());
        thread::scope(|scope| {
            scope.spawn(|| product::run_member(&consensus, rounds, &consensus.inbox));
            scope.spawn(|| {
                for number in 1..=SYNCS {
                    consensus.persisted.store(number, Ordering::SeqCst);
                    consensus.run_round_or_wake();
                }
            });
            others(&consensus);
        });
        assert_eq!(stops.load(Ordering::SeqCst), 1);
        assert!(consensus.rounds.lock().is_none());
    });
}

#[test]
fn each_proposal_and_each_sync_gets_a_round() {
    for entries_per_sync in [1, 1_000] {
        check(entries_per_sync, |consensus| {
            thread::scope(|scope| {
                for id in PROPOSALS {
                    let propose = move || consensus.try_round(Input::Propose { id });
                    scope.spawn(move || propose().map(|input| consensus.inbox.send(input)));
                }
            });
            consensus.seen.when(
                |(proposals, synced)| proposals.len() >= PROPOSALS.len() && *synced == SYNCS,
                |(proposals, _)| proposals.sort_unstable(),
            );
            assert_eq!(consensus.seen.lock().0, PROPOSALS);
            consensus.inbox.send(Input::Stop);
        });
    }
}

#[test]
fn the_loop_stops_once_while_another_thread_runs_rounds() {
    check(1, |consensus| consensus.inbox.send(Input::Stop));
}
