//! The log side of a member: appends in, durable numbers and released messages out.

pub(crate) mod erasure;
mod hold;

pub use hold::LogHold;

use crate::node::Append;
use crate::term_limit::TermLimit;
use bytes::Bytes;
use drystone_api::raftpb;
use drystone_probe::{mark, mutant};
use drystone_raft::{Message, SnapshotMeta};
use drystone_types::{Applied, ConfState, Entry, EntryKind, LogIndex, MemberId, Term};
use drystone_wal::{Durable, Error, Reader, SnapshotMark, Wal};
use erasure::{ErasureObstacle, LogErasure, Stage, State};
use prost::Message as _;
use std::sync::Arc;

/// Bytes of entries that are read back at once: a few messages full.
const READ_BYTES_MAX: usize = 8 << 20;
/// Committed entries whose positions are looked up at once.
const POSITIONS_MAX: u64 = 16_384;

/// What became durable.
#[derive(Debug, Default)]
pub struct Persisted {
    /// The highest append number that is durable now, if any was written.
    pub number: Option<u64>,
    /// Messages that waited for it, in order.
    pub send: Vec<Message>,
}

/// Writes appends to the log, all that wait in one write and one sync.
///
/// After an error the log takes nothing more, and the member must end: what reached the disk
/// is unknown.
#[derive(Debug)]
pub struct LogWriter {
    wal: Wal,
    waiting: Persisted,
    must_sync: bool,
    /// The term and the vote of the last hard state that was taken.
    vote: Option<(Term, MemberId)>,
    term_limit: Option<TermLimit>,
    hold: Option<Arc<dyn LogHold>>,
    /// A truncation that the hold has limited, and what the hold had released by then.
    postponed: Option<(LogIndex, LogIndex)>,
}

impl LogWriter {
    /// A writer over an opened log. It keeps `term_limit` above the terms in the log.
    #[must_use]
    pub fn new(wal: Wal, term_limit: Option<TermLimit>) -> Self {
        Self {
            wal,
            waiting: Persisted::default(),
            must_sync: false,
            vote: None,
            term_limit,
            hold: None,
            postponed: None,
        }
    }

    /// Hands this writer to its loop, whose truncations keep the entries that `hold` needs.
    pub(crate) fn in_loop(self, hold: Option<Arc<dyn LogHold>>) -> Self {
        Self { hold, ..self }
    }

    /// A postponed truncation that can now make progress.
    pub(crate) fn resumable_truncation(&self) -> Option<LogIndex> {
        let (wanted, released) = self.postponed?;
        (self.hold.as_ref()?.released() > released).then_some(wanted)
    }

    /// Skips syncs until the first append that involves another member. Only for a cluster of one.
    pub fn skip_syncs_while_alone(&mut self) {
        self.wal.skip_syncs();
    }

    /// Takes one append. Appends come in the order of their numbers.
    ///
    /// # Errors
    /// [`Error`] of the log.
    pub fn append(&mut self, append: Append) -> Result<(), Error> {
        let involves_others = !append.then_send.is_empty()
            || append.entries.iter().any(|entry| entry.kind != EntryKind::Normal);
        if involves_others && self.wal.resume_syncs()? {
            tracing::warn!("ignoring --unsafe-no-fsync from now on: the membership is changing");
        }

        // Raise the term limit first, so that it covers every term in the log.
        if let (Some(limit), Some(state)) = (&mut self.term_limit, append.hard_state) {
            limit.allow(state.term)?;
        }

        // The snapshot mark precedes the entries that follow it. A call that finds the buffer full
        // adds nothing, so it can be repeated after a sync.
        if let Some(snapshot) = &append.snapshot {
            mark!("member.snapshot_marked");
            let mark = snapshot_mark(snapshot);
            match self.wal.mark_snapshot(&mark) {
                Err(Error::BufferFull { .. }) => {
                    self.wal.sync()?;
                    self.wal.mark_snapshot(&mark)?;
                }
                other => other?,
            }
        }

        let late = mutant!("member.send_before_sync") || mutant!("member.persisted_before_sync");
        if late && self.must_sync {
            self.wal.sync()?;
            self.must_sync = false;
        }
        match self.wal.append(&append.entries, append.hard_state) {
            Err(Error::BufferFull { .. }) => {
                mark!("member.append_in_parts");
                self.wal.sync()?;
                self.wal.append_and_sync(&append.entries, append.hard_state)?;
            }
            other => other?,
        }

        // The messages may acknowledge entries or grant a vote, so they wait for `sync`.
        let forgets = append.entries.is_empty() && mutant!("member.vote_not_synced");
        self.must_sync |= (append.must_sync && !forgets) || append.snapshot.is_some();
        self.vote = append.hard_state.map(|state| (state.term, state.vote)).or(self.vote);
        self.waiting.number = Some(append.number);
        self.waiting.send.extend(append.then_send);
        Ok(())
    }

    /// Makes everything that was taken durable, as far as that is needed, and returns what may be
    /// reported and sent now.
    ///
    /// # Errors
    /// [`Error`] of the log.
    pub fn sync(&mut self) -> Result<Persisted, Error> {
        if self.must_sync {
            // Both are made good with the next append, one sync too late.
            if mutant!("member.send_before_sync") {
                let send = std::mem::take(&mut self.waiting.send);
                return Ok(Persisted { number: None, send });
            }
            if mutant!("member.persisted_before_sync") {
                let number = self.waiting.number.take();
                return Ok(Persisted { number, send: Vec::new() });
            }
            self.wal.sync()?;
            self.must_sync = false;
        }
        if !self.waiting.send.is_empty() {
            mark!("member.messages_waited_for_sync");
            let Durable { last, hard_state, .. } = self.wal.durable();
            assert_eq!(last, self.wal.last(), "entries are durable before they are acknowledged");
            // After a torn write, the term is that of the last entry.
            let durable = [(hard_state.term, hard_state.vote), (last.term, MemberId(0))];
            assert!(
                self.vote.is_none_or(|vote| durable.contains(&vote)),
                "a term and a vote are durable before a message tells of them"
            );
        }
        Ok(std::mem::take(&mut self.waiting))
    }

    /// Drops the entries up to and including `upto`, except for those that the backup still needs.
    ///
    /// # Errors
    /// [`Error`] of the log.
    pub fn compact(&mut self, mut upto: LogIndex) -> Result<(), Error> {
        if let Some(hold) = &self.hold {
            let released = hold.released();
            self.postponed = (released < upto).then_some((upto, released));
            upto = hold::limit(&**hold, upto, self.wal.segment_ends());
        }

        match self.wal.compact(upto) {
            Err(Error::BufferFull { .. }) => {
                self.wal.sync()?;
                self.wal.compact(upto)
            }
            other => other,
        }
    }

    /// Does the log's part of an erasure.
    pub(crate) fn erase(&mut self, erasure: &LogErasure) -> Result<(), Error> {
        let State { stage, requests, obstacle, .. } = *erasure.state();
        let is_held = |last| self.hold.as_ref().is_some_and(|hold| hold.released() < last);
        let (stage, obstacle) = match stage {
            Stage::Requested => match self.wal.seal_for_erasure()? {
                Some(last) if is_held(last) => (Stage::Sealed(last), ErasureObstacle::Backup),
                Some(last) => (Stage::Sealed(last), ErasureObstacle::Unflushed),
                None => (Stage::Failed, ErasureObstacle::NoRoom),
            },
            Stage::Sealed(last) if self.wal.start().index >= last => {
                mark!("member.log_erased");
                self.wal.sync()?;
                tracing::info!(index = last.0, "erased old WAL entries");
                (Stage::Done, ErasureObstacle::default())
            }
            Stage::Sealed(last) if obstacle == ErasureObstacle::Backup && !is_held(last) => {
                (stage, ErasureObstacle::Unflushed)
            }
            Stage::Sealed(_) | Stage::Done | Stage::Failed => return Ok(()),
        };

        let mut state = erasure.state();
        if state.requests == requests {
            (state.stage, state.obstacle) = (stage, obstacle);
        }
        Ok(())
    }

    /// Reads entries back beside this writer.
    #[must_use]
    pub fn reader(&self) -> LogReader {
        LogReader { reader: self.wal.reader(), positions: Vec::new() }
    }

    /// Prepares a little of the next segment while nothing else is to be done. Returns true when
    /// there is nothing left to prepare.
    ///
    /// # Errors
    /// [`Error`] of the log; not final.
    pub fn tend(&mut self, budget_bytes: u64) -> Result<bool, Error> {
        self.wal.tend(budget_bytes)
    }

    pub(crate) fn is_tended(&self) -> bool {
        self.wal.is_tended()
    }

    /// True when something that needed no sync of its own, such as a commit index, is not durable.
    #[must_use]
    pub fn has_unsynced(&self) -> bool {
        self.wal.buffered_bytes() > 0
    }

    /// Syncs what needed no sync of its own. Then notes in the log that everything in it is durable,
    /// so that damage to the last batch can be distinguished from a torn write. Call when the log
    /// has been idle for a while.
    ///
    /// # Errors
    /// [`Error`] of the log.
    pub fn attest(&mut self) -> Result<(), Error> {
        if !mutant!("member.commit_index_not_synced") {
            self.wal.sync()?;
        }
        self.wal.attest()
    }

    /// Syncs what waits and closes the log.
    ///
    /// # Errors
    /// [`Error`] of the log.
    pub fn close(self) -> Result<(), Error> {
        self.wal.close()
    }
}

/// Reads entries back from the log, on a thread of its own.
#[derive(Debug)]
pub struct LogReader {
    reader: Reader,
    /// The committed entries after those that were read last. Looking them up scans the log.
    positions: Vec<Applied>,
}

impl LogReader {
    /// The first of the `wanted` entries, for [`Node::log_read`](crate::Node::log_read); none when
    /// they are gone, so that the member that lacks them needs a snapshot.
    pub fn read(&mut self, wanted: &[Applied]) -> Vec<Entry> {
        let entries = self.read_at(wanted);
        if entries.is_empty()
            && let Some(first) = wanted.first()
        {
            tracing::warn!(
                index = first.index.0,
                "a lagging member needs an entry that is not in the WAL, so it will receive a \
                 snapshot instead. The WAL was either just truncated or is corrupted"
            );
        }
        entries
    }

    /// The first of the committed entries from `first` to `last`; none when they are gone.
    pub fn committed(&mut self, first: LogIndex, last: LogIndex) -> Vec<Entry> {
        let mut wanted = std::mem::take(&mut self.positions);
        wanted.retain(|at| at.index <= last);
        if wanted.first().is_none_or(|at| at.index != first) {
            let last = last.min(LogIndex(first.0.saturating_add(POSITIONS_MAX - 1)));
            wanted = self.reader.positions(first, last).unwrap_or_else(|error| {
                tracing::warn!(%error, "cannot find old WAL entries");
                Vec::new()
            });
        }

        let entries = self.read_at(&wanted);
        self.positions = wanted.split_off(entries.len());
        entries
    }

    fn read_at(&mut self, wanted: &[Applied]) -> Vec<Entry> {
        self.reader.read(wanted, READ_BYTES_MAX).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read old WAL entries");
            Vec::new()
        })
    }
}

fn snapshot_mark(meta: &SnapshotMeta) -> SnapshotMark {
    SnapshotMark {
        at: Applied { index: meta.index, term: meta.term },
        conf: encode_conf(&meta.conf_state),
    }
}

/// The membership as raftpb's `ConfState`, the form in which the log carries it.
#[must_use]
pub fn encode_conf(conf: &ConfState) -> Bytes {
    let numbers = |ids: &[MemberId]| ids.iter().map(|id| id.0).collect();
    let message = raftpb::ConfState {
        voters: numbers(&conf.voters),
        learners: numbers(&conf.learners),
        ..raftpb::ConfState::default()
    };
    message.encode_to_vec().into()
}
