//! Keys and record headers (`docs/internals/formats/deltas.md`).

use crate::codec::{self, take_length};
use drystone_backend::own::OwnRecord;
use drystone_common::varint;
use drystone_types::Revision;

/// From this feature level on, all members can read this format. Snapshots carry it between them.
pub const FEATURE_LEVEL: u32 = 7;

/// The prefix of this layer's records in the table `meta`. Readers never see them.
pub(crate) const PRIVATE_PREFIX: &[u8] = b"drystoneStore/";
/// Earlier releases read the level here. It stays at [`FEATURE_LEVEL`], so they refuse the store even after a
/// restore or `migrate reopen` has lowered the real level.
pub(crate) const LEVEL_KEY: &[u8] = OwnRecord::FeatureLevel.key();
/// What readers get for [`LEVEL_KEY`], or empty if that is deleted. Only stores in this format have it.
pub(crate) const REAL_LEVEL_KEY: &[u8] = b"drystoneStore/level";

/// The first byte of every encoded record. No protobuf message begins with it.
const ESCAPE: u8 = 0;
pub(crate) const ESCAPED_HEADER: [u8; 2] = [ESCAPE, 0];
const DELTA_HEADER: [u8; 2] = [ESCAPE, 1];
const BASE_SUFFIX: u8 = b'b';
/// A value is at most so many times as long as its base, which bounds what a corrupted delta can allocate.
pub(crate) const GROWTH_MAX: usize = 2;

/// What a key of the table `key` names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A version with a value.
    Put = 0,
    /// The deletion of a key.
    Tombstone = 1,
    /// A value that deltas refer to.
    Base = 2,
}

/// The revision and the kind in a key of the table `key`; `None` if it is malformed.
pub fn parse_key(key: &[u8]) -> Option<(Revision, Kind)> {
    match Revision::from_key(key) {
        Some((revision, false)) => Some((revision, Kind::Put)),
        Some((revision, true)) => Some((revision, Kind::Tombstone)),
        None => match Revision::from_key(key.strip_suffix(&[BASE_SUFFIX])?)? {
            (revision, false) => Some((revision, Kind::Base)),
            (_, true) => None,
        },
    }
}

/// A base sorts right after the record that it was copied from, so new keys still ascend.
pub fn base_key(base: Revision) -> Vec<u8> {
    let mut key = base.to_key(false);
    key.push(BASE_SUFFIX);
    key
}

/// The client's key in an encoded `mvccpb.KeyValue`, where it is the first field.
pub fn client_key(value: &[u8]) -> Option<&[u8]> {
    let mut rest = value.strip_prefix(&[0x0a])?;
    let length = take_length(&mut rest)?;
    rest.get(..length)
}

pub(crate) fn is_encoded(stored: &[u8]) -> bool {
    stored.first() == Some(&ESCAPE)
}

/// A stored value of the table `key`.
#[derive(Clone, Copy, Debug)]
pub enum Record<'a> {
    /// Stored whole.
    Plain(&'a [u8]),
    /// Stored as the difference from another value.
    Delta(Delta<'a>),
}

/// A value that is stored as the difference from a base.
#[derive(Clone, Copy, Debug)]
pub struct Delta<'a> {
    /// The revision of the base.
    pub base: Revision,
    /// The length of the value.
    pub length: usize,
    checksum: u32,
    body: &'a [u8],
}

impl<'a> Record<'a> {
    /// `None` if the header is malformed.
    pub fn parse(stored: &'a [u8]) -> Option<Self> {
        if !is_encoded(stored) {
            return Some(Self::Plain(stored));
        }
        if let Some(value) = stored.strip_prefix(&ESCAPED_HEADER) {
            return Some(Self::Plain(value));
        }

        let (checksum, mut body) = stored.strip_prefix(&DELTA_HEADER)?.split_first_chunk()?;
        let main = varint::take(&mut body)?.cast_signed();
        let sub = varint::take(&mut body)?.cast_signed();
        let length = u32::try_from(varint::take(&mut body)?).ok()? as usize;
        let checksum = u32::from_le_bytes(*checksum);
        Some(Self::Delta(Delta { base: Revision { main, sub }, length, checksum, body }))
    }
}

impl Delta<'_> {
    /// Begins a record, which the output of [`codec::Differ::diff`] completes.
    pub fn put_header(out: &mut Vec<u8>, base: Revision, length: usize, checksum: u32) {
        out.extend_from_slice(&DELTA_HEADER);
        out.extend_from_slice(&checksum.to_le_bytes());
        for number in [base.main.cast_unsigned(), base.sub.cast_unsigned(), length as u64] {
            varint::put(out, number);
        }
    }

    /// Replaces the contents of `out` with the value. False if the delta or the base is corrupted.
    #[must_use]
    pub fn decode(&self, base: &[u8], out: &mut Vec<u8>) -> bool {
        self.length <= GROWTH_MAX * base.len()
            && codec::apply(base, self.body, self.length, out).is_some()
            && (crc32c::crc32c(out) == self.checksum
                || drystone_probe::mutant!("delta.checksum_ignored"))
    }
}
