//! Protobuf's variable-length integers: seven bits in each byte, lowest first.

/// The maximum encoded length of a 64-bit number.
pub const BYTES_MAX: usize = 10;

/// How many bytes [`put`] writes.
#[inline]
#[must_use]
pub fn length(number: u64) -> usize {
    ((u64::BITS - (number | 1).leading_zeros()) as usize).div_ceil(7)
}

/// Appends the shortest encoding of `number`.
#[inline]
pub fn put(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    out.push(number.to_le_bytes()[0]);
}

/// Reads a number from the front of `bytes` and advances past it. Returns `None` and leaves `bytes`
/// unchanged if the number is truncated, is longer than [`BYTES_MAX`], or exceeds 64 bits. The
/// encoding need not be the shortest one.
#[inline]
pub fn take(bytes: &mut &[u8]) -> Option<u64> {
    read(bytes, 1)
}

/// Like [`take`], but drops bits above the 64th instead of refusing them.
#[inline]
pub fn take_truncating(bytes: &mut &[u8]) -> Option<u64> {
    read(bytes, 0x7f)
}

#[inline]
fn read(bytes: &mut &[u8], tenth_byte_max: u8) -> Option<u64> {
    let mut number = 0;
    for (at, &byte) in bytes.iter().take(BYTES_MAX).enumerate() {
        if at == BYTES_MAX - 1 && byte > tenth_byte_max {
            return None;
        }
        number |= u64::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            *bytes = &bytes[at + 1..];
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The results of both readers, each with the number of bytes that it left.
    fn both(bytes: &[u8]) -> [(Option<u64>, usize); 2] {
        [take, take_truncating].map(|reader| {
            let mut rest = bytes;
            (reader(&mut rest), rest.len())
        })
    }

    #[test]
    fn numbers_of_every_length_are_read_back_and_their_prefixes_are_not() {
        for number in (0..64).flat_map(|bit| [(1 << bit) - 1, 1 << bit]).chain([u64::MAX]) {
            let mut bytes = Vec::new();
            put(&mut bytes, number);
            assert_eq!(bytes.len(), length(number));
            for cut in 0..bytes.len() {
                assert_eq!(both(&bytes[..cut]), [(None, cut); 2]);
            }
            bytes.push(0xff);
            assert_eq!(both(&bytes), [(Some(number), 1); 2]);
        }
    }

    #[test]
    fn the_lowest_bits_come_first() {
        let mut bytes = Vec::new();
        put(&mut bytes, 300);
        assert_eq!(bytes, [0xac, 0x02]);
    }

    #[test]
    fn padding_is_accepted_up_to_ten_bytes() {
        let padded = |count| [&[0x81][..], &vec![0x80; count], &[0]].concat();
        assert_eq!(both(&padded(8)), [(Some(1), 0); 2]);
        assert_eq!(both(&padded(9)), [(None, 11); 2]);
    }

    #[test]
    fn bits_above_the_64th_are_refused_or_dropped() {
        let ending = |tenth| [&[0x80; 9][..], &[tenth]].concat();
        assert_eq!(both(&ending(1)), [(Some(1 << 63), 0); 2]);
        assert_eq!(both(&ending(2)), [(None, 10), (Some(0), 0)]);
        assert_eq!(both(&ending(0x7f)), [(None, 10), (Some(1 << 63), 0)]);
    }
}
