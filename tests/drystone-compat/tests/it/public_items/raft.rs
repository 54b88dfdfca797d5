//! Names and signatures of `drystone-raft`.

use bytes::Bytes;
use drystone_raft::{
    ApplyConfChangeError, ConfChange, ConfChangeError, ConfChangeKind, Config, ConfigError,
    LeadError, MEMBERS_MAX, MembershipError, Message, MessageError, MessageKind, PeerState,
    PeerStatus, ProposeError, READ_CONTEXT_BYTES_MAX, ReadError, ReadState, Ready, RecoverError,
    Recovered, Replica, Role, SnapshotError, SnapshotMeta, SoftState, Status, StepError,
};
use drystone_types::{Applied, ConfState, Entry, HardState, LogIndex, MemberId, Term};
use rand::RngCore;
use std::fmt::Debug;
use std::hash::Hash;

implements! { ConfChange: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { ConfChange { id: u64, kind: ConfChangeKind, member: MemberId, context: Bytes } }
const _: fn() -> ConfChange = ConfChange::nothing;
const _: fn(&ConfChange) -> Bytes = ConfChange::encode;
const _: fn(&Bytes) -> Result<ConfChange, ConfChangeError> = ConfChange::decode;

implements! { ConfChangeKind: Clone + Copy + Debug + Default + PartialEq + Eq + Hash + Send + Sync }
variants! { ConfChangeKind { AddNode, RemoveNode, UpdateNode, AddLearnerNode } }
const _: fn(u64) -> Option<ConfChangeKind> = ConfChangeKind::from_number;

const _: usize = MEMBERS_MAX;

implements! { Config: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Config {
    id: MemberId,
    election_ticks: usize,
    heartbeat_ticks: usize,
    entry_bytes_max_per_message: u64,
    inflight_messages_max: usize,
    proposal_bytes_max: usize,
    uncommitted_bytes_max: u64,
    unapplied_bytes_max: u64,
    committed_bytes_max_per_ready: u64,
    reads_max: usize,
} }
const _: fn(MemberId) -> Config = Config::new;
const _: fn(&Config) -> Result<(), ConfigError> = Config::check;

implements! {
    ApplyConfChangeError: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync
}
variants! { ApplyConfChangeError {
    Impossible(String),
    Superseded { index: LogIndex, by: LogIndex },
} }

implements! {
    ConfChangeError: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send + Sync
}
variants! { ConfChangeError { Malformed { at: usize }, UnknownKind(u64) } }

implements! { ConfigError: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { ConfigError {
    NoId,
    Ticks { election_ticks: usize, heartbeat_ticks: usize },
    Zero { name: &'static str },
    UncommittedBelowMessage { uncommitted_bytes_max: u64, entry_bytes_max_per_message: u64 },
    UnappliedBelowUncommitted { unapplied_bytes_max: u64, uncommitted_bytes_max: u64 },
} }

implements! { LeadError: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { LeadError { NotLeader, NotVoter(MemberId), NotReady } }

implements! {
    MembershipError: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send + Sync
}
variants! { MembershipError {
    NoVoter,
    MemberZero,
    Repeated(MemberId),
    TooMany { count: usize, max: usize },
} }

implements! { MessageError: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { MessageError {
    LocalKind(MessageKind),
    Sender(MemberId),
    Recipient(MemberId),
    Term { kind: MessageKind, term: Term },
    Index(LogIndex),
    LogTerm { index: LogIndex, log_term: Term },
    EntryCount { kind: MessageKind, count: usize },
    EntryOrder { index: LogIndex, term: Term, expected: LogIndex },
    EntryKind(drystone_types::EntryKind),
    ConfChange(ConfChangeError),
    ReadContext(usize),
    Snapshot(MessageKind),
    Membership(MembershipError),
} }

implements! { ProposeError: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { ProposeError {
    NoLeader,
    Transferring,
    Full,
    TooLarge { bytes: usize, bytes_max: usize },
    Empty,
    ConfChangePending,
    Dropped,
} }

implements! { ReadError: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { ReadError { NoLeader, Full, Context(usize) } }

implements! { RecoverError: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { RecoverError {
    Config(ConfigError),
    Gap { expected: LogIndex, found: LogIndex },
    Terms { index: LogIndex, term: Term, at_least: Term },
    CommitBeyondLog { commit: LogIndex, last: LogIndex },
    AppliedBeyondLog { applied: LogIndex, last: LogIndex },
    AppliedBehindLog { applied: LogIndex, start: LogIndex },
    Membership(MembershipError),
    Core(String),
} }

implements! {
    SnapshotError: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send + Sync
}
variants! { SnapshotError {
    Index { index: LogIndex, first: LogIndex, applied: LogIndex },
    Term { index: LogIndex, claimed: Term, found: Term },
    Membership(MembershipError),
} }

implements! { StepError: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { StepError {
    Message(MessageError),
    UnknownPeer(MemberId),
    TwoLeaders { term: Term, claims: MemberId, leads: MemberId },
    LogLost { commit: LogIndex, last: LogIndex },
    AckBeyondLog { from: MemberId, index: LogIndex, last: LogIndex },
    SecondProcess { index: LogIndex, last: LogIndex },
    Propose(ProposeError),
} }

implements! { Message: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Message {
    kind: MessageKind,
    to: MemberId,
    from: MemberId,
    term: Term,
    log_term: Term,
    index: LogIndex,
    entries: Vec<Entry>,
    commit: LogIndex,
    snapshot: Option<SnapshotMeta>,
    reject: bool,
    reject_hint: LogIndex,
    context: Bytes,
} }
const _: fn(MessageKind, MemberId, MemberId, Term) -> Message = Message::new;
const _: fn(&Message, MemberId) -> Result<(), MessageError> = Message::check;

implements! {
    MessageKind: Clone + Copy + Debug + PartialEq + Eq + Hash + PartialOrd + Ord + Send + Sync
}
variants! { MessageKind {
    Hup,
    Beat,
    Propose,
    Append,
    AppendResponse,
    Vote,
    VoteResponse,
    Snapshot,
    Heartbeat,
    HeartbeatResponse,
    Unreachable,
    SnapshotStatus,
    CheckQuorum,
    TransferLeader,
    TimeoutNow,
    ReadIndex,
    ReadIndexResponse,
    PreVote,
    PreVoteResponse,
} }
const _: [MessageKind; 19] = MessageKind::ALL;
const _: fn(u64) -> Option<MessageKind> = MessageKind::from_number;
const _: fn(MessageKind) -> bool = MessageKind::is_local;

const _: usize = READ_CONTEXT_BYTES_MAX;

implements! { SnapshotMeta: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { SnapshotMeta { conf_state: ConfState, index: LogIndex, term: Term, data: Bytes } }

implements! { PeerState: Clone + Copy + Debug + PartialEq + Eq + Hash + Send + Sync }
variants! { PeerState { Probe, Replicate, Snapshot { index: LogIndex } } }

implements! { PeerStatus: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
fields! { PeerStatus {
    id: MemberId,
    learner: bool,
    matched: LogIndex,
    next: LogIndex,
    state: PeerState,
    recently_active: bool,
} }

implements! { ReadState: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { ReadState { context: Bytes, index: LogIndex } }

implements! { Ready: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Ready {
    number: u64,
    hard_state: Option<HardState>,
    entries: Vec<Entry>,
    must_sync: bool,
    snapshot: Option<SnapshotMeta>,
    messages: Vec<Message>,
    messages_after_persist: Vec<Message>,
    committed: Vec<Entry>,
    soft_state: Option<SoftState>,
    read_states: Vec<ReadState>,
    reads_dropped: Vec<Bytes>,
    snapshots_wanted: Vec<MemberId>,
    entries_wanted: Vec<Applied>,
} }
const _: fn(&Ready) -> bool = Ready::writes;

implements! { Recovered: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { Recovered {
    hard_state: HardState,
    conf_state: ConfState,
    start: Applied,
    entries: Vec<Entry>,
    applied: LogIndex,
} }

implements! { Replica: Debug + Send }
const _: fn(Config, Recovered, Box<dyn RngCore + Send>) -> Result<Replica, RecoverError> =
    Replica::new;
const _: fn(&Replica) -> MemberId = Replica::id;
const _: fn(&Replica) -> Term = Replica::term;
const _: fn(&Replica) -> Option<MemberId> = Replica::leader;
const _: fn(&Replica) -> Role = Replica::role;
const _: fn(&Replica) -> LogIndex = Replica::commit;
const _: fn(&Replica) -> LogIndex = Replica::last_index;
const _: fn(&Replica) -> ConfState = Replica::conf_state;
const _: fn(&Replica, LogIndex) -> Option<Term> = Replica::term_at;
const _: fn(&Replica, LogIndex) -> Option<Vec<Entry>> = Replica::entries_after;
const _: fn(&Replica) -> usize = Replica::election_ticks;
const _: fn(&Replica) -> u64 = Replica::log_bytes;
const _: fn(&Replica) -> u64 = Replica::unapplied_bytes;
const _: fn(&Replica) -> bool = Replica::has_ready;
const _: fn(&mut Replica) = Replica::tick;
const _: fn(&mut Replica, Message) -> Result<(), StepError> = Replica::step;
const _: fn(&mut Replica, Bytes) -> Result<(), ProposeError> = Replica::propose;
const _: fn(&mut Replica, Vec<Bytes>) -> Result<(), ProposeError> = Replica::propose_batch;
const _: fn(&mut Replica, &ConfChange) -> Result<(), ProposeError> = Replica::propose_conf_change;
const _: fn(&mut Replica, Bytes) -> Result<(), ReadError> = Replica::read_index;
const _: fn(&mut Replica) -> Result<(), LeadError> = Replica::campaign;
const _: fn(&mut Replica, MemberId) -> Result<(), LeadError> = Replica::transfer_leader;
const _: fn(&mut Replica, bool) = Replica::hold_back;
const _: fn(&mut Replica) = Replica::step_down;
const _: fn(&mut Replica, MemberId) = Replica::report_unreachable;
const _: fn(&mut Replica, MemberId, bool) = Replica::report_snapshot;
const _: fn(&mut Replica, SnapshotMeta, &[MemberId]) -> Result<(), SnapshotError> =
    Replica::offer_snapshot;
const _: fn(&mut Replica) = Replica::withdraw_snapshot;
const _: fn(&mut Replica, u64) = Replica::log_persisted;
const _: fn(&mut Replica, LogIndex) = Replica::applied_to;
const _: fn(&mut Replica, LogIndex, &ConfChange) -> Result<ConfState, ApplyConfChangeError> =
    Replica::apply_conf_change;
const _: fn(&mut Replica, LogIndex) = Replica::compact_log;
const _: fn(&mut Replica, u64) -> LogIndex = Replica::release_log;
const _: fn(&mut Replica, Vec<Entry>) = Replica::entries_read;
const _: fn(&Replica) -> bool = Replica::has_lost_entries;
const _: fn(&mut Replica) -> Option<Ready> = Replica::ready;
const _: fn(&Replica) -> Status = Replica::status;

implements! { Role: Clone + Copy + Debug + PartialEq + Eq + Hash + Send + Sync }
variants! { Role { Follower, PreCandidate, Candidate, Leader } }

implements! { SoftState: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
fields! { SoftState { leader: Option<MemberId>, role: Role } }

implements! { Status: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Status {
    id: MemberId,
    term: Term,
    role: Role,
    leader: Option<MemberId>,
    commit: LogIndex,
    applied: LogIndex,
    first: LogIndex,
    last: LogIndex,
    persisted: LogIndex,
    log_bytes: u64,
    reads_waiting: usize,
    transferee: Option<MemberId>,
    peers: Vec<PeerStatus>,
} }
