//! Where the time of a test run went. Times are only reported: no test fails because of them.

use crate::process::Step;
use std::fmt::{self, Write as _};
use std::time::{Duration, Instant};
use tempfile::NamedTempFile;

/// Names the file to which `timed.sh` appends a line for each test.
const TIMES_FILE: &str = "DRYSTONE_TEST_TIMES";
const TESTS_SHOWN: usize = 10;

/// The elapsed time of each phase.
pub(super) struct Phases {
    began: Instant,
    finished: Vec<(&'static str, Duration)>,
}

impl Phases {
    pub(super) fn start() -> Self {
        Self { began: Instant::now(), finished: Vec::new() }
    }

    pub(super) fn time<T>(&mut self, name: &'static str, phase: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        let outcome = phase();
        self.finished.push((name, began.elapsed()));
        outcome
    }
}

impl fmt::Display for Phases {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "{:>9}  phase", "elapsed")?;
        for (name, time) in self.finished.iter().chain([&("total", self.began.elapsed())]) {
            writeln!(out, "{:>7.0} s  {name}", time.as_secs_f64())?;
        }
        Ok(())
    }
}

/// The times of the tests that nextest runs.
pub(super) struct TestTimes(NamedTempFile);

impl TestTimes {
    pub(super) fn create() -> std::io::Result<Self> {
        NamedTempFile::new().map(Self)
    }

    /// Makes a nextest step record its tests here.
    pub(super) fn record(&self, nextest: Step) -> Step {
        nextest.env(TIMES_FILE, &self.0.path().to_string_lossy())
    }

    /// A table of the tests that used the most CPU time, or nothing if no test ran.
    pub(super) fn most_expensive(&self) -> String {
        table(&std::fs::read_to_string(self.0.path()).unwrap_or_default())
    }
}

struct TestTime<'a> {
    name: &'a str,
    elapsed_seconds: f64,
    cpu_seconds: f64,
}

impl<'a> TestTime<'a> {
    /// `None` for other lines, such as the shell's report of a signal.
    fn parse(line: &'a str) -> Option<Self> {
        let mut fields = line.splitn(4, ' ');
        // The shell uses the locale's decimal separator.
        let mut seconds = || fields.next()?.replace(',', ".").parse::<f64>().ok();
        let elapsed_seconds = seconds()?;
        let cpu_seconds = seconds()? + seconds()?;
        Some(Self { name: fields.next()?, elapsed_seconds, cpu_seconds })
    }
}

/// Sorts by CPU time, because the elapsed time of a test mostly depends on what runs beside it.
fn table(lines: &str) -> String {
    let mut tests = Vec::from_iter(lines.lines().filter_map(TestTime::parse));
    if tests.is_empty() {
        return String::new();
    }
    tests.sort_by(|a, b| b.cpu_seconds.total_cmp(&a.cpu_seconds));

    let mut table = format!("{:>9}{:>9}  most expensive tests\n", "CPU", "elapsed");
    for TestTime { name, elapsed_seconds, cpu_seconds } in tests.iter().take(TESTS_SHOWN) {
        let _ = writeln!(table, "{cpu_seconds:>7.1} s{elapsed_seconds:>7.1} s  {name}");
    }
    let total: f64 = tests.iter().map(|test| test.cpu_seconds).sum();
    let _ = writeln!(table, "{total:>7.1} s{:>9}  all {} tests\n", "", tests.len());
    table
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn the_table_has_the_ten_tests_with_the_most_cpu_time() {
        let mut lines =
            String::from_iter((1..=12).map(|n| format!("{}.0 {n}.0 0.5 a t{n}\n", 20 - n)));
        lines += "timed.sh: line 9: 123 Aborted\n30,0 20,0 1,0 b comma\n";
        let table = table(&lines);
        let rows = Vec::from_iter(
            table.lines().map(|row| Vec::from_iter(row.split_whitespace()).join(" ")),
        );
        assert_eq!(rows[1..3], ["21.0 s 30.0 s b comma", "12.5 s 8.0 s a t12"]);
        assert_eq!(rows[10..12], ["4.5 s 16.0 s a t4", "105.0 s all 13 tests"]);
    }

    #[test]
    fn the_wrapper_keeps_the_output_and_status_of_a_test_and_records_its_time() {
        let times = TestTimes::create().unwrap();
        let output = Command::new(crate::repository_root().join("xtask/src/test_run/timed.sh"))
            .args(["sh", "-c", "echo out; echo error >&2; exit 3"])
            .env(TIMES_FILE, times.0.path())
            .envs([("NEXTEST_BINARY_ID", "crate::it"), ("NEXTEST_TEST_NAME", "module::name")])
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(3));
        assert_eq!((&output.stdout[..], &output.stderr[..]), (&b"out\n"[..], &b"error\n"[..]));
        assert!(times.most_expensive().contains(" s  crate::it module::name\n"));
    }
}
