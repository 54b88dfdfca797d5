//! The apply side of a member: committed entries in; answers, events and finished reads out.

use crate::lead::{Decision, LeaderCommand};
use crate::lease_clock::LeaseClock;
use crate::node::Leadership;
use drystone_backend::{Backend, MemBackend};
use drystone_machine::{
    Answer, Auditor, EntrySettings, FeatureLevel, Machine, MachineConfig, MachineError, Migration,
    NotPrimary, Outcome, Renewed, TokenChange,
};
use drystone_probe::{mark, mutant};
use drystone_raft::ConfChange;
use drystone_types::{Applied, Entry, LeaseId, LogIndex, RevisionEvents, Term};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Settings of an [`Applier`].
#[derive(Clone, Debug)]
pub struct ApplierConfig {
    /// Settings of the machine.
    pub machine: MachineConfig,
    /// Applied entries after which the store is flushed, so that the log can be cut.
    pub flush_entries: u64,
    /// Bytes of applied entries after which it is flushed, however few they are.
    pub flush_bytes: u64,
    /// One election timeout: what a new leader adds to every lease, since it does not know when the
    /// old leader renewed it last.
    pub lease_extend: Duration,
    /// Leases whose ends may be on their way at once: decided and not applied. Under overload
    /// the ends so come no faster than they are applied (etcd: 500 in half a second, 16 at once).
    pub expiries_max: usize,
    /// Leases that one pass may checkpoint (etcd: 1000).
    pub checkpoints_max: usize,
}

/// The results of applied entries or of an installed snapshot.
#[derive(Debug)]
pub struct Done<R> {
    /// Answers to proposals, wherever they were made; most belong to other members.
    pub outcomes: Vec<Outcome>,
    /// Changes of keys, by revision.
    pub events: Vec<RevisionEvents>,
    /// Changes of membership for raft, in order; [`ConfChange::nothing`] for one that was
    /// found invalid.
    pub membership: Vec<(LogIndex, ConfChange)>,
    /// Membership, the cluster's version or alarms changed.
    pub cluster_changed: bool,
    /// What became of simple tokens, in order.
    pub tokens: Vec<TokenChange>,
    /// Reads whose index is applied.
    pub reads: Vec<R>,
    /// The newest applied entry.
    pub applied: Applied,
    /// So much was applied since the last flush that the store should be flushed now.
    pub flush_wanted: bool,
}

/// The machine, the reads that wait for it, and what a leader decides by its clock.
#[derive(Debug)]
pub struct Applier<R> {
    config: ApplierConfig,
    machine: Machine,
    /// The fallback settings for a snapshot of a store that has none.
    fallback: EntrySettings,
    reads: BTreeMap<LogIndex, Vec<R>>,
    leadership: Leadership,
    /// Whether this member has started the lease clocks in its current term as leader.
    is_promoted: bool,
    flush_asked: LogIndex,
    /// Bytes of entries since then.
    unflushed_bytes: u64,
    /// Leases whose revocation was requested, and when; only while this member leads.
    ending: BTreeMap<LeaseId, Duration>,
    /// Outside a loop there is none, and leases are timed by the callers' clock.
    lease_clock: Option<LeaseClock>,
    auditor: Option<Arc<dyn Auditor>>,
}

impl<R> Applier<R> {
    /// Opens the machine over `backend`. A store that needs fallback settings and has none gets
    /// those of `config`, so that later starts apply entries as this one does.
    ///
    /// # Errors
    /// [`MachineError`] when the store cannot be read.
    pub fn open(backend: Arc<dyn Backend>, config: ApplierConfig) -> Result<Self, MachineError> {
        let MachineConfig { learners_max, lease, .. } = &config.machine;
        let fallback = EntrySettings::new(*learners_max, lease.ttl_seconds_min);
        let machine = open_machine(backend, &config, fallback)?;
        let flush_asked = machine.applied().index;
        Ok(Self {
            config,
            fallback: machine.fallback_settings(),
            machine,
            reads: BTreeMap::new(),
            leadership: Leadership::default(),
            is_promoted: false,
            flush_asked,
            unflushed_bytes: 0,
            ending: BTreeMap::new(),
            lease_clock: None,
            auditor: None,
        })
    }

    /// Hands this applier to its loop, which times leases by `clock`. `auditor` sees all further entries, also
    /// after a snapshot.
    pub(crate) fn in_loop(mut self, clock: LeaseClock, auditor: Option<Arc<dyn Auditor>>) -> Self {
        if let Some(auditor) = &auditor {
            self.machine.audit_with(auditor.clone());
        }
        Self { lease_clock: Some(clock), auditor, ..self }
    }

    pub(crate) fn lease_time(&self, now: Duration) -> Duration {
        self.lease_clock.as_ref().map_or(now, |clock| clock.read(now))
    }

    /// The machine, for reading.
    #[must_use]
    pub fn machine(&self) -> &Machine {
        &self.machine
    }

    /// Applies entries that raft committed, in order.
    ///
    /// # Errors
    /// [`MachineError`] ends the member: what the store holds may not be what the others hold.
    pub fn apply(&mut self, entries: &[Entry], now: Duration) -> Result<Done<R>, MachineError> {
        let output = self.machine.apply(entries, self.lease_time(now))?;
        if let Some(term) = output.leader_entry {
            self.first_entry_of(term, now);
        }

        // A batch can take longer than a TTL, and no client can renew a lease before it has heard of it.
        for outcome in output.outcomes.iter().filter(|_| self.is_promoted) {
            if let Ok(Answer::LeaseGrant(grant)) = &outcome.answer {
                self.machine.extend_lease(LeaseId(grant.id), self.lease_time(now));
            }
        }

        let applied = self.machine.applied();
        self.unflushed_bytes += entries.iter().map(|entry| entry.data.len() as u64).sum::<u64>();
        let unflushed = applied.index.0.saturating_sub(self.flush_asked.0);
        let flush_wanted = unflushed >= self.config.flush_entries
            || self.unflushed_bytes >= self.config.flush_bytes;
        if flush_wanted {
            (self.flush_asked, self.unflushed_bytes) = (applied.index, 0);
        }
        Ok(Done {
            outcomes: output.outcomes,
            events: output.events,
            membership: membership(entries, &output.membership),
            cluster_changed: output.cluster_changed,
            tokens: output.tokens,
            reads: self.finished_reads(),
            applied,
            flush_wanted,
        })
    }

    /// Drops the state that a snapshot is about to replace: its keys would take as much memory as
    /// those of the snapshot. Until [`Applier::install`] the machine is empty.
    ///
    /// # Errors
    /// None that an empty store gives.
    pub fn clear(&mut self) -> Result<(), MachineError> {
        let nothing = Arc::new(MemBackend::new());
        self.machine = Machine::open(nothing, self.config.machine.clone())?;
        Ok(())
    }

    /// Replaces the state by that of `backend`, a snapshot that was installed.
    ///
    /// # Errors
    /// [`MachineError`] when the snapshot cannot be read.
    pub fn install(&mut self, backend: Arc<dyn Backend>) -> Result<Done<R>, MachineError> {
        mark!("member.snapshot_installed");
        self.machine = open_machine(backend, &self.config, self.fallback)?;
        if let Some(auditor) = &self.auditor {
            self.machine.audit_with(auditor.clone());
        }
        let applied = self.machine.applied();
        (self.flush_asked, self.unflushed_bytes) = (applied.index, 0);
        Ok(Done {
            outcomes: Vec::new(),
            events: Vec::new(),
            membership: Vec::new(),
            cluster_changed: true,
            // Some may have been dropped in entries that this member did not apply.
            tokens: vec![TokenChange::AllDropped],
            reads: self.finished_reads(),
            applied,
            flush_wanted: false,
        })
    }

    /// Lets `reads` wait until `index` is applied; gives them back when it is already.
    pub fn read(&mut self, index: LogIndex, mut reads: Vec<R>) -> Vec<R> {
        if index <= self.machine.applied().index || mutant!("member.read_before_applied") {
            return reads;
        }
        mark!("member.read_waits_for_apply");
        self.reads.entry(index).or_default().append(&mut reads);
        Vec::new()
    }

    /// Follows a change of leader. A member that ceases to lead stops timing leases at once;
    /// one that begins to lead starts only when its first entry is applied.
    pub fn lead(&mut self, leadership: Leadership) {
        let ceases = !leadership.is_leader || leadership.term != self.leadership.term;
        if ceases {
            self.machine.demote();
            self.is_promoted = false;
            self.ending.clear();
        }
        self.leadership = leadership;
    }

    pub(crate) fn times_leases(&self) -> bool {
        self.leadership.is_leader && self.machine.has_leases()
    }

    /// Commands that are due by the leader's clock: revocations of expired leases, and checkpoints.
    pub fn lease_commands(&mut self, now: Duration) -> Vec<LeaderCommand> {
        if !self.leadership.is_leader {
            return Vec::new();
        }
        let now = self.lease_time(now);
        let term = self.leadership.term;
        let decided_at = self.machine.applied().index;
        // A request may get lost, so it is repeated after the lessor's own pause.
        let machine = &self.machine;
        let retry = self.config.machine.lease.expiry_retry;
        self.ending.retain(|id, asked_at| {
            now < *asked_at + retry && machine.time_to_live(*id, now, false).is_some()
        });
        let room = self.config.expiries_max.saturating_sub(self.ending.len());
        if room == 0 {
            mark!("member.lease_ends_paced");
        }
        let expired = self.machine.expired_leases(now, room);
        self.ending.extend(expired.iter().map(|id| (*id, now)));
        let due = self.machine.due_checkpoints(now, self.config.checkpoints_max);
        let checkpoint = (!due.is_empty()).then_some(Decision::Checkpoint(due));
        let decisions = expired.into_iter().map(Decision::Revoke).chain(checkpoint);
        decisions.map(|decision| LeaderCommand { decision, term, decided_at }).collect()
    }

    /// Resets the clock of a lease, on the leader only; `None` when there is no such lease. The
    /// caller confirmed leadership after the request came in, and renews again when a checkpoint
    /// that [`Renewed::checkpoint_zero`] requires is applied, before it answers.
    ///
    /// # Errors
    /// [`NotPrimary`] when this member does not time leases (yet).
    pub fn renew(&mut self, id: LeaseId, now: Duration) -> Result<Option<Renewed>, NotPrimary> {
        self.machine.renew(id, self.lease_time(now))
    }

    /// The machine, for what a leader decides.
    pub fn machine_mut(&mut self) -> &mut Machine {
        &mut self.machine
    }

    /// A leader's first entry was applied: from here on, if it is this member, it times leases.
    fn first_entry_of(&mut self, term: Term, now: Duration) {
        // Later entries can be empty too. Restarting the clocks would revive leases whose revocation is under way.
        if self.leadership.is_leader && self.leadership.term == term && !self.is_promoted {
            self.is_promoted = true;
            mark!("member.lease_timing_began");
            self.machine.promote(self.lease_time(now), self.config.lease_extend);
        }
    }

    fn finished_reads(&mut self) -> Vec<R> {
        let later = self.reads.split_off(&self.machine.applied().index.next());
        let finished = std::mem::replace(&mut self.reads, later);
        finished.into_values().flatten().collect()
    }
}

/// Whether a store applies entries by fallback settings that it does not have yet.
pub(crate) fn lacks_fallback(store: &dyn Backend) -> Result<bool, MachineError> {
    Ok((FeatureLevel::of(store)? == FeatureLevel::INITIAL
        || Migration::of(store)? == Migration::Open)
        && EntrySettings::fallback_of(store)?.is_none())
}

fn open_machine(
    store: Arc<dyn Backend>,
    config: &ApplierConfig,
    fallback: EntrySettings,
) -> Result<Machine, MachineError> {
    if lacks_fallback(&*store)? {
        fallback.set_fallback(&*store)?;
    }
    Machine::open(store, config.machine.clone())
}

/// The changes of membership that raft has to carry out, after the machine accepted or refused
/// them.
fn membership(entries: &[Entry], checked: &[(LogIndex, bool)]) -> Vec<(LogIndex, ConfChange)> {
    checked
        .iter()
        .map(|(index, valid)| {
            if !*valid && !mutant!("member.refused_change_carried_out") {
                return (*index, ConfChange::nothing());
            }
            let entry = entries.iter().find(|entry| entry.index == *index);
            let change = entry
                .and_then(|entry| ConfChange::decode(&entry.data).ok())
                .unwrap_or_else(ConfChange::nothing);
            (*index, change)
        })
        .collect()
}
