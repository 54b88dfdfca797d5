//! Carries out raft's work, in the order that [`Ready`] describes.

use crate::storage::Storage;
use crate::transfer::Transfers;
use crate::{Config, Error, StateMachine};
use bytes::Bytes;
use drystone_raft::{
    ConfChange, ConfChangeKind, LeadError, Message, MessageError, MessageKind, PeerState,
    ProposeError, ReadError, ReadState, Ready, Recovered, Replica, SnapshotMeta, StepError,
};
use drystone_types::{Applied, ConfState, Entry, EntryKind, LogIndex, MemberId};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::path::Path;

/// The data of a snapshot whose state the state machine keeps itself.
const ON_DISK: Bytes = Bytes::from_static(b"drystone-raft-wal: the state is on disk");
/// The log in memory waits for peers until it has this many times `snapshot_bytes`.
const HELD_SNAPSHOTS_MAX: u64 = 3;

/// One member of a raft group. It dereferences to its [`Replica`], for `leader`, `status` and the like.
#[derive(Debug)]
pub struct DurableReplica<M> {
    /// The state machine. Change its replicated state only in the methods of [`StateMachine`].
    pub machine: M,
    replica: Replica,
    storage: Storage,
    config: Config,
    applied: Applied,
    bytes_since_snapshot: usize,
    /// Confirmed reads whose index is not applied yet.
    reads: Vec<ReadState>,
    /// Peers to which a snapshot was sent, and the ticks since then.
    snapshots_sent: BTreeMap<MemberId, usize>,
    transfers: Transfers,
    has_ticked: bool,
    has_failed: bool,
}

impl<M: StateMachine> DurableReplica<M> {
    /// Creates or recovers the member in `dir`. `machine` is the state before the first entry, or what it has
    /// [on disk](StateMachine::on_disk).
    pub fn open(dir: impl AsRef<Path>, config: Config, mut machine: M) -> Result<Self, Error> {
        let rng = || Box::new(StdRng::seed_from_u64(config.seed.unwrap_or_else(rand::random)));
        let voters = Vec::from_iter(BTreeSet::from_iter(config.founders.iter().copied()));
        if voters.is_empty() {
            return Err(Error::NoFounders);
        }
        let conf_state = ConfState { voters, learners: Vec::new() };
        // Checks the settings before they are stored.
        let new = Recovered { conf_state: conf_state.clone(), ..Recovered::default() };
        Replica::new(config.raft.clone(), new, rng())?;
        let (mut storage, log) = Storage::open(dir.as_ref(), &config)?;
        let mut snapshot = SnapshotMeta { conf_state, ..SnapshotMeta::default() };
        let is_new = log.conf.is_empty();
        if !is_new {
            snapshot = storage.load(&log)?;
        }

        let mismatch = |reason| Err(Error::Mismatch { path: dir.as_ref().into(), reason });
        match machine.on_disk().map(|state| state.applied().index) {
            Some(held) if is_new && held.0 > 0 => {
                return mismatch("it has data, but the log is new");
            }
            Some(held) if held < snapshot.index => {
                return mismatch("its data is missing or too old");
            }
            None if snapshot.data == ON_DISK => return mismatch("it must keep its data on disk"),
            None if snapshot.index.0 > 0 => {
                machine.restore(snapshot.data.clone()).map_err(Error::Restore)?
            }
            // A state that is ahead holds only committed entries, which `apply` will skip.
            Some(_) | None => {}
        }
        if is_new {
            storage.save(&snapshot)?;
        }

        let recovered = Recovered {
            hard_state: log.hard_state,
            conf_state: snapshot.conf_state,
            start: log.start,
            entries: log.entries,
            applied: log.start.index,
        };
        let replica = Replica::new(config.raft.clone(), recovered, rng())?;
        Ok(Self {
            machine,
            replica,
            storage,
            config,
            applied: log.start,
            bytes_since_snapshot: 0,
            reads: Vec::new(),
            snapshots_sent: BTreeMap::new(),
            transfers: Transfers::default(),
            has_ticked: false,
            has_failed: false,
        })
    }

    /// See [`Replica::tick`].
    pub fn tick(&mut self) {
        self.has_ticked = true;
        self.replica.tick();
        self.transfers.tick();
        // Without an answer the peer gets an append. If the snapshot is lost, it rejects that and gets another.
        self.snapshots_sent.retain(|peer, ticks| {
            *ticks += 1;
            let is_due = *ticks >= self.config.raft.election_ticks;
            if is_due {
                self.replica.report_snapshot(*peer, true);
            }
            !is_due
        });
    }

    /// See [`Replica::step`].
    pub fn step(&mut self, message: Message) -> Result<(), StepError> {
        let held = self.machine.on_disk().map(|state| state.applied().index);
        if held.is_some() && Transfers::concerns(&message) {
            self.transfers.push(message);
            return Ok(());
        }

        // Raft must not accept a snapshot whose data this member cannot get from it.
        let lacks_data =
            |it: &SnapshotMeta| held.map_or(it.data == ON_DISK, |held| held < it.index);
        if message.snapshot.as_ref().is_some_and(lacks_data) {
            return Err(MessageError::Snapshot(message.kind).into());
        }
        self.replica.step(message)
    }

    /// See [`Replica::propose`].
    pub fn propose(&mut self, command: impl Into<Bytes>) -> Result<(), ProposeError> {
        self.replica.propose(command.into())
    }

    /// See [`Replica::propose_conf_change`].
    pub fn propose_conf_change(&mut self, change: &ConfChange) -> Result<(), ProposeError> {
        self.replica.propose_conf_change(change)
    }

    /// See [`Replica::transfer_leader`].
    pub fn transfer_leader(&mut self, to: MemberId) -> Result<(), LeadError> {
        self.replica.transfer_leader(to)
    }

    /// Requests a call to [`StateMachine::read_ready`]. Like a proposal, the request may be lost.
    pub fn read_index(&mut self, context: impl Into<Bytes>) -> Result<(), ReadError> {
        self.replica.read_index(context.into())
    }

    /// Performs the writes, sends and applies that result from the inputs so far. `send` must not
    /// block.
    ///
    /// # Errors
    /// After any error, the replica stops.
    pub fn advance(&mut self, mut send: impl FnMut(Message)) -> Result<(), Error> {
        if std::mem::replace(&mut self.has_failed, true) {
            return Err(Error::Stopped);
        }

        if let Some(state) = self.machine.on_disk() {
            let ticks = self.config.raft.election_ticks;
            let advanced = self.transfers.advance(&mut self.replica, state, ticks, &mut send);
            advanced.map_err(Error::DiskState)?;
        }
        while let Some(ready) = self.replica.ready() {
            self.carry_out(ready, &mut send)?;
        }

        let previous = self.storage.wal.start().index;
        let entries = self.applied.index.0 - previous.0;
        if entries >= self.config.snapshot_entries.max(1)
            || self.bytes_since_snapshot > self.config.snapshot_bytes
        {
            let snapshot = self.snapshot()?;
            self.storage.save(&snapshot)?;
            self.bytes_since_snapshot = 0;
            // Followers that are only slow still get entries.
            let needed = self.needed_by_peers();
            self.replica.compact_log(needed.map_or(previous, |needed| needed.min(previous)));
        }

        if std::mem::take(&mut self.has_ticked) {
            // Lets a start tell damage to the last entries from a torn write.
            self.storage.wal.sync()?;
            self.storage.wal.attest()?;
        }
        self.has_failed = false;
        Ok(())
    }

    fn carry_out(&mut self, ready: Ready, send: &mut impl FnMut(Message)) -> Result<(), Error> {
        self.send(ready.messages, send)?;
        if let Some(snapshot) = &ready.snapshot {
            // A state on disk may have reached the snapshot by entries, which are not durable yet.
            let is_on_disk = self.flush(Applied { index: snapshot.index, term: snapshot.term })?;
            let data = if is_on_disk { ON_DISK } else { snapshot.data.clone() };
            self.storage.save(&SnapshotMeta { data, ..snapshot.clone() })?;
        }

        // A restart must not forget that a configuration is committed, or it would count old quorums.
        if ready.must_sync || ready.committed.iter().any(|it| it.kind != EntryKind::Normal) {
            self.storage.wal.append_and_sync(&ready.entries, ready.hard_state)?;
        } else {
            self.storage.wal.append(&ready.entries, ready.hard_state)?;
        }
        self.replica.log_persisted(ready.number);
        self.send(ready.messages_after_persist, send)?;

        if let Some(SnapshotMeta { index, term, data, .. }) = ready.snapshot {
            if self.machine.on_disk().is_none() {
                self.machine.restore(data).map_err(Error::Restore)?;
            }
            (self.applied, self.bytes_since_snapshot) = (Applied { index, term }, 0);
        }
        ready.committed.iter().for_each(|entry| self.apply(entry));
        self.replica.applied_to(self.applied.index);

        self.reads.extend(ready.read_states);
        for read in self.reads.extract_if(.., |read| read.index <= self.applied.index) {
            self.machine.read_ready(read.context);
        }
        self.reads.truncate(self.config.raft.reads_max);
        if !ready.snapshots_wanted.is_empty() {
            let snapshot = self.snapshot()?;
            self.replica.offer_snapshot(snapshot, &ready.snapshots_wanted)?;
            self.replica.withdraw_snapshot();
        }
        Ok(())
    }

    fn send(
        &mut self,
        messages: Vec<Message>,
        send: &mut impl FnMut(Message),
    ) -> Result<(), Error> {
        for mut message in messages {
            if message.kind == MessageKind::Snapshot {
                if let Some(state) = self.machine.on_disk() {
                    let first = state.export().and_then(|rest| self.transfers.begin(message, rest));
                    message = first.map_err(Error::DiskState)?;
                } else {
                    self.snapshots_sent.insert(message.to, 0);
                }
            }
            send(message);
        }
        Ok(())
    }

    fn apply(&mut self, entry: &Entry) {
        let is_new = self.machine.on_disk().is_none_or(|state| state.applied().index < entry.index);
        if entry.kind != EntryKind::Normal {
            let change = ConfChange::decode(&entry.data).unwrap_or_else(|_| ConfChange::nothing());
            let before = self.replica.conf_state();
            // An impossible change fails on all members alike.
            if self.replica.apply_conf_change(entry.index, &change).is_ok()
                && is_new
                && (change.kind == ConfChangeKind::UpdateNode
                    || self.replica.conf_state() != before)
            {
                self.machine.conf_changed(&change);
            }
        } else if is_new && !entry.data.is_empty() {
            self.machine.apply(entry);
        }
        self.applied = Applied { index: entry.index, term: entry.term };
        self.bytes_since_snapshot += entry.data.len();
    }

    fn snapshot(&mut self) -> Result<SnapshotMeta, Error> {
        let data = if self.flush(self.applied)? { ON_DISK } else { self.machine.snapshot() };
        let Applied { index, term } = self.applied;
        Ok(SnapshotMeta { conf_state: self.replica.conf_state(), index, term, data })
    }

    /// Makes a state on disk durable up to `applied`. Returns false if the state is in memory.
    fn flush(&mut self, applied: Applied) -> Result<bool, Error> {
        let Some(state) = self.machine.on_disk() else { return Ok(false) };
        // The state does not see empty entries, so it can seem behind. After a restart or an import, it can be ahead.
        state.flush(applied.max(state.applied())).map_err(Error::DiskState)?;
        Ok(true)
    }

    /// The oldest position from which a peer can still catch up by entries. Sending a state on disk takes long, and
    /// without the entries that were written meanwhile, the peer would need it again.
    fn needed_by_peers(&mut self) -> Option<LogIndex> {
        self.machine.on_disk()?;
        let status = self.replica.status();
        if status.log_bytes / HELD_SNAPSHOTS_MAX > self.config.snapshot_bytes as u64 {
            return None;
        }

        let positions = status.peers.iter().map(|peer| match peer.state {
            PeerState::Snapshot { index } => index,
            PeerState::Probe | PeerState::Replicate => peer.matched,
        });
        positions.filter(|position| position.next() >= status.first).min()
    }
}

impl<M> Deref for DurableReplica<M> {
    type Target = Replica;

    fn deref(&self) -> &Replica {
        &self.replica
    }
}
