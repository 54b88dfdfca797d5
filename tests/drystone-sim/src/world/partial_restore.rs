//! An operator restores some members, or founds the cluster again with them, while the others run on.
//!
//! Such members are a cluster of their own with the same ids, which the checkers of this one cannot
//! follow. So they have a real store and a real history, but no raft: they only judge the messages that
//! reach them, and answer a damaged member as a working cluster would. Later the operator puts their
//! disks back.

use super::World;
use crate::clock::MILLISECOND;
use crate::host::{Restored, Sender};
use crate::plan::Crash;
use crate::random::Draw;
use drystone_backend::{Backend as _, Batch, MemBackend, Table};
use drystone_machine::{ClusterOrigin, HistoryId, Machine, MachineConfig};
use drystone_member::health::{Commit, History, Peer};
use drystone_mvcc::HashKv;
use drystone_types::{ConfState, Entry, MemberId};
use prost::Message as _;
use rand::RngExt as _;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The history id of their cluster. Those of the simulated one are times.
const OTHER_HISTORY: HistoryId = HistoryId(u64::MAX);

impl World {
    /// Gives the running members whose bits are set other data. One of the others may find damage.
    pub(super) fn restore_some(&mut self, members: u8) {
        let is_founded_again = self.timing.percent(50);
        let machine = self.other_cluster(is_founded_again).expect("a store in memory");
        let ms = self.timing.random_range(500..6_000);
        for m in self.members_of(members) {
            if self.hosts[m].process.is_none() {
                continue;
            }
            self.counts.fault("partial restore");
            self.crash(m, Crash::Kill);
            let history = History::of(self.hosts[m].id, machine.membership(), true, false);
            let until = self.now + ms * MILLISECOND;
            self.hosts[m].restored = Some(Restored { history, is_founded_again, until });
            self.come_back(m, ms);
        }
        let running = (0..self.hosts.len()).find(|m| self.hosts[*m].process.is_some());
        if let Some(m) = running.filter(|_| self.timing.percent(50)) {
            self.degrade(m);
        }
    }

    /// The state of a cluster with the flags of this one. It was restored from other data and has not
    /// run yet, or it began with the same data and has.
    fn other_cluster(&mut self, is_founded_again: bool) -> anyhow::Result<Machine> {
        let store = MemBackend::new();
        let state = if is_founded_again { self.restored_state() } else { Some(u64::MAX) };
        record_restored_state(&store, state)?;
        let mut machine = Machine::open(Arc::new(store), MachineConfig::default())?;
        let (mut entries, hard_state) = self.founding.log();
        if is_founded_again {
            let id = self.fresh_id();
            let data = self.own_attributes(0, id).encode_to_vec().into();
            let index = hard_state.commit.next();
            entries.push(Entry { term: hard_state.term, index, data, ..Entry::default() });
        }
        machine.apply(&entries, Duration::ZERO)?;
        Ok(machine)
    }

    /// What a running member tells its peers.
    pub(super) fn history_of(&self, m: usize) -> Option<History> {
        let host = &self.hosts[m];
        let process = host.process.as_ref()?;
        let membership = process.apply.machine().membership();
        Some(History::of(host.id, membership, process.had_log, !process.serving))
    }

    /// What a member sends with a message.
    pub(super) fn sender(&self, m: usize) -> Option<Sender> {
        let membership = self.hosts[m].process.as_ref()?.apply.machine().membership();
        Some(Sender {
            history: self.history_of(m)?,
            has_data: membership.members().next().is_some(),
            has_run: membership.has_published_member(),
        })
    }

    /// A message of `from` arrives at `to`.
    pub(super) fn check_history(&mut self, from: usize, sender: Sender, to: usize) {
        let refuses = |own: &History| own.refuses(Some(&sender.history)).is_some();
        let (rule, holds) = match &self.hosts[to].restored {
            Some(restored) => {
                // Until a member has published itself, a cluster equals any that began with its data.
                let differs =
                    if restored.is_founded_again { sender.has_run } else { sender.has_data };
                let is_mutual = sender.history.refuses(Some(&restored.history)).is_some();
                let is_refused = refuses(&restored.history) && is_mutual;
                ("members of two histories refuse each other", is_refused || !differs)
            }
            None => {
                // A late message may name a history id that the cluster has replaced since. It may be lost.
                let both = self.history_of(to).zip(self.history_of(from));
                let is_refused = both.is_some_and(|(own, now)| own.refuses(Some(&now)).is_some());
                ("members of one history accept each other", !is_refused)
            }
        };
        if !holds {
            let text = format!("m{from} ({}) to m{to} at {} us", sender.history, self.now);
            self.checkers.add_violation("history", rule, text);
        }
    }

    /// What the restored members answer to a damaged one, whose ids they have.
    pub(super) fn answers_of_restored_members(&self) -> BTreeMap<MemberId, Peer> {
        let restored = self.hosts.iter().filter(|host| host.restored.is_some());
        let ids: Vec<MemberId> = restored.map(|host| host.id).collect();
        let peer = |leader| Peer {
            members: self.founding_voters(),
            commit: Some(Commit { leader, history: OTHER_HISTORY, store_bytes: 0 }),
            hash: Some(HashKv { hash: 0, compact_revision: -1, revision: 1 }),
            terms: Default::default(),
        };
        ids.iter().map(|id| (*id, peer(ids[0]))).collect()
    }

    fn founding_voters(&self) -> ConfState {
        let voters = self.founding.members.iter().map(|member| member.member_id()).collect();
        ConfState { voters, learners: Vec::new() }
    }
}

/// Writes the hash that a restore leaves in a store.
pub(super) fn record_restored_state(store: &MemBackend, state: Option<u64>) -> anyhow::Result<()> {
    let Some(state) = state else { return Ok(()) };
    let mut batch = Batch::new();
    batch.put(Table::Meta, ClusterOrigin::RESTORED_STATE, format!("{state:016x}"));
    store.write(&batch)?;
    store.flush()?;
    Ok(())
}
