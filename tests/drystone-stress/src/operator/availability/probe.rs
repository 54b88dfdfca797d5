//! Finds out which members serve.

use crate::operator::clients::Clients;
use crate::operator::cluster::Operator;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// A cluster that keeps losing its leader still completes a write now and then.
const WRITES_IN_A_ROW: usize = 3;
/// Longer than the servers' own request timeout, so that they decide when a write has failed.
const WRITE_MAX: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(250);

impl Operator {
    /// Returns the last error of each member that does not begin to serve within `patience`.
    pub(super) async fn probe(
        &mut self,
        members: &[usize],
        patience: Duration,
    ) -> anyhow::Result<BTreeMap<usize, String>> {
        // On slow disks, the probes would queue behind the background load.
        self.load.shutdown().await;
        let begun = Instant::now();
        let mut probes = JoinSet::new();
        for n in members.iter().copied() {
            let clients = self.clients.clone();
            probes.spawn(async move {
                loop {
                    match serves(&clients, n).await {
                        Ok(()) => return None,
                        Err(error) if begun.elapsed() > patience => {
                            return Some((n, error.to_string()));
                        }
                        Err(_) => sleep(PAUSE).await,
                    }
                }
            });
        }

        let mut failures = BTreeMap::new();
        while !probes.is_empty() {
            self.wait(PAUSE).await?;
            while let Some(failure) = probes.try_join_next() {
                failures.extend(failure?);
            }
        }

        self.supervise()?;
        self.restart_load();
        Ok(failures)
    }
}

async fn serves(clients: &Clients, n: usize) -> anyhow::Result<()> {
    let client = clients.patient(n, WRITE_MAX);
    for _ in 0..WRITES_IN_A_ROW {
        clients.write(n, &client).await?;
    }
    clients.read(n).await.map(drop)
}
