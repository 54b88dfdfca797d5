//! One member of a cluster without sockets, threads or clocks.
//!
//! # What it is
//! Three parts that take inputs and return effects, each meant for a thread of its own and all able
//! to share one:
//! * [`Node`]: consensus. Ticks, messages, proposals and reads in; messages, appends for the
//!   log, committed entries and confirmed reads out.
//! * [`LogWriter`]: the log. Appends in; durable numbers and the messages that waited for them
//!   out.
//! * [`Applier`]: the machine. Committed entries in; answers, events and released reads out.
//!
//! [`Feed`] carries events from the applier to a `drystone_watch::Hub`, and [`Founding`] makes the
//! first log of a new cluster. [`start`] and [`rejoin`] decide how a member starts from what is on
//! its disks, [`Quarantine`] whether it may serve, and `health` whether it gives up its data. [`drive`] holds the loops that run these parts: in which batches, and
//! in which order their effects are carried out.
//!
//! # What it is not
//! It starts no thread, reads no clock and opens no socket; it does not know tokio. The server
//! moves the effects between threads, the simulator between actors.
//!
//! # Invariants
//! * Messages of [`Append::then_send`] leave only after [`LogWriter::sync`] returned them.
//! * [`Node::persisted`] gets only numbers that [`LogWriter::sync`] returned.
//! * [`Node::flushed`] gets only what a flush of the store returned.
//! * Entries are applied in the order given.
//! * A change of membership is applied only after a commit index that covers it is durable.
//! * A log that begins at entry 1 follows an empty store.
//!
//! Events go to the watch hub before their request is answered, so that a watch that starts after
//! the answer does not receive them.
//!
//! # Leases
//! Only the leader times leases. At the start of its term every lease gets its full time again, or
//! what a checkpoint stored, and one election timeout more. Leases that expire, and remaining times
//! to store, come from [`Applier::lease_commands`] and become log entries
//! ([`Node::propose_as_leader`]). The end of a lease is proposed only after a quorum has confirmed
//! the leader since the decision, and before anything that clients propose. A renewal is answered
//! when a read index that began after it is confirmed. It is logged only if a stored remaining time
//! must be cleared, and then repeated after that is applied, since the leader may have changed.
//!
//! # Snapshots
//! A follower that the log no longer reaches gets a copy of the store
//! ([`Effects::snapshots_wanted`]). The log is not truncated until that follower has caught up, or
//! it would need another copy at once. The receiver first makes its log begin behind the snapshot,
//! durably, and then switches stores: a store must never be ahead of its log.
//!
//! # Membership
//! One change is under way at a time. The machine accepts or refuses it when its entry is applied,
//! alike on all members, and raft gets only accepted changes. A leader that is to be removed hands
//! over first.
//!
//! # Example
//! `examples/single.rs` drives a cluster of one member through a put; `tests/it` drives three
//! through crashes.

mod agreement;
mod applier;
mod bootstrap;
mod compactor;
mod corruption;
mod deprecated;
mod divergence;
pub mod drive;
mod force;
#[doc(hidden)]
pub mod health;
mod lead;
mod learner;
mod log;
mod node;
mod quarantine;
mod reads;
#[doc(hidden)]
pub mod reconfigure;
pub mod rejoin;
pub mod repair;
mod revokes;
pub mod start;
mod term_limit;
mod watch;

#[doc(hidden)]
pub use agreement::decision as open_cluster;
pub use agreement::{Agreement, Difference, HashVerdict, NoSuchRevision};
pub use applier::{Applier, ApplierConfig, Done};
pub use bootstrap::{Founding, FoundingError};
pub use compactor::{Compactor, Retention};
pub use corruption::{CompactionVerdict, Fault, PeriodicAnswer, StartVerdict, check_periodic};
pub use divergence::{Comparison, DigestStatus, compare};
#[doc(hidden)]
pub use divergence::{Digests, Position};
pub use force::{ForceError, Forced, ForcedFrom, force_alone};
pub use lead::{Decision, LeaderCommand};
pub use learner::NotReady;
#[doc(hidden)]
pub use log::LogHold;
pub use log::{LogReader, LogWriter, Persisted, encode_conf};
#[doc(hidden)]
pub use node::Authors;
pub use node::{Append, Effects, Leadership, Node, NodeConfig, Work};
pub use quarantine::{Quarantine, QuarantineRecord};
pub use term_limit::TermLimit;
pub use watch::{EventBatch, Feed, LazyHistory, watch_create, watch_response};

#[doc(hidden)]
#[expect(deprecated, reason = "released items stay")]
pub use deprecated::{Fed, Standing, judge_periodic};
