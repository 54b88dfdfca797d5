//! The lines that `check` prints at its end, which are etcdctl's.

use std::fmt::Write as _;

use super::load::Results;

/// The smallest share of the requested rate that is enough.
const SHARE_MIN: f64 = 0.9;

/// The longest time of a request, in seconds.
const SLOWEST_MAX: f64 = 0.5;

/// The largest standard deviation of the requests' times, in seconds.
const DEVIATION_MAX: f64 = 0.1;

/// The lines of `check perf`, and whether it passed.
pub(super) fn perf(results: &Results, rate: u32) -> (String, bool) {
    let mut out = errors(results);
    let mut passed = out.is_empty();
    let mut line = |ok: bool, pass: String, fail: String| {
        passed &= ok;
        out += &(if ok { pass } else { fail } + "\n");
    };
    let count = results.count as f64;
    let throughput = if results.elapsed > 0.0 { count / results.elapsed } else { 0.0 };
    // etcdctl rounds up, and adds 1 to whole numbers.
    let shown = throughput.floor() + 1.0;
    line(
        throughput / f64::from(rate) > SHARE_MIN,
        format!("PASS: Throughput is {shown} writes/s"),
        format!("FAIL: Throughput too low: {shown} writes/s"),
    );
    let slowest = results.slowest;
    line(
        slowest <= SLOWEST_MAX,
        format!("PASS: Slowest request took {slowest:.6}s"),
        format!("Slowest request took too long: {slowest:.6}s"),
    );
    let deviation = deviation(results);
    line(
        deviation <= DEVIATION_MAX,
        format!("PASS: Stddev is {deviation:.6}s"),
        format!("Stddev too high: {deviation:.6}s"),
    );
    out += if passed { "PASS\n" } else { "FAIL\n" };
    (out, passed)
}

/// The lines of `check datascale`, and whether it passed.
pub(super) fn datascale(results: &Results, bytes: f64) -> (String, bool) {
    let out = errors(results);
    if !out.is_empty() {
        return (out, false);
    }
    let mebibytes = bytes / (1024.0 * 1024.0);
    (format!("PASS: Approximate system memory used : {mebibytes:.2} MB.\n"), true)
}

fn errors(results: &Results) -> String {
    let mut out = String::new();
    if !results.errors.is_empty() {
        out += "FAIL: too many errors\n";
    }
    for (text, count) in &results.errors {
        // Writing to a string cannot fail.
        let _ = writeln!(out, "FAIL: ERROR({text}) -> {count}");
    }
    out
}

fn deviation(results: &Results) -> f64 {
    if results.count == 0 {
        return 0.0;
    }
    let count = results.count as f64;
    let mean = results.sum / count;
    // Rounding may leave a value just below zero.
    (results.sum_of_squares / count - mean * mean).max(0.0).sqrt()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass() {
        // Half of the requests took 10 ms, half 30 ms.
        let results = Results {
            elapsed: 60.0,
            count: 8_800,
            sum: 8_800.0 * 0.02,
            sum_of_squares: 4_400.0 * (0.0001 + 0.0009),
            slowest: 0.135_21,
            ..Results::default()
        };
        let (lines, passed) = perf(&results, 150);
        assert_eq!(
            lines,
            "PASS: Throughput is 147 writes/s\nPASS: Slowest request took 0.135210s\n\
             PASS: Stddev is 0.010000s\nPASS\n"
        );
        assert!(passed);
    }

    #[test]
    fn each_reason_for_a_failure() {
        let errors = [("etcdserver: too many requests".to_owned(), 3)].into();
        let results = Results {
            elapsed: 10.0,
            count: 2,
            sum: 0.7,
            sum_of_squares: 0.49,
            slowest: 0.7,
            errors,
        };
        let (lines, passed) = perf(&results, 1_000);
        assert_eq!(
            lines,
            "FAIL: too many errors\nFAIL: ERROR(etcdserver: too many requests) -> 3\n\
             FAIL: Throughput too low: 1 writes/s\nSlowest request took too long: 0.700000s\n\
             Stddev too high: 0.350000s\nFAIL\n"
        );
        assert!(!passed);
        assert!(!perf(&Results::default(), 150).1);
    }

    #[test]
    fn memory_is_shown_with_two_decimals() {
        let (line, passed) = datascale(&Results::default(), 23.21 * 1_048_576.0);
        assert_eq!(
            (line.as_str(), passed),
            ("PASS: Approximate system memory used : 23.21 MB.\n", true)
        );
    }
}
