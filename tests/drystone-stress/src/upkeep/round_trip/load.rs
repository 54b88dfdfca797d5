//! Random changes, and a watcher that follows them from one server to the next.

use crate::upkeep::STEP_MAX;
use anyhow::{Context as _, ensure};
use bytes::Bytes;
use drystone_api::mvccpb::event::EventType;
use drystone_api::mvccpb::{Event, KeyValue};
use drystone_api::{authpb, etcdserverpb as pb};
use drystone_client::{Client, Watch, WatchOptions};
use rand::Rng as _;
use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};
use std::collections::BTreeMap;

/// Changes on each server.
const CHANGES: usize = 500;
const KEYS: u32 = 60;
/// More than a page of etcd's database.
const VALUE_BYTES_MAX: usize = 6_000;
/// Revisions whose hashes are compared, besides the oldest and the newest.
const SAMPLES: usize = 30;
/// As the start and the end of a range: all keys.
const ALL: Bytes = Bytes::from_static(b"\0");

pub(super) struct RandomWorkload {
    random: SmallRng,
    /// The last revision that the watcher has seen, and the pairs according to its events.
    revision: i64,
    pairs: BTreeMap<Bytes, KeyValue>,
    compacted: i64,
    leases: Vec<i64>,
    users: Vec<String>,
}

impl RandomWorkload {
    pub(super) fn new(random: SmallRng) -> RandomWorkload {
        let (pairs, leases, users) = Default::default();
        RandomWorkload { random, revision: 1, pairs, compacted: 1, leases, users }
    }

    pub(super) fn revision(&self) -> i64 {
        self.revision
    }

    /// Revisions that are not compacted, in ascending order.
    pub(super) fn sample_revisions(&mut self) -> Vec<i64> {
        let first = self.compacted + 1;
        let last = self.revision;
        let mut revisions = (first..=last).choose_multiple(&mut self.random, SAMPLES);
        revisions.extend([first, last]);
        revisions.sort_unstable();
        revisions.dedup();
        revisions
    }

    /// Makes changes. The watch resumes where it ended on the server before, and must miss nothing.
    pub(super) async fn run(&mut self, client: &Client) -> anyhow::Result<()> {
        let mut watch = watch_from(client, self.revision + 1);
        for _ in 0..CHANGES {
            let revision = self.change(client).await?.map_or(0, |header| header.revision);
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
        let is_equal = all_pairs(client).await?.iter().eq(self.pairs.values());
        ensure!(is_equal, "the watched events do not add up to the pairs of the server");
        Ok(())
    }

    /// Makes one change. Returns the header if keys may have changed.
    async fn change(&mut self, client: &Client) -> anyhow::Result<Option<pb::ResponseHeader>> {
        let key = Bytes::from(format!("key/{}", self.random.random_range(0..KEYS)));
        match self.random.random_range(0..200) {
            0 if self.compacted + 1 < self.revision => {
                self.compacted = self.random.random_range(self.compacted + 1..self.revision);
                let request = pb::CompactionRequest { revision: self.compacted, physical: true };
                client.compact(request).await?;
            }
            1..4 => self.add_user(client, key).await?,
            4 if !self.users.is_empty() => {
                let name = self.users.swap_remove(0);
                client.user_delete(pb::AuthUserDeleteRequest { name }).await?;
            }
            5..13 => {
                let ttl = self.random.random_range(10_000..20_000);
                self.leases
                    .push(client.lease_grant(pb::LeaseGrantRequest { ttl, id: 0 }).await?.id);
            }
            13..17 if !self.leases.is_empty() => {
                let id = self.leases.swap_remove(0);
                return Ok(client.lease_revoke(pb::LeaseRevokeRequest { id }).await?.header);
            }
            17..50 => {
                // `key/1` takes `key/10` to `key/19` along, in one revision.
                let range_end = [&key[..], b"~"].concat().into();
                let request = pb::DeleteRangeRequest { key, range_end, prev_kv: false };
                return Ok(client.delete_range(request).await?.header);
            }
            kind => {
                let mut value = vec![0; self.random.random_range(0..VALUE_BYTES_MAX)];
                self.random.fill(&mut value[..]);
                let lease = self.leases.choose(&mut self.random).filter(|_| kind < 100);
                let lease = lease.copied().unwrap_or(0);
                let put = pb::PutRequest { key, value: value.into(), lease, ..Default::default() };
                return Ok(client.put(put).await?.header);
            }
        }
        Ok(None)
    }

    /// Adds a user with a role of the same name that may use `key`.
    async fn add_user(&mut self, client: &Client, key: Bytes) -> anyhow::Result<()> {
        let user = format!("user-{:x}", self.random.random::<u64>());
        let name = || user.clone();
        let add = pb::AuthUserAddRequest { name: name(), password: name(), ..Default::default() };
        client.user_add(add).await?;
        client.role_add(pb::AuthRoleAddRequest { name: name() }).await?;
        let perm_type = self.random.random_range(0..3);
        let perm = Some(authpb::Permission { perm_type, key, ..Default::default() });
        let permit = pb::AuthRoleGrantPermissionRequest { name: name(), perm };
        client.role_grant_permission(permit).await?;
        client.user_grant_role(pb::AuthUserGrantRoleRequest { user: name(), role: name() }).await?;
        self.users.push(user);
        Ok(())
    }
}

pub(super) async fn all_pairs(client: &Client) -> anyhow::Result<Vec<KeyValue>> {
    let all = pb::RangeRequest { key: ALL, range_end: ALL, ..Default::default() };
    Ok(client.range(all).await?.kvs)
}

pub(super) fn watch_from(client: &Client, start_revision: i64) -> Watch {
    let all =
        pb::WatchCreateRequest { key: ALL, range_end: ALL, start_revision, ..Default::default() };
    client.watch(all, WatchOptions::default())
}

/// The next events of a watch, up to those of `revision`.
pub(super) async fn events_until(watch: &mut Watch, revision: i64) -> anyhow::Result<Vec<Event>> {
    let mut events: Vec<Event> = Vec::new();
    while events
        .last()
        .and_then(|last| last.kv.as_ref())
        .is_none_or(|kv| kv.mod_revision < revision)
    {
        let response = tokio::time::timeout(STEP_MAX, watch.next()).await;
        let response = response.with_context(|| format!("no event of revision {revision}"))??;
        events.extend(response.context("the watch ended")?.events);
    }
    Ok(events)
}
