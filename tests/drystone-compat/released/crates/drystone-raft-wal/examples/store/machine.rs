//! The replicated state: keys and leases, both in one backend.

use super::Result;
use super::disk::{self, Disk};
use super::network::Client;
use super::watches::Watches;
use drystone_lease::Lessor;
use drystone_mvcc::backend::{Backend, Batch, MemBackend};
use drystone_mvcc::types::{KeyRange, LeaseId, Term};
use drystone_mvcc::{KeyValue, LeaseChange, Leases, Put, RangeQuery, Store};
use drystone_raft_wal::raft::ConfChange;
use drystone_raft_wal::{Applied, Bytes, DiskState, Entry, Pieces, StateMachine};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// What a new leader adds to each lease, because nobody could renew it during the election.
const ELECTION_TIME: Duration = Duration::from_secs(1);
/// How many leases or revisions one round of background work handles.
const STEP: usize = 1_000;
const VALUE_CACHE_BYTES: usize = 16 << 20;

/// Equal on all members, except for the deadlines of leases, which only the leader has.
struct Data {
    backend: Arc<dyn Backend>,
    store: Store,
    lessor: Lessor,
}

impl Data {
    fn open(backend: Arc<dyn Backend>) -> Result<Self> {
        let config = drystone_mvcc::Config::default().with_value_cache_bytes(VALUE_CACHE_BYTES);
        let store = Store::open(backend.clone(), config)?;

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

/// Where the backend is.
pub(crate) enum Home {
    Memory(MemBackend),
    Disk(Disk),
}

pub(crate) struct Machine {
    data: Data,
    pub(crate) home: Home,
    /// The term in which this member leads.
    leading: Option<Term>,
    started: Instant,
    /// This member's clients, by the IDs of their requests.
    pub(crate) waiting: BTreeMap<String, Client>,
    pub(crate) watches: Watches,
}

impl Machine {
    pub(crate) fn new(home: Home) -> Result<Self> {
        let data = Data::open(match &home {
            Home::Memory(backend) => Arc::new(backend.clone()),
            Home::Disk(disk) => disk.open_current()?,
        })?;
        let (watches, waiting) = (Watches::new(&data.store), BTreeMap::new());
        Ok(Self { data, home, leading: None, started: Instant::now(), waiting, watches })
    }

    fn replace_data(&mut self, backend: Arc<dyn Backend>) -> io::Result<()> {
        self.data = Data::open(backend).map_err(io::Error::other)?;
        self.leading = None;
        self.watches.restored(&self.data.store);
        Ok(())
    }

    fn disk(&mut self) -> &mut Disk {
        let Home::Disk(disk) = &mut self.home else {
            unreachable!("`on_disk` has returned `None`")
        };
        disk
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
            _ => {
                return Err(
                    "send put, get, del, compact, grant, renew, watch, leader, add or remove"
                        .into(),
                );
            }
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
        // A read changes nothing, so the other members skip it, and so does the replay after a restart.
        if client.is_none() && matches!(words[..], [_, "get", _]) {
            return;
        }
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
        batch.set_applied(Applied { index: entry.index, term: entry.term });

        // In this order: readers and watchers may only see what the backend has.
        self.data.backend.write(&batch).expect("a member cannot go on without its store");
        let events = self.data.store.publish();
        self.watches.publish(&events, &self.data.store);

        if let Some(client) = client {
            client.respond(result.unwrap_or_else(|error| format!("error: {error}")));
        }
    }

    fn conf_changed(&mut self, change: &ConfChange) {
        if let Some(client) = self.waiting.remove(&change.id.to_string()) {
            client.respond("ok".into());
        }
    }

    fn snapshot(&self) -> Bytes {
        let Home::Memory(backend) = &self.home else {
            unreachable!("`on_disk` has returned `Some`")
        };
        backend.to_bytes()
    }

    fn restore(&mut self, snapshot: Bytes) -> io::Result<()> {
        let backend = MemBackend::from_bytes(&snapshot).map_err(io::Error::other)?;
        self.home = Home::Memory(backend.clone());
        self.replace_data(Arc::new(backend))
    }

    fn on_disk(&mut self) -> Option<&mut dyn DiskState> {
        matches!(self.home, Home::Disk(_)).then_some(self)
    }
}

impl DiskState for Machine {
    fn applied(&self) -> Applied {
        self.data.backend.applied()
    }

    fn flush(&mut self, applied: Applied) -> io::Result<()> {
        let mut batch = Batch::new();
        batch.set_applied(applied);
        self.data.backend.write(&batch).map_err(io::Error::other)?;
        self.data.backend.flush().map(drop).map_err(io::Error::other)
    }

    fn export(&mut self) -> io::Result<Pieces> {
        disk::export(&*self.data.backend).map_err(io::Error::other)
    }

    fn begin_import(&mut self) -> io::Result<()> {
        self.disk().begin_import().map_err(io::Error::other)
    }

    fn import(&mut self, piece: Bytes) -> io::Result<()> {
        self.disk().import(&piece).map_err(io::Error::other)
    }

    fn finish_import(&mut self) -> io::Result<()> {
        let (backend, applied) = self.disk().take_import().map_err(io::Error::other)?;
        // This closes the old backend. It also indexes the new one, which the flush saves for the next start.
        self.replace_data(backend)?;
        self.flush(applied)?;
        self.disk().switch()
    }
}
