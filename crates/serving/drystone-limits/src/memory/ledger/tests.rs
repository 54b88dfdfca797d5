//! One rule of the ledger at a time.

mod random;
mod victims;

use super::lasting::LASTING_PARTS;
use super::rooms::{HEADROOM_PARTS, LARGE_CALL_PARTS, PREPAID_PIN_BYTES};
use super::*;
use std::collections::VecDeque;

const MIB: usize = 1 << 20;
const LIMIT: usize = 50 * MIB;
const LASTING_ROOM: usize = LIMIT / PARTS * LASTING_PARTS;

/// Opens calls of one kind and size for a user until one is refused.
fn flood(ledger: &mut Ledger, user: &str, kind: Kind, bytes: usize) -> usize {
    std::iter::repeat(()).take_while(|()| is_granted(ledger, user, kind, bytes)).count()
}

fn is_granted(ledger: &mut Ledger, user: &str, kind: Kind, bytes: usize) -> bool {
    let connection = ledger.open_connection("connection".into());
    let id = ledger.open_call(connection, &Payer::User(user.into()));
    ledger.try_add(id, kind, bytes).is_ok()
}

#[test]
fn a_flood_of_any_kind_leaves_room_for_everything_that_a_small_holder_does() {
    let kinds =
        [(Kind::Call, MIB), (Kind::Call, 9_000), (Kind::State, 1_000), (Kind::Renewal, 20_000)];
    for (flooded, size) in kinds {
        let ledger = &mut Ledger::new(LIMIT);
        let room = if flooded == Kind::Call { LIMIT } else { LASTING_ROOM / 16 * 15 };
        assert!(flood(ledger, "greedy", flooded, size) >= room / size, "nothing is refused early");

        for (kind, bytes) in kinds.into_iter().chain([(Kind::Connection, 24 << 10)]) {
            assert!(is_granted(ledger, "modest", kind, bytes), "{kind:?} after {flooded:?}");
        }
        assert_eq!(is_granted(ledger, "greedy", Kind::Renewal, 20_000), flooded != Kind::Renewal);
        assert_eq!(is_granted(ledger, "greedy", Kind::Call, 9_000), size != 9_000);
    }
}

/// Opens a connection from an address.
fn connect(ledger: &mut Ledger, address: &str) -> Option<Id> {
    let id = ledger.open_connection("connection".into());
    ledger.assign_to_address(id, address.into());
    ledger
        .try_add(id, Kind::Connection, 16 << 10)
        .inspect_err(|_| ledger.close(id))
        .ok()
        .map(|()| id)
}

/// Adds watchers on a connection without a user until one is refused.
fn leak_watchers(ledger: &mut Ledger, connection: Id) {
    let stream = ledger.open_call(connection, &Payer::Connection);
    while ledger.try_add(stream, Kind::State, 1_000).is_ok() {}
}

#[test]
fn ten_users_that_leak_in_turn_leave_room_for_connections_watchers_and_calls() {
    let ledger = &mut Ledger::new(LIMIT);
    (0..10).for_each(|user| _ = flood(ledger, &user.to_string(), Kind::State, 1_000));

    let connection = connect(ledger, "operator").unwrap();
    assert!(ledger.assign_to_user(connection, &"root".into()));
    assert!(is_granted(ledger, "root", Kind::State, 9_000));
    assert!(is_granted(ledger, "0", Kind::Call, 2 * MIB) && !ledger.is_short);
}

#[test]
fn a_connection_that_leaks_watchers_leaves_room_for_the_others_of_its_address() {
    let ledger = &mut Ledger::new(LIMIT);
    let others = Vec::from_iter((0..500).map(|_| connect(ledger, "balancer").unwrap()));
    leak_watchers(ledger, others[0]);

    assert_eq!(ledger.try_add(others[1], Kind::State, 100_000), Ok(()));
    assert!(connect(ledger, "balancer").is_some());
}

#[test]
fn an_address_whose_connections_all_leak_watchers_can_still_connect() {
    let ledger = &mut Ledger::new(LIMIT);
    for _ in 0..10 {
        let connection = connect(ledger, "balancer").unwrap();
        leak_watchers(ledger, connection);
    }
}

#[test]
fn a_user_that_leaks_watchers_can_still_cancel_them_and_renew_its_leases() {
    let ledger = &mut Ledger::new(LIMIT);
    flood(ledger, "app", Kind::State, 1_000);
    while connect(ledger, "balancer").is_some() {}

    assert!(is_granted(ledger, "app", Kind::Input, 64 << 10));
    assert!(flood(ledger, "app", Kind::Renewal, 20_000) > 20);
}

#[test]
fn an_address_that_leaks_on_any_number_of_connections_leaves_room_for_other_addresses() {
    for watching in [0, 1, 100] {
        let ledger = &mut Ledger::new(LIMIT);
        let first = Vec::from_iter((0..watching).map(|_| connect(ledger, "leaky").unwrap()));
        first.into_iter().for_each(|connection| leak_watchers(ledger, connection));
        while connect(ledger, "leaky").is_some() {}

        assert!(ledger.usage.lasting.sum() > LASTING_ROOM / 16 * 15);
        assert!((0..10).all(|_| connect(ledger, "other").is_some()), "{watching}");
        assert!(ledger.is_lasting_room_scarce() && !ledger.is_short);
    }
}

#[test]
fn a_user_that_leaks_connections_leaves_room_for_the_other_users_of_its_address() {
    let ledger = &mut Ledger::new(LIMIT);
    let mut keeps = |user: &str| {
        let connection = connect(ledger, "balancer").unwrap();
        let is_kept = ledger.assign_to_user(connection, &user.into());
        if !is_kept {
            ledger.close(connection);
        }
        is_kept
    };

    let kept = (0..5_000).filter(|_| keeps("leaky")).count();
    assert_eq!(kept, LASTING_ROOM / 16 * 15 / (16 << 10));
    assert!((0..10).all(|_| keeps("other")));
}

#[test]
fn a_room_that_many_small_holders_have_filled_still_takes_their_renewals() {
    let ledger = &mut Ledger::new(LIMIT);
    let locks = (0..).take_while(|user| is_granted(ledger, &user.to_string(), Kind::State, 20_000));
    assert!(locks.count() > LASTING_ROOM / 20_000 - 5);

    assert!((0..40).all(|user| is_granted(ledger, &user.to_string(), Kind::Renewal, 20_000)));
    assert!(ledger.usage.bytes() < LIMIT);
}

#[test]
fn connections_are_refused_after_large_requests_and_before_small_ones() {
    let ledger = &mut Ledger::new(LIMIT);
    (0..100).for_each(|user| _ = flood(ledger, &user.to_string(), Kind::Call, 100_000));
    assert!(!is_granted(ledger, "new", Kind::Call, 100_000));
    assert!(flood(ledger, "new", Kind::Connection, 24 << 10) > 100);
    assert!(is_granted(ledger, "0", Kind::Call, 9_000));
    assert!(is_granted(ledger, "0", Kind::Renewal, 20_000));
    for bytes in [30_000, 300_000] {
        assert!(is_granted(ledger, "0", Kind::Applied, bytes), "{bytes}");
    }
}

#[test]
fn what_large_calls_release_goes_to_watchers_however_long_their_line_is() {
    let ledger = &mut Ledger::new(LIMIT);
    let open = |_| {
        let id = ledger.open_connection("lister".into());
        ledger.add_or_wait(id, Kind::Response, MIB / 2).unwrap();
        id
    };
    let lists = Vec::from_iter((0..500).map(open));

    let mut watchers = 0;
    for id in &lists[..40] {
        ledger.close(*id);
        watchers += flood(ledger, "api", Kind::State, 1_000);
    }
    assert!(!ledger.waiters.is_empty() && watchers > 20_000, "{watchers}");
}

/// Regression: a stream got no events at all for as long as others kept the line of large calls filled.
#[test]
fn a_revision_of_any_size_has_room_however_long_the_line_of_large_calls_is() {
    for call_bytes in [70_000, 100_000, MIB] {
        for bytes in (1..100).map(|it| it * it * 10_000) {
            let ledger = &mut Ledger::new(LIMIT);
            (0..1_000).for_each(|user| _ = ask(ledger, &user.to_string(), call_bytes));
            flood(ledger, "small", Kind::Call, 9_000);
            assert!(!ledger.waiters.is_empty());

            let [events, stream] =
                ["events", "watcher"].map(|it| ledger.open_connection(it.into()));
            ledger.add(events, Kind::Call, bytes);
            assert!(pin(ledger, stream, bytes).is_some(), "{bytes} beside calls of {call_bytes}");
        }
    }
}

#[test]
fn slow_watchers_leave_room_for_a_smaller_request() {
    for event_bytes in [MIB * 9 / 10, 2 * MIB] {
        let ledger = &mut Ledger::new(LIMIT);
        let events = ledger.open_connection("events".into());
        for _ in 0..100 {
            let stream = ledger.open_connection("watcher".into());
            ledger.add(events, Kind::Call, event_bytes);
            if pin(ledger, stream, event_bytes).is_none() {
                ledger.release(events, Kind::Call, event_bytes);
            }
        }
        assert!(is_granted(ledger, "modest", Kind::Call, 100_000), "{event_bytes}");
    }
}

#[test]
fn revisions_that_keep_taking_the_overdraft_do_not_pile_up_the_calls_that_had_it() {
    let ledger = &mut Ledger::new(LIMIT);
    (0..1_000).for_each(|user| _ = ask(ledger, &user.to_string(), MIB));
    let [events, stream] = ["events", "watcher"].map(|it| ledger.open_connection(it.into()));
    ledger.add(stream, Kind::State, 1);

    for _ in 0..100 {
        ledger.add(events, Kind::Call, 3 * MIB);
        if let Some(oversized) = pin(ledger, stream, 3 * MIB) {
            ledger.release(stream, Kind::Oversized, oversized);
            ledger.release(stream, Kind::Pinned, 3 * MIB);
        }
        ledger.release(events, Kind::Call, 3 * MIB);
    }
    assert!(ledger.usage.bytes() <= LIMIT + LIMIT / PARTS * HEADROOM_PARTS + 2 * MIB);
}

#[test]
fn slow_readers_leave_room_for_a_smaller_request() {
    let ledger = &mut Ledger::new(LIMIT);
    for _ in 0..100 {
        let id = ledger.open_connection("reader".into());
        ledger.add_or_wait(id, Kind::Response, MIB).unwrap();
    }
    assert!(is_granted(ledger, "modest", Kind::Call, MIB * 6 / 10));
}

#[test]
fn the_event_of_the_largest_put_that_has_room_beside_slow_readers_can_be_delivered() {
    let ledger = &mut Ledger::new(LIMIT);
    for _ in 0..100 {
        let id = ledger.open_connection("reader".into());
        ledger.add_or_wait(id, Kind::Response, MIB).unwrap();
    }
    let [put, events, stream] =
        ["writer", "events", "watcher"].map(|it| ledger.open_connection(it.into()));
    let mut sizes = (1..100).rev().map(|n| n * 10_000);
    let bytes = sizes.find(|bytes| ledger.try_add(put, Kind::Call, *bytes).is_ok()).unwrap();

    // The event includes a previous value of half the size.
    ledger.add(events, Kind::Call, bytes * 3 / 2);
    ledger.close(put);
    assert_eq!(ledger.try_add(stream, Kind::Pinned, bytes * 3 / 2), Ok(()));
}

/// Opens a call that asks for a response, and returns it with its ticket.
fn ask(ledger: &mut Ledger, user: &str, bytes: usize) -> (Id, Option<Ticket>) {
    let connection = ledger.open_connection("connection".into());
    let id = ledger.open_call(connection, &Payer::User(user.into()));
    (id, ledger.add_or_wait(id, Kind::Response, bytes).unwrap())
}

fn is_served(ledger: &mut Ledger, ticket: Option<Ticket>) -> bool {
    ticket.is_none_or(|ticket| ledger.poll_served(ticket, Waker::noop()).is_ready())
}

#[test]
fn slow_receivers_of_any_size_leave_room_for_the_requests_and_responses_of_others() {
    for size in [5_000, 60_000, 70_000, MIB] {
        let ledger = &mut Ledger::new(LIMIT);
        for call in 0..2 * LIMIT / size {
            ask(ledger, &(call % 150).to_string(), size);
        }
        assert!(flood(ledger, "writer", Kind::Call, 30_000) > 50, "{size}");
        assert_eq!(ask(ledger, "0", 1_200).1, None, "a short read passes its holder's long ones");
        assert!(is_granted(ledger, "0", Kind::Pinned, 60_000), "its watchers get their events");
        assert_eq!(ask(ledger, "idle", 60_000).1, None, "{size}");

        let unexpected = ledger.open_connection("rival".into());
        assert_eq!(ledger.try_add(unexpected, Kind::Applied, 100_000), Ok(()), "{size}");
    }
}

#[test]
fn a_client_that_takes_its_responses_at_once_does_not_wait_behind_slow_ones() {
    for (slow, fast) in [(60_000, 30_000), (20_000, 60_000), (70_000, 100_000), (MIB, 100_000)] {
        let ledger = &mut Ledger::new(LIMIT);
        let slow_calls = (0..2 * LIMIT / slow).map(|call| (call % 20).to_string());
        let mut slow_calls = Vec::from_iter(slow_calls.map(|user| ask(ledger, &user, slow)));
        slow_calls.retain(|(_, ticket)| is_served(ledger, *ticket));
        let fast_calls = Vec::from_iter((0..100).map(|_| ask(ledger, "fast", fast)));

        let mut slow_finished = 0;
        for (id, ticket) in fast_calls {
            while !is_served(ledger, ticket) {
                ledger.close(slow_calls.pop().unwrap().0);
                slow_finished += 1;
            }
            ledger.close(id);
        }
        assert!(slow_finished < 10, "{slow} {fast}: {slow_finished}");
    }
}

/// So many fit at once. One of them has the overdraft.
const CALLS_OF_1_MIB: usize = LIMIT / MIB + LARGE_CALL_PARTS;

/// How many responses a flood gets before `join`'s ticket is served. Each of its holders keeps `pending` calls open.
fn served_before(
    (holders, pending, bytes): (usize, usize, usize),
    join: impl FnOnce(&mut Ledger) -> Option<Ticket>,
) -> usize {
    let ledger = &mut Ledger::new(LIMIT);
    let users = (0..holders * pending).map(|call| (call % holders).to_string());
    let mut calls = VecDeque::from_iter(users.map(|user| (ask(ledger, &user, bytes), user)));
    let mut turn_over = |ledger: &mut Ledger| {
        let oldest = calls.iter().position(|((_, ticket), _)| is_served(ledger, *ticket));
        let ((id, _), user) = calls.remove(oldest.unwrap()).unwrap();
        ledger.close(id);
        calls.push_back((ask(ledger, &user, bytes), user));
    };
    (0..2_000).for_each(|_| turn_over(ledger));

    let ticket = join(ledger);
    let is_over = |_: &usize| {
        turn_over(ledger);
        is_served(ledger, ticket)
    };
    (0..40_000).find(is_over).expect("it is starved")
}

#[test]
fn an_idle_holder_waits_less_than_one_round_of_the_busy_ones() {
    for flood in [(80, 13, 60_000), (150, 11, 70_000), (150, 30, 20_000), (20, 10, MIB)] {
        for bytes in [5_000, 60_000, 70_000, MIB] {
            let served = served_before(flood, |ledger| ask(ledger, "idle", bytes).1);
            assert!(served < flood.0.max(CALLS_OF_1_MIB), "{flood:?} {bytes}: {served}");
        }
    }
}

#[test]
fn a_call_is_not_ranked_by_the_request_that_it_holds_while_it_waits() {
    let served = served_before((200, 1, MIB), |ledger| {
        let mut write = |_| {
            let (id, _) = ask(ledger, "writer", 0);
            ledger.add(id, Kind::Call, 100_000);
            ledger.add_or_wait(id, Kind::Response, 800_000).unwrap()
        };
        (0..30).map(&mut write).collect::<Vec<_>>().into_iter().flatten().next()
    });
    assert!(served < CALLS_OF_1_MIB, "{served}");
}

#[test]
fn requests_that_keep_coming_starve_neither_a_larger_one_nor_a_busy_holder() {
    for flood in [(200, 1, MIB), (3_000, 1, 20_000)] {
        for (busy_bytes, bytes) in [(0, 60_000), (0, 2 * MIB), (MIB, MIB)] {
            served_before(flood, |ledger| {
                let (list, _) = ask(ledger, "api", 0);
                ledger.add(list, Kind::Call, busy_bytes);
                ask(ledger, "api", bytes).1
            });
        }
    }
}

#[test]
fn a_holder_that_mixes_sizes_gains_no_room_when_its_calls_end() {
    for (backlog, passing) in [(30_000, 300_000), (60_000, 3 * MIB), (300_000, 30_000)] {
        let ledger = &mut Ledger::new(LIMIT);
        (0..2 * LIMIT / backlog).for_each(|_| _ = ask(ledger, "mixed", backlog));
        let before = ledger.usage;

        for _ in 0..200 {
            let (id, ticket) = ask(ledger, "mixed", passing);
            assert!(is_served(ledger, ticket), "{backlog} {passing}");
            ledger.close(id);
        }
        assert_eq!(ledger.usage, before);
        assert_eq!(ask(ledger, "idle", 100_000).1, None);
    }
}

#[test]
fn a_stream_can_always_pin_one_short_event_but_no_second_one() {
    let ledger = &mut Ledger::new(LIMIT);
    let events = ledger.open_connection("events".into());
    ledger.add(events, Kind::Call, LIMIT + 1);
    flood(ledger, "many", Kind::Pinned, PREPAID_PIN_BYTES + 1);

    let connection = ledger.open_connection("connection".into());
    let stream = ledger.open_call(connection, &Payer::User("many".into()));
    assert_eq!(
        [(); 2].map(|()| ledger.try_add(stream, Kind::Pinned, 1_500)),
        [Ok(()), Err(Refused::Busy)]
    );
}

/// Pins events as a stream's queue does. If they are pinned, returns how many bytes are oversized.
fn pin(ledger: &mut Ledger, stream: Id, bytes: usize) -> Option<usize> {
    if ledger.try_add(stream, Kind::Pinned, bytes).is_ok() {
        return Some(0);
    }
    ledger.try_add(stream, Kind::Oversized, bytes).ok()?;
    ledger.add(stream, Kind::Pinned, bytes);
    Some(bytes)
}

#[test]
fn a_stream_that_is_slow_to_send_a_huge_revision_leaves_others_their_room() {
    // The second is a replay, beside a first stream that has the same revision below the limit.
    for revisions in [&[LIMIT * 3 / 2][..], &[LIMIT * 4 / 5; 2]] {
        let ledger = &mut Ledger::new(LIMIT);
        let events = ledger.open_connection("events".into());
        for bytes in revisions {
            ledger.add(events, Kind::Call, *bytes);
            assert!(is_granted(ledger, "early", Kind::Connection, 16 << 10), "while it is encoded");
            let stream = ledger.open_connection("watcher".into());
            pin(ledger, stream, *bytes).unwrap();
        }
        let before = ledger.usage.bytes();

        assert_eq!(ask(ledger, "reader", MIB).1, None);
        assert!(is_granted(ledger, "watcher", Kind::Pinned, MIB));
        (0..100).for_each(|user| _ = flood(ledger, &user.to_string(), Kind::Call, 100_000));
        assert!(flood(ledger, "new", Kind::Connection, 16 << 10) > 200);
        assert!(ledger.usage.bytes() - before <= LIMIT / PARTS * (HEADROOM_PARTS + 2));
        assert!(ask(ledger, "lister", LIMIT / 4).1.is_some(), "one overdraft serves both");
    }
}

#[test]
fn one_revision_at_a_time_is_oversized() {
    for (earlier, bytes, pins) in
        [(0, 2 * LIMIT, 1), (MIB, 2 * LIMIT, 1), (0, LIMIT * 3 / 5, 2), (0, LIMIT * 2 / 5, 2)]
    {
        let ledger = &mut Ledger::new(LIMIT);
        let [events, stream] = ["events", "watcher"].map(|it| ledger.open_connection(it.into()));
        ledger.add(stream, Kind::State, 1);
        let publish = |ledger: &mut Ledger, bytes| {
            ledger.add(events, Kind::Call, bytes);
            let is_pinned = pin(ledger, stream, bytes).is_some();
            ledger.release(events, Kind::Call, if is_pinned { 0 } else { bytes });
            is_pinned
        };

        for _ in 0..3 {
            assert!(publish(ledger, earlier));
            assert_eq!((0..6).filter(|_| publish(ledger, bytes)).count(), pins, "{bytes}");
            if bytes > LIMIT {
                assert!(publish(ledger, 100_000), "its other watchers must not fall behind");
            }
            let (read, ticket) = ask(ledger, "reader", MIB);
            assert_eq!(ticket, None);
            ledger.close(read);

            let Usage { pinned, oversized, .. } = ledger.usage;
            ledger.release(events, Kind::Call, pinned);
            ledger.release(stream, Kind::Oversized, oversized);
            ledger.release(stream, Kind::Pinned, pinned);
        }
    }
}

#[test]
fn a_huge_revision_gets_the_overdraft_from_whoever_took_it_while_it_was_encoded() {
    for is_watcher in [false, true] {
        let ledger = &mut Ledger::new(LIMIT);
        let [events, other, fast] =
            ["events", "other", "fast"].map(|it| ledger.open_connection(it.into()));
        ledger.add(events, Kind::Call, 2 * LIMIT);
        match is_watcher {
            true => assert_eq!(pin(ledger, other, 600_000), Some(600_000)),
            false => assert_eq!(ledger.add_or_wait(other, Kind::Call, 600_000), Ok(None)),
        }
        let (_, ticket) = ask(ledger, "reader", 200_000);
        assert!(!is_served(ledger, ticket));

        assert_eq!(pin(ledger, fast, 2 * LIMIT), Some(2 * LIMIT));
        assert!(is_served(ledger, ticket));
    }
}

#[test]
fn a_stream_that_gets_the_overdraft_while_it_waits_in_line_is_served_at_once() {
    let ledger = &mut Ledger::new(LIMIT);
    let [events, stream] = ["events", "tenant"].map(|it| ledger.open_connection(it.into()));
    ledger.add(events, Kind::Call, 2 * LIMIT);
    let [_, (_, head)] = ["first", "second"].map(|user| ask(ledger, user, 5 * MIB));
    let ticket = ledger.add_or_wait(stream, Kind::Response, 6 * MIB).unwrap();
    assert!(!is_served(ledger, ticket));

    assert_eq!(pin(ledger, stream, 2 * LIMIT), Some(2 * LIMIT));
    assert!(is_served(ledger, ticket) && !is_served(ledger, head));
}

#[test]
fn a_huge_revision_leaves_the_overdraft_to_a_call_that_exceeds_the_limit_without_it() {
    let ledger = &mut Ledger::new(LIMIT);
    let [events, stream] = ["events", "watcher"].map(|it| ledger.open_connection(it.into()));
    assert_eq!(ask(ledger, "lister", 2 * LIMIT).1, None);
    ledger.add(events, Kind::Call, LIMIT);
    assert_eq!(pin(ledger, stream, LIMIT), None);
}

#[test]
fn events_behind_an_oversized_revision_have_a_room_of_their_own() {
    let ledger = &mut Ledger::new(LIMIT);
    let [events, stream] = ["events", "watcher"].map(|it| ledger.open_connection(it.into()));
    let mut publish = |bytes| {
        ledger.add(events, Kind::Call, bytes);
        pin(ledger, stream, bytes).is_some()
    };
    assert!(publish(2 * LIMIT));

    let room = LIMIT / PARTS * LARGE_CALL_PARTS;
    let queued = (0..1_000).take_while(|_| publish(50_000)).count() * 50_000;
    assert!((room / 10 * 9..=room).contains(&queued), "{queued}");
    assert!(is_granted(ledger, "writer", Kind::Call, MIB));
}

#[test]
fn events_behind_an_oversized_revision_stay_in_their_room_while_their_stream_waits() {
    let ledger = &mut Ledger::new(LIMIT);
    let [events, waiting, other] =
        ["events", "tenant", "other"].map(|it| ledger.open_connection(it.into()));
    ledger.add(events, Kind::Call, LIMIT + MIB);
    ledger.try_add(waiting, Kind::Oversized, MIB).unwrap();
    ledger.add(waiting, Kind::Pinned, MIB);
    ledger.add(events, Kind::Call, 10 * MIB);
    assert_eq!(pin(ledger, other, 10 * MIB), Some(10 * MIB));
    assert!(ledger.add_or_wait(waiting, Kind::Response, 2 * MIB).unwrap().is_some());

    let publish = |_: &usize| {
        ledger.add(events, Kind::Call, 100_000);
        pin(ledger, waiting, 100_000).is_some()
    };
    let queued = (0..1_000).take_while(publish).count() * 100_000;
    assert!((MIB..=LIMIT / PARTS * LARGE_CALL_PARTS).contains(&queued), "{queued}");
}

#[test]
fn an_event_behind_a_longer_backlog_is_not_oversized() {
    for (behind, oversized) in [(100_000, Some(200_000)), (400_000, None)] {
        let ledger = &mut Ledger::new(LIMIT);
        let [events, slow] = ["events", "slow"].map(|it| ledger.open_connection(it.into()));
        pin(ledger, slow, behind).unwrap();

        ledger.add(events, Kind::Call, 2 * LIMIT);
        assert_eq!(pin(ledger, slow, 200_000), oversized);
    }
}

#[test]
fn a_stream_that_stays_behind_returns_the_overdraft_with_its_response() {
    let ledger = &mut Ledger::new(LIMIT);
    let stream = ledger.open_connection("tenant".into());
    ledger.add(stream, Kind::State, 1);
    pin(ledger, stream, LIMIT / 4).unwrap();
    assert_eq!(ledger.add_or_wait(stream, Kind::Response, 2 * LIMIT), Ok(None));

    let (_, ticket) = ask(ledger, "lister", 2 * LIMIT);
    assert!(!is_served(ledger, ticket));
    ledger.release(stream, Kind::Response, 2 * LIMIT);
    assert!(is_served(ledger, ticket));
}

#[test]
fn an_oversized_revision_excuses_only_its_own_events_and_only_while_they_exist() {
    let ledger = &mut Ledger::new(LIMIT);
    let [events, stream] = ["events", "watcher"].map(|it| ledger.open_connection(it.into()));
    let pin_and_flood = |ledger: &mut Ledger, bytes, round: usize| {
        ledger.add(events, Kind::Call, bytes);
        pin(ledger, stream, bytes).unwrap();
        for user in 100 * round..100 * (round + 1) {
            flood(ledger, &user.to_string(), Kind::Call, 100_000);
        }
    };
    let room = LIMIT / PARTS * LARGE_CALL_PARTS;

    pin_and_flood(ledger, 2 * LIMIT, 0);
    (1..10).for_each(|round| pin_and_flood(ledger, 100, round));
    assert!(ledger.usage.bytes() <= 2 * LIMIT + room + 1_000);

    // Events are freed as they are sent.
    ledger.release(events, Kind::Call, 2 * LIMIT);
    pin_and_flood(ledger, 100, 10);
    assert!(ledger.usage.bytes() <= LIMIT + room + 1_000);
}

#[test]
fn events_that_move_from_a_queue_to_its_stream_stay_in_their_reserve() {
    let ledger = &mut Ledger::new(LIMIT);
    let events = ledger.open_connection("events".into());
    ledger.add(events, Kind::Call, LIMIT);

    for _ in 0..2_000 {
        let stream = ledger.open_connection("watcher".into());
        ledger.add(stream, Kind::State, 10);
        if ledger.try_add(stream, Kind::Pinned, 40_000).is_ok() {
            ledger.add(events, Kind::Call, 40_000);
            ledger.add(stream, Kind::Pinned, 40_000);
            ledger.release(stream, Kind::Pinned, 40_000);
        }
    }
    let reserve = LIMIT / PARTS * Reserve::Events.parts();
    assert!(ledger.usage.bytes() < LIMIT + reserve + 2 * SMALL_BYTES_MAX, "{:?}", ledger.usage);
    assert!(flood(ledger, "writer", Kind::Call, 30_000) > 50);
}
