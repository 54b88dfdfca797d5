//! The gRPC services with the layers around them.
//!
//! Most calls of KV take [`super::unary`] instead. A new rule for all calls belongs in
//! [`super::checks::CallRules`], which both use.

use crate::services::Services;
use crate::services::activity::ActivityService;
use crate::services::admin::AdminService;
use crate::services::auth::AuthService;
use crate::services::checks::CallChecks;
use crate::services::cluster::ClusterService;
use crate::services::election::ElectionService;
use crate::services::framing::WholeMessages;
use crate::services::gzip::GzipService;
use crate::services::inspection::InspectionService;
use crate::services::kv::KvService;
use crate::services::kv::wire::PiecewiseRange;
use crate::services::leadership::LeadershipService;
use crate::services::lease::LeaseService;
use crate::services::lock::LockService;
use crate::services::maintenance::MaintenanceService;
use crate::services::migration::MigrationService;
use crate::services::shutdown::ShutdownService;
use crate::services::tenancy::TenancyService;
use crate::services::watch::{WatchService, Wire as WatchWire};
use drystone_api::activitypb::activity_server::ActivityServer;
use drystone_api::adminpb::admin_server::AdminServer;
use drystone_api::drystonepb::inspection_server::InspectionServer;
use drystone_api::drystonepb::leadership_server::LeadershipServer;
use drystone_api::drystonepb::migration_server::MigrationServer;
use drystone_api::drystonepb::tenancy_server::TenancyServer;
use drystone_api::etcdserverpb::auth_server::AuthServer;
use drystone_api::etcdserverpb::cluster_server::ClusterServer;
use drystone_api::etcdserverpb::lease_server::LeaseServer;
use drystone_api::etcdserverpb::maintenance_server::MaintenanceServer;
use drystone_api::health::health_server::HealthServer;
use drystone_api::limits::TRANSPORT_OVERHEAD_BYTES;
use drystone_api::raw::kv_server::KvServer;
use drystone_api::transferpb::transfer_server::TransferServer;
use drystone_api::v3electionpb::election_server::ElectionServer;
use drystone_api::v3lockpb::lock_server::LockServer;
use drystone_limits::deadline::Deadline;
use drystone_limits::memory::MemoryLimit;
use drystone_observability::calls::CallObserver;
use http::Response;
use tonic::body::Body;
use tonic::service::Routes;
use tower::Layer as _;
use tower::util::MapResponse;

/// All services and layers. Cloned for each call.
pub(crate) type Grpc = GzipService<
    CallObserver<
        MapResponse<
            ShutdownService<Deadline<CallChecks<MemoryLimit<WholeMessages<Routes>>>>>,
            fn(Response<Body>) -> Response<Body>,
        >,
    >,
>;

/// The services of this member.
pub(crate) fn grpc(services: &Services) -> Grpc {
    let receive_max = services.cluster.config.max_request_bytes + TRANSPORT_OVERHEAD_BYTES;
    let send_max = drystone_api::limits::RESPONSE_BYTES_MAX;
    let kv = KvService::new(services);
    macro_rules! sized {
        ($server:expr) => {
            $server.max_decoding_message_size(receive_max).max_encoding_message_size(send_max)
        };
    }
    let range = PiecewiseRange::new(sized!(KvServer::new(kv.clone())), kv, receive_max);
    let routes = Routes::new(range)
        .add_service(WatchWire::new(WatchService::new(services), receive_max))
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
        .add_service(HealthServer::new(crate::services::health::HealthService))
        .prepare();
    // Each layer wraps the previous ones, so a call passes the last one first.
    let txn_ops_max = services.cluster.config.max_txn_ops;
    let inner = WholeMessages { inner: routes, bytes_max: receive_max, txn_ops_max };
    let inner = services.memory_limit.layer(inner);
    let inner = CallChecks { inner, cluster: services.cluster.clone() };
    let inner = Deadline { inner };
    let inner = ShutdownService { inner, closing: services.cluster.lifecycle.closing.clone() };
    let inner = MapResponse::new(inner, with_status_of_go as fn(_) -> _);
    // Around all layers that may refuse a call, so that refused calls are observed too.
    let inner = CallObserver { inner, observers: services.observers.clone() };
    GzipService::new(inner, receive_max, &services.memory_limit)
}

/// Observers, the JSON gateway and gRPC-web see the status here, before HTTP/2 would respell it.
fn with_status_of_go(mut response: Response<Body>) -> Response<Body> {
    drystone_go::grpc::respell_status(response.headers_mut());
    response
}
