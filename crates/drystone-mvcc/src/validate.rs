//! Request checks that do not need the store. They run before a request is proposed, in etcd's
//! order, so that the same error is reported when several things are wrong.
//!
//! The rules on keys that a transaction touches twice are those of etcd's `checkIntervals`
//! (`server/etcdserver/api/v3rpc/key.go`).

use crate::intervals::Intervals;
use crate::request::{DeleteRange, Op, Put, RangeQuery, SortOrder, SortTarget, Txn};
use drystone_types::{KeyRange, RangeEnd};

#[cfg(test)]
mod tests;

/// How deep this crate recurses into nested transactions, including the outermost. It protects the stack.
///
/// This is not the limit that a server's clients see. That one is lower, because protobuf decoders give up earlier:
/// see `drystone_api::limits::TXN_DEPTH_MAX`.
pub const RECURSION_MAX: usize = 64;

/// Why a request is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidRequest {
    /// A key is empty.
    #[error("the key is empty")]
    EmptyKey,
    /// An unknown sort order or target.
    #[error("the sort order or target is unknown")]
    InvalidSort,
    /// A put has a value and `ignore_value`.
    #[error("a value cannot be set together with ignore_value")]
    ValueProvided,
    /// A put has a lease and `ignore_lease`.
    #[error("a lease cannot be set together with ignore_lease")]
    LeaseProvided,
    /// A transaction has more operations than its budget, or is nested too deeply.
    #[error("the transaction has too many operations")]
    TooManyOps,
    /// A transaction would write a key twice.
    #[error("the transaction writes a key twice")]
    DuplicateKey,
    /// An operation of a transaction is missing. etcd answers "key not found".
    #[error("the transaction contains an empty operation")]
    MissingOp,
}

/// Checks a read.
///
/// # Errors
/// [`InvalidRequest::EmptyKey`], [`InvalidRequest::InvalidSort`].
pub fn range(query: &RangeQuery) -> Result<(), InvalidRequest> {
    range_fields(&query.range.start, query.sort_order, query.sort_target)
}

/// [`range`] for a request that has not been converted to a query.
///
/// # Errors
/// The same.
pub fn range_fields(
    key: &[u8],
    order: SortOrder,
    target: SortTarget,
) -> Result<(), InvalidRequest> {
    if key.is_empty() {
        return Err(InvalidRequest::EmptyKey);
    }
    let unknown =
        matches!(order, SortOrder::Unknown(_)) || matches!(target, SortTarget::Unknown(_));
    if unknown { Err(InvalidRequest::InvalidSort) } else { Ok(()) }
}

/// Checks a put.
///
/// # Errors
/// [`InvalidRequest::EmptyKey`], [`InvalidRequest::ValueProvided`],
/// [`InvalidRequest::LeaseProvided`].
pub fn put(put: &Put) -> Result<(), InvalidRequest> {
    if put.key.is_empty() {
        return Err(InvalidRequest::EmptyKey);
    }
    if put.ignore_value && !put.value.is_empty() {
        return Err(InvalidRequest::ValueProvided);
    }
    if put.ignore_lease && !put.lease.is_none() {
        return Err(InvalidRequest::LeaseProvided);
    }
    Ok(())
}

/// Checks a delete.
///
/// # Errors
/// [`InvalidRequest::EmptyKey`].
pub fn delete_range(delete: &DeleteRange) -> Result<(), InvalidRequest> {
    if delete.range.start.is_empty() { Err(InvalidRequest::EmptyKey) } else { Ok(()) }
}

/// Checks a transaction and everything in it.
///
/// At each level, the longest of the three lists must fit the budget. The outermost transaction has
/// a budget of `ops_max`, and a nested transaction gets whatever its parent left unused.
///
/// # Errors
/// Any [`InvalidRequest`].
pub fn txn(txn: &Txn, ops_max: usize) -> Result<(), InvalidRequest> {
    check_ops(txn, ops_max, 1)?;
    writes(&txn.success)?;
    writes(&txn.failure)?;
    Ok(())
}

/// True when `txn` can delete a key and then put it with `ignore_value` or `ignore_lease`.
/// [`txn()`] accepts some such transactions, as etcd does, although they make etcd members panic.
#[must_use]
pub fn reuses_deleted_key(txn: &Txn) -> bool {
    /// `deleted` has what may be deleted before `txn`, and gets what it deletes.
    fn reuses<'a>(txn: &'a Txn, deleted: &mut Vec<&'a KeyRange>) -> bool {
        let before = deleted.len();
        let mut own = Vec::new();
        for branch in [&txn.success, &txn.failure] {
            for op in branch {
                match op {
                    Op::DeleteRange(delete) => deleted.push(&delete.range),
                    Op::Put(put)
                        if (put.ignore_value || put.ignore_lease)
                            && deleted.iter().any(|range| range.contains(&put.key)) =>
                    {
                        return true;
                    }
                    Op::Txn(nested) if reuses(nested, deleted) => return true,
                    _ => {}
                }
            }
            own.extend(deleted.drain(before..));
        }
        deleted.append(&mut own);
        false
    }
    reuses(txn, &mut Vec::new())
}

/// True when `txn` is nested no deeper than [`RECURSION_MAX`].
pub(crate) fn is_shallow(txn: &Txn) -> bool {
    fn fits(txn: &Txn, depth_left: usize) -> bool {
        depth_left > 0
            && txn.success.iter().chain(&txn.failure).all(|op| match op {
                Op::Txn(nested) => fits(nested, depth_left - 1),
                _ => true,
            })
    }
    fits(txn, RECURSION_MAX)
}

fn check_ops(txn: &Txn, budget: usize, depth: usize) -> Result<(), InvalidRequest> {
    let ops = txn.compare.len().max(txn.success.len()).max(txn.failure.len());
    if ops > budget || depth > RECURSION_MAX {
        return Err(InvalidRequest::TooManyOps);
    }
    if txn.compare.iter().any(|compare| compare.range.start.is_empty()) {
        return Err(InvalidRequest::EmptyKey);
    }
    for op in txn.success.iter().chain(&txn.failure) {
        match op {
            Op::Range(query) => range(query)?,
            Op::Put(request) => put(request)?,
            Op::DeleteRange(delete) => delete_range(delete)?,
            Op::Txn(nested) => check_ops(nested, budget - ops, depth + 1)?,
            Op::Empty => return Err(InvalidRequest::MissingOp),
        }
    }
    Ok(())
}

#[expect(clippy::disallowed_types, reason = "the order of its iteration has no effect")]
type Keys<'a> = std::collections::HashSet<&'a [u8]>;

/// The keys that a list of operations writes, nested lists included.
type Writes<'a> = (Keys<'a>, Intervals<'a>);

/// Collects the keys that `ops` write and refuses a list that would write a key twice:
///
/// 1. two puts of a key in the list;
/// 2. a put and a delete that covers it in the list, in either order;
/// 3. a put in a nested transaction against deletes and puts of the list, and against those of
///    earlier nested transactions;
/// 4. a put in the list against deletes of any nested transaction.
///
/// Only one branch of a transaction is executed, so the two are not compared with each other.
fn writes(ops: &[Op]) -> Result<Writes<'_>, InvalidRequest> {
    let mut puts = Keys::new();
    let mut deletes = Intervals::default();
    for op in ops {
        if let Op::DeleteRange(delete) = op {
            // etcd compares the end of an unbounded range as the key it is encoded as, which is
            // below every start, and so never detects that such a delete overlaps. Clients rely on
            // it.
            if delete.range.end != RangeEnd::Unbounded {
                deletes.insert(&delete.range);
            }
        }
    }
    for op in ops {
        let Op::Txn(nested) = op else { continue };
        let (then_puts, then_deletes) = writes(&nested.success)?;
        let (else_puts, else_deletes) = writes(&nested.failure)?;
        let taken = |key: &&[u8]| puts.contains(key) || deletes.contains(key);
        if then_puts.iter().chain(&else_puts).any(taken) {
            return Err(InvalidRequest::DuplicateKey);
        }
        puts.extend(then_puts);
        puts.extend(else_puts);
        deletes.extend(then_deletes);
        deletes.extend(else_deletes);
    }
    for op in ops {
        let Op::Put(put) = op else { continue };
        let key = put.key.as_ref();
        if deletes.contains(key) || !puts.insert(key) {
            return Err(InvalidRequest::DuplicateKey);
        }
    }
    Ok((puts, deletes))
}
