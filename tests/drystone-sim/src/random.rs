//! Streams of randomness, one for each purpose, all from one seed.
//!
//! They are apart so that a change in one (a fault less, an operation more) leaves the draws of
//! the others as they were.

pub(crate) use drystone_common::splitmix::mix;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// What a stream is for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    Knobs,
    Workload,
    Faults,
    Network,
    Disk,
    Elections,
    Timing,
    Sampling,
    Members,
    Rights,
    Birth,
    Incidents,
    Backup,
    Bucket,
    Load,
    Audit,
    Tenants,
    Transfers,
    Deltas,
    Restores,
    Replacements,
}

/// The stream of one purpose.
pub(crate) fn stream(seed: u64, purpose: Purpose) -> StdRng {
    StdRng::seed_from_u64(mix(seed ^ mix(purpose as u64 + 1)))
}

/// Ways to draw settings and steps.
pub(crate) trait Draw: RngExt {
    /// True so many times in a hundred.
    fn percent(&mut self, percent: u32) -> bool {
        self.random_range(0..100) < percent
    }

    /// One of the items.
    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.random_range(0..items.len())]
    }

    /// A number of `low..=high`, small ones as likely as large ones (uniform in its logarithm).
    fn magnitude(&mut self, low: u64, high: u64) -> u64 {
        let low_bits = low.max(1).ilog2();
        let high_bits = high.max(1).ilog2();
        let bits = self.random_range(low_bits..=high_bits);
        let from = (1u64 << bits).clamp(low, high);
        let to = (1u64 << bits).saturating_mul(2).saturating_sub(1).clamp(from, high);
        self.random_range(from..=to)
    }
}

impl<R: RngExt> Draw for R {}
