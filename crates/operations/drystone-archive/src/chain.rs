//! What ties the objects of a timeline to each other and to their cluster.

use crate::Error;
use drystone_machine::HistoryId;
use drystone_types::{Entry, LogIndex};
use ring::digest::{Context, SHA256};

/// A hash of all entries of a timeline up to one. It does not depend on how they are divided into
/// batches, so two leaders that archive the same entries agree on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Chain(pub(crate) u64);

impl Chain {
    /// That of the entries in objects of format 1, which have no hash.
    pub(crate) const UNKNOWN: Self = Self(0);

    /// The hash at the first image of a timeline.
    pub(crate) fn first(seed: u64, timeline: u64) -> Self {
        Self::of(&[seed, timeline], &[])
    }

    pub(crate) fn after(self, entry: &Entry) -> Self {
        Self::of(&[self.0, entry.index.0, entry.term.0, entry.kind as u64], &entry.data)
    }

    fn of(numbers: &[u64], data: &[u8]) -> Self {
        let mut hash = Context::new(&SHA256);
        numbers.iter().for_each(|number| hash.update(&number.to_le_bytes()));
        hash.update(data);
        Self(crate::record::number(hash.finish().as_ref(), 0))
    }
}

/// The history that an object belongs to, and the hash of its entries up to one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) history: HistoryId,
    pub(crate) chain: Chain,
}

impl Link {
    /// Checks that `other`, from the object with the entry `index`, is about the same entries before
    /// that one.
    pub(crate) fn check(self, other: Self, index: LogIndex) -> Result<(), Error> {
        let differ = |own: u64, other: u64| own != other && own != 0 && other != 0;
        if differ(self.history.0, other.history.0) || differ(self.chain.0, other.chain.0) {
            return Err(Error::Disagree { index });
        }
        Ok(())
    }
}
