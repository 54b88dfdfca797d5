//! The committed log, put together from the segments of members whenever one has stopped.
//!
//! No member has all of it. The segments are read here because the product's readers leave out what
//! lies before a snapshot.

use crate::commit_log;
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb::InternalRaftRequest;
use drystone_api::{raftpb, walpb};
use drystone_judge::{Committed, History, Outcome, Request};
use drystone_types::{LogIndex, Term};
use prost::Message as _;
use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read};
use std::path::Path;

/// What the segments of both programs have in common.
#[expect(clippy::large_enum_variant, reason = "nearly all are entries")]
enum Record {
    Entry(Committed),
    Commit(u64),
    Snapshot { index: u64, term: u64 },
    Other,
}

/// Committed entries by their index.
#[derive(Default)]
pub(super) struct Log(BTreeMap<u64, Committed>);

impl Log {
    /// Adds what a stopped member knows to be committed, which must agree with all that was read before.
    pub(super) fn read(&mut self, data_dir: &Path) -> anyhow::Result<()> {
        let files = fs::read_dir(data_dir.join("member/wal")).into_iter().flatten().flatten();
        let mut paths: Vec<_> = files.map(|file| file.path()).collect();
        paths.retain(|path| path.extension().is_some_and(|end| end == "wal"));
        paths.sort();
        let mut open = BTreeMap::new();
        for path in paths {
            for record in records(&path)? {
                self.add(record, &mut open).with_context(|| path.display().to_string())?;
            }
        }
        Ok(())
    }

    /// `open` has the member's entries that may still be replaced.
    fn add(&mut self, record: Record, open: &mut BTreeMap<u64, Committed>) -> anyhow::Result<()> {
        match record {
            Record::Entry(entry) => {
                open.split_off(&entry.index.0);
                open.insert(entry.index.0, entry);
            }
            Record::Snapshot { index, term } => {
                if open.get(&index).is_none_or(|entry| entry.term.0 != term) {
                    *open = open.split_off(&(index + 1));
                }
            }
            Record::Commit(commit) => {
                let later = open.split_off(&(commit + 1));
                for (index, entry) in std::mem::replace(open, later) {
                    let known = self.0.entry(index).or_insert_with(|| entry.clone());
                    let equal = known.term == entry.term && known.command == entry.command;
                    ensure!(equal, "logs do not agree: {known:?} and {entry:?}");
                }
            }
            Record::Other => {}
        }
        Ok(())
    }

    /// Drops later entries; false if this one is missing.
    pub(super) fn end_at(&mut self, last: u64) -> bool {
        self.0.split_off(&(last + 1));
        self.0.contains_key(&last)
    }

    /// Gives the history its log.
    pub(super) fn complete(&mut self, history: &mut History) -> anyhow::Result<()> {
        for (wanted, (index, entry)) in (1..).zip(std::mem::take(&mut self.0)) {
            ensure!(index == wanted, "no member's log had the entries {wanted} to {}", index - 1);
            history.log.push(entry);
        }
        Ok(())
    }
}

/// etcd revokes an expired lease as a client would. The checkers know an expiry by its missing id.
pub(super) fn mark_expiries(history: &mut History) {
    let mut revokes: HashMap<i64, Vec<&mut InternalRaftRequest>> = HashMap::new();
    for command in history.log.iter_mut().filter_map(|entry| entry.command.as_mut()) {
        let has_id = command.header.as_ref().is_some_and(|header| header.id != 0);
        if let Some(revoke) = command.lease_revoke.filter(|_| has_id) {
            revokes.entry(revoke.id).or_default().push(command);
        }
    }
    for operation in &history.operations {
        if let Request::LeaseRevoke(revoke) = &operation.request
            && let Some(commands) = revokes.get_mut(&revoke.id)
        {
            // Only the first revoke of a lease succeeds.
            if matches!(operation.outcome, Outcome::Answered(_)) {
                commands.reverse();
            }
            commands.pop();
        }
    }
    for command in revokes.into_values().flatten() {
        command.header = None;
    }
}

fn records(path: &Path) -> anyhow::Result<Vec<Record>> {
    let mut file = BufReader::new(File::open(path)?);
    if !file.fill_buf()?.starts_with(b"DRYSTWAL") {
        return Ok(std::iter::from_fn(|| of_etcd(&mut file)).collect());
    }
    let mut chain = take(&mut file, 72).map_or(0, |header| number(&header[68..]));
    Ok(std::iter::from_fn(|| of_drystone(&mut file, &mut chain)).collect())
}

/// See `docs/internals/formats/wal.md`. A torn entry does no harm, since no commit follows it.
fn of_drystone(file: &mut impl Read, chain: &mut u64) -> Option<Record> {
    let header = take(file, 56).filter(|header| number(&header[28..32]) == *chain)?;
    *chain = number(&header[..4]);
    let [bytes, index, term] = [8..12, 40..48, 48..56].map(|field| number(&header[field]));
    let data = take_padded(file, bytes)?;
    Some(match header[12] {
        1 => entry(index, term, (header[13] == 0).then_some(&data)),
        2 => Record::Commit(index),
        4 => Record::Snapshot { index, term },
        _ => Record::Other,
    })
}

/// See etcd's `server/storage/wal/encoder.go`.
fn of_etcd(file: &mut impl Read) -> Option<Record> {
    let bytes = number(&take(file, 8)?[..7]);
    let record = walpb::Record::decode(&*take_padded(file, bytes)?).ok()?;
    Some(match record.r#type {
        0 => return None,
        2 => {
            let found = raftpb::Entry::decode(record.data).ok()?;
            entry(found.index, found.term, (found.r#type == 0).then_some(&found.data))
        }
        3 => Record::Commit(raftpb::HardState::decode(record.data).ok()?.commit),
        5 => {
            let found = walpb::Snapshot::decode(record.data).ok()?;
            Record::Snapshot { index: found.index, term: found.term }
        }
        _ => Record::Other,
    })
}

/// Keeps only commands for keys and leases: a conversion rewrites those of the v2 store.
fn entry(index: u64, term: u64, data: Option<&[u8]>) -> Record {
    let command = data.and_then(|data| InternalRaftRequest::decode(data).ok());
    let command = command.filter(|command| commit_log::request(command).is_some());
    Record::Entry(Committed { index: LogIndex(index), term: Term(term), command, applied_at: None })
}

fn take(file: &mut impl Read, bytes: u64) -> Option<Vec<u8>> {
    let mut data = Vec::new();
    (file.take(bytes).read_to_end(&mut data).ok()? as u64 == bytes).then_some(data)
}

fn take_padded(file: &mut impl Read, bytes: u64) -> Option<Vec<u8>> {
    let data = take(file, bytes)?;
    take(file, bytes.next_multiple_of(8) - bytes).map(|_| data)
}

fn number(little_endian: &[u8]) -> u64 {
    little_endian.iter().rev().fold(0, |number, byte| (number << 8) | u64::from(*byte))
}
