//! Wire-compatible etcd v3 messages, services and errors.
//!
//! # What it is
//! One module for each protobuf package of etcd 3.7, generated from the repository's `proto/`
//! directory and committed: [`etcdserverpb`] (client API and log payload), [`mvccpb`],
//! [`authpb`], [`membershippb`], [`leasepb`], [`raftpb`], [`walpb`], [`snappb`], [`v3lockpb`],
//! [`v3electionpb`] and [`health`]. In addition there are [`raw`], for servers that hold key-value
//! pairs already encoded, [`errors`], the catalog of etcd's errors, and [`limits`].
//!
//! # What it is not
//! This crate has no behavior: it does not validate requests, apply defaults or open connections.
//! JSON encoding is implemented in the gateway.
//!
//! # The model
//! Messages are plain structs with public fields. They gain the fields that etcd adds, so build them with
//! `..Default::default()`. `bytes` fields are [`bytes::Bytes`], so a decoded
//! request shares the buffer it arrived in. Enum fields hold the raw `i32` and have typed
//! accessors, so unknown values are preserved. Generated service clients and servers are available
//! with the `grpc` feature. Without that feature, the crate does not depend on an async runtime.
//!
//! # Example
//! ```
//! use drystone_api::etcdserverpb::{PutRequest, RequestOp, TxnRequest, request_op::Request};
//! use prost::Message;
//!
//! let put = PutRequest { key: "stone".into(), value: "granite".into(), ..Default::default() };
//! let txn = TxnRequest {
//!     success: vec![RequestOp { request: Some(Request::RequestPut(put)) }],
//!     ..Default::default()
//! };
//! let wire = txn.encode_to_vec();
//! assert_eq!(TxnRequest::decode(wire.as_slice())?, txn);
//! # Ok::<(), prost::DecodeError>(())
//! ```
//!
//! # Invariants
//! * Names, field numbers and types match etcd's. A test checks that the compiled descriptors match
//!   `testdata/facts.txt` exactly.
//! * A message of [`raw`] and its counterpart in [`etcdserverpb`] encode to the same bytes.
//! * `Debug` output never includes a password, password hash or token.
//! * Decoding untrusted bytes may return an error but never panics, and nesting is bounded (see
//!   [`limits::TXN_DEPTH_MAX`]).

/// Declares the module of one generated file.
macro_rules! generated {
    ($(#[$doc:meta])* $name:ident, $file:literal) => {
        $(#[$doc])*
        #[allow(
            missing_docs,
            unused_qualifications,
            unreachable_pub,
            clippy::all,
            reason = "generated code: the sources in `proto/` are what is reviewed"
        )]
        pub mod $name {
            include!(concat!("generated/", $file));
        }
    };
}

generated!(
    /// Keys with their values, and what happened to them.
    mvccpb,
    "mvccpb.rs"
);
generated!(
    /// Users, roles and permissions, as requests name them and the store keeps them.
    authpb,
    "authpb.rs"
);
generated!(
    /// Members and the cluster's version, as the log carries them.
    membershippb,
    "membershippb.rs"
);
generated!(
    /// The client API, and the payload of log entries (`InternalRaftRequest`).
    etcdserverpb,
    "etcdserverpb.rs"
);
generated!(
    /// The stored lease and what followers ask the leader about leases.
    leasepb,
    "leasepb.rs"
);
generated!(
    /// Consensus messages, log entries and configuration changes, with etcd's numbers.
    raftpb,
    "raftpb.rs"
);
generated!(
    /// Records of etcd's write-ahead log.
    walpb,
    "walpb.rs"
);
generated!(
    /// The frame of etcd's `.snap` files.
    snappb,
    "snappb.rs"
);
generated!(
    /// The lock service.
    v3lockpb,
    "v3lockpb.rs"
);
generated!(
    /// The election service.
    v3electionpb,
    "v3electionpb.rs"
);
generated!(
    /// The standard health service, `grpc.health.v1`.
    health,
    "grpc.health.v1.rs"
);
generated!(
    /// Tenants, migration, leadership and inspection. Only Drystone's own programs use it.
    #[doc(hidden)]
    drystonepb,
    "drystonepb.rs"
);
generated!(
    /// What Drystone's programs ask a member about the recent past. It may change with each release.
    #[doc(hidden)]
    activitypb,
    "activitypb.rs"
);
generated!(
    /// Restores, imports and moves of tenants. Only Drystone's own programs use it.
    #[doc(hidden)]
    transferpb,
    "transferpb.rs"
);
generated!(
    /// Cluster status, member replacement and online restores. Only Drystone's own programs use it.
    #[doc(hidden)]
    adminpb,
    "adminpb.rs"
);

mod accessors;
pub mod errors;
#[doc(hidden)]
pub mod frames;
pub mod limits;
#[doc(hidden)]
pub mod methods;
pub mod raw;
mod secrets;

// The crates whose types and traits the messages use.
pub use bytes;
pub use prost;

/// The compiled descriptors of everything in `proto/` but Drystone's own packages: a serialized
/// `google.protobuf.FileDescriptorSet` without source information.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!("generated/descriptor.bin");

#[cfg(all(doctest, feature = "grpc"))]
#[doc = include_str!("../README.md")]
struct Readme;
