//! One replica of a raft group, as a state machine without I/O, clock or randomness of its own.
//!
//! # What it is
//! A wrapper around the `raft` crate, which implements the consensus algorithm (and is called the
//! core here). This crate drives it, keeps the log in memory for it, and checks all input that it
//! does not check itself. None of its types are exposed: messages, entries and states here are
//! plain data in etcd's terms, numbered as in raftpb.
//!
//! # What it is not
//! It does no disk or network I/O and has no clock: a member drives it (`drystone-member`, in
//! production and in simulation alike). It does not interpret commands.
//! Joint consensus is not supported, since no etcd member could take part in
//! it.
//!
//! # The model
//! The inputs of a [`Replica`] are [ticks](Replica::tick), [messages](Replica::step),
//! [proposals](Replica::propose), and reports that something [is durable](Replica::log_persisted)
//! or [was applied](Replica::applied_to). Then [`Replica::ready`] returns the work to do: what to
//! write, what to send now, what to send once the write is durable, what to apply. Several of these
//! [`Ready`]s may be in progress at once, so that the next one fills up while the disk syncs this
//! one.
//!
//! # Example
//! A group of one, on a disk that completes every write at once:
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
//! * Equal settings, recovered state, generator and inputs give equal outputs.
//! * No message makes a replica panic; one that no correct peer sends changes nothing, except that
//!   it may make the replica leave its term.
//! * A replica that detects that it lost acknowledged entries does not vote and does not lead until
//!   it has them again, also after a restart.
//! * A message that depends on the durability of the log or of a vote is only returned in
//!   [`Ready::messages_after_persist`].
//! * A committed entry is returned once, in order, and only after it is durable here.
//! * A read is confirmed by responses to requests made after it began, in the term it began in.
//! * A peer's next entry is always above its matched one.
//! * Queues, messages and memory beyond the log are bounded by [`Config`].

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
