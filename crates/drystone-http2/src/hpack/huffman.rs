//! Decodes the Huffman code of HPACK (RFC 7541, appendix B).
//!
//! The code is canonical: codes are counted up in the order of their length and then of their byte.
//! So their lengths define them.

/// The length in bits of each byte's code.
const CODE_BITS: [u8; 256] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28,
    28, 28, 28, 28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5,
    5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
    7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6,
    6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23, 22,
    23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22,
    21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20,
    22, 22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19,
    21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22,
    22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
];
const BITS_MIN: usize = 5;
const BITS_MAX: usize = 30;

/// The code by length.
struct Code {
    /// All bytes in the order of their codes.
    bytes: [u8; 256],
    /// One more than the highest code of each length.
    ends: [usize; BITS_MAX + 1],
    /// A code minus this is its position in `bytes`.
    offsets: [usize; BITS_MAX + 1],
}

static CODE: Code = {
    let mut code = Code { bytes: [0; 256], ends: [0; BITS_MAX + 1], offsets: [0; BITS_MAX + 1] };
    let mut next = 0;
    let mut position = 0;
    let mut bits = BITS_MIN;
    while bits <= BITS_MAX {
        code.offsets[bits] = next - position;
        let mut byte = Some(0_u8);
        while let Some(this) = byte {
            if CODE_BITS[this as usize] as usize == bits {
                code.bytes[position] = this;
                position += 1;
                next += 1;
            }
            byte = this.checked_add(1);
        }
        code.ends[bits] = next;
        next *= 2;
        bits += 1;
    }
    code
};

/// Appends the decoded bytes to `out`; `None` if the input is invalid.
pub(super) fn decode(input: &[u8], out: &mut Vec<u8>) -> Option<()> {
    let mut input = input.iter();
    // The next `held` bits, at the high end.
    let mut buffer = 0_u64;
    let mut held = 0;
    loop {
        while held <= 56
            && let Some(byte) = input.next()
        {
            buffer |= u64::from(*byte) << (56 - held);
            held += 8;
        }
        let first = |bits: usize| (buffer >> 32) as usize >> (32 - bits);
        let mut lengths = BITS_MIN..held.min(BITS_MAX) + 1;
        let Some(bits) = lengths.find(|bits| first(*bits) < CODE.ends[*bits]) else {
            // Only padding may be left: up to seven ones.
            return (held < 8 && buffer.leading_ones() as usize == held).then_some(());
        };
        out.push(CODE.bytes[first(bits) - CODE.offsets[bits]]);
        buffer <<= bits;
        held -= bits;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoded(input: &[u8]) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        decode(input, &mut out).map(|()| out)
    }

    #[test]
    fn codes_are_those_of_the_rfc() {
        assert_eq!(decoded(b"").unwrap(), b"");
        assert_eq!(decoded(b"\xa8\xeb\x10\x64\x9c\xbf").unwrap(), b"no-cache");
        assert_eq!(decoded(b"\xff\xc7").unwrap(), [0]);
        assert_eq!(decoded(b"\xff\xff\xff\xfb").unwrap(), [22]);
        assert_eq!(CODE.ends[BITS_MAX], (1 << BITS_MAX) - 1, "only the code of EOS is left");
    }

    #[test]
    fn long_padding_zeros_as_padding_and_eos_are_refused() {
        for input in [&b"\x1f\xff"[..], b"\x18", b"\xff\xff\xff\xff"] {
            assert_eq!(decoded(input), None, "{input:x?}");
        }
    }
}
