//! Memory, processor time and files of processes on this machine, from Linux's `/proc`.

use rustix::process::{Resource, Rlimit};
use std::collections::BTreeMap;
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

/// The resident bytes of a process that belong to no file; `None` once it is gone.
pub fn anonymous_bytes(pid: i32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    Some(number(&status, "RssAnon:")? * 1024)
}

fn kib(status: &str, name: &str) -> u64 {
    number(status, name).unwrap_or(0) * 1024
}

/// The first number of the line that begins with `name`.
fn number(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

/// The processor time of a process so far, with that of ended threads; `None` once it is gone.
pub fn cpu_time(pid: i32) -> Option<Duration> {
    // `/proc/PID/stat` counts hundredths of a second, too coarse for an idle server.
    let clock = nix::time::clock_getcpuclockid(nix::unistd::Pid::from_raw(pid)).ok()?;
    clock.now().ok().map(Duration::from)
}

/// What a thread has used.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Thread {
    /// Its name, cut to 15 bytes.
    pub name: String,
    /// Its processor time.
    pub cpu_time: Duration,
}

/// The threads that a process has now, by their ids.
pub fn threads(pid: i32) -> BTreeMap<u64, Thread> {
    let thread = |task: std::fs::DirEntry| {
        let read = |file| std::fs::read_to_string(task.path().join(file)).ok();
        let status = read("status")?;
        let thread = Thread {
            name: read("comm")?.trim_end().to_owned(),
            cpu_time: Duration::from_nanos(number(&read("schedstat")?, "")?),
        };
        Some((number(&status, "Pid:")?, thread))
    };
    let Ok(tasks) = std::fs::read_dir(format!("/proc/{pid}/task")) else { return BTreeMap::new() };
    tasks.flatten().filter_map(thread).collect()
}

/// Bytes that a process has caused to be written to disks; `None` if the system does not count them.
pub fn written_bytes(pid: i32) -> Option<u64> {
    number(&std::fs::read_to_string(format!("/proc/{pid}/io")).ok()?, "write_bytes:")
}

/// Bytes that a process has read from the disk, because they were not in the page cache.
pub fn uncached_bytes(pid: i32) -> Option<u64> {
    number(&std::fs::read_to_string(format!("/proc/{pid}/io")).ok()?, "read_bytes:")
}

/// Bytes that a process has read by system calls, also from the page cache; `None` if the system
/// does not count them.
pub fn read_bytes(pid: i32) -> Option<u64> {
    number(&std::fs::read_to_string(format!("/proc/{pid}/io")).ok()?, "rchar:")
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
        assert!(cpu_time(pid).is_some());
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
