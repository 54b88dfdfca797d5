//! The recorded operations and events of clients, and the committed log.

use crate::answer::is_logged;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    AlarmRequest, AlarmResponse, CompactionRequest, CompactionResponse, DeleteRangeRequest,
    DeleteRangeResponse, InternalRaftRequest, LeaseGrantRequest, LeaseGrantResponse,
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseLeasesResponse, LeaseRevokeRequest,
    LeaseRevokeResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, MemberAddRequest,
    MemberListRequest, MemberListResponse, MemberPromoteRequest, MemberRemoveRequest,
    MemberUpdateRequest, PutRequest, PutResponse, RangeRequest, RangeResponse, ResponseHeader,
    TxnRequest, TxnResponse, WatchCancelRequest, WatchCreateRequest, WatchResponse,
};
use drystone_types::{LogIndex, MemberId, Term};
use std::time::Duration;

/// Everything that is known of one run. Times are since its start, by one clock, independent of the
/// members' clocks; of two things at the same time either may have happened first, whatever their
/// order in the lists.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// All operations of clients, in the order of the calls.
    pub operations: Vec<Operation>,
    /// All watch streams, in the order of their opening.
    pub streams: Vec<WatchStream>,
    /// The committed log from its first entry on, in order, without gaps: entries of every kind, so
    /// that positions are indices. Empty when the log is not available.
    pub log: Vec<Committed>,
    /// When the faults had ended and the cluster had time to recover; `None` when the run was cut
    /// short, so that liveness cannot be checked.
    pub settled_at: Option<Duration>,
    /// The accuracy of the members' clocks, for the checks of leases.
    pub lease_clock: LeaseClock,
}

/// The accuracy of the members' clocks, for the checks of leases.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LeaseClock {
    /// The highest rate of a member's clock relative to the run's: 1.05 when the fastest clock is
    /// five per cent fast.
    pub fastest: f64,
    /// The longest time that an expired lease may still exist once the run has settled: an
    /// election, a scan for expired leases and a round through the log.
    pub slack: Duration,
}

impl Default for LeaseClock {
    fn default() -> Self {
        Self { fastest: 1.0, slack: Duration::from_secs(10) }
    }
}

/// One entry of the committed log.
#[derive(Clone, Debug)]
pub struct Committed {
    /// Its index.
    pub index: LogIndex,
    /// The term in which it was written.
    pub term: Term,
    /// The command; `None` for a leader's empty entry and for changes of membership.
    pub command: Option<InternalRaftRequest>,
    /// When the first member applied it, if that was recorded.
    pub applied_at: Option<Duration>,
}

/// One call of one client. A client makes one call at a time; after an unknown outcome it continues
/// under another client id.
#[derive(Clone, Debug)]
pub struct Operation {
    /// The client.
    pub client: u64,
    /// The member that received the call.
    pub member: MemberId,
    /// The id under which the member proposed it (`InternalRaftRequest.header.id`), if it did and
    /// the driver could see it. Without it operations are matched to log entries by their
    /// revisions.
    pub proposal: Option<u64>,
    /// When it was called.
    pub called_at: Duration,
    /// When the client got the result; for [`Outcome::Unknown`] when it gave up.
    pub returned_at: Duration,
    /// The request.
    pub request: Request,
    /// The result.
    pub outcome: Outcome,
}

/// A client's request.
#[derive(Clone, Debug, PartialEq)]
#[expect(missing_docs, reason = "each is the request it carries")]
pub enum Request {
    Put(PutRequest),
    DeleteRange(DeleteRangeRequest),
    Txn(TxnRequest),
    Range(RangeRequest),
    Compaction(CompactionRequest),
    LeaseGrant(LeaseGrantRequest),
    LeaseRevoke(LeaseRevokeRequest),
    LeaseKeepAlive(LeaseKeepAliveRequest),
    LeaseTimeToLive(LeaseTimeToLiveRequest),
    LeaseLeases,
    Alarm(AlarmRequest),
    Members(MembersRequest),
    /// A change of users, roles or permissions, as in the log, without a header.
    Auth(Box<InternalRaftRequest>),
}

impl Request {
    /// Its entry in the log, without a header. `None` for reads, and for changes of the membership.
    #[must_use]
    pub fn command(&self) -> Option<InternalRaftRequest> {
        let mut command = InternalRaftRequest::default();
        match self.clone() {
            Self::Put(put) => command.put = Some(put),
            Self::DeleteRange(delete) => command.delete_range = Some(delete),
            Self::Txn(txn) if is_logged(self) => command.txn = Some(txn),
            Self::Compaction(compaction) => command.compaction = Some(compaction),
            Self::LeaseGrant(grant) => command.lease_grant = Some(grant),
            Self::LeaseRevoke(revoke) => command.lease_revoke = Some(revoke),
            Self::Alarm(alarm) => command.alarm = Some(alarm),
            Self::Auth(change) => command = *change,
            _ => return None,
        }
        Some(command)
    }
}

/// Requests about the members of a cluster. A history does not contain the membership, so these are
/// for drivers that know the configuration; the checkers here ignore them.
#[derive(Clone, Debug, PartialEq)]
#[expect(missing_docs, reason = "each is the request it carries")]
pub enum MembersRequest {
    Add(MemberAddRequest),
    Remove(MemberRemoveRequest),
    Update(MemberUpdateRequest),
    Promote(MemberPromoteRequest),
    List(MemberListRequest),
}

/// The result of an operation, as seen by the client.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// It succeeded with this response.
    Answered(Response),
    /// It was refused because of the current state (a lease that does not exist, a revision that is
    /// compacted or in the future): the error is a response, and nothing changed.
    Refused(EtcdError),
    /// It was rejected before it could have an effect (too many requests, no leader): it is not in
    /// the log.
    TurnedAway(EtcdError),
    /// Unknown: a timeout, a broken connection, a crashed member. It may take effect at any time
    /// after the call, or never.
    Unknown,
}

/// The response to a [`Request`].
#[derive(Clone, Debug, PartialEq)]
#[expect(missing_docs, reason = "each is the answer to the request of its name")]
pub enum Response {
    Put(PutResponse),
    DeleteRange(DeleteRangeResponse),
    Txn(TxnResponse),
    Range(RangeResponse),
    Compaction(CompactionResponse),
    LeaseGrant(LeaseGrantResponse),
    LeaseRevoke(LeaseRevokeResponse),
    LeaseKeepAlive(LeaseKeepAliveResponse),
    LeaseTimeToLive(LeaseTimeToLiveResponse),
    LeaseLeases(LeaseLeasesResponse),
    Alarm(AlarmResponse),
    /// To any [`MembersRequest`]: the members after it.
    Members(MemberListResponse),
    /// To any [`Request::Auth`]: the response to a change has only a header.
    Auth(Option<ResponseHeader>),
}

impl Response {
    /// The header, if the answer has one.
    #[must_use]
    pub fn header(&self) -> Option<&ResponseHeader> {
        match self {
            Self::Put(answer) => answer.header.as_ref(),
            Self::DeleteRange(answer) => answer.header.as_ref(),
            Self::Txn(answer) => answer.header.as_ref(),
            Self::Range(answer) => answer.header.as_ref(),
            Self::Compaction(answer) => answer.header.as_ref(),
            Self::LeaseGrant(answer) => answer.header.as_ref(),
            Self::LeaseRevoke(answer) => answer.header.as_ref(),
            Self::LeaseKeepAlive(answer) => answer.header.as_ref(),
            Self::LeaseTimeToLive(answer) => answer.header.as_ref(),
            Self::LeaseLeases(answer) => answer.header.as_ref(),
            Self::Alarm(answer) => answer.header.as_ref(),
            Self::Members(answer) => answer.header.as_ref(),
            Self::Auth(header) => header.as_ref(),
        }
    }

    /// The revision in its header.
    #[must_use]
    pub fn revision(&self) -> Option<i64> {
        self.header().map(|header| header.revision)
    }
}

/// One watch stream from its opening to its end.
#[derive(Clone, Debug)]
pub struct WatchStream {
    /// The member that serves it.
    pub member: MemberId,
    /// The requests and responses, in the order in which this client sent and received them.
    pub events: Vec<StreamEvent>,
    /// How it ended.
    pub end: StreamEnd,
}

/// How a watch stream ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamEnd {
    /// The member crashed or restarted, the connection broke, or the client closed it: responses
    /// that had not arrived never will.
    Cut,
    /// It was open when the run had settled, and all responses were read: it must have received
    /// everything.
    Drained,
}

/// One message on a watch stream.
#[derive(Clone, Debug)]
pub struct StreamEvent {
    /// The time.
    pub at: Duration,
    /// The message.
    pub what: StreamMessage,
}

/// A message that the client of a watch stream sent or received.
#[derive(Clone, Debug)]
pub enum StreamMessage {
    /// It sent a create request.
    Create(WatchCreateRequest),
    /// It sent a cancel request.
    Cancel(WatchCancelRequest),
    /// It requested a progress notification.
    Progress,
    /// It received a response.
    Response {
        /// The complete response.
        response: WatchResponse,
        /// The newest revision that the member had applied when it sent the response, if that was
        /// recorded.
        applied_revision: Option<i64>,
        /// The compacted revision of the member at that time, if that was recorded; -1 for none.
        compacted_revision: Option<i64>,
    },
}
