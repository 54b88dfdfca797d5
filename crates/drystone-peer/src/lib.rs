//! The network between the members of a cluster, compatible with etcd's peer protocol.
//!
//! # What it is
//! It connects the raft replicas of one cluster: HTTP/1.1 on the peer listener, with etcd's paths,
//! headers, checks, statuses and framings, so that Drystone and etcd members can communicate. A
//! [`Transport`] manages the peers of one member. It sends raft's messages and never blocks;
//! received messages go to a [`Handler`], which the server implements. [`Fetch`] makes single
//! requests to members before there is a transport. [`codec`] contains the encoding alone.
//!
//! # What it is not
//! It is not reliable: a message is dropped when its queue is full or the connection is lost, and
//! raft gets a report that the peer is unreachable. It does not manage membership or elections,
//! stores nothing but incoming snapshots, and contains no TLS: the server passes a [`Dial`] and a
//! [`Listen`] with TLS.
//!
//! # The model
//! Between two members there are up to six channels. Each member opens two long-running GETs to the
//! other and *reads* messages from them: `msgapp` carries appends in a short form, `message`
//! everything else. While a stream is down, its messages are sent as one `POST /raft` each, in
//! separate lanes for appends and for the rest. A snapshot is a POST on a connection of its own. A
//! prober measures delays and clock differences.
//!
//! Between two Drystone members a snapshot is a directory of files: the sender requests `GET
//! /raft/probing` with the header `X-Drystone-Snapshot: 1`, and sends one only to a peer that
//! returns it. An etcd gets a database from [`Snapshots::for_etcd`]; without that, the snapshot counts
//! as not delivered. The same request announces the size (`X-Drystone-Snapshot-Bytes`): a peer
//! with too little disk space responds with 507.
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
//! `examples/two_members.rs` connects two transports.
//!
//! # Invariants
//! * Messages of one channel arrive in the order in which they were sent, or not at all. One that waits
//!   for a POST may be merged into an earlier one of its kind.
//! * Every queue has a bound in messages and one in bytes; [`Transport::send`] never waits.
//! * No bytes from the network cause a panic, and memory is proportional to the received bytes, not
//!   to an announced length.
//! * A snapshot is passed to the handler complete, verified and synced, or is deleted completely.
//! * After [`Transport::stop`] no task of the transport runs.

mod call;
mod clock;
pub mod codec;
mod commit;
mod config;
mod deprecated;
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

#[doc(hidden)]
pub use commit::CommitProof;
pub use config::{Config, ConfigError};
pub use digest::DigestMark;
#[doc(hidden)]
pub use digest::{DigestAnswer, Position};
pub use direct::write_directly;
pub use error::CallError;
pub use fetch::{Fetch, FetchError, Program};
pub use handler::{
    Answers, EtcdSnapshots, ForwardedClient, Handler, HashKvRefused, Inbox, LeaseRefused, Phase,
    PromoteRefused, ReplaceRefused, SnapshotFile, SnapshotSource, Snapshots, StepRefused, Transfer,
};
#[doc(hidden)]
pub use headers::PeerHistory;
pub use info::{
    ClusterInfo, HashKv, MemberInfo, Replacement, VersionInfo, members_from_json, members_to_json,
    version_to_json,
};
pub use io::{AcceptedStream, Dial, Listen, PendingStream, Stream, TcpDialer};
pub use renewals::RENEWALS_MAX;
#[doc(hidden)]
pub use reverse::ReverseDialer;
pub use server::serve_as_new;
pub use status::PeerStatus;
pub use transport::Transport;
pub use url::{PeerUrl, Scheme, UrlError};
pub use version::{ApiVersion, VersionError};

#[doc(hidden)]
pub use deprecated::*;
