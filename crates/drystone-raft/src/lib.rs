//! A raft replica as a state machine, with no I/O, clock or randomness of its own.
//!
//! # What it is
//! A wrapper around the `raft` crate (called "the core" here), which implements the consensus
//! algorithm. This crate drives the core, keeps its log in memory, and validates all input that the
//! core does not validate itself. None of the core's types are exposed: messages, entries and
//! states are plain data that use etcd's terminology and raftpb's numbering.
//!
//! # What it is not
//! The crate does no disk or network I/O and has no clock. A member drives it (`drystone-member`,
//! both in production and in simulation). It does not interpret commands. Joint consensus is not
//! supported, because etcd members could not take part in it.
//!
//! # The model
//! The inputs of a [`Replica`] are [ticks](Replica::tick), [messages](Replica::step),
//! [proposals](Replica::propose), and reports that something [is durable](Replica::log_persisted)
//! or [was applied](Replica::applied_to). [`Replica::ready`] then returns the work to do: what to
//! write, what to send now, what to send once the write is durable, and what to apply. Several
//! [`Ready`] batches can be in progress at once, so the next batch fills up while the disk syncs
//! the current one.
//!
//! # Example
//! A single-member group, on a disk that completes every write immediately:
//! ```
//! use drystone_raft::{Config, Recovered, Replica, Role};
//! use drystone_types::{ConfState, MemberId};
//! use rand::{SeedableRng, rngs::SmallRng};
//!
//! let me = MemberId(1);
//! let recovered = Recovered {
//!     conf_state: ConfState { voters: vec![me], learners: vec![] },
//!     ..Recovered::default()
//! };
//! let rng = Box::new(SmallRng::seed_from_u64(7));
//! let mut replica = Replica::new(Config::new(me), recovered, rng)?;
//! replica.campaign()?;
//!
//! let mut log = Vec::new();
//! let mut applied = Vec::new();
//! let mut proposed = false;
//! while let Some(ready) = replica.ready() {
//!     log.extend(ready.entries);
//!     replica.log_persisted(ready.number);
//!     for entry in ready.committed {
//!         replica.applied_to(entry.index);
//!         applied.push(entry.data);
//!     }
//!     if replica.role() == Role::Leader && !proposed {
//!         replica.propose("hello".into())?;
//!         proposed = true;
//!     }
//! }
//! // The leader's own empty entry, then the command.
//! assert_eq!(applied, ["", "hello"]);
//! assert_eq!(log.len(), 2);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Invariants
//! * The same settings, recovered state, random number generator and inputs produce the same
//!   outputs.
//! * No message makes a replica panic. A message that no correct peer would send has no effect,
//!   except that it may make the replica leave its term.
//! * A replica that detects that it has lost acknowledged entries does not vote or become leader
//!   until it has recovered them, even across restarts.
//! * A message that depends on the durability of the log or of a vote is only returned in
//!   [`Ready::messages_after_persist`].
//! * A committed entry is returned once, in order, and only after it is durable locally.
//! * A read is confirmed only by responses to requests that were sent after the read began, and in
//!   the same term.
//! * A peer's next index is always greater than its match index.
//! * Queues, messages and all memory other than the log are bounded by [`Config`].

#[cfg(feature = "codec")]
pub mod codec;
mod conf_change;
mod config;
mod convert;
mod error;
mod log;
mod logger;
mod message;
mod reads;
mod replica;

pub use conf_change::{ConfChange, ConfChangeKind, MEMBERS_MAX};
pub use config::Config;
pub use error::{
    ApplyConfChangeError, ConfChangeError, ConfigError, LeadError, MembershipError, MessageError,
    ProposeError, ReadError, RecoverError, SnapshotError, StepError,
};
pub use message::{Message, MessageKind, READ_CONTEXT_BYTES_MAX, SnapshotMeta};
pub use replica::{
    PeerState, PeerStatus, ReadState, Ready, Recovered, Replica, Role, SoftState, Status,
    hard_state_after_loss,
};

// The crates whose types are in the signatures.
pub use bytes;
pub use drystone_types as types;
pub use rand;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
