//! The work that a replica returns to its member.

use super::cold_start::HAS_SEEN_LEADER;
use super::{InFlight, Replica, Role};
use crate::convert::{entries_out, hard_state_out, message_out, snapshot_out};
use crate::log::entry_bytes;
use crate::message::{Message, MessageKind, SnapshotMeta};
use crate::reads::strip;
use bytes::Bytes;
use drystone_probe::{mark, mutant};
use drystone_types::{Applied, Entry, HardState, LogIndex, MemberId};
use raft::StateRole;

/// The result of [`Replica::read_index`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadState {
    /// The context of the call.
    pub context: Bytes,
    /// Reads that began before the call may be served once this index is applied.
    pub index: LogIndex,
}

/// The current leader and this replica's role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SoftState {
    /// The leader, if one is known.
    pub leader: Option<MemberId>,
    /// This replica's role.
    pub role: Role,
}

/// One batch of work, to be done in this order:
///
/// 1. Send `messages` immediately, before or in parallel with everything else.
/// 2. Write `snapshot`, `entries` and `hard_state` to the log as one atomic batch. The snapshot
///    replaces the log, and the entries overwrite the log from their first index. If `must_sync` is
///    set, sync the write; otherwise it may be lost. Write batches in the order of their numbers.
///    You may take and start later batches before earlier ones are done.
/// 3. Once the write is durable, call [`Replica::log_persisted`] with `number`, and then send
///    `messages_after_persist`. You may report every number, or only the newest.
/// 4. If there is a `snapshot`, install it in the store; unapplied entries from earlier batches may
///    then be skipped. Next, apply the `committed` entries in order. They are durable locally and
///    on a majority, and continue from the entries of the previous `Ready`. Neither action has to
///    wait for step 3 of the same batch. Report progress with [`Replica::apply_conf_change`] and
///    [`Replica::applied_to`].
/// 5. Serve `read_states` once their index is applied.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Ready {
    /// The sequence number of this batch, starting at 1.
    pub number: u64,
    /// The new hard state, when it changed.
    pub hard_state: Option<HardState>,
    /// Entries to append to the log; they replace existing ones from their first index on.
    pub entries: Vec<Entry>,
    /// Whether the write must be durable before it is reported.
    pub must_sync: bool,
    /// A snapshot to start the log and the store from.
    pub snapshot: Option<SnapshotMeta>,
    /// Messages that do not depend on this replica's disk.
    pub messages: Vec<Message>,
    /// Messages that may only be sent once this batch and all before it are durable.
    pub messages_after_persist: Vec<Message>,
    /// Entries to apply.
    pub committed: Vec<Entry>,
    /// The new leader or role, when either changed.
    pub soft_state: Option<SoftState>,
    /// Reads that were confirmed.
    pub read_states: Vec<ReadState>,
    /// Contexts of this member's reads that will not be confirmed: request them again.
    pub reads_dropped: Vec<Bytes>,
    /// Peers that need a snapshot before anything else can be sent to them. A peer is reported
    /// again for as long as it needs one. Respond with [`Replica::offer_snapshot`].
    pub snapshots_wanted: Vec<MemberId>,
    /// Entries that a peer needs and that are no longer in memory, in order. Read some of them from
    /// disk and respond with [`Replica::entries_read`]; no other entries are requested until then.
    pub entries_wanted: Vec<Applied>,
}

impl Ready {
    /// True when there is anything to write to the log.
    #[must_use]
    pub fn writes(&self) -> bool {
        self.hard_state.is_some() || !self.entries.is_empty() || self.snapshot.is_some()
    }
}

impl Replica {
    /// The next batch of work; `None` when there is none. Messages for one peer are merged where
    /// possible, and keep their order.
    pub fn ready(&mut self) -> Option<Ready> {
        if !self.has_ready() {
            return None;
        }

        let mut core = self.raw.ready();
        let number = core.number();
        let hard_state = core.hs().map(hard_state_out);
        let soft_state = core.ss().map(|state| SoftState {
            leader: (state.leader_id != 0).then_some(MemberId(state.leader_id)),
            role: Role::of(state.raft_state),
        });
        let entries = entries_out(core.take_entries());
        let committed = entries_out(core.take_committed_entries());
        let snapshot = (!core.snapshot().is_empty()).then(|| snapshot_out(core.snapshot().clone()));
        // The core separates messages by its own rules; `route` decides again for all of them.
        let mut messages = core.take_messages();
        messages.append(&mut core.take_persisted_messages());
        let read_states = core.take_read_states();
        let must_sync = core.must_sync();

        // The core reads entries back through the log, so the log must contain what is returned
        // here.
        if let Some(snapshot) = &snapshot {
            mark!("raft.log_restarted_by_snapshot");
            let start = Applied { index: snapshot.index, term: snapshot.term };
            self.raw.mut_store().restore(start);
            self.conf_applied = self.conf_applied.max(start.index.0);
        }
        self.raw.mut_store().append(entries.clone());
        self.raw.advance_append_async(core);
        self.last_number = number;
        self.track(number, must_sync, hard_state, !entries.is_empty() || snapshot.is_some());

        // Route after `track`, so that messages also wait for the write of this batch.
        let (messages, messages_after_persist) = self.route(messages);
        let read_states = read_states.into_iter().filter_map(|state| {
            let context = self.reads.finish(&state.request_ctx)?;
            Some(ReadState { context, index: LogIndex(state.index) })
        });
        let read_states = read_states.collect();
        let reads_dropped = self.reads.take_dropped();

        let wanted = self.raw.mut_store().take_wanted();
        // Only a leader sends entries to peers.
        if !self.leads() {
            self.raw.mut_store().stop_reading();
        }
        let entries_wanted = self.raw.mut_store().take_requested();
        self.settle();
        let ready = Ready {
            number,
            hard_state,
            entries,
            must_sync,
            snapshot,
            messages,
            messages_after_persist,
            committed,
            soft_state,
            read_states,
            reads_dropped,
            snapshots_wanted: wanted.into_iter().map(MemberId).collect(),
            entries_wanted,
        };
        if cfg!(debug_assertions) {
            self.check_invariants(&ready);
        }
        Some(ready)
    }

    /// Records what is being made durable.
    fn track(
        &mut self,
        number: u64,
        must_sync: bool,
        hard_state: Option<HardState>,
        grows_log: bool,
    ) {
        let mut promises = false;
        if let Some(state) = hard_state {
            let last = self.last_hard_state;
            promises = (state.term, state.vote) != (last.term, last.vote);
            self.last_hard_state = state;
        }
        if must_sync {
            self.in_flight.push_back(InFlight { number, promises, grows_log });
        } else if self.in_flight.is_empty() {
            // Nothing needs a sync, so the core need not wait for the member's report. With an earlier batch still
            // being written, this would report that batch as durable too.
            self.raw.on_persist_ready(number);
        }
    }

    /// Splits messages into those to be sent now and those to be sent once the write is durable.
    ///
    /// A leader replicates while it writes (Raft thesis, 10.2.1), but only once its own vote is
    /// durable: a single voter that forgot its term would lead the same term twice. Other replicas
    /// delay messages that acknowledge entries or grant a vote. Heartbeats are answered at once, as
    /// in etcd: the response acknowledges no entry, and a slow disk must not cost a leader its
    /// quorum.
    fn route(&mut self, messages: Vec<raft::eraftpb::Message>) -> (Vec<Message>, Vec<Message>) {
        let messages = messages.into_iter().map(|message| {
            let mut message = message_out(message);
            if message.kind == MessageKind::ReadIndexResponse {
                for entry in &mut message.entries {
                    entry.data = strip(std::mem::take(&mut entry.data));
                }
            }
            if message.kind == MessageKind::PreVoteResponse {
                if message.reject {
                    // etcd's messages have no field for the term of the commit index.
                    message.log_term = self.term_at(message.commit).unwrap_or_default();
                } else if self.has_seen_leader {
                    message.reject_hint = HAS_SEEN_LEADER;
                }
            }
            message
        });

        let promises = self.in_flight.iter().any(|ready| ready.promises);
        let leads = self.raw.raft.state == StateRole::Leader;
        // Without a write in progress everything can be sent. A leader may send while its entries
        // are being written, but not while its term or vote is.
        let free = self.in_flight.is_empty() || leads && !promises;
        let (now, later): (Vec<_>, Vec<_>) = messages.partition(|message| {
            free || match message.kind {
                MessageKind::Propose | MessageKind::ReadIndex => true,
                MessageKind::HeartbeatResponse => !promises,
                MessageKind::AppendResponse => mutant!("raft.entries_acknowledged_unsynced"),
                MessageKind::VoteResponse => mutant!("raft.vote_given_unsynced"),
                _ => false,
            }
        });

        let bytes_max = self.config.entry_bytes_max_per_message;
        if !later.is_empty() {
            mark!("raft.messages_held_for_sync");
        }
        (merge(now, bytes_max), merge(later, bytes_max))
    }
}

/// Orders messages by recipient, and merges those that one message can replace.
fn merge(mut messages: Vec<Message>, bytes_max: u64) -> Vec<Message> {
    if messages.len() < 2 {
        return messages;
    }

    messages.sort_by_key(|message| message.to);
    // Each with the bytes of its entries.
    let mut merged: Vec<(Message, u64)> = Vec::with_capacity(messages.len());
    for message in messages {
        let bytes = message.entries.iter().map(entry_bytes).sum::<u64>();
        let earlier = merged
            .iter_mut()
            .rev()
            .take_while(|(earlier, _)| earlier.to == message.to)
            .find(|(earlier, _)| (earlier.kind, earlier.term) == (message.kind, message.term));
        match earlier {
            Some((earlier, total)) if *total + bytes <= bytes_max && absorbs(earlier, &message) => {
                mark!("raft.messages_merged");
                absorb(earlier, message);
                *total += bytes;
            }
            _ => merged.push((message, bytes)),
        }
    }
    merged.into_iter().map(|(message, _)| message).collect()
}

/// Whether `earlier` can include the content of `later`, which is of the same kind and term.
fn absorbs(earlier: &Message, later: &Message) -> bool {
    match earlier.kind {
        MessageKind::Append => earlier.index.0 + earlier.entries.len() as u64 == later.index.0,
        // The core confirms reads in order: a response to the last one confirms all before it.
        MessageKind::Heartbeat => true,
        MessageKind::AppendResponse => {
            !earlier.reject && !later.reject && earlier.index <= later.index
        }
        _ => false,
    }
}

fn absorb(earlier: &mut Message, later: Message) {
    if earlier.kind == MessageKind::Append {
        earlier.entries.extend(later.entries);
        earlier.commit = earlier.commit.max(later.commit);
    } else {
        *earlier = later;
    }
}

#[cfg(test)]
mod tests;
