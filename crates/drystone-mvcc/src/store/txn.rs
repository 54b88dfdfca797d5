//! Transactions: all checks come first, then all changes.

use super::write::Change;
use super::{Leases, Store};
use crate::error::OpError;
use crate::intervals::Intervals;
use crate::outcome::{OpOutcome, RangeResult, TxnOutcome};
use crate::request::{Op, Put, RangeQuery, Txn};
use crate::state::State;
use crate::validate;
use crate::view::View;
use drystone_backend::Batch;
use drystone_probe::{mark, mutant};
use std::collections::BTreeSet;

/// The compacted revision before the first compaction. etcd reads the newest revision there.
const NEVER_COMPACTED: i64 = -1;

impl Store {
    /// Runs a transaction. Everything it changes has one revision.
    ///
    /// The branches to run, and whether any of their operations would fail, are determined before
    /// anything is staged. This uses the state before the transaction and, for keys that must
    /// exist, the transaction's own earlier operations. (etcd checks only the state before the
    /// transaction, and crashes on a put that keeps the value of a key that the same transaction
    /// deleted.)
    ///
    /// # Errors
    /// For the first operation of the branches taken that cannot be executed:
    /// [`OpError::FutureRevision`] and [`OpError::Compacted`] for a read, where a negative revision
    /// counts as compacted; [`OpError::KeyNotFound`], [`OpError::LeaseNotFound`] and [`OpError::PrefixFull`] for a put.
    /// Nothing has changed then. [`OpError::TooDeep`] when it is nested deeper than
    /// [`RECURSION_MAX`](validate::RECURSION_MAX).
    pub fn txn(
        &mut self,
        out: &mut Batch,
        txn: &Txn,
        leases: &dyn Leases,
    ) -> Result<TxnOutcome, OpError> {
        refuse_deep(txn)?;
        self.run(out, txn, leases, 0, -1)
    }

    /// Like [`Store::txn`], but accepts everything that etcd accepts: a read at revision -1 before
    /// the first compaction, and any nesting depth. The caller's stack must be large enough for the
    /// depth.
    ///
    /// # Errors
    /// The remaining errors of [`Store::txn`].
    pub fn txn_as_etcd(
        &mut self,
        out: &mut Batch,
        txn: &Txn,
        leases: &dyn Leases,
    ) -> Result<TxnOutcome, OpError> {
        self.run(out, txn, leases, NEVER_COMPACTED, -1)
    }

    /// [`Store::txn_as_etcd`] for a tenant, which cannot read below its floor. All keys must have its prefix.
    ///
    /// # Errors
    /// Any error from [`Store::txn_as_etcd`].
    #[doc(hidden)]
    pub fn txn_as_tenant(
        &mut self,
        out: &mut Batch,
        txn: &Txn,
        leases: &dyn Leases,
    ) -> Result<TxnOutcome, OpError> {
        let floor = first_past_read(txn).map_or(-1, |query| self.floors.of_key(&query.range.start));
        self.run(out, txn, leases, NEVER_COMPACTED, floor)
    }

    fn run(
        &mut self,
        out: &mut Batch,
        txn: &Txn,
        leases: &dyn Leases,
        revision_min: i64,
        floor: i64,
    ) -> Result<TxnOutcome, OpError> {
        let path = if mutant!("mvcc.txn_decided_on_published_state") {
            let State { tree, revision, compacted, prefixes, .. } = &**self.shared.published.load();
            decide(
                &self.shared.view(tree, *revision, (*compacted, prefixes), &[], &[]),
                txn,
                Some(leases),
                revision_min,
            )?
        } else {
            let mut view = self.view();
            view.compacted = view.compacted.max(floor);
            decide(&view, txn, Some(leases), revision_min)?
        };
        let room = match self.has_quotas {
            true => Some(self.find_room(&path.puts(txn))?),
            false => None,
        };
        let mut change = Change::new(self, out);
        let responses =
            execute(txn, &path, &mut |op| apply(&mut change, op)).inspect_err(|error| {
                debug_assert!(
                    matches!(error, OpError::Store(_)) || change.is_empty(),
                    "a transaction is refused only before its first change: {error}"
                );
            })?;
        let (revision, lease_changes) = change.finish();
        if let Some(room) = room {
            self.make_room(out, room);
        }
        Ok(TxnOutcome { revision, succeeded: path.succeeded, responses, lease_changes })
    }
}

/// The first read in any branch that names a revision.
fn first_past_read(txn: &Txn) -> Option<&RangeQuery> {
    txn.success.iter().chain(&txn.failure).find_map(|op| match op {
        Op::Range(query) => (query.revision != 0).then_some(query),
        Op::Txn(nested) => first_past_read(nested),
        Op::Put(_) | Op::DeleteRange(_) | Op::Empty => None,
    })
}

/// Which branch a transaction takes, and those nested in that branch, in order.
#[derive(Debug)]
struct Path {
    succeeded: bool,
    nested: Vec<Path>,
}

impl Path {
    fn branch<'t>(&self, txn: &'t Txn) -> &'t [Op] {
        if self.succeeded { &txn.success } else { &txn.failure }
    }

    /// The puts that a transaction makes on this path.
    fn puts<'t>(&self, txn: &'t Txn) -> Vec<&'t Put> {
        let mut nested = self.nested.iter();
        let of_op = |op: &'t Op| match op {
            Op::Put(put) => vec![put],
            Op::Txn(txn) => nested.next().expect("one path for each nested transaction").puts(txn),
            Op::Range(_) | Op::DeleteRange(_) | Op::Empty => Vec::new(),
        };
        self.branch(txn).iter().flat_map(of_op).collect()
    }
}

/// Reads one range of a transaction.
type ReadRange<'a> = dyn FnMut(&RangeQuery) -> Result<RangeResult, OpError> + 'a;

/// Runs a transaction that only reads.
pub(crate) fn read_only(
    view: &View<'_>,
    txn: &Txn,
    range: &mut ReadRange<'_>,
) -> Result<TxnOutcome, OpError> {
    refuse_deep(txn)?;
    let path = decide(view, txn, None, NEVER_COMPACTED)?;
    let responses = execute(txn, &path, &mut |op| match op {
        Op::Range(query) => range(query).map(OpOutcome::Range),
        _ => Err(OpError::NotReadOnly),
    })?;
    let Path { succeeded, .. } = path;
    let revision = view.revision;
    Ok(TxnOutcome { revision, succeeded, responses, lease_changes: Vec::new() })
}

/// Runs the operations of the branches that were chosen. `run` gets all but the nested transactions.
fn execute(
    txn: &Txn,
    path: &Path,
    run: &mut impl FnMut(&Op) -> Result<OpOutcome, OpError>,
) -> Result<Vec<OpOutcome>, OpError> {
    let ops = path.branch(txn);
    let mut nested = path.nested.iter();
    let mut responses = Vec::with_capacity(ops.len());
    for op in ops {
        responses.push(match op {
            Op::Txn(txn) => {
                let path = nested.next().expect("one path for each nested transaction");
                OpOutcome::Txn { succeeded: path.succeeded, responses: execute(txn, path, run)? }
            }
            op => run(op)?,
        });
    }
    Ok(responses)
}

fn apply(change: &mut Change<'_>, op: &Op) -> Result<OpOutcome, OpError> {
    Ok(match op {
        Op::Range(query) => OpOutcome::Range(change.range(query)?),
        Op::Put(put) => {
            let prev = change.put(put)?;
            OpOutcome::Put { revision: change.revision(), prev }
        }
        Op::DeleteRange(delete) => {
            let (deleted, prevs) = change.delete_range(delete)?;
            OpOutcome::DeleteRange { revision: change.revision(), deleted, prevs }
        }
        Op::Txn(_) | Op::Empty => unreachable!("checked before"),
    })
}

fn refuse_deep(txn: &Txn) -> Result<(), OpError> {
    if validate::is_shallow(txn) { Ok(()) } else { Err(OpError::TooDeep) }
}

/// Determines the path of a transaction and checks that nothing on it can fail. Without `leases`
/// the path must not contain a write.
fn decide(
    view: &View<'_>,
    txn: &Txn,
    leases: Option<&dyn Leases>,
    revision_min: i64,
) -> Result<Path, OpError> {
    let path = path(view, txn)?;
    let mut check = Check {
        view,
        leases,
        revision_min,
        written: BTreeSet::new(),
        deleted: Intervals::default(),
    };
    check.ops(path.branch(txn), &path.nested)?;
    Ok(path)
}

fn path(view: &View<'_>, txn: &Txn) -> Result<Path, OpError> {
    let mut succeeded = true;
    for compare in &txn.compare {
        succeeded = view.compare(compare)?;
        if !succeeded {
            break;
        }
    }
    let mut path = Path { succeeded, nested: Vec::new() };
    for op in path.branch(txn) {
        if let Op::Txn(nested) = op {
            path.nested.push(self::path(view, nested)?);
        }
    }
    Ok(path)
}

/// Checks the operations on a transaction's path before they are executed.
struct Check<'a> {
    view: &'a View<'a>,
    leases: Option<&'a dyn Leases>,
    /// Reads below this revision count as compacted.
    revision_min: i64,
    /// Keys that exist at this point because the transaction wrote them.
    written: BTreeSet<&'a [u8]>,
    /// Keys that do not exist at this point, unless written, because it deleted them.
    deleted: Intervals<'a>,
}

impl<'a> Check<'a> {
    fn ops(&mut self, ops: &'a [Op], nested: &[Path]) -> Result<(), OpError> {
        let mut nested = nested.iter();
        for op in ops {
            match op {
                Op::Range(_) if mutant!("mvcc.txn_half_applied") => {}
                Op::Range(query) => self.read(query)?,
                Op::Put(put) => self.put(put)?,
                Op::DeleteRange(delete) => {
                    if self.leases.is_none() {
                        return Err(OpError::NotReadOnly);
                    }
                    // Each key is removed once for each time it was added, so the amortised cost is
                    // low.
                    let bounds = delete.range.bounds();
                    let gone: Vec<_> = self.written.range::<[u8], _>(bounds).copied().collect();
                    for key in gone {
                        self.written.remove(key);
                    }
                    self.deleted.insert(&delete.range);
                }
                Op::Txn(txn) => {
                    mark!("mvcc.txn_nested");
                    let path = nested.next().expect("one path for each nested transaction");
                    self.ops(path.branch(txn), &path.nested)?;
                }
                Op::Empty => return Err(OpError::KeyNotFound),
            }
        }
        Ok(())
    }

    /// The transaction's own revision cannot be read by its number: it does not exist yet.
    fn read(&self, query: &RangeQuery) -> Result<(), OpError> {
        let RangeQuery { range, revision, .. } = query;
        let compacted = || self.view.compacted_in(range);
        if *revision < 0 && *revision < self.revision_min.max(compacted()) {
            mark!("mvcc.txn_read_of_negative_revision");
            return Err(OpError::Compacted { compacted: compacted() });
        }
        self.view.resolve(range, *revision).map(drop)
    }

    fn put(&mut self, put: &'a Put) -> Result<(), OpError> {
        let Some(leases) = self.leases else { return Err(OpError::NotReadOnly) };
        if !put.lease.is_none() && !leases.exists(put.lease) {
            return Err(OpError::LeaseNotFound(put.lease));
        }
        let key = put.key.as_ref();
        // Checked against the state before the whole transaction, as in etcd, and at this point of
        // it.
        if (put.ignore_value || put.ignore_lease)
            && (!self.view.exists(key)
                || (self.deleted.contains(key) && !self.written.contains(key)))
        {
            return Err(OpError::KeyNotFound);
        }
        self.written.insert(key);
        Ok(())
    }
}
