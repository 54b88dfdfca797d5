//! A map that processes replicate: `replicated_map GROUP ID DIR ADDRESS…`, where member 1 has the first address.
//!
//! A client sends any member one line: `set KEY VALUE`, `get KEY` or `leader`. There is no authentication.

#[path = "store/network.rs"]
mod network;

use drystone_raft_wal::raft::rand;
use drystone_raft_wal::types::text::with_sources;
use drystone_raft_wal::{Bytes, DurableReplica, Entry, StateMachine};
use network::{Client, Network};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::error::Error;
use std::io;
use std::process::ExitCode;

type Result<T, E = Box<dyn Error + Send + Sync>> = std::result::Result<T, E>;

#[derive(Default)]
struct Map {
    pairs: BTreeMap<String, String>,
    /// This member's clients, by the ids of their commands. Not replicated.
    waiting: BTreeMap<String, Client>,
}

impl StateMachine for Map {
    /// Reads go through the log too, which makes them linearizable.
    fn apply(&mut self, entry: &Entry) {
        let command = String::from_utf8_lossy(&entry.data);
        let words: Vec<&str> = command.splitn(4, ' ').collect();
        let answer = match words[1..] {
            ["set", key, value] => {
                self.pairs.insert(key.into(), value.into());
                "ok"
            }
            ["get", key] => self.pairs.get(key).map_or("", String::as_str),
            _ => "error: send `set KEY VALUE`, `get KEY` or `leader`",
        };
        if let Some(client) = self.waiting.remove(words[0]) {
            client.respond(answer.into());
        }
    }

    fn snapshot(&self) -> Bytes {
        String::from_iter(self.pairs.iter().map(|(key, value)| format!("{key} {value}\n"))).into()
    }

    fn restore(&mut self, snapshot: Bytes) -> io::Result<()> {
        let lines = str::from_utf8(&snapshot).map_err(io::Error::other)?.lines();
        let pairs = lines.filter_map(|line| line.split_once(' '));
        self.pairs = pairs.map(|(key, value)| (key.into(), value.into())).collect();
        Ok(())
    }
}

fn main() -> ExitCode {
    let Err(error) = run(&Vec::from_iter(std::env::args().skip(1)));
    eprintln!("{}", with_sources(&*error));
    ExitCode::FAILURE
}

pub(crate) fn run(args: &[String]) -> Result<Infallible> {
    let (mut network, dir, config) = Network::start(args)?;
    let mut replica = DurableReplica::open(dir, config, Map::default())?;
    loop {
        for (line, client) in network.receive(&mut replica)? {
            handle(&mut replica, &line, client);
        }
        replica.advance(|message| network.send(&message))?;
        replica.machine.waiting.retain(|_, client| client.is_waiting());
    }
}

fn handle(replica: &mut DurableReplica<Map>, line: &str, client: Client) {
    if line == "leader" {
        return client
            .respond(replica.leader().map_or("error: none".into(), |id| id.0.to_string()));
    }

    let id = rand::random::<u64>().to_string();
    match replica.propose(format!("{id} {line}")) {
        Ok(()) => _ = replica.machine.waiting.insert(id, client),
        Err(error) => client.respond(format!("error: {error}")),
    }
}
