//! The Watch service: one bidirectional stream, any number of watchers.

mod memory;
mod wire;

use crate::member::cluster::Cluster;
use crate::member::hub::{Command, HubHandle, Piece, PieceReceiver, pieces};
use crate::services::Services;
use crate::services::authorizer::Authorizer;
use crate::services::checks::{needs_leader, until_leaderless};
use drystone_access::{Caller, cancel_reason};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{WatchRequest, watch_request::RequestUnion};
use drystone_api::raw::WatchResponse;
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::tenancy::{Tenant, ToTenant as _};
use drystone_member::drive::Ending;
use drystone_member::watch_response;
use drystone_observability::metrics::Sent;
use drystone_watch::{StreamId, WatchId};
use futures::future::{BoxFuture, OptionFuture};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::oneshot;
use tokio_stream::{Stream, StreamExt as _};
use tonic::{Code, Request, Status};

/// Ends a stream with the code `UNAVAILABLE`, after which etcd's client logs in again and resumes its
/// watchers. So a client whose password was only set again misses nothing.
const LOGIN_ENDED: &str = "the user's password was changed; log in again to resume the watch";
const HISTORY_ENDED: &str = "the watched keys were restored, or their history was compacted; read them again and start a new watch";

/// Serves `etcdserverpb.Watch`; `watch/wire.rs` is its gRPC side.
#[derive(Clone, Debug)]
pub(crate) struct WatchService {
    cluster: Arc<Cluster>,
    authorizer: Arc<Authorizer>,
    hub: HubHandle,
}

impl WatchService {
    pub(crate) fn new(services: &Services) -> Self {
        Self {
            cluster: services.cluster.clone(),
            authorizer: services.authorizer.clone(),
            hub: services.hub.clone(),
        }
    }
}

/// Closes the stream in the hub on drop.
struct OpenStream {
    service: WatchService,
    id: StreamId,
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        if let Err(command) = self.service.hub.try_send(Command::Close(self.id)) {
            let hub = self.service.hub.clone();
            tokio::spawn(async move { hub.send(command).await });
        }
    }
}

pub(crate) type Responses = Pin<Box<dyn Stream<Item = Result<WatchResponse, Status>> + Send>>;

impl WatchService {
    /// Opens a stream of watchers. The requests may come from a client or from a recipe.
    pub(crate) async fn open(
        &self,
        request: Request<impl Stream<Item = Result<WatchRequest, Status>> + Send + Unpin + 'static>,
    ) -> Result<Responses, Status> {
        let needs_leader = needs_leader(request.metadata().as_ref());
        let caller = Caller::of(request.metadata(), request.extensions());
        let (outlet, responses) = pieces(caller.record().cloned(), caller.memory().cloned());
        let (reply, opened) = oneshot::channel();
        if !self.hub.send(Command::Open(outlet, reply)).await {
            return Err(EtcdError::Stopped.into());
        }
        let id = opened.await.map_err(|_| Status::from(EtcdError::Stopped))?;
        let open = OpenStream { service: self.clone(), id };
        let responses = serve(open, caller, request.into_inner(), responses);
        Ok(Box::pin(until_leaderless(
            self.cluster.clone(),
            needs_leader,
            Cluster::is_left_behind,
            responses,
        )))
    }
}

fn serve(
    open: OpenStream,
    caller: Caller,
    requests: impl Stream<Item = Result<WatchRequest, Status>> + Send + Unpin + 'static,
    mut responses: PieceReceiver,
) -> impl Stream<Item = Result<WatchResponse, Status>> + Send {
    // This polls the layers of the request's body only when they were woken, not for each response.
    let mut requests = futures::stream::select_all([requests]);
    async_stream::stream! {
        let WatchService { cluster, hub, .. } = &open.service;
        let mut reading = true;
        let mut tenant = None::<Arc<Tenant>>;
        // A permission check may wait for this member to catch up. Events keep flowing meanwhile, but later
        // requests wait, because clients match create responses to their requests by order.
        // Boxed, since most streams are idle for most of their lives.
        let mut checking: Option<BoxFuture<'_, Result<Command, EtcdError>>> = None;
        loop {
            let is_full = responses.is_full();
            tokio::select! {
                piece = responses.recv() => {
                    let Some(piece) = piece else {
                        yield Err(end_of_stream(cluster, tenant.as_deref(), responses.ending()));
                        return;
                    };
                    // The hub sends no more without this message, so it must not be dropped.
                    if responses.is_awaited() && !hub.send(Command::Drained(open.id)).await {
                        yield Err(EtcdError::Stopped.into());
                        return;
                    }
                    if cluster.quarantine.get().is_some() {
                        yield Err(EtcdError::Corrupt.into());
                        return;
                    }
                    let Piece { responses, bytes, held } = piece;
                    let copied = memory::copied_bytes(&caller, tenant.is_some(), &responses, bytes);
                    if let Some((memory, bytes)) = copied
                        && let Err(error) = Box::pin(memory.expect(bytes)).await
                    {
                        yield Err(error.into());
                        return;
                    }

                    let sent = Sent::of(&responses);
                    let began = Instant::now();
                    for response in responses {
                        let header = cluster.header(response.header_revision);
                        // A variable for the message would be copied into the stream's state and out again.
                        yield match &tenant {
                            None => Ok(watch_response(response, header)),
                            Some(tenant) => for_tenant(watch_response(response, header), tenant),
                        };
                    }
                    // The stream continues here when the transport requests the next response.
                    cluster.metrics.watches.sent(sent, began);
                    if let Some((memory, _)) = copied {
                        // The body holds its last copy back until this stream is pending. Only then is it counted.
                        tokio::task::yield_now().await;
                        memory.expect_nothing();
                    }
                    drop(held);
                }
                Some(checked) = OptionFuture::from(checking.as_mut()) => {
                    checking = None;
                    if let Err(error) = Box::pin(pass_on(hub, checked, &mut tenant)).await {
                        yield Err(error.into());
                        return;
                    }
                }
                request = requests.next(), if reading && checking.is_none() && !is_full => match request {
                    Some(Ok(request)) => {
                        if let Some(request) = request.request_union {
                            checking = Some(Box::pin(command_for(&open, &caller, request)));
                        }
                    }
                    // A client that closed its half of the stream still receives events, as with
                    // etcd.
                    None => reading = false,
                    Some(Err(broken)) => {
                        if broken.code() != Code::Cancelled {
                            cluster.metrics.stream_broke("watch");
                            yield Err(broken);
                        }
                        return;
                    }
                },
            }
        }
    }
}

fn for_tenant(mut response: WatchResponse, tenant: &Tenant) -> Result<WatchResponse, Status> {
    response.to_tenant(tenant)?;
    Ok(response)
}

/// Why the hub has closed a stream.
fn end_of_stream(cluster: &Cluster, tenant: Option<&Tenant>, ending: Option<Ending>) -> Status {
    let now = tenant.and_then(|tenant| cluster.auth().tenant(&tenant.name).cloned());
    match ending {
        Some(Ending::Login) if now.as_deref().is_some_and(Tenant::is_elsewhere) => {
            EtcdError::TenantElsewhere.into()
        }
        Some(Ending::Login) if now.is_some_and(|tenant| tenant.state.import().is_some()) => {
            EtcdError::TenantImporting.into()
        }
        Some(Ending::Login) => Status::unavailable(LOGIN_ENDED),
        Some(Ending::History) => Status::unavailable(HISTORY_ENDED),
        None => EtcdError::Stopped.into(),
    }
}

/// Checks a request, and converts it into a command for the hub.
///
/// # Errors
/// Why the stream ends.
async fn command_for(
    open: &OpenStream,
    caller: &Caller,
    request: RequestUnion,
) -> Result<Command, EtcdError> {
    let authorizer = &open.service.authorizer;
    let stream = open.id;
    Ok(match request {
        // As in etcd, this error takes precedence over a denial.
        RequestUnion::CreateRequest(request) if request.start_revision < 0 => {
            // Even a refusal has a revision in its header.
            if let Err(error @ EtcdError::TenantElsewhere) =
                authorizer.authorize(caller, request).await
            {
                return Err(error);
            }
            Command::Refuse(stream, EtcdError::Compacted.message().to_owned())
        }
        RequestUnion::CreateRequest(request) => {
            match authorizer.authorize_current(caller, request).await {
                Ok(create) => match memory::charged(caller, create).await {
                    Some(create) => Command::Create(stream, Box::new(create)),
                    None => Command::Refuse(stream, memory::REFUSAL.to_owned()),
                },
                // Clients try again after the end of a stream, but not after a refusal.
                Err(error @ (EtcdError::TenantImporting | EtcdError::TenantElsewhere)) => {
                    return Err(error);
                }
                Err(error) => Command::Refuse(stream, cancel_reason(error)),
            }
        }
        RequestUnion::CancelRequest(request) => Command::Cancel(stream, WatchId(request.watch_id)),
        RequestUnion::ProgressRequest(_) => Command::Progress(stream),
    })
}

/// Passes a checked request on to the hub. Sets `tenant` to that of a new watcher.
///
/// # Errors
/// Why the stream ends.
async fn pass_on(
    hub: &HubHandle,
    checked: Result<Command, EtcdError>,
    tenant: &mut Option<Arc<Tenant>>,
) -> Result<(), EtcdError> {
    let command = checked?;
    if let Command::Create(_, create) = &command {
        *tenant = create.tenant().cloned();
    }
    if hub.send(command).await { Ok(()) } else { Err(EtcdError::Stopped) }
}
