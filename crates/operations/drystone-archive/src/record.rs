//! A fixed number of little-endian 64-bit numbers behind a magic of 8 bytes, and their CRC-32C.

use crate::Invalid;

/// The length of a record with `numbers` numbers.
pub(crate) const fn bytes(numbers: usize) -> usize {
    8 + 8 * numbers + 4
}

pub(crate) fn encode(magic: [u8; 8], numbers: &[u64]) -> Vec<u8> {
    let mut out = magic.to_vec();
    out.extend(numbers.iter().flat_map(|number| number.to_le_bytes()));
    out.extend(crc32c::crc32c(&out).to_le_bytes());
    out
}

/// Reads the record at the beginning of `from`.
pub(crate) fn decode<const N: usize>(magic: [u8; 8], from: &[u8]) -> Result<[u64; N], Invalid> {
    let record = from.get(..bytes(N)).ok_or(Invalid("it is truncated"))?;
    let (content, sum) = record.split_at(record.len() - 4);
    if content[..7] == magic[..7] && content[7] > magic[7] {
        return Err(Invalid("it was written by a newer version of Drystone"));
    }
    if content[..8] != magic || sum != crc32c::crc32c(content).to_le_bytes() {
        return Err(Invalid("checksum mismatch"));
    }
    Ok(std::array::from_fn(|at| number(content, 8 + 8 * at)))
}

pub(crate) fn number(bytes: &[u8], at: usize) -> u64 {
    let mut number = [0; 8];
    number.copy_from_slice(&bytes[at..at + 8]);
    u64::from_le_bytes(number)
}
