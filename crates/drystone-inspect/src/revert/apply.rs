//! Writes the steps of a plan. A transaction that fails is halved, until the key is found that fails it.

use super::plan::Plan;
use super::step::{Action, Step};
use crate::error::Result;
use drystone_api::etcdserverpb::request_op::Request;
use drystone_api::etcdserverpb::response_op::Response;
use drystone_api::etcdserverpb::{RangeRequest, RequestOp, ResponseOp, TxnRequest, TxnResponse};
use drystone_client::{Code, Error as CallError, EtcdError};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Within etcd's default limits for one transaction.
const BATCH_KEYS_MAX: usize = 128;
const BATCH_BYTES_MAX: usize = 1 << 20;
/// How long a transaction is tried while the cluster is unavailable, and the pause between attempts.
const UNAVAILABLE_MAX: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// How a step ended, if not as planned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// Someone else changed the key after the plan. It is left so.
    Changed,
    /// Its lease ended after the plan. It is left as it is.
    LeaseEnded,
    /// Its lease ended after the plan, and it is put without one.
    Detached,
    /// The server or the client refuses a request of its size.
    TooLarge,
    /// The user may not write it, or a key of its lease.
    Denied,
    /// The NOSPACE alarm allows deletions only.
    NoSpace,
}

impl Outcome {
    /// For people.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Changed => "not reverted (changed after the plan)",
            Self::LeaseEnded => "not reverted (lease ended after the plan)",
            Self::Detached => "put without lease (it ended after the plan)",
            Self::TooLarge => {
                "not reverted (larger than --max-request-bytes of ctl or of the server)"
            }
            Self::Denied => "not reverted (permission denied)",
            Self::NoSpace => "not reverted (NOSPACE alarm: save a snapshot before you compact)",
        }
    }
}

/// What a revert has done so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// Keys that were brought to the wanted state.
    pub reverted: u64,
    /// Keys that were to be written, and were not.
    pub not_reverted: u64,
    /// The revision before the first write; 0 if nothing was sent.
    pub revision_before: i64,
    /// The revision after the last write that was acknowledged.
    pub revision_after: i64,
}

impl Plan {
    /// Writes the plan. `report` is kept current, also for a caller that gives up. `unplanned` gets each
    /// key that does not end as planned.
    ///
    /// # Errors
    /// If the cluster refuses writes, or is unavailable for a minute. One more transaction than in the
    /// report may have been written.
    pub async fn apply(
        &self,
        report: &mut Report,
        unplanned: &mut (dyn FnMut(&Step, Outcome) + Send),
    ) -> Result<()> {
        let header = self.cluster.header(self.selection.prefix(), false).await;
        report.revision_before = header?.revision;
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for step in self.steps()? {
            let step = step?;
            if !step.action.writes() {
                continue;
            }
            let step_bytes = 2 * step.key.len() + step.value.len();
            if batch.len() == BATCH_KEYS_MAX || bytes + step_bytes > BATCH_BYTES_MAX {
                self.write(std::mem::take(&mut batch), report, unplanned).await?;
                bytes = 0;
            }
            batch.push(step);
            bytes += step_bytes;
        }
        self.write(batch, report, unplanned).await
    }

    async fn write(
        &self,
        batch: Vec<Step>,
        report: &mut Report,
        unplanned: &mut (dyn FnMut(&Step, Outcome) + Send),
    ) -> Result<()> {
        // The last part is written next. Each has the outcome to report if it succeeds.
        let mut parts = vec![(batch, None)];
        while let Some((mut part, success)) = parts.pop().filter(|(part, _)| !part.is_empty()) {
            let failure = match self.send(&part).await {
                Ok(response) if response.succeeded || is_done(&part[0], &response) => {
                    report.reverted += part.len() as u64;
                    report.revision_after = response.revision();
                    self.target.progress.set("keys reverted", report.reverted);
                    success.into_iter().for_each(|outcome| unplanned(&part[0], outcome));
                    continue;
                }
                Ok(_) => Outcome::Changed,
                Err(error) if error.is(EtcdError::LeaseNotFound) => Outcome::LeaseEnded,
                Err(error) if is_too_large(&error) => Outcome::TooLarge,
                Err(error)
                    if error.is(EtcdError::NoSpace)
                        && part.iter().any(|step| step.action != Action::Delete) =>
                {
                    for step in part.extract_if(.., |step| step.action != Action::Delete) {
                        report.not_reverted += 1;
                        unplanned(&step, Outcome::NoSpace);
                    }
                    parts.extend((!part.is_empty()).then_some((part, None)));
                    continue;
                }
                // A user who may write nothing need not try each key.
                Err(error)
                    if error.is(EtcdError::PermissionDenied)
                        && (report.reverted > 0 || report.not_reverted < BATCH_KEYS_MAX as u64) =>
                {
                    Outcome::Denied
                }
                Err(error) => return Err(error.into()),
            };
            if part.len() > 1 {
                parts.extend([(part.split_off(part.len() / 2), None), (part, None)]);
            } else if failure == Outcome::LeaseEnded && self.detach_leases && part[0].lease != 0 {
                (part[0].action, part[0].lease) = (Action::Detach, 0);
                parts.push((part, Some(Outcome::Detached)));
            } else {
                report.not_reverted += 1;
                unplanned(&part[0], failure);
            }
        }
        Ok(())
    }

    /// The guards make it safe to repeat a transaction whose response was lost.
    async fn send(&self, steps: &[Step]) -> std::result::Result<TxnResponse, CallError> {
        let read = RangeRequest { key: steps[0].key.clone(), ..Default::default() };
        let read = RequestOp { request: Some(Request::RequestRange(read)) };
        let txn = TxnRequest {
            compare: steps.iter().map(Step::guard).collect(),
            success: steps.iter().map(Step::write).collect(),
            failure: if steps.len() == 1 { vec![read] } else { Vec::new() },
        };
        let began = Instant::now();
        loop {
            match self.cluster.client.txn(txn.clone()).await {
                Err(error) if error.is_transient() && began.elapsed() < UNAVAILABLE_MAX => {
                    self.target.progress.set("waiting for the cluster", 0);
                    sleep(RETRY_PAUSE).await;
                }
                result => return result,
            }
        }
    }
}

/// Whether the guard of a single key failed because it has the wanted state already.
fn is_done(step: &Step, response: &TxnResponse) -> bool {
    matches!(&response.responses[..], [ResponseOp { response: Some(Response::ResponseRange(found)) }] if step.is_done(found.kvs.first()))
}

fn is_too_large(error: &CallError) -> bool {
    // gRPC's own limit has the code of NOSPACE.
    let is_of_grpc = error.code() == Code::ResourceExhausted
        && EtcdError::from_message(&error.to_string()).is_none();
    is_of_grpc || error.is(EtcdError::RequestTooLarge) || error.is(EtcdError::TooManyOps)
}
