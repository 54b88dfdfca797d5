//! Clusters whose syncs take longer than an election timeout.

use crate::bench::{ELECTION, PATIENCE};
use bytes::Bytes;
use drystone_member::{Append, Node, NodeConfig, Work};
use drystone_raft::{Config, Message, MessageKind, Recovered, Replica};
use drystone_types::{ConfState, LogIndex, MemberId, Term};
use rand::SeedableRng;
use rand::rngs::StdRng;

const HUNG: usize = usize::MAX;

struct Member {
    node: Node<u64>,
    sync_ticks: usize,
    applies: bool,
    committed: LogIndex,
    /// A member whose messages it does not get.
    deaf_to: Option<MemberId>,
    /// Entries with data pass only between members of one zone.
    zone: usize,
    /// Like etcd, it adds nothing to its responses to heartbeats.
    is_etcd: bool,
    /// The batch that is being synced, and for how many ticks.
    syncing: (Vec<Append>, usize),
    queued: Vec<Append>,
}

impl Member {
    /// Does all work that takes no time. Returns false if there was none.
    fn work(&mut self, sent: &mut Vec<Message>) -> bool {
        let effects = self.node.effects();
        let has_applied = !effects.apply.is_empty();
        sent.extend(effects.send.into_iter().map(|it| match it.kind {
            MessageKind::HeartbeatResponse if self.is_etcd => {
                Message { context: it.context, ..Message::new(it.kind, it.from, it.to, it.term) }
            }
            _ => it,
        }));
        self.queued.extend(effects.append);
        for work in effects.apply {
            if let Work::Entries(entries) = work {
                self.committed = entries.last().unwrap().index;
            }
        }
        if self.applies {
            self.node.applied(self.committed);
        }

        if self.syncing.0.is_empty() {
            self.syncing = (std::mem::take(&mut self.queued), 0);
        }
        let (batch, ticks) = &mut self.syncing;
        if batch.is_empty() || *ticks < self.sync_ticks && batch.iter().any(|it| it.must_sync) {
            return has_applied;
        }
        self.node.persisted(batch.last().unwrap().number);
        sent.extend(batch.drain(..).flat_map(|append| append.then_send));
        true
    }
}

struct Cluster(Vec<Member>);

impl Cluster {
    /// Elects a leader on fast disks, then slows them down. The leader gets the first value.
    fn slowed(seed: u64, sync_ticks: &[usize]) -> Self {
        let voters: Vec<_> = (1..=sync_ticks.len() as u64).map(MemberId).collect();
        let start = |id: &MemberId| {
            let conf_state = ConfState { voters: voters.clone(), learners: Vec::new() };
            let recovered = Recovered { conf_state, ..Recovered::default() };
            let rng = Box::new(StdRng::seed_from_u64(10 * seed + id.0));
            let mut replica = Replica::new(Config::new(*id), recovered, rng).unwrap();
            replica.set_fast_failover(seed.is_multiple_of(2));
            let node = Node::new(NodeConfig::default(), replica, LogIndex(0), LogIndex(0));
            Member {
                node,
                sync_ticks: 0,
                applies: true,
                committed: LogIndex(0),
                deaf_to: None,
                zone: 0,
                is_etcd: false,
                syncing: Default::default(),
                queued: Vec::new(),
            }
        };
        let mut cluster = Self(voters.iter().map(start).collect());
        cluster.0[0].node.campaign();
        cluster.write_for(ELECTION);
        assert_eq!(cluster.leader(), Some((0, Term(1))));

        for (member, ticks) in cluster.0.iter_mut().zip(sync_ticks) {
            member.sync_ticks = *ticks;
        }
        cluster
    }

    fn leader(&self) -> Option<(usize, Term)> {
        let all = self.0.iter().map(|member| member.node.leadership()).enumerate();
        all.filter(|(_, it)| it.is_leader).map(|(n, it)| (n, it.term)).max_by_key(|(_, term)| *term)
    }

    fn cut(&mut self, one: usize, other: usize) {
        for (member, peer) in [(one, other), (other, one)] {
            self.0[member].deaf_to = Some(MemberId(peer as u64 + 1));
            self.0[member].node.set_unreachable_voters(1);
        }
    }

    fn committed(&self) -> u64 {
        self.0.iter().map(|member| member.node.committed().0).max().unwrap()
    }

    /// Proposes one entry per tick. Returns the number of entries committed meanwhile.
    fn write_for(&mut self, ticks: usize) -> u64 {
        let before = self.committed();
        for _ in 0..ticks {
            if let Some((leader, _)) = self.leader() {
                let _ = self.0[leader].node.propose(Bytes::from_static(b"x"));
            }
            self.settle();
            for member in &mut self.0 {
                member.syncing.1 += 1;
                member.node.tick();
            }
            self.settle();
        }
        self.committed() - before
    }

    fn settle(&mut self) {
        loop {
            let mut sent = Vec::new();
            for member in &mut self.0 {
                while member.work(&mut sent) {}
            }
            if sent.is_empty() {
                return;
            }
            for message in sent {
                let zone_of =
                    |id| self.0.iter().find(|it| it.node.status().id == id).map(|it| it.zone);
                let is_large = message.entries.iter().any(|entry| !entry.data.is_empty());
                if is_large && zone_of(message.from) != zone_of(message.to) {
                    continue;
                }
                if let Some(to) = self.0.iter_mut().find(|it| it.node.status().id == message.to)
                    && to.deaf_to != Some(message.from)
                {
                    to.node.receive(message).unwrap();
                }
            }
        }
    }
}

#[test]
fn a_slow_leader_stays_unless_a_quorum_of_the_others_is_much_faster() {
    for syncs in [
        &[13, 13, 13][..],
        &[40, 40, 40],
        &[13, 7, 9],
        &[20, 0, 20],
        &[20, 0, HUNG],
        &[20, 0],
        &[20, 0, 0, 20, 20],
    ] {
        let mut cluster = Cluster::slowed(0, syncs);
        assert!(cluster.write_for(300) >= 200, "{syncs:?}");
        assert_eq!(cluster.leader(), Some((0, Term(1))), "{syncs:?}");
    }
}

#[test]
fn a_leader_stays_if_its_followers_end_a_very_long_sync_just_before_it() {
    let mut cluster = Cluster::slowed(0, &[133, 130, 130]);
    cluster.write_for(200);
    assert_eq!(cluster.leader(), Some((0, Term(1))));
}

#[test]
fn a_leader_stays_while_every_member_applies_a_long_entry() {
    let mut cluster = Cluster::slowed(0, &[0, 0, 0]);
    cluster.0.iter_mut().for_each(|member| member.applies = false);
    cluster.write_for(10 * ELECTION);
    assert_eq!(cluster.leader(), Some((0, Term(1))));
}

#[test]
fn fast_followers_replace_a_hung_leader_after_the_patience() {
    for (syncs, applies) in
        [(&[HUNG, 0, 0][..], true), (&[HUNG, 0, 0, 0, HUNG], true), (&[0, 0, 0], false)]
    {
        let mut cluster = Cluster::slowed(0, syncs);
        cluster.0[0].applies = applies;
        cluster.write_for(PATIENCE + 1);
        assert!(matches!(cluster.leader(), Some((1..=3, Term(2)))), "{syncs:?}");
    }
}

#[test]
fn slow_followers_replace_a_leader_that_hangs_or_dies() {
    for syncs in [
        &[HUNG, 13, 13][..],
        &[HUNG, 30, 30],
        &[HUNG, 17, 29],
        &[HUNG, 0, 30],
        &[HUNG, 0, 0, 30, 30],
        &[HUNG, 20, 20, 20, 20],
    ] {
        for seed in 0..8 {
            let mut cluster = Cluster::slowed(seed, syncs);
            if seed < 4 {
                cluster.0.remove(0);
            }
            cluster.write_for(50 * ELECTION);

            let leader = cluster.leader().unwrap_or_else(|| panic!("{syncs:?}, seed {seed}"));
            assert_ne!(cluster.0[leader.0].sync_ticks, HUNG, "{syncs:?}, seed {seed}");
            assert!(cluster.write_for(100) >= 60, "{syncs:?}, seed {seed}");
            assert_eq!(cluster.leader(), Some(leader), "{syncs:?}, seed {seed}");
        }
    }
}

#[test]
fn recurring_stalls_within_the_patience_cause_no_election() {
    for (ticks, is_apply) in (ELECTION - 2..=PATIENCE).flat_map(|it| [(it, false), (it, true)]) {
        let mut cluster = Cluster::slowed(0, &[0, 0, 0]);
        for member in [0, 1, 2].repeat(3) {
            let stalled = &mut cluster.0[member];
            (stalled.sync_ticks, stalled.applies) =
                if is_apply { (0, false) } else { (HUNG, true) };
            cluster.write_for(ticks);
            (cluster.0[member].sync_ticks, cluster.0[member].applies) = (0, true);
            cluster.write_for(8 * ELECTION);
        }
        assert_eq!(cluster.leader(), Some((0, Term(1))), "{ticks} {is_apply}");
    }
}

#[test]
fn a_leader_that_does_not_apply_hands_over_if_the_only_follower_needs_its_vote() {
    for sync_ticks in [0, 4] {
        let mut cluster = Cluster::slowed(0, &[sync_ticks; 3]);
        cluster.0.pop();
        cluster.0[1].node.set_unreachable_voters(1);
        cluster.0[0].applies = false;
        cluster.write_for(5 * ELECTION);
        assert_eq!(cluster.leader(), Some((1, Term(2))), "{sync_ticks}");
    }
}

#[test]
fn a_leader_of_hung_followers_hands_over_to_one_that_reaches_a_working_majority() {
    let five = &[0, 0, 0, HUNG, HUNG][..];
    for syncs in [five, &[0, 0, 0, HUNG], &[0, 0, 0, 0, HUNG, HUNG, HUNG]] {
        for (seed, is_one_way) in (0..10).flat_map(|seed| [(seed, false), (seed, true)]) {
            let mut cluster = Cluster::slowed(seed, syncs);
            cluster.cut(0, 1);
            if is_one_way {
                cluster.0[0].deaf_to = None;
            }
            cluster.write_for(2 * PATIENCE + ELECTION);

            let case = format!("{syncs:?}, seed {seed}, one way: {is_one_way}");
            assert!(matches!(cluster.leader(), Some((2..=3, Term(2)))), "{case}");
            assert!(cluster.write_for(100) >= 100, "{case}");
        }
    }
}

#[test]
fn a_leader_of_slow_followers_stays_when_a_fast_one_goes_silent() {
    for (seed, ticks) in (0..4).flat_map(|seed| [12, 20, 35, 60, HUNG].map(|it| (seed, it))) {
        let mut cluster = Cluster::slowed(seed, &[0, 0, ticks, ticks, 0]);
        // The others still have their connections to it.
        cluster.0.pop();
        cluster.write_for(20 * ELECTION);
        assert_eq!(cluster.leader(), Some((0, Term(1))), "seed {seed}, syncs of {ticks} ticks");
    }
}

#[test]
fn a_leader_stays_while_its_entry_is_arriving_at_the_majority() {
    for (etcd, is_one_unseen) in [(Some(2), false), (Some(1), true), (None, true)] {
        let mut cluster = Cluster::slowed(0, &[0; 5]);
        cluster.0[2..].iter_mut().for_each(|member| member.zone = 1);
        etcd.into_iter().for_each(|n: usize| cluster.0[n].is_etcd = true);
        if is_one_unseen {
            cluster.cut(0, 4);
        }

        for bytes in 0..10 * ELECTION as u64 {
            cluster.0.iter_mut().for_each(|member| member.node.set_bytes_arrived(bytes));
            assert_eq!(cluster.write_for(1), 0);
        }
        assert_eq!(cluster.leader(), Some((0, Term(1))));
    }
}

#[test]
fn leadership_leaves_a_minority_zone_although_the_majority_has_slow_disks() {
    for (seed, sync_ticks) in (0..10).flat_map(|seed| (1..=12).map(move |ticks| (seed, ticks))) {
        let mut cluster = Cluster::slowed(seed, &[0, 0, 0, sync_ticks, sync_ticks]);
        cluster.write_for(3 * ELECTION);
        cluster.0[..2].iter_mut().for_each(|member| member.zone = 1);

        let has_left = |cluster: &mut Cluster| {
            cluster.write_for(1);
            cluster.leader().is_some_and(|(leader, _)| leader >= 2)
        };
        // Slower followers join the challenge too late, until failed elections have lengthened the patience.
        let timeouts = if sync_ticks <= 8 { 4 } else { 30 };
        let is_in_time = (0..timeouts * ELECTION).any(|_| has_left(&mut cluster));
        assert!(is_in_time, "seed {seed}, syncs of {sync_ticks} ticks");
    }
}

#[test]
fn a_leader_that_cannot_vote_stays_if_its_followers_cannot_reach_each_other() {
    let mut cluster = Cluster::slowed(0, &[HUNG, 0, 0]);
    cluster.cut(1, 2);
    cluster.write_for(10 * ELECTION);
    assert_eq!(cluster.leader(), Some((0, Term(1))));
}

#[test]
fn a_leader_with_a_hung_log_hands_over_although_one_follower_does_not_apply() {
    let mut cluster = Cluster::slowed(0, &[HUNG, 0, 0]);
    cluster.0[2].applies = false;
    cluster.write_for(2 * ELECTION);
    assert_eq!(cluster.leader(), Some((1, Term(2))));
}

#[test]
fn leadership_leaves_a_minority_zone_whose_large_packets_are_dropped() {
    for (seed, members) in (0..20).flat_map(|seed| [(seed, 5), (seed, 7)]) {
        let mut cluster = Cluster::slowed(seed, &vec![0; members]);
        cluster.0[..members / 2].iter_mut().for_each(|member| member.zone = 1);
        cluster.write_for(3 * ELECTION);

        let (leader, term) = cluster.leader().unwrap();
        assert_eq!((cluster.0[leader].zone, term), (0, Term(2)), "seed {seed}");
        assert!(cluster.write_for(10) >= 10, "seed {seed}");
    }
}
