//! Names and signatures of `drystone-member`.

use bytes::Bytes;
use drystone_api::etcdserverpb::{ResponseHeader, WatchCreateRequest};
use drystone_api::raw::WatchResponse;
use drystone_backend::Backend;
use drystone_machine::{
    Change, Machine, MachineConfig, MachineError, Member, Membership, NotPrimary, Outcome, Renewed,
    TokenChange,
};
use drystone_member::{
    Append, Applier, ApplierConfig, CompactionVerdict, Compactor, Comparison, Decision, Done,
    Effects, Fault, Fed, Feed, ForceError, Forced, ForcedFrom, Founding, FoundingError,
    LazyHistory, LeaderCommand, Leadership, LogReader, LogWriter, Node, NodeConfig, NotReady,
    PeriodicAnswer, Persisted, Retention, Standing, StartVerdict, Work, compare, encode_conf,
    force_alone, judge_periodic, watch_create, watch_response,
};
use drystone_mvcc::{DigestMark, HashKv, Snapshot};
use drystone_raft::{
    ApplyConfChangeError, ConfChange, LeadError, Message, ProposeError, Replica, SnapshotError,
    SnapshotMeta, Status, StepError,
};
use drystone_types::{
    Applied, ClusterId, ConfState, Entry, HardState, LeaseId, LogIndex, MemberId, RevisionEvents,
    Term,
};
use drystone_wal::{Error, Wal};
use drystone_watch::{Create, History, Hub, Response};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

implements! { Applier<u64>: Debug + Send + Sync }
const _: fn(Arc<dyn Backend>, ApplierConfig) -> Result<Applier<u64>, MachineError> =
    Applier::<u64>::open;
const _: fn(&Applier<u64>) -> &Machine = Applier::<u64>::machine;
const _: fn(&mut Applier<u64>, &[Entry], Duration) -> Result<Done<u64>, MachineError> =
    Applier::<u64>::apply;
const _: fn(&mut Applier<u64>) -> Result<(), MachineError> = Applier::<u64>::clear;
const _: fn(&mut Applier<u64>, Arc<dyn Backend>) -> Result<Done<u64>, MachineError> =
    Applier::<u64>::install;
const _: fn(&mut Applier<u64>, LogIndex, Vec<u64>) -> Vec<u64> = Applier::<u64>::read;
const _: fn(&mut Applier<u64>, Leadership) = Applier::<u64>::lead;
const _: fn(&mut Applier<u64>, Duration) -> Vec<LeaderCommand> = Applier::<u64>::lease_commands;
const _: fn(&mut Applier<u64>, LeaseId, Duration) -> Result<Option<Renewed>, NotPrimary> =
    Applier::<u64>::renew;
const _: fn(&mut Applier<u64>) -> &mut Machine = Applier::<u64>::machine_mut;

implements! { ApplierConfig: Clone + Debug + Send + Sync }
fields! { ApplierConfig {
    machine: MachineConfig,
    flush_entries: u64,
    flush_bytes: u64,
    lease_extend: Duration,
    expiries_max: usize,
    checkpoints_max: usize,
} }

implements! { Done<u64>: Debug + Send + Sync }
fields! { Done<u64> {
    outcomes: Vec<Outcome>,
    events: Vec<RevisionEvents>,
    membership: Vec<(LogIndex, ConfChange)>,
    cluster_changed: bool,
    tokens: Vec<TokenChange>,
    reads: Vec<u64>,
    applied: Applied,
    flush_wanted: bool,
} }

implements! { Founding: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Founding { cluster: ClusterId, members: Vec<Member> } }
const _: fn(&[(String, Vec<String>)], &str) -> Result<Founding, FoundingError> = Founding::new;
const _: fn(&Founding, &str) -> Option<MemberId> = Founding::id_of;
const _: fn(Founding) -> Founding = Founding::without_names;
const _: fn(&Founding) -> (Vec<Entry>, HardState) = Founding::log;

implements! { FoundingError: Clone + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { FoundingError { Empty, SameId(MemberId) } }

implements! { Compactor: Clone + Debug + Send + Sync }
const _: fn(Retention, Duration) -> Compactor = Compactor::new;
const _: fn(&Compactor) -> Duration = Compactor::pause;
const _: fn(&mut Compactor, i64) = Compactor::sample;
const _: fn(&Compactor, Duration, i64, bool) -> Option<i64> = Compactor::turn;
const _: fn(&mut Compactor, Duration, i64) = Compactor::done;

implements! { Retention: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
variants! { Retention { Period(Duration), Revisions(i64) } }

implements! { CompactionVerdict: Clone + Debug + PartialEq + Eq + Send + Sync }
variants! { CompactionVerdict { Whole, Part, Corrupt(Vec<MemberId>), Undecided } }
const _: fn((MemberId, HashKv), &[(MemberId, Option<HashKv>)]) -> CompactionVerdict =
    CompactionVerdict::of;

implements! { Fault: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
variants! { Fault { HashChanged, RevisionAhead, CompactionAhead, HashDiffers } }
const _: fn(Fault) -> &'static str = Fault::text;

implements! { PeriodicAnswer: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
fields! { PeriodicAnswer { member: MemberId, revision: i64, hash: HashKv } }

implements! { StartVerdict: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { StartVerdict { agree: Vec<MemberId>, differ: Vec<MemberId> } }
const _: fn(HashKv, &[(MemberId, HashKv)]) -> StartVerdict = StartVerdict::of;
const _: fn(&StartVerdict) -> bool = StartVerdict::refuses;

const _: fn(MemberId, HashKv, HashKv, &[PeriodicAnswer]) -> Option<(MemberId, Fault)> =
    judge_periodic;

implements! { Comparison: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
variants! { Comparison { Unknown, Same, Differs { after: i64, upto: i64 } } }

implements! { Standing: Clone + Debug + PartialEq + Eq + Send + Sync }
variants! { Standing {
    Sound,
    Majority(Vec<MemberId>),
    Minority(Vec<MemberId>),
    Undecided(Vec<MemberId>),
} }
const _: fn(&[DigestMark], &[(MemberId, Vec<DigestMark>)], usize) -> Standing = Standing::of;

const _: fn(&[DigestMark], &[DigestMark]) -> Comparison = compare;

implements! { ForceError: Debug + std::error::Error + Send + Sync }
variants! { ForceError { Removed(MemberId), Log { index: LogIndex, reason: String } } }

implements! { Forced: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Forced { entries: Vec<Entry>, hard_state: HardState } }

implements! { ForcedFrom<'_>: Clone + Copy + Debug + Send + Sync }
fields! { ForcedFrom<'_> {
    membership: &'_ Membership,
    applied: LogIndex,
    hard_state: HardState,
    entries: &'_ [Entry],
    last: LogIndex,
    learners_max: usize,
} }

const _: fn(MemberId, &[String], ForcedFrom<'_>) -> Result<Forced, ForceError> = force_alone;

implements! { Decision: Clone + Debug + PartialEq + Eq + Send + Sync }
variants! { Decision { Revoke(LeaseId), Checkpoint(Vec<(LeaseId, i64)>) } }

implements! { LeaderCommand: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { LeaderCommand { decision: Decision, term: Term, decided_at: LogIndex } }

implements! { NotReady: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send + Sync }
variants! { NotReady { NotLeader, Unknown(MemberId), NotLearner(MemberId), Behind(MemberId) } }

implements! { LogReader: Debug + Send }
const _: fn(&mut LogReader, &[Applied]) -> Vec<Entry> = LogReader::read;

implements! { LogWriter: Debug + Send }
const _: fn(Wal) -> LogWriter = LogWriter::new;
const _: fn(&mut LogWriter, Append) -> Result<(), Error> = LogWriter::append;
const _: fn(&mut LogWriter) -> Result<Persisted, Error> = LogWriter::sync;
const _: fn(&mut LogWriter, LogIndex) -> Result<(), Error> = LogWriter::compact;
const _: fn(&LogWriter) -> LogReader = LogWriter::reader;
const _: fn(&mut LogWriter, u64) -> Result<bool, Error> = LogWriter::tend;
const _: fn(&mut LogWriter) -> Result<(), Error> = LogWriter::attest;
const _: fn(LogWriter) -> Result<(), Error> = LogWriter::close;

implements! { Persisted: Debug + Default + Send + Sync }
fields! { Persisted { number: Option<u64>, send: Vec<Message> } }

const _: fn(&ConfState) -> Bytes = encode_conf;

implements! { Append: Clone + Debug + Send + Sync }
fields! { Append {
    number: u64,
    snapshot: Option<SnapshotMeta>,
    entries: Vec<Entry>,
    hard_state: Option<HardState>,
    must_sync: bool,
    then_send: Vec<Message>,
} }

implements! { Effects<u64>: Debug + Default + Send + Sync }
fields! { Effects<u64> {
    send: Vec<Message>,
    append: Vec<Append>,
    apply: Vec<Work>,
    reads: Vec<(LogIndex, Vec<u64>)>,
    interrupted: Vec<u64>,
    snapshots_wanted: Vec<MemberId>,
    read_log: Vec<Applied>,
    compact_log: Option<LogIndex>,
    leadership: Option<Leadership>,
} }

implements! { Leadership: Clone + Copy + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { Leadership { leader: MemberId, term: Term, is_leader: bool } }

implements! { Node<u64>: Debug + Send }
const _: fn(NodeConfig, Replica, LogIndex, LogIndex) -> Node<u64> = Node::<u64>::new;
const _: fn(&mut Node<u64>) = Node::<u64>::tick;
const _: fn(&mut Node<u64>, Message) -> Result<(), StepError> = Node::<u64>::receive;
const _: fn(&mut Node<u64>, Bytes) -> Result<(), ProposeError> = Node::<u64>::propose;
const _: fn(&mut Node<u64>, Vec<Bytes>) -> Result<(), ProposeError> = Node::<u64>::propose_batch;
const _: fn(&mut Node<u64>, u64, &Change) -> Result<(), ProposeError> =
    Node::<u64>::propose_conf_change;
const _: fn(&Node<u64>, MemberId) -> Result<(), NotReady> = Node::<u64>::check_learner;
const _: fn(&mut Node<u64>, MemberId) -> Result<(), LeadError> = Node::<u64>::transfer_leader;
const _: fn(&mut Node<u64>) = Node::<u64>::ask_for_leadership;
const _: fn(&mut Node<u64>, u64) -> Result<(), u64> = Node::<u64>::read;
const _: fn(&mut Node<u64>, u64) = Node::<u64>::persisted;
const _: fn(&mut Node<u64>, LogIndex) = Node::<u64>::applied;
const _: fn(&mut Node<u64>, LogIndex) = Node::<u64>::flushed;
const _: fn(&mut Node<u64>, Vec<Entry>) = Node::<u64>::log_read;
const _: fn(&mut Node<u64>, LogIndex, &ConfChange) -> Result<ConfState, ApplyConfChangeError> =
    Node::<u64>::membership_changed;
const _: fn(&mut Node<u64>, MemberId) = Node::<u64>::unreachable;
const _: fn(&mut Node<u64>) -> bool = Node::<u64>::campaign_alone;
const _: fn(&mut Node<u64>) -> Option<MemberId> = Node::<u64>::hand_over;
const _: fn(&Node<u64>) -> Status = Node::<u64>::status;
const _: fn(&Node<u64>) -> bool = Node::<u64>::has_lost_entries;
const _: fn(&Node<u64>) -> bool = Node::<u64>::is_alone;
const _: fn(&Node<u64>) -> Leadership = Node::<u64>::leadership;
const _: fn(&Node<u64>) -> LogIndex = Node::<u64>::committed;
const _: fn(&mut Node<u64>) -> Effects<u64> = Node::<u64>::effects;
const _: fn(&mut Node<u64>, LeaderCommand) -> Result<(), ProposeError> =
    Node::<u64>::propose_as_leader;
const _: fn(&mut Node<u64>, MemberId, SnapshotMeta) -> Result<(), SnapshotError> =
    Node::<u64>::snapshot_ready;
const _: fn(&mut Node<u64>, MemberId) = Node::<u64>::snapshot_failed;
const _: fn(&mut Node<u64>, MemberId, bool) = Node::<u64>::snapshot_sent;

implements! { NodeConfig: Clone + Debug + Default + Send + Sync }
fields! { NodeConfig {
    catchup_entries: u64,
    reads_max: usize,
    read_retry_ticks: usize,
    first_read_context: u64,
    snapshot_hold_ticks: usize,
    log_bytes_max: u64,
} }

implements! { Work: Clone + Debug + Send + Sync }
variants! { Work { Entries(Vec<Entry>), Install { snapshot: SnapshotMeta, number: u64 } } }

implements! { Fed: Debug + Send + Sync }
const _: fn(Fed, &mut Hub, &dyn History) = Fed::publish;

implements! { Feed: Debug + Send + Sync }
const _: fn(i64, i64, usize) -> Feed = Feed::new;
const _: fn(&Feed) -> (i64, i64) = Feed::position;
const _: fn(&Feed) -> usize = Feed::bytes;
const _: fn(&mut Feed, Vec<RevisionEvents>, i64, i64) -> bool = Feed::publish;
const _: fn(&mut Feed, i64, i64) = Feed::replaced;
const _: fn(&mut Feed) -> Fed = Feed::take;

implements! { LazyHistory<fn() -> Snapshot>: Debug + History + Send }
const _: fn(fn() -> Snapshot) -> LazyHistory<fn() -> Snapshot> = LazyHistory::new;

const _: fn(WatchCreateRequest) -> Create = watch_create;
const _: fn(Response, Option<ResponseHeader>) -> WatchResponse = watch_response;
