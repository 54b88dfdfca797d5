//! Which stalled streams a sweep ends.

use super::super::stalls::{PAUSE_MAX, STALL};
use super::*;
use std::time::Duration;
use tokio::time::Instant;

struct Member {
    ledger: Ledger,
    began: Instant,
}

impl Member {
    fn new() -> Self {
        Self { ledger: Ledger::new(LIMIT), began: Instant::now() }
    }

    /// A download whose client has stopped.
    fn paused(&mut self, user: &str, bytes: usize) -> Id {
        let (id, ticket) = ask(&mut self.ledger, user, bytes);
        assert_eq!(ticket, None);
        self.ledger.block(id, Direction::Download, Waker::noop(), self.began);
        id
    }

    /// Lets a user with fast downloads take all that it can get. Returns its call that waits.
    fn fill(&mut self, user: &str) -> (Id, Ticket) {
        loop {
            if let (id, Some(ticket)) = ask(&mut self.ledger, user, MIB) {
                return (id, ticket);
            }
        }
    }

    fn fill_without_waiting(&mut self, user: &str) {
        let (id, ticket) = self.fill(user);
        self.ledger.cancel(id, ticket, Kind::Response, MIB);
    }

    fn victims_after(&mut self, time: Duration) -> usize {
        self.ledger.sweep(self.began + time).map_or(0, |ended| ended.transfers)
    }

    fn is_ended(&mut self, id: Id) -> bool {
        self.ledger.block(id, Direction::Download, Waker::noop(), self.began)
    }
}

#[test]
fn nothing_is_ended_above_the_limit_until_somebody_waits_or_is_refused() {
    for waits in [false, true] {
        let mut member = Member::new();
        member.paused("paused", 10 * MIB);
        member.fill_without_waiting("busy");
        assert!(member.ledger.excess() > 0);
        assert_eq!(member.victims_after(STALL), 0);

        match waits {
            true => assert!(ask(&mut member.ledger, "late", 3 * MIB).1.is_some()),
            false => assert!(!is_granted(&mut member.ledger, "late", Kind::Call, 3 * MIB)),
        }
        assert_eq!(member.victims_after(2 * STALL), 1);
    }
}

#[test]
fn a_stream_is_not_ended_for_a_call_that_would_still_have_no_room() {
    let mut member = Member::new();
    member.paused("paused", 300_000);
    member.fill("busy");
    assert_eq!(member.victims_after(STALL), 0);
}

#[test]
fn a_client_that_keeps_asking_for_watchers_gets_nobody_ended() {
    let mut member = Member::new();
    member.paused("paused", 300_000);
    flood(&mut member.ledger, "leaky", Kind::State, 1_000);
    assert!(!member.ledger.needs_sweep());
    assert_eq!(member.victims_after(STALL), 0);
}

#[test]
fn a_call_that_needs_the_overdraft_ends_only_the_stream_that_has_it() {
    let mut member = Member::new();
    let small = member.paused("paused", 300_000);
    let overdrawn = member.paused("paused", 2 * LIMIT);
    member.ledger.allow_pauses(overdrawn);
    assert!(ask(&mut member.ledger, "lister", 2 * LIMIT).1.is_some());

    assert_eq!(member.victims_after(STALL), 1);
    assert_eq!([small, overdrawn].map(|id| member.is_ended(id)), [false, true]);
}

#[test]
fn paused_watchers_are_ended_for_the_events_of_others_but_not_for_their_own() {
    let mut member = Member::new();
    let events = member.ledger.open_connection("events".into());
    for user in 0..LIMIT / MIB + LARGE_CALL_PARTS {
        let stream = member.paused(&user.to_string(), 0);
        member.ledger.add(events, Kind::Call, MIB);
        member.ledger.add(stream, Kind::Pinned, MIB);
    }
    let stream = member.paused("paused", 0);
    assert_eq!(member.ledger.try_add(stream, Kind::Pinned, MIB), Err(Refused::Busy));
    assert_eq!(member.victims_after(STALL), 0);

    assert!(!is_granted(&mut member.ledger, "healthy", Kind::Pinned, MIB));
    assert!(member.victims_after(2 * STALL) > 0);
}

#[test]
fn a_snapshot_download_and_its_connection_may_pause_for_minutes() {
    let mut member = Member::new();
    let snapshot = member.paused("backup", 10 * MIB);
    member.ledger.allow_pauses(snapshot);
    let connection = member.ledger.entries[snapshot].connection;
    member.ledger.block(connection, Direction::Download, Waker::noop(), member.began);
    member.paused("paused", 10 * MIB);
    member.fill_without_waiting("busy");
    assert!(ask(&mut member.ledger, "late", 15 * MIB).1.is_some());
    assert_eq!(member.victims_after(PAUSE_MAX - STALL), 0);

    assert!(ask(&mut member.ledger, "later", 3 * MIB).1.is_some());
    assert_eq!(member.victims_after(PAUSE_MAX - STALL), 1);
    assert!(!member.is_ended(connection) && !member.is_ended(snapshot));
    assert_eq!(member.victims_after(PAUSE_MAX), 1);
    assert!(member.is_ended(connection));
}
