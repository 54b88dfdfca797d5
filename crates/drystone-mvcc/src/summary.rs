//! Records without their values: enough to build the index, to compact and to compute hashes.
//!
//! The backend keeps them in blocks (`docs/internals/formats/summaries.md`). Those of the records after
//! the last block are computed when they are read.

mod blocks;

pub(crate) use blocks::{Block, BlockBuilder, Blocks};

use crate::checksum::Checksum;
use crate::codec::{Fields, Numbers};
use crate::error::Error;
use crate::index::Version;
use drystone_backend::{Read, Table};
use drystone_common::varint;
use drystone_types::Revision;
use std::ops::{Bound, ControlFlow};

/// The length of a put's key in [`Table::Key`].
pub(crate) const REVISION_BYTES: u64 = 17;

/// One record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Summary<'a> {
    pub(crate) version: Version,
    pub(crate) key: &'a [u8],
    pub(crate) numbers: Numbers,
    pub(crate) checksum: Checksum,
}

impl<'a> Summary<'a> {
    /// A record without a value has the empty key. A restore that raises the revision leaves one; etcd
    /// indexes it like any other, which affects what its compaction keeps and hashes.
    pub(crate) fn of(stored_key: &[u8], value: &'a [u8]) -> Result<Self, Error> {
        let damaged = |reason| Error::corrupt(Table::Key, stored_key, reason);
        let (Revision { main, sub }, tombstone) =
            Revision::from_key(stored_key).ok_or_else(|| damaged("not a valid revision"))?;
        let sub = u32::try_from(sub).map_err(|_| damaged("the sub revision is out of range"))?;
        if !(1..i64::MAX).contains(&main) {
            return Err(damaged("the main revision is out of range"));
        }
        let Fields { key, create_revision, version, lease, .. } =
            Fields::read(value).map_err(|_| damaged("not a valid key-value record"))?;
        Ok(Self {
            version: Version { main, sub, tombstone },
            key: &value[key],
            numbers: Numbers { create_revision, mod_revision: main, version, lease },
            checksum: Checksum::of(stored_key, value),
        })
    }

    pub(crate) fn revision(&self) -> Revision {
        self.version.revision()
    }

    /// Bytes of a put's encoded pair.
    pub(crate) fn length(&self) -> usize {
        usize::try_from(self.checksum.bytes.saturating_sub(REVISION_BYTES)).unwrap_or(usize::MAX)
    }

    /// `previous` is the main revision of the summary before it in its block, or 0.
    fn encode(&self, previous: i64, out: &mut Vec<u8>) {
        let Version { main, sub, tombstone } = self.version;
        for number in [
            (main - previous).cast_unsigned(),
            u64::from(sub) << 1 | u64::from(tombstone),
            main.wrapping_sub(self.numbers.create_revision).cast_unsigned(),
            self.numbers.version.cast_unsigned(),
            self.numbers.lease.cast_unsigned(),
            self.checksum.bytes,
            self.key.len() as u64,
        ] {
            varint::put(out, number);
        }
        out.extend_from_slice(self.key);
        out.extend_from_slice(&self.checksum.crc.to_le_bytes());
    }

    fn decode(previous: i64, rest: &mut &'a [u8]) -> Option<Self> {
        let mut next = || varint::take(rest);
        let main =
            previous.checked_add_unsigned(next()?).filter(|it| (1..i64::MAX).contains(it))?;
        let sub = next()?;
        let version = Version { main, sub: u32::try_from(sub >> 1).ok()?, tombstone: sub & 1 == 1 };
        let numbers = Numbers {
            create_revision: main.wrapping_sub_unsigned(next()?),
            mod_revision: main,
            version: next()?.cast_signed(),
            lease: next()?.cast_signed(),
        };
        let bytes = u32::try_from(next()?).ok()?.into();
        let key_bytes = usize::try_from(next()?).ok()?;
        let key = rest.split_off(..key_bytes)?;
        let crc = u32::from_le_bytes(rest.split_off(..4)?.try_into().ok()?);
        Some(Self { version, key, numbers, checksum: Checksum { crc, bytes } })
    }
}

/// Visits the stored blocks that end at `from` or later. None is empty.
pub(crate) fn scan_blocks(
    store: &dyn Read,
    from: Revision,
    mut visit: impl FnMut(&[Summary<'_>]) -> ControlFlow<()>,
) -> Result<(), Error> {
    let mut outcome = Ok(());
    let mut last = Revision::default();
    let mut length = 0;
    store.scan_summaries(&from.to_key(false), &mut |key, mut rest| {
        let mut block = Vec::with_capacity(2 * length);
        let mut main = 0;
        while let Some(summary) = Summary::decode(main, &mut rest).filter(|it| it.revision() > last)
        {
            (last, main) = (summary.revision(), summary.version.main);
            block.push(summary);
        }
        length = block.len();
        if length > 0 && rest.is_empty() && Revision::from_key(key) == Some((last, false)) {
            return visit(&block);
        }
        outcome = Err(Error::corrupt(Table::Key, key, "the record's summary block is malformed"));
        ControlFlow::Break(())
    })?;
    outcome
}

/// Computes the summaries of the records from `from` on.
pub(crate) fn scan_records(
    store: &dyn Read,
    from: Revision,
    mut visit: impl FnMut(&Summary<'_>) -> ControlFlow<()>,
) -> Result<(), Error> {
    let mut outcome = Ok(());
    let key = from.to_key(false);
    let from =
        if from == Revision::default() { Bound::Unbounded } else { Bound::Included(&key[..]) };
    store.scan(Table::Key, (from, Bound::Unbounded), &mut |key, value| {
        match Summary::of(key, value) {
            Ok(summary) => return visit(&summary),
            Err(error) => outcome = Err(error),
        }
        ControlFlow::Break(())
    })?;
    outcome
}

/// Visits the summaries of all records from `from` on.
pub(crate) fn scan(
    store: &dyn Read,
    from: Revision,
    mut visit: impl FnMut(&Summary<'_>) -> ControlFlow<()>,
) -> Result<(), Error> {
    let mut flow = ControlFlow::Continue(());
    let mut next = from;
    scan_blocks(store, from, |block| {
        next = after(block[block.len() - 1].revision());
        flow = block.iter().filter(|it| it.revision() >= from).try_for_each(&mut visit);
        flow
    })?;
    if flow.is_break() { Ok(()) } else { scan_records(store, next, visit) }
}

pub(crate) fn after(revision: Revision) -> Revision {
    Revision { sub: revision.sub + 1, ..revision }
}
