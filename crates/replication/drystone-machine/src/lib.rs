//! The replicated state machine: applies committed entries and returns responses and events.
//!
//! # What it is
//! [`Machine`] combines the key-value store, leases, membership, alarms and auth. It decodes an
//! entry (etcd's `InternalRaftRequest`, or a membership change), applies it in one atomic batch
//! that also records the applied index, and returns responses and events. Identical logs produce
//! identical stores, because the state machine has no clock or randomness and follows only the
//! order of the log.
//!
//! The state machine also performs the final permission check. [`needs`] lists the permissions that
//! a request requires, and the replicated auth state decides whether the user in the entry's header
//! has them. This check runs before all others, so an unauthorized request gets only a permission
//! error. etcd checks alarms first, which reveals to any client that the cluster is full or
//! corrupted.
//!
//! # What it is not
//! The crate contains no raft, disk or network code. It does not validate requests (limits,
//! duplicate keys). Validation happens before a request is proposed, because every member must
//! apply a committed entry in the same way.
//!
//! # Example
//! ```
//! use drystone_api::etcdserverpb::{InternalRaftRequest, PutRequest, RequestHeader};
//! use drystone_backend::MemBackend;
//! use drystone_machine::{Answer, Machine, MachineConfig};
//! use drystone_types::{Entry, LogIndex, Term};
//! use prost::Message;
//! use std::{sync::Arc, time::Duration};
//!
//! let mut machine = Machine::open(Arc::new(MemBackend::new()), MachineConfig::default()).unwrap();
//! let request = InternalRaftRequest {
//!     header: Some(RequestHeader { id: 7, ..Default::default() }),
//!     put: Some(PutRequest { key: "a".into(), value: "1".into(), ..Default::default() }),
//!     ..Default::default()
//! };
//! let entry = Entry {
//!     term: Term(1),
//!     index: LogIndex(1),
//!     data: request.encode_to_vec().into(),
//!     ..Default::default()
//! };
//! let output = machine.apply(&[entry], Duration::ZERO).unwrap();
//! assert_eq!(output.outcomes[0].request, 7);
//! assert!(matches!(output.outcomes[0].answer, Ok(Answer::Put(_))));
//! assert_eq!(output.events[0].revision, 2);
//! ```
//!
//! # Invariants
//! * An entry is applied once. Entries at or below the applied index are skipped.
//! * The store never contains a partial batch, or a batch without its applied index.
//! * While auth is enabled, an entry can only change or return the keys, users and roles that the
//!   user in its header may change or read. A member's own proposals carry [`Identity::server`]. As
//!   in etcd, compactions, alarms and lease grants are checked only by the member that proposes
//!   them.
//! * A rejected request changes only the applied index. The exception is a lease checkpoint below
//!   [`FeatureLevel::ETCD_RULES`], which takes effect for the leases before the one that is
//!   rejected.
//! * Readers see new permissions before new keys, so a snapshot never shows a key to a user who has
//!   lost permission to read it.
//! * A member's own settings never change what an entry does ([`EntrySettings`]). New rules take
//!   effect at a specific [`FeatureLevel`].
//! * `now` is used only to track lease expiration on the leader. It is never stored.

mod alarm;
mod audit;
mod auth_reader;
mod author;
mod call;
mod change;
mod checksum;
pub mod command;
pub mod convert;
mod corrupt;
mod decode;
mod extension;
mod history;
mod leases;
mod level;
mod machine;
mod membership;
mod migration;
mod origin;
mod outcome;
mod priority;
mod privilege;
pub mod quota;
pub mod restore;
pub mod seal;
mod settings;
pub mod tenancy;

pub use alarm::{Alarm, Alarms, RaisedBy};
pub use audit::{AppliedEntry, Auditor};
pub use auth_reader::AuthReader;
pub use author::{Author, AuthorKind};
pub use call::{Attachments, Call, NoAttachments, header, identity, needs};
pub use checksum::checksum_of_tables;
pub use decode::{decode_request, translate_v2, writes_v2_key};
pub use drystone_auth::{Auth, Denied, Identity, Need};
pub use drystone_lease::{Renewed, TimeToLive};
pub use extension::SetPriority;
pub use history::HistoryId;
pub use leases::NotPrimary;
pub use leases::{LeaseEffect, LeaseTable, SharedLeases};
pub use level::FeatureLevel;
pub use machine::{Machine, MachineConfig, MachineError, change_refusal};
pub use membership::{
    Change, ChangeContext, ChangeError, Downgrade, MEMBERS_MAX, Member, Membership, cluster_id,
    member_id,
};
pub use migration::Migration;
pub use origin::ClusterOrigin;
pub use outcome::{Answer, AuthReply, Outcome, Output, TokenChange};
pub use priority::Priorities;
pub use privilege::Privilege;
pub use settings::EntrySettings;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
