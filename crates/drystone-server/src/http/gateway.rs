//! The JSON gateway under `/v3/`, in front of the gRPC services.

use crate::services::Services;
use crate::services::stack::Grpc;
use drystone_api::limits::TRANSPORT_OVERHEAD_BYTES;
use drystone_gateway::{Config, Gateway, Meter};
use drystone_limits::memory::{MemoryLimit, Reservation};
use http::Request;
use std::sync::Arc;
use tonic::body::Body;
use tower::Layer as _;
use tower::util::MapRequest;

/// Prefix of its paths.
pub(crate) const PREFIX: &str = "/v3/";
/// The gateway's own state for one call.
const CALL_BYTES: usize = 4 << 10;

/// The gateway with a memory limit: requests count as JSON, and again as the message made from it.
pub(crate) type JsonGateway =
    MemoryLimit<MapRequest<Gateway<Grpc>, fn(Request<Body>) -> Request<Body>>>;

/// The gateway to these services, unless it is disabled.
pub(crate) fn gateway(services: &Services, grpc: &Grpc) -> Option<JsonGateway> {
    let message_bytes_max = services.cluster.config.max_request_bytes + TRANSPORT_OVERHEAD_BYTES;
    let gateway = Gateway::new(grpc.clone(), Config { message_bytes_max });
    let gateway = MapRequest::new(gateway, metered as fn(_) -> _);
    services.cluster.config.grpc_gateway.then(|| services.memory_limit.layer(gateway))
}

fn metered(mut request: Request<Body>) -> Request<Body> {
    if let Some(memory) = request.extensions().get::<Arc<Reservation>>().cloned() {
        let meter = Meter(Arc::new(move |bytes| Ok(memory.set_buffered(CALL_BYTES + bytes)?)));
        request.extensions_mut().insert(meter);
    }
    request
}
