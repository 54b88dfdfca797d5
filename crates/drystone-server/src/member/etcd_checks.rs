//! Requests that are not proposed in an open cluster, because etcd would panic or differ from itself.

use crate::member::cluster::Cluster;
use crate::member::reader::Reader;
use drystone_access::Authority;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{AlarmRequest, AlarmType, alarm_request::AlarmAction};
use drystone_backend::Table;
use drystone_common::field::{self, Value};
use drystone_datadir::version::for_peers;
use drystone_machine::convert;
use drystone_mvcc::{Op, OpError, RangeQuery, Txn, validate};
use drystone_types::{KeyRange, Revision};
use std::collections::BTreeSet;
use std::ops::{Bound, ControlFlow};
use tonic::Status;

/// Checks a transaction that writes.
pub(crate) async fn check_txn(
    reader: &Reader,
    authority: &Authority,
    mut txn: Txn,
) -> Result<(), Status> {
    if validate::reuses_deleted_key(&txn) {
        return Err(EtcdError::KeyNotFound.into());
    }
    // Before 3.7 a read that fails does not stop the writes (`Machine::skips_failing_reads`).
    for branch in [&mut txn.success, &mut txn.failure] {
        let of_one_key = |op: &Op| match op {
            Op::Range(query) if query.revision != 0 => {
                let key = RangeQuery::new(KeyRange::key(query.range.start.clone()));
                Some(Op::Range(RangeQuery { revision: query.revision, count_only: true, ..key }))
            }
            _ => None,
        };
        *branch = branch.iter().filter_map(of_one_key).collect();
    }
    let is_before_3_7 = || for_peers(&reader.cluster.membership()).minor < 7;
    if txn.success.is_empty() && txn.failure.is_empty() || !is_before_3_7() {
        return Ok(());
    }
    reader.confirm_read().await?;
    let snapshot = reader.snapshot(authority)?;
    match blocking(move || snapshot.txn_read_only(&txn)).await? {
        Err(error @ (OpError::Compacted { .. } | OpError::FutureRevision { .. })) => {
            Err(convert::refusal(error).unwrap_or(EtcdError::Compacted).into())
        }
        _ => Ok(()),
    }
}

/// Checks a compaction. At a revision that deletes a key and creates it again, etcd removes the new
/// value, and panics when it is read.
pub(crate) async fn check_compaction(
    reader: &Reader,
    authority: &Authority,
    revision: i64,
) -> Result<(), Status> {
    if !reader.cluster.is_open_to_etcd() || revision <= 0 {
        return Ok(());
    }
    if revision > reader.cluster.revision() {
        reader.confirm_read().await?;
    }
    // It may exist when the entry is applied, and is not checked then.
    if revision > reader.cluster.revision() {
        return Err(EtcdError::FutureRev.into());
    }
    let scan = move |store: &dyn drystone_backend::Backend| {
        let [from, to] = [revision, revision + 1].map(|main| Revision::first(main).to_key(false));
        let mut deleted = BTreeSet::new();
        let mut is_recreated = false;
        let records = (Bound::Included(&from[..]), Bound::Excluded(&to[..]));
        let scanned = store.scan(Table::Key, records, &mut |at, mut pair| {
            if let Ok((1, Value::Bytes(key))) = field::take(&mut pair) {
                is_recreated |= deleted.contains(key);
                if matches!(Revision::from_key(at), Some((_, true))) {
                    deleted.insert(key.to_vec());
                }
            }
            ControlFlow::Continue(())
        });
        scanned.map(|()| is_recreated)
    };
    if reader.take_from_store(authority, scan).await? {
        return Err(Status::failed_precondition(format!(
            "revision {revision} deletes and recreates a key, so compacting at that revision \
             would crash the members that run etcd: compact at a different revision"
        )));
    }
    Ok(())
}

/// etcd 3.5 panics when an alarm of an unknown kind is raised.
pub(crate) fn check_alarm(cluster: &Cluster, request: &AlarmRequest) -> Result<(), Status> {
    if request.action() == AlarmAction::Activate
        && AlarmType::try_from(request.alarm).is_err()
        && for_peers(&cluster.membership()).minor < 6
    {
        let text = format!("alarm {} would crash etcd 3.5; use NOSPACE or CORRUPT", request.alarm);
        return Err(Status::invalid_argument(text));
    }
    Ok(())
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, EtcdError> {
    tokio::task::spawn_blocking(work).await.map_err(|_| EtcdError::Stopped)
}
