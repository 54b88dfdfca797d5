//! Random changes, and a watcher that follows them from one server to the next.

use crate::churn::Churn;
use crate::members::{events_until, everything, watch_from};
use anyhow::ensure;
use bytes::Bytes;
use drystone_api::mvccpb::KeyValue;
use drystone_api::mvccpb::event::EventType;
use drystone_api::{authpb, etcdserverpb as pb};
use drystone_client::Client;
use rand::RngExt as _;
use rand::rngs::SmallRng;
use rand::seq::IteratorRandom as _;
use std::collections::BTreeMap;

/// Changes on each server.
const CHANGES: usize = 500;
const KEYS: u32 = 60;
/// More than a page of etcd's database.
const VALUE_BYTES_MAX: usize = 6_000;
/// Revisions whose hashes are compared, besides the oldest and the newest.
const SAMPLES: usize = 30;

pub(super) struct RandomWorkload {
    churn: Churn,
    /// The last revision that the watcher has seen, and the pairs according to its events.
    pub(super) revision: i64,
    pairs: BTreeMap<Bytes, KeyValue>,
    compacted: i64,
    users: Vec<String>,
}

impl RandomWorkload {
    pub(super) fn new(random: SmallRng) -> RandomWorkload {
        let churn = Churn::new(random, KEYS, VALUE_BYTES_MAX);
        let (pairs, users) = Default::default();
        RandomWorkload { churn, revision: 1, pairs, compacted: 1, users }
    }

    /// Revisions that are not compacted, in ascending order.
    pub(super) fn sample_revisions(&mut self) -> Vec<i64> {
        let first = self.compacted + 1;
        let last = self.revision;
        let mut revisions = (first..=last).sample(&mut self.churn.random, SAMPLES);
        revisions.extend([first, last]);
        revisions.sort_unstable();
        revisions.dedup();
        revisions
    }

    /// Makes changes. The watch resumes where it ended on the server before, and must miss nothing.
    pub(super) async fn run(&mut self, client: &Client) -> anyhow::Result<()> {
        let mut watch = watch_from(client, self.revision + 1, false);
        for _ in 0..CHANGES {
            self.change(client).await?;
            let revision = self.churn.revision;
            if revision <= self.revision {
                continue;
            }
            self.revision += 1;
            for event in events_until(&mut watch, revision).await? {
                let kind = event.r#type();
                let pair = event.kv.unwrap_or_default();
                let found = pair.mod_revision;
                let expected = self.revision;
                ensure!(found == expected, "an event has revision {found} instead of {expected}");
                match kind {
                    EventType::Put => self.pairs.insert(pair.key.clone(), pair),
                    EventType::Delete => self.pairs.remove(&pair.key),
                };
            }
        }
        let is_equal = client.range(everything()).await?.kvs.iter().eq(self.pairs.values());
        ensure!(is_equal, "the watched events do not add up to the pairs of the server");
        Ok(())
    }

    /// Makes one change, which adds at most one revision.
    async fn change(&mut self, client: &Client) -> anyhow::Result<()> {
        let key = self.churn.key();
        match self.churn.random.random_range(0..200) {
            0 if self.compacted + 1 < self.revision => {
                self.compacted = self.churn.random.random_range(self.compacted + 1..self.revision);
                let request = pb::CompactionRequest { revision: self.compacted, physical: true };
                client.compact(request).await?;
            }
            1..4 => self.add_user(client, key).await?,
            4 if !self.users.is_empty() => {
                let name = self.users.swap_remove(0);
                client.user_delete(pb::AuthUserDeleteRequest { name }).await?;
            }
            _ => self.churn.change(client).await?,
        }
        Ok(())
    }

    /// Adds a user with a role of the same name that may use `key`.
    async fn add_user(&mut self, client: &Client, key: Bytes) -> anyhow::Result<()> {
        let user = format!("user-{:x}", self.churn.random.random::<u64>());
        let name = || user.clone();
        let add = pb::AuthUserAddRequest { name: name(), password: name(), ..Default::default() };
        client.user_add(add).await?;
        client.role_add(pb::AuthRoleAddRequest { name: name() }).await?;
        let perm_type = self.churn.random.random_range(0..3);
        let perm = Some(authpb::Permission { perm_type, key, ..Default::default() });
        let permit = pb::AuthRoleGrantPermissionRequest { name: name(), perm };
        client.role_grant_permission(permit).await?;
        client.user_grant_role(pb::AuthUserGrantRoleRequest { user: name(), role: name() }).await?;
        self.users.push(user);
        Ok(())
    }
}
