//! What a member does with the archive: the leader writes it, and all members verify it.
//!
//! No writer waits for it. What is not archived yet is kept in memory up to a limit; older entries are
//! read back from the log, which every member keeps for that purpose up to a disk budget. If they are gone
//! there too, the gap is reported, and a new timeline begins with a new image.
//!
//! Time, the log and the store come through [`Source`], so the simulator runs the same code as the server.

mod appends;
mod check;
mod expire;
mod find;
mod follower;
mod jobs;
mod position;
mod recent;
mod round;
mod schedule;
mod secrets;
#[cfg(test)]
mod tests;
mod write;

pub use position::COMPARED_MAX;
pub use recent::{Applied, Recent};

use crate::{Archive, BaseName, Cause, ImageWriter, Now, Settings};
use drystone_machine::HistoryId;
use drystone_types::{ClusterId, Entry, LogIndex, Term};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use round::{Archiver, Done, Occasion};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until};

/// How often the lag is reported while the archive does not answer.
const REPORT_PAUSE: Duration = Duration::from_secs(1);
/// How often it is reported between two rounds.
const IDLE_REPORT_PAUSE: Duration = Duration::from_secs(10);

/// Writes one state of a store as a snapshot. It may block.
pub type Export = Box<dyn FnOnce(ImageWriter) -> Result<(), Cause> + Send>;

/// The member that is archived.
pub trait Source: Send + Sync + 'static {
    /// Its clocks.
    fn now(&self) -> Now;

    /// The last entry that it has applied, which has been given to [`Source::recent`].
    fn applied(&self) -> LogIndex;

    /// Its term, if it leads.
    fn leader_term(&self) -> Option<Term>;

    /// Its cluster's history.
    fn history(&self) -> HistoryId;

    /// The entries that it has applied lately.
    fn recent(&self) -> &Recent;

    /// Waits until everything is applied that was committed before the call; false if it cannot tell.
    fn confirm(&self) -> impl Future<Output = bool> + Send;

    /// The first of the applied entries from `first` to `last`, from the log; none if they are gone.
    fn committed(&self, first: LogIndex, last: LogIndex)
    -> impl Future<Output = Vec<Entry>> + Send;

    /// The current state of its store.
    fn view(&self) -> impl Future<Output = Result<(BaseName, Export), Cause>> + Send;

    /// Runs what takes long or blocks; `None` if the member is stopping.
    fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = Option<T>> + Send;

    /// Publishes the state of the backup.
    fn report(&self, report: &Report);

    /// Is told whether each round has failed.
    fn round_ended(&self, _error: Option<&crate::Error>) {}
}

/// The flags of the backup.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// The cluster.
    pub cluster: ClusterId,
    /// How old applied entries may be before they are archived.
    pub interval: Duration,
    /// The time between two base images.
    pub base_interval: Duration,
    /// How far back every moment can be restored; zero keeps everything.
    pub retention: Duration,
    /// For entries that carry no settings.
    pub settings: Settings,
    /// A random number, which sets this member's timelines apart from those of other clusters.
    pub seed: u64,
}

impl Config {
    /// Keeps everything, with an image a day and the seed 0.
    #[must_use]
    pub fn new(cluster: ClusterId, interval: Duration) -> Self {
        let base_interval = Duration::from_secs(24 * 3600);
        let retention = Duration::ZERO;
        Self { cluster, interval, base_interval, retention, settings: Settings::default(), seed: 0 }
    }
}

/// The state of the backup, as one member knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The age of the newest state that is known to be restorable. On a follower it is zero only while
    /// its checks find in the archive what it has applied.
    pub lag: Duration,
    /// What `lag` can reach although nothing is wrong: twice the time between the member's rounds or checks.
    pub usual_lag: Duration,
    /// On the leader, the timeline and the last entry of that state, while nothing is known to be wrong.
    pub restorable: Option<(u64, LogIndex)>,
    /// On the leader, when the newest image was made, in milliseconds since 1970.
    pub base_ms: u64,
    /// On the leader, for how long the next image has been due.
    pub base_overdue: Duration,
    /// The bytes that were written so far.
    pub bytes: u64,
    /// The failures so far.
    pub failures: u64,
    /// The log may drop the entries up to this one. This member needs the later ones to continue the archive.
    pub released: LogIndex,
    /// When this member last found that some states are lost for good, in milliseconds since 1970.
    pub gap_ms: u64,
}

type Jobs = FuturesUnordered<BoxFuture<'static, Done>>;

/// Archives until the sender of `flushes` is dropped, and then once more. Each of `flushes` is answered
/// when what is applied has been archived, or that has failed.
pub async fn archive<S: Source>(
    archive: Archive,
    source: Arc<S>,
    config: Config,
    mut flushes: mpsc::Receiver<oneshot::Sender<()>>,
) {
    let mut archiver = Archiver::new(archive, source.clone(), config);
    let mut jobs = Jobs::new();
    let mut flush = None;
    let mut due = Instant::now() + config.interval;
    loop {
        let occasion = tokio::select! {
            biased;
            asked = flushes.recv() => {
                flush = asked;
                if flush.is_some() { Occasion::Flush } else { Occasion::Stop }
            }
            Some(done) = jobs.next() => {
                if !archiver.finish(done) {
                    source.report(&archiver.report());
                    continue;
                }
                if flush.is_some() { Occasion::Flush } else { Occasion::Regular }
            }
            () = sleep_until(due) => Occasion::Regular,
            () = source.recent().is_full.notified(), if !archiver.is_failing => Occasion::Regular,
            () = sleep(IDLE_REPORT_PAUSE) => {
                source.report(&archiver.report());
                continue;
            }
        };
        drive(&mut archiver, occasion, &mut jobs).await;
        due = Instant::now() + config.interval;
        if occasion == Occasion::Stop {
            // An image that was cancelled removes its parts.
            while archiver.is_writing_image()
                && let Some(done) = jobs.next().await
            {
                archiver.finish(done);
            }
            return;
        }
        if !archiver.is_writing_first_image()
            && let Some(flushed) = flush.take()
        {
            // The caller may have stopped waiting.
            let _ = flushed.send(());
        }
    }
}

/// Runs one round, while the jobs go on and the lag grows.
async fn drive<S: Source>(archiver: &mut Archiver<S>, occasion: Occasion, jobs: &mut Jobs) {
    let source = archiver.source.clone();
    let mut report = archiver.report();
    let restorable_ms = archiver.restorable_ms;
    let mut finished = Vec::new();
    {
        let mut round = std::pin::pin!(archiver.round(occasion));
        let mut pause = std::pin::pin!(sleep(REPORT_PAUSE));
        loop {
            tokio::select! {
                biased;
                () = &mut round => break,
                Some(done) = jobs.next() => finished.push(done),
                () = &mut pause => {
                    report.lag = Duration::from_millis(source.now().steady_ms - restorable_ms);
                    source.report(&report);
                    pause.set(sleep(REPORT_PAUSE));
                }
            }
        }
    }
    for done in finished {
        archiver.finish(done);
    }
    jobs.extend(archiver.started.get_mut().drain(..));
    source.report(&archiver.report());
}
