//! Everything that a snapshot must carry over, as a client sees it.

use crate::members::{events_until, everything, watch_from};
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;

/// One line for each hash, pair, event, lease, user and role.
pub(super) struct Contents(Vec<String>);

impl Contents {
    /// Reads a server. `revisions` ascend; they are hashed, and the history between them is read.
    pub(super) async fn read(client: &Client, revisions: &[i64]) -> anyhow::Result<Contents> {
        let mut lines = Vec::new();
        for &revision in revisions {
            let found = client.hash_kv(pb::HashKvRequest { revision }).await?;
            let hash = found.hash;
            let compacted = found.compact_revision;
            lines.push(format!("hash {hash} at revision {revision}, compacted at {compacted}"));
        }
        lines.extend(client.range(everything()).await?.kvs.iter().map(|pair| format!("{pair:?}")));
        let (first, last) = revisions.first().zip(revisions.last()).context("no revisions")?;
        let events = events_until(&mut watch_from(client, *first, false), *last).await?;
        lines.extend(events.iter().map(|event| format!("{event:?}")));

        let mut leases = client.lease_leases(pb::LeaseLeasesRequest {}).await?.leases;
        leases.sort_by_key(|lease| lease.id);
        for pb::LeaseStatus { id } in leases {
            let request = pb::LeaseTimeToLiveRequest { id, keys: true };
            let mut lease = client.lease_time_to_live(request).await?;
            lease.keys.sort();
            lines.push(format!("lease {id} of {} s with {:?}", lease.granted_ttl, lease.keys));
        }
        for name in client.user_list(pb::AuthUserListRequest {}).await?.users {
            let user = client.user_get(pb::AuthUserGetRequest { name: name.clone() }).await?;
            lines.push(format!("user {name} with {:?}", user.roles));
        }
        for name in client.role_list(pb::AuthRoleListRequest {}).await?.roles {
            let role = client.role_get(pb::AuthRoleGetRequest { role: name.clone() }).await?;
            lines.push(format!("role {name} with {:?}", role.perm));
        }
        Ok(Contents(lines))
    }

    /// Fails at the first difference.
    pub(super) fn compare(&self, restored: &Contents) -> anyhow::Result<()> {
        for n in 0..self.0.len().max(restored.0.len()) {
            let saved = self.0.get(n);
            let restored = restored.0.get(n);
            ensure!(saved == restored, "saved {saved:?}, restored {restored:?}");
        }
        Ok(())
    }
}
