//! etcd's JSON API over HTTP: a request under `/v3/` becomes a gRPC call of a service in the same
//! process, and its response is converted to JSON.
//!
//! # What it is
//! [`Gateway`] is a [`tower::Service`] for [`http::Request`]s around any gRPC service. It behaves
//! like etcd 3.7 (grpc-gateway v2 with Go's `protojson`): the same paths, names, numbers, statuses
//! and texts. All checks of the gRPC service apply, because each request passes through it with the
//! same metadata.
//!
//! # What it is not
//! No listener, no TLS, no CORS, no check of the `Host` header, no `/v3beta/`: those belong to the
//! HTTP server. It has no access to keys or users.
//!
//! # The model
//! A table (`routes`) maps paths to methods. `scan` splits a body into JSON values as it is
//! received, `decode` converts each to a message with the descriptors of [`drystone_api`], a codec
//! writes it in gRPC's frames, and `encode` converts the response. A unary body is read until its
//! first value ends; the rest is dropped, as in etcd. Streams work in both directions at the same
//! time, with a line for each message.
//!
//! # Where it differs from etcd
//! * The first value of a stream of requests is read before the call begins, so that an invalid one
//!   is answered with 400. etcd 3.7 only logs the error, and the client keeps waiting.
//! * A call is always marked as the gateway's (`grpcgateway-accept`), also when the request has no
//!   `Accept` header, so that the common name of a certificate never authenticates a request
//!   through the gateway.
//! * Nesting is bounded by [`JSON_DEPTH_MAX`] and a body by [`Config::message_bytes_max`]; etcd
//!   reads bodies of any size into memory. A message of a stream is bounded by
//!   [`ANSWER_BYTES_MAX`], and so is each key-value pair of another response.
//!
//! # Example
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() {
//! use bytes::Bytes;
//! use drystone_gateway::{Config, Gateway};
//! use http_body_util::Full;
//! use tower::{Service, service_fn};
//!
//! // A gRPC service without any method.
//! let grpc = service_fn(|_: http::Request<tonic::body::Body>| async {
//!     Ok::<_, std::convert::Infallible>(tonic::Status::unimplemented("later").into_http::<tonic::body::Body>())
//! });
//! let mut gateway = Gateway::new(grpc, Config { message_bytes_max: 2 << 20 });
//! let request = http::Request::post("/v3/kv/range").body(Full::new(Bytes::from("{}"))).unwrap();
//! let answer = gateway.call(request).await.unwrap();
//! assert_eq!(answer.status(), 501);
//! # }
//! ```
//!
//! # Invariants
//! * No input causes a panic; a property test sends random bytes.
//! * Memory for one request is bounded by [`Config::message_bytes_max`] times [`BODY_GROWTH`], and
//!   for its response by a few times [`ANSWER_BYTES_MAX`]; a stream holds one message in each
//!   direction, and a list as much as its longest pair.

mod body;
mod call;
mod codec;
mod decode;
mod encode;
mod metadata;
mod number;
mod routes;
mod scan;
mod service;
mod split;

pub use body::BODY_GROWTH;
pub use routes::{Binding, bindings};
pub use scan::JSON_DEPTH_MAX;
pub use service::{Config, Gateway};
pub use split::ANSWER_BYTES_MAX;
