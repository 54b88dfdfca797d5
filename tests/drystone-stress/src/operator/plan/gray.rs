//! Gray failures, and which combinations of them a seed gives.

use super::{Draw, Fault, Options, Plan, Step, Who};
use crate::operator::network::Cut;
use rand::RngExt as _;
use rand::seq::SliceRandom as _;
use std::time::Duration;

const ROUNDS: usize = 4;
/// Long enough for a dead client's lease to be overdue.
const CALM: Duration = Duration::from_secs(5);
/// Longer than the judge allows for a recovery.
const HOLD: Duration = Duration::from_secs(10);
/// The judge allows for so many more syncs on slow disks.
const HOLD_SYNCS: u32 = 8;

/// The steps that only plans of gray failures have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) enum Gray {
    /// Starts the clients whose requests are timed.
    Observe,
    /// Sends transactions that take several seconds to apply, through this member.
    Busy(usize),
    /// Writes as fast as the cluster can.
    Saturate,
    /// Ends all faults and the extra load.
    Heal,
    /// Stops the clients, and checks what they saw.
    Judge,
}

impl Draw {
    pub(super) fn gray_plan(mut self) -> Plan {
        self.members = self.weighted(&[(3, 2), (5, 1)]);
        let steps = (0..ROUNDS).flat_map(|_| self.gray_round()).collect();
        let options = Options { has_ballast: true, has_slow_disks: true, ..Options::default() };
        Plan { members: self.members, options, steps }
    }

    /// Faults of the network, then faults of members, then load. Any of them may be missing.
    fn gray_round(&mut self) -> Vec<Step> {
        // The first one leads.
        let mut members = Vec::from_iter(0..self.members);
        members.shuffle(&mut self.random);
        let busy = Step::Gray(Gray::Busy(members[0]));
        let saturate = Step::Gray(Gray::Saturate);

        let (cuts, faults, load) = match self.random.random_range(0..10) {
            0..2 => (vec![], vec![], Some(self.weighted(&[(busy, 2), (saturate, 1)]))),
            2..4 => (vec![], self.member_faults(&members), None),
            4 => (self.cuts(&members), vec![], None),
            _ => (self.cuts(&members), self.member_faults(&members), None),
        };
        let load = load.or_else(|| self.random.random_bool(0.15).then_some(busy));

        let mut steps = vec![Step::MoveLeader(Who::Member(members[0])), Step::Gray(Gray::Observe)];
        steps.push(Step::Wait(CALM));
        steps.extend(&cuts);
        if !cuts.is_empty() && !faults.is_empty() {
            steps.push(Step::Wait(self.seconds(0, 5)));
        }
        steps.extend(faults.iter().copied().chain(load));

        let delay = faults.iter().filter_map(sync_delay).max().unwrap_or_default();
        steps.push(Step::Wait(HOLD + HOLD_SYNCS * delay + self.seconds(0, 3)));
        steps.extend(load.is_none().then_some(Step::Probe));
        steps.extend([
            Step::Gray(Gray::Heal),
            Step::Wait(HOLD),
            Step::Gray(Gray::Judge),
            Step::Recover,
        ]);
        steps
    }

    fn victim(&mut self, members: &[usize]) -> usize {
        let follower = members[self.random.random_range(1..members.len())];
        self.weighted(&[(members[0], 3), (follower, 1)])
    }

    fn cuts(&mut self, members: &[usize]) -> Vec<Step> {
        let victim = self.victim(members);
        let others = Vec::from_iter(members.iter().copied().filter(|n| *n != victim));
        // The largest minority leaves the victim just enough votes.
        let minority = others.len() / 2;
        let some = &others[..self.weighted(&[(minority, 3), (1, 1)])];
        let with = |cut: fn(usize) -> Cut, peers: &[usize]| {
            Vec::from_iter(peers.iter().map(|peer| cut_step(victim, cut(*peer))))
        };

        self.weighted(&[
            (with(Cut::Between, some), 12),
            (with(Cut::Refused, some), 2),
            (with(Cut::Refused, &others), 1),
            (vec![cut_step(victim, Cut::Isolated)], 1),
            (vec![cut_step(victim, Cut::Inbound)], 1),
            (vec![cut_step(victim, Cut::Outbound)], 1),
            (with(Cut::LargePackets, &others), 3),
            (with(Cut::LargePackets, some), 1),
            (others.iter().map(|from| cut_step(*from, Cut::LargePackets(victim))).collect(), 1),
        ])
    }

    fn member_faults(&mut self, members: &[usize]) -> Vec<Step> {
        let victim = self.victim(members);
        let who = Who::Member(victim);
        let delay = Duration::from_millis(self.weighted(&[(700, 1), (1_300, 2)]));
        let kill = Step::Fault(who, Fault::KILL);
        let mut steps = self.weighted(&[
            (vec![Step::Fault(who, Fault::HungDisk)], 9),
            (vec![Step::Fault(who, Fault::SlowDisk(delay))], 2),
            (vec![Step::Fault(Who::All, Fault::SlowDisk(delay))], 3),
            (vec![Step::Fault(who, Fault::Pause)], 1),
            (vec![Step::Fault(Who::All, Fault::Pause)], 2),
            // A host that refuses connections, and a silent one.
            (vec![kill], 1),
            (vec![cut_step(victim, Cut::Isolated), kill], 1),
        ]);

        // Five members can lose another one.
        let last = members[members.len() - 1];
        if members.len() > 3 && last != victim && self.random.random_bool(0.3) {
            let who = Who::Member(last);
            steps.push(self.weighted(&[
                (Step::Fault(who, Fault::HungDisk), 1),
                (Step::Fault(who, Fault::Pause), 1),
            ]));
        }
        steps
    }
}

fn cut_step(member: usize, cut: Cut) -> Step {
    Step::Fault(Who::Member(member), Fault::Cut(cut))
}

fn sync_delay(step: &Step) -> Option<Duration> {
    match step {
        Step::Fault(_, Fault::SlowDisk(delay)) => Some(*delay),
        _ => None,
    }
}
