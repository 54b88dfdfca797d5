//! How long to wait for something that must happen.

use super::node::WAIT_MAX;
use std::time::Duration;

/// The load average per core up to which [`WAIT_MAX`] is ample.
const BUSY: f64 = 4.0;
const FACTOR_MAX: f64 = 10.0;

/// [`WAIT_MAX`], extended in proportion while the machine is so overloaded that healthy members
/// time out. Ask again during a wait, because the load changes.
pub(super) fn current() -> Duration {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    for_load(&std::fs::read_to_string("/proc/loadavg").unwrap_or_default(), cores)
}

fn for_load(loadavg: &str, cores: usize) -> Duration {
    // The five-minute average leaves time to recover after an overload has ended.
    let averages = loadavg.split(' ').take(2).filter_map(|average| average.parse().ok());
    let per_core = averages.fold(0.0, f64::max) / cores as f64;
    WAIT_MAX.mul_f64((per_core / BUSY).clamp(1.0, FACTOR_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patience_grows_with_overload_up_to_a_limit() {
        assert_eq!(for_load("", 2), WAIT_MAX);
        assert_eq!(for_load("7.50 1.00 90.00 3/200 4711", 2), WAIT_MAX);
        assert_eq!(for_load("2.00 24.00 1.00 3/200 4711", 2), WAIT_MAX * 3);
        assert_eq!(for_load("500.00 1.00 1.00 3/200 4711", 2), WAIT_MAX * 10);
    }
}
