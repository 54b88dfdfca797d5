//! The machine: disk, clock, limits.

use super::{Finding, State};
use crate::space::{existing, free_bytes};
use drystone_config::Config;
use rustix::fs::statfs;
use rustix::process::{Resource, getrlimit};
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

/// Synced writes that are timed, and how long they may take together.
const WRITES: usize = 200;
const WRITES_TIME: Duration = Duration::from_secs(5);
/// The size of a small entry.
const WRITE_BYTES: usize = 2 << 10;
/// The time of a synced write that nearly all must stay below: etcd's recommendation.
const WRITE_TIME_MAX: Duration = Duration::from_millis(10);
/// Each client needs an open file.
const FILES_MIN: u64 = 65_536;
const NFS: u64 = 0x6969;
const TMPFS: u64 = 0x0102_1994;

pub(super) fn check(config: &Config) -> anyhow::Result<Vec<Finding>> {
    let log_dir = config.wal_dir.as_ref().unwrap_or(&config.data_dir);
    Ok(vec![space(config)?, disk(existing(log_dir)), clock(), files()])
}

/// The store may grow to the quota, and needs some space to rewrite files.
fn space(config: &Config) -> anyhow::Result<Finding> {
    let about = "free space";
    let free = free_bytes(&config.data_dir)?;
    let quota = u64::try_from(config.quota_backend_bytes).unwrap_or(0);
    let mib = |bytes: u64| bytes >> 20;
    Ok(if free < quota {
        let text = format!(
            "{} MiB are free for {}, less than --quota-backend-bytes, {} MiB",
            mib(free),
            config.data_dir.display(),
            mib(quota)
        );
        Finding::new(about, State::Warning, text)
    } else {
        Finding::new(about, State::Good, format!("{} MiB", mib(free)))
    })
}

fn disk(dir: &Path) -> Finding {
    let about = "disk";
    let kind = statfs(dir).map(|found| u64::try_from(found.f_type).unwrap_or(0));
    match kind {
        Ok(TMPFS) => {
            let text = format!("{} is in memory: a reboot loses the data", dir.display());
            return Finding::new(about, State::Problem, text);
        }
        Ok(NFS) => {
            let text = format!("{} is on a network: use a local disk", dir.display());
            return Finding::new(about, State::Warning, text);
        }
        _ => {}
    }
    let mut times = match time_writes(dir) {
        Ok(times) => times,
        Err(error) => {
            let text = format!("cannot write to {}: {error}", dir.display());
            return Finding::new(about, State::Problem, text);
        }
    };
    times.sort_unstable();
    let median = times[times.len() / 2];
    let slow = times[times.len() * 99 / 100];
    let text = format!("a synced write takes {median:.1?}, 1 % take more than {slow:.1?}");
    if slow > WRITE_TIME_MAX {
        let text = format!("{text}; more than {WRITE_TIME_MAX:?} delays all clients");
        return Finding::new(about, State::Warning, text);
    }
    Finding::new(about, State::Good, text)
}

fn time_writes(dir: &Path) -> std::io::Result<Vec<Duration>> {
    let path = dir.join(format!("drystone-doctor-{}", std::process::id()));
    let timed = || {
        let mut file = File::create_new(&path)?;
        let begun = Instant::now();
        let mut times = Vec::new();
        while times.is_empty() || (times.len() < WRITES && begun.elapsed() < WRITES_TIME) {
            let begun = Instant::now();
            file.write_all(&[1; WRITE_BYTES])?;
            file.sync_data()?;
            times.push(begun.elapsed());
        }
        Ok(times)
    };
    let times = timed();
    // The first error is the one to report.
    let _ = fs::remove_file(&path);
    times
}

/// Leases and certificates need the time.
fn clock() -> Finding {
    let about = "clock";
    let args = ["show", "-p", "NTPSynchronized", "--value"];
    let answer = Command::new("timedatectl").args(args).output();
    let answer = answer.ok().filter(|output| output.status.success());
    match answer.as_ref().map(|output| output.stdout.trim_ascii()) {
        Some(b"yes") => Finding::new(about, State::Good, "it is synchronised"),
        Some(b"no") => Finding::new(
            about,
            State::Warning,
            "it is not synchronised: certificates and restores to a point in time may be wrong; run an NTP client",
        ),
        _ => Finding::new(about, State::Good, "timedatectl does not know if it is synchronised"),
    }
}

fn files() -> Finding {
    let about = "open files";
    // The server raises its limit as far as it may.
    match getrlimit(Resource::Nofile).maximum {
        Some(limit) if limit < FILES_MIN => {
            let text =
                format!("at most {limit}, and each client needs one; raise it with LimitNOFILE=");
            Finding::new(about, State::Warning, text)
        }
        Some(limit) => Finding::new(about, State::Good, format!("at most {limit}")),
        None => Finding::new(about, State::Good, "no limit"),
    }
}
