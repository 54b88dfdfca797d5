//! The committed log, read from the members' disks once they have stopped, and which entry is
//! which client's.

use anyhow::Context as _;
use drystone_api::etcdserverpb::InternalRaftRequest;
use drystone_judge::{Committed, History, Model, Outcome, Request, StreamMessage, Verdict};
use drystone_types::{ClusterId, Entry, EntryKind, LogIndex, MemberId};
use drystone_wal::{Config, FsDisk, Identity, Wal};
use prost::Message as _;
use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;

/// The proposal id of the cluster's own commands, which no client's request has.
const OF_CLUSTER: u64 = 0;

/// One member's whole log.
pub(crate) fn read(data_dir: &Path, (cluster, member): (u64, u64)) -> anyhow::Result<Vec<Entry>> {
    let dir = data_dir.join("member").join("wal");
    let identity = Identity { cluster: ClusterId(cluster), member: MemberId(member) };
    let (_, found) = Wal::open(Arc::new(FsDisk), &dir, Config::default(), identity, LogIndex(0))
        .with_context(|| format!("cannot read the log in {}", dir.display()))?;
    anyhow::ensure!(found.start.index == LogIndex(0), "the log was cut: {:?}", found.start);
    Ok(found.entries)
}

/// The entries up to `commit`. All logs must be equal as far as they go, and a majority must have
/// all of them. What is wrong goes to `faults`.
pub(crate) fn agree(logs: &[Vec<Entry>], commit: u64, faults: &mut Vec<String>) -> Vec<Committed> {
    let count = usize::try_from(commit).unwrap_or(usize::MAX);
    let longest = logs.iter().max_by_key(|log| log.len());
    let Some(longest) = longest else { return Vec::new() };
    for log in logs {
        let mut pairs = log.iter().zip(longest).take(count);
        if let Some((one, other)) = pairs.find(|(one, other)| one != other) {
            faults.push(format!("logs do not agree: {one:?} and {other:?}"));
        }
    }
    let holders = logs.iter().filter(|log| log.len() >= count).count();
    if holders * 2 <= logs.len() {
        let lengths: Vec<usize> = logs.iter().map(Vec::len).collect();
        faults.push(format!("{commit} entries are committed, logs have {lengths:?}"));
    }
    longest.iter().take(count).map(|entry| committed(entry, faults)).collect()
}

fn committed(entry: &Entry, faults: &mut Vec<String>) -> Committed {
    let command = match entry.kind {
        EntryKind::Normal if !entry.data.is_empty() => {
            match InternalRaftRequest::decode(entry.data.clone()) {
                Ok(command) => Some(command),
                Err(error) => {
                    faults.push(format!("entry {} cannot be read: {error}", entry.index));
                    None
                }
            }
        }
        _ => None,
    };
    Committed { index: entry.index, term: entry.term, command, applied_at: None }
}

/// Bytes that are equal for equal requests, as the log has them.
fn encode(request: &Request) -> Option<Vec<u8>> {
    request.command().map(|command| command.encode_to_vec())
}

/// The request that a command of the log carries out.
pub(crate) fn request(command: &InternalRaftRequest) -> Option<Request> {
    let InternalRaftRequest { put, delete_range, txn, compaction, lease_grant, .. } = command;
    None.or(put.clone().map(Request::Put))
        .or(delete_range.clone().map(Request::DeleteRange))
        .or(txn.clone().map(Request::Txn))
        .or((*compaction).map(Request::Compaction))
        .or((*lease_grant).map(Request::LeaseGrant))
        .or(command.lease_revoke.map(Request::LeaseRevoke))
}

/// Finds each operation's entry, of which there is one at most since no two requests are
/// alike, and notes in the log that it cannot have been applied before it was called.
pub(crate) fn assign(history: &mut History) {
    let mut places: HashMap<Vec<u8>, usize> = HashMap::new();
    for (place, entry) in history.log.iter().enumerate() {
        // The revoke of an expired lease looks like one that a client requested.
        let command = entry.command.as_ref().filter(|_| id(entry) != OF_CLUSTER);
        if let Some(encoded) = command.and_then(request).as_ref().and_then(encode) {
            places.entry(encoded).or_insert(place);
        }
    }
    for operation in &mut history.operations {
        let Some(encoded) = encode(&operation.request) else { continue };
        if let Outcome::TurnedAway(_) = operation.outcome {
            continue;
        }
        let entry = places.get(&encoded).map(|place| &mut history.log[*place]);
        operation.proposal = Some(entry.as_ref().map_or(OF_CLUSTER, |entry| id(entry)));
        if let Some(entry) = entry {
            entry.applied_at = Some(operation.called_at);
        }
    }
}

fn id(entry: &Committed) -> u64 {
    let command = entry.command.as_ref();
    let header = command.and_then(|command| command.header.as_ref());
    header.map_or(OF_CLUSTER, |header| header.id)
}

/// Runs all checkers. That of leases is last: what is noted in the log for it would mislead the
/// others.
pub(crate) fn check(history: &mut History) -> Verdict {
    assign(history);
    let mut verdict = drystone_judge::witness(history);
    verdict.extend(drystone_judge::watches(history));
    time_expiries(history);
    verdict.extend(drystone_judge::leases(history));
    verdict
}

/// Notes when the revokes of expired leases had been applied at the latest: when a client saw their
/// revision. This is for the checker of leases alone; for the others it would be too late.
pub(crate) fn time_expiries(history: &mut History) {
    let answers = history.operations.iter().filter_map(|operation| match &operation.outcome {
        Outcome::Answered(answer) => Some((operation.returned_at, answer.revision()?)),
        _ => None,
    });
    let messages = history.streams.iter().flat_map(|stream| &stream.events);
    let events = messages.filter_map(|event| match &event.what {
        StreamMessage::Response { response, .. } => Some((event.at, response.header?.revision)),
        _ => None,
    });
    let mut seen = Vec::from_iter(answers.chain(events));
    seen.sort_unstable();

    let (mut model, mut seen) = (Model::default(), seen.into_iter().peekable());
    for entry in &mut history.log {
        let Some(command) = &entry.command else { continue };
        // Refusals change nothing.
        let _ = model.apply(command);
        let is_expiry = command.lease_revoke.is_some() && id(entry) == OF_CLUSTER;
        if is_expiry && !model.last_events().is_empty() {
            while seen.next_if(|(_, revision)| *revision < model.revision()).is_some() {}
            entry.applied_at = seen.peek().map(|(at, _)| *at);
        }
    }
}

#[cfg(test)]
mod tests;
