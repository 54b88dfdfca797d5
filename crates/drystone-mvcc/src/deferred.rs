//! Bounds the memory of responses. One short request can ask for the whole store many times over.
//!
//! Pairs beyond a [`Budget`] are *deferred*: the response lists their revisions, and the caller reads
//! them page by page with [`Snapshot::read_deferred`](crate::Snapshot::read_deferred). Such a list takes
//! the place of one pair and begins with a zero byte, which no encoded pair does. If even the list is too
//! large, the pairs are *omitted*.
//!
//! A budget only changes how a response is represented. It never decides whether a request succeeds or
//! what it writes, so members with different budgets keep identical stores.

use crate::error::Error;
use crate::values::Values;
use bytes::{Buf as _, BufMut as _, Bytes};
use drystone_types::Revision;
use std::sync::Arc;

const TAG: u8 = 0;
/// A revision, and the length of its pair or 0.
const REFERENCE_BYTES: usize = 20;
/// The index has no length for a replaced pair, which may be as large as a request.
const UNKNOWN_BYTES: usize = 3 << 19;
/// Memory of a pair besides its bytes: its handle and its allocation.
pub(crate) const PAIR_OVERHEAD_BYTES: usize = 64;

/// A stored pair, and its length if the index has it.
pub(crate) type Reference = (Revision, Option<usize>);

/// The remaining memory budget of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// The budget for stored pairs. Pairs beyond it are deferred.
    pub pair_bytes: usize,
    /// The budget for data that cannot be deferred: lists of deferred pairs, keys without values,
    /// and sorting.
    pub other_bytes: usize,
}

impl Budget {
    /// Nothing is deferred or omitted.
    pub const UNLIMITED: Self = Self { pair_bytes: usize::MAX, other_bytes: usize::MAX };

    /// Counts a pair that the response holds.
    pub(crate) fn charge(&mut self, pair: &[u8]) {
        self.pair_bytes = self.pair_bytes.saturating_sub(pair.len() + PAIR_OVERHEAD_BYTES);
    }

    /// Whether the next pair is read now. One of unknown length may exceed the budget.
    pub(crate) fn allows(&self, length: Option<usize>) -> bool {
        length.unwrap_or(0) < self.pair_bytes
    }

    /// Reads the pairs that fit, and defers the rest. With `newest`, they may be cached.
    pub(crate) fn fetch(
        &mut self,
        values: &Values<'_>,
        mut rest: impl ExactSizeIterator<Item = Reference> + Clone,
        newest: bool,
    ) -> Result<Vec<Bytes>, Error> {
        let mut pairs = Vec::new();
        while rest.clone().next().is_some_and(|(_, length)| self.allows(length)) {
            let count = fitting(rest.clone(), self.pair_bytes);
            let group = values.get_many(rest.by_ref().take(count).map(|(at, _)| at), newest)?;
            group.iter().for_each(|pair| self.charge(pair));
            if pairs.is_empty() {
                pairs = group;
            } else {
                pairs.extend(group);
            }
        }

        if rest.len() > 0 {
            pairs.push(self.defer(rest));
        }
        Ok(pairs)
    }

    pub(crate) fn defer(&mut self, references: impl ExactSizeIterator<Item = Reference>) -> Bytes {
        let mut list = Vec::with_capacity(1 + references.len() * REFERENCE_BYTES);
        list.push(TAG);
        for (revision, length) in references {
            list.put_i64(revision.main);
            list.put_i64(revision.sub);
            list.put_u32(length.and_then(|it| u32::try_from(it).ok()).unwrap_or(0));
        }
        self.other_bytes = self.other_bytes.saturating_sub(list.len());
        list.into()
    }
}

/// How many of the first pairs are expected to fit into `bytes_max`; at least one.
fn fitting(references: impl Iterator<Item = Reference>, bytes_max: usize) -> usize {
    let mut bytes = 0_usize;
    let fit = references.take_while(|(_, length)| {
        bytes = bytes.saturating_add(length.unwrap_or(UNKNOWN_BYTES) + PAIR_OVERHEAD_BYTES);
        bytes <= bytes_max
    });
    fit.count().max(1)
}

/// Whether this element of a response stands for deferred or omitted pairs.
#[must_use]
pub fn is_placeholder(element: &[u8]) -> bool {
    element.first() == Some(&TAG)
}

/// Whether it stands for omitted pairs.
#[must_use]
pub fn is_omitted(element: &[u8]) -> bool {
    element == [TAG]
}

pub(crate) fn omitted() -> Bytes {
    Bytes::from_static(&[TAG])
}

struct Pinned<P> {
    list: Bytes,
    _pin: Arc<P>,
}

impl<P> AsRef<[u8]> for Pinned<P> {
    fn as_ref(&self) -> &[u8] {
        &self.list
    }
}

/// If `element` lists deferred pairs, keeps later compactions from removing them while it exists.
pub(crate) fn pin<P: Send + Sync + 'static>(element: Option<&mut Bytes>, pin: &Arc<P>) {
    if let Some(list) = element.filter(|it| is_placeholder(it)) {
        *list = Bytes::from_owner(Pinned { list: list.clone(), _pin: pin.clone() });
    }
}

/// Pairs of a response that have not been read yet.
#[derive(Clone, Debug, Default)]
pub struct DeferredPairs(Bytes);

impl DeferredPairs {
    /// The pairs that an element of a response stands for; `None` if it is a pair itself. The result does
    /// not hold up compactions, so [detach](crate::Snapshot::detach) a snapshot before dropping `element`.
    #[must_use]
    pub fn of(element: &[u8]) -> Option<Self> {
        element.strip_prefix(&[TAG]).map(|list| Self(Bytes::copy_from_slice(list)))
    }

    /// Whether all have been read.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.len() < REFERENCE_BYTES
    }

    /// The length of each pair, where it is known without reading the pair.
    pub fn lengths(&self) -> impl Iterator<Item = Option<usize>> {
        self.references().map(|(_, length)| length)
    }

    fn references(&self) -> impl Iterator<Item = Reference> {
        self.0.as_chunks::<REFERENCE_BYTES>().0.iter().map(|bytes| {
            let mut bytes = &bytes[..];
            let revision = Revision { main: bytes.get_i64(), sub: bytes.get_i64() };
            (revision, Some(bytes.get_u32() as usize).filter(|length| *length > 0))
        })
    }

    /// Reads about `bytes_max` of the next pairs, and at least one. `None` if one was removed.
    pub(crate) fn read(
        &mut self,
        values: &Values<'_>,
        bytes_max: usize,
    ) -> Result<Option<Vec<Bytes>>, Error> {
        let mut budget = Budget { pair_bytes: bytes_max.max(1), other_bytes: 0 };
        let mut page = Vec::new();
        while budget.pair_bytes > 0 && !self.is_empty() {
            let count = fitting(self.references(), budget.pair_bytes);
            let revisions = Vec::from_iter(self.references().take(count).map(|(at, _)| at));
            self.0.advance(count * REFERENCE_BYTES);
            for pair in values.find_many(&revisions)? {
                let Some(pair) = pair else { return Ok(None) };
                budget.charge(&pair);
                page.push(pair);
            }
        }
        Ok(Some(page))
    }
}
