//! Makes a tenant's requests wait during a restore or a move, so that a short pause fails none of them.

use super::Cluster;
use drystone_api::errors::EtcdError;
use drystone_machine::tenancy::Phase;
use drystone_machine::tenancy::Tenancy as _;
use std::time::Duration;
use tokio::time::Instant;

/// How long a request waits, and how often it checks. etcdctl times out after 5 s.
pub(crate) const HOLD_WAIT_MAX: Duration = Duration::from_secs(3);
pub(crate) const HOLD_POLL: Duration = Duration::from_millis(10);

impl Cluster {
    /// Waits until a held tenant accepts writes again.
    pub(crate) async fn outlast_hold(&self, tenant: &str) -> Result<(), EtcdError> {
        let deadline = Instant::now() + HOLD_WAIT_MAX;
        while Instant::now() < deadline {
            tokio::time::sleep(HOLD_POLL).await;
            match self.auth().tenant(tenant) {
                Some(tenant) if tenant.is_elsewhere() => return Err(EtcdError::TenantElsewhere),
                Some(tenant) if tenant.phase() != Phase::Done => {}
                _ => return Ok(()),
            }
        }
        Err(EtcdError::TenantHeld)
    }
}
