//! The handle of a keep-alive stream, and the renewals that wait for its responses.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use drystone_api::etcdserverpb as pb;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use crate::Error;
use crate::transport::{Lane, Node};

type Answer = Result<pb::LeaseKeepAliveResponse, Error>;

/// A stream that ends when it is dropped.
#[derive(Debug)]
pub(crate) struct Renewals {
    pub(super) requests: mpsc::UnboundedSender<pb::LeaseKeepAliveRequest>,
    pub(super) state: Arc<Mutex<State>>,
    pub(super) task: AbortOnDropHandle<()>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) waiting: BTreeMap<i64, VecDeque<oneshot::Sender<Answer>>>,
    pub(super) member: Option<Arc<Node>>,
    pub(super) lane: Option<Lane>,
    pub(super) last_answer: Option<Instant>,
    ended: Option<Error>,
}

impl Renewals {
    /// False if the stream has ended, or if it can now leave a connection that carries uploads.
    pub(super) fn is_usable(&self) -> bool {
        let state = self.state.lock();
        let is_behind_uploads = state.lane == Some(Lane::Calls)
            && state.member.as_ref().is_some_and(|member| member.renewal_connection().is_some());
        !self.task.is_finished() && state.ended.is_none() && !is_behind_uploads
    }

    pub(super) fn renew(&self, id: i64) -> oneshot::Receiver<Answer> {
        let (mut state, (answer, answered)) = (self.state.lock(), oneshot::channel());
        if let Some(error) = &state.ended {
            let _ = answer.send(Err(error.clone()));
        } else {
            state.waiting.entry(id).or_default().push_back(answer);
            // The end of the stream shows in its responses.
            let _ = self.requests.send(pb::LeaseKeepAliveRequest { id });
        }
        answered
    }

    /// Makes new streams prefer the other members.
    pub(super) fn suspect_member(&self) {
        self.state.lock().member.iter().for_each(|member| member.suspect());
    }

    /// Gives up the stream and its connection if no lease got an answer after `since`.
    pub(super) fn end_if_silent(&self, since: Instant) {
        let mut state = self.state.lock();
        if state.ended.is_none() && state.last_answer.is_none_or(|at| at <= since) {
            if let Some(member) = &state.member {
                member.suspect();
                member.forget_connections();
            }
            state.end(lost());
            self.task.abort();
        }
    }
}

impl State {
    pub(super) fn end(&mut self, error: Error) {
        for answer in std::mem::take(&mut self.waiting).into_values().flatten() {
            let _ = answer.send(Err(error.clone()));
        }
        self.ended = Some(error);
    }
}

pub(super) fn lost() -> Error {
    Error::lost("the keep-alive stream ended")
}
