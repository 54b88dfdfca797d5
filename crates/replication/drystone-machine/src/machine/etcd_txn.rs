//! Transactions that only a cluster with members of etcd has.

use super::{ApplyResult, Machine, MachineError, unknown};
use crate::command::{Command, Proposal};
use crate::decode::decode_any_depth;
use crate::outcome::{Answer, Output};
use drystone_api::etcdserverpb::request_op::Request;
use drystone_backend::BackendError;
use drystone_types::Entry;
use std::time::Duration;

/// Stack for each level of a transaction, and for the store below them. Only what is used takes memory.
const LEVEL_STACK_BYTES: usize = 16 << 10;
const STORE_STACK_BYTES: usize = 2 << 20;

impl Machine {
    /// Applies a transaction that only etcd proposes, on a stack that fits it. No caller waits here, so
    /// its answer, which is as deep, is dropped there too.
    #[expect(clippy::disallowed_methods, reason = "only a stack: nothing runs concurrently")]
    pub(super) fn apply_deep_txn(
        &mut self,
        entry: &Entry,
        depth: usize,
        now: Duration,
    ) -> ApplyResult {
        let apply = || {
            self.apply_proposal(entry, &mut decode(entry)?, now, &mut Output::default()).map(drop)
        };
        let stack_bytes = STORE_STACK_BYTES + depth * LEVEL_STACK_BYTES;
        std::thread::scope(|scope| {
            let thread =
                std::thread::Builder::new().stack_size(stack_bytes).spawn_scoped(scope, apply);
            let thread = thread.map_err(|error| BackendError::io("allocate a stack", error))?;
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })?;
        Ok(Ok(Answer::Empty))
    }

    /// Before 3.7, all members of etcd but the proposer apply a transaction without its outermost reads,
    /// and so do not notice that one fails or is forbidden. They are the majority,
    /// unless there is one voter.
    pub(super) fn skips_failing_reads(&self) -> bool {
        self.membership.is_open_to_etcd()
            && matches!(self.membership.version(), Some("3.4.0" | "3.5.0" | "3.6.0"))
            && self.membership.conf_state().voters.len() > 1
    }

    /// Applies a refused transaction as those members do. True if it changed keys.
    pub(super) fn writes_without_reads(
        &mut self,
        entry: &Entry,
        now: Duration,
    ) -> Result<bool, MachineError> {
        let mut proposal = decode(entry)?;
        let Command::Txn(txn) = &mut proposal.command else { return Ok(false) };
        for branch in [&mut txn.success, &mut txn.failure] {
            branch.retain(|op| !matches!(op.request, Some(Request::RequestRange(_))));
        }

        let before = self.store.revision();
        let answer = self.check_and_apply(entry, &mut proposal, now, &mut Output::default())?;
        Ok(answer.is_ok() && self.store.revision() > before)
    }
}

/// Needs a stack that fits the transaction.
fn decode(entry: &Entry) -> Result<Proposal, MachineError> {
    decode_any_depth(&entry.data)
        .and_then(|mut request| Proposal::take_from(&mut request, &entry.data))
        .map_err(|why| unknown(entry.index, &why))
}
