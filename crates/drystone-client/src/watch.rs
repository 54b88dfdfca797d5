//! Watches that continue over new connections.

mod handle;
mod shared;

pub(crate) use handle::SharedWatches;

use std::sync::Arc;

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Streaming};

use crate::client::Backoff;
use crate::transport::Transport;
use crate::transport::{Node, Slot};
use crate::{Client, Error, EtcdError};
use shared::Subscription;

/// Options of a watch in addition to its [`pb::WatchCreateRequest`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WatchOptions {
    /// End the watch with `etcdserver: no leader` when the server loses its leader, instead of
    /// waiting without events (metadata `hasleader: true`).
    pub require_leader: bool,
    /// Also return the first response, which only confirms the watch.
    pub created_notify: bool,
}

/// A single watch on its own stream.
///
/// Events are returned in order and exactly once, even across lost connections: the watch is
/// re-created from the revision after the last one returned (as in etcd's client/v3/watch.go).
/// Fragments are reassembled, so revisions are always complete.
///
/// At most one response is buffered, so a slow reader makes the server wait. These streams use
/// separate connections from other requests. For thousands of watches, use
/// [`Kv::watch`](crate::Kv::watch).
#[derive(Debug)]
pub struct Watch {
    client: Client,
    request: pb::WatchCreateRequest,
    options: WatchOptions,
    source: Option<Source>,
    /// Whether the stream is shared. Progress cannot be requested then: it would concern all watches.
    is_shared: bool,
    /// The number of logins when the watch was last created.
    login: u64,
    /// The revision to continue from after a lost connection; 0 before the first response.
    pub(crate) next_revision: i64,
    backoff: Backoff,
    announced: bool,
    fragments: Option<pb::WatchResponse>,
    pub(crate) progress_wanted: bool,
    ended: bool,
    /// The token was refused, so a new one is fetched before the watch is created again.
    needs_token: bool,
    /// Whether the cluster has had the revision before `next_revision`.
    pub(crate) follows_read: bool,
    /// The member does not have that revision: it lags, or the cluster was restored.
    is_ahead: bool,
}

#[derive(Debug)]
enum Source {
    Own(mpsc::Sender<pb::WatchRequest>, Box<Stream>),
    Shared(Subscription),
}

#[derive(Debug)]
struct Stream {
    _slot: Option<Slot>,
    responses: Streaming<pb::WatchResponse>,
    /// The member, if the watch moves on when it fails.
    member: Option<Arc<Node>>,
}

impl Stream {
    async fn open(
        client: &Client,
        transport: Transport,
        requests: impl futures::Stream<Item = pb::WatchRequest> + Send + 'static,
        require_leader: bool,
    ) -> Result<Stream, Error> {
        let mut request = tonic::Request::new(requests);
        client.describe(request.metadata_mut(), require_leader);
        let mut watch = WatchClient::new(transport)
            .max_decoding_message_size(client.config().response_bytes_max)
            .max_encoding_message_size(usize::MAX);
        let opening = async { watch.watch(request).await.map_err(|it| Error::from_status(&it)) };
        let moves = client.follows_leader;
        let response = if moves { client.with_deadline(opening).await } else { opening.await }?;
        Ok(Stream {
            _slot: response.extensions().get().cloned(),
            member: if moves { response.extensions().get().cloned() } else { None },
            responses: response.into_inner(),
        })
    }

    async fn receive(&mut self) -> Result<pb::WatchResponse, Error> {
        let failed = futures::future::OptionFuture::from(self.member.as_deref().map(Node::failed));
        let message = tokio::select! {
            biased;
            message = self.responses.message() => message,
            Some(()) = failed => return Err(Error::lost("the member failed its health check")),
        };
        message
            .map_err(|status| Error::from_status(&status))?
            .ok_or_else(|| Error::lost("the watch stream ended"))
    }
}

/// The most queued requests of a watch: its creation, then progress requests.
const REQUESTS_MAX: usize = 4;

impl Client {
    /// Watches keys. Nothing is sent before the first [`Watch::next`].
    pub fn watch(&self, request: pb::WatchCreateRequest, options: WatchOptions) -> Watch {
        Watch {
            client: self.with_default_timeout(),
            next_revision: request.start_revision,
            request,
            options,
            source: None,
            is_shared: false,
            login: 0,
            backoff: Backoff::new(self.config()),
            announced: false,
            fragments: None,
            progress_wanted: false,
            ended: false,
            needs_token: false,
            follows_read: false,
            is_ahead: false,
        }
    }
}

impl Watch {
    /// Puts the watch on the stream that the typed API shares.
    pub(crate) fn shared(self) -> Watch {
        Watch { is_shared: true, ..self }
    }

    /// Returns the next response: events, a progress notification (no events), or a final response
    /// with `canceled` set. Returns `None` after the final response.
    ///
    /// Safe to drop and call again, as in `select!`.
    ///
    /// # Errors
    /// Returns errors that reconnecting cannot fix. The watch ends after an error.
    pub async fn next(&mut self) -> Result<Option<pb::WatchResponse>, Error> {
        while !self.ended {
            if self.is_ahead {
                self.check_position().await?;
            }
            let received = match &mut self.source {
                Some(Source::Own(_, stream)) => Some(stream.receive().await),
                Some(Source::Shared(subscription)) => subscription.receive().await,
                None => None,
            };
            let Some(received) = received else {
                self.source = None;
                self.open().await?;
                continue;
            };
            match received {
                Ok(response) => {
                    if let Some(whole) = self.take_in(response) {
                        return Ok(Some(whole));
                    }
                }
                Err(error) => self.mend(error).await?,
            }
        }
        Ok(None)
    }

    /// Requests a progress notification: it is returned as a response without events once
    /// everything before its revision has been returned.
    pub fn request_progress(&mut self) {
        self.progress_wanted = true;
        self.flush_progress();
    }

    fn flush_progress(&mut self) {
        if !self.announced {
            return;
        }
        let Some(Source::Own(requests, _)) = &self.source else {
            return;
        };
        let progress = RequestUnion::ProgressRequest(pb::WatchProgressRequest {});
        // A full queue already contains a progress request that will be answered.
        let _ = requests.try_send(pb::WatchRequest { request_union: Some(progress) });
        self.progress_wanted = false;
    }

    async fn open(&mut self) -> Result<(), Error> {
        self.fragments = None;
        if self.needs_token
            && let Err(error) =
                self.client.with_deadline(self.client.authenticate(self.login)).await
        {
            return self.mend(error).await;
        }
        self.login = self.client.logins();
        let mut create = self.request.clone();
        create.start_revision = self.next_revision;
        if self.is_shared {
            self.source = Some(Source::Shared(Subscription::new(&self.client, create)));
            return Ok(());
        }
        let (requests, queue) = mpsc::channel(REQUESTS_MAX);
        let create = RequestUnion::CreateRequest(create);
        // The queue is new and empty, so this cannot fail because it is full.
        let _ = requests.try_send(pb::WatchRequest { request_union: Some(create) });
        let transport = self.client.transport().for_streams();
        let queue = ReceiverStream::new(queue);
        match Stream::open(&self.client, transport, queue, self.options.require_leader).await {
            Ok(stream) => {
                self.source = Some(Source::Own(requests, Box::new(stream)));
                Ok(())
            }
            Err(error) => self.mend(error).await,
        }
    }

    /// Ends the watch if the cluster has gone back. It would be silent until the same revision comes again.
    async fn check_position(&mut self) -> Result<(), Error> {
        let key = self.request.key.clone();
        let revision = self.next_revision - 1;
        let read = pb::RangeRequest { key, revision, count_only: true, ..Default::default() };
        let found = self.client.range(read).await;
        self.is_ahead = false;
        match found {
            Err(error) if error.is_transient() || error.is(EtcdError::FutureRev) => {
                self.mend(error).await
            }
            _ => Ok(()),
        }
    }

    /// Waits until the watch may be opened again, or ends it with `error`.
    async fn mend(&mut self, error: Error) -> Result<(), Error> {
        self.source = None;
        let elsewhere = self.client.may_ask_another(&error);
        if self.client.follows_leader && (error.is_transient() || elsewhere) {
            self.backoff.wait(&error).await;
            return Ok(());
        }
        let again = matches!(error.code(), Code::Unavailable | Code::Internal)
            && !error.is(EtcdError::NoLeader);
        if (again || elsewhere) && self.backoff.another(&error).await {
            return Ok(());
        }
        self.ended = true;
        Err(error)
    }

    /// Updates the position of the watch; returns the response if it is for the caller.
    fn take_in(&mut self, response: pb::WatchResponse) -> Option<pb::WatchResponse> {
        self.backoff = Backoff::new(self.client.config());
        let revision = response.revision();
        if response.canceled {
            self.source = None;
            let reason = Error::from_cancel_reason(&response.cancel_reason);
            // etcd 3.4 and early versions of 3.5 report an invalid token as a missing permission.
            let is_token = self.client.wants_new_token(&reason)
                || (reason.code() == Code::PermissionDenied && self.client.has_password());
            self.ended = !(response.created && is_token) || self.needs_token;
            self.needs_token = true;
            return self.ended.then_some(response);
        }
        if response.created {
            self.needs_token = false;
            self.is_ahead = self.follows_read && revision + 1 < self.next_revision;
            if self.next_revision <= 0 {
                self.next_revision = revision + 1;
            }
            let first = !std::mem::replace(&mut self.announced, true);
            if self.progress_wanted {
                self.flush_progress();
            }
            return (first && self.options.created_notify).then_some(response);
        }
        let whole = self.join_fragments(response)?;
        let last = whole.events.last().and_then(|event| event.kv.as_ref());
        self.next_revision = match last {
            Some(kv) => kv.mod_revision + 1,
            None => self.next_revision.max(revision + 1),
        };
        Some(whole)
    }

    fn join_fragments(&mut self, response: pb::WatchResponse) -> Option<pb::WatchResponse> {
        let more = response.fragment;
        let mut whole = match self.fragments.take() {
            Some(mut whole) => {
                whole.events.extend(response.events);
                whole
            }
            None => response,
        };
        whole.fragment = false;
        if more {
            self.fragments = Some(whole);
            return None;
        }
        Some(whole)
    }
}
