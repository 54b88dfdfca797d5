use super::*;
use drystone_backend::MemBackend;
use drystone_machine::{Machine, MachineConfig};
use drystone_types::{Event, EventKind, Revision};
use drystone_watch::ResponseKind;

/// A hub over an empty store, whose thread is not started, and its handle.
fn hub() -> (HubThread, HubHandle) {
    let machine = Machine::open(Arc::new(MemBackend::new()), MachineConfig::default()).unwrap();
    let view = Arc::new(RwLock::new(View::of(&machine)));
    let (handle, commands) = HubHandle::new(1, -1);
    let config = drystone_watch::Config::default();
    let origin = Instant::now();
    let metrics = Metrics::new(drystone_metrics::Registry::new(), false);
    (HubThread::new(config, 7, handle.clone(), commands, view, origin, metrics), handle)
}

fn put(revision: i64) -> RevisionEvents {
    let of = Revision { main: revision, sub: 0 };
    let key = "a".into();
    let kv = "encoded".into();
    let event = Event { kind: EventKind::Put, key, revision: of, kv, prev: None };
    RevisionEvents { revision, events: vec![event] }
}

/// The response to a cancel request must not have an older revision than earlier responses, even if
/// the hub has not read the latest events yet.
#[test]
fn a_cancel_response_never_has_an_older_revision_than_earlier_responses() {
    let (mut thread, handle) = hub();
    let (responses, mut pieces) = pieces(None, None);
    let (reply, stream) = oneshot::channel();
    thread.take(Command::Open(responses, reply));
    let stream = stream.blocking_recv().unwrap();
    let other_key = WatchCreateRequest { key: "b".into(), ..WatchCreateRequest::default() };
    thread.watches.create(&mut thread.driver, stream, None, other_key.clone());
    thread.watches.create(&mut thread.driver, stream, None, other_key);
    handle.publish(vec![put(2)], 2, -1);

    thread.take(Command::Cancel(stream, WatchId::AUTO));
    handle.publish(vec![put(3)], 3, -1);
    thread.take(Command::Progress(stream));
    thread.take(Command::Drained(stream));

    let piece = pieces.pieces.try_recv().unwrap();
    let received: Vec<_> = piece.responses.iter().map(|r| (&r.kind, r.header_revision)).collect();
    let expected = [
        (&ResponseKind::Created, 1),
        (&ResponseKind::Created, 1),
        (&ResponseKind::Canceled { compact_revision: 0 }, 2),
        (&ResponseKind::Progress, 3),
    ];
    assert_eq!(received, expected);
}

#[test]
fn a_stream_reports_its_room_only_after_the_hub_found_none() {
    let (mut thread, _) = hub();
    let (sender, mut receiver) = pieces(None, None);
    for count in [1, PIECES_MAX, PIECES_MAX - 1] {
        (0..count).for_each(|_| thread.driver.deliver(&sender, Vec::new(), 0));
        assert_eq!(matches!(thread.driver.room(&sender), Room::Full), count == PIECES_MAX);
        for received in 1..=count {
            receiver.pieces.try_recv().unwrap();
            assert_eq!(receiver.is_awaited(), received == PIECES_MAX);
        }
    }
}

#[test]
fn a_stream_that_does_not_take_its_responses_must_hold_back_its_requests() {
    let (mut thread, _) = hub();
    let (responses, pieces) = pieces(None, None);
    let (reply, stream) = oneshot::channel();
    thread.take(Command::Open(responses, reply));
    let stream = stream.blocking_recv().unwrap();

    let refuse = |_: &usize| {
        thread.take(Command::Refuse(stream, String::new()));
        pieces.is_full()
    };
    assert_eq!((1..10_000).find(refuse), Some(1_024));
    thread.take(Command::Drained(stream));
    assert!(!pieces.is_full());
}

#[tokio::test]
async fn a_sender_waits_at_a_full_queue_until_the_hub_takes_commands() {
    let (thread, handle) = hub();
    while handle.try_send(Command::Wake).is_ok() {}
    let mut stop = std::pin::pin!(handle.send(Command::Stop));
    assert!(futures::poll!(&mut stop).is_pending());
    let thread = std::thread::spawn(|| thread.run());
    assert!(stop.await);
    thread.join().unwrap();
    assert!(!handle.send(Command::Wake).await);
}

/// Opens a stream of its own holder, with one watcher.
fn watcher(thread: &mut HubThread, memory: &Arc<Memory>, key: bytes::Bytes) -> PieceReceiver {
    let (responses, receiver) = pieces(None, Some(memory.open("client")));
    let (reply, stream) = oneshot::channel();
    thread.take(Command::Open(responses, reply));
    let request = WatchCreateRequest { key, ..WatchCreateRequest::default() };
    thread.watches.create(&mut thread.driver, stream.blocking_recv().unwrap(), None, request);
    receiver
}

/// Regression: the hub slept for a tick after each queue of responses, although passing them on had made room.
#[test]
fn the_hub_sleeps_only_if_no_watcher_can_catch_up() {
    const WATCHERS: usize = 3_000;
    let (mut thread, handle) = hub();
    let (responses, mut receiver) = pieces(None, None);
    let stream = thread.watches.open(responses, Duration::ZERO);
    for _ in 0..WATCHERS {
        let request = WatchCreateRequest { key: "a".into(), ..WatchCreateRequest::default() };
        thread.watches.create(&mut thread.driver, stream, None, request);
    }
    thread.round();
    while receiver.pieces.try_recv().is_ok() {}

    handle.publish(vec![put(2)], 2, -1);
    assert_eq!(thread.round(), None);
    assert_eq!(receiver.pieces.try_recv().unwrap().responses.len(), 1_024);

    // The store of this test lacks the revision. A hub that cannot read it yet must sleep instead of spinning.
    assert!(thread.round().is_some());
    assert_eq!(thread.watches.hub().stats().unsynced, WATCHERS - 1_024);
}

#[test]
fn an_event_counts_once_however_many_streams_have_it() {
    let (mut thread, handle) = hub();
    let memory = Memory::of_member(None);
    thread.watches.hub_mut().meter_events(Box::new(Events(memory.open("events"))));
    let open = |_| watcher(&mut thread, &memory, "a".into());
    let mut receivers = Vec::from_iter((0..600).map(open));

    let mut large = put(2);
    large.events[0].kv = vec![0; 1_000_000].into();
    handle.publish(vec![large], 2, -1);
    thread.round();
    for remaining in [600, 1] {
        receivers.truncate(remaining);
        assert_eq!(memory.usage().calls / 10_000, 100);
    }
    receivers.clear();
    assert_eq!(memory.usage().bytes(), 0);
}

#[test]
fn short_events_that_nobody_takes_stay_within_the_limit_and_its_reserve() {
    const STREAMS: usize = 500;
    for (keys, event_bytes) in [(STREAMS, 900), (STREAMS, 20), (1, 20)] {
        let (mut thread, handle) = hub();
        let memory = Memory::of_member(Some(2 << 20));
        thread.watches.hub_mut().meter_events(Box::new(Events(memory.open("events"))));
        let key = |number: usize| bytes::Bytes::from((number % keys).to_string());
        let open = |number| watcher(&mut thread, &memory, key(number));
        let receivers = Vec::from_iter((0..STREAMS).map(open));

        for (number, revision) in (0..200 * keys).zip(2..) {
            let mut batch = put(revision);
            (batch.events[0].key, batch.events[0].kv) = (key(number), vec![0; event_bytes].into());
            handle.publish(vec![batch], revision, -1);
            thread.round();
        }
        // The test has not paid the fixed cost of its streams. Tiny events take more memory than they pin.
        let bound =
            memory.limit() * 21 / 20 + STREAMS * if event_bytes < 100 { 2_560 } else { 1_536 };
        assert!((memory.limit()..bound).contains(&memory.usage().bytes()), "{:?}", memory.usage());

        drop((receivers, thread));
        assert_eq!(memory.usage(), Default::default());
    }
}

#[test]
fn references_to_the_events_of_a_large_revision_leave_room_for_connections() {
    let (mut thread, handle) = hub();
    let memory = Memory::of_member(Some(32 << 20));
    thread.watches.hub_mut().meter_events(Box::new(Events(memory.open("events"))));
    let _receivers = Vec::from_iter((0..300).map(|_| watcher(&mut thread, &memory, "a".into())));

    let mut large = put(2);
    large.events = vec![large.events[0].clone(); 4_100];
    handle.publish(vec![large], 2, -1);
    thread.round();

    let served = thread.watches.hub().stats().watchers - thread.watches.hub().stats().unsynced;
    assert!((100..300).contains(&served), "{served}");
    assert!(memory.connect(None).is_some(), "{:?}", memory.usage());
}

#[test]
fn only_a_short_round_of_an_idle_hub_runs_on_the_applying_thread() {
    for (watchers, are_few, is_inline) in [(3, true, true), (3, false, false), (1_001, true, false)]
    {
        let (mut hub, handle) = hub();
        let (responses, mut receiver) = pieces(None, None);
        let stream = hub.watches.open(responses, Duration::ZERO);
        for _ in 0..watchers {
            let request = WatchCreateRequest { key: "a".into(), ..WatchCreateRequest::default() };
            hub.watches.create(&mut hub.driver, stream, None, request);
        }
        hub.round();
        while receiver.pieces.try_recv().is_ok() {}

        assert!(handle.publish(vec![put(2)], 2, -1));
        let (hub, ()) = handle.idle.lend(Box::new(hub), || handle.dispatch(are_few));
        let delivered = receiver.pieces.try_recv().map_or(0, |piece| piece.responses.len());
        assert_eq!((delivered, hub.commands.len()), if is_inline { (watchers, 0) } else { (0, 1) });

        handle.dispatch(true);
        assert_eq!(hub.commands.len(), 1, "a hub that is not idle is woken");
    }
}
