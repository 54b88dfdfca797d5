//! The checksum that a proposer puts on an entry (`docs/internals/formats/feature-levels.md`).
//!
//! It is one more protobuf field, which etcd skips and passes on. It comes first, because
//! an entry without it may end in any bytes that a client chooses.

/// The key of field 60015, a `fixed32`.
const KEY: [u8; 3] = [0xfd, 0xa6, 0x1d];
/// The size of the field.
pub const BYTES: usize = KEY.len() + 4;

/// A buffer for an entry of `bytes`, which [`finish`] need not move.
#[must_use]
pub fn begin(bytes: usize) -> Vec<u8> {
    let mut data = Vec::with_capacity(BYTES + bytes);
    data.extend_from_slice(&KEY);
    data.extend_from_slice(&[0; 4]);
    data
}

/// Adds the checksum to an encoded request or change of membership, or updates it.
pub fn finish(data: &mut Vec<u8>) {
    if !data.starts_with(&KEY) {
        data.splice(..0, begin(0));
    }
    let checksum = crc32c::crc32c(&data[BYTES..]);
    data[KEY.len()..BYTES].copy_from_slice(&checksum.to_le_bytes());
}

/// Whether the data of an entry has changed since [`finish`]. False for an entry without a checksum.
#[must_use]
pub fn is_broken(data: &[u8]) -> bool {
    let Some((field, rest)) = data.split_first_chunk::<BYTES>() else { return false };
    let (key, checksum) = field.split_at(KEY.len());
    match key.iter().zip(KEY).map(|(found, expected)| (found ^ expected).count_ones()).sum::<u32>()
    {
        0 => checksum != crc32c::crc32c(rest).to_le_bytes(),
        // No valid entry begins with such a key.
        1 => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Command, Proposal};
    use crate::membership::Change;
    use drystone_api::etcdserverpb::{InternalRaftRequest, PutRequest};
    use drystone_types::{Entry, MemberId};
    use prost::Message as _;

    fn put(value: Vec<u8>) -> Vec<u8> {
        let put = PutRequest { key: "k".into(), value: value.into(), ..PutRequest::default() };
        InternalRaftRequest { put: Some(put), ..InternalRaftRequest::default() }.encode_to_vec()
    }

    fn sealed(mut data: Vec<u8>) -> Vec<u8> {
        finish(&mut data);
        data
    }

    #[test]
    fn every_flipped_bit_of_an_entry_breaks_its_seal() {
        let mut data = sealed(put(b"value".to_vec()));
        assert!(!is_broken(&data));
        for bit in 0..8 * data.len() {
            data[bit / 8] ^= 1 << (bit % 8);
            assert!(is_broken(&data), "bit {bit}");
            data[bit / 8] ^= 1 << (bit % 8);
        }
    }

    #[test]
    fn a_value_cannot_imitate_a_seal() {
        assert!(!is_broken(&put(begin(0))));
        assert!(!is_broken(&[]));
    }

    #[test]
    fn a_seal_changes_nothing_that_is_decoded() {
        let data = sealed(sealed(put(b"value".to_vec())));
        assert_eq!(data[BYTES..], put(b"value".to_vec()));
        assert_eq!(crate::decode::first_key(&data), Some(&b"k"[..]));
        let proposal = Proposal::decode(&Entry { data: data.into(), ..Entry::default() }).unwrap();
        assert!(matches!(proposal.command, Command::Put(put) if put.value == "value"));

        let change = Change::Promote(MemberId(7));
        assert_eq!(Change::decode(&sealed(change.encode(9).to_vec()).into()), Ok((9, change)));
    }
}
