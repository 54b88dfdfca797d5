//! The JSON gateway under `/v3/`, in front of the gRPC services.

use crate::services::Services;
use crate::services::stack::Grpc;
use crate::services::turns::{Turns, client_of};
use drystone_gateway::{Config, Conversion, Gateway, Meter, Offload};
use drystone_limits::memory::Reservation;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::{Request, Response};
use parking_lot::Mutex;
use std::sync::Arc;
use tonic::Status;
use tonic::body::Body;
use tower::ServiceExt as _;

/// Prefix of its paths.
pub(crate) const PREFIX: &str = "/v3/";

/// The gateway, which reports the memory of its buffers, and takes turns with other clients.
#[derive(Clone)]
pub(crate) struct JsonGateway {
    gateway: Gateway<Grpc>,
    turns: Arc<Turns>,
}

/// The gateway to these services, unless it is disabled.
pub(crate) fn gateway(services: &Services, grpc: &Grpc) -> Option<JsonGateway> {
    let message_bytes_max = services.cluster.message_bytes_max();
    let gateway = Gateway::new(grpc.clone(), Config { message_bytes_max });
    let turns = services.turns.clone();
    services.cluster.config.grpc_gateway.then_some(JsonGateway { gateway, turns })
}

impl JsonGateway {
    pub(crate) fn answer(self, request: Request<Body>) -> BoxFuture<'static, Response<Body>> {
        let Self { gateway, turns } = self;
        let mut request = turns.json.limit(request);
        if let Some(memory) = request.extensions().get::<Arc<Reservation>>() {
            let buffer = Mutex::new(memory.buffer());
            let meter = Meter(Arc::new(move |bytes| Ok(buffer.lock().resize(bytes)?)));
            request.extensions_mut().insert(meter);
        }

        let client = client_of(&request);
        let offload = move |bytes: usize, conversion: Conversion| {
            let converted = turns.clone().convert(client, bytes, conversion);
            converted.map(|converted| converted.map_err(Status::from).flatten()).boxed()
        };
        request.extensions_mut().insert(Offload(Arc::new(offload)));
        gateway.oneshot(request).map(|Ok(answer)| answer).boxed()
    }
}
