//! A machine with its disks, and the member that runs on it, if it runs.

use crate::clock::{Clock, Micros};
use crate::plan::{Crash, Moment};
use drystone_api::etcdserverpb::WatchCreateRequest;
use drystone_backend::MemBackend;
use drystone_delta::{Collection, DeltaStore};
use drystone_judge::Request;
use drystone_machine::{EntrySettings, HistoryId};
use drystone_member::drive::{
    self, AppliedBatch, ApplyLoop, ConsensusLoop, HubPause, Inbox, LogInput, LogLoop, Replies,
    WatchLoop,
};
use drystone_member::health::{CommittedTerms, History};
use drystone_member::tenants::{Grace, Holds};
use drystone_member::{
    Feed, Leadership, LeaseClock, LogReader, Quarantine, QuarantineRecord, start,
};
use drystone_mvcc::Snapshot;
use drystone_types::{HardState, LogIndex, MemberId, Term};
use drystone_wal::testing::SimDisk;
use drystone_watch::{StreamId, WatchId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Names a linearizable read: the number of the request that waits for it.
pub(crate) type Token = u64;

/// The disks of a machine, which survive its process.
#[derive(Debug)]
pub(crate) struct Disks {
    pub(crate) log: SimDisk,
    pub(crate) store: MemBackend,
    /// Snapshots that were received whole, by their index.
    pub(crate) received: BTreeMap<LogIndex, MemBackend>,
    pub(crate) origin: start::Origin,
    pub(crate) has_log: bool,
    pub(crate) has_store: bool,
    /// The snapshot that the store began as.
    pub(crate) store_index: LogIndex,
    /// What the member has stored about its quarantine.
    pub(crate) quarantine: Option<QuarantineRecord>,
    /// For the checker: this store was found to differ.
    pub(crate) is_quarantined: bool,
    /// A start finds damage.
    pub(crate) is_damaged: bool,
    /// The history id that the member has stored for its repair.
    pub(crate) history: HistoryId,
    /// The committed terms that it has stored.
    pub(crate) terms: CommittedTerms,
}

impl Disks {
    /// The record of a quarantine stays, as after a crash before its removal.
    pub(crate) fn replace_store(&mut self, index: LogIndex, store: MemBackend) {
        (self.store_index, self.store, self.is_quarantined) = (index, store, false);
    }
}

/// A machine.
#[derive(Debug, Default)]
pub(crate) struct Host {
    pub(crate) id: MemberId,
    /// The number in its URLs.
    pub(crate) address: u16,
    /// `None` before its first start, and once the disk is lost.
    pub(crate) disks: Option<Disks>,
    /// An older copy that is to replace them.
    pub(crate) copy: Option<Disks>,
    /// It was added and has not started yet.
    pub(crate) is_awaited: bool,
    /// It was removed, as far as any member knows.
    pub(crate) is_removed: bool,
    /// It was removed, and it has ended for good.
    pub(crate) is_retired: bool,
    /// When its process started.
    pub(crate) up_since: Micros,
    pub(crate) process: Option<Process>,
    /// Raised at each start and end: events for an earlier process are dropped.
    pub(crate) incarnation: u64,
    pub(crate) clock: Clock,
    pub(crate) leaps: u32,
    pub(crate) paused_until: Micros,
    /// Until when syncs take longer, and by how much.
    pub(crate) slow_disk: (Micros, Micros),
    pub(crate) slow_apply: (Micros, Micros),
    /// A crash whose moment has not come yet.
    pub(crate) scheduled_crash: Option<ScheduledCrash>,
    /// A fault of a disk may end the process at any time.
    pub(crate) impaired: bool,
    pub(crate) starts: u8,
    /// It starts with `--force-new-cluster`.
    pub(crate) is_forced: bool,
    /// No sync that begins in this time ends before it is over.
    pub(crate) hung_disk: Range<Micros>,
    /// The proofs that it has asked for, for its repair.
    pub(crate) survey: Option<Survey>,
    /// It runs on other data for now, and `disks` are unused.
    pub(crate) restored: Option<Restored>,
}

/// The requests of a damaged member to the others.
#[derive(Debug)]
pub(crate) struct Survey {
    pub(crate) began: Micros,
    pub(crate) requests: BTreeMap<MemberId, ProofRequest>,
}

/// The proposal by which a member proves that it works, and its leader before that.
#[derive(Debug)]
pub(crate) struct ProofRequest {
    pub(crate) id: u64,
    pub(crate) leadership: Leadership,
}

/// A member that an operator has given the data of another history.
#[derive(Debug)]
pub(crate) struct Restored {
    pub(crate) history: History,
    pub(crate) is_founded_again: bool,
    pub(crate) until: Micros,
}

/// What copies of the disks of a majority would commit, had they been made at a member's start.
#[derive(Debug)]
pub(crate) struct Fork {
    pub(crate) terms: CommittedTerms,
    pub(crate) last: LogIndex,
}

/// The history that comes with a message, and what the checker knows of its sender.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sender {
    pub(crate) history: History,
    pub(crate) has_data: bool,
    pub(crate) has_run: bool,
}

/// A crash that comes at a certain moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ScheduledCrash {
    pub(crate) crash: Crash,
    pub(crate) moment: Moment,
    pub(crate) ms: u64,
}

/// The threads of a process, each an actor here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Actor {
    Node,
    Log,
    Apply,
    Hub,
}

/// When an actor goes on although nothing wakes it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Timer {
    pub(crate) due: Option<Micros>,
    /// When the next event comes that looks at `due`.
    pub(crate) event_at: Option<Micros>,
}

/// Callers are known by the number of their request, which every reply names.
#[derive(Debug)]
pub(crate) struct ByNumber;

impl Replies for ByNumber {
    type Reply<T: fmt::Debug> = u64;
}

pub(crate) type Input = drive::Input<ByNumber>;
pub(crate) type ApplyInput = drive::ApplyInput<ByNumber>;

#[derive(Debug)]
pub(crate) enum HubCommand {
    Open(usize),
    Close(usize),
    Create(usize, WatchCreateRequest),
    Cancel(usize, WatchId),
    Progress(usize),
    Drained(usize),
}

/// The caller of a [`PendingRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A client's call, by its number.
    Client,
    /// Another member that passed it on, and the number of the request there.
    Member(usize, u64),
}

/// A request that is being served.
#[derive(Clone, Debug)]
pub(crate) struct PendingRequest {
    pub(crate) origin: Origin,
    pub(crate) request: Request,
    pub(crate) until: Micros,
    pub(crate) stage: Stage,
}

/// How far a request has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// A read waits for its index, or a command for its application.
    Waiting,
    /// A renewal waits for the log to forget a shorter remainder; then it is repeated.
    Checkpoint(drystone_types::LeaseId),
    /// A renewal waits for the leader's answer, or for the next try; then the header was taken
    /// at this revision.
    Forwarded,
}

/// The member's end of one stream.
#[derive(Debug)]
pub(crate) struct Outlet {
    pub(crate) id: StreamId,
    /// Pieces on their way or not read yet.
    pub(crate) pieces: usize,
}

/// What was given to the log and is not known to be durable.
#[derive(Clone, Debug)]
pub(crate) struct Promise {
    pub(crate) number: u64,
    pub(crate) snapshot: Option<(LogIndex, Term)>,
    pub(crate) entries: Vec<(LogIndex, Term)>,
    pub(crate) hard_state: Option<HardState>,
    pub(crate) must_sync: bool,
}

/// The state of the rules for direct rounds and pauses of the hub.
#[derive(Debug, Default)]
pub(crate) struct LoadRules {
    /// The server's lock of the consensus loop.
    pub(crate) is_in_round: bool,
    pub(crate) pause: HubPause,
    pub(crate) hub_paused_until: Micros,
}

/// The last log entry that a member's archiver has released.
#[derive(Debug, Default)]
pub(crate) struct Released(pub(crate) AtomicU64);

impl drystone_member::LogHold for Released {
    fn released(&self) -> LogIndex {
        LogIndex(self.0.load(Ordering::Relaxed))
    }

    fn segments_max(&self, held: usize) -> usize {
        held
    }
}

/// A member's store.
#[derive(Debug)]
pub(crate) struct Deltas {
    pub(crate) store: Arc<DeltaStore<MemBackend>>,
    pub(crate) collection: Option<Collection<MemBackend>>,
}

impl Deltas {
    /// The limits are tiny, so that a run reaches them.
    pub(crate) fn open(engine: MemBackend) -> Result<Self, drystone_backend::BackendError> {
        let config =
            drystone_delta::Config { cache_bytes: 4_000, hint_bytes: 8_000, deleted_pages_max: 4 };
        Ok(Self { store: Arc::new(DeltaStore::open(engine, config)?), collection: None })
    }
}

/// A running member.
#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) awake: [bool; 4],
    pub(crate) timers: [Timer; 4],
    // The member's thread.
    pub(crate) consensus: ConsensusLoop<ByNumber>,
    pub(crate) inbox: Inbox<ByNumber>,
    pub(crate) lease_clock: LeaseClock,
    /// The proposal that publishes its name.
    pub(crate) announcement: Option<u64>,
    /// Clients are served: since the start one read was confirmed.
    pub(crate) serving: bool,
    /// The change of membership that it makes for a member that rejoins.
    pub(crate) own_change: Option<u64>,
    /// Its proposals for damaged members, and whether each is applied.
    pub(crate) proofs: BTreeMap<u64, bool>,
    /// Whether its log had entries at its start.
    pub(crate) had_log: bool,
    pub(crate) terms: CommittedTerms,
    /// Until this member has committed as many entries.
    pub(crate) fork: Option<Fork>,
    /// What its proposals carry; `None` while it runs the release that knew no feature levels.
    pub(crate) settings: Option<EntrySettings>,
    pub(crate) quarantine: Quarantine,
    /// Its ticks in quarantine since it has led, or had a heartbeat of its leader.
    pub(crate) leaderless_ticks: usize,
    /// The revision after which its digests differ from the others'.
    pub(crate) differs_after: Option<i64>,
    // The log's.
    pub(crate) log: LogLoop,
    pub(crate) log_reader: LogReader,
    pub(crate) log_erasure: drystone_member::LogErasure,
    pub(crate) log_inputs: VecDeque<LogInput>,
    pub(crate) syncing: bool,
    // The apply thread.
    pub(crate) apply: ApplyLoop<ByNumber>,
    pub(crate) apply_inputs: VecDeque<ApplyInput>,
    pub(crate) apply_busy_until: Micros,
    /// A batch that was applied and whose report is held back.
    pub(crate) unreported: Option<AppliedBatch<ByNumber>>,
    /// Reads that hold on to the state that they began with.
    pub(crate) long_reads: BTreeMap<u64, Snapshot>,
    // The flusher's.
    pub(crate) flushing: bool,
    pub(crate) flush_again: bool,
    // The hub's.
    /// Its streams' ends are their numbers.
    pub(crate) watches: WatchLoop<usize>,
    pub(crate) feed: Feed,
    pub(crate) commands: VecDeque<HubCommand>,
    pub(crate) outlets: BTreeMap<usize, Outlet>,
    // Background tasks.
    pub(crate) deltas: Deltas,
    pub(crate) grace: Grace,
    pub(crate) holds: Holds,
    pub(crate) released: Arc<Released>,
    /// The last switch of a restore that it has appended as the leader.
    pub(crate) switch_index: u64,
    // What all share.
    pub(crate) load: LoadRules,
    pub(crate) requests: BTreeMap<u64, PendingRequest>,
    pub(crate) leadership: Leadership,
    pub(crate) persisted: u64,
    pub(crate) applied: u64,
    pub(crate) applied_term: u64,
    pub(crate) answered_term: Term,
    /// Requests whose proposal has no answer yet: the server's waiters. A request may go on after that.
    pub(crate) waiters: BTreeSet<u64>,
    pub(crate) flushed: u64,
}

impl Process {
    pub(crate) fn is_quarantined(&self) -> bool {
        self.quarantine.record().is_some()
    }

    /// Whether calls of clients are served.
    pub(crate) fn serves(&self) -> bool {
        self.serving && !self.is_quarantined()
    }
}
