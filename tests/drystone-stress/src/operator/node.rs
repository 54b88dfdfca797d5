//! One member with its disk, and what the operator has done to it.

use super::plan::Mistake;
use crate::volume::{Freeze, Volume};
use anyhow::Context as _;
use drystone_cluster::{Launch, Limits, Member, Place, Program, Stop, free_ports};
use rustix::process::Signal;
use std::net::Ipv4Addr;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;
use tokio::time::Instant;

/// Limit on each thing that must happen. It is long, because the machine may be busy.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(120);

/// What the operator has done to a member's data since all members were last checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Data {
    Intact,
    /// It has damage that the manual promises a repair for.
    Repairable,
    /// It has other damage. The member may stay down.
    Harmed,
    /// The directory is empty or old. The member may stay down.
    Outdated,
    /// The directory comes from a backup, or is an old copy as those of a majority.
    Restored,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Membership {
    Voter,
    /// It was added, and has not served since. Its starts may fail.
    Joining,
    Removed,
}

/// A file that went missing while its member was stopped.
#[derive(Debug)]
pub(super) struct MissingFile {
    pub(super) path: PathBuf,
    /// How many reads the member had answered by then.
    pub(super) answers: u64,
}

#[derive(Debug)]
pub(super) struct Node {
    // In the order in which they must go: a process that waits for a frozen disk cannot be killed.
    pub(super) freeze: Option<Freeze>,
    pub(super) process: Member,
    pub(super) volume: Option<Volume>,

    pub(super) program: Program,
    pub(super) membership: Membership,
    /// Where the others reach it.
    pub(super) peer_url: String,
    /// Its `--initial-advertise-peer-urls`, which the manual does not say to change with the URL.
    pub(super) initial_peer_url: String,
    /// Where it listens for peers.
    pub(super) ip: Ipv4Addr,
    /// What its host name resolves to.
    pub(super) published_ip: Ipv4Addr,
    /// Its `--initial-cluster`, if that does not list the present members.
    pub(super) initial_cluster: Option<String>,
    /// Where it serves metrics without TLS.
    pub(super) metrics_address: String,
    /// How its process ended when the operator last stopped it.
    pub(super) stopped_with: Option<ExitStatus>,
    /// Flags of this member alone.
    pub(super) flags: Vec<String>,
    pub(super) mistake: Option<Mistake>,

    /// When it is started if it does not run, as by a service manager. `None` while it is to stay down.
    pub(super) next_start: Option<Instant>,
    /// How often it has exited by itself since the operator started it.
    pub(super) exits: u32,
    pub(super) is_paused: bool,
    pub(super) sync_delay: Duration,
    pub(super) is_full: bool,
    pub(super) is_read_only: bool,
    /// Whether its disk has failed since all members were last checked.
    pub(super) had_disk_fault: bool,
    /// Whether the last command that met a tight disk was a dry run, or does not check for room.
    pub(super) may_lack_room: bool,

    pub(super) data: Data,
    /// The size of its store when the operator last started it, or damaged a file.
    pub(super) store_bytes: u64,
    pub(super) missing: Option<MissingFile>,
}

pub(super) fn free_address() -> anyhow::Result<String> {
    let ports = free_ports(1).context("cannot find a free loopback port")?;
    Ok(format!("127.0.0.1:{}", ports[0]))
}

impl Node {
    /// The `n`th member, with its files in `dir`. It does not run yet.
    pub(super) fn new(
        program: &Program,
        n: usize,
        (launcher, ip): (Vec<String>, Ipv4Addr),
        dir: &Path,
    ) -> anyhow::Result<Node> {
        let mut place = Place::local(&dir.join(format!("disk{n}")))?;
        place.launcher = launcher;
        place.log_path = dir.join(format!("member{n}.log"));
        let mut metrics_address = free_address()?;
        for address in [&mut place.client_address, &mut place.peer_address, &mut metrics_address] {
            *address = address.replace("127.0.0.1", &ip.to_string());
        }

        let limits = Limits { start: WAIT_MAX, stop: WAIT_MAX, ..Limits::default() };
        let process = Member::new(program, n, place, &Launch { limits, ..Launch::default() });
        Ok(Node {
            peer_url: process.peer_url(),
            initial_peer_url: process.peer_url(),
            ip,
            published_ip: ip,
            initial_cluster: None,
            metrics_address,
            stopped_with: None,
            freeze: None,
            process,
            volume: None,
            program: program.clone(),
            membership: Membership::Removed,
            flags: Vec::new(),
            mistake: None,
            next_start: None,
            exits: 0,
            is_paused: false,
            sync_delay: Duration::ZERO,
            is_full: false,
            is_read_only: false,
            had_disk_fault: false,
            may_lack_room: false,
            data: Data::Intact,
            store_bytes: 0,
            missing: None,
        })
    }

    pub(super) fn listen_peer_address(&self) -> String {
        let (_, port) = self.peer_url.rsplit_once(':').expect("a peer URL has a port");
        format!("{}:{port}", self.ip)
    }

    pub(super) fn data_dir(&self) -> PathBuf {
        self.process.data_dir().to_owned()
    }

    /// A path on its disk, beside the data directory.
    pub(super) fn beside(&self, name: &str) -> PathBuf {
        self.process.data_dir().with_file_name(name)
    }

    pub(super) fn volume(&self) -> anyhow::Result<&Volume> {
        self.volume.as_ref().context("the member has no file system of its own")
    }

    pub(super) fn pause(&mut self) -> anyhow::Result<()> {
        self.is_paused = true;
        Ok(self.process.signal(Signal::STOP)?)
    }

    /// Ends a pause of its process, and a freeze of its disk.
    pub(super) fn thaw(&mut self) -> anyhow::Result<()> {
        self.freeze = None;
        self.is_paused = false;
        Ok(self.process.signal(Signal::CONT)?)
    }

    /// Ends a pause, and whatever keeps it from writing. Repairing a read-only disk stops the member.
    pub(super) async fn mend_disk(&mut self) -> anyhow::Result<()> {
        self.thaw()?;
        if std::mem::take(&mut self.is_read_only) {
            self.stop(Stop::Kill).await?;
            self.volume.iter_mut().try_for_each(Volume::repair)?;
        }
        self.drain()
    }

    /// Makes the operator's own changes to its files survive a power cut.
    pub(super) fn sync(&self) -> anyhow::Result<()> {
        self.volume.iter().try_for_each(Volume::sync)
    }

    pub(super) fn fill_but(&mut self, free_bytes: u64) -> anyhow::Result<()> {
        self.is_full = true;
        self.volume()?.fill_but(free_bytes)
    }

    /// Frees the space that was taken from its disk.
    pub(super) fn drain(&mut self) -> anyhow::Result<()> {
        if std::mem::take(&mut self.is_full) {
            self.volume()?.drain()?;
        }
        Ok(())
    }

    /// Ends its process, and keeps it down.
    pub(super) async fn stop(&mut self, how: Stop) -> anyhow::Result<()> {
        self.next_start = None;
        if how == Stop::Kill {
            // First, so that a paused process does nothing more.
            self.process.signal(Signal::KILL)?;
        }
        self.thaw()?;
        self.stopped_with = self.process.stop(how).await?;
        Ok(())
    }

    /// It must have run until it was stopped, and ended by that signal. After SIGTERM it may also exit with 0.
    pub(super) fn check_end(&self, how: Stop) -> anyhow::Result<()> {
        let signal = if how == Stop::Kill { Signal::KILL } else { Signal::TERM };
        let status = self.stopped_with.context("the member was not running")?;
        let is_clean = (how == Stop::Terminate && status.success())
            || status.signal() == Some(signal.as_raw());
        anyhow::ensure!(is_clean, "it ended with {status}\n{}", self.process.log_tail());
        Ok(())
    }

    pub(super) fn pid(&self) -> anyhow::Result<i32> {
        self.process.pid().context("the member has no process")
    }

    /// The last line of its output, which says why it has exited.
    pub(super) fn last_line(&self) -> String {
        let tail = self.process.log_tail();
        tail.lines().last().unwrap_or_default().chars().take(400).collect()
    }
}
