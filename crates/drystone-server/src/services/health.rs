//! The standard gRPC health service. As in etcd it reports SERVING as long as the server responds, except on a
//! member that is left behind, whose clients are better served by any other.

use crate::member::cluster::Cluster;
use drystone_api::health::{
    HealthCheckRequest, HealthCheckResponse, HealthListRequest, HealthListResponse,
    health_check_response::ServingStatus, health_server::Health,
};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio_stream::Stream;
use tonic::{Request, Response, Status};

const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Serves `grpc.health.v1.Health`. Only the empty service name is known, as in etcd.
#[derive(Clone, Debug)]
pub(crate) struct HealthService(pub(crate) Arc<Cluster>);

impl HealthService {
    fn response(&self, service: &str) -> HealthCheckResponse {
        let status = match service {
            "" if self.0.is_left_behind() => ServingStatus::NotServing,
            "" => ServingStatus::Serving,
            _ => ServingStatus::ServiceUnknown,
        };
        HealthCheckResponse { status: status.into() }
    }
}

#[tonic::async_trait]
impl Health for HealthService {
    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        if request.into_inner().service.is_empty() {
            Ok(Response::new(self.response("")))
        } else {
            Err(Status::not_found("unknown service"))
        }
    }

    async fn list(
        &self,
        _: Request<HealthListRequest>,
    ) -> Result<Response<HealthListResponse>, Status> {
        let statuses = BTreeMap::from([(String::new(), self.response(""))]);
        Ok(Response::new(HealthListResponse { statuses }))
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<HealthCheckResponse, Status>> + Send>>;

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let (health, service) = (self.clone(), request.into_inner().service);
        let stream = async_stream::stream! {
            let mut sent = None;
            loop {
                let response = health.response(&service);
                if sent.replace(response) != Some(response) {
                    yield Ok(response);
                }
                tokio::time::sleep(WATCH_INTERVAL).await;
            }
        };
        Ok(Response::new(Box::pin(stream)))
    }
}
