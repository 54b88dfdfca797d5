//! The inputs of the apply loop, which the consensus loop also names.

use crate::drive::{Read, Replies};
use crate::node::{Leadership, Work};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::LeaseKeepAliveRequest;
use drystone_machine::{Identity, Renewed, TimeToLive};
use drystone_types::{Applied, LeaseId, LogIndex, MemberId};

/// What the apply loop takes in.
#[derive(Debug)]
pub enum ApplyInput<C: Replies> {
    /// Committed entries, or a snapshot to install.
    Work(Vec<Work>),
    /// Reads to release once the index is applied.
    Reads(LogIndex, Vec<Read<C>>),
    /// The leader or the term changed.
    Lead(Leadership),
    /// Reset a lease's clock; `None` for an unknown lease.
    Renew(LeaseId, C::Reply<Result<Option<Renewed>, EtcdError>>),
    /// The remaining time of a lease, and its keys if they are requested.
    TimeToLive(LeaseId, bool, C::Reply<Result<Option<TimeToLive>, EtcdError>>),
    /// Whether this user may renew a lease, which depends on the keys that are attached to it.
    MayRenew(LeaseKeepAliveRequest, Option<Identity>, C::Reply<Result<(), EtcdError>>),
    /// All leases, if this user may read the keys of all of them.
    Leases(Option<Identity>, C::Reply<Result<Vec<LeaseId>, EtcdError>>),
    /// Answer when compaction has removed everything that it is to remove.
    Swept(C::Reply<()>),
    /// Make a snapshot for a member.
    Snapshot(MemberId),
    /// A snapshot for a member was made, which holds everything up to this entry, or it failed.
    SnapshotMade(MemberId, Result<Applied, String>),
    /// End the loop.
    Stop,
}
