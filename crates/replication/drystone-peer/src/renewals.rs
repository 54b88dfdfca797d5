//! The body of `/drystone/leases`: lease ids in the request, and their TTLs in the response. Each is
//! a big-endian number of eight bytes.

/// The most leases that one request renews.
pub const RENEWALS_MAX: usize = 4_096;

pub(crate) fn encode(numbers: &[i64]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_be_bytes()).collect()
}

pub(crate) fn decode(body: &[u8]) -> Option<Vec<i64>> {
    let (numbers, rest) = body.as_chunks();
    let is_valid = rest.is_empty() && numbers.len() <= RENEWALS_MAX;
    is_valid.then(|| numbers.iter().copied().map(i64::from_be_bytes).collect())
}
