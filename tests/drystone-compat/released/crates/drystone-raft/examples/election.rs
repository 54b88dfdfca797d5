//! Three replicas in one thread elect a leader and commit a command.

use drystone_raft::rand::{SeedableRng, rngs::SmallRng};
use drystone_raft::types::{ConfState, MemberId};
use drystone_raft::{Config, Recovered, Replica, Role};
use std::collections::BTreeMap;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let voters = [1, 2, 3].map(MemberId);
    let mut replicas = BTreeMap::new();
    for id in voters {
        let conf_state = ConfState { voters: voters.to_vec(), learners: Vec::new() };
        let recovered = Recovered { conf_state, ..Recovered::default() };
        replicas.insert(
            id,
            Replica::new(Config::new(id), recovered, Box::new(SmallRng::seed_from_u64(id.0)))?,
        );
    }
    let mut command = Some("a=1");
    for tick in 0..100 {
        let mut messages = Vec::new();
        for (id, replica) in &mut replicas {
            replica.tick();
            if replica.role() == Role::Leader
                && let Some(command) = command.take()
            {
                replica.propose(command.into())?;
            }
            while let Some(ready) = replica.ready() {
                // A real program syncs `ready.entries` and `ready.hard_state` before this.
                replica.log_persisted(ready.number);
                messages.extend(ready.messages.into_iter().chain(ready.messages_after_persist));
                for entry in ready.committed {
                    eprintln!("tick {tick}: {id} applies {:?}", entry.data);
                    replica.applied_to(entry.index);
                }
            }
        }
        for message in messages {
            replicas.get_mut(&message.to).ok_or("no such replica")?.step(message)?;
        }
    }
    Ok(())
}
