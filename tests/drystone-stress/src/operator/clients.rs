//! Clients that write and read all the time, with every answer checked by the ledger.

use super::ledger::{Ledger, everything};
use crate::members::client;
use anyhow::Context as _;
use drystone_api::mvccpb::KeyValue;
use drystone_client::Client;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// Limit on one call.
pub(super) const CALL_MAX: Duration = Duration::from_secs(5);
/// Pause between two reads of a member.
const READ_PAUSE: Duration = Duration::from_secs(1);
/// The same while reads are held, so that more of them meet a restore.
const HELD_READ_PAUSE: Duration = Duration::from_millis(100);
/// Pause after a write that failed.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// For how long a writer stays with one member, unless a write fails.
const TURN: Duration = Duration::from_secs(3);

/// How much is written.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    /// Without writers nothing is read either.
    pub(super) writers: usize,
    /// Pause between two writes of a writer.
    pub(super) pause: Duration,
    /// So many writes are made first, without a pause.
    pub(super) first_writes: u64,
}

#[derive(Debug)]
struct Endpoint {
    address: String,
    /// Set if it may belong to a cluster that was restored from this revision or a later one. That is
    /// another cluster than the clients': they do not write to it, and it need not have their writes.
    restored_from: Option<i64>,
    answers: u64,
}

/// The response to a read, which must not be older than `oldest`.
#[derive(Debug)]
struct Read {
    member: usize,
    revision: i64,
    pairs: Vec<KeyValue>,
    oldest: i64,
}

#[derive(Debug, Default)]
struct State {
    ledger: Ledger,
    endpoints: Vec<Endpoint>,
    acknowledged: u64,
    /// The first wrong answer.
    wrong: Option<String>,
    /// See [`Clients::hold_reads`].
    held: Option<Vec<Read>>,
}

/// What the clients know. Members have the numbers that they were added in.
#[derive(Clone, Debug, Default)]
pub(super) struct Clients(Arc<Mutex<State>>);

impl Clients {
    pub(super) fn add_member(&self, address: &str) {
        let endpoint = Endpoint { address: address.to_owned(), restored_from: None, answers: 0 };
        self.0.lock().endpoints.push(endpoint);
    }

    pub(super) fn set_restored_from(&self, member: usize, revision: Option<i64>) {
        self.0.lock().endpoints[member].restored_from = revision;
    }

    /// How many reads a member has answered.
    pub(super) fn answers(&self, member: usize) -> u64 {
        self.0.lock().endpoints[member].answers
    }

    /// How many writes were acknowledged.
    pub(super) fn acknowledged(&self) -> u64 {
        self.0.lock().acknowledged
    }

    /// The revision of the newest of them.
    pub(super) fn newest(&self) -> i64 {
        self.0.lock().ledger.newest()
    }

    /// Gives up the writes after a revision. No client may run meanwhile.
    pub(super) fn go_back(&self, revision: i64) {
        self.0.lock().ledger.go_back(revision);
    }

    /// Puts off checking reads, while the operator makes revisions that the ledger does not know yet.
    pub(super) fn hold_reads(&self) {
        self.0.lock().held.get_or_insert_default();
    }

    pub(super) fn with_ledger<T>(&self, work: impl FnOnce(&mut Ledger) -> T) -> T {
        work(&mut self.0.lock().ledger)
    }

    /// Ends [`Clients::hold_reads`].
    pub(super) fn check_held_reads(&self) -> anyhow::Result<()> {
        let mut state = self.0.lock();
        for read in state.held.take().unwrap_or_default() {
            let member = read.member;
            state.check(read).with_context(|| format!("wrong response from member {member}"))?;
        }
        Ok(())
    }

    fn holds_reads(&self) -> bool {
        self.0.lock().held.is_some()
    }

    pub(super) fn wrong_answer(&self) -> Option<String> {
        self.0.lock().wrong.clone()
    }

    /// A new client of one member. An older one would remember that the port was closed.
    pub(super) fn of(&self, member: usize) -> Client {
        client(std::slice::from_ref(&self.0.lock().endpoints[member].address), CALL_MAX)
    }

    /// Starts writers, and a reader for each member. They end with the returned value.
    pub(super) fn start(&self, load: Load) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        if load.writers == 0 {
            return tasks;
        }
        for writer in 0..load.writers {
            tasks.spawn(self.clone().write_on(writer, load));
        }
        for member in 0..self.0.lock().endpoints.len() {
            tasks.spawn(self.clone().read_on(member));
        }
        tasks
    }

    async fn write_on(self, first: usize, load: Load) {
        for turn in first.. {
            let member = turn % self.0.lock().endpoints.len();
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
        for serializable in [false, true].into_iter().cycle() {
            // Members may refuse. A wrong answer is noted.
            let _ = self.read(member, serializable).await;
            let until = Instant::now() + READ_PAUSE;
            sleep(HELD_READ_PAUSE).await;
            while Instant::now() < until && !self.holds_reads() {
                sleep(HELD_READ_PAUSE).await;
            }
        }
    }

    /// Makes one write through a member.
    pub(super) async fn write(&self, member: usize, client: &Client) -> anyhow::Result<()> {
        let (oldest, (number, put)) = {
            let mut state = self.0.lock();
            anyhow::ensure!(state.endpoints[member].restored_from.is_none(), "it was restored");
            (state.ledger.newest(), state.ledger.begin())
        };
        let revision = client.put(put).await?.header.context("no header")?.revision;
        let mut state = self.0.lock();
        state.acknowledged += 1;
        let checked = state.ledger.acknowledge(number, revision, oldest);
        state.note(member, checked)
    }

    /// Reads everything from a member; the revision.
    pub(super) async fn read(&self, member: usize, serializable: bool) -> anyhow::Result<i64> {
        let newest = self.newest();
        let answer = self.of(member).range(everything(serializable)).await?;
        let revision = answer.header.context("no header")?.revision;
        let mut state = self.0.lock();
        let endpoint = &mut state.endpoints[member];
        endpoint.answers += 1;
        let oldest = if serializable { 0 } else { endpoint.restored_from.unwrap_or(newest) };
        state.check(Read { member, revision, pairs: answer.kvs, oldest }).map(|()| revision)
    }
}

impl State {
    fn check(&mut self, read: Read) -> anyhow::Result<()> {
        if let Some(held) = &mut self.held {
            held.push(read);
            return Ok(());
        }
        let checked = self.ledger.check(read.revision, &read.pairs, read.oldest);
        self.note(read.member, checked)
    }

    fn note(&mut self, member: usize, checked: anyhow::Result<()>) -> anyhow::Result<()> {
        if let Err(error) = &checked {
            self.wrong.get_or_insert_with(|| format!("member {member}: {error:#}"));
        }
        checked
    }
}
