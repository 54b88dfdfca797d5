//! The kinds of messages.

/// The kind of a [`Message`](crate::Message). The numbers are those of raftpb's `MessageType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(u8)]
#[expect(missing_docs, reason = "the names are raftpb's; the raft paper explains them")]
pub enum MessageKind {
    Hup = 0,
    Beat = 1,
    Propose = 2,
    Append = 3,
    AppendResponse = 4,
    Vote = 5,
    VoteResponse = 6,
    Snapshot = 7,
    Heartbeat = 8,
    HeartbeatResponse = 9,
    Unreachable = 10,
    SnapshotStatus = 11,
    CheckQuorum = 12,
    TransferLeader = 13,
    TimeoutNow = 14,
    ReadIndex = 15,
    ReadIndexResponse = 16,
    PreVote = 17,
    PreVoteResponse = 18,
}

impl MessageKind {
    /// Every kind, in the order of their numbers.
    pub const ALL: [Self; 19] = [
        Self::Hup,
        Self::Beat,
        Self::Propose,
        Self::Append,
        Self::AppendResponse,
        Self::Vote,
        Self::VoteResponse,
        Self::Snapshot,
        Self::Heartbeat,
        Self::HeartbeatResponse,
        Self::Unreachable,
        Self::SnapshotStatus,
        Self::CheckQuorum,
        Self::TransferLeader,
        Self::TimeoutNow,
        Self::ReadIndex,
        Self::ReadIndexResponse,
        Self::PreVote,
        Self::PreVoteResponse,
    ];

    /// The kind with this raftpb number. `None` for numbers that are never sent between members
    /// (etcd uses 19 to 23 inside a member).
    #[must_use]
    pub fn from_number(number: u64) -> Option<Self> {
        Self::ALL.get(usize::try_from(number).ok()?).copied()
    }

    /// True for kinds that a member only sends to itself.
    #[must_use]
    pub fn is_local(self) -> bool {
        matches!(
            self,
            Self::Hup | Self::Beat | Self::Unreachable | Self::SnapshotStatus | Self::CheckQuorum
        )
    }

    /// True for kinds that carry no term: they are requests which the receiver may forward.
    pub(crate) fn is_termless(self) -> bool {
        matches!(self, Self::Propose | Self::ReadIndex)
    }

    /// True for responses, which are only accepted from members of the configuration.
    pub(crate) fn is_response(self) -> bool {
        matches!(
            self,
            Self::AppendResponse
                | Self::VoteResponse
                | Self::HeartbeatResponse
                | Self::PreVoteResponse
        )
    }
}
