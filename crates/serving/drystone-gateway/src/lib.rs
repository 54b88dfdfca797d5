//! etcd's JSON API over HTTP: a request under `/v3/` becomes an in-process gRPC call, and the
//! response is converted to JSON.
//!
//! # What it is
//! [`Gateway`] is a [`tower::Service`] for [`http::Request`]s that wraps any gRPC service. It
//! behaves like etcd 3.7 (grpc-gateway v2 with Go's `protojson`), with the same paths, names,
//! numbers, status codes and error messages. All of the gRPC service's checks apply, because each
//! request passes through the service with the same metadata.
//!
//! # What it is not
//! The HTTP server, not this crate, handles listening, TLS, CORS, `Host` header checks and
//! `/v3beta/`. The gateway has no access to keys or users.
//!
//! # The model
//! A table (`routes`) maps paths to methods. `scan` splits a body into JSON values as it arrives,
//! and `decode` converts each value to a message using the descriptors in [`drystone_api`]. `answers`
//! reads the response, and `encode` converts it to JSON. A unary request body is
//! read up to the end of its first value, and the rest is discarded, as in etcd. Streams are
//! bidirectional, with one line per message.
//!
//! # Where it differs from etcd
//! * The first value of a request stream is read before the call begins, so an invalid value gets a
//!   400 response. etcd 3.7 only logs the error, and the client keeps waiting.
//! * Every call is marked as coming from the gateway (`grpcgateway-accept`), even when the request
//!   has no `Accept` header. A certificate's common name therefore never authenticates a request
//!   through the gateway.
//! * Nesting depth is limited by [`JSON_DEPTH_MAX`] and body size by [`Config::message_bytes_max`];
//!   etcd reads bodies of any size into memory. [`ANSWER_BYTES_MAX`] limits each message in a
//!   stream, and each key-value pair in other responses.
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
//! * Memory for a request is bounded by [`Config::message_bytes_max`] times [`BODY_GROWTH`], and
//!   memory for its response by a small multiple of [`ANSWER_BYTES_MAX`]. A stream buffers one
//!   message in each direction, and a list needs as much memory as its largest key-value pair.

mod answers;
mod body;
mod call;
mod decode;
mod encode;
mod metadata;
mod number;
mod routes;
mod scan;
mod service;
mod split;

pub use body::{BODY_GROWTH, Conversion, Meter, Offload};
pub use encode::error as error_json;
pub use routes::{Binding, bindings};
pub use scan::JSON_DEPTH_MAX;
pub use service::{Config, Gateway};
pub use split::ANSWER_BYTES_MAX;
