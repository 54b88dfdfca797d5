//! HTTP for clients and health checks: accepts connections and dispatches their requests.
//!
//! One port serves gRPC and plain HTTP. On plaintext connections HTTP/2 is gRPC, and HTTP/1 goes to
//! the mux. With TLS, HTTP/2 carries both, and gRPC is recognised by its content type.

mod accept;
mod answers;
mod browsers;
mod endpoint;
mod gateway;
mod http2;
mod loading;
mod metrics;
mod mux;
mod paths;
mod probes;
mod profiles;
mod session;
mod socket;
mod tenants;
mod vars;
mod web;

pub(crate) use accept::serve;
pub(crate) use endpoint::{Endpoint, Traffic};
pub(crate) use loading::while_loading;
pub(crate) use metrics::{clear_leader_gauges, sample_for_recorder};
pub use profiles::set_allocator_report;
