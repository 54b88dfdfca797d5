//! The JSON gateway under `/v3/`, in front of the gRPC services.

use crate::services::Services;
use crate::services::stack::Grpc;
use drystone_api::limits::TRANSPORT_OVERHEAD_BYTES;
use drystone_gateway::{Config, Gateway};
use drystone_limits::memory::MemoryLimit;
use tower::Layer as _;

/// Prefix of its paths.
pub(crate) const PREFIX: &str = "/v3/";

/// The gateway with a memory limit: requests count as JSON, and again as the message made from it.
pub(crate) type JsonGateway = MemoryLimit<Gateway<Grpc>>;

/// The gateway to these services, unless it is disabled.
pub(crate) fn gateway(services: &Services, grpc: &Grpc) -> Option<JsonGateway> {
    let message_bytes_max = services.cluster.config.max_request_bytes + TRANSPORT_OVERHEAD_BYTES;
    let gateway = Gateway::new(grpc.clone(), Config { message_bytes_max });
    services.cluster.config.grpc_gateway.then(|| services.memory_limit.layer(gateway))
}
