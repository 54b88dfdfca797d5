//! The network between the members of a cluster, compatible with etcd's peer protocol.
//!
//! # What it is
//! This crate connects the raft replicas of a cluster. It uses HTTP/1.1 on the peer listener, with
//! etcd's paths, headers, checks, status codes and framing, so that Drystone and etcd members can
//! communicate. A [`Transport`] manages the peers of one member. It sends raft messages and never
//! blocks. Received messages go to an [`Inbox`], which the server implements. [`Fetch`] makes
//! one-off requests to members before a transport exists. [`codec`] contains only the encoding.
//!
//! # What it is not
//! Delivery is not guaranteed. A message is dropped when its queue is full or the connection is
//! lost, and raft is told that the peer is unreachable. The crate does not manage membership or
//! elections, and stores only incoming snapshots. It contains no TLS code: the server passes in a
//! [`Dial`] and a [`Listen`] that handle TLS.
//!
//! # The model
//! There are up to six channels between two members. Each member opens two long-running GET
//! requests to the other and *reads* messages from them: `msgapp` carries appends in a compact
//! form, and `message` carries everything else. While a stream is down, each of its messages is
//! sent as a `POST /raft`, with separate queues for appends and for other messages. A snapshot is a
//! POST on a dedicated connection. A prober measures latency and clock skew, and tests whether large
//! packets pass.
//!
//! Between two Drystone members, a snapshot is a directory of files. The sender requests
//! `GET /raft/probing` with the header `X-Drystone-Snapshot: 1`, and uses this format only if the
//! peer echoes the header. An etcd member gets a database from [`Snapshots::for_etcd`] instead; if
//! that is unavailable, the snapshot is reported as not delivered. The same request announces the
//! snapshot size (`X-Drystone-Snapshot-Bytes`), and a peer without enough disk space responds with
//! 507.
//!
//! Between two Drystone members, every item of a stream and every small body has a CRC-32C. The
//! reader of a stream asks for checksums with the header `X-Drystone-Stream`, and closes the stream
//! at the first mismatch. A body's checksum is in the header `X-Drystone-Checksum`. For a snapshot,
//! that header covers the raft message, and the files have their own checksums.
//!
//! # Example
//! ```
//! use bytes::BytesMut;
//! use drystone_peer::codec::{FrameDecoder, Item, encode_frame};
//! use drystone_raft::{Message, MessageKind};
//! use drystone_types::{MemberId, Term};
//!
//! let vote = Message::new(MessageKind::Vote, MemberId(1), MemberId(2), Term(7));
//! let mut stream = BytesMut::new();
//! encode_frame(&vote, &mut stream);
//! let item = FrameDecoder::new(1 << 20).decode(&mut stream)?;
//! assert_eq!(item, Some(Item::Message(vote)));
//! # Ok::<(), drystone_peer::codec::CodecError>(())
//! ```
//!
//! # Invariants
//! * Messages on a channel arrive in the order in which they were sent, or not at all. A message
//!   that is queued for a POST may be merged into an earlier message of the same kind.
//! * A message that fails its checksum is not delivered. A POST is then repeated once.
//! * A forwarded proposal ends with its connection. It is also dropped if it has been queued for longer
//!   than [`Config::dial_timeout`] plus [`Config::read_timeout`].
//! * Every queue has a message limit and a byte limit. [`Transport::send`] never blocks.
//! * Network input never causes a panic. Memory usage is proportional to the bytes received, not to
//!   an announced length.
//! * A snapshot is either passed to the handler complete, verified and synced, or deleted entirely.
//! * No transport task runs after [`Transport::stop`].

mod call;
mod checksum;
mod clock;
pub mod codec;
mod commit;
mod config;
mod digest;
mod direct;
mod error;
mod fetch;
mod handler;
mod headers;
mod info;
mod io;
mod outbox;
mod peer;
mod renewals;
pub mod requests;
mod reverse;
mod server;
mod snapshot;
mod status;
mod stream_out;
#[cfg(feature = "testing")]
pub mod testing;
mod transport;
mod url;
mod version;

pub use commit::CommitProof;
pub use config::{Config, ConfigError};
pub use digest::{DigestAnswer, DigestMark, Position};
pub use direct::{is_polled_by_sender, poll_here, shared_connection, write_directly};
pub use error::CallError;
pub use fetch::{Fetch, FetchError, Program};
pub use handler::{
    EtcdSnapshots, ForwardedClient, HashKvRefused, Inbox, LeaseRefused, Phase, PromoteRefused,
    ReplaceRefused, SnapshotFile, SnapshotSource, Snapshots, StepRefused, Transfer,
};
pub use info::{
    ClusterInfo, HashKv, MemberInfo, Replacement, VersionInfo, members_from_json, members_to_json,
    version_to_json,
};
pub use io::{AcceptedStream, Dial, Listen, PendingStream, Stream, TcpDialer, connect};
pub use renewals::RENEWALS_MAX;
pub use reverse::ReverseDialer;
pub use server::serve_as_new;
pub use status::PeerStatus;
pub use transport::Transport;
pub use url::{PeerUrl, Scheme, UrlError};
pub use version::{ApiVersion, VersionError};

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
