use super::*;
use crate::{History, MemoryHistory, Op};
use drystone_types::{KeyRange, RevisionEvents};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

const ALL: usize = usize::MAX;

struct Fixture {
    store: MemoryHistory,
    hub: Hub,
}

impl Fixture {
    fn new(config: Config) -> Self {
        let store = MemoryHistory::new();
        let hub = Hub::new(config, 1, store.revision(), store.compacted());
        Self { store, hub }
    }

    fn put(&mut self, key: &str, value: impl Into<bytes::Bytes>) -> i64 {
        let batch = self.store.put_one(key.to_owned(), value);
        self.publish(&batch)
    }

    fn publish(&mut self, batch: &RevisionEvents) -> i64 {
        self.hub.publish(std::slice::from_ref(batch), &self.store);
        batch.revision
    }

    fn catch_up(&mut self) {
        while self.hub.catch_up(&self.store, 10_000).unwrap() {}
    }

    fn drain(&mut self, stream: StreamId) -> Vec<Response> {
        self.hub.drain(stream, ALL)
    }
}

fn fixture() -> (Fixture, StreamId) {
    let mut fixture = Fixture::new(Config::default());
    let stream = fixture.hub.open_stream(Duration::ZERO);
    (fixture, stream)
}

fn all() -> Create {
    Create::new(KeyRange::from_fields("\0", "\0"))
}

fn from(start_revision: i64) -> Create {
    Create { start_revision, ..all() }
}

fn counts(responses: &[Response]) -> Vec<usize> {
    responses.iter().map(|response| response.events.len()).collect()
}

#[test]
fn ids_are_given_as_etcd_gives_them() {
    let (mut fixture, stream) = fixture();
    let one = Create { watch_id: WatchId(1), ..all() };
    assert_eq!(fixture.hub.create(stream, one.clone()), Some(WatchId(1)));
    assert_eq!(fixture.hub.create(stream, all()), Some(WatchId(0)));
    assert_eq!(fixture.hub.create(stream, all()), Some(WatchId(2)));
    assert_eq!(fixture.hub.create(stream, one.clone()), None);
    assert!(fixture.hub.cancel(stream, WatchId(1)));
    assert!(!fixture.hub.cancel(stream, WatchId(1)));
    assert_eq!(fixture.hub.create(stream, one), Some(WatchId(1)));
    assert_eq!(fixture.hub.create(stream, all()), Some(WatchId(3)));
}

#[test]
fn refusals_carry_etcds_texts_and_keep_the_order_of_answers() {
    let (mut fixture, stream) = fixture();
    fixture.hub.create(stream, from(-1));
    fixture.hub.create(stream, Create::new(KeyRange::from_fields("b", "a")));
    fixture.hub.create(stream, all());
    fixture.hub.refuse(stream, "rpc error: code = PermissionDenied");
    fixture.hub.create(stream, Create { watch_id: WatchId(7), ..all() });
    fixture.hub.create(stream, Create { watch_id: WatchId(7), ..all() });
    let refused = |reason: &'static str| ResponseKind::Refused { reason: reason.into() };
    let kinds: Vec<_> = fixture.drain(stream).into_iter().map(|answer| answer.kind).collect();
    assert_eq!(
        kinds,
        [
            refused("etcdserver: mvcc: required revision has been compacted"),
            refused("mvcc: watcher range is empty"),
            ResponseKind::Created,
            refused("rpc error: code = PermissionDenied"),
            ResponseKind::Created,
            refused("mvcc: duplicate watch ID provided on the WatchStream"),
        ]
    );
}

#[test]
fn history_comes_in_responses_of_a_thousand_revisions() {
    let (mut fixture, stream) = fixture();
    for _ in 0..2301 {
        fixture.put("k", "v");
    }
    fixture.hub.create(stream, from(2));
    fixture.catch_up();
    let responses = fixture.drain(stream);
    assert_eq!(counts(&responses), [0, 1000, 1000, 301]);
    assert!(responses.iter().all(|response| response.header_revision == 2302));
}

#[test]
fn large_history_is_one_message_or_fragments_below_two_mebibytes() {
    let (mut fixture, stream) = fixture();
    for _ in 0..5 {
        fixture.put("k", vec![0; 900_000]);
    }
    for (fragment, sizes) in [(false, vec![0, 5]), (true, vec![0, 2, 2, 1])] {
        fixture.hub.create(stream, Create { fragment, ..from(2) });
        fixture.catch_up();
        let responses = fixture.drain(stream);
        assert_eq!(counts(&responses), sizes);
        let last = responses.len() - 1;
        let flags = responses[1..].iter().map(|response| response.fragment);
        assert!(flags.eq((1..=last).map(|place| place < last)));
    }
}

#[test]
fn compaction_ends_watchers_that_need_what_is_gone() {
    let (mut fixture, stream) = fixture();
    for _ in 0..6 {
        fixture.put("k", "v");
    }
    fixture.store.compact(5);
    fixture.hub.compacted(5);
    let ended = fixture.hub.create(stream, from(4)).unwrap();
    fixture.hub.create(stream, from(5));
    fixture.catch_up();
    let responses = fixture.drain(stream);
    assert_eq!(responses[1].kind, ResponseKind::Canceled { compact_revision: 5 });
    assert_eq!((responses[1].watch_id, responses[1].header_revision), (ended, 0));
    assert_eq!(counts(&responses), [0, 0, 0, 3]);

    // The id stays and blocks broadcasts until it is cancelled.
    assert_eq!(fixture.hub.create(stream, Create { watch_id: ended, ..all() }), Some(WatchId(2)));
    fixture.hub.request_progress(stream);
    assert_eq!(fixture.drain(stream).len(), 1);
    assert!(fixture.hub.cancel(stream, ended));
    fixture.hub.request_progress(stream);
    let kinds: Vec<_> = fixture.drain(stream).into_iter().map(|answer| answer.kind).collect();
    let canceled = ResponseKind::Canceled { compact_revision: 0 };
    assert_eq!(kinds, [canceled, ResponseKind::Progress]);
}

#[test]
fn a_watcher_that_lost_its_permission_is_cancelled() {
    let (mut fixture, stream) = fixture();
    let one = |key: &'static str| Create::new(KeyRange::key(key));
    let lost = fixture.hub.create(stream, one("a")).unwrap();
    let kept = fixture.hub.create(stream, one("b")).unwrap();
    fixture.put("a", "1");
    let taken = fixture.hub.revoke(stream, "denied", |range| range.contains(b"a"));
    assert_eq!(taken, 1);
    fixture.put("a", "2");
    fixture.put("b", "3");
    let responses = fixture.drain(stream);
    let sent: Vec<_> = responses.iter().map(|sent| (sent.watch_id, sent.kind.clone())).collect();
    let revoked = ResponseKind::Revoked { reason: "denied".into() };
    assert_eq!(
        sent,
        [
            (lost, ResponseKind::Created),
            (kept, ResponseKind::Created),
            (lost, ResponseKind::Events),
            (lost, revoked),
            (kept, ResponseKind::Events),
        ]
    );
}

#[test]
fn a_delete_of_two_keys_is_one_response_with_what_was_there() {
    let (mut fixture, stream) = fixture();
    fixture.hub.create(stream, Create { prev_kv: true, ..all() });
    fixture.put("a", "1");
    fixture.put("b", "2");
    fixture.drain(stream);
    let delete = ["a", "b"].map(|key| Op::Delete { key: key.into() });
    let batch = fixture.store.apply(delete).unwrap();
    fixture.publish(&batch);
    let responses = fixture.drain(stream);
    assert_eq!(counts(&responses), [2]);
    for (event, value) in responses[0].events.iter().zip(*b"12") {
        assert_eq!(event[..2], [0x08, 0x01]);
        assert_eq!(event.last(), Some(&value));
    }
}

/// Regression: a tenant that watched from its compaction revision got the pair that it had compacted.
#[test]
fn the_event_at_a_floor_has_no_previous_pair_for_that_watcher_alone() {
    for floors in [[None, Some(3)], [Some(3), None]] {
        let mut fixture = Fixture::new(Config::default());
        assert_eq!(["one", "two", "six"].map(|value| fixture.put("k", value)), [2, 3, 4]);
        let streams = floors.map(|floor| {
            let stream = fixture.hub.open_stream(Duration::ZERO);
            fixture
                .hub
                .create(stream, Create { prev_kv: true, floor: floor.unwrap_or(-1), ..from(3) });
            stream
        });
        fixture.catch_up();

        for (stream, floor) in streams.into_iter().zip(floors) {
            let events = Vec::from_iter(fixture.drain(stream).into_iter().flat_map(|it| it.events));
            let has = |at: usize, value: &[u8]| events[at].windows(3).any(|it| it == value);
            assert_eq!((has(0, b"one"), has(1, b"two")), (floor.is_none(), true), "{floor:?}");
        }
    }
}

#[test]
fn a_watcher_of_the_future_receives_nothing_before_its_start() {
    let (mut fixture, stream) = fixture();
    fixture.hub.create(stream, Create { progress_notify: true, ..from(4) });
    fixture.put("k", "2");
    fixture.hub.request_progress(stream);
    fixture.hub.tick(Duration::from_secs(700));
    fixture.put("k", "3");
    fixture.hub.request_progress(stream);
    assert_eq!(counts(&fixture.drain(stream)), [0]);
    fixture.put("k", "4");
    assert_eq!(counts(&fixture.drain(stream)), [1]);
    assert!(!fixture.hub.has_output(stream), "the early requests were forgotten");
    fixture.hub.request_progress(stream);
    let progress = &fixture.drain(stream)[0];
    assert_eq!((progress.watch_id, progress.header_revision), (WatchId::NONE, 4));
}

#[test]
fn progress_waits_until_all_are_synced_and_needs_a_watcher() {
    let (mut fixture, stream) = fixture();
    fixture.hub.request_progress(stream);
    assert!(!fixture.hub.has_output(stream));
    fixture.put("k", "2");
    fixture.hub.create(stream, all());
    fixture.hub.create(stream, from(2));
    fixture.drain(stream);
    fixture.hub.request_progress(stream);
    fixture.hub.request_progress(stream);
    assert!(!fixture.hub.has_output(stream));
    fixture.catch_up();
    let responses = fixture.drain(stream);
    assert_eq!(counts(&responses), [1, 0]);
    assert_eq!(responses[1].watch_id, WatchId::NONE);
}

#[test]
fn ticks_tell_idle_watchers_alone() {
    let (mut fixture, stream) = fixture();
    let idle = Create { progress_notify: true, ..Create::new(KeyRange::key("idle")) };
    let busy = Create { progress_notify: true, ..Create::new(KeyRange::key("busy")) };
    let idle = fixture.hub.create(stream, idle).unwrap();
    let busy = fixture.hub.create(stream, busy).unwrap();
    fixture.hub.create(stream, all());
    fixture.put("busy", "2");
    fixture.drain(stream);
    let first = fixture.hub.next_tick().unwrap();
    assert!(first >= Duration::from_secs(600) && first < Duration::from_secs(660));
    fixture.hub.tick(first - Duration::from_nanos(1));
    assert!(!fixture.hub.has_output(stream));
    fixture.hub.tick(first);
    let sent: Vec<_> = fixture.drain(stream).iter().map(|answer| answer.watch_id).collect();
    assert_eq!(sent, [idle]);
    fixture.hub.tick(first * 2);
    let sent: Vec<_> = fixture.drain(stream).iter().map(|answer| answer.watch_id).collect();
    assert_eq!(sent, [idle, busy]);
}

#[test]
fn later_events_do_not_overtake_a_progress_response() {
    let (mut fixture, stream) = fixture();
    fixture.hub.create(stream, Create { progress_notify: true, ..all() });
    fixture.drain(stream);
    fixture.put("k", "2");
    fixture.put("k", "3");
    fixture.hub.tick(Duration::from_secs(700));
    fixture.hub.tick(Duration::from_secs(1400));
    fixture.put("k", "4");
    fixture.hub.request_progress(stream);
    fixture.put("k", "5");
    let responses = fixture.drain(stream);
    assert_eq!(counts(&responses), [2, 0, 1, 0, 1]);
    let headers: Vec<_> = responses.iter().map(|answer| answer.header_revision).collect();
    assert_eq!(headers, [3, 3, 4, 4, 5]);
}

#[test]
fn a_slow_reader_holds_little_and_misses_nothing() {
    let config = Config { queue_responses_max: 8, queue_bytes_max: 4096, ..Config::default() };
    let mut fixture = Fixture::new(config);
    let slow = fixture.hub.open_stream(Duration::ZERO);
    let fast = fixture.hub.open_stream(Duration::ZERO);
    fixture.hub.create(slow, all());
    fixture.hub.create(fast, all());
    let mut slow_events = Vec::new();
    let mut fast_events = Vec::new();
    for round in 0..500 {
        fixture.put("k", vec![1; 100]);
        fixture.catch_up();
        fast_events.extend(fixture.drain(fast).into_iter().flat_map(|answer| answer.events));
        assert!(fixture.hub.stats().queued_bytes <= 2 * 4096 + 500);
        if round % 100 == 99 {
            let taken = fixture.hub.drain(slow, 600);
            slow_events.extend(taken.into_iter().flat_map(|answer| answer.events));
        }
    }
    assert_eq!(fast_events.len(), 500);
    assert_eq!(fixture.hub.stats().unsynced, 1);
    while fixture.hub.has_output(slow) || fixture.hub.wants_catch_up() {
        fixture.catch_up();
        slow_events.extend(fixture.drain(slow).into_iter().flat_map(|answer| answer.events));
    }
    assert_eq!(slow_events.len(), fast_events.len());
    assert!(slow_events == fast_events);
    assert_eq!(fixture.hub.stats().unsynced, 0);
}

#[test]
fn watchers_of_one_event_share_its_bytes() {
    let (mut fixture, stream) = fixture();
    for prev_kv in [false, true, false, true] {
        fixture.hub.create(stream, Create { prev_kv, ..all() });
    }
    fixture.put("k", "1");
    fixture.put("k", "2");
    let responses = fixture.drain(stream);
    let at = |watcher: usize| responses[4 + watcher].events[1].as_ptr();
    assert_eq!(at(0), at(2));
    assert_eq!(at(1), at(3));
    assert_ne!(at(0), at(1));
}

#[test]
fn watchers_go_on_after_the_store_was_replaced() {
    let (mut fixture, stream) = fixture();
    fixture.hub.create(stream, all());
    fixture.hub.create(stream, from(6));
    fixture.put("k", "2");
    fixture.drain(stream);
    for _ in 3..=5 {
        fixture.store.put_one("k", "v");
    }
    let other = fixture.hub.open_stream(Duration::ZERO);
    fixture.hub.restored(5);
    fixture.hub.create(other, all());
    fixture.catch_up();
    assert_eq!(counts(&fixture.drain(stream)), [3]);
    fixture.put("k", "6");
    assert_eq!(counts(&fixture.drain(stream)), [1, 1]);
    assert_eq!(counts(&fixture.drain(other)), [0, 1]);

    // A skipped revision is read from history; one published twice is ignored.
    let left_out = fixture.store.put_one("k", "7");
    let next = fixture.store.put_one("k", "8");
    fixture.publish(&next);
    fixture.publish(&left_out);
    fixture.catch_up();
    assert_eq!(counts(&fixture.drain(other)), [2]);

    fixture.store.put_one("k", "9");
    fixture.store.put_one("k", "10");
    fixture.store.compact(10);
    fixture.hub.restored(10);
    fixture.hub.compacted(10);
    let kinds: Vec<_> = fixture.drain(other).into_iter().map(|answer| answer.kind).collect();
    assert_eq!(kinds, [ResponseKind::Canceled { compact_revision: 10 }]);
}

#[test]
fn a_stream_is_named_once_until_it_was_emptied() {
    let (mut fixture, stream) = fixture();
    fixture.hub.create(stream, all());
    fixture.put("k", "2");
    assert_eq!(fixture.hub.ready_streams(), [stream]);
    fixture.put("k", "3");
    assert!(fixture.hub.ready_streams().is_empty());
    fixture.hub.drain(stream, 1);
    fixture.put("k", "4");
    assert!(fixture.hub.ready_streams().is_empty());
    fixture.drain(stream);
    for _ in 0..3 {
        fixture.put("k", "5");
        fixture.drain(stream);
    }
    assert!(fixture.hub.ready_streams().is_empty());
    fixture.put("k", "6");
    assert_eq!(fixture.hub.ready_streams(), [stream]);
    fixture.hub.close_stream(stream);
    assert_eq!(fixture.hub.stats(), Stats::default());
}

#[test]
fn a_reader_of_nothing_is_given_no_further_answers() {
    let mut fixture = Fixture::new(Config { queue_responses_max: 3, ..Config::default() });
    let stream = fixture.hub.open_stream(Duration::ZERO);
    let mut asked = 0;
    while fixture.hub.accepts(stream) {
        fixture.hub.create(stream, all());
        fixture.hub.request_progress(stream);
        asked += 1;
        assert!(asked < 10);
    }
    assert_eq!(fixture.drain(stream).len(), 3);
    assert!(fixture.hub.accepts(stream));
    fixture.hub.close_stream(stream);
    assert!(!fixture.hub.accepts(stream));
}

#[test]
fn replaced_pairs_count_toward_the_size_of_responses_from_history() {
    let mut fixture = Fixture::new(Config { response_bytes_max: 10_000, ..Config::default() });
    let keys = Vec::from_iter((0..20).map(|n| format!("k{n}")));
    for key in keys.iter().chain(&keys) {
        fixture.put(key, vec![0; 3_000]);
    }
    for key in keys {
        let batch = fixture.store.apply([Op::Delete { key: key.into() }]).unwrap();
        fixture.publish(&batch);
    }

    // The second watcher starts behind the place where the first one's piece is cut short.
    let watchers = [(2, 60), (52, 10)].map(|(start, events)| {
        let stream = fixture.hub.open_stream(Duration::ZERO);
        fixture.hub.create(stream, Create { prev_kv: true, ..from(start) });
        (stream, events)
    });
    fixture.catch_up();
    for (stream, events) in watchers {
        let responses = fixture.drain(stream);
        assert_eq!(counts(&responses).iter().sum::<usize>(), events);
        assert_eq!(responses.iter().map(Response::bytes).find(|bytes| *bytes > 10_000), None);
    }
}

/// Counts the events that are encoded.
#[derive(Debug)]
struct Encoded(Arc<AtomicUsize>);

impl crate::EventMeter for Encoded {
    fn count(&self, event: Vec<u8>) -> bytes::Bytes {
        self.0.fetch_add(1, Ordering::Relaxed);
        event.into()
    }
}

#[test]
fn many_watchers_of_many_events_collect_a_few_at_a_time_and_share_them() {
    // One large revision, and watchers that are spread over many small ones.
    for (revisions, events, stagger) in [(1, 500, 0), (1, 3_000, 0), (200, 2, 1)] {
        let config = Config {
            pending_events_max: 2_000,
            catch_up_deliveries_max: 2_000,
            ..Config::default()
        };
        let mut fixture = Fixture::new(config);
        let encoded = Arc::<AtomicUsize>::default();
        fixture.hub.meter_events(Box::new(Encoded(encoded.clone())));
        let write = |fixture: &mut Fixture| {
            let put = |key: usize| Op::Put { key: key.to_string().into(), value: "".into() };
            let batch = fixture.store.apply((0..events).map(put)).unwrap();
            fixture.publish(&batch);
        };
        (1..revisions).for_each(|_| write(&mut fixture));
        let open = |number: usize| {
            let stream = fixture.hub.open_stream(Duration::ZERO);
            let start_revision = i64::try_from(2 + number * stagger).unwrap();
            fixture.hub.create(stream, Create { start_revision, ..all() });
            fixture.drain(stream);
            (stream, (revisions - number * stagger) * events)
        };
        let mut missing = Vec::from_iter((0..100).map(open));
        write(&mut fixture);
        assert!(missing.iter().all(|(stream, _)| !fixture.hub.has_output(*stream)));

        encoded.store(0, Ordering::Relaxed);
        for _ in 0..1_000 {
            fixture.hub.catch_up(&fixture.store, 1).unwrap();
            let mut at_once = 0;
            for (stream, missing) in &mut missing {
                let received: usize = fixture.drain(*stream).iter().map(|it| it.events.len()).sum();
                *missing -= received;
                at_once += received;
            }
            assert!(revisions == 1 || at_once <= 2_000, "{at_once}");
        }
        assert!(missing.iter().all(|(_, missing)| *missing == 0), "{missing:?}");
        assert!(revisions > 1 || encoded.load(Ordering::Relaxed) == events);
        fixture.hub.check();
    }
}

/// Reads until the stream has caught up, and returns the number of events of each watcher that got any.
fn read_all(fixture: &mut Fixture, stream: StreamId) -> Vec<usize> {
    let mut events = BTreeMap::<WatchId, usize>::new();
    while fixture.hub.has_output(stream) || fixture.hub.wants_catch_up() {
        fixture.catch_up();
        for response in fixture.drain(stream).iter().filter(|it| !it.events.is_empty()) {
            *events.entry(response.watch_id).or_default() += response.events.len();
        }
        fixture.hub.check();
    }
    events.into_values().collect()
}

/// Regression: once all queues together referred to 256 MiB, each of them took only one response.
#[test]
fn paused_streams_do_not_shorten_the_queue_of_another() {
    let (mut fixture, healthy) = fixture();
    for _ in 0..45 {
        let paused = fixture.hub.open_stream(Duration::ZERO);
        fixture.hub.create(paused, Create::new(KeyRange::key("busy")));
    }
    for _ in 0..1_000 {
        fixture.hub.create(healthy, Create::new(KeyRange::key("k")));
    }
    fixture.drain(healthy);
    for _ in 0..10 {
        fixture.put("busy", vec![0; 1 << 20]);
    }
    assert!(fixture.hub.stats().queued_bytes > 45 * (8 << 20));

    fixture.put("k", "v");
    assert_eq!(counts(&fixture.drain(healthy)), [1; 1_000]);
}

#[test]
fn an_event_visits_no_more_watchers_than_its_stream_has_room_for() {
    let visits = |index: &Index| {
        let mut visits = 0;
        index.visit(b"k", |_| visits += 1);
        visits
    };
    for (watchers, create) in [(100, all()), (1_000, Create::new(KeyRange::key("k")))] {
        let mut fixture = Fixture::new(Config { queue_responses_max: 16, ..Config::default() });
        let stream = fixture.hub.open_stream(Duration::ZERO);
        for _ in 0..watchers {
            fixture.hub.create(stream, create.clone());
        }
        fixture.drain(stream);

        fixture.put("k", "1");
        assert_eq!(visits(&fixture.hub.index), 16, "new events skip the watchers that are behind");
        assert_eq!(visits(&fixture.hub.positions.runnable_index), 0);

        assert_eq!(fixture.drain(stream).len(), 16);
        assert_eq!(visits(&fixture.hub.positions.runnable_index), 16, "history skips all others");
        assert_eq!(read_all(&mut fixture, stream), vec![1; watchers - 16]);
        assert_eq!(visits(&fixture.hub.index), watchers);
    }
}

#[test]
fn watchers_with_a_long_history_take_turns_with_the_others_of_their_stream() {
    let config = Config { queue_responses_max: 2, response_revisions_max: 1, ..Config::default() };
    let mut fixture = Fixture::new(config);
    for _ in 0..100 {
        fixture.put("k", "v");
    }
    let stream = fixture.hub.open_stream(Duration::ZERO);
    for _ in 0..7 {
        fixture.hub.create(stream, from(2));
    }
    fixture.drain(stream);

    let mut served = BTreeSet::new();
    for _ in 0..7 {
        fixture.catch_up();
        served.extend(fixture.drain(stream).iter().map(|response| response.watch_id));
    }
    assert_eq!(served.len(), 7);
}

#[test]
fn a_stream_that_stalls_between_two_groups_of_a_revision_loses_no_event() {
    // The revision goes to four groups of 20 watchers, through the index. The first group fills the queue.
    let config = Config { pending_events_max: 20, queue_bytes_max: 1_000, ..Config::default() };
    let mut fixture = Fixture::new(config);
    let put = |key: usize| Op::Put { key: key.to_string().into(), value: vec![0; 100].into() };
    let batch = fixture.store.apply((0..20).map(put)).unwrap();
    let start_revision = fixture.publish(&batch);

    let stream = fixture.hub.open_stream(Duration::ZERO);
    for number in 0..80 {
        let range = KeyRange::key((number % 20).to_string());
        fixture.hub.create(stream, Create { start_revision, ..Create::new(range) });
    }
    assert_eq!(read_all(&mut fixture, stream), [1; 80]);
}
