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

pub(super) fn check(config: &Config, flags: &[String]) -> anyhow::Result<Vec<Finding>> {
    let log_dir = config.wal_dir.as_ref().unwrap_or(&config.data_dir);
    Ok(vec![space(config, flags)?, disk(existing(log_dir)), clock(), files()])
}

/// The store may grow to the quota, and needs some space to rewrite files.
fn space(config: &Config, flags: &[String]) -> anyhow::Result<Finding> {
    let about = "free space";
    let free = free_bytes(&config.data_dir)?;
    let quota = u64::try_from(config.quota_backend_bytes).unwrap_or(0);
    let mib = |bytes: u64| bytes >> 20;
    Ok(if free < quota {
        let text = format!(
            "only {} MiB are free for {}, which is less than --quota-backend-bytes ({})",
            mib(free),
            config.data_dir.display(),
            typed_quota(flags, quota)
        );
        Finding::new(about, State::Warning, text)
    } else {
        Finding::new(about, State::Good, format!("{} MiB", mib(free)))
    })
}

/// The quota as the user typed it in a flag, a variable or the configuration file.
fn typed_quota(flags: &[String], bytes: u64) -> String {
    let in_settings_dir = || setting(flags, "settings-dir").map(|dir| dir + "/drystone.yaml");
    let file = setting(flags, "config-file").or_else(in_settings_dir);
    let file = file.and_then(|path| fs::read_to_string(path).ok()).unwrap_or_default();
    let in_file = file.lines().find_map(|line| {
        let value = line.strip_prefix("quota-backend-bytes:")?.split('#').next()?;
        Some(value.trim().trim_matches(['"', '\'']).to_owned())
    });

    // Only a text that gives the effective quota is used, so precedence does not matter here.
    let is_quota = |text: &String| {
        text.ends_with(char::is_alphabetic) && drystone_go::read::size(text) == Ok(bytes)
    };
    let mut typed = setting(flags, "quota-backend-bytes").into_iter().chain(in_file);
    typed.find(is_quota).unwrap_or_else(|| format!("{bytes} bytes"))
}

/// The unparsed value of a server flag, or else of its environment variable.
fn setting(flags: &[String], name: &str) -> Option<String> {
    let in_flags = flags.iter().enumerate().rev().find_map(|(at, flag)| {
        match flag.trim_start_matches('-').strip_prefix(name)? {
            "" => flags.get(at + 1).cloned(),
            rest => rest.strip_prefix('=').map(str::to_owned),
        }
    });
    let variable = format!("ETCD_{}", name.to_uppercase().replace('-', "_"));
    in_flags.or_else(|| std::env::var(variable).ok())
}

fn disk(dir: &Path) -> Finding {
    let about = "disk";
    let kind = statfs(dir).map(|found| u64::try_from(found.f_type).unwrap_or(0));
    match kind {
        Ok(TMPFS) => {
            let text =
                format!("{} is on tmpfs, so the data would be lost on reboot", dir.display());
            return Finding::new(about, State::Problem, text);
        }
        Ok(NFS) => {
            let text = format!("{} is on NFS; use a local disk", dir.display());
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
    let text = format!("synced write latency is {median:.1?} (median) and {slow:.1?} (p99)");
    if slow > WRITE_TIME_MAX {
        let text = format!("{text}; latency above {WRITE_TIME_MAX:?} slows down all clients");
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
        Some(b"yes") => Finding::new(about, State::Good, "synchronized"),
        Some(b"no") => Finding::new(
            about,
            State::Warning,
            "not synchronized, which can break certificate validation and point-in-time \
             restores; run an NTP client",
        ),
        _ => Finding::new(
            about,
            State::Good,
            "synchronization status is not available from timedatectl",
        ),
    }
}

fn files() -> Finding {
    let about = "open files";
    // The server raises its limit as far as it may.
    match getrlimit(Resource::Nofile).maximum {
        Some(limit) if limit < FILES_MIN => {
            let text = format!(
                "the limit is {limit}, and each client connection needs one open file; \
                 raise the limit with LimitNOFILE="
            );
            Finding::new(about, State::Warning, text)
        }
        Some(limit) => Finding::new(about, State::Good, format!("the limit is {limit}")),
        None => Finding::new(about, State::Good, "no limit"),
    }
}
