//! Describes a value as literal bytes and copies from a base.
//!
//! A delta alternates between a literal (its length and its bytes) and a copy (its length and its offset in the
//! base). It begins and ends with a literal, which may be empty. All numbers are varints.

use drystone_common::{splitmix, varint};

/// The shortest match that continues the last one's alignment.
const ALIGNED_BYTES_MIN: usize = 8;
/// The base is indexed in windows of so many bytes.
const WINDOW: usize = 16;
/// The search takes longer steps after each so many bytes without a match.
const SKIP_BYTES: usize = 64;

/// Computes deltas. It keeps its index's memory from one call to the next.
#[derive(Debug, Default)]
pub struct Differ {
    /// Offsets in the base, by the hash of the window there. Entries of earlier bases are harmless, because each
    /// match is verified.
    index: Vec<u32>,
}

impl Differ {
    /// Appends the delta to `out`. Returns false, and leaves part of it there, if `out` would exceed `limit`.
    pub fn diff(&mut self, base: &[u8], value: &[u8], limit: usize, out: &mut Vec<u8>) -> bool {
        let bits = self.build_index(base);

        // The end of the last copy, in the value and in the base.
        let mut copied = 0;
        let mut base_copied = 0;
        let mut at = 0;
        while let Some(window) = chunk::<WINDOW>(value, at) {
            // Most changes keep the length of a field, so the same alignment is tried first.
            let mut from = base_copied + (at - copied);
            if chunk::<ALIGNED_BYTES_MIN>(base, from) != window.first_chunk() {
                from = self.index[hash(window, bits)] as usize;
                if chunk(base, from) != Some(window) {
                    // Odd steps eventually hit an indexed offset.
                    at += 1 + (at - copied) / SKIP_BYTES * 2;
                    if out.len() + (at - copied) > limit.saturating_add(2 * SKIP_BYTES) {
                        return false;
                    }
                    continue;
                }
            }

            while at > copied && from > 0 && value[at - 1] == base[from - 1] {
                at -= 1;
                from -= 1;
            }
            let length = common_prefix(&value[at..], &base[from..]);
            put_literal(out, &value[copied..at]);
            varint::put(out, length as u64);
            varint::put(out, from as u64);

            at += length;
            copied = at;
            base_copied = from + length;
        }

        put_literal(out, &value[copied..]);
        out.len() <= limit
    }

    /// Returns the number of hash bits.
    fn build_index(&mut self, base: &[u8]) -> u32 {
        let bits = (base.len() / WINDOW).max(1).ilog2() + 2;
        self.index.resize(self.index.len().max(1 << bits), 0);

        for (offset, window) in (0..u32::MAX).step_by(WINDOW).zip(base.as_chunks().0) {
            self.index[hash(window, bits)] = offset;
        }
        bits
    }
}

/// Replaces the contents of `out` with the value. `None` if the delta is malformed or does not give `length` bytes.
pub fn apply(base: &[u8], mut delta: &[u8], length: usize, out: &mut Vec<u8>) -> Option<()> {
    out.clear();
    out.reserve_exact(length);
    let mut append =
        |bytes: &[u8]| (bytes.len() <= length - out.len()).then(|| out.extend_from_slice(bytes));

    loop {
        let literal_bytes = take_length(&mut delta)?;
        append(delta.split_off(..literal_bytes)?)?;
        if delta.is_empty() {
            return (out.len() == length).then_some(());
        }

        let copied_bytes = take_length(&mut delta)?;
        append(base.get(take_length(&mut delta)?..)?.get(..copied_bytes)?)?;
    }
}

pub(crate) fn take_length(bytes: &mut &[u8]) -> Option<usize> {
    varint::take(bytes)?.try_into().ok()
}

pub(crate) fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    let blocks = one.as_chunks::<WINDOW>().0.iter().zip(other.as_chunks::<WINDOW>().0);
    let whole = WINDOW * blocks.take_while(|(a, b)| a == b).count();
    whole + one[whole..].iter().zip(&other[whole..]).take_while(|(a, b)| a == b).count()
}

fn chunk<const N: usize>(bytes: &[u8], at: usize) -> Option<&[u8; N]> {
    bytes.get(at..)?.first_chunk()
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "both halves are hashed, and few bits are kept"
)]
fn hash(window: &[u8; WINDOW], bits: u32) -> usize {
    let whole = u128::from_le_bytes(*window);
    let folded = whole as u64 ^ ((whole >> 64) as u64).rotate_left(29);
    (folded.wrapping_mul(splitmix::STEP) >> (64 - bits)) as usize
}

fn put_literal(out: &mut Vec<u8>, literal: &[u8]) {
    varint::put(out, literal.len() as u64);
    out.extend_from_slice(literal);
}
