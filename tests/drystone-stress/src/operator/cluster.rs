//! The operator's cluster: it starts members, and checks them whenever it waits.

use super::catalog::Coverage;
use super::clients::{Clients, Endpoint, Load};
use super::files;
use super::gray::Observation;
use super::network::Network;
use super::node::{Data, Membership, Node, free_address};
use super::patience;
use super::plan::{Mistake, Options, Order, Overlap, Security, Source, Who};
use super::property::Property;
use super::security::{CHEAP_PASSWORDS, Certificates, ROOT, SERVER_FILES};
use super::tasks::Tenant;
use crate::members::leader;
use crate::tools;
use crate::volume::{PROGRAMS, Volume};
use anyhow::{Context as _, anyhow};
use drystone_api::etcdserverpb as pb;
use drystone_cluster::{Program, describe};
use drystone_judge::promises::{Census, LIVE_BYTES, Promise};
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

const POLL: Duration = Duration::from_millis(100);
/// A member that exits is started again after this pause, times the number of its exits.
const RESTART_PAUSE: Duration = Duration::from_secs(1);
const RESTART_PAUSE_MAX: Duration = Duration::from_secs(10);
const TIMING: [&str; 2] = ["--heartbeat-interval=", "--election-timeout="];
pub(super) const VOLUME_BYTES: u64 = 512 << 20;
/// Breaking these does not confuse the clients, so the run continues, and one bug does not hide the next.
const SURVIVABLE: [Promise; 8] = [
    Promise::ModRevisionsRise,
    Promise::OneLockHolder,
    Promise::HonestCommands,
    Promise::TenantsApart,
    Promise::OwnedKeysStay,
    Promise::RevokedStaysRevoked,
    Promise::EtcdAgrees,
    Promise::StreamsEnd,
];

/// The cluster that a run begins with.
#[derive(Clone, Debug)]
pub(super) struct Setup {
    pub(super) program: Program,
    pub(super) etcd: Option<Program>,
    pub(super) members: usize,
    pub(super) options: Options,
    /// More flags for every member.
    pub(super) flags: Vec<String>,
    /// The size of each member's own file system, which needs root.
    pub(super) volume_bytes: Option<u64>,
    /// Gives each member a namespace. Without it, all members use the loopback interface.
    pub(super) network: Option<Arc<Network>>,
    /// The directory of the compiled fault injectors.
    pub(super) injectors: Option<PathBuf>,
    /// Whether the program is the etcd of a comparison. Only its responses are checked.
    pub(super) is_baseline: bool,
    pub(super) load: Load,
    pub(super) coverage: Arc<Coverage>,
}

impl Setup {
    /// Members in plain directories, with their default flags, and without clients.
    pub(super) fn new(program: &Program, members: usize, flags: &[String]) -> Setup {
        Setup {
            program: program.clone(),
            etcd: None,
            members,
            options: Options::default(),
            flags: flags.to_vec(),
            volume_bytes: None,
            network: None,
            injectors: None,
            is_baseline: false,
            load: Load::default(),
            coverage: Arc::default(),
        }
    }

    /// Adds the judged workload.
    pub(super) fn with_load(self) -> Setup {
        // A deposed etcd ends leases early, and a native snapshot is not a database file.
        let locks = self.program.kind() != "etcd";
        let is_native = self.flags.iter().any(|it| it.contains("native-snapshot"));
        let saves_snapshots = locks && !is_native && !self.options.has_similar_values;
        let pause = Duration::from_millis(150);
        let load = Load {
            writers: 1,
            pause,
            first_writes: 200,
            locks,
            reuses_lease_ids: self.options.reuses_lease_ids,
            watches: true,
            saves_snapshots,
            records_segments: locks,
            ..Load::default()
        };
        Setup { load, ..self }
    }
}

/// A snapshot, and the moment at which it was saved.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backup {
    /// Every member had this revision before.
    pub(super) oldest: i64,
    /// This revision was written after it.
    pub(super) newest: i64,
    /// Since 1970.
    pub(super) time: Duration,
    /// A log index between those two revisions.
    pub(super) index: u64,
}

impl Backup {
    /// A restore from `source` must have the state of one of these revisions.
    pub(super) fn revisions(&self, source: Source) -> RangeInclusive<i64> {
        let newest = if source == Source::ArchiveByRevision { self.oldest } else { self.newest };
        self.oldest..=newest
    }

    pub(super) fn unix_time(&self) -> String {
        format!("@{}.{:03}", self.time.as_secs(), self.time.subsec_millis())
    }
}

pub(super) struct Operator {
    pub(super) setup: Setup,
    pub(super) dir: PathBuf,
    pub(super) nodes: Vec<Node>,
    pub(super) clients: Clients,
    pub(super) load: JoinSet<()>,
    pub(super) backup: Backup,
    /// The snapshot from before the first step.
    pub(super) first_backup: Backup,
    pub(super) certificates: Certificates,
    /// 1 for the second cluster.
    pub(super) number: usize,
    pub(super) second: Option<Box<Operator>>,
    pub(super) tenant: Option<Tenant>,
    /// How often writes were given up. Each history has its own archive.
    pub(super) history: u32,
    /// The member whose file was damaged by the last step that changed anything.
    pub(super) just_damaged: Option<usize>,
    /// Whether a command may have compacted the history, or kept other states.
    pub(super) has_skipped_revisions: bool,
    pub(super) has_purged_tenant: bool,
    pub(super) has_restored_users: bool,
    /// The accounts of each previous state, by its revision.
    pub(super) kept_accounts: BTreeMap<i64, Census>,
    /// The current task. The next three fields are from it, and the last two are for its main command.
    pub(super) order: Option<Order>,
    pub(super) dice: SmallRng,
    pub(super) overlap: Option<Overlap>,
    pub(super) room_percent: Option<u64>,
    pub(super) observation: Option<Observation>,
    /// The `liveness` rules that the etcd of a comparison has broken.
    pub(super) broken_rules: BTreeSet<&'static str>,
    pub(super) begun: Instant,
    /// What was done so far.
    pub(super) journal: Vec<String>,
}

impl Operator {
    pub(super) fn found(
        setup: Setup,
        number: usize,
        dir: PathBuf,
        certificates: Certificates,
        begun: Instant,
    ) -> anyhow::Result<Operator> {
        let mut operator = Operator {
            dir,
            nodes: Vec::new(),
            clients: Clients::new(ROOT, certificates.of(ROOT), begun),
            load: JoinSet::new(),
            backup: Backup::default(),
            first_backup: Backup::default(),
            certificates,
            number,
            second: None,
            tenant: None,
            history: 0,
            just_damaged: None,
            has_skipped_revisions: false,
            has_purged_tenant: false,
            has_restored_users: false,
            kept_accounts: BTreeMap::new(),
            order: None,
            dice: SmallRng::seed_from_u64(number as u64),
            overlap: None,
            room_percent: None,
            observation: None,
            broken_rules: BTreeSet::new(),
            begun,
            journal: Vec::new(),
            setup,
        };
        operator.clients.state().home.destination = number;
        operator.start_founders().map(|()| operator)
    }

    fn start_founders(&mut self) -> anyhow::Result<()> {
        if self.setup.volume_bytes.is_some() {
            tools::check_for(&PROGRAMS)?;
        }
        // The run on etcd may have failed with faults active.
        self.setup.network.as_deref().map(Network::restore_all).transpose()?;
        std::fs::create_dir_all(&self.dir)?;
        for (name, digit) in [("key", "1"), ("other-key", "2")] {
            std::fs::write(self.dir.join(name), digit.repeat(64))?;
        }
        self.note(format!("{} member(s) with {:?}", self.setup.members, self.common_flags()));
        for _ in 0..self.setup.members {
            let n = self.add_node()?;
            if n == 0 || !self.setup.options.is_grown {
                self.nodes[n].membership = Membership::Voter;
            }
        }
        self.members().into_iter().try_for_each(|n| self.start(n))
    }

    /// Makes room for one more member; its number.
    pub(super) fn add_node(&mut self) -> anyhow::Result<usize> {
        let n = self.nodes.len();
        let mut node = Node::new(&self.setup.program, n, self.host(n), &self.dir)?;
        node.peer_url = self.peer_url(n, node.process.peer_address());
        node.initial_peer_url.clone_from(&node.peer_url);
        if let Some(bytes) = self.setup.volume_bytes {
            node.volume = Some(Volume::create(&self.dir, &format!("disk{n}"), bytes)?);
        }
        let url = self.certificates.url(node.process.client_address());
        let endpoint = Endpoint { cluster: self.number, url, ..Endpoint::default() };
        self.clients.state().endpoints.push(endpoint);
        self.nodes.push(node);

        self.publish_ip(n)?;
        self.restart_load();
        Ok(n)
    }

    pub(super) fn restart_load(&mut self) {
        self.load = JoinSet::new();
        self.clients.start(self.setup.load, &mut self.load);
        if let Some(tenant) = self.tenant.as_ref().filter(|_| self.number == 0) {
            let Load { writers, pause, locks, reuses_lease_ids, .. } = self.setup.load;
            let load = Load { writers, pause, locks, reuses_lease_ids, ..Load::default() };
            tenant.clients.start(load, &mut self.load);
        }
    }

    pub(super) fn note(&mut self, what: impl AsRef<str>) {
        let seconds = self.begun.elapsed().as_secs_f64();
        self.journal.push(format!("{seconds:8.1} s  {}", what.as_ref()));
        // Only for following a run. A failure prints the same lines.
        let _ = std::fs::write(self.dir.join("steps.log"), self.journal.join("\n") + "\n");
    }

    /// The nodes that are members of the cluster.
    pub(super) fn members(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|n| self.nodes[*n].membership != Membership::Removed).collect()
    }

    pub(super) fn others(&self, member: usize) -> Vec<usize> {
        self.members().into_iter().filter(|n| *n != member).collect()
    }

    pub(super) fn intact(&self) -> Vec<usize> {
        self.members().into_iter().filter(|n| self.nodes[*n].data == Data::Intact).collect()
    }

    pub(super) fn has_intact_majority(&self) -> bool {
        self.intact().len() * 2 > self.members().len()
    }

    pub(super) fn endpoints(&self, members: &[usize]) -> Vec<String> {
        members.iter().map(|n| self.clients.state().endpoints[*n].url.clone()).collect()
    }

    pub(super) async fn leader(&self) -> Option<usize> {
        let members = self.members();
        leader(&self.clients.config(&members)).await.map(|leader| members[leader])
    }

    pub(super) async fn until_there_is_a_leader(&mut self) -> anyhow::Result<usize> {
        self.until("a leader", async |it| it.leader().await.context("there is none")).await
    }

    /// Without a leader, the first member stands in for it.
    pub(super) async fn find_all(&self, who: Who) -> Vec<usize> {
        let members = self.members();
        match who {
            Who::Member(n) => vec![n],
            Who::Leader => vec![self.leader().await.unwrap_or(members[0])],
            Who::Majority(first) => {
                members.iter().copied().cycle().skip(first).take(members.len() / 2 + 1).collect()
            }
            Who::All => members,
        }
    }

    pub(super) async fn find(&self, who: Who) -> usize {
        self.find_all(who).await[0]
    }

    pub(super) fn initial_cluster(&self) -> String {
        let entry = |n: usize| {
            let node = &self.nodes[n];
            format!("{}={}", node.process.name(), node.initial_peer_url)
        };
        self.members().into_iter().map(entry).collect::<Vec<_>>().join(",")
    }

    pub(super) fn path(&self, name: &str) -> String {
        self.dir.join(name).display().to_string()
    }

    pub(super) fn archive_url(&self) -> String {
        format!("file://{}", self.path(&format!("archive{}", self.history)))
    }

    pub(super) fn common_flags(&self) -> Vec<String> {
        let options = self.setup.options;
        let archive = format!("--backup-url={}", self.archive_url());
        let key = format!("--backup-key-file={}", self.path("key"));
        let choices = [
            (options.security == Security::Tenants, CHEAP_PASSWORDS),
            (options.has_short_log, "--snapshot-catchup-entries=10"),
            (options.scans, "--damage-scan-interval=4s"),
            (options.checks_hashes, "--corrupt-check-time=1h"),
            (options.auto_join, "--auto-join"),
            (options.no_auto_repair, "--auto-repair=false"),
            (options.has_archive, &archive),
            (options.has_archive, "--backup-interval=1s"),
            (options.has_archive && options.has_old_archive, "--backup-interval=50ms"),
            (options.has_archive && options.has_old_archive, "--backup-base-interval=15s"),
            (options.has_archive && options.has_key, &key),
        ];
        let chosen = choices.into_iter().filter(|(is_on, _)| *is_on);
        chosen.map(|(_, flag)| flag.to_owned()).chain(self.setup.flags.clone()).collect()
    }

    /// Starts a member unless it runs, and again whenever it exits.
    pub(super) fn start(&mut self, n: usize) -> anyhow::Result<()> {
        self.nodes[n].exits = 0;
        self.nodes[n].next_start = Some(Instant::now());
        if self.nodes[n].process.is_running() {
            return Ok(());
        }
        self.nodes[n].store_bytes = files::store_bytes(&self.nodes[n].data_dir());
        self.spawn(n)
    }

    /// Starts a member's process once.
    pub(super) fn spawn(&mut self, n: usize) -> anyhow::Result<()> {
        let node = &self.nodes[n];
        let mut program = node.program.clone();
        let mut flags = vec![
            format!("--listen-peer-urls={}", self.certificates.url(&node.listen_peer_address())),
            format!("--initial-advertise-peer-urls={}", node.initial_peer_url),
            format!("--listen-metrics-urls=http://{}", node.metrics_address),
        ];
        if self.setup.options.security != Security::Open {
            let url = self.certificates.url(node.process.client_address());
            flags.extend(["listen", "advertise"].map(|it| format!("--{it}-client-urls={url}")));
            flags.extend(["--client-cert-auth", "--peer-client-cert-auth"].map(str::to_owned));
            flags.extend(self.certificates.flags(SERVER_FILES));
        }
        if let (Some(Mistake::Etcd), Some(etcd)) = (node.mistake, &self.setup.etcd) {
            program = etcd.clone();
        }
        if Some(&program) == self.setup.etcd.as_ref() {
            // These must be equal on all members. It knows few of the others.
            let is_timing = |flag: &&String| TIMING.iter().any(|name| flag.starts_with(name));
            flags.extend(self.setup.flags.iter().filter(is_timing).cloned());
        } else {
            flags.extend(self.common_flags());
        }
        flags.extend_from_slice(&node.flags);
        flags.extend(match node.mistake {
            Some(Mistake::PeerUrl) => {
                Some(format!("--listen-peer-urls={}", self.certificates.url(&free_address()?)))
            }
            Some(Mistake::Name) => Some("--name=other".to_owned()),
            Some(Mistake::Token) => Some("--initial-cluster-token=other".to_owned()),
            Some(Mistake::WalDir) => Some(format!("--wal-dir={}", node.beside("wal").display())),
            Some(Mistake::BackupKey) if !self.setup.is_baseline => {
                Some(format!("--backup-key-file={}", self.path("other-key")))
            }
            Some(Mistake::Etcd | Mistake::BackupKey) | None => None,
        });
        if program.kind() == "etcd" && program.version() < "3.6" {
            for flag in &mut flags {
                *flag = flag.replace("--snapshot-catchup", "--experimental-snapshot-catchup");
            }
        }

        self.clients.state().endpoints[n].starts += 1;
        let initial = node.initial_cluster.clone().unwrap_or_else(|| self.initial_cluster());
        let process = &mut self.nodes[n].process;
        process.replace(&program, process.data_dir().to_owned());
        process.expect_cluster(&initial);
        process.set_flags(&flags.iter().map(String::as_str).collect::<Vec<_>>());
        Ok(process.spawn()?)
    }

    pub(super) fn check_promises(&self, except: &[Promise]) -> anyhow::Result<()> {
        let tenant = self.tenant.as_ref().map(|it| &it.clients);
        let all = [Some(&self.clients), tenant, self.second.as_ref().map(|it| &it.clients)];
        let violations = all.into_iter().flatten().flat_map(|it| it.state().violations.clone());
        let violations =
            violations.filter(|((_, rule), _)| except.iter().all(|it| it.rule() != *rule));
        let text = Vec::from_iter(violations.map(|(_, text)| text)).join("; ");
        if text.is_empty() { Ok(()) } else { Err(Property::RightAnswers.broken_by(anyhow!(text))) }
    }

    /// Checks what must hold at all times, and starts members that have exited.
    pub(super) fn supervise(&mut self) -> anyhow::Result<()> {
        self.check_promises(&SURVIVABLE)?;
        if let Some(second) = &mut self.second {
            second.supervise().context("in the second cluster")?;
        }
        for n in self.members() {
            let node = &mut self.nodes[n];
            if node.data == Data::Intact && files::has_given_up_data(&node.data_dir()) {
                let error = anyhow!("member {n} gave up its data, which was intact");
                return Err(Property::LastCopy.broken_by(error));
            }
            let Some(next_start) = node.next_start else { continue };
            if let Some(status) = node.process.reap() {
                self.after_exit(n, status)?;
            } else if !node.process.is_running() && Instant::now() >= next_start {
                self.spawn(n)?;
            }
        }
        Ok(())
    }

    fn after_exit(&mut self, n: usize, status: ExitStatus) -> anyhow::Result<()> {
        let has_intact_majority = self.has_intact_majority();
        let node = &mut self.nodes[n];
        node.exits += 1;
        node.next_start = Some(Instant::now() + RESTART_PAUSE_MAX.min(RESTART_PAUSE * node.exits));
        let exit = format!("member {n} exits ({}): {}", describe(status), node.last_line());
        if node.exits == 1 {
            self.note(&exit);
        }
        if self.setup.is_baseline {
            return Ok(());
        }

        let node = &self.nodes[n];
        let has_disk_failed = node.had_disk_fault || node.may_lack_room;
        let has_excuse = node.data != Data::Intact
            || has_disk_failed && status.code() > Some(0)
            || node.mistake.is_some()
            || node.membership == Membership::Joining;
        if node.is_full && !has_excuse {
            // With larger disks, the run can continue. Its verdict will have the violation.
            let text = format!("a command was accepted without enough room, and {exit}");
            let _ = self
                .clients
                .judge("exits", |_| Err::<(), _>(Promise::HonestCommands.violation(text)));
            self.nodes.iter_mut().for_each(|node| node.had_disk_fault = true);
            return self.end_tightness();
        }
        if has_intact_majority && !has_excuse {
            return Err(Property::Quorum.broken_by(anyhow!("though intact, {exit}")));
        }
        // A store that no command has compacted does not shrink by much. `--auto-join` removes
        // what is left once the cluster has replaced the member.
        let before = node.store_bytes;
        let kept = files::kept_bytes(&node.data_dir());
        let least =
            if self.has_skipped_revisions { LIVE_BYTES.min(before / 4) } else { before / 4 };
        if kept < least && !has_disk_failed && !self.setup.options.auto_join {
            let error = anyhow!("{kept} of {before} bytes of its store are left when {exit}");
            return Err(Property::LastCopy.broken_by(error));
        }
        Ok(())
    }

    /// Lets the load run.
    pub(super) async fn wait(&mut self, time: Duration) -> anyhow::Result<()> {
        let until = Instant::now() + time;
        while Instant::now() < until {
            tokio::time::sleep_until(until.min(Instant::now() + POLL)).await;
            self.supervise()?;
        }
        Ok(())
    }

    /// Repeats an attempt until it succeeds, for at most [`patience::current`].
    pub(super) async fn until<T>(
        &mut self,
        what: &str,
        mut attempt: impl AsyncFnMut(&mut Operator) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let begun = Instant::now();
        loop {
            let done = attempt(self).await;
            self.supervise()?;
            if done.is_ok() || begun.elapsed() > patience::current() {
                return done.with_context(|| format!("waited {:.0?} for {what}", begun.elapsed()));
            }
            // What has not happened at once is asked for less and less often.
            sleep((begun.elapsed() / 10).clamp(POLL / 5, POLL * 10)).await;
        }
    }

    pub(super) async fn until_true(
        &mut self,
        what: &str,
        holds: impl Fn(&Operator) -> bool,
    ) -> anyhow::Result<()> {
        self.until(what, async |it| holds(it).then_some(()).context("there is no sign of it")).await
    }

    /// Waits until a member answers a linearizable read, and can read its whole store.
    pub(super) async fn until_it_serves(&mut self, n: usize) -> anyhow::Result<i64> {
        let serves = async |operator: &mut Operator| {
            let revision = operator.clients.read(n).await?;
            operator.clients.of(n).hash_kv(pb::HashKvRequest { revision }).await?;
            Ok(revision)
        };
        self.until(&format!("member {n} to serve"), serves).await
    }

    pub(super) async fn until_all_serve(&mut self) -> anyhow::Result<()> {
        for n in self.members() {
            self.until_it_serves(n).await?;
        }
        Ok(())
    }

    /// Retries writes through a member until `count` have succeeded.
    pub(super) async fn write_through(&mut self, n: usize, count: usize) -> anyhow::Result<()> {
        for _ in 0..count {
            let write = async |it: &mut Operator| it.clients.write(n, &it.clients.of(n)).await;
            self.until(&format!("a write through member {n}"), write).await?;
        }
        Ok(())
    }

    /// Each member must serve, and has then applied all that it has proposed before.
    pub(super) async fn write_through_all(&mut self) -> anyhow::Result<()> {
        for n in self.members() {
            self.until_it_serves(n).await?;
            self.write_through(n, 1).await?;
        }
        Ok(())
    }

    /// Waits for a write that begins after this call.
    pub(super) async fn until_writes_go_on(&mut self) -> anyhow::Result<()> {
        let goal = self.clients.acknowledged() + self.setup.load.writers as u64 + 1;
        self.until_acknowledged(goal).await
    }

    /// Waits until so many writes are acknowledged in all. The limit is on each, not on their sum.
    pub(super) async fn until_acknowledged(&mut self, writes: u64) -> anyhow::Result<()> {
        while self.clients.acknowledged() < writes {
            let before = self.clients.acknowledged();
            self.until_true("a write", |it| it.clients.acknowledged() > before).await?;
        }
        Ok(())
    }

    /// If the member that was just damaged has begun a repair, that must have been safe. All that it
    /// could have checked is as it was then, so writes must go on and the repair must end.
    pub(super) async fn check_repair(&mut self) -> anyhow::Result<()> {
        let Some(n) = self.just_damaged else { return Ok(()) };
        // One that is damaged or has no room may fail at any moment, also after the check.
        let is_steady = |node: &Node| node.data == Data::Intact && !node.is_full;
        let others_are_steady = self.others(n).into_iter().all(|it| is_steady(&self.nodes[it]));
        let has_mistakes = self.nodes.iter().any(|node| node.mistake.is_some());
        let has_begun = files::has_given_up_data(&self.nodes[n].data_dir());
        if !has_begun || !others_are_steady || has_mistakes {
            return Ok(());
        }
        self.just_damaged = None;
        self.note(format!("member {n} has given up its data for a repair"));
        self.until_writes_go_on().await.map_err(|error| Property::Quorum.broken_by(error))?;
        self.until_it_serves(n).await.map_err(|error| Property::RepairEnds.broken_by(error))?;
        Ok(())
    }
}
