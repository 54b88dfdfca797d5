//! Errors, grouped by what the caller can do about them.

use drystone_types::{LogIndex, MemberId, Term};
use thiserror::Error;

/// Settings that contradict each other.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The member has no id.
    #[error("a replica needs a member id other than zero")]
    NoId,
    /// Elections must take longer than heartbeats.
    #[error(
        "election ticks ({election_ticks}) must exceed heartbeat ticks ({heartbeat_ticks}), \
         which must exceed zero"
    )]
    Ticks {
        /// The setting of that name.
        election_ticks: usize,
        /// The setting of that name.
        heartbeat_ticks: usize,
    },
    /// A bound of zero.
    #[error("{name} must exceed zero")]
    Zero {
        /// The setting.
        name: &'static str,
    },
    /// A full message would never fit among the uncommitted entries.
    #[error(
        "uncommitted_bytes_max ({uncommitted_bytes_max}) is below \
         entry_bytes_max_per_message ({entry_bytes_max_per_message})"
    )]
    UncommittedBelowMessage {
        /// The setting of that name.
        uncommitted_bytes_max: u64,
        /// The setting of that name.
        entry_bytes_max_per_message: u64,
    },
    /// Followers would refuse entries that the leader needs them to accept.
    #[error(
        "unapplied_bytes_max ({unapplied_bytes_max}) must exceed \
         uncommitted_bytes_max ({uncommitted_bytes_max})"
    )]
    UnappliedBelowUncommitted {
        /// The setting of that name.
        unapplied_bytes_max: u64,
        /// The setting of that name.
        uncommitted_bytes_max: u64,
    },
}

/// Recovered state that no correct member can have written. The member must not start with it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RecoverError {
    /// The settings are wrong.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// An entry is missing, or out of order.
    #[error("the log contains entry {found} instead of {expected}")]
    Gap {
        /// The index that should follow.
        expected: LogIndex,
        /// The index found.
        found: LogIndex,
    },
    /// Terms only rise along a log, from 1 on.
    #[error("entry {index} has term {term}, below {at_least}")]
    Terms {
        /// The entry's index.
        index: LogIndex,
        /// Its term.
        term: Term,
        /// The term of the entry before it.
        at_least: Term,
    },
    /// The commit index is ahead of the durable log: entries were lost.
    #[error("entry {commit} is committed but the log ends at {last}")]
    CommitBeyondLog {
        /// The commit index.
        commit: LogIndex,
        /// The log's end.
        last: LogIndex,
    },
    /// The store is ahead of the log: the log was lost or is another member's.
    #[error("entry {applied} was applied but the log ends at {last}")]
    AppliedBeyondLog {
        /// The applied index.
        applied: LogIndex,
        /// The log's end.
        last: LogIndex,
    },
    /// The store is older than the oldest entry in the log: it must be replaced by a snapshot.
    #[error("the store's applied index is {applied} but the log begins after {start}")]
    AppliedBehindLog {
        /// The applied index.
        applied: LogIndex,
        /// The index that the log begins after.
        start: LogIndex,
    },
    /// The configuration repeats a member, names member zero, or has learners and no voter.
    #[error("the recovered configuration is invalid: {0}")]
    Membership(MembershipError),
    /// The consensus core refused the state.
    #[error("the consensus core refused the recovered state: {0}")]
    Core(String),
}

/// An invalid list of members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MembershipError {
    /// There is no voter.
    #[error("it has no voter")]
    NoVoter,
    /// Zero is no member id.
    #[error("it contains member zero")]
    MemberZero,
    /// A member is listed more than once.
    #[error("it contains member {0} twice")]
    Repeated(MemberId),
    /// The list is longer than allowed, which bounds the memory for messages.
    #[error("it contains {count} members, more than {max}")]
    TooMany {
        /// How many.
        count: usize,
        /// How many are allowed.
        max: usize,
    },
}

/// Bytes that are not a configuration change this crate supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConfChangeError {
    /// The bytes are not a protobuf message.
    #[error("the configuration change is malformed at byte {at}")]
    Malformed {
        /// Offset of the field that could not be read.
        at: usize,
    },
    /// An unknown kind of change.
    #[error("unknown configuration change type {0}")]
    UnknownKind(u64),
}

/// A message that no correct peer sends. Nothing was changed by it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MessageError {
    /// A kind that a member only sends to itself.
    #[error("messages of kind {0:?} are only local")]
    LocalKind(crate::MessageKind),
    /// The sender is zero or this member itself.
    #[error("invalid sender {0}")]
    Sender(MemberId),
    /// The message is for another member.
    #[error("the message is for member {0}")]
    Recipient(MemberId),
    /// A term that is invalid for this kind of message.
    #[error("messages of kind {kind:?} cannot have term {term}")]
    Term {
        /// The kind.
        kind: crate::MessageKind,
        /// The term.
        term: Term,
    },
    /// An index above the largest allowed one.
    #[error("index {0} is out of range")]
    Index(LogIndex),
    /// The term of the referenced entry is impossible for its index or the message's term.
    #[error("entry {index} cannot have term {log_term}")]
    LogTerm {
        /// The index.
        index: LogIndex,
        /// The term claimed.
        log_term: Term,
    },
    /// More or fewer entries than the kind carries.
    #[error("messages of kind {kind:?} cannot carry {count} entries")]
    EntryCount {
        /// The kind.
        kind: crate::MessageKind,
        /// How many it had.
        count: usize,
    },
    /// Entries without consecutive indexes.
    #[error("entry {index} of term {term} does not belong at {expected}")]
    EntryOrder {
        /// The entry's index.
        index: LogIndex,
        /// The entry's term.
        term: Term,
        /// The expected index.
        expected: LogIndex,
    },
    /// An entry of a kind that this group does not use.
    #[error("entries of kind {0:?} are not supported")]
    EntryKind(drystone_types::EntryKind),
    /// A configuration change that cannot be read.
    #[error(transparent)]
    ConfChange(#[from] ConfChangeError),
    /// The context of a read is larger than any correct sender makes it.
    #[error("a read's context has {0} bytes")]
    ReadContext(usize),
    /// A snapshot in a message of another kind, or none in a snapshot message.
    #[error("unexpected or missing snapshot in a message of kind {0:?}")]
    Snapshot(crate::MessageKind),
    /// A snapshot with an invalid configuration.
    #[error("the snapshot's configuration is invalid: {0}")]
    Membership(#[from] MembershipError),
}

/// Why a message was refused. It changed nothing, except where the error documents it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum StepError {
    /// The message is malformed in itself.
    #[error(transparent)]
    Message(#[from] MessageError),
    /// A response from a member that is not in the configuration (any more).
    #[error("member {0} is not in the configuration")]
    UnknownPeer(MemberId),
    /// Two members lead the same term: a member lost its vote and voted again. This replica has
    /// entered the next term, which ends the leadership of both.
    #[error("members {claims} and {leads} both lead term {term}")]
    TwoLeaders {
        /// The term.
        term: Term,
        /// The sender of this message.
        claims: MemberId,
        /// The leader known to this replica.
        leads: MemberId,
    },
    /// The leader counts on entries that this replica does not have: this replica lost a part of
    /// its log. It has entered a new term, and does not vote until a leader has sent it the missing
    /// entries ([`Replica::has_lost_entries`](crate::Replica::has_lost_entries)).
    #[error("the leader sent commit index {commit}, but the log ends at {last}")]
    LogLost {
        /// The commit index the leader sent.
        commit: LogIndex,
        /// The end of the log.
        last: LogIndex,
    },
    /// A follower acknowledges entries of this leader's term that the leader does not have: it led
    /// this term before, and lost a part of its log. It has left the term, as with
    /// [`LogLost`](Self::LogLost).
    #[error("member {from} acknowledges entry {index}, but the log ends at {last}")]
    AckBeyondLog {
        /// The follower.
        from: MemberId,
        /// The index acknowledged.
        index: LogIndex,
        /// The end of the log.
        last: LogIndex,
    },
    /// A response acknowledges an entry for this member that this process never had: a second
    /// process runs as the same member, from a copy of its data. This process must exit.
    #[error(
        "another process acts as this member: it acknowledged entry {index}, but the log here \
         ends at {last}"
    )]
    SecondProcess {
        /// The entry.
        index: LogIndex,
        /// The end of the log.
        last: LogIndex,
    },
    /// By its log this member is the only voter, yet another member leads it: the cluster has grown
    /// since, and this member lost its data. What it has committed alone is not the cluster's, so it
    /// must exit.
    #[error(
        "member {leader} leads this cluster in term {term}, but by its own log this member is the \
         only voter"
    )]
    UnknownLeader {
        /// The sender.
        leader: MemberId,
        /// Its term.
        term: Term,
    },
    /// A forwarded proposal was refused.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

/// Why a proposal was refused. All can be retried later, except [`TooLarge`](Self::TooLarge) and
/// [`Empty`](Self::Empty).
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ProposeError {
    /// No leader is known.
    #[error("there is no leader")]
    NoLeader,
    /// A leadership transfer is in progress.
    #[error("leadership is being transferred")]
    Transferring,
    /// Too many proposals are uncommitted or not applied yet.
    #[error("too many pending proposals")]
    Full,
    /// Larger than the config allows.
    #[error("a proposal of {bytes} bytes exceeds {bytes_max}")]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The bound.
        bytes_max: usize,
    },
    /// An empty batch.
    #[error("the proposal is empty")]
    Empty,
    /// Another configuration change is in progress.
    #[error("an earlier configuration change is not applied yet")]
    ConfChangePending,
    /// The core dropped it for another reason.
    #[error("the proposal was dropped")]
    Dropped,
}

/// Why a read index was not requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ReadError {
    /// No leader is known.
    #[error("there is no leader")]
    NoLeader,
    /// Too many reads wait for a quorum.
    #[error("too many pending reads")]
    Full,
    /// The context is larger than peers take.
    #[error("a read's context of {0} bytes is too large")]
    Context(usize),
}

/// Why an election or a leadership transfer was not started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum LeadError {
    /// Only a leader can transfer leadership.
    #[error("this replica is not the leader")]
    NotLeader,
    /// Only voters can lead.
    #[error("member {0} is not a voter")]
    NotVoter(MemberId),
    /// This replica has pending work that must be done first: a snapshot to install, a
    /// configuration change to apply, or entries to sync.
    #[error("this replica is not ready for an election")]
    NotReady,
}

/// Why a snapshot cannot be offered to peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SnapshotError {
    /// Its index is before the log's start or was not applied yet.
    #[error("snapshot index {index} is outside {first} to {applied}")]
    Index {
        /// The snapshot's index.
        index: LogIndex,
        /// The oldest index at which the log can continue.
        first: LogIndex,
        /// The newest applied index.
        applied: LogIndex,
    },
    /// The log has another term at that index.
    #[error("entry {index} has term {found}, not {claimed}")]
    Term {
        /// The index.
        index: LogIndex,
        /// The term given.
        claimed: Term,
        /// The log's term.
        found: Term,
    },
    /// Its configuration is invalid.
    #[error("the snapshot's configuration is invalid: {0}")]
    Membership(#[from] MembershipError),
}

/// Why a committed configuration change was not applied. The configuration is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ApplyConfChangeError {
    /// It would leave no voter, or too many members. Every replica gets the same answer.
    #[error("the configuration change is impossible: {0}")]
    Impossible(String),
    /// A snapshot of a later entry, and with it a later configuration, was received meanwhile. The
    /// store is about to be replaced: entries up to the snapshot's need not be applied, and the
    /// configuration at this entry is not known here any more.
    #[error("entry {index} is covered by the snapshot or change at entry {by}")]
    Superseded {
        /// The change's entry.
        index: LogIndex,
        /// The entry of the current configuration.
        by: LogIndex,
    },
}
