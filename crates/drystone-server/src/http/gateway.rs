//! The JSON gateway under `/v3/`, in front of the gRPC services.

use crate::services::Services;
use crate::services::stack::Grpc;
use drystone_gateway::{Config, Gateway, Meter};
use drystone_limits::memory::Reservation;
use http::Request;
use parking_lot::Mutex;
use std::sync::Arc;
use tonic::body::Body;
use tower::util::MapRequest;

/// Prefix of its paths.
pub(crate) const PREFIX: &str = "/v3/";

/// The gateway, which reports the memory of its buffers.
pub(crate) type JsonGateway = MapRequest<Gateway<Grpc>, fn(Request<Body>) -> Request<Body>>;

/// The gateway to these services, unless it is disabled.
pub(crate) fn gateway(services: &Services, grpc: &Grpc) -> Option<JsonGateway> {
    let message_bytes_max = services.cluster.message_bytes_max();
    let gateway = Gateway::new(grpc.clone(), Config { message_bytes_max });
    services.cluster.config.grpc_gateway.then(|| MapRequest::new(gateway, metered as fn(_) -> _))
}

fn metered(mut request: Request<Body>) -> Request<Body> {
    if let Some(memory) = request.extensions().get::<Arc<Reservation>>() {
        let buffer = Mutex::new(memory.buffer());
        let meter = Meter(Arc::new(move |bytes| Ok(buffer.lock().resize(bytes)?)));
        request.extensions_mut().insert(meter);
    }
    request
}
