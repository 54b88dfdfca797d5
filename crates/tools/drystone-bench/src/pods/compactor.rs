//! Compacts the history at intervals, and measures the updates during each compaction.
//!
//! As kube-apiserver does, it asks for no `physical` compaction, which a server may run faster than
//! one in the background. So only the server's metrics tell when a compaction ends.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb as pb;
use tokio::time::{sleep, sleep_until};
use tonic::Status;

use crate::Error;
use crate::args::PodsArgs;
use crate::load::Recorder;
use crate::report::{Compactions, Load};
use crate::scan::Revision;
use crate::wire::Call;
use crate::work::Env;

/// The number of compactions that have ended.
const ENDED: &str = "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count";
/// The metrics are read so often in an interval while a compaction runs, and at least each second.
const POLLS_PER_INTERVAL: u32 = 40;
const POLL_MAX: Duration = Duration::from_secs(1);

/// A moment of the run.
#[derive(Clone, Copy, Debug)]
struct Mark {
    /// Updates of pods so far.
    updates: u64,
    revision: i64,
}

/// A compaction that has not been seen to end.
#[derive(Clone, Copy, Debug)]
struct Running {
    begun: Instant,
    updates_before: u64,
}

pub(super) struct Compactor {
    env: Arc<Env>,
    args: PodsArgs,
    updates: Arc<Recorder>,
    compacted: Arc<AtomicI64>,
    /// One for each interval with updates whose history is still kept; never empty.
    marks: VecDeque<Mark>,
    running: Option<Running>,
    /// Whether the end of each compaction could be seen.
    is_measured: bool,
    time_during: Duration,
    updates_during: u64,
    pub(super) requests: Arc<Recorder>,
}

impl Compactor {
    pub(super) async fn new(
        env: &Arc<Env>,
        args: PodsArgs,
        updates: &Arc<Recorder>,
        compacted: &Arc<AtomicI64>,
    ) -> Result<Compactor, Error> {
        let revision = revision(env).await.map_err(Error::step("reading the revision"))?;
        Ok(Compactor {
            env: env.clone(),
            args,
            updates: updates.clone(),
            compacted: compacted.clone(),
            marks: [Mark { updates: 0, revision }].into(),
            running: None,
            is_measured: true,
            time_during: Duration::ZERO,
            updates_during: 0,
            requests: Arc::new(Recorder::new()),
        })
    }

    pub(super) async fn run(&mut self) -> Infallible {
        let Some(interval) = self.args.compact_every else { std::future::pending().await };
        let mut due = Instant::now() + interval;
        // What the metric shows when all compactions have ended.
        let mut expected = self.env.wire(0).metric(ENDED).await;
        self.is_measured = expected.is_some();
        loop {
            sleep_until(due.into()).await;
            due = Instant::now() + interval;
            match self.compact().await {
                Ok(true) => expected = expected.map(|count| count + 1.0),
                Ok(false) => {}
                Err(status) => self.requests.error(&status),
            }
            while self.running.is_some() && Instant::now() < due {
                sleep(POLL_MAX.min(interval / POLLS_PER_INTERVAL)).await;
                match self.env.wire(0).metric(ENDED).await.zip(expected) {
                    Some((ended, expected)) if ended < expected => {}
                    Some(_) => self.end_compaction(),
                    None => {
                        self.is_measured = false;
                        self.end_compaction();
                    }
                }
            }
        }
    }

    /// Returns whether there was history to compact.
    async fn compact(&mut self) -> Result<bool, Status> {
        let now = Mark { updates: self.updates(), revision: revision(&self.env).await? };
        let revision = next_revision(&mut self.marks, now, self.args.history);
        if self.compacted.fetch_max(revision, Ordering::Relaxed) >= revision {
            return Ok(false);
        }
        let running = Running { begun: Instant::now(), updates_before: self.updates() };
        let request = pb::CompactionRequest { revision, physical: false };
        match self.env.wire(0).call::<Revision>(Call::Compact, &request).await {
            Ok(_) => self.requests.time(0, running.begun.elapsed()),
            // An earlier run has compacted it.
            Err(status) if status.message() == EtcdError::Compacted.message() => return Ok(false),
            Err(status) => return Err(status),
        }
        self.running.get_or_insert(running);
        Ok(true)
    }

    fn end_compaction(&mut self) {
        if let Some(running) = self.running.take() {
            self.time_during += running.begun.elapsed();
            self.updates_during += self.updates() - running.updates_before;
        }
    }

    fn updates(&self) -> u64 {
        self.updates.done.load(Ordering::Relaxed)
    }

    /// `None` if no compactions were asked for. `all` are the updates of the whole run.
    pub(super) fn report(&mut self, all: &Load) -> Option<Compactions> {
        self.args.compact_every?;
        self.end_compaction();
        let seconds = self.time_during.as_secs_f64();
        let rate = |updates: u64, seconds: f64| {
            (self.is_measured && seconds > 0.0).then(|| updates as f64 / seconds)
        };
        Some(Compactions {
            done: self.requests.done.load(Ordering::Relaxed),
            errors: self.requests.failed(),
            seconds: self.is_measured.then_some(seconds),
            per_second_during: rate(self.updates_during, seconds),
            per_second_outside: rate(all.done - self.updates_during, all.seconds - seconds),
        })
    }
}

async fn revision(env: &Env) -> Result<i64, Status> {
    let key = format!("{}compact_rev_key", env.common.prefix).into();
    let request = pb::RangeRequest { key, ..Default::default() };
    let Revision(revision) = env.wire(0).call(Call::Range, &request).await?;
    Ok(revision)
}

/// The revision that keeps the last interval and at least `history` updates. Adds `now` to the marks.
fn next_revision(marks: &mut VecDeque<Mark>, now: Mark, history: u32) -> i64 {
    let history = u64::from(history);
    while marks.get(1).is_some_and(|next| now.updates - next.updates >= history) {
        marks.pop_front();
    }
    let oldest = marks[0];
    if marks.back().is_some_and(|last| last.updates < now.updates) {
        marks.push_back(now);
    }
    // Each revision before the run counts as an update.
    oldest.revision - history.saturating_sub(now.updates - oldest.updates).cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each interval has 100 updates among 200 revisions.
    fn revisions(history: u32) -> Vec<i64> {
        let mark = |n: u32| Mark { updates: (100 * n).into(), revision: (1_000 + 200 * n).into() };
        let mut marks = [mark(0)].into();
        (1..=5).map(|n| next_revision(&mut marks, mark(n), history)).collect()
    }

    #[test]
    fn the_last_interval_and_the_history_are_kept() {
        assert_eq!(revisions(0), [1_000, 1_200, 1_400, 1_600, 1_800]);
        assert_eq!(revisions(250), [850, 950, 1_000, 1_200, 1_400]);
    }
}
