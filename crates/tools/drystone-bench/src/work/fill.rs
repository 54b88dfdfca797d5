//! Creates the keys before the load.

use std::sync::Arc;

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::request_op::Request;
use drystone_api::etcdserverpb::response_op::Response;
use tonic::Status;

use super::Env;
use super::kv::guarded;
use crate::Error;
use crate::load::{Budget, Recorder, drive};
use crate::progress::Progress;
use crate::scan::{Decoded, Range};
use crate::wire::Call;
use crate::written::{TXN_BYTES_MAX, TXN_OPS_MAX};

/// Creates the keys that do not exist yet. It never overwrites a key, which could belong to someone else.
pub(crate) async fn fill(env: &Arc<Env>) -> Result<(), Error> {
    let (key, range_end) = env.keys.all();
    let count = pb::RangeRequest { key, range_end, count_only: true, ..Default::default() };
    let found: Range =
        env.wire(0).call(Call::Range, &count).await.map_err(Error::step("counting keys"))?;
    if found.count == env.keys.number() {
        return Ok(());
    }

    // A transaction has each key three times: in a comparison, a put and a read.
    let pair_bytes = 3 * u64::from(env.common.key_size) + u64::from(env.common.val_size) + 128;
    let puts = (TXN_BYTES_MAX / pair_bytes).clamp(1, TXN_OPS_MAX);
    let batches = env.keys.number().div_ceil(puts);
    let recorder = Arc::new(Recorder::new());
    let _progress = Progress::start("fill", batches, recorder.clone());
    let mut common = env.common.clone();
    (common.rate, common.duration) = (0, None);
    let budget = Arc::new(Budget::new(batches, &common));
    let env = env.clone();
    drive(env.clients().min(32), &budget, &recorder, 0, move |worker, turn| {
        let first = turn.request * puts;
        let last = (first + puts).min(env.keys.number());
        async move { create_missing(&env, worker, Vec::from_iter(first..last)).await }
    })
    .await;
    match recorder.errors().into_iter().next() {
        Some((text, _)) => Err(Error::step("writing keys")(Status::unknown(text))),
        None => Ok(()),
    }
}

async fn create_missing(env: &Env, worker: usize, mut places: Vec<u64>) -> Result<(), Status> {
    while !places.is_empty() {
        let mut txn = pb::TxnRequest::default();
        for &place in &places {
            let create = guarded(env, place, place, 0);
            txn.compare.extend(create.compare);
            txn.success.extend(create.success);

            let (key, count_only) = (env.keys.key(place), true);
            let count = pb::RangeRequest { key, count_only, ..Default::default() };
            txn.failure.push(pb::RequestOp { request: Some(Request::RequestRange(count)) });
        }

        let Decoded::<pb::TxnResponse>(response) = env.wire(worker).call(Call::Txn, &txn).await?;
        if response.succeeded {
            places.into_iter().for_each(|place| env.written.insert(place));
            return Ok(());
        }

        let missing = places.iter().zip(&response.responses).filter(|(_, read)| {
            matches!(&read.response, Some(Response::ResponseRange(range)) if range.count == 0)
        });
        let missing = Vec::from_iter(missing.map(|(place, _)| *place));
        if missing.len() == places.len() {
            return Err(Status::internal(
                "a transaction that creates keys failed its comparison, although none of the keys exists",
            ));
        }
        places = missing;
    }
    Ok(())
}
