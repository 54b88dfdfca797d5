//! A durable, replicated key-value store with revisions, leases and watches.
//!
//! Run `store GROUP ID DIR ADDRESS…` for each member, where member 1 has the first address. A client sends one line to
//! any member. There is no authentication.
//!
//! | line | response |
//! |---|---|
//! | `put KEY VALUE [LEASE]`, `del KEY`, `compact REVISION` | The store's revision |
//! | `get KEY` | The value and its revision, or `none` |
//! | `grant SECONDS` | The ID of a new lease |
//! | `renew LEASE` | Its TTL. Send this to the leader |
//! | `watch PREFIX [REVISION]` | One line per change, and an empty line while there is none |
//! | `leader` | The leader's ID |
//!
//! `drystone-raft-wal` orders the commands and keeps them on disk. `machine.rs` applies them to `drystone-mvcc` and
//! `drystone-lease`, and `watches.rs` passes the changes to `drystone-watch`. To add a command, extend `execute`.

mod machine;
mod network;
mod watches;

use drystone_raft_wal::DurableReplica;
use drystone_raft_wal::raft::rand;
use drystone_raft_wal::types::text::with_sources;
use machine::Machine;
use network::{Client, Network};
use std::convert::Infallible;
use std::error::Error;
use std::process::ExitCode;

type Result<T, E = Box<dyn Error + Send + Sync>> = std::result::Result<T, E>;

fn main() -> ExitCode {
    let Err(error) = run(&Vec::from_iter(std::env::args().skip(1)));
    eprintln!("{}", with_sources(&*error));
    ExitCode::FAILURE
}

pub(crate) fn run(args: &[String]) -> Result<Infallible> {
    let (mut network, dir, config) = Network::start(args)?;
    let mut replica = DurableReplica::open(dir, config, Machine::new()?)?;
    loop {
        for (line, client) in network.receive(&mut replica)? {
            handle(&mut replica, &line, client);
        }

        let leading = (replica.leader() == Some(replica.id())).then(|| replica.term());
        replica.machine.set_leading(leading);
        for command in replica.machine.expirations() {
            // If the proposal is lost, the lessor reports the lease again.
            let _ = replica.propose(command);
        }

        // Syncs the log, sends messages, and calls `Machine::apply` for the committed entries.
        replica.advance(|message| network.send(&message))?;
        replica.machine.tidy_up()?;
    }
}

fn handle(replica: &mut DurableReplica<Machine>, line: &str, client: Client) {
    match line.split_whitespace().next() {
        Some("leader") => {
            client.respond(replica.leader().map_or("error: none".into(), |id| id.0.to_string()));
        }
        // A follower could forward it, but would not learn whether the lease had already expired.
        Some("renew") if replica.leader() != Some(replica.id()) => {
            client.respond("error: send renewals to the leader".into());
        }
        // Reads and watches go through the log too, so they never start from an old state.
        _ => {
            let request = rand::random::<u64>().to_string();
            match replica.propose(format!("{request} {line}")) {
                Ok(()) => _ = replica.machine.waiting.insert(request, client),
                Err(error) => client.respond(format!("error: {error}")),
            }
        }
    }
}
