use super::*;
use crate::{Config, Create, MemoryHistory, QueueMeter};
use drystone_types::KeyRange;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

const RATE: usize = 100_000_000;
const NOISY: i64 = 1;
const QUIET: i64 = 2;

/// A tenant's only key is its ID.
struct Fixture {
    store: MemoryHistory,
    hub: Hub,
}

fn key_of(tenant: i64) -> Create {
    Create::new(KeyRange::prefix(tenant.to_string().as_bytes()))
}

impl Fixture {
    fn new(config: Config) -> Self {
        let mut hub = Hub::new(config, 7, 1, -1);
        hub.set_time(Duration::from_secs(1));
        Self { store: MemoryHistory::new(), hub }
    }

    fn open(&mut self, tenant: i64, watchers: usize, create: &Create) -> StreamId {
        let stream = self.hub.open_stream(Duration::ZERO);
        let allowance = Allowance { tenant, bytes_per_second: RATE as u64, free_watchers: 8 };
        self.hub.set_allowance(stream, allowance);
        for _ in 0..watchers {
            self.hub.create(stream, create.clone());
        }
        self.hub.drain(stream, usize::MAX);
        stream
    }

    fn put(&mut self, tenant: i64, bytes: usize) {
        let batch = self.store.put_one(tenant.to_string(), vec![0_u8; bytes]);
        self.hub.publish(&[batch], &self.store);
    }

    /// Lets 2 ms pass, and takes the turns that are due.
    fn pass(&mut self) {
        let now = self.hub.now + Duration::from_millis(2);
        self.hub.set_time(now);
        while self.hub.next_turn().is_some_and(|at| at <= now) {
            self.hub.take_turn(&self.store).unwrap();
        }
    }

    fn events(&mut self, stream: StreamId) -> usize {
        self.hub.drain(stream, usize::MAX).iter().map(|response| response.events.len()).sum()
    }

    fn all_events(&mut self) -> usize {
        self.hub.ready_streams().into_iter().map(|stream| self.events(stream)).sum()
    }

    /// The watchers that a write of the noisy tenant visits.
    fn visited(&self) -> usize {
        let mut visited = 0;
        self.hub.index.visit(NOISY.to_string().as_bytes(), |_| visited += 1);
        visited
    }
}

#[test]
fn a_tenant_with_many_watchers_is_paced_and_loses_nothing() {
    const WRITES: usize = 20;
    for (streams, watchers, bytes, prev_kv) in
        [(1, 10_000, 100, false), (10_000, 1, 100, true), (10, 10, 100_000, true)]
    {
        let mut fixture = Fixture::new(Config::default());
        for _ in 0..streams {
            fixture.open(NOISY, watchers, &Create { prev_kv, ..key_of(NOISY) });
        }
        let quiet = fixture.open(QUIET, 20, &key_of(QUIET));

        let mut events = 0;
        for _ in 0..WRITES {
            fixture.put(NOISY, bytes);
            assert!(fixture.visited() < 300);
            fixture.put(QUIET, 100);
            assert_eq!(fixture.events(quiet), 20);
            fixture.pass();
            events += fixture.all_events();
        }
        // 40 ms have passed, and the burst is 20 ms.
        assert!(events <= 8 * WRITES + RATE / 16 / (bytes + EVENT_COST), "{events}");

        while fixture.hub.next_turn().is_some() {
            fixture.pass();
            events += fixture.all_events();
        }
        assert_eq!(events, streams * watchers * WRITES);
        assert_eq!(fixture.visited(), streams * watchers);
        fixture.hub.check();
    }
}

#[test]
fn a_few_watchers_per_key_are_never_paced() {
    let mut fixture = Fixture::new(Config::default());
    for _ in 0..5 {
        fixture.open(QUIET, 1, &Create { prev_kv: true, ..key_of(QUIET) });
    }
    for _ in 0..20 {
        fixture.put(QUIET, 1 << 20);
        assert_eq!(fixture.all_events(), 5);
    }
}

#[test]
fn watchers_that_receive_nothing_do_not_slow_down_publishing() {
    let mut fixture = Fixture::new(Config::default());
    fixture.open(NOISY, 1_000, &Create { start_revision: 1 << 40, ..key_of(NOISY) });
    fixture.open(NOISY, 1_000, &Create { no_put: true, ..key_of(NOISY) });
    (0..100).for_each(|_| fixture.put(NOISY, 1));
    assert_eq!(fixture.visited(), 8);
}

#[test]
fn replaying_history_delays_only_its_own_tenant_even_after_a_reconnect() {
    let mut fixture = Fixture::new(Config::default());
    (0..100).for_each(|_| fixture.put(NOISY, 100_000));
    fixture.put(QUIET, 1);
    let replay = Create { start_revision: 2, ..key_of(NOISY) };
    let noisy = fixture.open(NOISY, 100, &replay);
    fixture.pass();
    assert_eq!(fixture.events(noisy), 10);

    fixture.hub.close_stream(noisy);
    let noisy = fixture.open(NOISY, 100, &replay);
    let quiet = fixture.open(QUIET, 1, &Create { start_revision: 102, ..key_of(QUIET) });
    fixture.hub.take_turn(&fixture.store).unwrap();
    assert_eq!(fixture.events(quiet), 1);
    fixture.hub.take_turn(&fixture.store).unwrap();
    assert_eq!(fixture.events(noisy), 0);
}

/// Has memory for as many bytes as it says.
#[derive(Clone, Debug, Default)]
struct Room(Arc<AtomicUsize>);

impl QueueMeter for Room {
    fn resize(&mut self, bytes: usize, own_bytes: usize, _: Option<&mut bytes::Bytes>) -> bool {
        bytes + own_bytes <= self.0.load(Ordering::Relaxed)
    }
}

#[test]
fn a_stream_without_memory_queues_nothing_loses_nothing_and_delays_nobody() {
    for has_share in [true, false] {
        let mut fixture = Fixture::new(Config::default());
        let noisy = match has_share {
            true => fixture.open(NOISY, 0, &key_of(NOISY)),
            false => fixture.hub.open_stream(Duration::ZERO),
        };
        fixture.hub.create(noisy, key_of(NOISY));
        fixture.events(noisy);
        let room = Room::default();
        fixture.hub.meter_queue(noisy, Box::new(room.clone()));
        let quiet = fixture.open(QUIET, 1, &key_of(QUIET));

        for _ in 0..200 {
            fixture.put(NOISY, 100_000);
            fixture.put(QUIET, 1);
            fixture.pass();
        }
        assert_eq!((fixture.events(quiet), fixture.events(noisy)), (200, 0));
        assert!(!fixture.hub.wants_catch_up() && fixture.hub.next_turn().is_none());

        room.0.store(usize::MAX, Ordering::Relaxed);
        let mut events = 0;
        for _ in 0..1_000 {
            fixture.pass();
            fixture.hub.catch_up(&fixture.store, 100).unwrap();
            events += fixture.events(noisy);
        }
        assert_eq!(events, 200);
        fixture.hub.check();
    }
}

#[test]
fn a_stream_without_memory_reads_history_only_once_its_largest_watcher_has_room() {
    let mut fixture = Fixture::new(Config::default());
    fixture.put(NOISY, 100_000);
    let stream = fixture.hub.open_stream(Duration::ZERO);
    for prev_kv in [false, true] {
        fixture.hub.create(stream, Create { prev_kv, ..key_of(NOISY) });
    }
    fixture.events(stream);
    let room = Room::default();
    fixture.hub.meter_queue(stream, Box::new(room.clone()));
    fixture.put(NOISY, 1);

    for (bytes, resumes) in [(50_000, false), (200_000, true)] {
        room.0.store(bytes, Ordering::Relaxed);
        (0..100).for_each(|_| fixture.pass());
        assert_eq!(fixture.hub.wants_catch_up(), resumes);
    }
    fixture.hub.catch_up(&fixture.store, 100).unwrap();
    assert_eq!(fixture.events(stream), 2);
}

#[test]
fn a_drain_does_not_resume_a_stream_without_memory() {
    let mut fixture = Fixture::new(Config::default());
    let stream = fixture.hub.open_stream(Duration::ZERO);
    fixture.hub.create(stream, key_of(NOISY));
    let room = Room(Arc::new(50_000.into()));
    fixture.hub.meter_queue(stream, Box::new(room.clone()));
    fixture.put(NOISY, 1);
    fixture.put(NOISY, 100_000);

    assert_eq!(fixture.events(stream), 1);
    assert!(!fixture.hub.wants_catch_up());

    room.0.store(200_000, Ordering::Relaxed);
    (0..100).for_each(|_| fixture.pass());
    fixture.hub.catch_up(&fixture.store, 100).unwrap();
    assert_eq!(fixture.events(stream), 1);
}
