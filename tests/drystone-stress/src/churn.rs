//! Random changes of keys and leases, for runs that compare a store with its copy.

use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_client::{Client, Error};
use rand::RngExt as _;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;

pub(crate) struct Churn {
    pub(crate) random: SmallRng,
    /// The highest revision of an acknowledged change.
    pub(crate) revision: i64,
    keys: u32,
    value_bytes_max: usize,
    leases: Vec<i64>,
}

impl Churn {
    pub(crate) fn new(random: SmallRng, keys: u32, value_bytes_max: usize) -> Churn {
        Churn { random, revision: 1, keys, value_bytes_max, leases: Vec::new() }
    }

    pub(crate) fn key(&mut self) -> Bytes {
        format!("key/{}", self.random.random_range(0..self.keys)).into()
    }

    /// Makes one change, which adds at most one revision. Its leases outlast the run.
    pub(crate) async fn change(&mut self, client: &Client) -> Result<(), Error> {
        let key = self.key();
        let header = match self.random.random_range(0..100) {
            0..4 => {
                let ttl = self.random.random_range(10_000..20_000);
                let lease = client.lease_grant(pb::LeaseGrantRequest { ttl, id: 0 }).await?;
                self.leases.push(lease.id);
                None
            }
            4..6 if !self.leases.is_empty() => {
                let id = self.leases.swap_remove(0);
                client.lease_revoke(pb::LeaseRevokeRequest { id }).await?.header
            }
            kind @ 6..26 => {
                // As a range, `key/1` takes `key/10` to `key/19` along, in one revision.
                let end = if kind < 12 { Vec::new() } else { [&key[..], b"~"].concat() };
                let request = pb::DeleteRangeRequest { key, range_end: end.into(), prev_kv: false };
                client.delete_range(request).await?.header
            }
            kind => {
                // Half of the values compress.
                let mut value = vec![b'x'; self.random.random_range(0..self.value_bytes_max)];
                if self.random.random() {
                    self.random.fill(&mut value[..]);
                }
                let lease = if kind < 55 { self.leases.choose(&mut self.random) } else { None };
                let lease = lease.copied().unwrap_or(0);
                let put = pb::PutRequest { key, value: value.into(), lease, ..Default::default() };
                client.put(put).await?.header
            }
        };
        self.revision = self.revision.max(header.unwrap_or_default().revision);
        Ok(())
    }

    /// Makes one change, or with a chance of one in `odds` compacts all but the last `kept` revisions.
    pub(crate) async fn step(
        &mut self,
        client: &Client,
        odds: u32,
        kept: i64,
    ) -> Result<(), Error> {
        if !self.random.random_ratio(1, odds) {
            return self.change(client).await;
        }
        let compaction = pb::CompactionRequest { revision: self.revision - kept, physical: false };
        client.compact(compaction).await?;

        // A compaction has no revision, so this put shows which members have applied it.
        let put = client.put(pb::PutRequest { key: self.key(), ..Default::default() }).await?;
        self.revision = put.header.unwrap_or_default().revision;
        Ok(())
    }
}
