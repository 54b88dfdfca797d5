//! The gRPC services, and the steps that each call goes through around them.
//!
//! Most calls of KV take [`super::unary`] instead. A new rule for all calls belongs in
//! [`super::checks::CallRules`], which both use.

use crate::member::cluster::Cluster;
use crate::range::paged::send_body;
use crate::services::Services;
use crate::services::activity::ActivityService;
use crate::services::admin::AdminService;
use crate::services::auth::AuthService;
use crate::services::checks::CallRules;
use crate::services::cluster::ClusterService;
use crate::services::election::ElectionService;
use crate::services::framing::Messages;
use crate::services::inspection::InspectionService;
use crate::services::kv::KvService;
use crate::services::leadership::LeadershipService;
use crate::services::lease::LeaseService;
use crate::services::lock::LockService;
use crate::services::maintenance::MaintenanceService;
use crate::services::migration::MigrationService;
use crate::services::tenancy::TenancyService;
use crate::services::turns::Turns;
use crate::services::watch::WatchService;
use crate::services::{gzip, shutdown};
use drystone_api::activitypb::activity_server::ActivityServer;
use drystone_api::adminpb::admin_server::AdminServer;
use drystone_api::drystonepb::inspection_server::InspectionServer;
use drystone_api::drystonepb::leadership_server::LeadershipServer;
use drystone_api::drystonepb::migration_server::MigrationServer;
use drystone_api::drystonepb::tenancy_server::TenancyServer;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::auth_server::AuthServer;
use drystone_api::etcdserverpb::cluster_server::ClusterServer;
use drystone_api::etcdserverpb::lease_server::LeaseServer;
use drystone_api::etcdserverpb::maintenance_server::MaintenanceServer;
use drystone_api::health::health_server::HealthServer;
use drystone_api::methods::{Lease, Method};
use drystone_api::raw::kv_server::KvServer;
use drystone_api::transferpb::transfer_server::TransferServer;
use drystone_api::v3electionpb::election_server::ElectionServer;
use drystone_api::v3lockpb::lock_server::LockServer;
use drystone_http2::Timeout;
use drystone_observability::calls::Observers;
use futures::future::{BoxFuture, FutureExt as _};
use http::{Request, Response};
use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tonic::Status;
use tonic::body::Body;
use tonic::service::Routes;
use tower::{Service, ServiceExt as _};

/// All services. Cloned for each call.
#[derive(Clone)]
pub(crate) struct Grpc(Arc<Stack>);

struct Stack {
    routes: Routes,
    watch: WatchService,
    cluster: Arc<Cluster>,
    observers: Arc<Observers>,
    turns: Arc<Turns>,
}

/// The services of this member.
pub(crate) fn grpc(services: &Services) -> Grpc {
    let receive_max = services.cluster.message_bytes_max();
    let send_max = drystone_api::limits::RESPONSE_BYTES_MAX;
    macro_rules! sized {
        ($server:expr) => {
            $server.max_decoding_message_size(receive_max).max_encoding_message_size(send_max)
        };
    }
    let routes = Routes::new(sized!(KvServer::new(KvService::new(services))))
        .add_service(sized!(LeaseServer::new(LeaseService::new(services))))
        .add_service(sized!(LockServer::new(LockService::new(services))))
        .add_service(sized!(ElectionServer::new(ElectionService::new(services))))
        .add_service(sized!(ClusterServer::new(ClusterService::new(services))))
        .add_service(sized!(MaintenanceServer::new(MaintenanceService::new(services))))
        .add_service(sized!(AuthServer::new(AuthService::new(services))))
        .add_service(sized!(MigrationServer::new(MigrationService::new(services))))
        .add_service(sized!(InspectionServer::new(InspectionService::new(services))))
        .add_service(sized!(LeadershipServer::new(LeadershipService::new(services))))
        .add_service(sized!(TenancyServer::new(TenancyService::new(services))))
        .add_service(sized!(TransferServer::new(TenancyService::new(services))))
        .add_service(sized!(ActivityServer::new(ActivityService::new(services))))
        .add_service(sized!(AdminServer::new(AdminService::new(services))))
        .add_service(HealthServer::new(super::health::HealthService(services.cluster.clone())))
        .prepare();
    Grpc(Arc::new(Stack {
        routes,
        watch: WatchService::new(services),
        cluster: services.cluster.clone(),
        observers: services.observers.clone(),
        turns: services.turns.clone(),
    }))
}

impl Service<Request<Body>> for Grpc {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        self.0.clone().serve(request).map(Ok).boxed()
    }
}

impl Stack {
    async fn serve(self: Arc<Self>, mut request: Request<Body>) -> Response<Body> {
        let is_gzip = gzip::take_encoding(request.headers_mut());
        let compresses = is_gzip && gzip::accepts_gzip(request.headers());
        let timeout =
            request.headers().get(Timeout::NAME).and_then(|it| Timeout::parse(it.as_bytes()));
        let closing = shutdown::closing(request.uri().path(), &self.cluster.lifecycle.closing);
        // Before all steps that may refuse the call, so that a refused call is observed too.
        let end = self.observers.begin_call(&mut request);

        let answer = pin!(self.dispatch(request, is_gzip));
        let answer = pin!(within(timeout.map(Timeout::duration), answer));
        let mut response =
            shutdown::end_with(answer, closing).await.unwrap_or_else(Status::into_http);

        // Observers, the JSON gateway and gRPC-web see the status here, before HTTP/2 would respell it.
        drystone_go::grpc::respell_status(response.headers_mut());
        if let Some(end) = end {
            response = end.observe(response);
        }
        if compresses { gzip::compressed(response) } else { response }
    }

    async fn dispatch(
        &self,
        mut request: Request<Body>,
        is_gzip: bool,
    ) -> Result<Response<Body>, Status> {
        CallRules::of(request.uri().path(), request.headers()).admit(&self.cluster).await?;

        // An unknown method is refused without reading its request.
        let method = Method::of_path(request.uri().path());
        if let Some(method) = method {
            request = Messages::of(request, method, is_gzip, &self.cluster)?;
        }
        if let Some(Method::Watch(_)) = method {
            return Box::pin(self.watch.serve(self.turns.watch_requests.limit(request))).await;
        }
        if method == Some(Method::Lease(Lease::LeaseKeepAlive)) {
            request = self.turns.renewals.limit(request);
        }
        let Ok(response) = self.routes.clone().oneshot(request).await;
        Ok(send_body(response))
    }
}

/// Cancels a call at its client's deadline. The caller pins the call, so that this future stays small.
pub(super) async fn within<T>(
    timeout: Option<Duration>,
    call: Pin<&mut impl Future<Output = Result<T, Status>>>,
) -> Result<T, Status> {
    let Some(timeout) = timeout else { return call.await };
    tokio::time::timeout(timeout, call).await.or(Err(EtcdError::ContextDeadlineExceeded))?
}
