//! The load of [`client_load`] while members are killed and cut off.

use super::environment::Environment;
use super::in_sandbox;
use super::rules::Cut;
use crate::client_load::{self, Counts};
use crate::options::Server;
use anyhow::Context as _;
use drystone_client::{Client, Config};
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
    in_sandbox(MEMBERS, async |sandbox, dir| {
        let program = server.program()?;
        let launch = server.launch(MEMBERS, &[]);
        let mut environment = Environment::start(sandbox, &program, &launch, dir.path()).await?;
        let config = Config::parse(environment.cluster.endpoints())?;
        let clients = (0..CLIENTS).map(|_| Ok(Client::new(config.clone())?.kv()));
        let clients = clients.collect::<anyhow::Result<Vec<_>>>()?;
        let counts = client_load::run(&clients, CALL_PAUSE, faults(&mut environment, rounds)).await;
        counts.with_context(|| environment.cluster.logs())
    })
}

async fn faults(environment: &mut Environment, rounds: usize) -> anyhow::Result<()> {
    for (round, member) in (1..=rounds).flat_map(|round| (0..MEMBERS).map(move |n| (round, n))) {
        eprintln!("client: round {round} of {rounds}, faults of {}", environment.name(member));
        for cut in [Some(Cut::Clients(member)), Some(Cut::Isolated(member)), None] {
            sleep(CALM).await;
            if let Some(cut) = cut {
                environment.sandbox.network.cut(cut)?;
                sleep(FAULT).await;
                environment.sandbox.network.restore(cut)?;
            } else {
                // The member that was isolated no longer leads, so the next one is killed.
                let next = (member + 1) % MEMBERS;
                environment.cluster.member_mut(next).stop(Stop::Kill).await?;
                sleep(FAULT).await;
                environment.start_again(&[next])?;
            }
        }
    }
    Ok(())
}
