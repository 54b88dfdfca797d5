//! gRPC-web: gRPC for browsers, also over HTTP/1, with trailers in the body.

use crate::services::stack::Grpc;
use drystone_http2::FramedBody;
use http::header::CONTENT_TYPE;
use http::{Request, Response};
use tonic::body::Body;
use tonic_web::GrpcWebLayer;
use tower::{Layer as _, ServiceExt as _};

/// Prefix of its content types.
const GRPC_WEB: &[u8] = b"application/grpc-web";

/// Whether a request has gRPC-web's content type.
pub(super) fn is_web(request: &Request<Body>) -> bool {
    let kind = request.headers().get(CONTENT_TYPE);
    kind.is_some_and(|kind| kind.as_bytes().starts_with(GRPC_WEB))
}

/// Serves the request with the gRPC services and all their limits.
pub(super) async fn answer(grpc: Grpc, request: Request<Body>) -> Response<Body> {
    // Each piece becomes a chunk or a DATA frame.
    let grpc = grpc.map_response(|response: Response<Body>| response.map(FramedBody::new));
    let Ok(answer) = GrpcWebLayer::new().layer(grpc).oneshot(request).await;
    answer
}
