//! History checkers for etcd v3 clusters: linearizability, watch guarantees and lease lifetimes.
//!
//! # What it is
//! [`History`] contains the operations and responses of clients, the events of watchers, and the
//! committed log as the witness. The driver of a cluster (the simulator, a stress test of real
//! processes) records one; the checkers read it when it is complete. [`Model`] is the reference
//! model of a cluster's state that they use. The crate's README lists the checkers and their rules.
//!
//! [`promises`] needs no log. It checks each response at once, also across restores, recoveries and
//! tenant moves. [`check_segment`] checks the stretches between such events like a whole history.
//! [`liveness`] checks that a cluster keeps serving, and keeps its leases, under known faults.
//!
//! # What it is not
//! It does not drive a cluster, and does not depend on a member's implementation: histories of etcd
//! itself can be checked. The driver checks internal state (raft's state, queues) by itself.
//!
//! # Example
//! ```
//! use drystone_api::etcdserverpb::{InternalRaftRequest, PutRequest, PutResponse, ResponseHeader};
//! use drystone_judge::{Committed, History, Operation, Outcome, Request, Response, check};
//! use drystone_types::{LogIndex, MemberId, Term};
//! use std::time::Duration;
//!
//! let put = PutRequest { key: "stone".into(), value: "granite".into(), ..Default::default() };
//! let command = InternalRaftRequest { put: Some(put.clone()), ..Default::default() };
//! let header = Some(ResponseHeader { revision: 2, ..Default::default() });
//! let mut history = History::default();
//! history.log.push(Committed {
//!     index: LogIndex(1),
//!     term: Term(1),
//!     command: Some(command),
//!     applied_at: None,
//! });
//! history.operations.push(Operation {
//!     client: 1,
//!     member: MemberId(1),
//!     proposal: None,
//!     called_at: Duration::from_millis(1),
//!     returned_at: Duration::from_millis(2),
//!     request: Request::Put(put),
//!     outcome: Outcome::Answered(Response::Put(PutResponse { header, prev_kv: None })),
//! });
//! assert!(check(&history).is_clean());
//!
//! // Had the log only an empty entry, the write would be lost.
//! history.log[0].command = None;
//! assert!(check(&history).breaks("lost"));
//! ```

mod answer;
mod history;
mod leases;
pub mod liveness;
mod model;
pub mod promises;
mod rebuild;
mod replay;
mod revisions;
mod search;
mod segment;
mod verdict;
mod watches;
mod witness;

pub use history::{
    Committed, History, LeaseClock, MembersRequest, Operation, Outcome, Request, Response,
    StreamEnd, StreamEvent, StreamMessage, WatchStream,
};
pub use leases::leases;
pub use model::{Auth, Lease, Model, TTL_SECONDS_MIN};
pub use rebuild::rebuild_log;
pub use revisions::revisions;
pub use search::{SearchResult, search};
pub use segment::check_segment;
pub use verdict::{VIOLATIONS_MAX, Verdict, Violation};
pub use watches::watches;
pub use witness::witness;

/// Runs all checkers that read a history once: [`witness()`], [`watches()`], [`leases()`].
///
/// A complete history of a correct cluster has no violations. Neither has one without a log,
/// because nothing is checked then.
#[must_use]
pub fn check(history: &History) -> Verdict {
    let replay = replay::Replay::new(history);
    let mut verdict = witness::check(history, &replay);
    verdict.extend(watches::check(history, &replay));
    verdict.extend(leases::check(history, &replay));
    verdict
}
