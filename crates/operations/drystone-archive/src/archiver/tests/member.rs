//! A member whose entries and images are arbitrary bytes.

use super::bucket::Bucket;
use crate::{Applied, BaseName, Cause, Config, Export, ImageWriter, Now, Recent, Report, Source};
use drystone_machine::HistoryId;
use drystone_mvcc::DigestMark;
use drystone_types::{Entry, LogIndex, Term};
use parking_lot::Mutex;
use ring::rand::{SecureRandom, SystemRandom};
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

pub(super) const BEGIN_MS: u64 = 1_800_000_000_000;
const TERM: Term = Term(1);

thread_local! {
    /// All members of a test have one clock.
    static BEGAN: Instant = Instant::now();
}

#[derive(Default)]
struct Log {
    entries: Vec<Entry>,
    applied: usize,
    compacted: usize,
}

pub(super) struct Member {
    history: HistoryId,
    leads: bool,
    log: Arc<Mutex<Log>>,
    recent: Recent,
    image_bytes: Mutex<usize>,
    report: Mutex<Report>,
}

/// Bytes that cannot be compressed.
fn noise(bytes: usize) -> Vec<u8> {
    let mut noise = vec![0; bytes];
    SystemRandom::new().fill(&mut noise).unwrap();
    noise
}

impl Member {
    /// The leader of a new cluster.
    pub(super) fn new(history: u64) -> Arc<Self> {
        let leader = Self::with_log(HistoryId(history), true, Arc::default());
        leader.write(8);
        leader
    }

    pub(super) fn follower(&self) -> Arc<Self> {
        Self::with_log(self.history, false, self.log.clone())
    }

    fn with_log(history: HistoryId, leads: bool, log: Arc<Mutex<Log>>) -> Arc<Self> {
        let (recent, report) = Default::default();
        Arc::new(Self { history, leads, log, recent, image_bytes: Mutex::new(8), report })
    }

    /// Archives until the result is dropped.
    pub(super) fn run(
        self: &Arc<Self>,
        bucket: &Bucket,
        config: Config,
    ) -> mpsc::Sender<oneshot::Sender<()>> {
        self.run_in(bucket.archive(), config)
    }

    pub(super) fn run_in(
        self: &Arc<Self>,
        archive: crate::Archive,
        config: Config,
    ) -> mpsc::Sender<oneshot::Sender<()>> {
        let (flush, flushes) = mpsc::channel(1);
        tokio::spawn(crate::archive(archive, self.clone(), config, flushes));
        flush
    }

    pub(super) fn append(&self, bytes: usize) {
        self.append_data(noise(bytes));
    }

    pub(super) fn append_data(&self, data: Vec<u8>) {
        let index = self.last().next();
        let entry = Entry { index, term: TERM, data: data.into(), ..Entry::default() };
        self.recent.appending(std::slice::from_ref(&entry), TERM, self.now());
        self.log.lock().entries.push(entry);
    }

    pub(super) fn apply(&self) {
        let mut log = self.log.lock();
        let applied = Applied::new(self.now(), Some(TERM), DigestMark::default());
        self.recent.push(&log.entries[log.applied..], applied);
        log.applied = log.entries.len();
    }

    pub(super) fn write(&self, bytes: usize) {
        self.append(bytes);
        self.apply();
    }

    /// Forgets all entries.
    pub(super) fn compact(&self) {
        self.recent.archived(self.last());
        let mut log = self.log.lock();
        log.compacted = log.entries.len();
    }

    pub(super) fn set_image_bytes(&self, bytes: usize) {
        *self.image_bytes.lock() = bytes;
    }

    pub(super) fn last(&self) -> LogIndex {
        LogIndex(self.log.lock().entries.len() as u64)
    }

    pub(super) fn wall_ms(&self) -> u64 {
        self.now().wall_ms
    }

    pub(super) fn last_report(&self) -> Report {
        *self.report.lock()
    }
}

impl Source for Member {
    fn now(&self) -> Now {
        let ms = u64::try_from(BEGAN.with(Instant::elapsed).as_millis()).unwrap();
        Now::new(BEGIN_MS + ms, ms)
    }

    fn applied(&self) -> LogIndex {
        LogIndex(self.log.lock().applied as u64)
    }

    fn leader_term(&self) -> Option<Term> {
        self.leads.then_some(TERM)
    }

    fn history(&self) -> HistoryId {
        self.history
    }

    fn recent(&self) -> &Recent {
        &self.recent
    }

    async fn confirm(&self) -> bool {
        self.applied() == self.last()
    }

    async fn committed(&self, first: LogIndex, last: LogIndex) -> Vec<Entry> {
        let log = self.log.lock();
        if first.0 <= log.compacted as u64 {
            return Vec::new();
        }
        log.entries.iter().filter(|entry| (first..=last).contains(&entry.index)).cloned().collect()
    }

    async fn view(&self) -> Result<(BaseName, Export), Cause> {
        let index = self.applied();
        let name = BaseName {
            index,
            revision: index.0.cast_signed(),
            time_ms: self.wall_ms(),
            term: TERM,
        };
        let bytes = noise(*self.image_bytes.lock());
        let export = move |writer: ImageWriter| {
            writer.write(bytes.len() as u64, |out| Ok(out.write_all(&bytes)?))
        };
        Ok((name, Box::new(export)))
    }

    async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        tokio::task::spawn_blocking(work).await.ok()
    }

    fn report(&self, report: &Report) {
        *self.report.lock() = *report;
    }
}
