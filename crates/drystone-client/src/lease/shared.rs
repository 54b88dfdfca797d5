//! The renewals of many leases on one stream. None waits for the answer to another.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tokio_util::task::AbortOnDropHandle;

use crate::transport::Node;
use crate::{Client, Error};

type Answer = Result<pb::LeaseKeepAliveResponse, Error>;

/// A stream that ends when it is dropped.
#[derive(Debug)]
pub(crate) struct Renewals {
    requests: mpsc::UnboundedSender<pb::LeaseKeepAliveRequest>,
    state: Arc<Mutex<State>>,
    task: AbortOnDropHandle<()>,
}

#[derive(Debug, Default)]
struct State {
    waiting: BTreeMap<i64, VecDeque<oneshot::Sender<Answer>>>,
    member: Option<Arc<Node>>,
    last_answer: Option<Instant>,
    ended: Option<Error>,
}

impl Renewals {
    /// The stream that the leases of `client` share.
    pub(super) fn shared(client: &Client) -> Arc<Renewals> {
        let mut current = client.renewals().lock();
        let usable = current.upgrade().filter(|it| !it.has_ended());
        let stream = usable.unwrap_or_else(|| Renewals::new(client));
        *current = Arc::downgrade(&stream);
        stream
    }

    pub(super) fn new(client: &Client) -> Arc<Renewals> {
        let (requests, queue) = mpsc::unbounded_channel();
        let state = Arc::<Mutex<State>>::default();
        let (client, for_task) = (client.clone(), state.clone());
        let task = AbortOnDropHandle::new(tokio::spawn(async move {
            let ended = receive(&client, queue, &for_task).await.err();
            for_task.lock().end(ended.unwrap_or_else(lost));
        }));
        Arc::new(Renewals { requests, state, task })
    }

    pub(super) fn has_ended(&self) -> bool {
        self.task.is_finished() || self.state.lock().ended.is_some()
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
    fn end(&mut self, error: Error) {
        for answer in std::mem::take(&mut self.waiting).into_values().flatten() {
            let _ = answer.send(Err(error.clone()));
        }
        self.ended = Some(error);
    }
}

pub(super) fn lost() -> Error {
    Error::Lost { message: "the keep-alive stream ended".into() }
}

async fn receive(
    client: &Client,
    queue: mpsc::UnboundedReceiver<pb::LeaseKeepAliveRequest>,
    state: &Mutex<State>,
) -> Result<(), Error> {
    let error = |status| Error::from_status(&status);
    let mut request = tonic::Request::new(UnboundedReceiverStream::new(queue));
    client.describe(request.metadata_mut(), false);
    let mut service = LeaseClient::new(client.transport().for_renewals());
    let opened = service.lease_keep_alive(request).await.map_err(error)?;
    state.lock().member = opened.extensions().get().cloned();
    let mut responses = opened.into_inner();
    while let Some(response) = responses.message().await.map_err(error)? {
        let mut state = state.lock();
        state.last_answer = Some(Instant::now());
        let Some(waiting) = state.waiting.get_mut(&response.id) else { continue };
        let answer = waiting.pop_front();
        if waiting.is_empty() {
            state.waiting.remove(&response.id);
        }
        if let Some(answer) = answer {
            let _ = answer.send(Ok(response));
        }
    }
    Ok(())
}
