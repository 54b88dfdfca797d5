//! Finds out which members serve.

use crate::operator::clients::Clients;
use crate::operator::cluster::Operator;
use futures::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A cluster that keeps losing its leader still completes a write now and then.
const WRITES_IN_A_ROW: usize = 3;
/// Longer than the servers' own request timeout, so that they decide when a write has failed.
const WRITE_MAX: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(250);
/// Longer than any probe.
const DAY: Duration = Duration::from_secs(86_400);

impl Operator {
    /// Returns the last error of each member that does not begin to serve within `patience`.
    pub(super) async fn probe(
        &mut self,
        members: &[usize],
        patience: Duration,
    ) -> anyhow::Result<BTreeMap<usize, String>> {
        // On slow disks, the probes would queue behind the background load.
        self.load.shutdown().await;
        let (begun, clients) = (Instant::now(), self.clients.clone());
        let probe = async |n: &usize| loop {
            let error = serves(&clients, *n).await.err()?;
            if begun.elapsed() > patience {
                return Some((*n, error.to_string()));
            }
            sleep(PAUSE).await;
        };
        let failures = tokio::select! {
            failures = join_all(members.iter().map(&probe)) => failures,
            Err(error) = self.wait(DAY) => return Err(error),
        };

        self.supervise()?;
        self.restart_load();
        Ok(failures.into_iter().flatten().collect())
    }
}

async fn serves(clients: &Clients, n: usize) -> anyhow::Result<()> {
    let client = clients.patient(n, WRITE_MAX);
    for _ in 0..WRITES_IN_A_ROW {
        clients.write(n, &client).await?;
    }
    clients.read(n).await.map(drop)
}
