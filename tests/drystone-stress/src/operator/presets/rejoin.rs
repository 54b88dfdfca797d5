//! One member is down for more writes than the log keeps, and must catch up by a snapshot while
//! writes go on: of a small store, or of one of many gigabytes on a disk that is frozen now and then.

use crate::members::retrying_client;
use crate::operator::cluster::{Operator, Setup};
use crate::operator::plan::{Fault, Step, Who};
use crate::options::Server;
use crate::report::{Report, mib};
use crate::traffic::Traffic;
use anyhow::{Context as _, ensure};
use drystone_cluster::{Program, Stop, process};
use futures::FutureExt as _;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The member that is stopped.
const DOWN: usize = 0;
/// Clients that write at once.
const CLIENTS: usize = 128;
/// With `--store-mib`, values have 16 KiB.
const VALUES_PER_MIB: u32 = 64;
/// The disk works for this long between two freezes, and before the first.
const DISK_WORKS: Duration = Duration::from_secs(5);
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

/// The options of the subcommand.
#[derive(Clone, Debug, clap::Parser)]
pub struct Config {
    #[command(flatten)]
    server: Server,
    /// Writes while the member is down. Otherwise 200000, or 20000 with --store-mib, whose values
    /// are larger.
    #[arg(long)]
    writes: Option<u64>,
    /// MiB of keys and values in the store before the member is stopped. With this option the
    /// member's memory must stay below 1.3 times its earlier peak while it catches up, and one
    /// snapshot must be enough.
    #[arg(long)]
    store_mib: Option<u64>,
    /// MiB written per second while it catches up.
    #[arg(long, default_value_t = 5, requires = "store_mib")]
    mib_per_second: u32,
    /// How much of each value is random; the rest compresses. The run needs about four times this
    /// share of the store on disk.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u8).range(1..=100))]
    random_percent: u8,
    /// Seconds for which its disk is frozen, again and again while it catches up; 0 for never. Needs
    /// root and loop devices.
    #[arg(long, default_value_t = 0)]
    stall_seconds: u64,
    /// Log entries that members keep for slow followers.
    #[arg(long, default_value_t = 5_000)]
    catchup_entries: u64,
}

impl Config {
    /// The size that the store is filled to first; 0 if it starts empty.
    fn fill_mib(&self) -> u64 {
        self.store_mib.map_or(0, |mib| mib.max(1))
    }

    fn value_bytes(&self) -> usize {
        if self.store_mib.is_some() { (1 << 20) / VALUES_PER_MIB as usize } else { 256 }
    }

    fn writes_per_second(&self) -> u32 {
        if self.store_mib.is_some() { self.mib_per_second.max(1) * VALUES_PER_MIB } else { 300 }
    }

    fn setup(&self, program: &Program) -> Setup {
        let is_old = program.kind() == "etcd" && program.version() < "3.6";
        let catchup = format!("--snapshot-catchup-entries={}", self.catchup_entries);
        let quota = format!("--quota-backend-bytes={}", (4 * self.fill_mib()).max(2048) << 20);

        let mut flags = vec![catchup.as_str()];
        // An old etcd truncates its log only at a snapshot, by default every 100,000 entries.
        flags.extend(is_old.then_some("--snapshot-count=10000"));
        flags.extend(self.store_mib.map(|_| quota.as_str()));

        // Space for the store, the snapshot that is received, and old files of compactions.
        let volume_bytes = (self.stall_seconds > 0).then_some((4 * self.fill_mib() + 4096) << 20);
        Setup { volume_bytes, ..Setup::new(program, 3, &self.server.flags_after(&flags)) }
    }
}

/// Runs it, with its progress on standard error.
///
/// # Errors
/// The cluster cannot be started. Later errors are in the [`Report`].
pub async fn run(config: &Config) -> anyhow::Result<Report> {
    let program = config.server.program()?;
    Operator::report(config.setup(&program), async |operator, report| {
        report.figure("server", program.title());
        rejoin(config, operator, report).await
    })
    .await
}

/// Fills the store, kills the member, and writes on. Returns the writer and the member's peak memory.
async fn fall_behind(
    config: &Config,
    operator: &mut Operator,
    report: &mut Report,
) -> anyhow::Result<(Traffic, u64)> {
    if operator.until_there_is_a_leader().await? == DOWN {
        operator.move_leader(DOWN + 1).await?;
    }
    let mut endpoints = operator.endpoints(&operator.members());
    let down = endpoints.remove(DOWN);
    let pid = operator.nodes[DOWN].pid()?;

    let fills = config.store_mib.is_some();
    let keys = if fills { config.fill_mib() * u64::from(VALUES_PER_MIB) } else { 50_000 };
    let mut writer = Traffic::new(retrying_client(&endpoints), "bulk", keys, config.value_bytes());
    writer.random_bytes = config.value_bytes() * usize::from(config.random_percent) / 100;
    // This allows for a disk that writes only 2 MiB/s.
    let time_max = Duration::from_secs(15 * 60 + config.fill_mib() / 2);
    if fills {
        eprintln!("rejoin: the store is filled with {} MiB", config.fill_mib());
        writer.fill(keys, CLIENTS, time_max).await?;
        process::reset_peak(pid).context("cannot reset the peak of the member's memory")?;
        writer.write_during(config.writes_per_second(), sleep(USUAL).map(Ok)).await?;
    }
    let usual = process::memory(pid).peak;

    operator.nodes[DOWN].stop(Stop::Kill).await?;
    let writes = config.writes.unwrap_or(if fills { 20_000 } else { 200_000 });
    eprintln!("rejoin: {down} is down, {writes} writes begin");
    let begun = Instant::now();
    writer.fill(writes, CLIENTS, time_max).await?;

    report.figure("keys and values of the store", mib(config.fill_mib() << 20));
    report.figure("writes while it was down", format!("{writes} in {:.1?}", begun.elapsed()));
    Ok((writer, usual))
}

async fn rejoin(
    config: &Config,
    operator: &mut Operator,
    report: &mut Report,
) -> anyhow::Result<()> {
    let (writer, usual) = fall_behind(config, operator, report).await?;
    let leader = operator.until_there_is_a_leader().await?;
    let sender = operator.nodes[leader].pid()?;
    let sender_before = process::memory(sender).now;
    process::reset_peak(sender).context("cannot reset the peak of the leader's memory")?;
    let goal = operator.status(leader).await?.raft_applied_index;
    eprintln!("rejoin: it starts again, and must reach index {goal} under writes");

    let returning = async {
        drop(writer.take());
        let begun = Instant::now();
        let stalls = catch_up(config, operator).await?;
        let seen = (begun.elapsed(), writer.take().count() as u64, stalls);
        eprintln!("rejoin: it has caught up after {:.2?}", begun.elapsed());
        sleep(AFTER).await;
        Ok(seen)
    };
    let (took, writes_on, stalls) =
        writer.write_during(config.writes_per_second(), returning).await?;

    let peak = process::memory(operator.nodes[DOWN].pid()?).peak;
    let (revision, hash) = operator.check_hashes(None).await?;
    let member = &operator.nodes[DOWN].process;
    let logs = || operator.nodes.iter().map(|node| node.process.log_path());
    let sendings: usize = logs().map(|log| lines_with(log, &[SENDING]).len()).sum();
    let sent = logs().find_map(|log| number_after(&lines_with(log, &[SENT]).pop()?, "bytes"));
    let pace = mib(writes_on * config.value_bytes() as u64 / took.as_secs().max(1));

    report.figure("caught up with the leader after", format!("{took:.2?}"));
    report.figure("writes acknowledged meanwhile", format!("{writes_on}, {pace} a second"));
    report.figure("its disk was frozen", format!("{stalls} time(s)"));
    report.figure("hashes", format!("{:?} at revision {revision}", [hash; 3]));
    report.figure("snapshots sent", sendings);
    report.figure("bytes of the last", sent.map_or("unknown".to_owned(), mib));
    report.figure("its data directory", mib(process::bytes_below(member.data_dir())));
    report.figure("sender's memory before", mib(sender_before));
    report.figure("sender's peak while sending", mib(process::memory(sender).peak));
    report.figure("receiver's peak before", mib(usual));
    report.figure("receiver's peak while it caught up", mib(peak));

    let times = peak as f64 / usual.max(1) as f64;
    let line = lines_with(member.log_path(), &RECEIVED).pop();
    report.figure("the second over the first", format!("{times:.2}"));
    report.figure("log message of the snapshot", line.as_deref().unwrap_or("none"));

    report.require(line.is_some(), "its log has no message about an installed snapshot");
    report.require(writes_on > 0, "no write was acknowledged while it caught up");
    report.require(sendings <= 1, format!("{sendings} snapshots were sent, where one is enough"));
    let rise =
        format!("its memory rose to {times:.2} times its earlier peak, above {MEMORY_TIMES_MAX}");
    report.require(config.store_mib.is_none() || times <= MEMORY_TIMES_MAX, rise);
    Ok(())
}

/// Starts the member, and freezes its disk repeatedly until it serves. Returns how often.
async fn catch_up(config: &Config, operator: &mut Operator) -> anyhow::Result<u64> {
    // This allows for a disk that receives only 4 MiB/s.
    let until = Instant::now() + Duration::from_secs(180 + config.fill_mib() / 4);
    let (clients, member) = (operator.clients.clone(), Who::Member(DOWN));
    let serves = async {
        while let Err(error) = clients.read(DOWN).await {
            ensure!(Instant::now() < until, "it does not catch up: {error:#}");
            sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    };

    let mut round = vec![Step::Resume(member), Step::Wait(DISK_WORKS)];
    if config.stall_seconds > 0 {
        let stall = Duration::from_secs(config.stall_seconds);
        round.extend([Step::Fault(member, Fault::HungDisk), Step::Wait(stall)]);
    }
    let faults = async {
        loop {
            operator.steps(&round).await?;
            ensure!(operator.nodes[DOWN].exits == 0, "it has exited");
        }
    };
    tokio::select! {
        served = serves => served?,
        failed = faults => return failed,
    }
    operator.resume(DOWN).await.map(|()| clients.count(Fault::HungDisk.name()))
}

/// The lines of a log that contain one of these texts.
fn lines_with(log: &Path, texts: &[&str]) -> Vec<String> {
    let bytes = std::fs::read(log).unwrap_or_default();
    let has_text = |line: &&str| texts.iter().any(|text| line.contains(text));
    String::from_utf8_lossy(&bytes).lines().filter(has_text).map(str::to_owned).collect()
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
        assert_eq!(lines_with(&log, &RECEIVED).pop().as_deref(), Some("d installed a snapshot 2"));
        assert_eq!(lines_with(&log, &[SENT]).pop(), None);
        assert_eq!(lines_with(&dir.path().join("none"), &RECEIVED).pop(), None);
    }
}
