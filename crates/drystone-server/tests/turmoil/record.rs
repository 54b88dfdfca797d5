//! Records the operations and watches of clients as a history for the checkers.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{self as pb, InternalRaftRequest};
use drystone_client::{Client, Error};
use drystone_judge::{
    Committed, History, Operation, Outcome, Request, Response, StreamEnd, StreamEvent,
    StreamMessage, WatchStream,
};
use drystone_types::{ClusterId, EntryKind, LogIndex, MemberId};
use drystone_wal::{FsDisk, Identity, Wal};
use prost::Message;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// The history of a run, which all clients write.
#[derive(Clone, Default)]
pub(crate) struct Record {
    history: Arc<Mutex<History>>,
    next_client: Arc<Mutex<u64>>,
}

/// Time since the start of the run.
fn now() -> Duration {
    turmoil::sim_elapsed().expect("called in a simulated client")
}

impl Record {
    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap()
    }

    /// An unused client number.
    pub(crate) fn new_client(&self) -> u64 {
        let mut next = self.next_client.lock().unwrap();
        *next += 1;
        *next
    }

    /// Makes a call and records it, also if it is cancelled after `patience`.
    pub(crate) async fn call(
        &self,
        name: &mut u64,
        client: &Client,
        patience: Duration,
        request: Request,
    ) -> Outcome {
        let place = {
            let mut history = self.history();
            history.operations.push(Operation {
                client: *name,
                member: MemberId(0),
                proposal: None,
                called_at: now(),
                returned_at: now(),
                request: request.clone(),
                outcome: Outcome::Unknown,
            });
            history.operations.len() - 1
        };
        let answer = tokio::time::timeout(patience, drystone_cluster::call(client, request)).await;
        let outcome = answer.map_or(Outcome::Unknown, outcome_of);
        let mut history = self.history();
        let operation = &mut history.operations[place];
        operation.returned_at = now();
        operation.outcome = outcome.clone();
        drop(history);
        if outcome == Outcome::Unknown {
            *name = self.new_client();
        }
        outcome
    }

    /// Records a new watch stream, and returns its index.
    pub(crate) fn open(&self) -> usize {
        let mut history = self.history();
        history.streams.push(WatchStream {
            member: MemberId(0),
            events: Vec::new(),
            end: StreamEnd::Cut,
        });
        history.streams.len() - 1
    }

    /// Records a request or a response of a stream.
    pub(crate) fn on_stream(&self, place: usize, what: StreamMessage) {
        self.history().streams[place].events.push(StreamEvent { at: now(), what });
    }

    /// Records that a stream has received everything.
    pub(crate) fn drained(&self, place: usize) {
        self.history().streams[place].end = StreamEnd::Drained;
    }

    /// The complete history, with the log of the stopped server in `folder`.
    pub(crate) fn complete(
        self,
        folder: &Path,
        header: pb::ResponseHeader,
        settled_at: Duration,
    ) -> History {
        let mut history = std::mem::take(&mut *self.history());
        let member = MemberId(header.member_id);
        history.operations.iter_mut().for_each(|operation| operation.member = member);
        history.streams.iter_mut().for_each(|stream| stream.member = member);
        history.settled_at = Some(settled_at);
        let identity = Identity { cluster: ClusterId(header.cluster_id), member };
        history.log = read_log(folder, identity);
        history
    }
}

/// The log of a stopped server. All entries are committed, since it was the only voter.
fn read_log(folder: &Path, identity: Identity) -> Vec<Committed> {
    let dir = folder.join("member/wal");
    let config = drystone_wal::Config::default();
    let (_, recovered) = Wal::open(Arc::new(FsDisk), &dir, config, identity, LogIndex(0)).unwrap();
    assert_eq!(recovered.before.index, LogIndex(0), "the log is whole");
    let committed = recovered.entries.into_iter().map(|entry| {
        let is_command = entry.kind == EntryKind::Normal && !entry.data.is_empty();
        Committed {
            index: entry.index,
            term: entry.term,
            command: is_command.then(|| InternalRaftRequest::decode(entry.data).unwrap()),
            applied_at: None,
        }
    });
    committed.collect()
}

/// The outcome of a call from its response.
fn outcome_of(answer: Result<Response, Error>) -> Outcome {
    let error = match answer {
        Ok(response) => return Outcome::Answered(response),
        Err(error) => error,
    };
    let Error::Server { message, .. } = &error else { return Outcome::Unknown };
    match EtcdError::from_message(message) {
        Some(
            refused @ (EtcdError::Compacted
            | EtcdError::FutureRev
            | EtcdError::LeaseNotFound
            | EtcdError::LeaseExist),
        ) => Outcome::Refused(refused),
        Some(away @ (EtcdError::Busy | EtcdError::NoLeader)) => Outcome::TurnedAway(away),
        Some(
            EtcdError::Timeout
            | EtcdError::TimeoutDueToLeaderFail
            | EtcdError::TimeoutDueToConnectionLost
            | EtcdError::Stopped
            | EtcdError::ContextDeadlineExceeded,
        ) => Outcome::Unknown,
        // A stopping server may end a response with an error of the gRPC library.
        None => Outcome::Unknown,
        Some(other) => panic!("nothing here should be refused by {other:?}"),
    }
}
