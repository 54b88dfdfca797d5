//! Records requests and responses as a history for the judge.
//!
//! A request is recorded with an unknown outcome before it is sent. So its client can be canceled at any moment.

use crate::members::with_timeout;
use crate::operator::clients::{CALL_MAX, Clients};
use drystone_api::errors::EtcdError;
use drystone_client::{Client, Error};
use drystone_judge::{History, Operation, Outcome, Request, Response, WatchStream};
use drystone_types::MemberId;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Pause of a client after a call without a response.
const FAILURE_PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(super) struct Recording {
    /// In the order of their calls.
    operations: BTreeMap<u64, Operation>,
    pub(super) streams: Vec<WatchStream>,
    /// For each watch that must receive everything: the revision that it waits for, and the stream that got it there.
    pub(super) followers: BTreeMap<u64, (i64, usize)>,
    /// The highest revision of all linearizable responses.
    revision: i64,
    /// When each put was acknowledged.
    puts: Vec<Duration>,
    /// The calls by their kind and their end, and the events.
    pub(super) counts: BTreeMap<String, usize>,
    serials: u64,
}

/// Clones record the same history.
#[derive(Clone, Debug)]
pub(in crate::operator) struct Recorder {
    pub(super) clients: Clients,
    recording: Arc<Mutex<Recording>>,
}

impl Recorder {
    /// For a cluster that has reached this `revision`.
    pub(in crate::operator) fn new(clients: &Clients, revision: i64) -> Recorder {
        let recording = Recording { revision, ..Recording::default() };
        Recorder { clients: clients.clone(), recording: Arc::new(Mutex::new(recording)) }
    }

    pub(super) fn recording(&self) -> MutexGuard<'_, Recording> {
        self.recording.lock()
    }

    pub(super) fn now(&self) -> Duration {
        self.clients.epoch.elapsed()
    }

    /// A new number, which makes a request unlike all others.
    pub(super) fn serial(&self) -> u64 {
        let mut recording = self.recording();
        recording.serials += 1;
        recording.serials
    }

    pub(in crate::operator) fn revision(&self) -> i64 {
        self.recording().revision
    }

    pub(in crate::operator) fn acknowledged(&self) -> usize {
        self.recording().puts.len()
    }

    /// The longest time without an acknowledged put since the first so many.
    pub(in crate::operator) fn longest_gap(&self, acknowledged: usize) -> Duration {
        let times =
            [&self.recording().puts[acknowledged.saturating_sub(1)..], &[self.now()]].concat();
        times.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).max().unwrap_or_default()
    }

    pub(in crate::operator) fn history(&self) -> History {
        let recording = self.recording();
        let operations = recording.operations.values().cloned().collect();
        History { operations, streams: recording.streams.clone(), ..History::default() }
    }

    /// A client of one member, or of all.
    pub(in crate::operator) fn client(&self, member: Option<usize>) -> RecordedClient {
        let members = member.map_or_else(|| self.clients.all(), |n| vec![n]);
        let client = with_timeout(self.clients.config(&members), CALL_MAX);
        RecordedClient { recorder: self.clone(), client, member, id: self.serial(), starts: 0 }
    }
}

/// A client that makes one call after another.
#[derive(Clone, Debug)]
pub(in crate::operator) struct RecordedClient {
    pub(super) recorder: Recorder,
    client: Client,
    member: Option<usize>,
    id: u64,
    /// How often its member had been started before the previous call.
    starts: u64,
}

impl RecordedClient {
    /// Another client over the same connections.
    pub(super) fn another(&self) -> RecordedClient {
        RecordedClient { id: self.recorder.serial(), ..self.clone() }
    }

    fn starts(&self) -> u64 {
        self.member.map_or(0, |n| self.recorder.clients.state().endpoints[n].starts)
    }

    /// Without a response, it pauses and returns `None`.
    pub(in crate::operator) async fn call(&mut self, request: Request) -> Option<Response> {
        let (serial, called_at, starts) =
            (self.recorder.serial(), self.recorder.now(), self.starts());
        let mut operation = Operation {
            client: serial,
            member: MemberId(self.member.map_or(0, |n| n as u64 + 1)),
            proposal: None,
            called_at,
            returned_at: called_at,
            request: request.clone(),
            outcome: Outcome::Unknown,
        };
        self.recorder.recording().operations.insert(serial, operation.clone());

        let done = drystone_cluster::call(&self.client, request).await;
        (operation.returned_at, operation.outcome) = (self.recorder.now(), outcome(&done));
        // Serializable reads are compared within one client, and may go back after a restart.
        if std::mem::replace(&mut self.starts, starts) != self.starts() {
            self.id = serial;
        }
        // A call with an unknown outcome may still take effect, beside the next one.
        if operation.outcome != Outcome::Unknown {
            operation.client = self.id;
        }

        self.recorder.recording().complete(serial, operation, &done);
        if done.is_err() {
            tokio::time::sleep(FAILURE_PAUSE).await;
        }
        done.ok()
    }
}

impl Recording {
    fn complete(&mut self, serial: u64, operation: Operation, done: &Result<Response, Error>) {
        let end = match done {
            Ok(_) => "answered".to_owned(),
            Err(Error::Server { message, .. }) => format!("failed with {message}"),
            Err(Error::Unreachable { .. }) => "not sent".to_owned(),
            Err(Error::Lost { .. }) => "lost with their connection".to_owned(),
            Err(error) => format!("failed with {error}"),
        };
        *self.counts.entry(format!("{} {end}", name(&operation.request))).or_default() += 1;

        if let Ok(response) = done {
            if !matches!(&operation.request, Request::Range(range) if range.serializable) {
                self.revision = self.revision.max(response.revision().unwrap_or(0));
            }
            self.puts.extend(matches!(response, Response::Put(_)).then_some(operation.returned_at));
        }
        match done {
            Err(Error::Unreachable { .. }) => self.operations.remove(&serial),
            _ => self.operations.insert(serial, operation),
        };
    }
}

fn outcome(done: &Result<Response, Error>) -> Outcome {
    let error = match done {
        Ok(response) => return Outcome::Answered(response.clone()),
        Err(Error::Server { message, .. }) => EtcdError::from_message(message),
        Err(_) => None,
    };
    match error {
        Some(error @ EtcdError::RequestTooManyRequests) => Outcome::TurnedAway(error),
        Some(
            error @ (EtcdError::LeaseNotFound
            | EtcdError::LeaseExist
            | EtcdError::Compacted
            | EtcdError::FutureRev),
        ) => Outcome::Refused(error),
        _ => Outcome::Unknown,
    }
}

fn name(request: &Request) -> &'static str {
    match request {
        Request::Put(_) => "puts",
        Request::DeleteRange(_) => "deletions",
        Request::Txn(_) => "guarded transactions",
        Request::Range(range) if range.serializable => "serializable reads",
        Request::Range(_) => "linearizable reads",
        Request::Compaction(_) => "compactions",
        _ => "lease requests",
    }
}
