//! Drives the ledger with arbitrary callers, and checks its rules after every step.

use super::stalls::{STALL, TURN_MAX};
use super::*;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng as _, SeedableRng as _};
use std::time::Duration;
use tokio::time::Instant;

const MIB: usize = 1 << 20;
const LIMIT: usize = 40 * MIB;
const RESERVES: usize = LIMIT / PARTS * (CONNECTION_PARTS + 9);
const STEP: Duration = Duration::from_millis(250);

/// What a call does next.
#[derive(Clone, Copy, Debug)]
enum Action {
    /// Waits for memory for its request or its response.
    Take(usize),
    Try(Kind, usize),
    /// Transfers for so many steps. `None` is a client that has stopped.
    Transfer(Direction, Option<u32>),
    /// An idle watch or a waiting lock.
    Idle,
}

struct Call {
    id: Id,
    kind: Kind,
    /// In reverse order.
    actions: Vec<Action>,
    ticket: Option<(Ticket, usize)>,
    /// Since when its client has not moved.
    stopped_at: Option<Instant>,
}

struct World {
    ledger: Ledger,
    random: StdRng,
    now: Instant,
    connections: Vec<Id>,
    calls: Vec<Call>,
    /// How often something waited, was refused, and was ended.
    seen: [usize; 3],
}

impl World {
    fn size(&mut self) -> usize {
        let most = *[2_000, 60_000, 2 * MIB, 2 * MIB, LIMIT / 4].choose(&mut self.random).unwrap();
        self.random.random_range(1..most)
    }

    fn transfer(&mut self, direction: Direction) -> Action {
        let steps = self.random.random_range(0..40);
        Action::Transfer(direction, self.random.random_bool(0.8).then_some(steps))
    }

    fn arrive(&mut self) {
        if self.connections.is_empty() || self.random.random_bool(0.05) {
            let id = self.ledger.open_connection("connection".into());
            match self.try_add(id, Kind::Connection, 24 << 10) {
                true => self.connections.push(id),
                false => return self.ledger.close(id, Kind::Connection),
            }
        }

        let connection = *self.connections.choose(&mut self.random).unwrap();
        let payer = match self.random.random_range(0..6) {
            0 => Payer::Anonymous(EtcdError::UserEmpty),
            user @ 1..=3 => Payer::User(user.to_string().into()),
            _ => Payer::Connection,
        };
        let upload = [Action::Take(self.size()), self.transfer(Direction::Upload)];
        let download = [Action::Take(self.size()), self.transfer(Direction::Download)];
        let (kind, rest) = match self.random.random_range(0..8) {
            0 => (Kind::Renewal, vec![Action::Idle]),
            1 => (Kind::State, vec![Action::Try(Kind::State, self.size()), Action::Idle]),
            2 => (Kind::State, [&[Action::Try(Kind::Pinned, self.size())], &download[..]].concat()),
            3 => (Kind::Call, [&[Action::Try(Kind::InFlight, 1 << 14)], &upload[..]].concat()),
            4 => (Kind::Call, vec![Action::Try(Kind::Applied, self.size()), download[1]]),
            _ => (Kind::Call, [upload, download].concat()),
        };

        let actions = rest.into_iter().rev().chain([Action::Try(kind, 10_000)]).collect();
        let id = self.ledger.open_call(connection, &payer);
        self.calls.push(Call { id, kind, actions, ticket: None, stopped_at: None });
    }

    fn must_be_granted(&self, id: Id, bytes: usize) -> bool {
        !self.ledger.entries[id].is_anonymous && self.ledger.usage.bytes() + bytes <= LIMIT
    }

    fn try_add(&mut self, id: Id, kind: Kind, bytes: usize) -> bool {
        let holder = &self.ledger.holders[self.ledger.entries[id].holder];
        let is_modest_renewal = kind == Kind::Renewal
            && !self.ledger.entries[id].is_anonymous
            && holder.borrowed[2] + self.ledger.borrowed[2] < LIMIT / PARTS / 2;
        let must_be_granted = self.must_be_granted(id, bytes) || is_modest_renewal;

        let is_granted = self.ledger.try_add(id, kind, bytes).is_ok();
        assert!(is_granted || !must_be_granted, "{kind:?} of {bytes} bytes");
        self.seen[1] += usize::from(!is_granted);
        is_granted
    }

    /// Returns whether the call continues.
    fn step(&mut self, call: &mut Call) -> bool {
        let id = call.id;
        if call.ticket.is_some_and(|(ticket, _)| !self.ledger.is_served(ticket, Waker::noop())) {
            return true;
        }
        call.ticket = None;

        match call.actions.pop() {
            None => return false,
            Some(Action::Idle) => call.actions.push(Action::Idle),
            Some(Action::Try(kind, bytes)) => return self.try_add(id, kind, bytes),
            Some(Action::Take(bytes)) => {
                let is_next = self.ledger.holders[self.ledger.entries[id].holder].waiting == 0;
                let must_be_granted = is_next && self.must_be_granted(id, bytes);
                let Ok(ticket) = self.ledger.add_or_wait(id, bytes) else {
                    assert!(self.ledger.entries[id].is_anonymous, "others wait");
                    return false;
                };
                assert!(ticket.is_none() || !must_be_granted);
                self.seen[0] += usize::from(ticket.is_some());
                call.ticket = ticket.map(|ticket| (ticket, bytes));
            }
            Some(Action::Transfer(direction, Some(0))) => self.ledger.unblock(id, direction),
            Some(Action::Transfer(direction, steps)) => {
                if self.ledger.block(id, direction, Waker::noop(), self.now) {
                    let stopped_at = call.stopped_at.expect("a client that moves is never ended");
                    assert!(self.now - stopped_at >= STALL);
                    self.seen[2] += 1;
                    return false;
                }
                match steps {
                    Some(_) => self.ledger.advance(id, self.now),
                    None => _ = call.stopped_at.get_or_insert(self.now),
                }
                call.actions.push(Action::Transfer(direction, steps.map(|steps| steps - 1)));
            }
        }
        true
    }

    fn close(&mut self, call: &Call) {
        if let Some((ticket, bytes)) = call.ticket {
            self.ledger.cancel(call.id, ticket, bytes);
        }
        self.ledger.release(call.id, Kind::Pinned, self.ledger.entries[call.id].usage.pinned);
        self.ledger.close(call.id, call.kind);
    }

    /// With `has_churn`, calls also give up and change their user at any moment.
    fn pass(&mut self, has_churn: bool) {
        self.now += STEP;
        for mut call in std::mem::take(&mut self.calls) {
            if has_churn && self.random.random_bool(0.002) {
                self.ledger.identify(call.id, &"1".into());
            }
            let gives_up = has_churn && self.random.random_bool(0.005);
            match !gives_up && self.step(&mut call) {
                true => self.calls.push(call),
                false => self.close(&call),
            }
            self.check_bound();
        }
        self.ledger.woken.clear();
        if self.ledger.needs_sweep() && self.random.random_bool(0.25) {
            self.sweep();
        }
        self.check_sums();
    }

    fn sweep(&mut self) {
        let is_short = self.ledger.is_short;
        let ended = self.ledger.sweep(self.now);

        // The holders of the downloads that have stalled, and whether each was ended.
        let mut stalled = Vec::new();
        for call in &self.calls {
            let entry = &self.ledger.entries[call.id];
            let usage = self.ledger.holders[entry.holder].usage;
            if let Some(Action::Transfer(Direction::Download, _)) = call.actions.last()
                && call.stopped_at.is_some_and(|at| self.now - at >= STALL)
                && !entry.is_anonymous
            {
                let is_ended =
                    self.ledger.block(call.id, Direction::Download, Waker::noop(), self.now);
                assert!(!is_ended || is_short && ended.is_some(), "nothing ends below the limit");
                stalled.push((usage.bytes() + usage.pinned, is_ended));
            }
        }
        stalled.sort_unstable();
        assert!(
            stalled.is_sorted_by_key(|(_, is_ended)| *is_ended),
            "the largest holders pay first"
        );
    }

    fn check_bound(&self) {
        let Ledger { usage, overdraft, entries, .. } = &self.ledger;
        let overdrawn = overdraft.map_or(0, |id| entries[id].usage.calls);
        assert!(usage.bytes() - overdrawn <= LIMIT + RESERVES, "{usage:?}");
        assert!(usage.anonymous <= LIMIT / 16 + self.connections.len() * LOGIN_BYTES);
        assert!(overdraft.is_none_or(|id| entries[id].waiting == 0), "the overdraft never waits");
        assert!(self.ledger.line.is_empty() || overdraft.is_some() && self.ledger.is_short);
    }

    fn check_sums(&self) {
        let mut total = Usage::default();
        let mut by_holder = BTreeMap::<usize, (Usage, usize)>::new();
        for (_, entry) in &self.ledger.entries {
            let (usage, waiting) = by_holder.entry(entry.holder).or_default();
            usage.replace(&Usage::default(), &entry.usage);
            *waiting += entry.waiting;
            total.replace(&Usage::default(), &entry.usage);
        }
        let holders = self.ledger.holders.iter().map(|(id, it)| (id, (it.usage, it.waiting)));
        assert_eq!((self.ledger.usage, holders.collect()), (total, by_holder));
    }
}

#[test]
fn arbitrary_callers_keep_to_the_rules_and_never_deadlock() {
    let seeds = std::env::var("PROPTEST_CASES").map_or(64, |cases| cases.parse().unwrap());
    let mut seen = [0; 3];
    for seed in 0..seeds {
        println!("seed {seed}");
        let mut world = World {
            ledger: Ledger::new(LIMIT),
            random: StdRng::seed_from_u64(seed),
            now: Instant::now(),
            connections: Vec::new(),
            calls: Vec::new(),
            seen,
        };
        let burst_max = world.random.random_range(2..16);
        for _ in 0..80 {
            (0..world.random.random_range(0..burst_max)).for_each(|_| world.arrive());
            world.pass(true);
        }

        // Stalled clients never come back, and idle ones never leave. Each request is served all the same.
        let mut served_at = world.now;
        while world.calls.iter().any(|call| call.ticket.is_some()) {
            let first = world.ledger.line.keys().next().copied();
            world.pass(false);
            if first.is_none_or(|ticket| !world.ledger.line.contains_key(&ticket)) {
                served_at = world.now;
            }
            assert!(world.now - served_at < 10 * TURN_MAX, "the line stands still");
        }

        std::mem::take(&mut world.calls).iter().for_each(|call| world.close(call));
        world.connections.iter().for_each(|id| world.ledger.close(*id, Kind::Connection));
        let Ledger { usage, holders, users, borrowed, .. } = &world.ledger;
        assert_eq!((*usage, holders.len(), users.len(), *borrowed), Default::default());
        seen = world.seen;
    }
    assert!(seen.iter().all(|count| *count as u64 > seeds), "{seen:?}");
}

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
        assert!(flood(ledger, "greedy", flooded, size) >= LIMIT / size, "nothing is refused early");

        for (kind, bytes) in kinds.into_iter().chain([(Kind::Connection, 24 << 10)]) {
            assert!(is_granted(ledger, "modest", kind, bytes), "{kind:?} after {flooded:?}");
        }
        assert_eq!(is_granted(ledger, "greedy", Kind::Renewal, 20_000), flooded != Kind::Renewal);
        assert_eq!(is_granted(ledger, "greedy", Kind::Call, 9_000), size != 9_000);
    }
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
        ledger.add_or_wait(id, MIB / 2).unwrap();
        id
    };
    let lists = Vec::from_iter((0..500).map(open));

    let mut watchers = 0;
    for id in &lists[..40] {
        ledger.close(*id, Kind::Call);
        watchers += flood(ledger, "api", Kind::State, 1_000);
    }
    assert!(!ledger.line.is_empty() && watchers > 20_000, "{watchers}");
}

#[test]
fn slow_readers_leave_room_for_a_smaller_request_and_for_the_responses_to_writes() {
    let ledger = &mut Ledger::new(LIMIT);
    for _ in 0..100 {
        let id = ledger.open_connection("reader".into());
        ledger.add_or_wait(id, MIB).unwrap();
    }
    assert!(is_granted(ledger, "modest", Kind::Call, MIB * 6 / 10));
    assert!(flood(ledger, "writer", Kind::Applied, 100_000) > 40);
}

#[test]
fn the_event_of_the_largest_put_that_has_room_beside_slow_readers_can_be_delivered() {
    let ledger = &mut Ledger::new(LIMIT);
    for _ in 0..100 {
        let id = ledger.open_connection("reader".into());
        ledger.add_or_wait(id, MIB).unwrap();
    }
    let [put, events, stream] =
        ["writer", "events", "watcher"].map(|it| ledger.open_connection(it.into()));
    let mut sizes = (1..100).rev().map(|n| n * 10_000);
    let bytes = sizes.find(|bytes| ledger.try_add(put, Kind::Call, *bytes).is_ok()).unwrap();

    // The event includes a previous value of half the size.
    ledger.add(events, Kind::Call, bytes * 3 / 2);
    ledger.close(put, Kind::Call);
    assert_eq!(ledger.try_add(stream, Kind::Pinned, bytes * 3 / 2), Ok(()));
}

#[test]
fn large_responses_to_writes_leave_room_for_small_calls_and_for_the_line() {
    let ledger = &mut Ledger::new(LIMIT);
    for writer in 0..2_000 {
        is_granted(ledger, &writer.to_string(), Kind::Applied, 70_000);
    }
    assert!(!is_granted(ledger, "late", Kind::Applied, 70_000));

    assert!(flood(ledger, "modest", Kind::Call, 30_000) > 10);
    let lister = ledger.open_connection("lister".into());
    assert_eq!(ledger.add_or_wait(lister, MIB), Ok(None));
}
