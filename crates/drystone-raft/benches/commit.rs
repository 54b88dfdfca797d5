//! 256 proposals until all replicas have applied them, without disk or network.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on has failed")]

use criterion::{BatchSize, Criterion};
use drystone_raft::{Config, Recovered, Replica};
use drystone_types::{ConfState, MemberId};
use rand::{SeedableRng, rngs::SmallRng};

const PROPOSALS: usize = 256;

/// Delivers all messages, and returns the number of entries that were applied.
fn settle(group: &mut [Replica]) -> usize {
    let mut applied = 0;
    while let Some((ready, replica)) = group.iter_mut().find_map(|it| Some((it.ready()?, it))) {
        replica.log_persisted(ready.number);
        applied += ready.committed.len();
        ready.committed.iter().for_each(|entry| replica.applied_to(entry.index));
        for message in ready.messages.into_iter().chain(ready.messages_after_persist) {
            group.iter_mut().find(|it| it.id() == message.to).unwrap().step(message).unwrap();
        }
    }
    applied
}

fn elected(replicas: u64) -> Vec<Replica> {
    let conf_state = ConfState { voters: (1..=replicas).map(MemberId).collect(), learners: vec![] };
    let mut group = Vec::from_iter(conf_state.voters.iter().map(|id| {
        let recovered = Recovered { conf_state: conf_state.clone(), ..Recovered::default() };
        Replica::new(Config::new(*id), recovered, Box::new(SmallRng::seed_from_u64(1))).unwrap()
    }));
    group[0].campaign().unwrap();
    settle(&mut group);
    group
}

fn main() {
    let mut criterion = Criterion::default().configure_from_args();
    let commit = |group: &mut Vec<Replica>| {
        for _ in 0..PROPOSALS {
            group[0].propose(vec![7; 256].into()).unwrap();
        }
        assert_eq!(settle(group), PROPOSALS * group.len());
    };
    for replicas in [1, 3, 5] {
        criterion.bench_function(&format!("commit/{replicas}"), |bencher| {
            bencher.iter_batched_ref(|| elected(replicas), commit, BatchSize::LargeInput);
        });
    }
}
