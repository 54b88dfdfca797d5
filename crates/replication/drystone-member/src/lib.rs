//! A single cluster member, without sockets, threads or clocks.
//!
//! # What it is
//! A member has three parts that take inputs and return effects. Each part is designed to run on
//! its own thread, but all three can share one:
//! * [`Node`] runs consensus. It takes ticks, messages, proposals and reads, and returns messages,
//!   log appends, committed entries and confirmed reads.
//! * [`LogWriter`] writes the log. It takes appends, and returns the numbers of the appends that
//!   are durable, along with the messages that were waiting for them.
//! * [`Applier`] runs the state machine. It takes committed entries, and returns responses, events
//!   and reads that are ready to be served.
//!
//! [`Feed`] carries events from the applier to a `drystone_watch::Hub`, and [`Founding`] creates
//! the initial log of a new cluster. [`start`] and [`rejoin`] decide how a member starts, based on
//! what is on its disks. [`Quarantine`] decides whether the member may serve clients, and `health`
//! decides whether it should discard its data. [`drive`] contains the loops that run these parts,
//! which determine the batching and the order in which effects are carried out.
//!
//! # What it is not
//! The crate does not start threads, read the clock or open sockets, and it does not use tokio. The
//! server moves effects between threads; the simulator moves them between actors.
//!
//! # Invariants
//! * Messages in [`Append::then_send`] are sent only after [`LogWriter::sync`] has returned them.
//! * [`Node::persisted`] gets only numbers that [`LogWriter::sync`] returned.
//! * [`Node::flushed`] gets only what a flush of the store returned.
//! * Entries are applied in the order given.
//! * A membership change is applied only after a commit index that covers it is durable.
//! * If the log begins at entry 1, the state before it is an empty store.
//!
//! Events are passed to the watch hub before the response to their request is sent, so a watch that
//! starts after the response does not receive them.
//!
//! # Leases
//! Only the leader tracks lease expiration. At the start of its term, every lease is reset to its
//! full TTL, or to the remaining time stored by a checkpoint, plus one election timeout.
//! [`Applier::lease_commands`] returns the expired leases and the remaining times to checkpoint,
//! and these become log entries ([`Node::propose_as_leader`]).
//!
//! An expired lease's revocation is proposed only after a quorum has confirmed the leader since the
//! lease was found to be expired, and ahead of any client proposal. A renewal gets its response
//! once a read index that was requested after the renewal is confirmed, and the entries up to there
//! that grant or end its lease are applied. It waits for no other entry. A renewal is logged only if a
//! stored remaining time must be cleared. In that case, the renewal is repeated after the entry
//! is applied, because the leader may have changed.
//!
//! # Snapshots
//! A follower that needs entries that are no longer in the log receives a copy of the store
//! ([`Effects::snapshots_wanted`]). The log is not truncated until that follower has caught up;
//! otherwise the follower would immediately need another copy. The receiver first durably resets
//! its log to begin after the snapshot, and only then switches stores, because a store must never
//! be ahead of its log.
//!
//! # Membership
//! Only one membership change is in progress at a time. The state machine accepts or rejects the
//! change when its entry is applied, with the same result on all members, and only accepted changes
//! are passed to raft. A leader that is about to be removed transfers leadership first.
//!
//! # Example
//! `examples/single.rs` runs a put on a single-member cluster. `tests/it` runs three members and
//! injects crashes.

mod agreement;
mod applier;
mod bootstrap;
mod compactor;
mod corruption;
mod divergence;
pub mod drive;
mod force;
pub mod health;
mod lead;
mod learner;
mod lease_clock;
mod log;
mod node;
mod quarantine;
mod reads;
pub mod reconfigure;
pub mod rejoin;
pub mod repair;
mod revokes;
pub mod start;
pub mod tenants;
mod term_limit;
mod watch;

pub use agreement::decision as open_cluster;
pub use agreement::{Agreement, Difference, HashVerdict, NoSuchRevision};
pub use applier::{Applier, ApplierConfig, Done};
pub use bootstrap::{Founding, FoundingError};
pub use compactor::{Compactor, Retention};
pub use corruption::{CompactionVerdict, Fault, PeriodicAnswer, StartVerdict, check_periodic};
pub use divergence::{Comparison, DigestStatus, Digests, Position, compare};
pub use force::{ForceError, Forced, ForcedFrom, force_alone};
pub use lead::{Decision, LeaderCommand};
pub use learner::NotReady;
pub use lease_clock::LeaseClock;
pub use log::erasure::{ErasureObstacle, LogErasure};
pub use log::{LogHold, LogReader, LogWriter, Persisted, encode_conf};
pub use node::{Append, Authors, Effects, Leadership, Node, NodeConfig, StalledTicks, Work};
pub use quarantine::{Quarantine, QuarantineRecord};
pub use term_limit::TermLimit;
pub use watch::{EventBatch, Feed, LazyHistory, watch_create, watch_response};
