//! Recent creations and deletions of keys, so that the keys at a past revision can be counted from
//! the current count.

use crate::index::Span;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;

/// How many changes one piece holds; bounds how long a publisher and a reader can block each other.
const PIECE_DELTAS: usize = 256;

/// A key was created or deleted at `main`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Delta {
    pub(crate) main: i64,
    pub(crate) born: bool,
    pub(crate) key: Box<[u8]>,
}

impl Delta {
    fn bytes(&self) -> usize {
        self.key.len() + size_of::<Self>()
    }
}

/// The newest changes that are not compacted, bounded in bytes.
#[derive(Debug)]
pub(crate) struct DeltaLog {
    log: Mutex<Log>,
    bytes_max: usize,
}

#[derive(Debug)]
struct Log {
    /// Every change with a main revision above this one is in the log.
    floor: i64,
    sealed: VecDeque<Arc<Vec<Delta>>>,
    tail: Vec<Delta>,
    bytes: usize,
}

impl Log {
    fn oldest_piece(&self) -> &[Delta] {
        self.sealed.front().map_or(self.tail.as_slice(), |piece| piece.as_slice())
    }

    fn drop_oldest_piece(&mut self) {
        let dropped = match self.sealed.pop_front() {
            Some(piece) => piece,
            None => Arc::new(std::mem::take(&mut self.tail)),
        };
        self.bytes -= dropped.iter().map(Delta::bytes).sum::<usize>();
        self.floor = dropped.last().map_or(self.floor, |delta| delta.main);
    }
}

impl DeltaLog {
    /// A log without the changes up to `floor`.
    pub(crate) fn new(floor: i64, bytes_max: usize) -> Self {
        let log = Log { floor, sealed: VecDeque::new(), tail: Vec::new(), bytes: 0 };
        Self { log: Mutex::new(log), bytes_max }
    }

    pub(crate) fn extend(&self, deltas: impl Iterator<Item = Delta>) {
        let mut log = self.log.lock();
        for delta in deltas {
            log.bytes += delta.bytes();
            log.tail.push(delta);
            if log.tail.len() == PIECE_DELTAS {
                let piece = std::mem::take(&mut log.tail);
                log.sealed.push_back(Arc::new(piece));
            }
        }
        while log.bytes > self.bytes_max {
            log.drop_oldest_piece();
        }
    }

    /// Drops the pieces that end at or before `compacted`. A count at a revision needs only the changes after it.
    pub(crate) fn forget_up_to(&self, compacted: i64) {
        let mut log = self.log.lock();
        while log.oldest_piece().last().is_some_and(|delta| delta.main <= compacted) {
            log.drop_oldest_piece();
        }
    }

    /// Live keys in `span` at `newer` minus those at `older`, if the log reaches back that far.
    pub(crate) fn growth(&self, span: Span<'_>, older: i64, newer: i64) -> Option<isize> {
        let (tail, sealed) = {
            let log = self.log.lock();
            if older < log.floor {
                return None;
            }
            let begin = log
                .sealed
                .partition_point(|piece| piece.last().is_some_and(|delta| delta.main <= older));
            let sealed: Vec<_> = log.sealed.iter().skip(begin).cloned().collect();
            (growth(&log.tail, span, older, newer), sealed)
        };
        let sealed = sealed.iter().map(|piece| growth(piece, span, older, newer));
        Some(tail + sealed.sum::<isize>())
    }
}

/// What `deltas`, in the order of their revisions, add to the live keys of `span` after `older`
/// and up to `newer`.
pub(crate) fn growth(deltas: &[Delta], span: Span<'_>, older: i64, newer: i64) -> isize {
    let begin = deltas.partition_point(|delta| delta.main <= older);
    let inside = |key: &[u8]| key >= span.start && span.end.is_none_or(|end| key < end);
    deltas[begin..]
        .iter()
        .take_while(|delta| delta.main <= newer)
        .filter(|delta| inside(&delta.key))
        .map(|delta| if delta.born { 1 } else { -1 })
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, NoLeases, Put, Store};
    use drystone_backend::{Backend as _, Batch, MemBackend};

    /// Regression: the log grew to its limit however often the store was compacted.
    #[test]
    fn compaction_frees_the_changes_that_no_count_needs() {
        let backend = Arc::new(MemBackend::new());
        let mut store = Store::open(backend.clone(), Config::default()).unwrap();
        let out = &mut Batch::new();
        for key in 0..1_000 {
            store.put(out, &Put::new(key.to_string(), ""), &NoLeases).unwrap();
        }
        backend.write(out).unwrap();
        store.publish();

        // The first piece ends at revision 257.
        for (compacted, floor) in [(256, 1), (257, 257), (600, 513), (1_001, 1_001)] {
            let out = &mut Batch::new();
            store.compact(out, compacted).unwrap();
            backend.write(out).unwrap();
            store.publish();

            let deltas = &store.shared.deltas;
            let later = isize::try_from(1_001 - compacted).unwrap();
            assert_eq!(deltas.growth(Span::ALL, compacted, 1_001), Some(later));
            assert_eq!(deltas.growth(Span::ALL, floor - 1, 1_001), None);
        }
        assert_eq!(store.shared.deltas.log.lock().bytes, 0);
    }
}
