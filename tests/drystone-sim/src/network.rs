//! The links between members, and between clients and members.

use crate::clock::Micros;
use crate::knobs::Knobs;
use crate::random::{Draw, Purpose, stream};
use rand::RngExt;
use rand::rngs::StdRng;
use std::collections::BTreeMap;

/// Machines that a run has at most, also those that are gone.
pub(crate) const HOSTS_MAX: usize = 24;

/// What becomes of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// It arrives at these times, once each.
    Arrives(Vec<Micros>),
    /// It is lost.
    Lost,
}

/// What a link does to messages that carry data, while small ones pass.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LargeMessages {
    Dropped,
    /// They arrive bit by bit, for this long.
    Delayed(Micros),
}

/// Faults of the network, each until a time.
#[derive(Debug)]
pub(crate) struct Network {
    rng: StdRng,
    link_us: (u64, u64),
    client_us: (u64, u64),
    /// Until when nothing passes from one to another, by `from * HOSTS_MAX + to`.
    cut_until: Vec<Micros>,
    /// Until when what passes is held back.
    held_until: Vec<Micros>,
    limits: BTreeMap<usize, (LargeMessages, Micros)>,
    /// Until when a delayed message is arriving at each host.
    arriving_until: Vec<Micros>,
    clients_cut_until: Vec<Micros>,
    base_loss: u32,
    base_duplicate: u32,
    loss: (u32, Micros),
    duplicate: (u32, Micros),
    delay: (Micros, Micros),
}

impl Network {
    pub(crate) fn new(seed: u64, knobs: &Knobs) -> Self {
        Self {
            rng: stream(seed, Purpose::Network),
            link_us: knobs.link_us,
            client_us: knobs.client_us,
            cut_until: vec![0; HOSTS_MAX * HOSTS_MAX],
            held_until: vec![0; HOSTS_MAX * HOSTS_MAX],
            limits: BTreeMap::new(),
            arriving_until: vec![0; HOSTS_MAX],
            clients_cut_until: vec![0; HOSTS_MAX],
            base_loss: knobs.loss_percent,
            base_duplicate: knobs.duplicate_percent,
            loss: (0, 0),
            duplicate: (0, 0),
            delay: (0, 0),
        }
    }

    /// All faults end, also those that are there from the start.
    pub(crate) fn heal(&mut self) {
        self.cut_until.fill(0);
        self.held_until.fill(0);
        self.limits.clear();
        self.clients_cut_until.fill(0);
        (self.base_loss, self.base_duplicate) = (0, 0);
        (self.loss, self.duplicate, self.delay) = ((0, 0), (0, 0), (0, 0));
    }

    /// When the last fault that loses or delays messages ends.
    pub(crate) fn faulty_until(&self) -> Micros {
        let loss = if self.base_loss > 0 { Micros::MAX } else { self.loss.1 };
        let limits = self.limits.values().map(|(_, until)| until);
        let links = self.cut_until.iter().chain(&self.held_until).chain(limits);
        links.copied().fold(loss.max(self.delay.1), Micros::max)
    }

    pub(crate) fn set_link(&mut self, link_us: (u64, u64)) {
        self.link_us = link_us;
    }

    fn link(&self, from: usize, to: usize) -> usize {
        from * HOSTS_MAX + to
    }

    /// True while nothing passes from one to another.
    pub(crate) fn is_cut(&self, from: usize, to: usize, now: Micros) -> bool {
        now < self.cut_until[self.link(from, to)]
    }

    pub(crate) fn cut(&mut self, from: usize, to: usize, until: Micros) {
        let link = self.link(from, to);
        self.cut_until[link] = self.cut_until[link].max(until);
    }

    pub(crate) fn hold(&mut self, from: usize, to: usize, until: Micros) {
        let link = self.link(from, to);
        self.held_until[link] = self.held_until[link].max(until);
    }

    pub(crate) fn limit(&mut self, from: usize, to: usize, large: LargeMessages, until: Micros) {
        self.limits.insert(self.link(from, to), (large, until));
    }

    /// Changes the fate of a large message by the limit of its link.
    pub(crate) fn fate_if_large(
        &mut self,
        from: usize,
        to: usize,
        now: Micros,
        fate: Fate,
    ) -> Fate {
        match self.limits.get(&self.link(from, to)).filter(|(_, until)| now < *until) {
            None => fate,
            Some((LargeMessages::Dropped, _)) => Fate::Lost,
            Some((LargeMessages::Delayed(span), _)) => {
                self.arriving_until[to] = now + span;
                Fate::Arrives(vec![now + span])
            }
        }
    }

    /// A count that grows while a large message is arriving at a host.
    pub(crate) fn bytes_arrived(&self, host: usize, now: Micros) -> u64 {
        now.min(self.arriving_until[host])
    }

    pub(crate) fn cut_clients(&mut self, member: usize, until: Micros) {
        self.clients_cut_until[member] = self.clients_cut_until[member].max(until);
    }

    pub(crate) fn lose(&mut self, percent: u32, until: Micros) {
        self.loss = (percent, until);
    }

    pub(crate) fn duplicate(&mut self, percent: u32, until: Micros) {
        self.duplicate = (percent, until);
    }

    pub(crate) fn delay(&mut self, extra: Micros, until: Micros) {
        self.delay = (extra, until);
    }

    /// Decides over a message between members. `once` is for those that a connection carries
    /// once or not at all, because they are no part of what raft survives twice: a transport
    /// over TCP repeats nothing by itself.
    pub(crate) fn fate(&mut self, from: usize, to: usize, now: Micros, once: bool) -> Fate {
        let link = self.link(from, to);
        let active = |(amount, until): (u32, Micros)| if now < until { amount } else { 0 };
        let loss = self.base_loss.max(active(self.loss));
        if now < self.cut_until[link] || self.rng.percent(loss) {
            return Fate::Lost;
        }
        let duplicate = self.base_duplicate.max(active(self.duplicate));
        let copies = if !once && self.rng.percent(duplicate) { 2 } else { 1 };
        let extra = if now < self.delay.1 { self.delay.0 } else { 0 };
        let arrivals = (0..copies).map(|_| {
            let travel = self.rng.random_range(self.link_us.0..=self.link_us.1);
            let extra = if extra > 0 { self.rng.random_range(0..=extra) } else { 0 };
            let held = self.held_until[link];
            // What was held back comes in one rush, in any order.
            if now < held { held + travel / 8 } else { now + travel + extra }
        });
        Fate::Arrives(arrivals.collect())
    }

    /// When something that travels between a client and a member arrives; `None` while they
    /// are cut off.
    pub(crate) fn client(&mut self, member: usize, now: Micros) -> Option<Micros> {
        if self.is_client_cut(member, now) {
            return None;
        }
        Some(now + self.rng.random_range(self.client_us.0..=self.client_us.1))
    }

    pub(crate) fn is_client_cut(&self, member: usize, now: Micros) -> bool {
        now < self.clients_cut_until[member]
    }

    /// When clients reach the member again.
    pub(crate) fn clients_back_at(&self, member: usize) -> Micros {
        self.clients_cut_until[member]
    }
}
