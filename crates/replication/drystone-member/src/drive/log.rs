//! The log loop: everything that waits goes into one write and one sync.

use crate::log::erasure::LogErasure;
use crate::log::{LogHold, LogWriter, Persisted};
use crate::node::Append;
use drystone_types::{Applied, LogIndex};
use drystone_wal::Error;
use std::sync::Arc;
use std::time::Duration;

/// How long an idle log waits before it prepares more of the next segment.
const PREPARE_PAUSE: Duration = Duration::from_millis(20);
/// How long the log is idle before it records that its last batch is durable.
const ATTEST_PAUSE: Duration = Duration::from_millis(100);
/// The same if that takes a sync, for the newest commit index. Longer, so that a few writes a second
/// do not cost two syncs each.
const SYNC_PAUSE: Duration = Duration::from_millis(500);

/// What the log loop takes in.
#[derive(Debug)]
pub enum LogInput {
    /// Make this durable.
    Append(Append),
    /// Read these entries back, or the first of them.
    Read(Vec<Applied>),
    /// Drop the entries up to this index.
    Compact(LogIndex),
}

impl LogInput {
    /// How many entries it appends.
    #[must_use]
    pub fn entries(&self) -> usize {
        if let Self::Append(append) = self { append.entries.len() } else { 0 }
    }
}

/// Settings of a [`LogLoop`].
#[derive(Clone, Debug)]
pub struct LogLoopConfig {
    /// Bytes of entries that one sync makes durable, as far as single appends allow. Progress is
    /// reported after each sync, and a leader that sees none gives up its leadership: a slow disk
    /// must not look like a hung one.
    pub batch_bytes_max: usize,
    /// Bytes of the next segment that an idle log prepares at a time.
    pub prepare_bytes: u64,
}

impl Default for LogLoopConfig {
    fn default() -> Self {
        Self { batch_bytes_max: 8 << 20, prepare_bytes: 512 << 10 }
    }
}

/// What is left to do while no input comes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum IdleWork {
    /// Prepare the next segment, so that a later append need not wait for it.
    Prepare {
        then_attest: bool,
    },
    /// Sync the commit index, and record that the last batch is durable. After a crash, damage to it
    /// is then known to be damage and not a write that was cut off.
    Attest,
    Nothing,
}

/// Writes appends in batches: [`LogLoop::gather`], [`LogLoop::sync`], then [`LogLoop::compact`];
/// and [`LogLoop::idle`] when no input came for [`LogLoop::idle_pause`].
///
/// After an error the member must end: what reached the disk is unknown.
#[derive(Debug)]
pub struct LogLoop {
    log: LogWriter,
    config: LogLoopConfig,
    idle_work: IdleWork,
    compact: Option<LogIndex>,
}

impl LogLoop {
    /// A loop over an opened log.
    /// Truncations keep the entries that `hold` needs.
    #[must_use]
    pub fn new(log: LogWriter, config: LogLoopConfig, hold: Option<Arc<dyn LogHold>>) -> Self {
        let log = log.in_loop(hold);
        let idle_work = IdleWork::Prepare { then_attest: false };
        Self { log, config, idle_work, compact: None }
    }

    /// Takes inputs until there are no more or the batch is full, and returns the number of
    /// appends among them. `read_back` gets the entries that are to be read; the batch does not
    /// wait for them.
    ///
    /// # Errors
    /// [`Error`] of the log.
    pub fn gather(
        &mut self,
        inputs: impl Iterator<Item = LogInput>,
        mut read_back: impl FnMut(Vec<Applied>),
    ) -> Result<u32, Error> {
        // New entries use up prepared space, and they are a new last batch to attest.
        self.idle_work = IdleWork::Prepare { then_attest: true };
        let mut bytes = 0;
        let mut appends = 0;
        for input in inputs {
            match input {
                LogInput::Append(append) => {
                    bytes += append.entries.iter().map(|entry| entry.data.len()).sum::<usize>();
                    appends += 1;
                    self.log.append(append)?;
                }
                LogInput::Read(wanted) => read_back(wanted),
                LogInput::Compact(upto) => self.compact = Some(upto),
            }
            // At the end of the loop, not at its start: an input that the iterator has returned
            // would be lost.
            if bytes >= self.config.batch_bytes_max {
                break;
            }
        }
        Ok(appends)
    }

    /// Makes the batch durable and returns what may be reported and sent now.
    ///
    /// # Errors
    /// [`Error`] of the log.
    pub fn sync(&mut self) -> Result<Persisted, Error> {
        let persisted = self.log.sync()?;
        // This saves the thread a wake-up after every batch.
        if self.idle_work == (IdleWork::Prepare { then_attest: true }) && self.log.is_tended() {
            self.idle_work = IdleWork::Attest;
        }
        Ok(persisted)
    }

    /// Truncates the log as the last input of the batch requested; returns up to which index. Comes
    /// last, because nothing waits for it.
    ///
    /// # Errors
    /// [`Error`] of the log.
    pub fn compact(&mut self) -> Result<Option<LogIndex>, Error> {
        let upto = self.compact.take().or_else(|| self.log.resumable_truncation());
        if let Some(upto) = upto {
            self.log.compact(upto)?;
        }
        Ok(upto)
    }

    /// Continues an erasure, if there is one. Call it after [`LogLoop::compact`].
    pub fn erase(&mut self, erasure: &LogErasure) -> Result<(), Error> {
        self.log.erase(erasure)
    }

    /// How long to wait for an input before [`LogLoop::idle`] is called; `None` when there is
    /// nothing to do until one comes.
    #[must_use]
    pub fn idle_pause(&self) -> Option<Duration> {
        match self.idle_work {
            IdleWork::Prepare { .. } => Some(PREPARE_PAUSE),
            IdleWork::Attest if self.log.has_unsynced() => Some(SYNC_PAUSE),
            IdleWork::Attest => Some(ATTEST_PAUSE),
            IdleWork::Nothing => None,
        }
    }

    /// No input came for [`LogLoop::idle_pause`]: does a little of what can be done ahead.
    ///
    /// # Errors
    /// [`Error`] of the log.
    pub fn idle(&mut self) -> Result<(), Error> {
        match self.idle_work {
            IdleWork::Prepare { then_attest } => {
                // A failure is ignored: it is reported again when the segment is needed.
                let is_ready = self.log.tend(self.config.prepare_bytes).unwrap_or(true);
                if is_ready {
                    self.idle_work = if then_attest { IdleWork::Attest } else { IdleWork::Nothing };
                }
            }
            IdleWork::Attest => {
                self.log.attest()?;
                self.idle_work = IdleWork::Nothing;
            }
            IdleWork::Nothing => {}
        }
        Ok(())
    }

    /// Syncs what waits and closes the log.
    ///
    /// # Errors
    /// [`Error`] of the log.
    pub fn close(self) -> Result<(), Error> {
        self.log.close()
    }
}
