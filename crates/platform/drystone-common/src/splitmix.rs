//! The mixing function of SplitMix64. Checksums of the log and digests of the store depend on it, so it must
//! never change.

/// What SplitMix64 adds to its state for each number.
pub const STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// Spreads each bit of `number` over the whole result. Zero stays zero.
#[inline]
#[must_use]
pub fn finalize(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

/// The number that SplitMix64 gives in this state.
#[inline]
#[must_use]
pub fn mix(state: u64) -> u64 {
    finalize(state.wrapping_add(STEP))
}

/// Advances the state, and returns the next number.
#[inline]
pub fn next(state: &mut u64) -> u64 {
    *state = state.wrapping_add(STEP);
    finalize(*state)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_numbers_are_those_of_splitmix64() {
        let mut state = 0;
        assert_eq!(next(&mut state), 0xe220_a839_7b1d_cdaf);
        assert_eq!(mix(state), 0x6e78_9e6a_a1b9_65f4);
    }
}
