//! etcd's two proxies: `drystone gateway start` and `drystone grpc-proxy start`.
//!
//! # What it is
//! [`run_gateway`] forwards TCP connections to the members of a cluster without inspecting them.
//! [`run_grpc_proxy`] speaks etcd's API on both sides. It merges identical watches and keep-alives,
//! caches serializable reads, and can add a prefix to all keys. Both accept etcd's flags.
//!
//! # What it is not
//! Neither proxy is specific to Drystone: both also work with etcd clusters. Neither has its own
//! users: requests are forwarded with the client's token, which the servers check.
//!
//! # Model
//! Requests that need no changes are forwarded with new headers, without being decoded. Keys,
//! leases, watches and the member list have dedicated services, as do locks and elections when a
//! namespace is set. Watchers with the same range and token share one watch on the cluster. A
//! watcher that starts at an old revision, or whose client is slow, gets its own watch until it has
//! caught up.
//!
//! # Example
//! ```no_run
//! let args = ["start", "--endpoints=10.0.0.1:2379", "--listen-addr=127.0.0.1:23790"];
//! drystone_proxy::run_gateway(args.map(String::from).to_vec());
//! ```
//!
//! # Invariants
//! * A watcher receives each event once and in order, no matter which cluster watch delivers it.
//! * A cached response is returned only to clients with the token that was used to read it.
//! * The gRPC proxy forwards only methods that it knows.
//! * In a namespace, a request either reads and writes only that namespace's keys, or is rejected.
//! * The amount of data buffered for a slow client is bounded.

mod discovery;
mod gateway;
mod grpc;
mod listen;
mod process;
mod usage;

pub use gateway::{describe as describe_gateway, run as run_gateway};
pub use grpc::{describe as describe_grpc_proxy, run as run_grpc_proxy};
