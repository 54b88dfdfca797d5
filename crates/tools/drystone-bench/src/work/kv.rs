//! Puts, reads of single keys, guarded updates, lists and counts.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Instant;

use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::request_op::Request;

use super::{Env, Outcome, Work};
use crate::load::{Budget, Recorder, drive};
use crate::scan::{Range, Revision, Txn};
use crate::wire::Call;

pub(crate) async fn put(env: &Arc<Env>, budget: Arc<Budget>, recorder: Arc<Recorder>) -> Outcome {
    let begun = Instant::now();
    let env = env.clone();
    drive(env.clients(), &budget, &recorder, env.common.errors_max, move |worker, turn| {
        let place = env.keys.pick(turn.request);
        let key = env.keys.key(place);
        let value = env.keys.value(turn.request);
        let request = pb::PutRequest { key, value, ..Default::default() };
        async move {
            env.wire(worker).call::<Revision>(Call::Put, &request).await?;
            env.written.insert(place);
            Ok(())
        }
    })
    .await;
    Outcome::new(recorder, begun)
}

/// Reads single keys, lists all keys, or counts them.
pub(crate) async fn range(
    env: &Arc<Env>,
    work: &Work,
    budget: Arc<Budget>,
    recorder: Arc<Recorder>,
) -> Outcome {
    let is_single = matches!(work, Work::Range);
    let count_only = matches!(work, Work::Count);
    let begun = Instant::now();
    let env = env.clone();
    let shared = recorder.clone();
    drive(env.clients(), &budget, &recorder, env.common.errors_max, move |worker, turn| {
        let single = || (env.keys.key(env.keys.pick(turn.request)), Default::default());
        let (key, range_end) = if is_single { single() } else { env.keys.all() };
        let serializable = env.common.serializable;
        let request =
            pb::RangeRequest { key, range_end, serializable, count_only, ..Default::default() };
        async move { note(&shared, env.wire(worker).call(Call::Range, &request).await?) }
    })
    .await;
    Outcome::new(recorder, begun)
}

/// Counts the pairs and bytes of a range response.
pub(crate) fn note(recorder: &Recorder, range: Range) -> Result<(), tonic::Status> {
    recorder.items.fetch_add(range.kvs, Ordering::Relaxed);
    recorder.bytes.fetch_add(range.bytes, Ordering::Relaxed);
    Ok(())
}

/// Guarded updates: put if the key was last changed at the known revision, else read it and
/// remember its revision.
pub(crate) async fn txn(env: &Arc<Env>, budget: Arc<Budget>, recorder: Arc<Recorder>) -> Outcome {
    let begun = Instant::now();
    let env = env.clone();
    let known: Arc<[AtomicI64]> = (0..env.keys.number()).map(|_| AtomicI64::new(0)).collect();
    let conflicts = Arc::new(AtomicU64::new(0));
    let counted = conflicts.clone();
    drive(env.clients(), &budget, &recorder, env.common.errors_max, move |worker, turn| {
        let place = env.keys.pick(turn.request);
        let at = usize::try_from(place).unwrap_or(0);
        let seen = known[at].load(Ordering::Relaxed);
        let request = guarded(&env, place, turn.request, seen);
        async move {
            let txn: Txn = env.wire(worker).call(Call::Txn, &request).await?;
            let revision = if txn.succeeded { txn.revision } else { txn.seen };
            // Responses may arrive out of order, so the known revision only increases.
            known[at].fetch_max(revision, Ordering::Relaxed);
            if txn.succeeded {
                env.written.insert(place);
            } else {
                counted.fetch_add(1, Ordering::Relaxed);
            }
            Ok(())
        }
    })
    .await;
    let conflicts = Some(conflicts.load(Ordering::Relaxed));
    Outcome { conflicts, ..Outcome::new(recorder, begun) }
}

pub(super) fn guarded(env: &Env, place: u64, request: u64, seen: i64) -> pb::TxnRequest {
    compare_and_swap(env.keys.key(place), env.keys.value(request), seen)
}

/// Puts if the key was last changed at the revision `seen`, else reads it.
pub(crate) fn compare_and_swap(key: Bytes, value: Bytes, seen: i64) -> pb::TxnRequest {
    let compare = pb::Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        key: key.clone(),
        target_union: Some(TargetUnion::ModRevision(seen)),
        ..Default::default()
    };
    let put = pb::PutRequest { key: key.clone(), value, ..Default::default() };
    let get = pb::RangeRequest { key, ..Default::default() };
    let op = |request| vec![pb::RequestOp { request: Some(request) }];
    pb::TxnRequest {
        compare: vec![compare],
        success: op(Request::RequestPut(put)),
        failure: op(Request::RequestRange(get)),
    }
}
