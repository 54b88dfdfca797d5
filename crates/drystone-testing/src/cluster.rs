//! Real members in this process.

use crate::member::{Member, Port};
use crate::memory::Memory;
use anyhow::{Context as _, ensure};
use drystone_client::{Client, Config};
use drystone_server::{Error, Server, Settings, Storage};
use futures::FutureExt as _;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// How long members may take to serve, and how often that is checked.
const READY_MAX: Duration = Duration::from_secs(30);
const READY_POLL: Duration = Duration::from_millis(1);
/// How long the first election may take before it is started again. It doubles each time.
const CAMPAIGN_PAUSE: Duration = Duration::from_millis(20);
/// Where a cluster in memory keeps its few files, so that their syncs take no time.
const MEMORY_DIR: &str = "/dev/shm";

/// A running cluster, with members numbered from 0. Dropping it stops the members and removes their
/// data.
///
/// All methods block. As in any Drystone server, a disk failure exits the process.
#[derive(Debug)]
pub struct Cluster {
    members: Vec<Member>,
    /// For clients and for peers.
    ports: Vec<[Port; 2]>,
    _dir: TempDir,
}

/// The settings of a [`Cluster`]. By default it has one member, in memory.
#[derive(Clone, Debug)]
#[must_use]
pub struct Builder {
    members: usize,
    flags: Vec<String>,
    is_in_memory: bool,
}

impl Builder {
    /// Sets the number of members.
    pub fn members(self, members: usize) -> Self {
        Self { members, ..self }
    }

    /// Adds a flag to every member, such as `--max-txn-ops=1000`. Names, URLs and directories are
    /// already set. `ETCD_*` environment variables are ignored. With several members, each appends
    /// its name to `--audit-log-path`, as in `audit.log.m0`.
    pub fn flag(mut self, flag: impl Into<String>) -> Self {
        self.flags.push(flag.into());
        self
    }

    /// Keeps the data in a temporary directory, with RocksDB and real syncs.
    #[cfg(feature = "rocksdb")]
    pub fn on_disk(self) -> Self {
        Self { is_in_memory: false, ..self }
    }

    /// Starts the members, and waits until all of them are ready.
    ///
    /// # Errors
    /// Fails if a flag is invalid or a resource cannot be created.
    pub fn start(self) -> Result<Cluster, Error> {
        Ok(self.start_members()?)
    }

    fn start_members(self) -> anyhow::Result<Cluster> {
        ensure!(self.members > 0, "a cluster needs at least one member");
        let in_memory = self.is_in_memory.then(|| TempDir::new_in(MEMORY_DIR).ok()).flatten();
        let dir = in_memory
            .map_or_else(TempDir::new, Ok)
            .context("cannot create a temporary directory")?;
        let ports = (0..self.members).map(|_| Ok([Port::reserve()?, Port::reserve()?]));
        let ports: Vec<_> =
            ports.collect::<std::io::Result<_>>().context("cannot find free ports")?;
        let members = (0..self.members).map(|n| self.member(n, &ports, &dir));
        let mut cluster = Cluster { members: members.collect::<Result<_, _>>()?, ports, _dir: dir };
        off_runtime(|| cluster.members.iter_mut().try_for_each(Member::start))?;
        cluster.wait_until_ready(cluster.members[0].server())?;
        Ok(cluster)
    }

    fn member(&self, n: usize, ports: &[[Port; 2]], dir: &TempDir) -> anyhow::Result<Member> {
        let [client, peer] = ports[n].each_ref().map(|port| &port.url);
        let all = ports.iter().enumerate().map(|(n, [_, peer])| format!("m{n}={}", peer.url));
        let own = [
            format!("--name=m{n}"),
            format!("--data-dir={}/m{n}", dir.path().display()),
            format!("--listen-client-urls={client}"),
            format!("--advertise-client-urls={client}"),
            format!("--listen-peer-urls={peer}"),
            format!("--initial-advertise-peer-urls={peer}"),
            format!("--initial-cluster={}", Vec::from_iter(all).join(",")),
            // The lowest cost, since a hash takes seconds without optimisation.
            "--bcrypt-cost=4".to_owned(),
        ];
        let mut flags = Vec::from_iter(own.into_iter().chain(self.flags.iter().cloned()));
        let mut settings = Settings::parse(&flags, [])?;
        if self.members > 1
            && let Some(audit) = &settings.config().audit
        {
            // The last value of a flag applies.
            flags.push(format!("--audit-log-path={}.m{n}", audit.path.display()));
            settings = Settings::parse(&flags, [])?;
        }

        let storage = self.is_in_memory.then(|| Arc::new(Memory::new()) as Arc<dyn Storage>);
        Ok(Member::new(settings, storage))
    }
}

impl Cluster {
    /// Starts this many members, with their data in memory.
    ///
    /// # Panics
    /// If they cannot start. [`Builder::start`] returns the error instead.
    #[must_use = "the members stop when this is dropped"]
    pub fn start(members: usize) -> Cluster {
        Cluster::builder().members(members).start().expect("cannot start a cluster")
    }

    /// Returns a builder for a cluster with custom settings.
    pub fn builder() -> Builder {
        Builder { members: 1, flags: Vec::new(), is_in_memory: true }
    }

    /// The first member's client URL, such as `http://127.0.0.1:40213`.
    pub fn endpoint(&self) -> &str {
        &self.ports[0][0].url
    }

    /// The client URL of each member. The URLs stay the same across restarts.
    pub fn endpoints(&self) -> Vec<&str> {
        self.ports.iter().map(|[client, _]| client.url.as_str()).collect()
    }

    /// Returns a new client that connects to all members.
    pub fn client(&self) -> Client {
        Config::parse(self.endpoints()).and_then(Client::new).expect("the URLs are valid")
    }

    /// The index of the leader, ignoring members that are paused or cut off. `None` during an
    /// election.
    pub fn leader(&self) -> Option<usize> {
        self.members.iter().position(|member| member.server().is_some_and(Server::is_leader))
    }

    /// Stops a member as if its process had crashed. Its connections break, and its data is kept.
    pub fn kill(&mut self, member: usize) {
        off_runtime(|| self.members[member].kill());
    }

    /// Makes a member unresponsive to clients and peers until it is resumed or restarted. Its
    /// connections stay open, as after `SIGSTOP`, but its raft timers keep running.
    pub fn pause(&mut self, member: usize) {
        self.members[member].pause();
    }

    /// Cuts a member off from its peers, until it is resumed or restarted. Clients still reach it.
    pub fn cut_off(&mut self, member: usize) {
        self.members[member].link.cut();
    }

    /// Undoes [`Cluster::pause`] and [`Cluster::cut_off`]. Does not wait for the member to catch
    /// up.
    pub fn resume(&mut self, member: usize) {
        self.members[member].resume();
    }

    /// Restarts a member with its existing data, killing it first if it is running. If a majority
    /// is then running, waits until all running members are ready. Startup may also wait 10 s for a
    /// member that is paused or cut off.
    ///
    /// # Errors
    /// Fails if the member does not start or become ready.
    pub fn restart(&mut self, member: usize) -> Result<(), Error> {
        off_runtime(|| self.members[member].start())?;
        if self.servers().count() > self.members.len() / 2 {
            self.wait_until_ready(None)?;
        }
        Ok(())
    }

    fn servers(&self) -> impl Iterator<Item = &Server> {
        self.members.iter().filter_map(Member::server)
    }

    /// `candidate` starts elections meanwhile. A short election timeout would do that too, but would
    /// also change the leader whenever the machine is busy.
    fn wait_until_ready(&self, candidate: Option<&Server>) -> anyhow::Result<()> {
        let began = Instant::now();
        let mut campaign_at = Duration::ZERO;
        let is_ready =
            |server: &Server| tokio::task::unconstrained(server.ready()).now_or_never().is_some();
        while !self.servers().all(is_ready) {
            ensure!(
                began.elapsed() < READY_MAX,
                "the members did not become ready within {READY_MAX:?}"
            );
            if let Some(candidate) = candidate
                && began.elapsed() >= campaign_at
            {
                candidate.campaign();
                campaign_at = 2 * began.elapsed() + CAMPAIGN_PAUSE;
            }
            std::thread::sleep(READY_POLL);
        }
        Ok(())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        off_runtime(|| self.members.iter_mut().for_each(Member::kill));
    }
}

/// Runs `work` on another thread, because the caller's may belong to a runtime.
fn off_runtime<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| scope.spawn(work).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
