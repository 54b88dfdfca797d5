//! Compares the broadcast with a simple model: each watcher receives the history from its start on.

use super::*;
use proptest::prelude::*;
use std::cell::RefCell;
use std::rc::Rc;

/// A revision, and which of its events it is.
type Entry = (i64, u8);

impl Dated for Entry {
    fn revision(&self) -> i64 {
        self.0
    }
}

/// What one client sees.
#[derive(Debug, Default)]
struct Client {
    received: Vec<Entry>,
    room: usize,
    /// Set while it does not belong to the broadcast: it has everything up to here.
    alone_at: Option<i64>,
}

struct Subscriber(Rc<RefCell<Client>>);

impl Member<Entry> for Subscriber {
    fn offer(&mut self, events: &[Entry]) -> bool {
        let mut client = self.0.borrow_mut();
        if client.room < events.len() {
            return false;
        }
        client.room -= events.len();
        client.received.extend_from_slice(events);
        true
    }

    fn detach(self, at: i64) {
        self.0.borrow_mut().alone_at = Some(at);
    }
}

#[derive(Clone, Debug)]
enum Step {
    /// A transaction with this many events in the range, after so many others.
    Write(u8, i64),
    /// The shared watch delivers everything that it has not delivered yet.
    Deliver,
    /// A watcher starts so many revisions before the current one.
    Start(i64, usize),
    /// A client reads.
    Read(usize, usize),
    /// A watcher's own watch delivers the next revision, then it tries to join.
    CatchUp(usize),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        (1..4_u8, 1..3_i64).prop_map(|(events, gap)| Step::Write(events, gap)),
        Just(Step::Deliver),
        (-3..6_i64, 0..8_usize).prop_map(|(back, room)| Step::Start(back, room)),
        (0..6_usize, 0..8_usize).prop_map(|(client, room)| Step::Read(client, room)),
        (0..6_usize).prop_map(Step::CatchUp),
    ];
    prop::collection::vec(step, 1..80)
}

struct World {
    history: Vec<Entry>,
    now: i64,
    broadcast: Broadcast<Subscriber>,
    clients: Vec<(i64, Rc<RefCell<Client>>)>,
}

impl World {
    fn after(&self, at: i64) -> Vec<Entry> {
        self.history.iter().filter(|entry| entry.0 > at).copied().collect()
    }

    fn catch_up(&mut self, n: usize) {
        let Some((_, client)) = self.clients.get(n).cloned() else { return };
        let Some(mut at) = client.borrow().alone_at else { return };
        if let Some((next, _)) = self.after(at).first().copied() {
            let whole = self.after(at).into_iter().take_while(|entry| entry.0 == next);
            client.borrow_mut().received.extend(whole);
            at = next;
        }
        client.borrow_mut().alone_at = Some(at);
        if self.broadcast.join(at, Subscriber(client.clone())).is_ok() {
            client.borrow_mut().alone_at = None;
        }
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Write(events, gap) => {
                self.now += gap;
                self.history.extend((0..events).map(|n| (self.now, n)));
            }
            Step::Deliver => {
                let events = self.after(self.broadcast.last());
                self.broadcast.deliver(&events);
            }
            Step::Start(back, room) => {
                let at = (self.now - back).max(0);
                let client = Client { room, alone_at: Some(at), ..Client::default() };
                self.clients.push((at, Rc::new(RefCell::new(client))));
            }
            Step::Read(client, room) => {
                if let Some((_, client)) = self.clients.get(client) {
                    client.borrow_mut().room += room;
                }
            }
            Step::CatchUp(client) => self.catch_up(client),
        }
    }
}

proptest! {
    #[test]
    fn every_watcher_receives_the_history_from_its_start(steps in steps()) {
        let broadcast = Broadcast::new(0);
        let mut world = World { history: Vec::new(), now: 0, broadcast, clients: Vec::new() };
        for step in &steps {
            world.step(step);
            for (start, client) in &world.clients {
                let expected = world.after(*start);
                let received = &client.borrow().received;
                prop_assert!(expected.starts_with(received), "{received:?} of {expected:?}");
            }
        }
        // In the end each one that reads gets everything.
        for (_, client) in &world.clients {
            client.borrow_mut().room = usize::MAX;
        }
        world.step(&Step::Deliver);
        for n in 0..world.clients.len() {
            for _ in 0..=world.history.len() {
                world.catch_up(n);
            }
            let (start, client) = &world.clients[n];
            prop_assert_eq!(&client.borrow().received, &world.after(*start));
        }
    }
}
