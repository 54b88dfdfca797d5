//! etcd's log: a directory of segments.

pub(crate) mod records;
pub(crate) mod writer;

use crate::Error;
use drystone_api::walpb;
use drystone_api::{etcdserverpb, raftpb};
use drystone_types::{Applied, ClusterId, Entry, EntryKind, HardState, LogIndex, MemberId, Term};
use prost::Message;
use records::{Damage, Records};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const STATE: i64 = 3;
const CHECKSUM: i64 = 4;
const SNAPSHOT: i64 = 5;

/// Where an incomplete write at the end of the log begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Torn {
    /// The segment.
    pub file: PathBuf,
    /// Where in it.
    pub offset: u64,
}

/// The content of a log without the entries' data.
#[derive(Clone, Debug)]
pub struct Log {
    segments: Vec<Segment>,
    owner: Option<(ClusterId, MemberId)>,
    hard_state: HardState,
    first: LogIndex,
    /// The terms of the entries from `first` on, and where their last records are.
    terms: Vec<(Term, Place)>,
    /// The snapshots that the log continues.
    snapshots: Vec<Applied>,
    /// Their configurations, which etcd 3.4 does not write.
    conf_states: BTreeMap<Applied, raftpb::ConfState>,
    torn: Option<Torn>,
}

/// The position of a segment, and an offset in it.
type Place = (usize, u64);

#[derive(Clone, Debug)]
struct Segment {
    path: PathBuf,
    sequence: u64,
    bytes: u64,
}

impl Log {
    /// Reads and checks every segment in `dir`.
    ///
    /// # Errors
    /// When a segment is missing or damaged.
    pub fn open(dir: &Path) -> Result<Self, Error> {
        let mut log = Self {
            segments: segments(dir)?,
            owner: None,
            hard_state: HardState::default(),
            first: LogIndex(0),
            terms: Vec::new(),
            snapshots: Vec::new(),
            conf_states: BTreeMap::new(),
            torn: None,
        };
        let mut checksum = 0;
        for (position, segment) in log.segments.clone().iter().enumerate() {
            let is_last = position + 1 == log.segments.len();
            let mut records = segment.records(checksum, is_last)?;
            loop {
                let offset = records.offset();
                let Some(record) = records.next() else { break };
                let record = record.map_err(|damage| segment.damaged(offset, damage))?;
                log.add(&record, (position, offset))
                    .map_err(|reason| segment.damaged(offset, reason))?;
            }
            if records.is_torn() {
                log.torn = Some(Torn { file: segment.path.clone(), offset: records.offset() });
            }
            checksum = records.checksum();
        }
        log.drop_replaced_by_snapshots();
        Ok(log)
    }

    /// The file that etcd appends to.
    pub(crate) fn last_segment(&self) -> &Path {
        &self.segments.last().expect("a log without segments is not opened").path
    }

    /// A deposed leader may have had entries that were never committed when it received a snapshot.
    fn drop_replaced_by_snapshots(&mut self) {
        let conflicts = |at: &&Applied| {
            at.index <= self.hard_state.commit && self.term(at.index) != Some(at.term)
        };
        let Some(at) = self.snapshots.iter().filter(conflicts).max().copied() else { return };
        let before = usize::try_from(at.index.next().0.saturating_sub(self.first.0));
        self.terms.drain(..before.unwrap_or(usize::MAX).min(self.terms.len()));
        self.first = self.first.max(at.index.next());
        // No entry has followed the snapshot yet.
        if self.terms.first().is_some_and(|(term, _)| *term < at.term) {
            self.terms.clear();
        }
    }

    fn find(&self, index: LogIndex) -> Option<(Term, Place)> {
        self.terms.get(usize::try_from(index.0.checked_sub(self.first.0)?).ok()?).copied()
    }

    fn add(&mut self, record: &walpb::Record, place: Place) -> Result<(), Damage> {
        let data = record.data.clone();
        let undecodable = |_| Damage::Invalid("a record's data cannot be decoded");
        match record.r#type {
            METADATA => {
                let found = etcdserverpb::Metadata::decode(data).map_err(undecodable)?;
                let cluster = ClusterId(found.cluster_id.unwrap_or_default());
                let owner = (cluster, MemberId(found.node_id.unwrap_or_default()));
                if self.owner.is_some_and(|known| known != owner) {
                    return Err(Damage::Invalid("the segment belongs to a different member"));
                }
                self.owner = Some(owner);
            }
            ENTRY => {
                let entry = raftpb::Entry::decode(data).map_err(undecodable)?;
                self.add_entry(checked_index(entry.index)?, Term(entry.term), place)?;
            }
            STATE => {
                let state = raftpb::HardState::decode(data).map_err(undecodable)?;
                self.hard_state = HardState {
                    term: Term(state.term),
                    vote: MemberId(state.vote),
                    commit: checked_index(state.commit)?,
                };
            }
            SNAPSHOT => {
                let found = walpb::Snapshot::decode(data).map_err(undecodable)?;
                let at = Applied { index: checked_index(found.index)?, term: Term(found.term) };
                self.snapshots.push(at);
                self.conf_states.extend(found.conf_state.map(|conf| (at, conf)));
            }
            CHECKSUM => {}
            _ => return Err(Damage::Invalid("a record has an unknown type")),
        }
        Ok(())
    }

    /// An entry replaces all entries from its index on.
    fn add_entry(&mut self, index: LogIndex, term: Term, place: Place) -> Result<(), Damage> {
        if index.0 == 0 {
            return Err(Damage::Invalid("an entry has no index"));
        }
        let next = self.first.0 + self.terms.len() as u64;
        let continues = |snapshot: &Applied| snapshot.index.0 + 1 >= index.0;
        if self.terms.is_empty() || index < self.first {
            self.first = index;
            self.terms.clear();
        } else if index.0 > next {
            // The entries before a received snapshot are not in the log.
            if !self.snapshots.iter().any(continues) {
                return Err(Damage::Invalid("entries are missing before this position"));
            }
            self.first = index;
            self.terms.clear();
        }
        let kept = usize::try_from(index.0 - self.first.0).unwrap_or(usize::MAX);
        self.terms.truncate(kept);
        self.terms.push((term, place));
        Ok(())
    }

    /// The cluster and the member.
    #[must_use]
    pub fn owner(&self) -> Option<(ClusterId, MemberId)> {
        self.owner
    }

    /// The newest term, vote and commit index. The commit index may be older than what is applied.
    #[must_use]
    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    /// The first entry; `None` in an empty log.
    #[must_use]
    pub fn first(&self) -> Option<LogIndex> {
        (!self.terms.is_empty()).then_some(self.first)
    }

    /// The last entry; `None` in an empty log.
    #[must_use]
    pub fn last(&self) -> Option<LogIndex> {
        self.first().map(|first| LogIndex(first.0 + self.terms.len() as u64 - 1))
    }

    /// The term of an entry, also of the last one in a snapshot.
    #[must_use]
    pub fn term(&self, index: LogIndex) -> Option<Term> {
        let snapshot = || self.snapshots.iter().rev().find(|snapshot| snapshot.index == index);
        self.find(index).map(|(term, _)| term).or_else(|| snapshot().map(|snapshot| snapshot.term))
    }

    /// The newest snapshot that the log continues; zero if it begins with the cluster.
    #[must_use]
    pub fn snapshot(&self) -> Applied {
        // A snapshot counts once the commit index has reached it.
        let commit = self.hard_state.commit;
        let valid = self.snapshots.iter().filter(|snapshot| snapshot.index <= commit);
        valid.max().copied().unwrap_or_default()
    }

    /// The configuration at [`Log::snapshot`], if the log has it.
    pub(crate) fn conf_state(&self) -> Option<&raftpb::ConfState> {
        self.conf_states.get(&self.snapshot())
    }

    /// Where an incomplete write at the end begins, if there is one.
    #[must_use]
    pub fn torn(&self) -> Option<&Torn> {
        self.torn.as_ref()
    }

    /// Passes the entries behind `after` to `take`, in order, as etcd wrote them.
    ///
    /// # Errors
    /// When the log cannot be read again, and those of `take`.
    pub fn entries<E: From<Error>>(
        &self,
        after: LogIndex,
        mut take: impl FnMut(Entry) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut next = after.next();
        let last = self.last().unwrap_or_default();

        let from = self.find(next).map_or(0, |(_, (segment, _))| segment);
        for (position, segment) in self.segments.iter().enumerate().skip(from) {
            let mut records = segment.records(0, position + 1 == self.segments.len())?;
            while next <= last {
                let offset = records.offset();
                let Some(record) = records.next() else { break };
                let record = record.map_err(|damage| segment.damaged(offset, damage))?;
                if record.r#type != ENTRY {
                    continue;
                }
                let entry = raftpb::Entry::decode(record.data).map_err(|_| {
                    segment.damaged(offset, Damage::Invalid("an entry cannot be decoded"))
                })?;

                // The others were replaced later; by `--force-new-cluster` even in the same term.
                if entry.index != next.0
                    || self.find(next) != Some((Term(entry.term), (position, offset)))
                {
                    continue;
                }

                let kind = u8::try_from(entry.r#type).ok().and_then(EntryKind::from_number);
                let kind = kind.ok_or(Error::Entry {
                    index: next,
                    reason: format!("its type {} is unknown", entry.r#type),
                })?;
                take(Entry { term: Term(entry.term), index: next, kind, data: entry.data })?;
                next = next.next();
            }
        }

        // Entries that were found when the log was opened are missing now.
        if next <= last {
            let segment = &self.segments[self.segments.len() - 1];
            let reason = Damage::Invalid("the WAL changed while it was being read");
            return Err(segment.damaged(segment.bytes, reason).into());
        }
        Ok(())
    }
}

impl Segment {
    fn records(&self, checksum: u32, is_last: bool) -> Result<Records<BufReader<File>>, Error> {
        let file = File::open(&self.path).map_err(Error::io(&self.path))?;
        Ok(Records::new(BufReader::new(file), self.bytes, checksum, is_last))
    }

    fn damaged(&self, offset: u64, damage: Damage) -> Error {
        match damage {
            Damage::Invalid(reason) => Error::Log { file: self.path.clone(), offset, reason },
            Damage::Io(source) => Error::Io { path: self.path.clone(), source },
        }
    }
}

/// Refuses an index that no log reaches, so that counting on from it cannot overflow.
fn checked_index(index: u64) -> Result<LogIndex, Damage> {
    i64::try_from(index)
        .map(|_| LogIndex(index))
        .map_err(|_| Damage::Invalid("an index is too large"))
}

/// The segments in a directory, in order.
fn segments(dir: &Path) -> Result<Vec<Segment>, Error> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(Error::Missing { path: dir.to_owned() });
        }
        entries => entries.map_err(Error::io(dir))?,
    };
    let mut segments = Vec::new();
    for entry in entries {
        let entry = entry.map_err(Error::io(dir))?;
        // Others are being allocated, or are what a repair kept of damaged ones.
        let Some((sequence, _)) = entry.file_name().to_str().and_then(parse_name) else {
            continue;
        };
        let path = entry.path();
        let bytes = fs::metadata(&path).map_err(Error::io(&path))?.len();
        segments.push(Segment { path, sequence, bytes });
    }
    segments.sort_by_key(|segment| segment.sequence);
    if segments.is_empty() {
        return Err(Error::Missing { path: dir.join("*.wal") });
    }
    let gap =
        segments.windows(2).find(|pair| pair[0].sequence.checked_add(1) != Some(pair[1].sequence));
    match gap {
        Some(pair) => Err(Error::Segment { file: pair[1].path.clone() }),
        None => Ok(segments),
    }
}

/// The sequence and the first index in a segment's name.
fn parse_name(name: &str) -> Option<(u64, u64)> {
    let (sequence, first) = name.strip_suffix(".wal")?.split_once('-')?;
    let number = |text: &str| (text.len() == 16).then(|| u64::from_str_radix(text, 16).ok())?;
    Some((number(sequence)?, number(first)?))
}

#[cfg(test)]
mod tests;
