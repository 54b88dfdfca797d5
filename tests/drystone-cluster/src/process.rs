//! Memory, processor time and files of processes on this machine, from Linux's `/proc`.

use rustix::process::{Resource, Rlimit};
use std::io;
use std::path::Path;
use std::time::Duration;

/// Memory of a process, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    /// What it uses now.
    pub now: u64,
    /// The most it used since it started, or since [`reset_peak`].
    pub peak: u64,
}

/// The memory of a process; zeros once it is gone.
pub fn memory(pid: i32) -> Memory {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    Memory { now: kib(&status, "VmRSS:"), peak: kib(&status, "VmHWM:") }
}

fn kib(status: &str, name: &str) -> u64 {
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    let number = line.and_then(|rest| rest.split_whitespace().next());
    number.and_then(|number| number.parse::<u64>().ok()).unwrap_or(0) * 1024
}

/// The processor time of a process so far; `None` once it is gone.
pub fn cpu_time(pid: i32) -> Option<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // User and system time, in hundredths of a second.
    let times = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
    let ticks: Option<u64> = times.map(|ticks| ticks.parse::<u64>().ok()).sum();
    Some(Duration::from_millis(10 * ticks?))
}

/// Bytes that a process has caused to be written to disks; `None` if the system does not count them.
pub fn written_bytes(pid: i32) -> Option<u64> {
    let io = std::fs::read_to_string(format!("/proc/{pid}/io")).ok()?;
    io.lines().find_map(|line| line.strip_prefix("write_bytes: "))?.parse().ok()
}

/// Resets a process's peak memory to what it uses now.
pub fn reset_peak(pid: i32) -> io::Result<()> {
    // proc_pid_clear_refs(5): 5 resets the peak of resident memory.
    std::fs::write(format!("/proc/{pid}/clear_refs"), "5")
}

/// Raises this process's limit of open files as far as it may.
pub fn raise_descriptors() {
    let limit = rustix::process::getrlimit(Resource::Nofile);
    // Where that is refused, opening too many files fails with an error of its own.
    let _ =
        rustix::process::setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit });
}

/// Bytes of all files below a directory. Files that are deleted meanwhile do not count.
pub fn bytes_below(dir: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    let of = |entry: std::fs::DirEntry| match entry.file_type() {
        Ok(kind) if kind.is_dir() => bytes_below(&entry.path()),
        Ok(_) => entry.metadata().map_or(0, |metadata| metadata.len()),
        Err(_) => 0,
    };
    entries.flatten().map(of).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_status() {
        let status = "Name:\tx\nVmHWM:\t  20 kB\nVmRSS:\t  10 kB\n";
        assert_eq!((kib(status, "VmRSS:"), kib(status, "VmHWM:")), (10_240, 20_480));
        assert_eq!(kib(status, "VmSwap:"), 0);
    }

    #[test]
    fn of_this_process() {
        let pid = i32::try_from(std::process::id()).unwrap();
        let memory = memory(pid);
        assert!(memory.now > 0 && memory.peak >= memory.now);
        assert_eq!(super::memory(i32::MAX), Memory::default());
    }

    #[test]
    fn files_of_a_directory() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("a")).unwrap();
        std::fs::write(dir.path().join("a/b"), [0; 7]).unwrap();
        std::fs::write(dir.path().join("c"), [0; 5]).unwrap();
        assert_eq!(bytes_below(dir.path()), 12);
        assert_eq!(bytes_below(&dir.path().join("none")), 0);
    }
}
