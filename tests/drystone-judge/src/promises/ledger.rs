//! The states of one keyspace in the order of their revisions.

use super::Promise::{self, HonestCommands, OneHistory, WritesStay};
use super::chain::{Chain, Write, WriteId};
use super::{ModRevisions, neighbors};
use crate::Violation;
use bytes::Bytes;
use drystone_api::etcdserverpb::{self as pb, response_op::Response};
use drystone_api::mvccpb::KeyValue;
use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};

/// Makes the writes to one prefix, and checks everything that is read from it, in any order.
#[derive(Debug, Default)]
pub struct Ledger {
    /// Those of the ledger's keys.
    pub mod_revisions: ModRevisions,
    chain: Chain,
    /// A write begins only after its parent was seen, so neighbors are at most one write apart.
    states: BTreeMap<i64, WriteId>,
    created: BTreeMap<Bytes, i64>,
    losses: Vec<Loss>,
}

/// `during` these revisions, the keyspace may go back to its state at one of the `sources`.
#[derive(Debug)]
struct Loss {
    during: Range<i64>,
    sources: RangeInclusive<i64>,
}

impl Loss {
    fn lies_between(&self, from: i64, to: i64) -> bool {
        from < self.during.end && to > self.during.start
    }
}

impl Ledger {
    /// The sources of a command that brings nothing back, but may raise the mod revisions of unchanged keys.
    pub const NO_SOURCE: RangeInclusive<i64> = 0..=0;

    /// For the keys below `prefix/`, of which there must be none yet.
    #[must_use]
    pub fn new(prefix: &'static str) -> Self {
        let chain = Chain { prefix, writes: vec![Write::default()] };
        Self { chain, states: [(1, 0)].into(), ..Self::default() }
    }

    /// The newest revision that was seen, and its state.
    #[must_use]
    pub fn newest(&self) -> (i64, WriteId) {
        self.states.last_key_value().map_or((1, 0), |(at, id)| (*at, *id))
    }

    /// A new write. Send it at most once.
    pub fn begin(&mut self) -> (WriteId, pb::TxnRequest) {
        self.chain.append(self.newest().1)
    }

    /// Checks the response to a write that began when `oldest` was the newest revision.
    pub fn acknowledge(
        &mut self,
        id: WriteId,
        response: &pb::TxnResponse,
        oldest: i64,
    ) -> Result<(), Violation> {
        let revision = response.header.unwrap_or_default().revision;
        require!(revision > oldest, OneHistory, "a write got revision {revision} after {oldest}");

        let mut pairs = self.chain.puts(id, response.succeeded);
        pairs.iter_mut().for_each(|pair| pair.mod_revision = revision);
        for op in &response.responses {
            if let Some(Response::ResponseRange(head)) = &op.response {
                pairs.extend_from_slice(&head.kvs);
            }
        }

        self.chain.writes[id].is_acknowledged = true;
        let head = self.chain.head(&pairs)?;
        require!(head != self.chain.writes[id].parent, WritesStay, "write {id} was not applied");
        self.place(revision, head, &pairs, OneHistory)
    }

    /// Checks all keys of the prefix at `revision`, which must be at least `oldest`.
    pub fn read(
        &mut self,
        revision: i64,
        pairs: &[KeyValue],
        oldest: i64,
    ) -> Result<(), Violation> {
        require!(revision >= oldest, WritesStay, "it is at revision {revision}, below {oldest}");
        let head = self.chain.state(pairs)?;

        // Only `late` can be missing from a backup, and be created again after a restore.
        for KeyValue { key, create_revision, .. } in pairs {
            let first = *self.created.entry(key.clone()).or_insert(*create_revision);
            let is_kept = first == *create_revision || *key == self.chain.key("late");
            require!(is_kept, WritesStay, "{key:?} has lost its create revision {first}");
        }
        self.place(revision, head, pairs, WritesStay)
    }

    /// Checks a copy that has revisions of its own. It must have the state of one of the `sources`.
    pub fn read_copy(
        &mut self,
        pairs: &[KeyValue],
        sources: &RangeInclusive<i64>,
    ) -> Result<WriteId, Violation> {
        let head = self.chain.state(pairs)?;
        let is_real = self.was_current(head, sources);
        require!(is_real, WritesStay, "write {head} was not the last at revisions {sources:?}");
        Ok(head)
    }

    /// Checks the next event of a watcher of the key `head`, and returns the watcher's new state.
    pub fn event(&mut self, previous: WriteId, pair: &KeyValue) -> Result<WriteId, Violation> {
        let id = self.chain.author(pair)?;
        let is_next = self.chain.writes[id].parent == previous;
        require!(is_next, WritesStay, "a watcher received write {id} right after {previous}");
        self.place(pair.mod_revision, id, std::slice::from_ref(pair), WritesStay).map(|()| id)
    }

    /// Call this before a command that brings back the state of one of these revisions.
    pub fn announce(&mut self, sources: RangeInclusive<i64>) {
        self.losses.push(Loss { during: self.newest().0..i64::MAX, sources });
    }

    /// Ends the announcement, after the command and a linearizable read. The command says that it has
    /// brought the state back so many `times`.
    pub fn conclude(&mut self, times: RangeInclusive<usize>) -> Result<(), Violation> {
        let Loss { during, sources } = self.losses.pop().expect("a loss was announced");
        self.losses.push(Loss { during: during.start..self.newest().0, sources: sources.clone() });

        let states = Vec::from_iter(self.states.range(during).map(|(_, id)| *id));
        let jumps = states.windows(2).filter(|it| !self.follows(it[0], it[1])).count();
        require!(jumps <= *times.end(), HonestCommands, "the state went back {jumps} time(s)");

        let is_done = times.contains(&0) || states.iter().any(|id| self.was_current(*id, &sources));
        require!(is_done, HonestCommands, "the state of revisions {sources:?} is not back");
        Ok(())
    }

    /// Continues from a copy, as after etcd's offline procedures, which reuse revisions. No request may be
    /// in flight.
    pub fn rewind(&mut self, revision: i64, head: WriteId) {
        while self.states.len() > 1
            && (self.newest().0 > revision || !self.follows(self.newest().1, head))
        {
            self.states.pop_last();
        }
        let kept = self.newest().0;
        self.states.insert(revision, head);
        self.losses.retain(|loss| loss.during.start < revision);
        self.mod_revisions.keys.values_mut().for_each(|seen| seen.retain(|at, _| *at <= kept));
        // The state does not say which late writes the copy has.
        self.mod_revisions.keys.remove(&self.chain.key("late"));
    }

    fn follows(&self, earlier: WriteId, later: WriteId) -> bool {
        later == earlier || self.chain.writes[later].parent == earlier
    }

    /// A write without a response may have been applied at any time after its parent.
    fn was_current(&self, id: WriteId, revisions: &RangeInclusive<i64>) -> bool {
        let Write { parent, is_acknowledged, .. } = self.chain.writes[id];
        let first = self.states.range(..=*revisions.start()).next_back();
        let mut seen = first.into_iter().chain(self.states.range(revisions.clone()));
        seen.any(|(_, it)| *it == id || *it == parent && !is_acknowledged)
    }

    fn place(
        &mut self,
        revision: i64,
        head: WriteId,
        pairs: &[KeyValue],
        promise: Promise,
    ) -> Result<(), Violation> {
        for [(from, old), (to, new)] in neighbors(&self.states, (revision, head)) {
            let explains =
                |it: &Loss| it.lies_between(from, to) && self.was_current(new, &it.sources);
            let may_change = self.follows(old, new) || self.losses.iter().any(explains);
            let is_right = old == new || from < to && may_change;
            require!(is_right, promise, "write {new} at revision {to} follows {old} at {from}");
        }
        self.states.insert(revision, head);

        // All keys are noted, so that one wrong command is reported once.
        let checked = Vec::from_iter(pairs.iter().map(|pair| self.place_key(revision, pair)));
        checked.into_iter().collect()
    }

    fn place_key(&mut self, revision: i64, pair: &KeyValue) -> Result<(), Violation> {
        self.chain.author(pair)?;
        let is_announced = |from, to| self.losses.iter().any(|it| it.lies_between(from, to));
        self.mod_revisions.see(revision, pair, is_announced)
    }
}
