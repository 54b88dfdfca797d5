//! The index entry of one key.

use crate::codec::Numbers;
use drystone_probe::{mark, mutant};
use drystone_types::Revision;
use std::sync::Arc;

#[cfg(test)]
mod tests;

/// Stands for this length and every greater one.
pub(crate) const LENGTH_MAX: usize = 0xff_ffff;

/// How many older versions one piece of a [`History`] holds.
const PIECE_VERSIONS: usize = 64;

/// One version of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) main: i64,
    pub(crate) sub: u32,
    pub(crate) tombstone: bool,
}

impl Version {
    pub(crate) fn stored_key(self) -> Vec<u8> {
        self.revision().to_key(self.tombstone)
    }

    pub(crate) fn revision(self) -> Revision {
        Revision { main: self.main, sub: i64::from(self.sub) }
    }
}

/// A version with the length of its pair, which fits into its padding.
#[derive(Clone, Copy, Debug)]
struct SizedVersion {
    main: i64,
    sub: u32,
    tombstone: bool,
    length: [u8; 3],
}

const _: () = assert!(size_of::<SizedVersion>() == size_of::<Version>());

impl SizedVersion {
    fn version(self) -> Version {
        Version { main: self.main, sub: self.sub, tombstone: self.tombstone }
    }
}

fn length_from([a, b, c]: [u8; 3]) -> usize {
    usize::from(a) | usize::from(b) << 8 | usize::from(c) << 16
}

/// One key: its newest version with its numbers, and the versions before it.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    main: i64,
    create_revision: i64,
    version: i64,
    lease: i64,
    older: Option<Arc<History>>,
    sub: u32,
    /// Bytes of the newest version's stored pair, little-endian, at most [`LENGTH_MAX`]. Three
    /// bytes, because they fit into padding that the struct would have anyway.
    length: [u8; 3],
    tombstone: bool,
}

/// The result of compacting a key's entry.
#[derive(Debug)]
pub(crate) enum Pruned {
    /// Nothing was removed.
    Same,
    /// Some versions were removed.
    Less(Entry),
    /// All versions were removed.
    Gone,
}

impl Entry {
    /// The entry after a put of a pair of `length` bytes, given the one before it.
    /// `numbers.mod_revision` is `newest.main`.
    pub(crate) fn put(
        before: Option<Self>,
        newest: Version,
        numbers: Numbers,
        length: usize,
    ) -> Self {
        let Numbers { create_revision, version, lease, .. } = numbers;
        let Version { main, sub, tombstone } = newest;
        let older = before.and_then(Self::into_history);
        let [a, b, c, ..] = length.min(LENGTH_MAX).to_le_bytes();
        Self { main, create_revision, version, lease, older, sub, length: [a, b, c], tombstone }
    }

    /// The entry after a delete, given the one before it.
    pub(crate) fn delete(before: Option<Self>, main: i64, sub: u32) -> Self {
        let newest = Version { main, sub, tombstone: true };
        let numbers = match &before {
            Some(before) if mutant!("mvcc.version_survives_delete") => before.numbers(),
            _ => Numbers::default(),
        };
        Self::put(before, newest, numbers, 0)
    }

    fn into_history(self) -> Option<Arc<History>> {
        let newest = self.sized();
        let mut older = self.older.unwrap_or_default();
        Arc::make_mut(&mut older).push(newest);
        Some(older)
    }

    fn sized(&self) -> SizedVersion {
        let Self { main, sub, tombstone, length, .. } = *self;
        SizedVersion { main, sub, tombstone, length }
    }

    pub(crate) fn newest(&self) -> Version {
        Version { main: self.main, sub: self.sub, tombstone: self.tombstone }
    }

    /// A number that depends on all memory that the next put of the key changes.
    pub(super) fn touch(&self) -> i64 {
        let last = self.older.as_ref().and_then(|older| older.tail.last());
        self.main ^ i64::from(self.sub) ^ last.map_or(0, |version| version.main)
    }

    pub(super) fn history_owners(&self) -> usize {
        self.older.as_ref().map_or(0, Arc::strong_count)
    }

    pub(crate) fn is_live(&self) -> bool {
        !self.tombstone
    }

    /// The numbers of the newest version; all but `mod_revision` zero for a tombstone.
    pub(crate) fn numbers(&self) -> Numbers {
        Numbers {
            create_revision: self.create_revision,
            mod_revision: self.main,
            version: self.version,
            lease: self.lease,
        }
    }

    /// Bytes of the newest version's stored pair; `None` when they exceed what is stored here.
    pub(crate) fn length(&self) -> Option<usize> {
        let length = length_from(self.length);
        (length < LENGTH_MAX).then_some(length)
    }

    /// Bytes of the stored pair of `revision`. `None` unless it is the newest.
    pub(crate) fn length_of(&self, revision: Revision) -> Option<usize> {
        if self.newest().revision() == revision { self.length() } else { None }
    }

    /// The newest revision, and the bytes of its pair up to [`LENGTH_MAX`].
    pub(crate) fn newest_pair(&self) -> (Revision, usize) {
        (self.newest().revision(), self.length().unwrap_or(LENGTH_MAX))
    }

    /// The newest version whose main revision is not above `main`, tombstones included.
    pub(crate) fn at(&self, main: i64) -> Option<Version> {
        if self.main <= main {
            return Some(self.newest());
        }
        self.older.as_ref()?.at(main)
    }

    /// The version a read at `main` sees.
    pub(crate) fn live_at(&self, main: i64) -> Option<Version> {
        self.at(main).filter(|version| !version.tombstone)
    }

    /// Whether revision `main` deleted the key, even if it put it again afterwards.
    pub(crate) fn has_tombstone_at(&self, main: i64) -> bool {
        let is_written = self.at(main).is_some_and(|version| version.main == main);
        is_written && self.versions().any(|version| version.main == main && version.tombstone)
    }

    /// All versions, oldest first.
    pub(crate) fn versions(&self) -> impl Iterator<Item = Version> {
        self.lengths().map(|(version, _)| version)
    }

    /// The versions from the main revision `from` on, oldest first.
    pub(crate) fn versions_from(&self, from: i64) -> impl Iterator<Item = Version> {
        let older = self.older.iter().flat_map(move |older| older.pieces_from(from));
        older.map(SizedVersion::version).chain([self.newest()]).skip_while(move |it| it.main < from)
    }

    /// The same as [`Entry::versions`] with the bytes of their pairs up to [`LENGTH_MAX`]; 0 for a tombstone.
    pub(crate) fn lengths(&self) -> impl Iterator<Item = (Version, usize)> {
        let all = self.older.iter().flat_map(|older| older.iter()).chain([self.sized()]);
        all.map(|sized| (sized.version(), length_from(sized.length)))
    }

    /// Applies compaction at `compact`: removes the versions that no read at or above it can see,
    /// and passes each to `removed`.
    ///
    /// Of the versions up to `compact` the newest stays if it is a put, and every tombstone
    /// exactly at `compact` stays, for the watchers that start there (etcd 3.4.34 and 3.5.16 on).
    /// A put at `compact` stays although a tombstone of the same revision precedes it.
    pub(crate) fn prune(&self, compact: i64, mut removed: impl FnMut(Revision)) -> Pruned {
        let Some(newest) = self.at(compact) else { return Pruned::Same };
        let stays = |version: Version| {
            let replaced = version != self.newest();
            let lost = replaced && mutant!("mvcc.compaction_removes_what_is_visible");
            let forgotten = mutant!("mvcc.tombstone_at_compaction_lost");
            version.main > compact
                || (version == newest && !version.tombstone && !lost)
                || (version.tombstone && version.main == compact && !forgotten)
        };
        let mut dropped = false;
        for version in self.versions().take_while(|version| version.main <= compact) {
            if !stays(version) {
                removed(version.revision());
                dropped = true;
            } else if version.tombstone {
                mark!("mvcc.tombstone_kept_at_compaction");
            }
        }
        if !dropped {
            return Pruned::Same;
        }
        if !stays(self.newest()) {
            mark!("mvcc.key_left_the_index");
            return Pruned::Gone;
        }
        let mut history = History::default();
        if let Some(older) = &self.older {
            older
                .iter()
                .filter(|sized| stays(sized.version()))
                .for_each(|version| history.push(version));
        }
        let older = (!history.is_empty()).then(|| Arc::new(history));
        Pruned::Less(Self { older, ..self.clone() })
    }

    /// Bytes of memory held beyond the entry itself.
    #[cfg(test)]
    pub(crate) fn heap_bytes(&self) -> usize {
        let Some(older) = &self.older else { return 0 };
        let sealed: usize =
            older.sealed.iter().flat_map(|sealed| sealed.iter()).map(|p| p.len()).sum();
        size_of::<History>() + (older.tail.capacity() + sealed) * size_of::<Version>()
    }
}

/// Versions of one key, oldest first, in pieces: adding one copies at most one piece, however many
/// versions there are and however many readers still use the older state.
#[derive(Debug, Default)]
struct History {
    /// Full pieces.
    sealed: Option<Arc<Vec<Arc<[SizedVersion]>>>>,
    tail: Vec<SizedVersion>,
}

impl Clone for History {
    /// Leaves room for one more version: a history is copied because it is about to change.
    fn clone(&self) -> Self {
        let mut tail = Vec::with_capacity(self.tail.len() + 1);
        tail.extend_from_slice(&self.tail);
        Self { sealed: self.sealed.clone(), tail }
    }
}

impl History {
    fn is_empty(&self) -> bool {
        self.sealed.is_none() && self.tail.is_empty()
    }

    fn push(&mut self, version: SizedVersion) {
        if self.tail.len() == PIECE_VERSIONS {
            mark!("mvcc.history_in_pieces");
            let piece = std::mem::take(&mut self.tail).into();
            Arc::make_mut(self.sealed.get_or_insert_default()).push(piece);
        }
        if self.tail.capacity() == self.tail.len() {
            self.tail.reserve_exact(self.tail.len().clamp(1, 16));
        }
        self.tail.push(version);
    }

    fn iter(&self) -> impl Iterator<Item = SizedVersion> {
        self.pieces_from(0)
    }

    /// Leaves out the pieces that end before `main`.
    fn pieces_from(&self, main: i64) -> impl Iterator<Item = SizedVersion> {
        let sealed = self.sealed.iter().flat_map(move |sealed| {
            &sealed[sealed.partition_point(|piece| piece[PIECE_VERSIONS - 1].main < main)..]
        });
        sealed.flat_map(|piece| piece.iter()).chain(&self.tail).copied()
    }

    fn at(&self, main: i64) -> Option<Version> {
        let newest = |piece: &[SizedVersion]| {
            let at = piece.partition_point(|version| version.main <= main);
            piece[..at].last().map(|sized| sized.version())
        };
        newest(&self.tail).or_else(|| {
            let sealed = self.sealed.as_ref()?;
            let at = sealed.partition_point(|piece| piece[0].main <= main);
            newest(sealed[..at].last()?)
        })
    }
}
