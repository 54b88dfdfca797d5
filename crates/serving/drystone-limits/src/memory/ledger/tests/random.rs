//! Drives the ledger with arbitrary callers, and checks its promises after every step.

use super::super::lasting::RENEWAL_PARTS;
use super::super::stalls::{STALL, TURN_MAX};
use super::*;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use std::collections::BTreeSet;
use std::rc::{Rc, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// The headroom and all reserves. `limits.md` states this, together with the buffers.
const RESERVES: usize = LIMIT / PARTS * 22;
const STEP: Duration = Duration::from_millis(250);

/// What a call does next.
#[derive(Clone, Copy, Debug)]
enum Action {
    /// Waits for memory for its request or its response.
    Take(Kind, usize),
    /// The response is a little shorter than its estimate.
    Shrink,
    Try(Kind, usize),
    /// Transfers for so many steps. `None` is a client that has stopped.
    Transfer(Direction, Option<u32>),
    /// An idle watch or a waiting lock.
    Idle,
}

struct Call {
    id: Id,
    /// In reverse order.
    actions: Vec<Action>,
    ticket: Option<(Ticket, Kind, usize)>,
    /// Since when its client has not moved.
    stopped_at: Option<Instant>,
    /// The events that it pins.
    events: Vec<Rc<Event>>,
}

/// The bytes of an encoded event. They count until the last stream lets go of it.
struct Event(usize);

/// How often each thing happened, to show that the runs reach it.
#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    waits: BySize<u64>,
    refusals: u64,
    shares: u64,
    victims: u64,
    /// Stalled streams that a sweep above the limit left alone.
    spared: u64,
}

struct World {
    ledger: Ledger,
    random: StdRng,
    now: Instant,
    connections: Vec<Id>,
    calls: Vec<Call>,
    /// The upper bounds from which a size is drawn.
    sizes: &'static [usize],
    /// The entry for all encoded events.
    events: Id,
    latest_event: Weak<Event>,
    /// Whether anything was refused since the last sweep, other than for a share.
    has_refused: bool,
    /// The most that was oversized at once.
    oversized_max: usize,
    seen: Seen,
}

impl World {
    fn size(&mut self) -> usize {
        let most = *self.sizes.choose(&mut self.random).unwrap();
        self.random.random_range(1..most)
    }

    fn transfer(&mut self, direction: Direction) -> Action {
        let steps = self.random.random_range(0..40);
        Action::Transfer(direction, self.random.random_bool(0.8).then_some(steps))
    }

    fn arrive(&mut self) {
        if self.connections.is_empty() || self.random.random_bool(0.05) {
            let address = self.random.random_range(0..3).to_string();
            let id = self.ledger.open_connection("connection".into());
            self.ledger.assign_to_address(id, address.into());
            let user = self.random.random_range(1..8);
            let is_kept = self.try_add(id, Kind::Connection, 24 << 10)
                && (user > 3 || self.ledger.assign_to_user(id, &user.to_string().into()));
            match is_kept {
                true => self.connections.push(id),
                false => return self.ledger.close(id),
            }
        }

        let connection = *self.connections.choose(&mut self.random).unwrap();
        let payer = match self.random.random_range(0..6) {
            0 => Payer::Anonymous(EtcdError::UserEmpty),
            user @ 1..=3 => Payer::User(user.to_string().into()),
            _ => Payer::Connection,
        };
        let upload = [Action::Take(Kind::Call, self.size()), self.transfer(Direction::Upload)];
        let download = [
            Action::Take(Kind::Response, self.size()),
            Action::Shrink,
            self.transfer(Direction::Download),
        ];
        let (kind, rest) = match self.random.random_range(0..12) {
            0 => (Kind::Renewal, vec![Action::Idle]),
            1 => (Kind::State, vec![Action::Try(Kind::State, self.size()), Action::Idle]),
            2 => (Kind::State, [&[Action::Try(Kind::Pinned, self.size())], &download[..]].concat()),
            3 => (Kind::Call, [&[Action::Try(Kind::InFlight, 1 << 14)], &upload[..]].concat()),
            4 => (Kind::Call, vec![Action::Try(Kind::Applied, self.size()), download[2]]),
            5..9 => (Kind::Call, download.into()),
            _ => (Kind::Call, [&upload[..], &download].concat()),
        };

        let actions = rest.into_iter().rev().chain([Action::Try(kind, 10_000)]).collect();
        let id = self.ledger.open_call(connection, &payer);
        self.calls.push(Call { id, actions, ticket: None, stopped_at: None, events: Vec::new() });
    }

    fn must_be_granted(&self, id: Id, kind: Kind, bytes: usize) -> bool {
        let Ledger { usage, entries, .. } = &self.ledger;
        !entries[id].is_anonymous
            && usage.bytes() + bytes <= LIMIT
            && (!kind.is_lasting() || usage.lasting.sum() + bytes <= LASTING_ROOM / 16 * 15)
    }

    fn try_add(&mut self, id: Id, kind: Kind, bytes: usize) -> bool {
        let Ledger { usage, entries, holders, lent, .. } = &self.ledger;
        let loans = holders[entries[id].holder].usage.loans;
        let is_modest_renewal = kind == Kind::Renewal
            && !entries[id].is_anonymous
            && usage.lasting.sum() + bytes <= LASTING_ROOM / 32 * 31
            && loans[Reserve::Renewals] + lent[Reserve::Renewals] < LIMIT / PARTS / 2;
        let must_be_granted = self.must_be_granted(id, kind, bytes) || is_modest_renewal;

        let Err(refused) = self.ledger.try_add(id, kind, bytes) else { return true };
        assert!(!must_be_granted, "{kind:?} of {bytes} bytes");
        if refused == Refused::Share {
            self.seen.shares += 1;
        } else {
            self.seen.refusals += 1;
            self.has_refused = true;
        }
        false
    }

    /// Offers a stream a new event, or the one that another stream has just got. Returns whether it has room.
    fn publish(&mut self, call: &mut Call, bytes: usize) -> bool {
        let shared = self.latest_event.upgrade().filter(|_| self.random.random_bool(0.5));
        let event = shared.unwrap_or_else(|| {
            self.ledger.add(self.events, Kind::Call, bytes);
            Rc::new(Event(bytes))
        });

        let is_pinned = self.try_add(call.id, Kind::Pinned, event.0)
            || pin(&mut self.ledger, call.id, event.0).is_some();
        self.oversized_max = self.oversized_max.max(self.ledger.usage.oversized);
        if is_pinned {
            self.latest_event = Rc::downgrade(&event);
            call.events.push(event);
        } else {
            self.let_go(event);
        }
        is_pinned
    }

    fn let_go(&mut self, event: Rc<Event>) {
        if let Some(Event(bytes)) = Rc::into_inner(event) {
            self.ledger.release(self.events, Kind::Call, bytes);
        }
    }

    /// Returns whether the call continues.
    fn step(&mut self, call: &mut Call) -> bool {
        let id = call.id;
        if call
            .ticket
            .is_some_and(|(ticket, ..)| !self.ledger.poll_served(ticket, Waker::noop()).is_ready())
        {
            // Events arrive whatever their stream is waiting for.
            if self.ledger.entries[id].usage.pinned > 0 {
                let bytes = self.size();
                self.publish(call, bytes);
            }
            return true;
        }
        call.ticket = None;

        match call.actions.pop() {
            None => return false,
            Some(Action::Idle) => call.actions.push(Action::Idle),
            Some(Action::Try(Kind::Pinned, bytes)) => return self.publish(call, bytes),
            Some(Action::Try(kind, bytes)) => return self.try_add(id, kind, bytes),
            Some(Action::Shrink) => {
                self.ledger.release(id, Kind::Response, 1);
            }
            Some(Action::Take(kind, bytes)) => {
                let is_next =
                    self.ledger.holders[self.ledger.entries[id].holder].places == BySize::default();
                let must_be_granted = is_next && self.must_be_granted(id, kind, bytes);
                let Ok(ticket) = self.ledger.add_or_wait(id, kind, bytes) else {
                    assert!(self.ledger.entries[id].is_anonymous, "others wait");
                    self.has_refused = true;
                    return false;
                };
                assert!(ticket.is_none() || !must_be_granted);
                ticket.inspect(|it| self.seen.waits[it.line] += 1);
                call.ticket = ticket.map(|ticket| (ticket, kind, bytes));
            }
            Some(Action::Transfer(direction, Some(0))) => self.ledger.unblock(id, direction),
            Some(Action::Transfer(direction, steps)) => {
                if self.ledger.block(id, direction, Waker::noop(), self.now) {
                    let stopped_at = call.stopped_at.expect("a client that moves is never ended");
                    assert!(self.now - stopped_at >= STALL);
                    self.seen.victims += 1;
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

    fn close(&mut self, call: Call) {
        if let Some((ticket, kind, bytes)) = call.ticket {
            self.ledger.cancel(call.id, ticket, kind, bytes);
        }
        self.ledger.release(call.id, Kind::Pinned, self.ledger.entries[call.id].usage.pinned);
        call.events.into_iter().for_each(|event| self.let_go(event));
        self.ledger.close(call.id);
    }

    /// With `has_churn`, calls also give up and are identified at any moment.
    fn pass(&mut self, has_churn: bool) {
        self.now += STEP;
        for mut call in std::mem::take(&mut self.calls) {
            let holder = &self.ledger.holders[self.ledger.entries[call.id].holder];
            let is_user = matches!(holder.name, Name::User(_));
            if has_churn && !is_user && self.random.random_bool(0.002) {
                self.ledger.identify(call.id, &"1".into());
            }
            let gives_up = has_churn && self.random.random_bool(0.005);
            match !gives_up && self.step(&mut call) {
                true => self.calls.push(call),
                false => self.close(call),
            }
            self.check_bound();
        }
        self.ledger.woken.clear();
        if self.ledger.needs_sweep() && self.random.random_bool(0.25) {
            self.sweep();
        }
        self.check_sums();
        self.check_newcomer();
    }

    /// A client that holds nothing can connect and make a short call, until the reserves themselves are full.
    fn check_newcomer(&mut self) {
        const BYTES: usize = 10_000;
        let Ledger { usage, lent, .. } = &self.ledger;
        let is_free = |it: Reserve| lent[it] + 3 * BYTES <= LIMIT / PARTS * it.parts();
        let has_room = usage.lasting.sum() + 5 * BYTES <= LASTING_ROOM
            && [Reserve::State, Reserve::Requests, Reserve::Responses].into_iter().all(is_free);
        if !has_room {
            return;
        }

        let id = self.ledger.open_connection("newcomer".into());
        self.ledger.assign_to_address(id, "new".into());
        assert_eq!(self.ledger.try_add(id, Kind::Connection, BYTES), Ok(()));
        assert_eq!(self.ledger.try_add(id, Kind::Call, BYTES), Ok(()));
        assert_eq!(self.ledger.add_or_wait(id, Kind::Response, BYTES), Ok(None));
        self.ledger.close(id);
    }

    fn sweep(&mut self) {
        let is_needed = std::mem::take(&mut self.has_refused) || !self.ledger.waiters.is_empty();
        let is_short = self.ledger.is_short;
        let ended = self.ledger.sweep(self.now);
        assert!(is_needed || ended.is_none(), "nobody is waiting or was refused");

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
                self.seen.spared += u64::from(!is_ended && self.ledger.excess() > 0);
                // An overdraft is needed whoever has it.
                if Size::ALL.iter().all(|size| self.ledger.overdrafts[*size] != Some(call.id)) {
                    stalled.push((usage.bytes_with_pins(), is_ended));
                }
            }
        }
        stalled.sort_unstable();
        assert!(
            stalled.is_sorted_by_key(|(_, is_ended)| *is_ended),
            "the largest holders pay first"
        );
    }

    fn check_bound(&self) {
        let Ledger { usage, overdrafts, entries, .. } = &self.ledger;
        let granted = usage.bytes().saturating_sub(usage.oversized);
        let overdrawn = overdrafts.large.map_or(0, |id| entries[id].usage.calls);
        // Other streams may share an oversized revision and keep it for longer, and events queue behind it.
        let queued = if self.oversized_max > 0 { LIMIT / PARTS * LARGE_CALL_PARTS } else { 0 };
        let bound = LIMIT + RESERVES + SMALL_BYTES_MAX + self.oversized_max + queued;
        assert!(granted.saturating_sub(overdrawn) <= bound, "{usage:?}");
        assert!(usage.lasting.sum() <= LASTING_ROOM + LIMIT / PARTS * RENEWAL_PARTS);
        let on_overdraft = overdrafts.large.map_or(0, |id| entries[id].usage.oversized);
        assert!(usage.oversized - on_overdraft <= LIMIT / 4);
        assert!(usage.anonymous <= LIMIT / 16 + self.connections.len() * LOGIN_BYTES);
        assert!(overdrafts.large.is_none_or(|id| entries[id].waiting == 0), "it never waits");
        for size in Size::ALL {
            let is_empty = self.ledger.lines[size].places.is_empty();
            assert!(is_empty || overdrafts[size].is_some() && self.ledger.is_short);
        }
    }

    fn check_sums(&self) {
        self.ledger.assert_sums();

        let waiting =
            BTreeSet::from_iter(self.ledger.waiters.keys().map(|it| (it.holder, it.line)));
        let places = Size::ALL.into_iter().flat_map(|size| &self.ledger.lines[size].places);
        let mut places = Vec::from_iter(places.map(|it| (it.ticket.holder, it.ticket.line)));
        places.sort_unstable();
        assert_eq!(places, Vec::from_iter(waiting), "each holder that waits stands in line once");
    }
}

#[test]
fn arbitrary_callers_keep_to_the_rules_and_never_deadlock() {
    let seeds = std::env::var("PROPTEST_CASES").map_or(64, |cases| cases.parse().unwrap());
    let mut seen = Seen::default();
    for seed in 0..seeds {
        println!("seed {seed}");
        let mut ledger = Ledger::new(LIMIT);
        let mut world = World {
            events: ledger.open_connection("events".into()),
            latest_event: Weak::new(),
            has_refused: false,
            oversized_max: 0,
            ledger,
            random: StdRng::seed_from_u64(seed),
            now: Instant::now(),
            connections: Vec::new(),
            calls: Vec::new(),
            sizes: &[2_000, 60_000, 2 * MIB, 2 * MIB, LIMIT / 4],
            seen,
        };
        let mut burst_max = world.random.random_range(2..16);
        // Small calls fill their reserves only if little else can end.
        if seed % 4 == 0 {
            world.sizes = &[60_000];
            burst_max *= 5;
        }
        if seed % 2 == 0 {
            let leaky = world.ledger.open_connection("idle watchers".into());
            while world.try_add(leaky, Kind::State, 100_000) {}
            world.connections.push(leaky);
        }
        for _ in 0..80 {
            (0..world.random.random_range(0..burst_max)).for_each(|_| world.arrive());
            world.pass(true);
        }

        // Stalled clients never come back, and idle ones never leave. Each request is served all the same.
        let mut served_at = world.now;
        while world.calls.iter().any(|call| call.ticket.is_some()) {
            let last_arrival = world.ledger.arrivals;
            let earlier = |ledger: &Ledger| {
                ledger.waiters.keys().filter(|it| it.arrival <= last_arrival).count()
            };
            let before = earlier(&world.ledger);
            world.pass(false);
            if earlier(&world.ledger) < before.max(1) {
                served_at = world.now;
            }
            assert!(world.now - served_at < 10 * TURN_MAX, "the line stands still");
        }

        std::mem::take(&mut world.calls).into_iter().for_each(|call| world.close(call));
        world.connections.iter().for_each(|id| world.ledger.close(*id));
        assert_eq!(world.ledger.entries[world.events].usage, Usage::default());
        world.ledger.close(world.events);
        let Ledger { usage, holders, named, lent, .. } = &world.ledger;
        assert_eq!((*usage, holders.len(), named.len(), *lent), Default::default());
        seen = world.seen;
    }

    let Seen { waits, refusals, shares, victims, spared } = seen;
    let counts = [waits.small, waits.large, refusals, shares, victims, spared];
    assert!(counts.iter().all(|count| *count > seeds), "{seen:?}");
}
