//! The entries since the last compaction, as the core reads them. The newest are in memory; older
//! ones are only on disk, and the member reads them back when a peer needs them.

use crate::convert::{conf_state_in, entry_in, hard_state_in, snapshot_in};
use crate::message::SnapshotMeta;
use drystone_probe::mark;
use drystone_types::{Applied, ConfState, Entry, EntryKind, HardState, LogIndex, MemberId, Term};
use raft::eraftpb as pb;
use raft::{GetEntriesContext, RaftState, StorageError};
use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};

/// Memory of an entry besides its data, and approximately its overhead on the wire.
const ENTRY_OVERHEAD_BYTES: u64 = size_of::<Entry>() as u64;

/// The size of an entry as counted against the bounds.
pub(crate) fn entry_bytes(entry: &Entry) -> u64 {
    entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES
}

/// The most entries that one read from disk requests.
const READ_ENTRIES_MAX: u64 = 4096;
/// The most pending requests of the core for entries on disk. Peers whose requests are dropped ask
/// again.
const REQUESTED_MAX: usize = 64;

/// The log. Entries are added when a `Ready` returns them to be made durable, and removed by
/// compaction or when a leader replaces them.
pub(crate) struct Log {
    /// The entry before the first one of the log.
    start: Applied,
    /// How many entries after the start are no longer in memory.
    released: u64,
    /// The first of these of each term.
    released_terms: VecDeque<Applied>,
    /// The sizes of the newest of these, which were released early, and their sum. They still count as
    /// the tail for slow peers.
    early_sizes: VecDeque<u64>,
    early_bytes: u64,
    /// Some of these, in order, as read back from disk.
    read_back: Vec<Entry>,
    /// A read from disk is in progress.
    reading: bool,
    /// The indexes from which the core requested entries that are not in memory. In a `RefCell`,
    /// because the core only has a shared reference.
    requested: RefCell<Vec<(u64, GetEntriesContext)>>,
    /// The entries in memory.
    entries: VecDeque<Entry>,
    bytes: u64,
    /// Indexes of the configuration changes among the entries.
    conf_changes: BTreeSet<u64>,
    /// Entries up to this index are no longer counted in `unapplied_bytes`.
    applied: u64,
    unapplied_bytes: u64,
    /// Only used when the core starts.
    initial: (HardState, ConfState),
    /// The snapshot for peers that need entries from before the log's start.
    snapshot: Option<SnapshotMeta>,
    /// The peers that may get it; empty for all.
    snapshot_for: Vec<MemberId>,
    /// Peers for which the core requested a snapshot while there was none. In a `RefCell`, because the
    /// core only has a shared reference.
    wanted: RefCell<BTreeSet<u64>>,
    /// Entries passed to the core.
    #[cfg(test)]
    loaded: std::cell::Cell<usize>,
}

impl Log {
    /// A log of contiguous `entries` after `start`.
    pub(crate) fn new(
        start: Applied,
        entries: Vec<Entry>,
        applied: LogIndex,
        initial: (HardState, ConfState),
    ) -> Self {
        let mut log = Self {
            start,
            released: 0,
            released_terms: VecDeque::new(),
            early_sizes: VecDeque::new(),
            early_bytes: 0,
            read_back: Vec::new(),
            reading: false,
            requested: RefCell::default(),
            entries: VecDeque::new(),
            bytes: 0,
            conf_changes: BTreeSet::new(),
            applied: applied.0,
            unapplied_bytes: 0,
            initial,
            snapshot: None,
            snapshot_for: Vec::new(),
            wanted: RefCell::default(),
            #[cfg(test)]
            loaded: <_>::default(),
        };
        log.append(entries);
        log
    }

    /// The entry before the first one held.
    pub(crate) fn start(&self) -> Applied {
        self.start
    }

    pub(crate) fn last(&self) -> u64 {
        self.released_to() + self.entries.len() as u64
    }

    /// The last entry that is only on disk, or the start.
    pub(crate) fn released_to(&self) -> u64 {
        self.start.index.0 + self.released
    }

    /// The entries after `index`, as far as they are in memory.
    pub(crate) fn after(&self, index: u64) -> impl Iterator<Item = &Entry> {
        let skipped = index.saturating_sub(self.released_to());
        self.entries.iter().skip(usize::try_from(skipped).unwrap_or(usize::MAX))
    }

    /// Bytes in memory.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Bytes of entries that were not applied yet.
    pub(crate) fn unapplied_bytes(&self) -> u64 {
        self.unapplied_bytes
    }

    /// The first configuration change in `from..=to`.
    pub(crate) fn conf_change_in(&self, from: u64, to: u64) -> Option<u64> {
        if from > to {
            return None;
        }
        self.conf_changes.range(from..=to).next().copied()
    }

    fn position(&self, index: u64) -> usize {
        usize::try_from(index - self.released_to() - 1).expect("an index in memory")
    }

    /// Appends consecutive entries and drops those that they replace.
    pub(crate) fn append(&mut self, entries: Vec<Entry>) {
        let Some(first) = entries.first().map(|entry| entry.index.0) else { return };
        debug_assert!(first > self.released_to() && first <= self.last() + 1);
        self.truncate(first);
        for entry in entries {
            debug_assert_eq!(entry.index.0, self.last() + 1);
            let bytes = entry_bytes(&entry);
            self.bytes += bytes;
            if entry.index.0 > self.applied {
                self.unapplied_bytes += bytes;
            }
            if entry.kind != EntryKind::Normal {
                self.conf_changes.insert(entry.index.0);
            }
            self.entries.push_back(entry);
        }
    }

    /// Drops `index` and everything after it.
    fn truncate(&mut self, index: u64) {
        while self.last() >= index
            && let Some(entry) = self.entries.pop_back()
        {
            mark!("raft.entry_overruled");
            let bytes = entry_bytes(&entry);
            self.bytes -= bytes;
            if entry.index.0 > self.applied {
                self.unapplied_bytes -= bytes;
            }
            self.conf_changes.remove(&entry.index.0);
        }
    }

    /// Stops counting entries up to `index`, which were applied, as unapplied.
    pub(crate) fn applied_to(&mut self, index: u64) {
        while self.applied < index {
            self.applied += 1;
            if self.applied > self.released_to() && self.applied <= self.last() {
                let position = self.position(self.applied);
                self.unapplied_bytes -= entry_bytes(&self.entries[position]);
            }
        }
    }

    /// The newest applied entry that must be dropped from memory so that the log takes no more than
    /// `bytes_max`.
    pub(crate) fn beyond(&self, bytes_max: u64) -> u64 {
        let mut bytes = self.bytes;
        let excess = self.entries.iter().take_while(|entry| {
            let is_excess = bytes > bytes_max && entry.index.0 <= self.applied;
            bytes -= entry_bytes(entry);
            is_excess
        });
        excess.last().map_or(self.released_to(), |entry| entry.index.0)
    }

    /// Shortens the tail to `bytes_max`, as far as it is applied, and returns the entry before it.
    pub(crate) fn shorten_tail(&mut self, bytes_max: u64) -> u64 {
        while self.early_bytes + self.bytes > bytes_max
            && let Some(bytes) = self.early_sizes.pop_front()
        {
            self.early_bytes -= bytes;
        }
        self.release(self.beyond(bytes_max));
        self.released_to() - self.early_sizes.len() as u64
    }

    /// Drops entries up to `index`, which were applied, from memory, but not from the tail.
    pub(crate) fn release_early(&mut self, index: u64) {
        let count = index.min(self.applied).saturating_sub(self.released_to());
        for entry in self.entries.iter().take(usize::try_from(count).unwrap_or(usize::MAX)) {
            mark!("raft.released_early");
            self.early_sizes.push_back(entry_bytes(entry));
            self.early_bytes += entry_bytes(entry);
        }
        self.release(index);
    }

    /// Drops entries up to `index`, which were applied, from memory.
    pub(crate) fn release(&mut self, index: u64) {
        let index = index.min(self.applied).min(self.last());
        while self.released_to() < index
            && let Some(entry) = self.entries.pop_front()
        {
            self.bytes -= entry_bytes(&entry);
            self.conf_changes.remove(&entry.index.0);
            if self.released_terms.back().is_none_or(|first| first.term != entry.term) {
                self.released_terms.push_back(Applied { index: entry.index, term: entry.term });
            }
            self.released += 1;
        }
        // Free the memory of a long backlog.
        if self.entries.capacity() > 4 * self.entries.len().max(64) {
            self.entries.shrink_to(2 * self.entries.len());
        }
    }

    /// Removes entries up to `index`, which were applied.
    pub(crate) fn compact(&mut self, index: u64) {
        let index = index.min(self.applied).min(self.last());
        let kept = usize::try_from(self.released_to().saturating_sub(index)).unwrap_or(usize::MAX);
        let gone = self.early_sizes.len().saturating_sub(kept);
        self.early_bytes -= self.early_sizes.drain(..gone).sum::<u64>();
        self.release(index);
        if index <= self.start.index.0 {
            return;
        }
        let Some(term) = self.term_of(index) else { return };
        self.released -= index - self.start.index.0;
        self.start = Applied { index: LogIndex(index), term: Term(term) };
        while self.released_terms.get(1).is_some_and(|next| next.index <= self.start.index.next()) {
            self.released_terms.pop_front();
        }
        match self.released_terms.front_mut() {
            Some(first) if self.released > 0 => first.index = self.start.index.next(),
            _ => self.released_terms.clear(),
        }
        self.read_back = Vec::new();
        if self.snapshot.as_ref().is_some_and(|snapshot| snapshot.index < self.start.index) {
            mark!("raft.snapshot_left_behind");
            self.snapshot = None;
        }
    }

    /// Restarts the log after a snapshot that replaces everything.
    pub(crate) fn restore(&mut self, start: Applied) {
        self.released = 0;
        self.released_terms.clear();
        self.early_sizes = VecDeque::new();
        self.early_bytes = 0;
        self.read_back = Vec::new();
        self.entries = VecDeque::new();
        self.conf_changes.clear();
        self.bytes = 0;
        self.unapplied_bytes = 0;
        self.applied = self.applied.max(start.index.0);
        self.start = start;
        self.snapshot = None;
    }

    /// Sets the snapshot for those of `peers` that have fallen behind, or for all if none is named.
    pub(crate) fn offer(&mut self, snapshot: Option<SnapshotMeta>, peers: &[MemberId]) {
        self.snapshot = snapshot;
        self.snapshot_for = peers.to_vec();
    }

    /// Peers for which a snapshot was requested since the last call, in ascending order.
    pub(crate) fn take_wanted(&mut self) -> Vec<u64> {
        std::mem::take(self.wanted.get_mut()).into_iter().collect()
    }

    /// Drops a peer's request for a snapshot.
    pub(crate) fn forget_wanted(&mut self, peer: u64) {
        self.wanted.get_mut().remove(&peer);
    }

    /// True when entries must be read back from disk.
    pub(crate) fn has_requested(&self) -> bool {
        !self.reading && !self.requested.borrow().is_empty()
    }

    /// The first range of entries that the core requested, to be read back now.
    pub(crate) fn take_requested(&mut self) -> Vec<Applied> {
        if !self.has_requested() {
            return Vec::new();
        }
        let first =
            self.requested.get_mut().iter().map(|(index, _)| *index).min().unwrap_or_default();
        let last = self.released_to().min(first + READ_ENTRIES_MAX - 1);
        self.reading = true;
        let wanted = (first..=last).filter_map(|index| {
            Some(Applied { index: LogIndex(index), term: Term(self.term_of(index)?) })
        });
        wanted.collect()
    }

    /// Adds entries that were read back, from the first requested one on. An empty list means that
    /// they are gone; then the log begins with the entries in memory, and peers that need older
    /// ones get a snapshot. Returns the requests that can be answered now.
    pub(crate) fn read_back(&mut self, entries: Vec<Entry>) -> Vec<GetEntriesContext> {
        self.reading = false;
        // Entries that do not match the terms of this log cannot be sent to peers.
        let term_of = |entry: &Entry| self.term_of(entry.index.0);
        let is_ours = entries.iter().all(|entry| term_of(entry) == Some(entry.term.0))
            && entries.windows(2).all(|pair| pair[1].index == pair[0].index.next());
        if entries.is_empty() || !is_ours {
            self.compact(self.released_to());
        } else {
            mark!("raft.released_entries_read");
            self.read_back = entries;
        }
        let requested = std::mem::take(self.requested.get_mut());
        let (now, later): (Vec<_>, Vec<_>) =
            requested.into_iter().partition(|(index, _)| self.answers(*index));
        *self.requested.get_mut() = later;
        now.into_iter().map(|(_, context)| context).collect()
    }

    /// Whether the core gets an answer for entries from `index` on.
    fn answers(&self, index: u64) -> bool {
        index <= self.start.index.0
            || index > self.released_to()
            || self.read_back_from(index).next().is_some()
    }

    /// The entries that were read back, from `index` on.
    fn read_back_from(&self, index: u64) -> impl Iterator<Item = &Entry> {
        let first = self.read_back.first().map_or(u64::MAX, |entry| entry.index.0);
        let skipped = index.checked_sub(first).and_then(|skipped| usize::try_from(skipped).ok());
        self.read_back.iter().skip(skipped.unwrap_or(usize::MAX))
    }

    /// Drops the core's requests, after it has lost leadership.
    pub(crate) fn stop_reading(&mut self) {
        self.requested.get_mut().clear();
        self.read_back = Vec::new();
    }

    #[cfg(test)]
    pub(crate) fn loaded(&self) -> usize {
        self.loaded.get()
    }

    pub(crate) fn has_wanted(&self) -> bool {
        !self.wanted.borrow().is_empty()
    }

    fn hand_out(&self, entries: Vec<Entry>) -> Vec<pb::Entry> {
        #[cfg(test)]
        self.loaded.set(self.loaded.get() + entries.len());
        entries.into_iter().map(entry_in).collect()
    }

    pub(crate) fn term_of(&self, index: u64) -> Option<u64> {
        if index == self.start.index.0 {
            return Some(self.start.term.0);
        }
        if index < self.start.index.0 || index > self.last() {
            return None;
        }
        if index > self.released_to() {
            return Some(self.entries[self.position(index)].term.0);
        }
        let later = self.released_terms.partition_point(|first| first.index.0 <= index);
        self.released_terms.get(later.checked_sub(1)?).map(|first| first.term.0)
    }
}

impl raft::Storage for Log {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let (hard_state, conf_state) = &self.initial;
        Ok(RaftState::new(hard_state_in(*hard_state), conf_state_in(conf_state)))
    }

    /// Without a bound on the size the core only looks for configuration changes among the
    /// unapplied entries, of which there may be any number. It gets just those changes: it only
    /// counts them, and accepts a short answer.
    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<pb::Entry>> {
        if low <= self.start.index.0 {
            return Err(StorageError::Compacted.into());
        }
        if high > self.last() + 1 {
            return Err(StorageError::Unavailable.into());
        }
        let Some(bytes_max) = max_size.into() else {
            let changes = self.conf_changes.range(low..high);
            let changes = changes.map(|index| self.entries[self.position(*index)].clone());
            return Ok(self.hand_out(changes.collect()));
        };
        if low <= self.released_to() && !self.answers(low) {
            if !context.can_async() {
                return Err(StorageError::Compacted.into());
            }
            let mut requested = self.requested.borrow_mut();
            if requested.len() < REQUESTED_MAX {
                requested.push((low, context));
            }
            return Err(StorageError::LogTemporarilyUnavailable.into());
        }
        // The entries read back need not reach those in memory. A short answer is sufficient: the
        // core continues from where it ends.
        let in_memory = (low > self.released_to()).then(|| self.after(low - 1));
        let entries = self.read_back_from(low).chain(in_memory.into_iter().flatten());
        let mut bytes = 0_u64;
        let mut out = Vec::new();
        for entry in entries.take_while(|entry| entry.index.0 < high) {
            bytes = bytes.saturating_add(entry_bytes(entry));
            if bytes > bytes_max && !out.is_empty() {
                break;
            }
            out.push(entry.clone());
        }
        Ok(self.hand_out(out))
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index < self.start.index.0 {
            return Err(StorageError::Compacted.into());
        }
        self.term_of(index).ok_or_else(|| StorageError::Unavailable.into())
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.start.index.0 + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    /// A member refuses a snapshot whose configuration does not contain it. One that is older than
    /// its joining would therefore be sent again forever.
    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<pb::Snapshot> {
        let fits = |snapshot: &&SnapshotMeta| {
            let conf = &snapshot.conf_state;
            snapshot.index.0 >= request_index
                && (self.snapshot_for.is_empty() || self.snapshot_for.contains(&MemberId(to)))
                && (conf.voters.contains(&MemberId(to)) || conf.learners.contains(&MemberId(to)))
        };
        match self.snapshot.as_ref().filter(fits) {
            Some(snapshot) => Ok(snapshot_in(snapshot)),
            None => {
                mark!("raft.peer_behind_log");
                self.wanted.borrow_mut().insert(to);
                Err(StorageError::SnapshotTemporarilyUnavailable.into())
            }
        }
    }
}

#[cfg(test)]
mod tests;
