//! Lets several states share one backend (`docs/internals/formats/online-restore.md`).
//!
//! Each state owns some ranges of revisions. Clients see the *live* state. The others are on *standby*: a staged
//! restore, or what a restore has replaced.

use arc_swap::ArcSwap;
use bytes::Bytes;
use drystone_backend::own::OwnRecord;
use drystone_backend::{
    Backend, BackendError, Batch, Garbage, KeyBounds, Read, Reclaimer, Size, Table, Visit,
};
use drystone_probe::mutant;
use drystone_types::{Applied, Revision};
use std::fmt::Debug;
use std::ops::{Bound, ControlFlow, Deref, Range};
use std::path::Path;
use std::sync::Arc;

pub(crate) const RECORD: &[u8] = OwnRecord::LiveRevisions.key();
const ALL: Range<i64> = 0..i64::MAX;

/// A set of main revisions, as ascending ranges that do not overlap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Revisions(Vec<Range<i64>>);

impl From<Range<i64>> for Revisions {
    fn from(range: Range<i64>) -> Self {
        Self(Vec::from_iter((!range.is_empty()).then_some(range)))
    }
}

impl Revisions {
    pub fn live_in(store: &(impl Read + ?Sized)) -> Result<Self, BackendError> {
        store.get(Table::Meta, RECORD)?.map_or(Ok(ALL.into()), |record| Self::decode(&record))
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, BackendError> {
        let (numbers, rest) = bytes.as_chunks();
        let numbers = Vec::from_iter(numbers.iter().copied().map(i64::from_be_bytes));
        let (pairs, odd) = numbers.as_chunks();

        if !rest.is_empty() || !odd.is_empty() || ![0].iter().chain(&numbers).is_sorted() {
            return Err(BackendError::corrupt(
                "table meta",
                "a list of revision ranges is malformed",
            ));
        }
        Ok(Self(pairs.iter().map(|[start, end]| *start..*end).collect()))
    }

    pub fn encode(&self) -> Bytes {
        self.0
            .iter()
            .flat_map(|range| [range.start, range.end])
            .flat_map(i64::to_be_bytes)
            .collect()
    }

    pub fn without(&self, other: &Self) -> Self {
        other.0.iter().fold(self.clone(), |rest, hole| {
            let around =
                |it: Range<i64>| [it.start..it.end.min(hole.start), it.start.max(hole.end)..it.end];
            Self(rest.0.into_iter().flat_map(around).filter(|range| !range.is_empty()).collect())
        })
    }

    pub fn complement(&self) -> Self {
        Self::from(ALL).without(self)
    }

    pub(crate) fn with(&self, other: &Self) -> Self {
        self.complement().without(other).complement()
    }

    pub(crate) fn first(&self) -> Option<i64> {
        self.0.first().map(|range| range.start)
    }

    /// The start of the last range.
    pub(crate) fn last_start(&self) -> Option<i64> {
        self.0.last().map(|range| range.start)
    }

    /// The first consecutive revisions from `revision` on.
    pub(crate) fn run_from(&self, revision: i64) -> Option<Range<i64>> {
        let range = self.0.iter().find(|range| range.end > revision)?;
        Some(range.start.max(revision)..range.end)
    }

    fn contains(&self, revision: i64) -> bool {
        self.0.iter().any(|range| range.contains(&revision))
    }
}

#[derive(Debug)]
pub(crate) struct Scope {
    pub(crate) revisions: Revisions,
    pub(crate) is_live: bool,
}

impl Scope {
    /// The first revision after `revision` that the live state must leave to another one.
    pub(crate) fn next_reserved(&self, revision: i64) -> i64 {
        match self.revisions.run_from(revision + 1) {
            Some(run) if self.is_live && run.start > revision + 1 => revision + 1,
            Some(run) if self.is_live => run.end,
            _ => i64::MAX,
        }
    }

    fn shows(&self, table: Table, key: &[u8]) -> bool {
        table == Table::Key || self.is_live && !(table == Table::Meta && is_about_standby(key))
    }
}

/// What `keys` pairs with a total encoded length of `pair_bytes` count toward the quota once they are staged.
pub fn staged_bytes(keys: u64, pair_bytes: u64) -> u64 {
    /// A modification revision grows from at least one byte to six, which is enough for a jump to the clock.
    const GROWTH_BYTES: u64 = 5;
    pair_bytes.saturating_add(keys.saturating_mul(crate::summary::REVISION_BYTES + GROWTH_BYTES))
}

/// Whether the live state leaves out this record of [`Table::Meta`].
pub fn is_about_standby(key: &[u8]) -> bool {
    matches!(
        OwnRecord::of(key),
        Some((OwnRecord::Restores | OwnRecord::LiveRevisions | OwnRecord::Standby, _))
    )
}

/// One state of a store or of a view. Scans skip the revisions of the other states. A lookup does not check, because
/// its revision comes from this state's index.
#[derive(Debug)]
pub struct Scoped<S> {
    pub(crate) whole: S,
    pub(crate) scope: ArcSwap<Scope>,
}

impl<S: Deref<Target: Read>> Scoped<S> {
    /// The state that clients see.
    pub fn live(whole: S) -> Result<Self, BackendError> {
        let revisions = Revisions::live_in(&*whole)?;
        Ok(Self { whole, scope: ArcSwap::from_pointee(Scope { revisions, is_live: true }) })
    }

    /// Only the records and summaries of these revisions.
    pub fn standby(whole: S, revisions: Revisions) -> Self {
        Self { whole, scope: ArcSwap::from_pointee(Scope { revisions, is_live: false }) }
    }
}

/// The part of `bounds` from `start` up to `end`.
fn clamp<'a>((from, to): KeyBounds<'a>, start: &'a [u8], end: &'a [u8]) -> KeyBounds<'a> {
    let from = match from {
        Bound::Included(key) | Bound::Excluded(key) if key >= start => from,
        _ => Bound::Included(start),
    };
    let to = match to {
        Bound::Included(key) | Bound::Excluded(key) if key < end => to,
        _ => Bound::Excluded(end),
    };
    (from, to)
}

impl<S: Deref<Target: Read> + Send + Sync + Debug> Read for Scoped<S> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, BackendError> {
        let is_shown = table == Table::Key || self.scope.load().shows(table, key);
        if is_shown { self.whole.get(table, key) } else { Ok(None) }
    }

    fn get_many(&self, table: Table, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>, BackendError> {
        let values = self.whole.get_many(table, keys)?;
        if table == Table::Key {
            return Ok(values);
        }

        let scope = self.scope.load();
        Ok(keys
            .iter()
            .zip(values)
            .map(|(key, value)| value.filter(|_| scope.shows(table, key)))
            .collect())
    }

    fn scan(
        &self,
        table: Table,
        bounds: KeyBounds<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<(), BackendError> {
        let scope = self.scope.load_full();
        if table != Table::Key {
            return self.whole.scan(table, bounds, &mut |key, value| {
                if scope.shows(table, key) { visit(key, value) } else { ControlFlow::Continue(()) }
            });
        }
        if scope.revisions.0.first() == Some(&ALL)
            || scope.is_live && mutant!("mvcc.standby_records_visible")
        {
            return self.whole.scan(table, bounds, visit);
        }

        let mut flow = ControlFlow::Continue(());
        for range in &scope.revisions.0 {
            let [start, end] = [range.start, range.end].map(i64::to_be_bytes);
            self.whole.scan(table, clamp(bounds, &start, &end), &mut |key, value| {
                flow = visit(key, value);
                flow
            })?;
            if flow.is_break() {
                break;
            }
        }
        Ok(())
    }

    /// A block has the records of one state, and the last of them as its key.
    fn scan_summaries(&self, from: &[u8], visit: &mut Visit<'_>) -> Result<(), BackendError> {
        let scope = self.scope.load_full();
        // A restore opens its empty state while writes wait, so that must not read the blocks of the live state.
        let first = scope.revisions.first().unwrap_or(0).to_be_bytes();
        let from = if scope.is_live { from } else { from.max(&first[..]) };

        self.whole.scan_summaries(from, &mut |key, value| {
            let last = Revision::from_key(key);
            let is_shown =
                last.map_or(scope.is_live, |(last, _)| scope.revisions.contains(last.main));
            if is_shown { visit(key, value) } else { ControlFlow::Continue(()) }
        })
    }
}

impl Backend for Scoped<Arc<dyn Backend>> {
    fn view(&self) -> Result<Arc<dyn Read>, BackendError> {
        // In this order: revisions leave the scope before another state writes to them.
        let whole = self.whole.view()?;
        Ok(Arc::new(Scoped { whole, scope: ArcSwap::new(self.scope.load_full()) }))
    }

    fn write(&self, batch: &Batch) -> Result<(), BackendError> {
        self.whole.write(batch)
    }

    fn write_part(&self, part: &Batch) -> bool {
        self.whole.write_part(part)
    }

    fn keeps_summaries(&self) -> bool {
        self.whole.keeps_summaries()
    }

    fn purge(&self, garbage: Garbage) -> Result<(), BackendError> {
        self.whole.purge(garbage)
    }

    fn is_purging(&self) -> bool {
        self.whole.is_purging()
    }

    fn reclaimer(&self) -> Option<&dyn Reclaimer> {
        self.whole.reclaimer()
    }

    fn damage(&self) -> Option<BackendError> {
        self.whole.damage()
    }

    fn applied(&self) -> Applied {
        self.whole.applied()
    }

    fn durable(&self) -> Applied {
        self.whole.durable()
    }

    fn flush(&self) -> Result<Applied, BackendError> {
        self.whole.flush()
    }

    fn size(&self) -> Size {
        self.whole.size()
    }

    fn checkpoint(&self, dir: &Path) -> Result<Applied, BackendError> {
        self.whole.checkpoint(dir)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_backend::MemBackend;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_scan_shows_exactly_the_revisions_in_scope(
            holes in prop::collection::vec((0..30_i64, 0..6_i64), 0..5),
            from in 0..30_i64,
            to in 0..30_i64,
        ) {
            let key = |main| Revision::first(main).to_key(false);
            let holes = Vec::from_iter(holes.into_iter().map(|(start, length)| start..start + length));
            let live = holes.iter().fold(Revisions::from(ALL), |live, hole| live.without(&hole.clone().into()));
            let mut batch = Batch::new();
            (0..30).for_each(|main| batch.put(Table::Key, key(main), ""));
            batch.put(Table::Meta, RECORD, live.encode());
            let store = MemBackend::new();
            store.write(&batch).unwrap();

            let mut seen = Vec::new();
            let (start, end) = (key(from), key(to));
            let bounds = (Bound::Excluded(&start[..]), Bound::Included(&end[..]));
            Scoped::live(&store).unwrap().scan(Table::Key, bounds, &mut |key, _| {
                seen.push(Revision::from_key(key).unwrap().0.main);
                ControlFlow::Continue(())
            }).unwrap();

            let expected = (from + 1..=to).filter(|main| !holes.iter().any(|hole| hole.contains(main)));
            prop_assert_eq!(seen, Vec::from_iter(expected));
        }

        #[test]
        fn decoding_accepts_only_what_it_would_encode(bytes in prop::collection::vec(any::<u8>(), 0..50)) {
            if let Ok(revisions) = Revisions::decode(&bytes) {
                prop_assert_eq!(revisions.encode(), bytes);
            }
        }
    }
}
