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
//! | `remove ID`, `add ID` | `ok` |
//!
//! A member that has lost its directory needs a new ID: its old one plus the number of addresses. To replace member 2 of
//! three, send `remove 2` and `add 5`, and start member 5 with the same addresses.
//!
//! `drystone-raft-wal` orders the commands and keeps them on disk. `machine.rs` applies them to `drystone-mvcc` and
//! `drystone-lease`, and `watches.rs` passes the changes to `drystone-watch`. To add a command, extend `execute`.
//!
//! This program keeps the store in memory. `drystone-rocks` has an example that runs the same code on RocksDB, with `disk.rs`.

mod disk;
mod machine;
mod network;
mod watches;

use disk::{Disk, Open};
use drystone_mvcc::backend::MemBackend;
use drystone_raft_wal::raft::{ConfChange, ConfChangeKind, rand};
use drystone_raft_wal::types::text::with_sources;
use drystone_raft_wal::{DurableReplica, MemberId};
use machine::{Home, Machine};
use network::{Client, Network};
use std::convert::Infallible;
use std::error::Error;
use std::process::ExitCode;

pub(crate) type Result<T, E = Box<dyn Error + Send + Sync>> = std::result::Result<T, E>;

fn main() -> ExitCode {
    let Err(error) = run(&Vec::from_iter(std::env::args().skip(1)), None);
    eprintln!("{}", with_sources(&*error));
    ExitCode::FAILURE
}

/// With `open`, the store is on disk.
pub(crate) fn run(args: &[String], open: Option<Open>) -> Result<Infallible> {
    let (mut network, dir, mut config) = Network::start(args)?;
    let mut home = Home::Memory(MemBackend::new());
    if let Some(open) = open {
        home = Home::Disk(Disk::new(dir.as_ref(), &config.group, open)?);
        // A snapshot is only a flush here. The other two limit the memory for the log and for a slow peer.
        config.snapshot_entries = 10_000;
        config.snapshot_bytes = 24 << 20;
        config.raft.inflight_messages_max = 16;
        // A start reads whole segments of the log, and the last one twice.
        config.wal.segment_bytes = 16 << 20;
    }

    let mut replica = DurableReplica::open(dir, config, Machine::new(home)?)?;
    // A crash may have left a second store. Only now is it certain that the current one is whole.
    if let Home::Disk(disk) = &replica.machine.home {
        disk.remove_other()?;
    }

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
        Some("add" | "remove") => change_members(replica, line, client),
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

fn change_members(replica: &mut DurableReplica<Machine>, line: &str, client: Client) {
    let Some((verb, Ok(id @ 1..))) = line.split_once(' ').map(|(verb, id)| (verb, id.parse()))
    else {
        return client.respond("error: send `add ID` or `remove ID`".into());
    };
    let (member, is_added) = (MemberId(id), verb == "add");
    if replica.conf_state().voters.contains(&member) == is_added {
        return client.respond("ok".into());
    }

    let kind = if is_added { ConfChangeKind::AddNode } else { ConfChangeKind::RemoveNode };
    let change = ConfChange { id: rand::random(), kind, member, ..ConfChange::default() };
    match replica.propose_conf_change(&change) {
        Ok(()) => _ = replica.machine.waiting.insert(change.id.to_string(), client),
        Err(error) => client.respond(format!("error: {error}")),
    }
}
