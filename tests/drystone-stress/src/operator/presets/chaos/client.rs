//! The load of [`client_load`] while members are killed and cut off.

use super::in_network;
use crate::client_load::{self, Counts};
use crate::operator::cluster::{Operator, Setup};
use crate::operator::network::{Cut, Network};
use crate::options::Server;
use drystone_client::Client;
use drystone_cluster::Stop;
use std::time::Duration;
use tokio::time::sleep;

const MEMBERS: usize = 3;
const CLIENTS: usize = 4;
const CALL_PAUSE: Duration = Duration::from_millis(20);
/// The duration of a fault, which is longer than a call's deadline and a session's TTL.
const FAULT: Duration = Duration::from_secs(7);
const CALM: Duration = Duration::from_secs(3);

/// In each round every member is killed, cut off from the others, and cut off from the clients. Blocks
/// as [`run`](super::run) does.
///
/// # Errors
/// A violation, or what kept the run from being done.
pub fn run_client(server: &Server, rounds: usize) -> anyhow::Result<Counts> {
    let mut counts = Counts::default();
    let setup = Setup::new(&server.program()?, MEMBERS, &server.flags);
    let report = in_network(setup, async |operator, network, _| {
        let config = operator.clients.config(&operator.members());
        let clients = (0..CLIENTS).map(|_| Ok(Client::new(config.clone())?.kv()));
        let clients = clients.collect::<anyhow::Result<Vec<_>>>()?;
        counts = client_load::run(&clients, CALL_PAUSE, faults(operator, network, rounds)).await?;
        Ok(())
    })?;
    anyhow::ensure!(report.faults.is_empty(), "{} {:?}", report.faults.concat(), report.kept);
    Ok(counts)
}

async fn faults(operator: &mut Operator, network: &Network, rounds: usize) -> anyhow::Result<()> {
    for (round, member) in (1..=rounds).flat_map(|round| (0..MEMBERS).map(move |n| (round, n))) {
        eprintln!("client: round {round} of {rounds}, faults of member {member}");
        for cut in [Some(Cut::Clients(member)), Some(Cut::Isolated(member)), None] {
            sleep(CALM).await;
            if let Some(cut) = cut {
                network.cut(cut)?;
                sleep(FAULT).await;
                network.restore(cut)?;
            } else {
                // The member that was isolated no longer leads, so the next one is killed.
                let next = (member + 1) % MEMBERS;
                operator.nodes[next].stop(Stop::Kill).await?;
                sleep(FAULT).await;
                operator.start(next)?;
            }
        }
    }
    Ok(())
}
