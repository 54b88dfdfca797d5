//! One member is down for more writes than the log keeps, and must catch up by a snapshot while
//! writes go on: of a small store, or of one of many gigabytes on a disk that is frozen now and then.

mod stalls;

use crate::bulk_writer::BulkWriter;
use crate::members::{applied, catch_up, hashes, leader};
use crate::volume::{Volume, volumes};
use anyhow::Context as _;
use drystone_api::etcdserverpb::MoveLeaderRequest;
use drystone_cluster::process::{self, Memory};
use drystone_cluster::{Cluster, Launch, Limits, Member, Program, Stop};
use stalls::Stalls;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::Instant;

/// How the run is done.
#[derive(Clone, Debug)]
pub struct Config {
    /// Writes while the member is down.
    pub writes: u64,
    /// Log entries that members keep for slow followers.
    pub catchup_entries: u64,
    /// Clients that write at once.
    pub clients: u64,
    /// Keys that are written over and over.
    pub keys: u64,
    /// Bytes of a value.
    pub value_bytes: usize,
    /// How much of each value is random; the rest compresses.
    pub random_percent: u8,
    /// Writes per second while it catches up.
    pub writes_per_second: u32,
    /// Write every key once before anything happens, so that the store has its size.
    pub fill: bool,
    /// For how long its disk is frozen, again and again while it catches up; zero for never. Needs
    /// root and loop devices.
    pub stall: Duration,
    /// The peak of its memory while it catches up over its peak before, at most.
    pub memory_times_max: Option<f64>,
    /// Limit on the writes while it is down.
    pub away_max: Duration,
    /// Limit on catching up.
    pub return_max: Duration,
    /// More flags for every member.
    pub flags: Vec<String>,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            writes: 200_000,
            catchup_entries: 5_000,
            clients: 128,
            keys: 50_000,
            value_bytes: 256,
            random_percent: 100,
            writes_per_second: 300,
            fill: false,
            stall: Duration::ZERO,
            memory_times_max: None,
            away_max: Duration::from_secs(15 * 60),
            return_max: Duration::from_secs(180),
            flags: Vec::new(),
        }
    }
}

impl Config {
    /// A member of a store of so many MiB, while so many MiB a second are written.
    pub fn of_store(mib: u64, mib_per_second: u32) -> Config {
        let value_bytes = 16 << 10;
        let values_per_mib: u32 = 64;
        Config {
            writes: 20_000,
            keys: mib.max(1) * u64::from(values_per_mib),
            value_bytes,
            writes_per_second: mib_per_second.max(1) * values_per_mib,
            fill: true,
            memory_times_max: Some(MEMORY_TIMES_MAX),
            // Bounds for slow disks: 2 MiB a second to fill the store, 4 to send it.
            away_max: Duration::from_secs(15 * 60 + mib / 2),
            return_max: Duration::from_secs(180 + mib / 4),
            ..Config::default()
        }
    }

    fn store_bytes(&self) -> u64 {
        self.keys * self.value_bytes as u64
    }
}

/// What was seen; [`fmt::Display`] prints it as a table.
#[derive(Clone, Debug)]
pub struct Outcome {
    program: String,
    store_bytes: u64,
    value_bytes: usize,
    stalls: u32,
    sendings: usize,
    memory_times_max: Option<f64>,
    writes: u64,
    away: Duration,
    writes_on: u64,
    returned: Duration,
    bytes: Option<u64>,
    data_bytes: u64,
    sender: (Memory, Memory),
    /// The member that was down: before, and while it caught up.
    receiver: (Memory, Memory),
    hashes: Vec<u32>,
    revision: i64,
    line: Option<String>,
    kept: Option<PathBuf>,
}

/// Writes go on for this long after the member has caught up.
const AFTER: Duration = Duration::from_secs(2);
/// Log messages of an installed snapshot, Drystone's and etcd's.
const RECEIVED: [&str; 3] =
    ["installed a snapshot", "received and saved a snapshot", "applied snapshot"];
const SENDING: &str = "sending database snapshot";
const SENT: &str = "sent database snapshot";
/// The limit on a member's memory while it catches up, relative to its peak before: a container with
/// a third of memory to spare must be enough.
const MEMORY_TIMES_MAX: f64 = 1.3;
/// Time of writes at the later pace, before a member's usual memory is read.
const USUAL: Duration = Duration::from_secs(10);

impl Outcome {
    /// What is wrong, if anything.
    pub fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        if self.line.is_none() {
            faults.push("its log has no message about an installed snapshot".to_owned());
        }
        if self.hashes.iter().any(|hash| *hash != self.hashes[0]) {
            faults.push(format!("hashes at revision {}: {:?}", self.revision, self.hashes));
        }
        if self.writes_on == 0 {
            faults.push("no write was acknowledged while it caught up".to_owned());
        }
        if self.sendings > 1 {
            faults.push(format!("{} snapshots were sent, where one is enough", self.sendings));
        }
        if let Some(max) = self.memory_times_max
            && self.memory_times() > max
        {
            let times = self.memory_times();
            faults.push(format!(
                "its memory rose to {times:.2} times its earlier peak, more than {max}"
            ));
        }
        faults
    }

    /// The peak of the member's memory while it came back, over its peak before.
    fn memory_times(&self) -> f64 {
        let (before, after) = self.receiver;
        after.peak as f64 / before.peak.max(1) as f64
    }

    /// Where data and logs are kept, if anything was wrong.
    pub fn kept(&self) -> Option<&Path> {
        self.kept.as_deref()
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mib = |bytes: u64| format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20));
        let (before, after) = self.sender;
        let sent = self.bytes.map_or("unknown".to_owned(), mib);
        for (name, value) in [
            ("figure", "value".to_owned()),
            ("---", "---".to_owned()),
            ("server", self.program.clone()),
            ("keys and values of the store", mib(self.store_bytes)),
            ("writes while it was down", format!("{} in {:.1?}", self.writes, self.away)),
            ("caught up with the leader after", format!("{:.2?}", self.returned)),
            ("writes acknowledged meanwhile", {
                let bytes = self.writes_on * self.value_bytes as u64;
                let pace = mib(bytes / self.returned.as_secs().max(1));
                format!("{}, {pace} a second", self.writes_on)
            }),
            ("its disk was frozen", format!("{} time(s)", self.stalls)),
            ("snapshots sent", self.sendings.to_string()),
            ("bytes of the last", sent),
            ("its data directory", mib(self.data_bytes)),
            ("sender's memory before", mib(before.now)),
            ("sender's peak while sending", mib(after.peak)),
            ("receiver's peak before", mib(self.receiver.0.peak)),
            ("receiver's peak while it caught up", mib(self.receiver.1.peak)),
            ("the second over the first", format!("{:.2}", self.memory_times())),
            ("hashes", format!("{:?} at revision {}", self.hashes, self.revision)),
            ("log message of the snapshot", self.line.clone().unwrap_or_else(|| "none".into())),
        ] {
            writeln!(f, "| {name} | {value} |")?;
        }
        for fault in self.faults() {
            writeln!(f, "| FAULT | {fault} |")?;
        }
        Ok(())
    }
}

/// Runs it, with its progress on standard error.
///
/// # Errors
/// What kept it from coming to an end; data and logs are kept then too.
pub async fn run(program: &Program, config: &Config) -> anyhow::Result<Outcome> {
    let launch = Launch {
        members: 3,
        flags: flags(program, config),
        limits: Limits { start: config.return_max, ..Limits::default() },
        ..Launch::default()
    };
    // Declared before the cluster, so that it is dropped after it.
    let mut dir = None;
    let mut disks = Vec::new();
    let mut cluster = if config.stall.is_zero() {
        Cluster::start(program, &launch).await?
    } else {
        let made = tempfile::Builder::new().prefix("drystone-rejoin-").tempdir()?;
        // Space for the store, the snapshot that is received, and old files of compactions.
        let bytes = 4 * config.store_bytes() + (4 << 30);
        let (made_disks, places) = volumes(made.path(), 1, bytes)?;
        (dir, disks) = (Some(made), made_disks);
        Cluster::start_on(program, &launch, places, None).await?
    };
    let done = rejoin(program, config, &mut cluster, &disks).await;
    let mut keep = || dir.take().map(TempDir::keep).or_else(|| cluster.keep());
    match done {
        Ok(outcome) if outcome.faults().is_empty() => Ok(outcome),
        Ok(outcome) => Ok(Outcome { kept: keep(), ..outcome }),
        Err(error) => {
            let kept = keep().unwrap_or_default();
            Err(error.context(format!("data and logs are kept in {}", kept.display())))
        }
    }
}

fn flags(program: &Program, config: &Config) -> Vec<String> {
    // etcd 3.5 and older have it as an experiment.
    let old = program.kind() == "etcd" && program.version() < "3.6";
    let name =
        if old { "--experimental-snapshot-catchup-entries" } else { "--snapshot-catchup-entries" };
    let mut flags = vec![name.to_owned(), config.catchup_entries.to_string()];
    if old {
        // Its log is cut when it makes a snapshot, which is every 100,000 entries by default.
        flags.extend(["--snapshot-count".to_owned(), "10000".to_owned()]);
    }
    if config.fill {
        let quota = (4 * config.store_bytes()).max(2 << 30);
        flags.extend(["--quota-backend-bytes".to_owned(), quota.to_string()]);
    }
    flags.extend(config.flags.iter().cloned());
    flags
}

async fn rejoin(
    program: &Program,
    config: &Config,
    cluster: &mut Cluster,
    disks: &[Volume],
) -> anyhow::Result<Outcome> {
    let endpoints = cluster.endpoints();
    let disk = disks.first();
    let is_on_disk =
        |member: &Member| disk.is_some_and(|it| member.data_dir().starts_with(it.root()));
    let down = cluster.members().iter().position(is_on_disk).unwrap_or(0);
    if leader(&endpoints).await.context("no leader")?.member == down {
        let target_id = cluster.members()[(down + 1) % endpoints.len()].id();
        cluster.members()[down].client().move_leader(MoveLeaderRequest { target_id }).await?;
    }
    let others: Vec<String> =
        endpoints.iter().filter(|other| **other != endpoints[down]).cloned().collect();
    let writer = BulkWriter::new(&others, config.keys, config.value_bytes)
        .with_random_percent(config.random_percent);
    let usual = usual(config, &writer, &cluster.members()[down]).await?;
    let filled = writer.begun();
    cluster.member_mut(down).stop(Stop::Kill).await?;
    eprintln!("rejoin: {} is down, {} writes begin", endpoints[down], config.writes);

    let begun = Instant::now();
    writer.within(config.away_max, filled + config.writes, config.clients).await?;
    let took_away = begun.elapsed();

    let leader = leader(&endpoints).await.context("no leader")?.member;
    let sender_pid = cluster.members()[leader].pid().context("the leader has no process")?;
    let before = process::memory(sender_pid);
    process::reset_peak(sender_pid).context("cannot reset the peak of the leader's memory")?;
    let goal = applied(&endpoints[leader]).await?;
    eprintln!("rejoin: {took_away:.1?}; it starts again, and must reach index {goal} under writes");
    let writers = writer.write_at(config.writes_per_second);
    let acks = writer.acks.load(Ordering::Relaxed);
    let begun = Instant::now();
    cluster.member_mut(down).spawn()?;
    let stalls = disk.map(|disk| Stalls::begin(disk, config.stall)).transpose()?;
    catch_up(cluster, down, goal, config.return_max).await?;
    let returned = begun.elapsed();
    let stalls = stalls.map_or(Ok(0), Stalls::end)?;
    let writes_on = writer.acks.load(Ordering::Relaxed) - acks;
    eprintln!("rejoin: it has caught up after {returned:.2?}");
    tokio::time::sleep(AFTER).await;
    writer.stop(writers).await?;

    let member = &cluster.members()[down];
    let receiver = process::memory(member.pid().context("it has no process")?);
    let (revision, hashes) = hashes(&endpoints).await?;
    let sent: Vec<String> =
        cluster.members().iter().filter_map(|m| last_line(m.log_path(), &[SENT])).collect();
    Ok(Outcome {
        program: program.title(),
        store_bytes: if config.fill { config.store_bytes() } else { 0 },
        value_bytes: config.value_bytes,
        stalls,
        sendings: cluster.members().iter().map(|m| count_lines(m.log_path(), SENDING)).sum(),
        memory_times_max: config.memory_times_max,
        writes: config.writes,
        away: took_away,
        writes_on,
        returned,
        bytes: sent.iter().find_map(|line| number_after(line, "bytes")),
        data_bytes: process::bytes_below(member.data_dir()),
        sender: (before, process::memory(sender_pid)),
        receiver: (usual, receiver),
        hashes,
        revision,
        line: last_line(member.log_path(), &RECEIVED),
        kept: None,
    })
}

/// Fills the store, writes at the later pace for a while, and reads the member's memory.
async fn usual(config: &Config, writer: &BulkWriter, member: &Member) -> anyhow::Result<Memory> {
    let pid = member.pid().context("the member has no process")?;
    if config.fill {
        eprintln!("rejoin: the store is filled with {} MiB", config.store_bytes() >> 20);
        writer.within(config.away_max, config.keys, config.clients).await?;
        process::reset_peak(pid).context("cannot reset the peak of the member's memory")?;
        let writers = writer.write_at(config.writes_per_second);
        tokio::time::sleep(USUAL).await;
        writer.stop(writers).await?;
    }
    Ok(process::memory(pid))
}

/// The last line of a log that contains one of these texts.
fn last_line(log: &Path, texts: &[&str]) -> Option<String> {
    let bytes = std::fs::read(log).ok()?;
    let log = String::from_utf8_lossy(&bytes);
    let line = log.lines().rev().find(|line| texts.iter().any(|text| line.contains(text)))?;
    Some(line.to_owned())
}

fn count_lines(log: &Path, text: &str) -> usize {
    let bytes = std::fs::read(log).unwrap_or_default();
    String::from_utf8_lossy(&bytes).lines().filter(|line| line.contains(text)).count()
}

/// The number that a log line gives a field: `bytes=7`, `"bytes":7`, `"bytes":"7"`.
fn number_after(line: &str, field: &str) -> Option<u64> {
    line.match_indices(field).find_map(|(at, _)| {
        let rest = line[at + field.len()..].trim_start_matches(['"', ':', '=', ' ']);
        let digits = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
        rest[..digits].parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_in_log_lines() {
        for line in [
            r#"{"msg":"sent database snapshot","bytes":4096,"took":"1s"}"#,
            "INFO sent database snapshot bytes=4096 took=1s",
            r#"{"bytes-size":"12","bytes":"4096"}"#,
        ] {
            assert_eq!(number_after(line, "bytes"), Some(4096), "{line}");
        }
        assert_eq!(number_after("sent database snapshot", "bytes"), None);
        assert_eq!(number_after("bytes=", "bytes"), None);
    }

    #[test]
    fn lines_of_logs() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("log");
        std::fs::write(&log, "a\nb installed a snapshot 1\nc\nd installed a snapshot 2\ne")
            .unwrap();
        assert_eq!(last_line(&log, &RECEIVED).as_deref(), Some("d installed a snapshot 2"));
        assert_eq!(last_line(&log, &[SENT]), None);
        assert_eq!(last_line(&dir.path().join("none"), &RECEIVED), None);
    }

    #[test]
    fn what_counts_as_wrong() {
        let right = Outcome {
            program: "x".into(),
            store_bytes: 0,
            value_bytes: 256,
            stalls: 0,
            sendings: 1,
            memory_times_max: Some(1.3),
            writes: 1,
            away: Duration::ZERO,
            writes_on: 1,
            returned: Duration::ZERO,
            bytes: None,
            data_bytes: 0,
            sender: Default::default(),
            receiver: (Memory { now: 10, peak: 10 }, Memory { now: 9, peak: 13 }),
            hashes: vec![7, 7, 7],
            revision: 2,
            line: Some("installed a snapshot".into()),
            kept: None,
        };
        assert_eq!(right.faults(), [] as [&str; 0]);
        for wrong in [
            Outcome { hashes: vec![7, 7, 8], ..right.clone() },
            Outcome { writes_on: 0, ..right.clone() },
            Outcome { line: None, ..right.clone() },
            Outcome { sendings: 2, ..right.clone() },
            Outcome { memory_times_max: Some(1.2), ..right.clone() },
        ] {
            assert_eq!(wrong.faults().len(), 1);
            assert!(wrong.to_string().contains("FAULT"));
        }
    }
}
