//! The hand-over of the consensus loop between threads, under shuttle's schedules.
//!
//! The server's own file runs here, with a loop that only records what its rounds have seen. Time
//! stands still, so a lost wake-up is a deadlock, which shuttle reports.

#[path = "../../src/member/threads/handover_state.rs"]
mod handover_state;
#[path = "../../src/member/threads/handover.rs"]
mod product;

use drystone_api::errors::EtcdError;
use drystone_member::drive::{self, Replies};
use drystone_types::LogIndex;
use shuttle::scheduler::RandomScheduler;
use shuttle::sync::atomic::{AtomicU64, Ordering};
use shuttle::sync::{Condvar, Mutex, MutexGuard};
use shuttle::thread;
use std::sync::Arc;
use std::time::Duration;

const SCHEDULES: usize = 4_000;
const PROPOSALS: [u64; 3] = [1, 2, 3];
const SYNCS: u64 = 2;

#[derive(Debug)]
struct NoReplies;

impl Replies for NoReplies {
    type Reply<T: std::fmt::Debug> = ();
}

type Input = drive::Input<NoReplies>;
type Inbox = drive::Inbox<NoReplies>;

#[derive(Default)]
struct Consensus {
    handover: handover_state::Handover<Rounds>,
    now: Duration,
    persisted: AtomicU64,
    /// The proposals and the last sync of the rounds that have finished.
    seen: Mutex<(Vec<u64>, u64)>,
    has_seen: Condvar,
}

impl Consensus {
    fn now(&self) -> Duration {
        self.now
    }
}

/// Commits each proposal at once.
#[derive(Debug)]
struct Rounds {
    committed: LogIndex,
    stops: Arc<AtomicU64>,
}

impl Rounds {
    fn next_tick(&self) -> Duration {
        Duration::MAX
    }

    fn settled(&self) -> Option<LogIndex> {
        Some(self.committed)
    }

    fn leads(&self) -> bool {
        true
    }

    fn run(&mut self, consensus: &Consensus, inputs: Vec<Input>) {
        let persisted = consensus.persisted.load(Ordering::SeqCst);
        let mut seen = consensus.seen.lock().unwrap();
        for input in inputs {
            if let Input::Propose { id, .. } = input {
                seen.0.push(id);
            }
        }
        seen.0.sort_unstable();
        (seen.1, self.committed) = (persisted, LogIndex(seen.0.len() as u64));
        consensus.has_seen.notify_all();
    }

    fn stop(self) {
        self.stops.fetch_add(1, Ordering::SeqCst);
    }
}

/// Runs `others` beside the member's thread and the log's, and then stops the loop.
fn check(others: fn(&Consensus)) {
    let scheduler = RandomScheduler::new_from_seed(1, SCHEDULES);
    shuttle::Runner::new(scheduler, shuttle::Config::new()).run(move || {
        let rounds = Box::new(Rounds { committed: LogIndex(0), stops: Arc::default() });
        let (consensus, stops) = (Consensus::default(), rounds.stops.clone());
        thread::scope(|scope| {
            scope.spawn(|| product::run_member(&consensus, rounds));
            scope.spawn(|| {
                consensus.persisted.store(1, Ordering::SeqCst);
                consensus.wake();
                consensus.persisted.store(SYNCS, Ordering::SeqCst);
                let _ = consensus.queue(Input::Wake, usize::MAX);
                consensus.run_rounds();
            });
            others(&consensus);
            consensus.stop();
        });
        assert_eq!(stops.load(Ordering::SeqCst), 1);
        assert_eq!(consensus.queue(Input::Wake, usize::MAX), Err(EtcdError::Stopped));
    });
}

fn proposal(id: u64) -> Input {
    Input::Propose { id, data: "put".into() }
}

#[test]
fn each_proposal_and_each_sync_gets_a_round() {
    check(|consensus| {
        thread::scope(|scope| {
            for id in PROPOSALS {
                scope.spawn(move || {
                    consensus.queue(proposal(id), usize::MAX).map(|()| consensus.run_rounds())
                });
            }
        });
        let is_missing = |seen: &mut (Vec<u64>, u64)| seen.0 != PROPOSALS || seen.1 < SYNCS;
        drop(consensus.has_seen.wait_while(consensus.seen.lock().unwrap(), is_missing));
    });
}

#[test]
fn the_loop_stops_once_while_another_thread_runs_rounds() {
    check(|_| {});
}

#[test]
fn a_full_inbox_takes_only_inputs_with_a_higher_limit() {
    shuttle::check_dfs(
        || {
            let consensus = Consensus::default();
            let queued = [1, 1, 2].map(|limit| consensus.queue(proposal(1), limit));
            assert_eq!(queued, [Ok(()), Err(EtcdError::RequestTooManyRequests), Ok(())]);
            assert_eq!(consensus.waiting(), 2);
        },
        None,
    );
}
