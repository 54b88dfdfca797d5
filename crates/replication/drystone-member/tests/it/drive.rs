//! The loops of one member, driven by hand.

use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    CompactionRequest, InternalRaftRequest, PutRequest, RequestHeader,
};
use drystone_backend::MemBackend;
use drystone_machine::{Answer, Change, Member, TokenChange};
use drystone_member::drive::{
    ApplyAnswer, ApplyDriver, ApplyInput, ApplyLoop, ApplyLoopConfig, ApplyStep, ConsensusAnswer,
    ConsensusDriver, ConsensusLoop, ConsensusLoopConfig, Input, LogInput, LogLoop, LogLoopConfig,
    Progress, Replies,
};
use drystone_member::{
    Append, Applier, ApplierConfig, Founding, Leadership, LeaseClock, LogWriter, Node, NodeConfig,
    Work,
};
use drystone_raft::{ConfChange, Config, Message, MessageKind, Recovered, Replica};
use drystone_types::{
    Applied, ClusterId, Entry, EntryKind, HardState, LogIndex, MemberId, RevisionEvents, Term,
};
use drystone_wal::testing::SimDisk;
use drystone_wal::{Identity, Wal};
use prost::Message as _;
use rand::{SeedableRng, rngs::StdRng};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const TICK: Duration = Duration::from_millis(100);
const OTHER: MemberId = MemberId(7);

/// Callers are numbers.
#[derive(Debug)]
struct ByNumber;

impl Replies for ByNumber {
    type Reply<T: std::fmt::Debug> = u64;
}

fn founding(names: &[&str]) -> Founding {
    let members: Vec<_> =
        names.iter().map(|name| ((*name).to_owned(), vec![format!("http://{name}:1")])).collect();
    Founding::new(&members, "loops").unwrap()
}

/// The consensus loop of the first of these members. Its founding entries are applied already.
fn consensus(names: &[&str]) -> ConsensusLoop<ByNumber> {
    let founding = founding(names);
    let id = founding.id_of(names[0]).unwrap();
    let (entries, hard_state) = founding.log();
    let applied = hard_state.commit;
    let voters = founding.members.iter().map(Member::member_id).collect();
    let conf_state = drystone_types::ConfState { voters, learners: Vec::new() };
    let recovered = Recovered { hard_state, entries, conf_state, applied, ..Recovered::default() };
    let replica =
        Replica::new(Config::new(id), recovered, Box::new(StdRng::seed_from_u64(1))).unwrap();
    let node = Node::new(NodeConfig::default(), replica, applied, applied);
    ConsensusLoop::new(ConsensusLoopConfig::new(TICK), node, LeaseClock::default(), None, TICK)
}

/// A clock that needs no consensus loop to wind it.
fn running_clock() -> LeaseClock {
    let clock = LeaseClock::default();
    clock.never_stop();
    clock
}

fn applier_config() -> ApplierConfig {
    ApplierConfig { flush_entries: 10_000, ..crate::bench::applier_config(500, 1_000) }
}

fn apply(batch_entries_max: usize) -> ApplyLoop<ByNumber> {
    let applier = Applier::open(Arc::new(MemBackend::new()), applier_config()).unwrap();
    let config = ApplyLoopConfig { batch_entries_max, ..ApplyLoopConfig::default() };
    ApplyLoop::new(config, applier, running_clock(), None, Duration::ZERO)
}

fn put(index: u64) -> Entry {
    let request = InternalRaftRequest {
        header: Some(RequestHeader { id: index, ..Default::default() }),
        put: Some(PutRequest { key: "k".into(), value: "v".into(), ..Default::default() }),
        ..Default::default()
    };
    let data = request.encode_to_vec().into();
    Entry { term: Term(1), index: LogIndex(index), kind: EntryKind::Normal, data }
}

/// Records the calls that it gets.
#[derive(Default)]
struct Recorder {
    calls: Vec<&'static str>,
    refused: Vec<(u64, EtcdError)>,
    proposed: Vec<bytes::Bytes>,
    hard_state: Option<HardState>,
    persisted: u64,
    /// Whether the apply loop was told to time leases.
    times_leases: bool,
}

impl ConsensusDriver<ByNumber> for Recorder {
    fn answer(&mut self, answer: ConsensusAnswer<ByNumber>) {
        if let ConsensusAnswer::Refused(id, error) | ConsensusAnswer::ReadRefused(id, error) =
            answer
        {
            self.refused.push((id, error));
        }
    }
    fn leadership_changed(&mut self, _: Leadership) {}
    fn committed(&mut self, _: LogIndex) {}
    fn applied(&self) -> LogIndex {
        LogIndex(0)
    }
    fn send(&mut self, _: Vec<Message>) {}
    fn log(&mut self, input: LogInput) {
        if let LogInput::Append(append) = input {
            self.persisted = append.number;
            self.hard_state = append.hard_state.or(self.hard_state);
            let data = append.entries.into_iter().map(|entry| entry.data);
            self.proposed.extend(data.filter(|data| !data.is_empty()));
        }
    }
    fn apply(&mut self, input: ApplyInput<ByNumber>) {
        if let ApplyInput::Lead(leadership) = input {
            self.times_leases = leadership.is_leader;
        }
    }
    fn release(&mut self, _: Vec<u64>) {}
}

impl ApplyDriver<ByNumber> for Recorder {
    fn publish(&mut self, _: Vec<RevisionEvents>, _: i64, _: i64) {
        self.calls.push("events");
    }
    fn store_replaced(&mut self, _: i64, _: i64) {
        self.calls.push("store replaced");
    }
    fn tokens_changed(&mut self, _: Vec<TokenChange>) {
        self.calls.push("tokens");
    }
    fn applied(&mut self, _: Applied) {
        self.calls.push("applied");
    }
    fn cluster_changed(&mut self) {
        self.calls.push("cluster");
    }
    fn membership_changed(&mut self, _: LogIndex, _: ConfChange) {
        self.calls.push("membership");
    }
    fn answer(&mut self, _: u64, _: Result<Answer, EtcdError>) {
        self.calls.push("answer");
    }
    fn release(&mut self, _: Vec<u64>) {
        self.calls.push("reads");
    }
    fn flush(&mut self) {
        self.calls.push("flush");
    }
    fn wake_consensus(&mut self) {
        self.calls.push("wake");
    }
}

#[test]
fn an_idle_log_prepares_the_next_segment_then_attests_once_then_waits() {
    let identity = Identity { cluster: ClusterId(1), member: MemberId(1) };
    let config = drystone_wal::Config { segment_bytes: 16 << 10, ..Default::default() };
    let wal = Wal::create(Arc::new(SimDisk::new(1)), Path::new("/wal"), config, identity).unwrap();
    let config = LogLoopConfig { prepare_bytes: 4 << 10, ..LogLoopConfig::default() };
    let mut log = LogLoop::new(LogWriter::new(wal, None), config, None);
    let append = Append {
        number: 1,
        snapshot: None,
        entries: vec![put(1)],
        hard_state: None,
        must_sync: true,
        then_send: Vec::new(),
    };
    let inputs = [LogInput::Append(append)].into_iter();
    assert_eq!(log.gather(inputs, |_| ()).unwrap(), 1);
    assert_eq!(log.sync().unwrap().number, Some(1));
    let mut pauses = Vec::new();
    while let Some(pause) = log.idle_pause() {
        pauses.push(pause.as_millis());
        assert!(pauses.len() < 100, "it never comes to rest");
        log.idle().unwrap();
    }
    assert_eq!(pauses, [20, 20, 20, 20, 100]);
}

#[test]
fn a_full_batch_leaves_the_next_append_where_it_is() {
    let identity = Identity { cluster: ClusterId(1), member: MemberId(1) };
    let wal = Wal::create(
        Arc::new(SimDisk::new(1)),
        Path::new("/wal"),
        drystone_wal::Config::default(),
        identity,
    );
    let config = LogLoopConfig { batch_bytes_max: 1, ..LogLoopConfig::default() };
    let mut log = LogLoop::new(LogWriter::new(wal.unwrap(), None), config, None);
    let append = |number| {
        LogInput::Append(Append {
            number,
            snapshot: None,
            entries: vec![put(number)],
            hard_state: None,
            must_sync: true,
            then_send: Vec::new(),
        })
    };
    let mut inputs = (1..=2).map(append);
    for number in 1..=2 {
        assert_eq!(log.gather(inputs.by_ref(), |_| ()).unwrap(), 1);
        assert_eq!(log.sync().unwrap().number, Some(number));
    }
}

#[test]
fn a_proposal_waits_for_a_leader_as_long_as_its_caller_does() {
    let mut consensus = consensus(&["a"]);
    let mut recorder = Recorder::default();
    // Taken together, before anybody leads.
    for id in [1, 2] {
        consensus.take(Input::Propose { id, data: put(id).data }).unwrap();
    }
    for round in 0..10 {
        let now = TICK * round;
        let progress = Progress { persisted: recorder.persisted, ..Progress::default() };
        let round = consensus.finish_round(now, progress, |id| id == 2);
        round.carry_out(&mut recorder);
    }
    assert!(consensus.node().leadership().is_leader);
    assert_eq!(recorder.proposed, [put(2).data]);
    assert_eq!(recorder.refused, []);
}

#[test]
fn at_most_4096_proposals_wait_for_a_leader() {
    let mut consensus = consensus(&["a", "b", "c"]);
    let mut recorder = Recorder::default();
    for id in 1..=4_097 {
        consensus.take(Input::Propose { id, data: put(id).data }).unwrap();
    }
    consensus.finish_round(Duration::ZERO, Progress::default(), |_| true).carry_out(&mut recorder);
    assert_eq!(recorder.refused, [(4_097, EtcdError::RequestTooManyRequests)]);
}

/// This member may be the one that is cut off, so its clients must get to try another.
#[test]
fn a_read_that_has_lost_its_leader_fails_after_one_election_timeout() {
    let mut consensus = consensus(&["a", "b", "c"]);
    let mut recorder = Recorder::default();
    let [me, leader] = ["a", "b"].map(|name| founding(&["a", "b", "c"]).id_of(name).unwrap());
    consensus.set_fast_failover(true, Term(0));
    consensus.take(Input::Peer(Message::new(MessageKind::Heartbeat, leader, me, Term(2)))).unwrap();
    consensus.take(Input::Read(1)).unwrap();

    let mut leaderless_ticks = 0;
    for _ in 0..100 {
        let now = consensus.next_tick();
        let progress = Progress { persisted: recorder.persisted, ..Progress::default() };
        consensus.finish_round(now, progress, |_| true).carry_out(&mut recorder);
        if recorder.refused.is_empty() && consensus.node().leadership().leader.is_none() {
            leaderless_ticks += 1;
        }
    }
    assert_eq!(recorder.refused, [(1, EtcdError::LeaderChanged)]);
    let timeout = Config::new(me).election_ticks;
    assert!((timeout..=timeout + 2).contains(&leaderless_ticks), "{leaderless_ticks}");
}

#[test]
fn a_forwarded_proposal_waits_for_an_election_but_not_for_the_end_of_a_partition() {
    for (leaderless_ticks, expected) in [(5, 1), (300, 0)] {
        let mut consensus = consensus(&["a", "b", "c"]);
        let [me, leader, sender] =
            ["a", "b", "c"].map(|name| founding(&["a", "b", "c"]).id_of(name).unwrap());
        // etcd does not bind its proposals to a term.
        let entries = vec![Entry { data: put(1).data, ..Entry::default() }];
        let proposal =
            Message { entries, ..Message::new(MessageKind::Propose, sender, me, Term(0)) };
        consensus.take(Input::Peer(proposal)).unwrap();

        let mut forwarded = 0;
        for tick in 0..leaderless_ticks + 3 {
            if tick == leaderless_ticks {
                let heartbeat = Message::new(MessageKind::Heartbeat, leader, me, Term(2));
                consensus.take(Input::Peer(heartbeat)).unwrap();
            }
            let now = consensus.next_tick();
            let effects = consensus.finish_round(now, Progress::default(), |_| true).effects;
            let after_sync = effects.append.into_iter().flat_map(|append| append.then_send);
            let sent = effects.send.into_iter().chain(after_sync);
            forwarded += sent.filter(|message| message.kind == MessageKind::Propose).count();
        }
        assert_eq!(forwarded, expected, "after {leaderless_ticks} ticks");
    }
}

#[test]
fn a_forwarded_change_waits_for_the_previous_one_unless_it_changes_the_voters() {
    use drystone_raft::ConfChangeKind::{AddLearnerNode, AddNode, RemoveNode};

    let (mut consensus, mut recorder) = (consensus(&["a"]), Recorder::default());
    let leader = consensus.node().status().id;
    let mut rounds = |consensus: &mut ConsensusLoop<_>, applied| {
        for _ in 0..5 {
            let progress =
                Progress { persisted: recorder.persisted, applied, ..Progress::default() };
            let now = consensus.next_tick();
            consensus.finish_round(now, progress, |_| true).carry_out(&mut recorder);
        }
        Vec::from_iter(recorder.proposed.iter().map(|it| ConfChange::decode(it).unwrap().id))
    };
    let change = |id, kind, member| ConfChange { id, kind, member, ..ConfChange::default() };
    let forward = |consensus: &mut ConsensusLoop<_>, change: &ConfChange| {
        let mut message = Message::new(MessageKind::Propose, OTHER, leader, Term(0));
        let data = change.encode();
        message.entries = vec![Entry { kind: EntryKind::ConfChange, data, ..Entry::default() }];
        consensus.take(Input::Peer(message)).unwrap();
    };
    let mut applied = consensus.node().committed();
    rounds(&mut consensus, applied);

    let first = change(1, AddLearnerNode, MemberId(8));
    forward(&mut consensus, &first);
    assert_eq!(rounds(&mut consensus, applied), [1]);

    // Each of these comes before the previous change is applied.
    let mut previous = first;
    for next in [change(2, AddLearnerNode, MemberId(9)), change(3, RemoveNode, MemberId(8))] {
        forward(&mut consensus, &change(10, RemoveNode, leader));
        forward(&mut consensus, &change(11, AddNode, MemberId(10)));
        forward(&mut consensus, &next);
        assert_eq!(rounds(&mut consensus, applied), Vec::from_iter(1..next.id));

        applied = consensus.node().committed();
        consensus.take(Input::Membership(applied, previous, None)).unwrap();
        assert_eq!(rounds(&mut consensus, applied), Vec::from_iter(1..=next.id));
        previous = next;
    }
}

#[test]
fn time_in_which_a_member_did_not_run_counts_as_one_tick() {
    let mut consensus = consensus(&["a", "b", "c"]);
    let mut finish = |now| consensus.finish_round(now, Progress::default(), |_| true);
    assert!(!finish(TICK / 2).has_ticked);
    // Long enough for several elections.
    let held_up = TICK * 100;
    let round = finish(held_up);
    assert!(round.has_ticked && round.effects.send.is_empty(), "it calls an election");
    assert!(!round.is_heartbeat_late, "it does not lead");
    assert_eq!(consensus.next_tick(), held_up);
}

#[test]
fn entries_are_applied_in_bounded_batches_and_watchers_come_before_callers() {
    let mut apply = apply(2);
    let pieces = [vec![put(1)], vec![put(2)], vec![put(3), put(4), put(5)]];
    let work = pieces.into_iter().map(Work::Entries).collect();
    assert!(apply.take(ApplyInput::Work(work), Duration::ZERO).is_none());
    let mut sizes = Vec::new();
    while let ApplyStep::Applied(batch) = apply.advance(Duration::ZERO, 0).unwrap() {
        let mut recorder = Recorder::default();
        sizes.push(batch.entries.len());
        batch.carry_out(&mut recorder);
        let answers = recorder.calls.iter().position(|call| *call == "answer");
        let before = &recorder.calls[..answers.unwrap()];
        assert_eq!(before, ["events", "tokens", "applied"]);
    }
    assert_eq!(sizes, [2, 2, 1]);
    assert!(!apply.has_work());
}

fn add(index: u64, id: u64) -> Entry {
    let member = Member { id, peer_urls: vec![format!("http://m{id}:1")], ..Member::default() };
    let data = Change::Add(member).encode(0);
    Entry { term: Term(1), index: LogIndex(index), kind: EntryKind::ConfChange, data }
}

#[test]
fn a_change_of_the_cluster_is_visible_before_the_applied_index_releases_reads() {
    let calls = applied(&mut apply(100), vec![add(1, 1)]).calls;
    assert_eq!(calls[..5], ["events", "tokens", "cluster", "applied", "membership"]);
}

#[test]
fn a_snapshot_from_before_a_change_of_membership_is_not_offered() {
    let mut apply = apply(100);
    let entries = vec![add(1, 1), put(2), add(3, OTHER.0)];
    apply.take(ApplyInput::Work(vec![Work::Entries(entries)]), Duration::ZERO);
    assert!(matches!(apply.advance(Duration::ZERO, 0), Ok(ApplyStep::Applied(_))));
    let mut offer = |index| {
        let copy = Applied { index: LogIndex(index), term: Term(1) };
        match apply.take(ApplyInput::SnapshotMade(OTHER, Ok(copy)), Duration::ZERO) {
            Some(ApplyAnswer::Consensus(input)) => input,
            other => panic!("{other:?}"),
        }
    };
    assert!(matches!(offer(2), Input::SnapshotFailed(OTHER)));
    assert!(matches!(offer(3), Input::SnapshotReady(OTHER, meta) if meta.index == LogIndex(3)));
}

#[test]
fn a_commit_index_reaches_the_log_with_the_next_entry_the_next_tick_or_the_stop() {
    let (mut consensus, mut recorder) = (consensus(&["a"]), Recorder::default());
    // Returns by how much the log's commit index is behind.
    let mut round = |consensus: &mut ConsensusLoop<_>, now| {
        let progress = Progress { persisted: recorder.persisted, ..Progress::default() };
        consensus.finish_round(now, progress, |_| true).carry_out(&mut recorder);
        consensus.node().committed().0 - recorder.hard_state.unwrap().commit.0
    };
    let propose = |consensus: &mut ConsensusLoop<_>| {
        consensus.take(Input::Propose { id: 1, data: put(1).data }).unwrap();
    };
    let behind = [(); 4].map(|()| round(&mut consensus, Duration::ZERO));
    assert_eq!(behind[3], 1, "the first entry of the term is committed");
    assert_eq!(round(&mut consensus, TICK), 0);
    for _ in 0..2 {
        propose(&mut consensus);
        assert_eq!([(); 3].map(|()| round(&mut consensus, TICK)), [0, 1, 1]);
    }
    let committed = consensus.node().committed();
    let Some(LogInput::Append(last)) = consensus.stop() else { panic!("nothing was kept back") };
    assert_eq!(last.hard_state.unwrap().commit, committed);
}

#[test]
fn the_consensus_loop_is_woken_for_a_new_term_and_for_many_bytes() {
    let (mut apply, mut index) = (apply(12_000), 0);
    let mut wakes = |entries, is_empty: bool| {
        let entry = |_| {
            index += 1;
            if is_empty { Entry { data: bytes::Bytes::new(), ..put(index) } } else { put(index) }
        };
        applied(&mut apply, (0..entries).map(entry).collect()).calls.contains(&"wake")
    };
    assert_eq!([wakes(1, true), wakes(10, false), wakes(12_000, false)], [true, false, true]);
}

/// Applies entries, and returns what was reported.
fn applied(apply: &mut ApplyLoop<ByNumber>, entries: Vec<Entry>) -> Recorder {
    let mut recorder = Recorder::default();
    apply.take(ApplyInput::Work(vec![Work::Entries(entries)]), Duration::ZERO);
    while let ApplyStep::Applied(batch) = apply.advance(Duration::ZERO, 0).unwrap() {
        batch.carry_out(&mut recorder);
    }
    recorder
}

#[test]
fn a_quarantined_member_that_is_elected_times_no_leases() {
    for is_quarantined in [false, true] {
        let (mut consensus, mut recorder) = (consensus(&["a", "b", "c"]), Recorder::default());
        let is_elected = (1..100).any(|ticks| {
            let persisted = recorder.persisted;
            let progress = Progress { persisted, is_quarantined, ..Progress::default() };
            let round = consensus.finish_round(ticks * TICK, progress, |_| true);
            let after_sync = round.effects.append.iter().flat_map(|append| &append.then_send);
            for request in round.effects.send.iter().chain(after_sync) {
                let kind = match request.kind {
                    MessageKind::PreVote => MessageKind::PreVoteResponse,
                    MessageKind::Vote => MessageKind::VoteResponse,
                    _ => continue,
                };
                let granted = Message::new(kind, request.to, request.from, request.term);
                consensus.take(Input::Peer(granted)).unwrap();
            }
            let leads = round.effects.leadership.is_some_and(|it| it.is_leader);
            round.carry_out(&mut recorder);
            leads
        });
        assert!(is_elected);
        assert_eq!(recorder.times_leases, !is_quarantined);
    }
}

fn entry(index: u64, request: InternalRaftRequest) -> Entry {
    Entry { data: request.encode_to_vec().into(), ..put(index) }
}

/// No time passes, so no pause ends: only the writes can make the compactions go on.
#[test]
fn compactions_keep_up_with_writers_that_never_pause() {
    // Few keys leave the garbage in the newest blocks. Many scatter it over all blocks.
    for (keys, per_batch) in [(10, 1), (10, 500), (5_000, 100)] {
        let applier = Applier::open(Arc::new(MemBackend::new()), applier_config()).unwrap();
        let config = ApplyLoopConfig { sweep_revisions: 10, ..ApplyLoopConfig::default() };
        let mut apply = ApplyLoop::new(config, applier, running_clock(), None, Duration::ZERO);
        let mut index = 0;
        for round in 0..16_u64 {
            let revision = apply.machine().reader().revision();
            let compaction = Some(CompactionRequest { revision, physical: false });
            index += 1;
            let compact = entry(index, InternalRaftRequest { compaction, ..Default::default() });
            applied(&mut apply, vec![compact]);
            for _ in 0..1_000 / per_batch {
                let puts = (0..per_batch).map(|_| {
                    index += 1;
                    let key = format!("{:05}", index * index % 1_000_003 % keys).into();
                    let put = Some(PutRequest { key, ..Default::default() });
                    entry(index, InternalRaftRequest { put, ..Default::default() })
                });
                applied(&mut apply, puts.collect());
                if apply.is_sweep_due(Duration::ZERO) {
                    apply.sweep(|| Duration::ZERO).unwrap();
                }
            }
            let waiting = apply.machine().sweep_backlog().compactions_waiting;
            assert!(waiting <= 2, "{keys} keys, {per_batch}: {waiting} wait in round {round}");
        }
    }
}
