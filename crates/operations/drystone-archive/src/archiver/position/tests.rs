//! What a position writes, read back by time and replayed.

use super::*;
use crate::{Applied, Archive, Error, Recent, Replay, Target};
use drystone_api::etcdserverpb::{InternalRaftRequest, PutRequest};
use drystone_backend::MemBackend;
use drystone_machine::{Machine, MachineConfig};
use drystone_types::{ClusterId, Entry, Term};
use object_store::memory::InMemory;
use object_store::throttle::{ThrottleConfig, ThrottledStore};
use prost::Message as _;
use std::sync::Arc;
use std::time::Duration;

const CLUSTER: ClusterId = ClusterId(1);
const HISTORY: HistoryId = HistoryId(1);
const AHEAD: u64 = 10_000;

/// A leader whose timeline begins at second 100 with an empty store.
struct Leader {
    archive: Archive,
    position: Position,
    machine: Machine,
    recent: Recent,
}

fn at(second: u64, ahead: u64) -> Now {
    Now::new((second + ahead) * 1_000, second * 1_000)
}

impl Leader {
    async fn new() -> Self {
        Self::in_store(InMemory::new()).await
    }

    async fn in_store(store: impl object_store::ObjectStore) -> Self {
        let archive = Archive::in_store(Arc::new(store), None);
        let image = BaseName { index: LogIndex(0), revision: 1, time_ms: 100_000, term: Term(0) };
        let position = Position::begin(0, 0, image, at(100, 0));
        let mut upload = archive.put_base(CLUSTER, position.timeline, image, 1).await.unwrap();
        upload.write(b"x").await.unwrap();
        upload.finish().await.unwrap();
        let machine = Machine::open(Arc::new(MemBackend::new()), MachineConfig::default()).unwrap();
        Self { archive, position, machine, recent: Recent::default() }
    }

    /// Archives a put of `archived`, for which the store has `applied`.
    async fn write(&mut self, now: Now, leads: bool, (applied, archived): (&str, &str)) {
        let index = self.position.index.next();
        let entry = |key: &str| {
            let put = Some(PutRequest { key: key.to_owned().into(), ..PutRequest::default() });
            let data = InternalRaftRequest { put, ..Default::default() }.encode_to_vec().into();
            [Entry { index, term: Term(1), data, ..Entry::default() }]
        };
        self.machine.apply(&entry(applied), Duration::ZERO).unwrap();
        let mark = self.machine.reader().digest_marks().pop().unwrap();
        self.recent.push(&entry(archived), Applied::new(now, leads.then_some(Term(1)), mark));
        let next = self.recent.next(index, index).unwrap();
        let (name, batch, after) =
            self.position.batch(HISTORY, Settings::default(), &next).unwrap();
        self.archive.put_log(CLUSTER, after.timeline, name, batch).await.unwrap();
        self.position = after;
    }

    async fn put(&mut self, now: Now) {
        self.write(now, true, ("k", "k")).await;
    }

    async fn idle(&mut self, now: Now) {
        self.position.was_current(now);
        let head = self.position.head(HISTORY, 0);
        self.archive.put_head(CLUSTER, self.position.timeline, &head).await.unwrap();
    }

    /// The last entry at each of these seconds, or `None` where that is refused.
    async fn entries_at<const N: usize>(&self, seconds: [u64; N]) -> [Option<u64>; N] {
        let listings = self.archive.listings(CLUSTER).await.unwrap();
        let mut found = [None; N];
        for (second, found) in seconds.iter().zip(&mut found) {
            match self
                .archive
                .choose(CLUSTER, &listings, Target::Time(second * 1_000), 200_000)
                .await
            {
                Ok(crate::Choice { target: Target::Index(index), .. }) => *found = Some(index.0),
                other => assert!(matches!(other, Err(Error::Refused(_))), "{other:?}"),
            }
        }
        found
    }

    async fn replay(&self) -> Result<i64, String> {
        let listings = self.archive.listings(CLUSTER).await.unwrap();
        let choice = self.archive.choose(CLUSTER, &listings, Target::Newest, 0).await.unwrap();
        let plan = choice.plans().next().unwrap();
        let target = choice.target;
        let open = |_| Replay::new(Arc::new(MemBackend::new()), target, Default::default());
        let reached =
            self.archive.replay(CLUSTER, (&plan, target), LogIndex(0), open, |_| {}).await;
        reached.map(|reached| reached.revision).map_err(|error| error.to_string())
    }
}

#[tokio::test]
async fn times_around_a_jump_of_the_clock_give_their_states() {
    let mut leader = Leader::new().await;
    leader.put(at(110, 0)).await;
    leader.idle(at(119, 0)).await;
    leader.put(at(120, AHEAD)).await;
    leader.idle(at(125, 0)).await;
    leader.put(at(130, 0)).await;
    leader.put(at(140, 0)).await;
    leader.idle(at(150, 0)).await;
    let found = leader.entries_at([99, 105, 110, 122, 127, 135, 145, 151, 5_000]).await;
    assert_eq!(found, [None, Some(0), Some(1), None, Some(2), Some(3), Some(4), None, None]);
}

#[tokio::test]
async fn times_at_which_no_leader_saw_the_state_are_refused() {
    let mut leader = Leader::new().await;
    leader.put(at(110, 0)).await;
    leader.idle(at(120, 0)).await;
    // The next leader had applied an entry as a follower; the one after it had not.
    leader.position.seen = None;
    leader.write(at(130, 0), false, ("k", "k")).await;
    leader.put(at(140, 0)).await;
    leader.position.seen = None;
    leader.put(at(150, 0)).await;
    assert_eq!(leader.entries_at([115, 125, 135, 145]).await, [Some(1), None, Some(2), Some(3)]);
    // And the clock of the last one is ahead, at first unnoticed.
    leader.position.seen = None;
    leader.put(at(160, AHEAD)).await;
    assert_eq!(leader.entries_at([165]).await, [None]);
    leader.put(at(170, 0)).await;
    assert_eq!(leader.entries_at([165, 175]).await, [None, None]);
}

#[tokio::test]
async fn a_replay_refuses_another_chain_and_another_state() {
    for fault in ["does not follow from", "produces a different state"] {
        let mut leader = Leader::new().await;
        leader.put(at(110, 0)).await;
        assert_eq!(leader.replay().await, Ok(2));
        if fault == "does not follow from" {
            leader.position.chain = Chain(1);
            leader.put(at(120, 0)).await;
        } else {
            leader.write(at(120, 0), true, ("k", "other")).await;
        }
        let text = leader.replay().await.unwrap_err();
        assert!(text.contains(fault) && text.contains("good state is revision 2 "), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn batches_are_fetched_many_at_a_time() {
    let round_trip = Duration::from_secs(1);
    let config = ThrottleConfig { wait_get_per_call: round_trip, ..ThrottleConfig::default() };
    let mut leader = Leader::in_store(ThrottledStore::new(InMemory::new(), config)).await;
    for second in 101..=228 {
        leader.put(at(second, 0)).await;
    }
    let began = tokio::time::Instant::now();
    assert_eq!(leader.replay().await, Ok(129));
    // In simulated time: one round trip for the head, and two for 128 batches.
    assert_eq!(began.elapsed(), 3 * round_trip);
}
