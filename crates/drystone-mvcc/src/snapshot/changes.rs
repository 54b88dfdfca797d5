//! Past events of a range of keys.
//!
//! The index finds them if few keys of the range have changed. Otherwise it would visit all those keys for
//! each piece, so the summaries are read, which are in the order of revisions.

use super::Snapshot;
use crate::codec;
use crate::error::Error;
use crate::index::{Entry, Key, Span, Version};
use crate::outcome::Changes;
use crate::store::before_change;
use crate::summary;
use crate::view::fields;
use bytes::Bytes;
use drystone_probe::{mark, mutant};
use drystone_types::{Event, EventKind, KeyRange, Revision, RevisionEvents};
use std::ops::{ControlFlow, Range};

/// For each revision that is wanted, so many versions are looked at in the index, and so many summaries
/// of other keys.
const INDEXED_PER_REVISION: usize = 8;
const SKIPPED_PER_REVISION: usize = 64;
/// Values that are fetched at once.
const GROUP: usize = 16;

/// The changes that a caller asks for.
#[derive(Clone, Copy)]
struct Wanted<'a> {
    range: &'a KeyRange,
    /// False for deletions only.
    puts: bool,
    revisions_max: usize,
    /// The search ends here too. What it finds beyond would be found again for each piece.
    bytes_max: usize,
}

/// Versions in order, each with its key. They are all that are wanted before the main revision `end`.
struct Found {
    versions: Vec<(Version, Vec<u8>)>,
    end: i64,
}

pub(super) fn read(
    snapshot: &Snapshot,
    range: &KeyRange,
    puts: bool,
    mains: Range<i64>,
    revisions_max: usize,
    bytes_max: usize,
) -> Result<Changes, Error> {
    let wanted = Wanted { range, puts, revisions_max, bytes_max };
    let Found { mut versions, end } = match in_index(snapshot, wanted, mains.clone()) {
        Some(found) => found,
        None => in_summaries(snapshot, wanted, mains)?,
    };
    versions.retain(|(version, key)| is_event(snapshot, *version, key));
    let mut changes = Changes { revisions: Vec::new(), next: end };
    let mut bytes = 0;
    let mut pairs = Vec::new().into_iter();
    for (at, (version, key)) in versions.iter().enumerate() {
        if changes.revisions.last().is_none_or(|last| last.revision != version.main) {
            if at > 0 && bytes >= bytes_max {
                mark!("mvcc.history_cut");
                changes.next = version.main;
                break;
            }
            changes.revisions.push(RevisionEvents { revision: version.main, events: Vec::new() });
        }
        if !version.tombstone && pairs.len() == 0 {
            // The rest of this revision, and no more than will fit if they are like those so far.
            let rest = versions[at..].iter().take(GROUP).filter(|(it, _)| it.main == version.main);
            let fitting = bytes_max.saturating_sub(bytes).saturating_mul(at) / bytes.max(1);
            let count = fitting.min(at).clamp(rest.count(), GROUP);
            let puts = versions[at..].iter().take(count).filter(|(it, _)| !it.tombstone);
            let puts = Vec::from_iter(puts.map(|(version, _)| version.revision()));
            pairs = snapshot.view().values.get_many(puts.into_iter(), false)?.into_iter();
        }
        let event =
            event(snapshot, *version, key, if version.tombstone { None } else { pairs.next() })?;
        bytes += if version.tombstone { codec::chunk_length(key) } else { event.kv.len() };
        changes.revisions.last_mut().expect("it was just added").events.push(event);
    }
    if changes.next < snapshot.revision() && mutant!("mvcc.history_skips_a_revision") {
        changes.next += 1;
    }
    Ok(changes)
}

/// `None` if too many keys have changed.
fn in_index<'a>(
    snapshot: &'a Snapshot,
    wanted: Wanted<'_>,
    mut mains: Range<i64>,
) -> Option<Found> {
    let Wanted { range, revisions_max, .. } = wanted;
    let from = mains.start + i64::from(mutant!("mvcc.history_misses_its_first_key"));
    let mut found = Vec::new();
    let mut left = revisions_max.saturating_mul(INDEXED_PER_REVISION);
    if is_busy(snapshot, range, &mains, left) {
        return None;
    }
    let mut visit = |key: Key<'a>, entry: &Entry| {
        let before = found.len();
        let mut last = 0;
        for version in entry.versions_from(mains.start) {
            if found.len() - before >= revisions_max.saturating_mul(2) && version.main > last {
                mains.end = mains.end.min(version.main);
            }
            if version.main >= mains.end {
                break;
            }
            found.push((version, key));
            last = version.main;
        }
        left = left.saturating_sub((found.len() - before).max(1));
        if left > 0 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    if !range.is_single() {
        snapshot.state.tree.visit_changed(Span::of(range), from, &mut visit);
    } else if let Some((key, entry)) = snapshot.state.tree.get_pair(&range.start) {
        let _ = visit(key, &entry);
    }
    if left == 0 {
        return None;
    }
    found.sort_unstable_by_key(|(version, _)| version.revision());
    if let Some(beyond) = found.chunk_by(|a, b| a.0.main == b.0.main).nth(revisions_max) {
        mains.end = mains.end.min(beyond[0].0.main);
    }
    let mut versions = Vec::new();
    let mut key_bytes = 0;
    for revision in found.chunk_by(|a, b| a.0.main == b.0.main) {
        let main = revision[0].0.main;
        // The index does not have the sizes of old values, but no event is shorter than its key.
        if main >= mains.end || key_bytes >= wanted.bytes_max.max(1) {
            mains.end = mains.end.min(main);
            break;
        }
        for (version, key) in revision.iter().filter(|(it, _)| wanted.puts || it.tombstone) {
            let key = key.to_vec();
            key_bytes += if main > snapshot.compacted() { key.len() } else { 0 };
            versions.push((*version, key));
        }
    }
    Some(Found { versions, end: mains.end })
}

/// Whether the range plainly has `versions` or more. It reads no key's older versions, which is what makes
/// the search in the index slow.
fn is_busy(snapshot: &Snapshot, range: &KeyRange, mains: &Range<i64>, versions: usize) -> bool {
    if range.is_single() || (mains.end - mains.start).cast_unsigned() < versions as u64 {
        return false;
    }
    if *range == KeyRange::all() {
        return true;
    }
    let mut keys = 0;
    snapshot.state.tree.visit_changed(Span::of(range), mains.start, &mut |_, _| {
        keys += 1;
        if keys < versions { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    keys == versions
}

fn in_summaries(
    snapshot: &Snapshot,
    wanted: Wanted<'_>,
    mains: Range<i64>,
) -> Result<Found, Error> {
    mark!("mvcc.history_from_summaries");
    let mut found = Found { versions: Vec::new(), end: mains.end };
    let mut revisions = 0;
    let mut bytes = 0;
    let mut skipped = 0;
    let mut last = 0;
    summary::scan(snapshot.reads(), Revision::first(mains.start), |record| {
        let main = record.version.main;
        let is_full = revisions.max(skipped / SKIPPED_PER_REVISION) >= wanted.revisions_max
            || bytes >= wanted.bytes_max.max(1);
        if main >= mains.end || is_full && main > last {
            found.end = found.end.min(main);
            return ControlFlow::Break(());
        }
        last = main;
        let is_deletion = record.version.tombstone;
        if wanted.range.contains(record.key) && (wanted.puts || is_deletion) {
            revisions += usize::from(found.versions.last().is_none_or(|(it, _)| it.main < main));
            // Some records of the compacted revision are no events, and may or may not be swept.
            if main > snapshot.compacted() {
                bytes +=
                    if is_deletion { codec::chunk_length(record.key) } else { record.length() };
            }
            found.versions.push((record.version, record.key.to_vec()));
        } else {
            skipped += 1;
        }
        ControlFlow::Continue(())
    })?;
    Ok(found)
}

fn is_event(snapshot: &Snapshot, version: Version, key: &[u8]) -> bool {
    let compacted = snapshot.compacted_for(key);
    if version.main < compacted {
        return false;
    }
    // A sweep removes those changes of the compacted revision that a later change in the same
    // revision replaced. Skip them here too, so that the answer does not depend on the sweep.
    let visible = || snapshot.state.tree.get(key)?.live_at(version.main);
    if version.main == compacted && !version.tombstone && visible() != Some(version) {
        mark!("mvcc.history_hides_what_a_sweep_removes");
        return false;
    }
    // A restore with a raised revision leaves this record. It counts as a revision and is no key.
    !key.is_empty()
}

/// `pair` is that of a put.
fn event(
    snapshot: &Snapshot,
    version: Version,
    key: &[u8],
    pair: Option<Bytes>,
) -> Result<Event, Error> {
    let revision = version.revision();
    let main = version.main;
    let kind = if pair.is_some() { EventKind::Put } else { EventKind::Delete };
    let kv = pair.unwrap_or_else(|| codec::encode_deleted(key, main));
    let fields = fields(revision, &kv)?;
    let has_prev = fields.create_revision != main && main > snapshot.compacted_for(key);
    let prev = has_prev.then(|| snapshot.state.tree.get(key)?.live_at(before_change(main)));
    Ok(Event {
        kind,
        key: kv.slice(fields.key),
        revision,
        kv,
        prev: prev.flatten().map(Version::revision),
    })
}
