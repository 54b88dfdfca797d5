//! The load of [`client_load`] while members are killed and cut off.

use super::in_network;
use crate::client_load;
use crate::operator::cluster::{Operator, Setup};
use crate::operator::network::Cut;
use crate::operator::plan::{Fault, Step, Who};
use crate::options::Server;
use crate::report::Report;
use drystone_client::Client;
use std::time::Duration;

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
/// What kept it from being done; what it found is in the [`Report`].
pub fn run_client(server: &Server, rounds: usize) -> anyhow::Result<Report> {
    let setup = Setup::new(&server.program()?, MEMBERS, &server.flags);
    in_network(setup, async |operator, report| {
        let config = operator.clients.config(&operator.members());
        let clients = (0..CLIENTS).map(|_| Ok(Client::new(config.clone())?.kv()));
        let clients = clients.collect::<anyhow::Result<Vec<_>>>()?;
        let counts = client_load::run(&clients, CALL_PAUSE, faults(operator, rounds)).await?;
        report.lines.push(format!("{counts:#?}"));
        Ok(())
    })
}

async fn faults(operator: &mut Operator, rounds: usize) -> anyhow::Result<()> {
    for (round, member) in (1..=rounds).flat_map(|round| (0..MEMBERS).map(move |n| (round, n))) {
        eprintln!("client: round {round} of {rounds}, faults of member {member}");
        // The member that was isolated no longer leads, so the next one is killed.
        let cuts = [Cut::Clients, Cut::Isolated].map(|cut| (member, Fault::Cut(cut)));
        for (n, fault) in cuts.into_iter().chain([((member + 1) % MEMBERS, Fault::KILL)]) {
            let fault = Step::Fault(Who::Member(n), fault);
            let resume = Step::Resume(Who::Member(n));
            operator.steps(&[Step::Wait(CALM), fault, Step::Wait(FAULT), resume]).await?;
        }
    }
    Ok(())
}
