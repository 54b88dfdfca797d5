//! The cluster that serves a keyspace.

use super::Promise::OneTenantHome;
use crate::Violation;
use std::ops::Range;
use std::time::Duration;

/// Follows a tenant between clusters, starting at cluster 0.
#[derive(Debug, Default)]
pub struct Home {
    /// The cluster that should serve the tenant. Set this before a move.
    pub destination: usize,
    current: usize,
    since: Duration,
}

impl Home {
    /// Checks that a cluster was allowed to serve a write or a linearizable read during this `call`.
    pub fn served(&mut self, cluster: usize, call: Range<Duration>) -> Result<(), Violation> {
        if cluster == self.destination && cluster != self.current {
            (self.current, self.since) = (cluster, call.end);
        }

        let is_home = cluster == self.current || call.start < self.since;
        require!(is_home, OneTenantHome, "cluster {cluster} serves it beside {}", self.current);
        Ok(())
    }
}
