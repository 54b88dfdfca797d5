//! Members that start, stop and die.

use super::tasks::{GRACE, Notice};
use super::{Event, Local, World};
use crate::clock::{Clock, MILLISECOND, SECOND};
use crate::host::{Actor, Deltas, Disks, Host, Process, Released, ScheduledCrash, Timer};
use crate::network::Fate;
use crate::plan::{Crash, Moment};
use crate::random::Draw;
use drystone_backend::{Backend, MemBackend, MemConfig};
use drystone_lease::Config as LeaseConfig;
use drystone_machine::{EntrySettings, HistoryId, MachineConfig};
use drystone_member::drive::{
    ApplyLoop, ApplyLoopConfig, ConsensusLoop, ConsensusLoopConfig, LogLoop, LogLoopConfig,
    WATCH_TICK, WatchLoop,
};
use drystone_member::start::{self, OnDisk, Origin, Start};
use drystone_member::tenants::Grace;
use drystone_member::{
    ApplierConfig, Feed, Leadership, LogHold, LogWriter, Node, NodeConfig, Quarantine, TermLimit,
};
use drystone_raft::{Recovered, Replica};
use drystone_types::{Applied, Entry, HardState, LogIndex, MemberId};
use drystone_wal::testing::{CrashMode, Op, Sector, SimDisk};
use drystone_wal::{Identity, Wal};
use drystone_watch::Hub;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Where every member keeps its log.
pub(super) const LOG_DIR: &str = "/wal";

impl World {
    pub(super) fn log_settings(&self, m: usize) -> (drystone_wal::Config, Identity) {
        (self.wal_config(), self.identity(m))
    }

    fn wal_config(&self) -> drystone_wal::Config {
        drystone_wal::Config {
            segment_bytes: self.knobs.segment_bytes,
            recycle_segments_max: self.knobs.recycle_segments_max,
            buffer_bytes_max: self.knobs.wal_buffer_bytes_max,
            older_bytes_max: self.knobs.older_bytes_max,
            checksum_seed: self.seed,
            ..drystone_wal::Config::default()
        }
    }

    fn identity(&self, m: usize) -> Identity {
        Identity { cluster: self.founding.cluster, member: self.hosts[m].id }
    }

    /// A machine more, with nothing on it.
    pub(super) fn new_host(&mut self, id: MemberId, address: u16) -> usize {
        let most = self.knobs.drift_ppm_max;
        let start = self.timing.random_range(0..1_000 * SECOND);
        let ppm = self.timing.random_range(-most..=most);
        self.numbers.insert(id, self.hosts.len());
        self.hosts.push(Host { id, address, clock: Clock::new(start, ppm), ..Host::default() });
        self.checkers.joined(id);
        self.hosts.len() - 1
    }

    /// Empty disks, and on them a log that begins with these entries.
    pub(super) fn new_disks(&mut self, m: usize, entries: &[Entry], hard_state: Option<HardState>) {
        self.format_disks(m, entries, hard_state);
        self.checkers.raft.founded(m, entries, hard_state.unwrap_or_default());
    }

    pub(super) fn format_disks(
        &mut self,
        m: usize,
        entries: &[Entry],
        hard_state: Option<HardState>,
    ) {
        let sector = if self.knobs.large_sectors { Sector::Bytes4096 } else { Sector::Bytes512 };
        let log = SimDisk::with_sector(self.disk_rng.random(), sector);
        let config = self.wal_config();
        let identity = self.identity(m);
        let mut wal = Wal::create(Arc::new(log.clone()), Path::new(LOG_DIR), config, identity)
            .expect("a new disk takes a new log");
        if !entries.is_empty() || hard_state.is_some() {
            wal.append_and_sync(entries, hard_state).expect("a new disk takes entries");
        }
        let unflushed_batches_max = self.knobs.unflushed_batches_max;
        let store = MemBackend::with_config(MemConfig { unflushed_batches_max });
        self.hosts[m].disks = Some(Disks {
            log,
            store,
            received: BTreeMap::new(),
            origin: Origin::Empty,
            has_log: true,
            has_store: true,
            store_index: LogIndex(0),
            quarantine: None,
            is_quarantined: false,
            is_damaged: false,
            history: HistoryId::NONE,
            terms: Default::default(),
        });
    }

    /// Starts a member from its disks. A start that the disk refuses while a fault is on is
    /// tried again later; without one it is held against the member.
    pub(super) fn start(&mut self, m: usize) {
        if self.hosts[m].restored.as_ref().is_some_and(|restored| self.now < restored.until) {
            return;
        }
        self.hosts[m].restored = None;
        if !self.repair_before_start(m) {
            return self.come_back(m, 500);
        }
        let Some(opened) = self.open_disks(m).transpose() else { return self.lost(m, true) };
        match opened.and_then(|opened| self.assemble(m, opened)) {
            Ok(process) => {
                let host = &mut self.hosts[m];
                host.process = Some(process);
                host.up_since = self.now;
                self.counts.starts += 1;
                self.trace.record(self.now, format_args!("m{m} starts"));
                self.set_timer(m, Actor::Hub, WATCH_TICK);
                self.await_log(m);
                self.await_inputs(m);
                self.await_work(m);
                let applied = process_applied(self.hosts[m].process.as_ref());
                self.checkers.raft.installed(m, applied);
                self.confirm_start(m);
                self.notify_archiver(m, |_| Notice::Started);
                if !self.compare_with_replay(m, &[], &[]) {
                    let memberships = &self.checkers.raft.memberships;
                    let process = self.hosts[m].process.as_ref();
                    self.checkers.store.started(self.now, m, (process, memberships));
                }
                self.check_quarantine(m);
                self.end_if_removed(m);
            }
            Err(error) => {
                self.trace.record(self.now, format_args!("m{m} cannot start: {error:#}"));
                if !self.hosts[m].impaired {
                    self.blame(
                        m,
                        "life",
                        "a member starts from what it left",
                        format!("{error:#}"),
                    );
                }
                self.counts.starts_refused += 1;
                self.mend_disk(m);
                self.come_back(m, 500);
            }
        }
    }

    pub(super) fn start_again(&mut self, m: usize, incarnation: u64) {
        let host = &self.hosts[m];
        let may = host.disks.is_some() && !host.is_retired;
        if host.incarnation == incarnation && host.process.is_none() && may {
            self.start(m);
        }
    }

    /// Opens a member's log and chooses its store, as the server does. `None` if it has lost data.
    fn open_disks(&mut self, m: usize) -> anyhow::Result<Option<(Wal, drystone_wal::Recovered)>> {
        let (config, identity) = self.log_settings(m);
        let Some(disks) = &mut self.hosts[m].disks else { anyhow::bail!("the disk is lost") };
        let applied = disks.store.applied().index;
        let disk = Arc::new(disks.log.clone());
        let open = || Wal::open(disk, Path::new(LOG_DIR), config, identity, applied.next());
        let opened = disks.has_log.then(open).transpose()?;
        let log = opened.as_ref().map(|(_, recovered)| recovered);
        if let Some(log) = log {
            self.checkers.raft.recovered(self.now, m, log);
        }
        let start = log.map_or(LogIndex(0), |log| log.start.index);
        let received = disks.received.remove(&start);
        let on_disk = OnDisk {
            origin: Some(disks.origin),
            is_stale: false,
            log,
            store: disks.has_store.then_some(applied),
            snapshot: received.as_ref().map(|store| store.applied().index),
        };
        match (on_disk.decide(), received) {
            (Start::ResumeFromSnapshot, Some(store)) => {
                drystone_probe::mark!("sim.started_from_received_snapshot");
                disks.replace_store(start, store);
            }
            // A member that has not heard from its cluster yet joins again, under the same id.
            (Start::Resume | Start::New, _) => {}
            (Start::Lost(_), _) if !disks.has_log || !disks.has_store => return Ok(None),
            (start, _) => anyhow::bail!("{start:?}: the store ends at {applied}"),
        }
        disks.received.clear();
        disks.has_store = true;
        Ok(opened)
    }

    fn assemble(
        &mut self,
        m: usize,
        (mut wal, mut recovered): (Wal, drystone_wal::Recovered),
    ) -> anyhow::Result<Process> {
        let election_seed = self.elections.random();
        let first_read_context = self.elections.random();
        let hub_seed = self.elections.random();
        let (flags, is_earlier_release) = self.draw_flags(m);
        let Some(disks) = &self.hosts[m].disks else { anyhow::bail!("the disk is lost") };
        self.checkers.stall.started(m);
        self.checkers.expiry.started(m);
        let quarantine = Quarantine::recover(disks.store_index, disks.quarantine);
        let disk = disks.log.clone();
        let stored_terms = disks.terms.clone();
        let deltas = Deltas::open(disks.store.clone())?;
        let store = deltas.store.clone();
        let log = (&mut wal, &mut recovered);
        let applier = start::resume(disks.origin, store, log, self.applier_config(flags))?;
        let trail = self.checkers.audit.started(m, applier.machine().applied().index);
        if self.hosts[m].is_forced {
            self.force(m, (&mut wal, &mut recovered), applier.machine())?;
        }
        let term = recovered.hard_state.term.max(recovered.last.term);
        let limit = TermLimit::open(&disk, Path::new(LOG_DIR), self.identity(m), term)?;
        let applied = applier.machine().applied();
        let had_log = !recovered.entries.is_empty();
        let recovered = Recovered {
            hard_state: recovered.hard_state,
            conf_state: applier.machine().membership().conf_state(),
            start: Applied { index: recovered.before.index, term: recovered.before.term },
            entries: recovered.entries,
            applied: applied.index,
        };
        let terms = stored_terms.resume(&recovered);
        let replica = Replica::new(
            drystone_raft::Config {
                election_ticks: self.knobs.election_ticks,
                entry_bytes_max_per_message: self.knobs.message_bytes_max,
                inflight_messages_max: self.knobs.inflight_messages_max,
                uncommitted_bytes_max: self.knobs.uncommitted_bytes_max,
                unapplied_bytes_max: self.knobs.uncommitted_bytes_max
                    + self.knobs.unapplied_bytes_more,
                committed_bytes_max_per_ready: self.knobs.committed_bytes_max_per_ready,
                ..drystone_raft::Config::new(self.hosts[m].id)
            },
            recovered,
            Box::new(StdRng::seed_from_u64(election_seed)),
        )?;
        let fork = self.fork_at_start(m, &terms, &replica);
        let node_config = NodeConfig {
            catchup_entries: self.knobs.catchup_entries,
            reads_max: self.knobs.reads_max,
            read_retry_ticks: self.knobs.read_retry_ticks,
            first_read_context,
            snapshot_hold_ticks: self.knobs.snapshot_hold_ticks,
            log_bytes_max: self.knobs.log_bytes_max,
            learners_max: (!is_earlier_release).then_some(flags.learners_max),
        };
        let node = Node::new(node_config, replica, applied.index, applied.index);
        // Members that start together do not tick together.
        let wait = self.timing.random_range(1..=self.knobs.tick_ms * MILLISECOND);
        let clock = self.hosts[m].clock.duration(self.now);
        let first_tick = clock + Duration::from_micros(wait);
        let snapshot = applier.machine().reader().snapshot();
        let revision = snapshot.revision();
        let compacted = snapshot.compacted();
        let hub = Hub::new(self.hub_config(), hub_seed, revision, compacted);
        let auth = applier.machine().auth_reader().latest();
        let log = LogWriter::new(wal, Some(limit));
        let released = Arc::new(Released::default());
        let hold = self.knobs.holds_logs.then(|| released.clone() as Arc<dyn LogHold>);
        let lease_clock = drystone_member::LeaseClock::default();
        let consensus = ConsensusLoop::new(
            self.consensus_config(),
            node,
            lease_clock.clone(),
            None,
            first_tick,
        );
        let apply = ApplyLoop::new(self.apply_config(), applier, lease_clock.clone(), trail, clock);
        Ok(Process {
            awake: [false; 4],
            timers: [Timer::default(); 4],
            consensus,
            lease_clock,
            inbox: Default::default(),
            announcement: None,
            serving: false,
            own_change: None,
            proofs: BTreeMap::new(),
            had_log,
            terms,
            fork,
            settings: (!is_earlier_release).then_some(flags),
            quarantine,
            leaderless_ticks: 0,
            differs_after: None,
            log_reader: log.reader(),
            log_erasure: Default::default(),
            log: LogLoop::new(log, self.log_config(), hold),
            log_inputs: VecDeque::new(),
            syncing: false,
            apply,
            apply_inputs: VecDeque::new(),
            apply_busy_until: 0,
            unreported: None,
            long_reads: BTreeMap::new(),
            flushing: false,
            flush_again: false,
            watches: WatchLoop::new(hub, auth, self.knobs.catch_up_revisions),
            feed: Feed::new(revision, compacted, self.knobs.feed_bytes_max),
            commands: VecDeque::new(),
            outlets: BTreeMap::new(),
            deltas,
            grace: Grace::new(GRACE),
            holds: Default::default(),
            released,
            switch_index: 0,
            load: Default::default(),
            requests: BTreeMap::new(),
            leadership: Leadership::default(),
            persisted: 0,
            applied: applied.index.0,
            applied_term: applied.term.0,
            answered_term: applied.term,
            waiters: Default::default(),
            flushed: 0,
        })
    }

    fn consensus_config(&self) -> ConsensusLoopConfig {
        ConsensusLoopConfig {
            round_inputs_max: self.knobs.round_inputs_max,
            round_bytes_max: self.knobs.round_bytes_max,
            hastens_first_election: self.knobs.hastens_first_election,
            ..ConsensusLoopConfig::new(Duration::from_millis(self.knobs.tick_ms))
        }
    }

    fn log_config(&self) -> LogLoopConfig {
        LogLoopConfig {
            batch_bytes_max: self.knobs.log_batch_bytes_max,
            prepare_bytes: self.knobs.wal_prepare_bytes,
        }
    }

    fn apply_config(&self) -> ApplyLoopConfig {
        ApplyLoopConfig {
            batch_entries_max: self.knobs.apply_entries_max,
            sweep_revisions: self.knobs.compaction_batch_revisions,
            sweep_pause: Duration::from_millis(self.knobs.compaction_sleep_ms),
            keeps_sweep_pauses: false,
        }
    }

    fn applier_config(&self, flags: EntrySettings) -> ApplierConfig {
        let knobs = &self.knobs;
        ApplierConfig {
            machine: MachineConfig {
                store: drystone_mvcc::Config {
                    value_cache_bytes: knobs.value_cache_bytes,
                    summary_block_bytes: 64,
                    delete_bytes_max: knobs.delete_bytes_max,
                    ..drystone_mvcc::Config::default()
                },
                lease: LeaseConfig {
                    ttl_seconds_min: flags.ttl_seconds_min,
                    expiry_retry: Duration::from_millis(knobs.expiry_retry_ms),
                    spread_leases_min: knobs.spread_leases_min,
                    spread_expiries_per_second_max: knobs.spread_leases_min,
                    checkpoint_interval: Some(Duration::from_millis(knobs.checkpoint_interval_ms)),
                },
                learners_max: flags.learners_max,
            },
            flush_entries: knobs.flush_entries,
            flush_bytes: knobs.flush_bytes,
            lease_extend: Duration::from_millis(knobs.election_ms()),
            expiries_max: knobs.expiries_max,
            checkpoints_max: knobs.expiries_max,
        }
    }

    fn hub_config(&self) -> drystone_watch::Config {
        let knobs = &self.knobs;
        drystone_watch::Config {
            queue_responses_max: knobs.queue_responses_max,
            queue_bytes_max: knobs.queue_bytes_max,
            pending_events_max: knobs.pending_events_max,
            response_revisions_max: knobs.response_revisions_max,
            response_bytes_max: knobs.response_bytes_max,
            fragment_bytes: knobs.fragment_bytes,
            catch_up_watchers_max: knobs.catch_up_watchers_max,
            catch_up_deliveries_max: 8 * knobs.catch_up_watchers_max,
            progress_interval: Duration::from_millis(knobs.progress_interval_ms),
        }
    }

    /// The scheduled crash comes now.
    pub(super) fn crash_as_scheduled(&mut self, m: usize) {
        if let Some(scheduled_crash) = self.hosts[m].scheduled_crash.take() {
            self.counts.fault(moment_name(scheduled_crash.moment));
            self.crash(m, scheduled_crash.crash);
            self.come_back(m, scheduled_crash.ms);
        }
    }

    /// True when a crash is scheduled for this moment, which has come.
    pub(super) fn is_crash_due(&self, m: usize, moment: Moment) -> bool {
        self.hosts[m]
            .scheduled_crash
            .is_some_and(|scheduled_crash| scheduled_crash.moment == moment)
    }

    /// Schedules a crash. It replaces one whose moment has not come yet.
    pub(super) fn schedule_crash(&mut self, m: usize, scheduled_crash: ScheduledCrash) {
        if self.hosts[m].process.is_none() {
            return;
        }
        self.hosts[m].scheduled_crash = Some(scheduled_crash);
        if scheduled_crash.moment == Moment::Now {
            self.crash_as_scheduled(m);
        }
    }

    /// The process ends at once; its disks keep what the kind of crash leaves.
    pub(super) fn crash(&mut self, m: usize, crash: Crash) {
        let host = &mut self.hosts[m];
        let Some(process) = host.process.take() else { return };
        process.mark_death();
        host.incarnation += 1;
        host.scheduled_crash = None;
        let Some(disks) = &mut host.disks else { return };
        match crash {
            Crash::Kill => disks.log.kill(),
            Crash::PowerKeep => disks.log.crash(CrashMode::Keep),
            Crash::PowerLose => disks.log.crash(CrashMode::Lose),
            Crash::PowerPrefix => disks.log.crash(CrashMode::Prefix),
            Crash::PowerScatter => disks.log.crash(CrashMode::Scatter),
            Crash::PowerZeros => disks.log.crash(CrashMode::Zeros),
        }
        // The store has no log of its own: also a process that is merely killed loses what was
        // not flushed.
        let keep = self.disk_rng.random_range(0..=disks.store.unflushed());
        disks.store = disks.store.crash(keep);
        let durable = disks.store.applied();
        self.trace.record(
            self.now,
            format_args!("m{m} ends ({crash:?}); its store holds entry {}", durable.index),
        );
        self.checkers.store.crashed(self.now, m, durable.index, LogIndex(process.flushed));
        drop(process);
        self.streams_cut(m);
        // After a power failure nothing closes its connections.
        for other in (0..self.hosts.len()).filter(|_| crash == Crash::Kill) {
            if let Fate::Arrives(times) = self.network.fate(m, other, self.now, true) {
                let delay = self.between(self.knobs.link_us);
                self.at(
                    times[0] + delay,
                    Event::Process(other, self.hosts[other].incarnation, Local::Disconnected(m)),
                );
            }
        }
        self.offered.retain(|(from, _), _| *from != m);
        self.counts.crashes += 1;
    }

    /// The process ends by itself, because something failed that it must not survive. Without
    /// a fault of a disk nothing may.
    pub(super) fn give_up(&mut self, m: usize, what: &str) {
        self.trace.record(self.now, format_args!("m{m} gives up: {what}"));
        if !self.hosts[m].impaired {
            self.blame(m, "life", "no member stops by itself", what);
        }
        self.counts.stops += 1;
        // Often the power goes as well: then names that were not synced may stand as they did.
        let crash = match self.disk_rng.random_range(0..4) {
            0 => Crash::PowerScatter,
            1 => Crash::PowerPrefix,
            _ => Crash::Kill,
        };
        self.crash(m, crash);
        self.mend_disk(m);
        self.come_back(m, 300);
    }

    /// Starts the member again after a while.
    pub(super) fn come_back(&mut self, m: usize, ms: u64) {
        let at = self.now + ms * MILLISECOND;
        let incarnation = self.hosts[m].incarnation;
        self.at(at, Event::Start(m, incarnation));
    }

    /// Whatever was wrong with a disk is repaired. What failed syncs lost stays lost.
    pub(super) fn mend_disk(&mut self, m: usize) {
        let host = &mut self.hosts[m];
        host.impaired = false;
        if let Some(disks) = &mut host.disks {
            disks.log.set_capacity_bytes(None);
            disks.log.drop_caches();
            // Faults that were still to come are called off.
            disks.log.kill();
        }
    }

    /// A crash in the middle of a write or a sync of the log.
    pub(super) fn crash_in_sync(&mut self, m: usize) {
        let op = if self.disk_rng.percent(50) { Op::Write } else { Op::SyncData };
        let host = &mut self.hosts[m];
        if let (Some(disks), Some(process)) = (&host.disks, &mut host.process) {
            disks.log.fail_nth(op, 1);
            // The result does not matter: the process ends here.
            let _ = process.log.sync();
        }
        self.crash_as_scheduled(m);
    }
}

/// What a member has applied when it starts.
fn process_applied(process: Option<&Process>) -> LogIndex {
    process.map_or(LogIndex(0), Process::applied_index)
}

fn moment_name(moment: Moment) -> &'static str {
    match moment {
        Moment::Now => "crash at once",
        Moment::InSync => "crash in a sync",
        Moment::AfterSync => "crash after a sync",
        Moment::AfterApply => "crash after applying",
        Moment::AfterInstall => "crash after taking over a snapshot",
        Moment::InFlush => "crash in a flush",
        Moment::InSend => "crash between messages",
    }
}
