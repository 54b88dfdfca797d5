//! gRPC in front of a simulated member.

use super::Simulation;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb as pb;
use drystone_judge::{Outcome, Request, Response};
use futures::future::ready;
use futures::{Stream, StreamExt as _};
use hyper::body::Incoming;
use tonic::body::Body;
use tonic::server::Grpc;
use tonic::{Status, Streaming};
use tonic_prost::ProstCodec;
use tower::service_fn;

#[derive(Clone)]
pub(super) struct Services {
    pub(super) sim: Simulation,
    pub(super) member: usize,
    /// Whether the call has `hasleader`.
    pub(super) needs_leader: bool,
}

impl Services {
    pub(super) async fn serve(mut self, call: http::Request<Incoming>) -> http::Response<Body> {
        self.needs_leader = call.headers().get("hasleader").is_some_and(|value| value == "true");
        if self.needs_leader && !self.sim.with(|cluster| cluster.has_leader(self.member)) {
            return Status::from(EtcdError::NoLeader).into_http();
        }
        macro_rules! unary {
            ($kind:ident) => {
                unary!($kind, Request::$kind)
            };
            ($kind:ident, $request:expr) => {{
                let service = service_fn(|request: tonic::Request<_>| async {
                    match self.call($request(request.into_inner())).await? {
                        Response::$kind(response) => Ok(response.into()),
                        other => unreachable!("{other:?} answers another request"),
                    }
                });
                Grpc::new(ProstCodec::default()).unary(service, call).await
            }};
        }
        macro_rules! streaming {
            ($method:ident) => {{
                let service = service_fn(|request: tonic::Request<_>| {
                    ready(Ok(tonic::Response::new(self.clone().$method(request.into_inner()))))
                });
                Grpc::new(ProstCodec::default()).streaming(service, call).await
            }};
        }
        match call.uri().path().trim_start_matches("/etcdserverpb.") {
            "KV/Range" => unary!(Range),
            "KV/Put" => unary!(Put),
            "KV/DeleteRange" => unary!(DeleteRange),
            "KV/Txn" => unary!(Txn),
            "KV/Compact" => unary!(Compaction),
            "Lease/LeaseGrant" => unary!(LeaseGrant),
            "Lease/LeaseRevoke" => unary!(LeaseRevoke),
            "Lease/LeaseTimeToLive" => unary!(LeaseTimeToLive),
            "Lease/LeaseLeases" => {
                unary!(LeaseLeases, |_: pb::LeaseLeasesRequest| Request::LeaseLeases)
            }
            "Lease/LeaseKeepAlive" => streaming!(keep_alive),
            "Watch/Watch" => streaming!(watch),
            other => Status::unimplemented(format!("{other} is not simulated; use a Cluster"))
                .into_http(),
        }
    }

    async fn call(&self, request: Request) -> Result<Response, Status> {
        let call = self.sim.with(|cluster| cluster.call(self.member, request));
        match self.sim.wait_for(|cluster| cluster.outcome(call)).await {
            Outcome::Answered(response) => Ok(response),
            Outcome::Refused(error) | Outcome::TurnedAway(error) => Err(error.into()),
            Outcome::Unknown => Err(EtcdError::Timeout.into()),
        }
    }

    fn keep_alive(
        self,
        mut requests: Streaming<pb::LeaseKeepAliveRequest>,
    ) -> impl Stream<Item = Result<pb::LeaseKeepAliveResponse, Status>> {
        async_stream::try_stream! {
            while let Some(request) = requests.message().await? {
                let response = self.call(Request::LeaseKeepAlive(request)).await?;
                if let Response::LeaseKeepAlive(response) = response {
                    yield response;
                }
            }
        }
    }

    fn watch(
        self,
        requests: Streaming<pb::WatchRequest>,
    ) -> impl Stream<Item = Result<pb::WatchResponse, Status>> {
        let mut requests = requests.fuse();
        async_stream::try_stream! {
            let stream = self.sim.with(|cluster| cluster.open_watch(self.member));
            let watch = OpenWatch { stream: stream.ok_or(EtcdError::Stopped)?, services: self };
            loop {
                let responses = tokio::select! {
                    biased;
                    Some(request) = requests.next() => request.map(|request| watch.send(request)),
                    responses = watch.receive() => responses,
                };
                for response in responses? {
                    yield response;
                }
            }
        }
    }
}

/// Closes its stream when it is dropped.
struct OpenWatch {
    services: Services,
    stream: usize,
}

impl OpenWatch {
    /// Sends a request, and returns the responses that have arrived until now.
    fn send(&self, request: pb::WatchRequest) -> Vec<pb::WatchResponse> {
        self.services.sim.with(|cluster| {
            if let Some(request) = request.request_union {
                cluster.send_watch(self.stream, request);
            }
            cluster.receive_watch(self.stream)
        })
    }

    async fn receive(&self) -> Result<Vec<pb::WatchResponse>, Status> {
        let Services { sim, member, needs_leader } = &self.services;
        sim.wait_for(|cluster| {
            if *needs_leader && !cluster.has_leader(*member) {
                return Some(Err(EtcdError::NoLeader.into()));
            }
            Some(cluster.receive_watch(self.stream)).filter(|all| !all.is_empty()).map(Ok)
        })
        .await
    }
}

impl Drop for OpenWatch {
    fn drop(&mut self) {
        // Without advancing the time: the runtime and its clock may be gone.
        self.services.sim.0.cluster.lock().close_watch(self.stream);
    }
}
