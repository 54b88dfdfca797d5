//! The clients of one keyspace. They run all the time, and the judge checks each response at once.

mod compactor;
mod election;
mod lock;
mod logins;
pub(super) mod recorded;
mod segments;
mod snapshots;
mod streams;
mod watcher;

pub(super) use streams::Streams;

use crate::members::with_timeout;
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_api::mvccpb::KeyValue;
use drystone_client::{Client, Config, Error, TlsSettings};
use drystone_judge::Violation;
use drystone_judge::promises::{Election, Home, Ledger, Lock};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// Limit on one call.
pub(super) const CALL_MAX: Duration = Duration::from_secs(5);
/// Pause between two reads of a member.
const READ_PAUSE: Duration = Duration::from_secs(1);
/// The same during a restore, so that more reads meet it.
const SHORT_READ_PAUSE: Duration = Duration::from_millis(100);
/// Pause after a call that failed.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// For how long a client stays with one member, unless a call fails.
const TURN: Duration = Duration::from_secs(3);

/// What the clients do.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Load {
    /// Without writers nothing is read either.
    pub(super) writers: usize,
    /// Pause between two writes of a writer.
    pub(super) pause: Duration,
    /// So many writes are made first, without a pause.
    pub(super) first_writes: u64,
    /// Whether clients contend for a lock, and for a Lease object.
    pub(super) locks: bool,
    /// Whether each contender for the lock keeps asking for the same lease ID.
    pub(super) reuses_lease_ids: bool,
    pub(super) watches: bool,
    pub(super) saves_snapshots: bool,
    /// Whether a compactor and another election run, whose keys the first backup lacks.
    pub(super) has_control_plane: bool,
    pub(super) records_segments: bool,
}

/// A member as clients know it. Clones share what the operator says about it.
#[derive(Clone, Debug, Default)]
pub(super) struct Endpoint {
    pub(super) cluster: usize,
    pub(super) url: String,
    /// Set if it may belong to a cluster that was restored offline, from this revision or a later one.
    /// That is another cluster than the clients': they do not write to it, and it need not have their writes.
    pub(super) restored_from: Arc<Mutex<Option<i64>>>,
    /// How many reads it has answered.
    pub(super) answers: u64,
    /// How often its process was started.
    pub(super) starts: u64,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) ledger: Ledger,
    pub(super) lock: Lock,
    /// By the key of the Lease object.
    elections: BTreeMap<&'static str, Election>,
    pub(super) home: Home,
    /// Members have the numbers that they were added in.
    pub(super) endpoints: Vec<Endpoint>,
    /// The first violation of each promise since each announcement, by the number of that.
    pub(super) violations: BTreeMap<(u32, &'static str), String>,
    announcements: u32,
    /// The readers' clients, while they are connected. TLS handshakes would otherwise take most of the CPU time.
    connected: BTreeMap<usize, Weak<Client>>,
    /// What has passed the judge.
    pub(super) counts: BTreeMap<&'static str, u64>,
    /// The current step may still read this revision, so the compactor keeps it.
    pub(super) needed_revision: i64,
    expects_loss: bool,
}

impl State {
    fn election(&mut self, key: &'static str) -> &mut Election {
        self.elections.entry(key).or_default()
    }

    pub(super) fn count(&mut self, what: &'static str, times: u64) {
        *self.counts.entry(what).or_default() += times;
    }
}

#[derive(Clone, Debug)]
pub(super) struct Clients {
    /// The user's name, which is also the prefix of the keys.
    user: &'static str,
    tls: Option<TlsSettings>,
    epoch: Instant,
    state: Arc<Mutex<State>>,
}

impl Clients {
    pub(super) fn new(user: &'static str, tls: Option<TlsSettings>, epoch: Instant) -> Clients {
        let state = State { ledger: Ledger::new(user), ..State::default() };
        Clients { user, tls, epoch, state: Arc::new(Mutex::new(state)) }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(super) fn set_restored_from(&self, member: usize, revision: Option<i64>) {
        *self.state().endpoints[member].restored_from.lock() = revision;
    }

    fn restored_from(&self, member: usize) -> Option<i64> {
        *self.state().endpoints[member].restored_from.lock()
    }

    fn ensure_current(&self, member: usize) -> anyhow::Result<()> {
        ensure!(self.restored_from(member).is_none(), "member {member} was restored offline");
        Ok(())
    }

    /// The numbers of all members, including those that were removed.
    fn all(&self) -> Vec<usize> {
        (0..self.state().endpoints.len()).collect()
    }

    fn members_of(&self, cluster: usize) -> Vec<usize> {
        self.all().into_iter().filter(|n| self.state().endpoints[*n].cluster == cluster).collect()
    }

    pub(super) fn answers(&self, member: usize) -> u64 {
        self.state().endpoints[member].answers
    }

    pub(super) fn acknowledged(&self) -> u64 {
        self.count("writes")
    }

    pub(super) fn count(&self, what: &str) -> u64 {
        self.state().counts.get(what).copied().unwrap_or(0)
    }

    pub(super) fn newest(&self) -> i64 {
        self.state().ledger.newest().0
    }

    /// The settings of a client that retries.
    pub(super) fn config(&self, members: &[usize]) -> Config {
        let urls = Vec::from_iter(members.iter().map(|n| self.state().endpoints[*n].url.clone()));
        let mut config = Config::parse(urls).expect("the harness makes valid endpoints");
        config.tls.clone_from(&self.tls);
        config
    }

    /// A connected client of one member, or else a new one. An older one would remember that the port was closed.
    pub(super) fn of(&self, member: usize) -> Client {
        let connected = self.state().connected.get(&member).and_then(Weak::upgrade);
        connected.map_or_else(|| self.patient(member, CALL_MAX), Arc::unwrap_or_clone)
    }

    pub(super) fn patient(&self, member: usize, call_max: Duration) -> Client {
        with_timeout(self.config(&[member]), call_max)
    }

    /// Counts what passes a check. A violation is kept, so that retrying cannot hide it.
    pub(super) fn judge<T>(
        &self,
        what: &'static str,
        check: impl FnOnce(&mut State) -> Result<T, Violation>,
    ) -> anyhow::Result<T> {
        let mut state = self.state();
        let checked = check(&mut state);
        match &checked {
            Ok(_) => state.count(what, 1),
            Err(violation) => {
                let text = format!(
                    "{violation} ({what} of {}, at {:.1?})",
                    self.user,
                    self.epoch.elapsed()
                );
                let place = (state.announcements, violation.rule);
                state.violations.entry(place).or_insert(text);
            }
        }
        Ok(checked?)
    }

    pub(super) fn announce(&self, sources: RangeInclusive<i64>) {
        let mut state = self.state();
        state.ledger.announce(sources);
        state.announcements += 1;
        state.expects_loss = true;
    }

    /// See [`Ledger::conclude`].
    pub(super) fn conclude(&self, times: RangeInclusive<usize>) -> anyhow::Result<()> {
        self.state().expects_loss = false;
        self.judge("commands", |state| state.ledger.conclude(times))
    }

    pub(super) fn start(&self, load: Load, tasks: &mut JoinSet<()>) {
        for writer in 0..load.writers {
            tasks.spawn(self.clone().write_on(writer, load));
        }
        let members = if load.writers > 0 { self.state().endpoints.len() } else { 0 };
        for member in 0..members {
            tasks.spawn(self.clone().read_on(member));
            if load.saves_snapshots {
                tasks.spawn(self.clone().save_snapshots(member));
            }
        }
        if load.locks {
            for number in 0..2 {
                tasks.spawn(self.clone().contend(number, load.reuses_lease_ids));
                tasks.spawn(self.clone().campaign(election::OLD_LEASE, number));
            }
        }
        if load.watches {
            tasks.spawn(self.clone().watch_on());
        }
        if load.has_control_plane {
            tasks.spawn(self.clone().compact_on());
            for number in 0..2 {
                tasks.spawn(self.clone().campaign(election::NEW_LEASE, number));
            }
        }
        if load.records_segments {
            tasks.spawn(self.clone().record_segments());
        }
    }

    /// Goes round the members forever.
    fn turns(&self, first: usize) -> impl Iterator<Item = usize> + use<> {
        self.all().into_iter().cycle().skip(first)
    }

    async fn write_on(self, first: usize, load: Load) {
        for member in self.turns(first) {
            let client = self.of(member);
            let begun = Instant::now();
            while begun.elapsed() < TURN {
                if self.write(member, &client).await.is_err() {
                    sleep(RETRY_PAUSE).await;
                    break;
                }
                if self.acknowledged() >= load.first_writes {
                    sleep(load.pause).await;
                }
            }
        }
    }

    async fn read_on(self, member: usize) {
        let mut client = Arc::new(self.of(member));
        for serializable in [false, true].into_iter().cycle() {
            let until = Instant::now() + READ_PAUSE;
            match self.read_with(member, &client, serializable).await {
                Err(error) if !matches!(error.downcast_ref(), Some(Error::Server { .. })) => {
                    client = Arc::new(self.patient(member, CALL_MAX));
                    sleep(READ_PAUSE / 2).await;
                }
                _ => drop(self.state().connected.insert(member, Arc::downgrade(&client))),
            }

            sleep(SHORT_READ_PAUSE).await;
            while Instant::now() < until && !self.state().expects_loss {
                sleep(SHORT_READ_PAUSE).await;
            }
        }
    }

    /// Makes one write through a member.
    pub(super) async fn write(&self, member: usize, client: &Client) -> anyhow::Result<()> {
        self.ensure_current(member)?;
        let (called_at, oldest) = (self.epoch.elapsed(), self.newest());
        let (id, txn) = self.state().ledger.begin();
        let response = client.txn(txn).await?;

        self.judge("writes", |state| {
            state.home.served(state.endpoints[member].cluster, called_at..self.epoch.elapsed())?;
            state.ledger.acknowledge(id, &response, oldest)
        })
    }

    /// Reads everything from a member, and returns the revision.
    pub(super) async fn read(&self, member: usize) -> anyhow::Result<i64> {
        self.read_with(member, &self.of(member), false).await
    }

    async fn read_with(
        &self,
        member: usize,
        client: &Client,
        serializable: bool,
    ) -> anyhow::Result<i64> {
        let (called_at, newest) = (self.epoch.elapsed(), self.newest());
        let (revision, pairs) = self.list(client, serializable, 0).await?;
        let restored_from = self.restored_from(member);
        let oldest = if serializable { 0 } else { restored_from.unwrap_or(newest) };

        self.judge("reads", |state| {
            let endpoint = &mut state.endpoints[member];
            endpoint.answers += 1;
            if restored_from.is_some() {
                return state.ledger.read_copy(&pairs, &(oldest..=i64::MAX)).map(drop);
            }
            if !serializable {
                state.home.served(endpoint.cluster, called_at..self.epoch.elapsed())?;
            }
            state.ledger.read(revision, &pairs, oldest)
        })?;
        Ok(revision)
    }

    /// At the `revision` of a switch, a member must have the state of revision `source`.
    pub(super) async fn read_switch(
        &self,
        member: usize,
        revision: i64,
        source: i64,
    ) -> anyhow::Result<()> {
        let (_, pairs) = self.list(&self.of(member), false, revision).await?;
        self.judge("reads", |state| {
            state.ledger.read_copy(&pairs, &(source..=source))?;
            state.ledger.read(revision, &pairs, 0)
        })
    }

    /// A member that was restored offline must have the state of one of the `sources`. Returns what
    /// [`Ledger::rewind`] needs.
    pub(super) async fn read_copy(
        &self,
        member: usize,
        sources: &RangeInclusive<i64>,
    ) -> anyhow::Result<(i64, usize)> {
        let (revision, pairs) = self.list(&self.of(member), false, 0).await?;
        Ok((revision, self.judge("reads", |state| state.ledger.read_copy(&pairs, sources))?))
    }

    async fn list(
        &self,
        client: &Client,
        serializable: bool,
        revision: i64,
    ) -> anyhow::Result<(i64, Vec<KeyValue>)> {
        let request = pb::RangeRequest { serializable, revision, ..below(self.user) };
        let response = client.range(request).await?;
        Ok((response.header.context("no header")?.revision, response.kvs))
    }
}

fn below(prefix: &str) -> pb::RangeRequest {
    let [key, range_end] = ['/', '0'].map(|last| format!("{prefix}{last}").into());
    pb::RangeRequest { key, range_end, ..Default::default() }
}
