//! The replicated state: keys and leases, both in one backend.

use super::Result;
use super::network::Client;
use super::watches::Watches;
use drystone_lease::Lessor;
use drystone_mvcc::backend::{Backend as _, Batch, MemBackend};
use drystone_mvcc::types::{KeyRange, LeaseId, Term};
use drystone_mvcc::{KeyValue, LeaseChange, Leases, Put, RangeQuery, Store};
use drystone_raft_wal::{Bytes, Entry, StateMachine};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// What a new leader adds to each lease, because nobody could renew it during the election.
const ELECTION_TIME: Duration = Duration::from_secs(1);
/// How many leases or revisions one round of background work handles.
const STEP: usize = 1_000;

/// Equal on all members, except for the deadlines of leases, which only the leader has.
struct Data {
    backend: Arc<MemBackend>,
    store: Store,
    lessor: Lessor,
}

impl Data {
    fn open(backend: MemBackend) -> Result<Self> {
        let backend = Arc::new(backend);
        let store = Store::open(backend.clone(), drystone_mvcc::Config::default())?;

        // The keys record their leases, so the lessor does not store them again.
        let mut lessor = Lessor::load(&*backend, drystone_lease::Config::default())?;
        store.for_each_leased(&mut |lease, key| {
            lessor.attach_all([(lease, Bytes::copy_from_slice(key))]);
        });
        Ok(Self { backend, store, lessor })
    }

    fn attach(&mut self, changes: &[LeaseChange]) {
        for LeaseChange { key, before, after } in changes {
            self.lessor.attach(key, *before, *after).expect("the store has checked the lease");
        }
    }
}

/// Tells the store which leases exist.
struct Granted<'a>(&'a Lessor);

impl Leases for Granted<'_> {
    fn exists(&self, id: LeaseId) -> bool {
        self.0.exists(id)
    }
}

pub(crate) struct Machine {
    data: Data,
    /// The term in which this member leads.
    leading: Option<Term>,
    started: Instant,
    /// This member's clients, by the IDs of their requests.
    pub(crate) waiting: BTreeMap<String, Client>,
    pub(crate) watches: Watches,
}

impl Machine {
    pub(crate) fn new() -> Result<Self> {
        let data = Data::open(MemBackend::new())?;
        let watches = Watches::new(&data.store);
        Ok(Self { data, leading: None, started: Instant::now(), waiting: BTreeMap::new(), watches })
    }

    /// Only the leader measures the time of leases.
    pub(crate) fn set_leading(&mut self, leading: Option<Term>) {
        if std::mem::replace(&mut self.leading, leading) != leading {
            self.data.lessor.demote();
            if leading.is_some() {
                self.data.lessor.promote(self.started.elapsed(), ELECTION_TIME);
            }
        }
    }

    /// The commands that end expired leases. They go through the log, so that all members delete the same keys.
    pub(crate) fn expirations(&mut self) -> Vec<String> {
        let Some(Term(term)) = self.leading else { return Vec::new() };
        let expired = self.data.lessor.expired(self.started.elapsed(), STEP);
        expired.iter().map(|lease| format!("leader expire {lease} {term}")).collect()
    }

    /// Does the work that no entry waits for.
    pub(crate) fn tidy_up(&mut self) -> Result<()> {
        if let Some(removals) = self.data.store.sweep(STEP)? {
            self.data.backend.write(&removals)?;
        }
        self.waiting.retain(|_, client| client.is_waiting());
        self.watches.deliver(&self.data.store)
    }

    /// Runs one command. What it changes must depend only on the entry and on [`Data`], never on the clock. There is no
    /// rollback: check everything before the first change, or use `Store::txn`.
    fn execute(&mut self, entry: &Entry, words: &[&str], out: &mut Batch) -> Result<String> {
        let now = self.started.elapsed();
        let data = &mut self.data;
        let bytes = |word: &str| Bytes::copy_from_slice(word.as_bytes());

        match *words {
            [_, "put", key, value] | [_, "put", key, value, _] => {
                let lease = words.get(4).map_or(Ok(LeaseId(0)), |id| lease_id(id))?;
                let put = Put { lease, ..Put::new(bytes(key), bytes(value)) };
                let outcome = data.store.put(out, &put, &Granted(&data.lessor))?;
                data.attach(&outcome.lease_changes);
            }
            [_, "del", key] => {
                let outcome = data.store.delete_keys(out, &[bytes(key)]);
                data.attach(&outcome.lease_changes);
            }
            [_, "compact", revision] => data.store.compact(out, number(revision)?)?,
            [_, "get", key] => {
                let query = RangeQuery::new(KeyRange::key(bytes(key)));
                let found = data.store.reader().snapshot().range(&query)?;
                let Some(pair) = found.kvs.first() else { return Ok("none".into()) };
                let KeyValue { value, mod_revision, .. } = KeyValue::decode(pair)?;
                return Ok(format!("{} {mod_revision}", String::from_utf8_lossy(&value)));
            }
            [_, "grant", seconds] => {
                let id = LeaseId(entry.index.0.try_into()?);
                return Ok(data.lessor.grant(out, id, number(seconds)?, now)?.id.to_string());
            }
            // The entry's term proves that this member still led when the renewal arrived.
            [_, "renew", lease] if self.leading == Some(entry.term) => {
                let renewed = data.lessor.renew(lease_id(lease)?, now)?;
                return Ok(renewed.ttl_seconds.to_string());
            }
            [_, "renew", _] => return Err("the leader has changed; renew again".into()),
            // A former leader's proposal can reach the log, but it has not seen the latest renewals.
            ["leader", "expire", lease, term] if Term(term.parse()?) == entry.term => {
                let keys = data.lessor.revoke(out, lease_id(lease)?)?;
                data.store.delete_keys(out, &keys);
            }
            _ => return Err("send put, get, del, compact, grant, renew, watch or leader".into()),
        }
        Ok(data.store.revision().to_string())
    }
}

fn number(word: &str) -> Result<i64> {
    Ok(word.parse().map_err(|_| format!("{word} is not a number"))?)
}

fn lease_id(word: &str) -> Result<LeaseId> {
    Ok(LeaseId(i64::from_str_radix(word, 16).map_err(|_| format!("{word} is not a lease ID"))?))
}

impl StateMachine for Machine {
    fn apply(&mut self, entry: &Entry) {
        let command = String::from_utf8_lossy(&entry.data);
        let words = Vec::from_iter(command.split_whitespace());
        let client = words.first().and_then(|request| self.waiting.remove(*request));
        if let [_, "watch", prefix] | [_, "watch", prefix, _] = words[..] {
            match (client, words.get(3).map_or(Ok(0), |from| number(from))) {
                (Some(client), Ok(from)) => self.watches.add(prefix, from, client),
                (Some(client), Err(error)) => client.respond(format!("error: {error}")),
                (None, _) => {}
            }
            return;
        }

        let mut batch = Batch::new();
        let result = self.execute(entry, &words, &mut batch);

        // In this order: readers and watchers may only see what the backend has.
        self.data.backend.write(&batch).expect("a write to memory does not fail");
        let events = self.data.store.publish();
        self.watches.publish(&events, &self.data.store);

        if let Some(client) = client {
            client.respond(result.unwrap_or_else(|error| format!("error: {error}")));
        }
    }

    fn snapshot(&self) -> Bytes {
        self.data.backend.to_bytes()
    }

    fn restore(&mut self, snapshot: Bytes) -> io::Result<()> {
        let backend = MemBackend::from_bytes(&snapshot).map_err(io::Error::other)?;
        self.data = Data::open(backend).map_err(io::Error::other)?;
        self.leading = None;
        self.watches.restored(&self.data.store);
        Ok(())
    }
}
