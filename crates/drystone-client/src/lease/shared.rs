//! The renewals of many leases on one stream. None waits for the answer to another.

use std::sync::Arc;

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tokio_util::task::AbortOnDropHandle;

use super::renewals::{Renewals, State, lost};
use crate::transport::Node;
use crate::{Client, Error};

impl Renewals {
    /// The stream that the leases of `client` share.
    pub(super) fn shared(client: &Client) -> Arc<Renewals> {
        let mut current = client.renewals().lock();
        let usable = current.upgrade().filter(|it| it.is_usable());
        let stream = usable.unwrap_or_else(|| Renewals::new(client));
        *current = Arc::downgrade(&stream);
        stream
    }

    pub(super) fn new(client: &Client) -> Arc<Renewals> {
        let (requests, queue) = mpsc::unbounded_channel();
        let state = Arc::<Mutex<State>>::default();
        let client = client.clone();
        let for_task = state.clone();
        let task = AbortOnDropHandle::new(tokio::spawn(async move {
            let ended = receive(&client, queue, &for_task).await.err();
            for_task.lock().end(ended.unwrap_or_else(lost));
        }));
        Arc::new(Renewals { requests, state, task })
    }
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
    let member = opened.extensions().get::<Arc<Node>>().cloned();
    let prepare =
        |member: Arc<Node>| AbortOnDropHandle::new(tokio::spawn(member.prepare_for_renewals()));
    let _preparing = member.clone().map(prepare);
    state.lock().member = member;
    state.lock().lane = opened.extensions().get().copied();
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
