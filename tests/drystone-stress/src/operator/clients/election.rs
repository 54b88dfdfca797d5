//! Candidates that elect a leader as client-go does: through a Lease object, without an etcd lease.
//!
//! Their identities are stable, like the names of nodes. So an old record may name today's standby, which then leads
//! at once.

use super::{Clients, RETRY_PAUSE};
use bytes::Bytes;
use drystone_client::Client;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::sleep;

/// Every backup has this Lease, with one of the candidates' names.
pub(super) const OLD_LEASE: &str = "/registry/leases/kube-system/vip";
/// The first backup lacks this Lease. Only a Namespace object shows that its prefix is an API server's.
pub(super) const NEW_LEASE: &str = "/k8s/leases/kube-system/vip";
const NAMESPACE: &str = "/k8s/namespaces/kube-system";
/// A standby takes over when it has seen the same record for this long.
const LEASE_DURATION: Duration = Duration::from_secs(6);
/// A leader stops when its last renewal is this old.
const RENEW_DEADLINE: Duration = Duration::from_secs(4);
const RETRY_PERIOD: Duration = Duration::from_millis(700);
/// A leader steps down after one renewal in so many, so that backups name both candidates.
const RESIGN_ODDS: u32 = 8;

struct Candidate {
    key: &'static str,
    number: usize,
    /// The last record that it has read, and when it first saw that record.
    observed: (Bytes, Duration),
}

impl Clients {
    pub(in crate::operator) async fn add_namespace(&self) -> anyhow::Result<()> {
        let object = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "kube-system" } });
        self.of(0).kv().put(NAMESPACE, object.to_string()).await?;
        Ok(())
    }

    /// Call this before a recovery or an offline restore, which cannot know the last leaders.
    pub(in crate::operator) fn forget_leaders(&self) {
        self.state().elections.clear();
    }

    pub(super) async fn campaign(self, key: &'static str, number: usize) {
        let mut candidate = Candidate { key, number, observed: Default::default() };
        for member in self.turns(number) {
            let client = self.of(member);
            while self.acquire_or_renew(&mut candidate, member, &client).await.is_ok() {
                sleep(RETRY_PERIOD).await;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn acquire_or_renew(
        &self,
        candidate: &mut Candidate,
        member: usize,
        client: &Client,
    ) -> anyhow::Result<()> {
        self.ensure_current(member)?;
        let key = candidate.key;
        let kv = client.kv();
        let found = kv.get(key).await?.unwrap_or_default();
        self.ensure_current(member)?;

        let now = self.epoch.elapsed();
        if candidate.observed.0 != found.value {
            candidate.observed = (found.value.clone(), now);
        }
        let record: Value = serde_json::from_slice(&found.value).unwrap_or_default();
        let holder = record["spec"]["holderIdentity"].as_str().unwrap_or_default();
        let identity = format!("node-{}", candidate.number);
        let has_expired = now >= candidate.observed.1 + LEASE_DURATION;
        if holder != identity && !holder.is_empty() && !has_expired {
            return Ok(());
        }

        let resigns = holder == identity && rand::random_ratio(1, RESIGN_ODDS);
        if resigns {
            self.state().election(key).resign(candidate.number);
        }
        let next = lease_object(if resigns { "" } else { &identity }, now);
        let is_unchanged = kv.compare(key).mod_revision().eq(found.mod_revision);
        let response = kv.txn().when(is_unchanged).then(kv.put(key, next)).await?;
        self.ensure_current(member)?;

        if resigns {
            // This gives the standby its turn.
            sleep(RETRY_PERIOD).await;
        } else if response.succeeded {
            let term = self.epoch.elapsed()..now + RENEW_DEADLINE;
            self.judge("terms", |state| state.election(key).lead(candidate.number, term))?;
        }
        Ok(())
    }
}

fn lease_object(holder: &str, now: Duration) -> String {
    let object = json!({
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": { "namespace": "kube-system", "name": "vip" },
        "spec": { "holderIdentity": holder, "renewTime": format!("{now:?}") },
    });
    object.to_string()
}
