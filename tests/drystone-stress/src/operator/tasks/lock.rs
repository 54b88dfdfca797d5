//! A lock as etcd's clients make it: a key that ends with the ID of its holder's lease.

use crate::operator::cluster::Operator;
use anyhow::{bail, ensure};
use drystone_api::etcdserverpb::{self as pb, request_op::Request};
use drystone_api::mvccpb::KeyValue;

/// Longer than any run, because the ledger would not expect the revision of an expiry.
const TTL_SECONDS: i64 = 24 * 60 * 60;

impl Operator {
    pub(super) async fn lock_keys(&mut self) -> anyhow::Result<Vec<KeyValue>> {
        let n = self.started()[0];
        let request = pb::RangeRequest {
            key: "lock/".into(),
            range_end: "lock0".into(),
            ..Default::default()
        };
        let read = async |it: &mut Operator| Ok(it.clients.of(n).range(request.clone()).await?.kvs);
        self.until("the lock", read).await
    }

    /// Changes the holder in a single revision, and revokes the lease of the previous one.
    pub(super) async fn pass_lock(&mut self) -> anyhow::Result<()> {
        let n = self.started()[0];
        let previous = self.lock_keys().await?;
        let request = pb::LeaseGrantRequest { ttl: TTL_SECONDS, id: 0 };
        let grant = async |it: &mut Operator| Ok(it.clients.of(n).lease_grant(request).await?.id);
        let lease = self.until("a lease", grant).await?;

        self.clients.hold_reads();
        let txn = handover(&previous, lease);
        let send = async |it: &mut Operator| Ok(it.clients.of(n).txn(txn.clone()).await?);
        self.until("a new lock holder", send).await?;
        let keys = self.lock_keys().await?;
        let [holder] = &keys[..] else { bail!("the lock has the keys {keys:?}") };
        self.clients
            .with_ledger(|ledger| ledger.skip(holder.mod_revision..=holder.mod_revision))?;
        self.clients.check_held_reads()?;

        for id in previous.iter().map(|pair| pair.lease) {
            let revoke = async |it: &mut Operator| match it
                .clients
                .of(n)
                .lease_revoke(pb::LeaseRevokeRequest { id })
                .await
            {
                Err(error) if error.is_server("etcdserver: requested lease not found") => Ok(()),
                revoked => revoked.map(drop).map_err(anyhow::Error::from),
            };
            self.until("a revoked lease", revoke).await?;
        }
        Ok(())
    }

    /// The lock must have exactly the holder that it had `before`, with the same fencing token.
    pub(super) async fn check_lock(&mut self, before: &[KeyValue]) -> anyhow::Result<()> {
        let after = self.lock_keys().await?;
        let lasting = |pair: &KeyValue| KeyValue { mod_revision: 0, ..pair.clone() };
        let is_same = before.iter().map(lasting).eq(after.iter().map(lasting));
        ensure!(is_same, "the lock changed from {before:?} to {after:?}");

        let n = self.started()[0];
        for pair in after {
            let request = pb::LeaseTimeToLiveRequest { id: pair.lease, keys: true };
            let ask =
                async |it: &mut Operator| Ok(it.clients.of(n).lease_time_to_live(request).await?);
            let lease = self.until("the lock's lease", ask).await?;
            ensure!(lease.ttl > 0 && lease.keys == [pair.key], "the lock's lease is {lease:?}");
        }
        Ok(())
    }
}

/// Has no effect when it is retried.
fn handover(previous: &[KeyValue], lease: i64) -> pb::TxnRequest {
    let put = pb::PutRequest { key: format!("lock/{lease:x}").into(), lease, ..Default::default() };
    let is_absent = pb::Compare {
        key: put.key.clone(),
        target_union: Some(pb::compare::TargetUnion::Version(0)),
        ..Default::default()
    };
    let deletes = previous.iter().map(|pair| {
        Request::RequestDeleteRange(pb::DeleteRangeRequest {
            key: pair.key.clone(),
            ..Default::default()
        })
    });
    let requests = deletes.chain([Request::RequestPut(put)]);
    let success = requests.map(|request| pb::RequestOp { request: Some(request) }).collect();
    pb::TxnRequest { compare: vec![is_absent], success, ..Default::default() }
}
