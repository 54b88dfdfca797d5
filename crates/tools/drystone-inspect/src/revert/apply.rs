//! Writes the steps of a plan. A transaction that fails is halved, until the key is found that fails it.
//!
//! Each write is guarded by the revision that the plan saw, so it replaces nothing else, and repeating it
//! is safe. [`Writer::put_alone`] is the exception, and says what it does instead.

use super::plan::Plan;
use super::record::{NOT_WRITTEN, RecordWriter, UNCONFIRMED};
use super::step::{Action, Step};
use crate::error::Result;
use drystone_api::etcdserverpb::request_op::Request;
use drystone_api::etcdserverpb::{RangeRequest, RequestOp, TxnRequest, TxnResponse};
use drystone_api::mvccpb::KeyValue;
use drystone_client::{Error as CallError, ErrorKind, EtcdError};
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
            Self::Detached => "put without lease (lease ended after the plan)",
            Self::TooLarge => {
                "not reverted (larger than the client's or the server's --max-request-bytes)"
            }
            Self::Denied => "not reverted (permission denied)",
            Self::NoSpace => "not reverted (NOSPACE alarm: save a snapshot before you compact)",
        }
    }
}

/// What a revert has done so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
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
    /// key that does not end as planned. Each key is written to `record` first.
    ///
    /// # Errors
    /// If the cluster refuses writes or is unavailable for a minute, or the record cannot be written. One more
    /// transaction than in the report may have been written.
    pub async fn apply(
        &self,
        record: Option<&mut RecordWriter>,
        report: &mut Report,
        unplanned: &mut (dyn FnMut(&Step, Outcome) + Send),
    ) -> Result<()> {
        report.revision_before = self.cluster.header(&self.header.prefix, false).await?.revision;
        let mut writer = Writer { plan: self, record, report, unplanned, has_lost_response: false };
        let mut batch = Vec::new();
        let mut bytes = 0;
        for step in self.steps(Action::writes)? {
            let step = step?;
            let values = [&step.current, &step.wanted].into_iter().flatten();
            // The guard has the key too.
            let step_bytes =
                2 * step.key.len() + values.map(|pair| pair.value.len()).sum::<usize>();
            if batch.len() == BATCH_KEYS_MAX || bytes + step_bytes > BATCH_BYTES_MAX {
                writer.write(std::mem::take(&mut batch)).await?;
                bytes = 0;
            }
            batch.push(step);
            bytes += step_bytes;
        }
        writer.write(batch).await
    }
}

struct Writer<'a> {
    plan: &'a Plan,
    record: Option<&'a mut RecordWriter>,
    report: &'a mut Report,
    unplanned: &'a mut (dyn FnMut(&Step, Outcome) + Send),
    /// Whether a transaction of this batch may have been applied without a response.
    has_lost_response: bool,
}

/// What became of a transaction.
enum Sent {
    /// It has this revision.
    Written(i64),
    /// Its only key had the wanted state already, at this revision.
    Found(i64),
    Failed(Outcome),
}

impl Writer<'_> {
    async fn write(&mut self, mut batch: Vec<Step>) -> Result<()> {
        assert!(batch.iter().all(|step| step.action.writes()), "skipped keys are never written");
        if batch.is_empty() {
            return Ok(());
        }

        // Sync the old values to the record first, so that a crash leaves no write that cannot be
        // undone.
        self.record.as_mut().map_or(Ok(()), |record| record.sending(&batch))?;

        self.has_lost_response = false;
        let mut revisions = vec![NOT_WRITTEN; batch.len()];
        // Places in the batch. The last part is written next, and has an outcome to report if it succeeds.
        let mut parts = vec![(Vec::from_iter(0..batch.len()), None)];
        while let Some((mut part, success)) = parts.pop() {
            let steps = Vec::from_iter(part.iter().map(|at| &batch[*at]));
            let (recorded, revision) = match self.send(&steps).await? {
                Sent::Written(revision) => (revision, revision),
                // Unless a response was lost, somebody else has done it.
                Sent::Found(revision) => {
                    (if self.has_lost_response { UNCONFIRMED } else { NOT_WRITTEN }, revision)
                }
                // The alarm still allows deletions, so retry those alone.
                Sent::Failed(Outcome::NoSpace) => {
                    for at in part.extract_if(.., |at| batch[*at].action != Action::Delete) {
                        self.leave_out(&batch[at], Outcome::NoSpace);
                    }
                    parts.extend((!part.is_empty()).then_some((part, None)));
                    continue;
                }
                // The first half is pushed last, which keeps the order of the writes.
                Sent::Failed(_) if part.len() > 1 => {
                    parts.extend([(part.split_off(part.len() / 2), None), (part, None)]);
                    continue;
                }
                Sent::Failed(Outcome::LeaseEnded)
                    if self.plan.header.detach_leases && steps[0].lease() != 0 =>
                {
                    batch[part[0]].detach();
                    parts.push((part, Some(Outcome::Detached)));
                    continue;
                }
                Sent::Failed(outcome) => {
                    assert_eq!(steps.len(), 1, "every key that fails is reported");
                    self.leave_out(steps[0], outcome);
                    continue;
                }
            };

            part.iter().for_each(|at| revisions[*at] = recorded);
            self.report.reverted += part.len() as u64;
            self.report.revision_after = revision;
            self.plan.target.progress.set("keys reverted", self.report.reverted);
            success.into_iter().for_each(|outcome| (self.unplanned)(steps[0], outcome));
        }

        self.record.as_mut().map_or(Ok(()), |record| record.settled(revisions))
    }

    fn leave_out(&mut self, step: &Step, outcome: Outcome) {
        self.report.not_reverted += 1;
        self.plan.target.progress.set("keys not reverted", self.report.not_reverted);
        (self.unplanned)(step, outcome);
    }

    async fn send(&mut self, steps: &[&Step]) -> Result<Sent> {
        let read = RangeRequest { key: steps[0].key.clone(), ..Default::default() };
        let read = RequestOp { request: Some(Request::RequestRange(read)) };
        let txn = TxnRequest {
            compare: steps.iter().map(|step| step.guard()).collect(),
            success: steps.iter().map(|step| step.write()).collect(),
            failure: if steps.len() == 1 { vec![read] } else { Vec::new() },
        };

        // A retry after a lost response fails its own guard. The read in the failure branch tells
        // that from a conflicting write.
        let sent = match self.repeat(txn).await {
            Ok(response) if response.succeeded => Ok(Sent::Written(response.revision())),
            Ok(response) if is_done(steps[0], &response) => Ok(Sent::Found(response.revision())),
            Ok(_) => Ok(Sent::Failed(Outcome::Changed)),
            Err(error) if is_too_large(&error) && steps.len() == 1 => {
                self.put_alone(steps[0]).await
            }
            Err(error) => Err(error),
        };

        // These errors depend on the keys, so other keys may still succeed. Any other error stops
        // the revert.
        let has_put = steps.iter().any(|step| step.action != Action::Delete);
        let outcome = match sent {
            Err(error) if error.is(EtcdError::LeaseNotFound) => Outcome::LeaseEnded,
            Err(error) if is_too_large(&error) => Outcome::TooLarge,
            Err(error) if error.is(EtcdError::NoSpace) && has_put => Outcome::NoSpace,
            Err(error) if error.is(EtcdError::PermissionDenied) => Outcome::Denied,
            sent => return Ok(sent?),
        };
        Ok(Sent::Failed(outcome))
    }

    async fn repeat(&mut self, txn: TxnRequest) -> std::result::Result<TxnResponse, CallError> {
        let began = Instant::now();
        loop {
            match self.plan.cluster.client.txn(txn.clone()).await {
                // Waiting does not bring a moved tenant back.
                Err(error) if error.is(EtcdError::TenantElsewhere) => return Err(error),
                Err(error) if error.is_transient() && began.elapsed() < UNAVAILABLE_MAX => {
                    self.has_lost_response |= error.kind() != ErrorKind::Unavailable;
                    self.plan.target.progress.set("waiting for the cluster", 0);
                    sleep(RETRY_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    /// For a value that fits into a put, but not into a transaction with its guard. The key is read just before.
    /// If somebody writes it in between, the revision before the put has that value, and it is put back.
    async fn put_alone(&mut self, step: &Step) -> std::result::Result<Sent, CallError> {
        let client = &self.plan.cluster.client;
        let Some(put) = step.put() else { return Ok(Sent::Failed(Outcome::TooLarge)) };
        let found =
            client.range(RangeRequest { key: step.key.clone(), ..Default::default() }).await?;
        if step.is_done(found.kvs.first()) {
            return Ok(Sent::Found(found.revision()));
        }
        if found.kvs.first().map_or(0, |pair| pair.mod_revision) != step.mod_revision() {
            return Ok(Sent::Failed(Outcome::Changed));
        }

        // Not even `prev_kv` may fit into the request.
        let revision = client.put(put).await?.revision();
        let before =
            RangeRequest { key: step.key.clone(), revision: revision - 1, ..Default::default() };
        let replaced = client.range(before).await?.kvs.pop();
        if replaced.as_ref().map_or(0, |pair| pair.mod_revision) == step.mod_revision() {
            return Ok(Sent::Written(revision));
        }

        // The put overwrote somebody else's write. Restore it, with a guard if that fits.
        let ours = step.wanted.clone().map(|pair| KeyValue { mod_revision: revision, ..pair });
        let back = Step { current: ours, wanted: replaced, ..step.clone() };
        let txn = TxnRequest {
            compare: vec![back.guard()],
            success: vec![back.write()],
            failure: Vec::new(),
        };
        match (client.txn(txn).await, back.put()) {
            (Err(error), Some(put)) if is_too_large(&error) => drop(client.put(put).await?),
            (sent, _) => drop(sent?),
        }
        Ok(Sent::Failed(Outcome::Changed))
    }
}

/// Whether the guard of a single key failed because it has the wanted state already.
fn is_done(step: &Step, response: &TxnResponse) -> bool {
    response.range(0).is_some_and(|found| step.is_done(found.kvs.first()))
}

fn is_too_large(error: &CallError) -> bool {
    matches!(error, CallError::RequestTooLarge { .. })
        || error.is(EtcdError::RequestTooLarge)
        || error.is(EtcdError::TooManyOps)
}
