//! Disks that go back in time, as when a virtual machine is put back to a snapshot of it.
//!
//! No protocol helps before the member knows that it lost what it had acknowledged: until then it
//! votes as before. So it gets a heartbeat of its leader first, and what follows from that is
//! durable before anything else happens. From there on everything must hold as if nothing had been
//! lost.

use super::{Event, World};
use crate::clock::MILLISECOND;
use crate::host::{Disks, Input};
use crate::plan::Crash;
use drystone_raft::{Message, MessageKind};
use drystone_types::{LogIndex, MemberId};
use drystone_wal::Wal;
use drystone_wal::testing::CrashMode;
use rand::RngExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

impl World {
    /// Copies a member's disks, and puts the copy in their place later.
    pub(super) fn copy_disks(&mut self, m: usize, ms: u64) {
        if let Some(copy) = self.fork_disks(m) {
            self.hosts[m].copy = Some(copy);
            self.after(ms * MILLISECOND, Event::PutBack(m));
        }
    }

    /// A crash-consistent copy of a member's disks, unless they are faulty.
    pub(super) fn fork_disks(&mut self, m: usize) -> Option<Disks> {
        let host = &self.hosts[m];
        let disks = host.disks.as_ref().filter(|it| !host.impaired && !it.is_damaged)?;
        let log = disks.log.fork(self.disk_rng.random());
        log.crash(CrashMode::Any);
        let received = disks.received.iter().map(|(index, store)| (*index, store.fork()));
        let store = disks.store.fork();
        let terms = disks.terms.clone();
        Some(Disks { log, store, received: received.collect(), terms, ..*disks })
    }

    /// Puts the copy in the place of a member's disks, if its leader can reach it.
    pub(super) fn put_back(&mut self, m: usize) {
        let Some(copy) = self.hosts[m].copy.take() else { return };
        let Some(heartbeat) = self.heartbeat_for(m) else { return };
        if self.end_of(m, &copy) >= heartbeat.commit {
            return;
        }
        self.counts.fault("disk put back in time");
        self.trace.record(self.now, format_args!("m{m} gets back an old copy of its disks"));
        self.crash(m, Crash::Kill);
        self.hosts[m].disks = Some(copy);
        self.checkers.raft.put_back(m);
        self.start(m);
        if let Some(process) = &mut self.hosts[m].process {
            // Before the read of its start, since a round may take only one input.
            let mut later = std::mem::take(&mut process.inbox);
            process.inbox.push(Input::Peer(heartbeat));
            while let Some(input) = later.pop(Duration::ZERO) {
                process.inbox.push(input);
            }
            self.run_node(m);
            self.begin_sync(m);
            self.synced(m);
        }
    }

    /// The next heartbeat that a running member gets from its leader; `None` when it has none, has
    /// promised something to a later one, or is not to be spared.
    fn heartbeat_for(&self, m: usize) -> Option<Message> {
        let host = &self.hosts[m];
        let follows = host.process.as_ref()?.leadership;
        let spared = self.can_do_without(m) && !host.impaired && self.now >= host.paused_until;
        let leader = self.leader().filter(|leader| *leader != m && spared)?;
        let status = self.hosts[leader].process.as_ref()?.consensus.node().status();
        if (follows.leader, follows.term) != (status.id, status.term) {
            return None;
        }
        let known = status.peers.iter().find(|peer| peer.id == host.id)?.matched;
        let mut message = Message::new(MessageKind::Heartbeat, status.id, host.id, status.term);
        message.commit = known.min(status.commit);
        Some(message)
    }

    /// Where the log in a copy ends.
    fn end_of(&mut self, m: usize, copy: &Disks) -> LogIndex {
        let (config, identity) = self.log_settings(m);
        let disk = Arc::new(copy.log.fork(self.disk_rng.random()));
        let opened =
            Wal::open(disk, Path::new(super::life::LOG_DIR), config, identity, LogIndex(0));
        opened.map_or(LogIndex(u64::MAX), |(_, recovered)| recovered.last.index)
    }

    /// Whether a member lacks entries that it had acknowledged, and so has no vote. It gets that back
    /// only with an entry of the current term, also if a snapshot has brought the others.
    pub(super) fn lacks_entries(&self, id: MemberId) -> bool {
        self.numbers.get(&id).is_some_and(|m| {
            let process = self.hosts[*m].process.as_ref();
            self.checkers.raft.lacks_entries(*m)
                || process.is_some_and(|it| it.consensus.node().has_lost_entries())
        })
    }
}
