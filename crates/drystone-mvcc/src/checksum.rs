//! CRC-32C of concatenated bytes, from the checksums of the parts.

/// Castagnoli's polynomial. In all polynomials here, the highest bit stands for x^0.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// `POWERS[place][digit]` is x to the number of bits in `digit << (8 * place)` bytes.
static POWERS: [[u32; 256]; 8] = {
    let mut powers = [[1 << 31; 256]; 8];
    let mut step = 1 << 23;
    let mut place = 0;
    while place < 8 {
        let mut digit = 1;
        while digit < 256 {
            powers[place][digit] = multiply(powers[place][digit - 1], step);
            digit += 1;
        }
        step = multiply(powers[place][255], step);
        place += 1;
    }
    powers
};

/// The remainder of each byte times x^32: the usual table of a CRC.
static REMAINDERS: [u32; 256] = {
    let mut remainders = [0; 256];
    let mut byte = 0_u32;
    while byte < 256 {
        let mut rest = byte;
        let mut bit = 0;
        while bit < 8 {
            rest = rest >> 1 ^ POLYNOMIAL & (rest & 1).wrapping_neg();
            bit += 1;
        }
        remainders[byte as usize] = rest;
        byte += 1;
    }
    remainders
};

/// A start calls this for each record, so it does not go bit by bit. Integers multiply like polynomials
/// if only every fourth bit is used: the carries fall into the gaps.
const fn multiply(left: u32, right: u32) -> u32 {
    const FOURTH_BITS: u64 = 0x1111_1111_1111_1111;
    let mut product = 0;
    let mut pair = 0;
    while pair < 16 {
        let i = pair / 4;
        let j = pair % 4;
        let part = (left as u64 & FOURTH_BITS << i) * (right as u64 & FOURTH_BITS << j);
        product ^= part & FOURTH_BITS << ((i + j) % 4);
        pair += 1;
    }
    // The product has 63 bits. After the shift, its four low bytes are the powers from x^32 on.
    let mut product = product << 1;
    let mut byte = 0;
    while byte < 4 {
        product = product >> 8 ^ REMAINDERS[(product & 0xff) as usize] as u64;
        byte += 1;
    }
    (product & 0xffff_ffff) as u32
}

/// The checksum and the length of some bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Checksum {
    pub(crate) crc: u32,
    pub(crate) bytes: u64,
}

impl Checksum {
    /// Of a record's key, followed by its value.
    pub(crate) fn of(key: &[u8], value: &[u8]) -> Self {
        let crc = crc32c::crc32c_append(crc32c::crc32c(key), value);
        Self { crc, bytes: (key.len() + value.len()) as u64 }
    }

    /// `crc32c::crc32c_combine` gives the same, but takes longer than reading a record.
    pub(crate) fn append(&mut self, later: Self) {
        for (powers, digit) in POWERS.iter().zip(later.bytes.to_le_bytes()) {
            if digit != 0 {
                self.crc = multiply(self.crc, powers[usize::from(digit)]);
            }
        }
        self.crc ^= later.crc;
        self.bytes += later.bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn parts_of_any_length_combine(first: u32, crc: u32, bytes in 1..1_usize << 40) {
            let mut sum = Checksum { crc: first, bytes: 1 };
            sum.append(Checksum { crc, bytes: bytes as u64 });
            assert_eq!(sum.crc, crc32c::crc32c_combine(first, crc, bytes));
        }
    }
}
