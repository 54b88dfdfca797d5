//! etcd's two proxies: `drystone gateway start` and `drystone grpc-proxy start`.
//!
//! # What it is
//! [`run_gateway`] forwards TCP connections to the members of a cluster, without looking into them.
//! [`run_grpc_proxy`] speaks etcd's API on both sides. It merges equal watches and keep-alives,
//! caches serializable reads, and can put a prefix on all keys. Both have etcd's flags.
//!
//! # What it is not
//! Neither needs a Drystone cluster: etcd's members are served too. Neither has users of its own:
//! calls are passed on with the token of their client, and the servers check it.
//!
//! # Model
//! Calls that need no change are forwarded with new headers, without decoding them. Keys, leases,
//! watches and the member list have services of their own, and in a namespace also locks and
//! elections. Watchers of the same range and token share one watch of the cluster. One that starts in
//! the past, or whose client is slow, has a watch of its own until it has caught up.
//!
//! # Example
//! ```no_run
//! let args = ["start", "--endpoints=10.0.0.1:2379", "--listen-addr=127.0.0.1:23790"];
//! drystone_proxy::run_gateway(args.map(String::from).to_vec());
//! ```
//!
//! # Invariants
//! * A watcher receives each event once, in order, whichever watch of the cluster it comes from.
//! * A cached answer is only given to a client with the token that it was read with.
//! * The gRPC proxy sends the servers only calls of methods that it knows.
//! * In a namespace, a call shows and changes only keys of the namespace, or it is refused.
//! * What waits for a slow client has a limit.

mod gateway;
mod grpc;
mod listen;
mod log;
mod process;
mod usage;

pub use gateway::{describe as describe_gateway, run as run_gateway};
pub use grpc::{describe as describe_grpc_proxy, run as run_grpc_proxy};
