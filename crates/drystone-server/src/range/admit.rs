//! Admission of reads, and of writes that return pairs. The index tells their cost before any value is read. They
//! first wait for the memory of their response. Then a small read runs on the worker, and a large one in the pool.

use crate::member::reader::Reader;
use drystone_access::{Authority, Caller};
use drystone_api::errors::EtcdError;
use drystone_limits::turn;
use drystone_mvcc::{CompareTarget, Op, RangeQuery, Snapshot, Txn};
use drystone_types::KeyRange;
use std::sync::Arc;
use std::time::Instant;
use tonic::Status;

/// Limits of a small read. It delays the other calls of its worker by about a millisecond at most.
const SMALL_KEYS_MAX: usize = 1_000;
const SMALL_BYTES_MAX: usize = 1 << 20;
/// Examining a key takes about as long as fetching so many bytes.
const KEY_BYTES: usize = 256;
/// A smaller read does not count towards a tenant's rate, so that one of a lock does not wait behind lists.
const UNCOUNTED_WORK_MAX: usize = 32 << 10;

/// What a read costs until its response, or the first part of that, is ready.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cost {
    /// Keys that it examines.
    pub(crate) keys: usize,
    /// Bytes that it fetches and holds.
    pub(crate) bytes: usize,
    /// The [`Cost::work`] of all its parts.
    pub(crate) whole_work: usize,
}

impl Cost {
    /// The cost of a range that is read at once.
    pub(crate) fn of_range(snapshot: &Snapshot, query: &RangeQuery) -> Self {
        let estimate = snapshot.estimate(query);
        let cost = Self { keys: estimate.keys, bytes: estimate.bytes, whole_work: 0 };
        Self { whole_work: cost.work(), ..cost }
    }

    /// The cost of the reads of a transaction, whichever branch it takes.
    pub(crate) fn of_txn(snapshot: &Snapshot, txn: &Txn) -> Self {
        let compared = txn.compare.iter().map(|compare| {
            let keys_only = !matches!(compare.target, CompareTarget::Value(_));
            let query = RangeQuery { keys_only, ..RangeQuery::new(compare.range.clone()) };
            Self::of_range(snapshot, &query)
        });
        let read = txn.success.iter().chain(&txn.failure).filter_map(|op| match op {
            Op::Range(query) => Some(Self::of_range(snapshot, query)),
            Op::Txn(nested) => Some(Self::of_txn(snapshot, nested)),
            _ => None,
        });
        compared.chain(read).fold(Self::default(), |sum, cost| Self {
            keys: sum.keys.saturating_add(cost.keys),
            bytes: sum.bytes.saturating_add(cost.bytes),
            whole_work: sum.whole_work.saturating_add(cost.whole_work),
        })
    }

    /// Whether it counts towards the rate of a tenant.
    pub(crate) fn counts_for_rate(self) -> bool {
        self.whole_work > UNCOUNTED_WORK_MAX
    }

    pub(crate) fn is_small(self) -> bool {
        self.keys <= SMALL_KEYS_MAX && self.bytes <= SMALL_BYTES_MAX
    }

    /// A read-only transaction can be resumed by the apply thread, which must not wait for its values.
    fn may_run_here(self) -> bool {
        self.is_small() && !drystone_peer::is_polled_by_sender()
    }

    /// What the client is charged in the pool.
    fn work(self) -> usize {
        self.keys.saturating_mul(KEY_BYTES).saturating_add(self.bytes)
    }
}

/// Waits until there is room for the pairs that a write returns. Once it is applied, it cannot be retried.
pub(crate) async fn write(
    reader: &Reader,
    caller: &Caller,
    authority: &Authority,
    write: Op,
) -> Result<(), EtcdError> {
    let Some(memory) = caller.memory() else { return Ok(()) };
    let estimate = |snapshot| returned_bytes(&snapshot, &write, memory.memory.is_short());
    // A member that cannot read at the moment may still write.
    memory.expect(reader.snapshot(authority).map_or(0, estimate)).await
}

/// Counts the larger branch of a transaction. With `compares`, which costs more, it counts the likely one.
fn returned_bytes(snapshot: &Snapshot, op: &Op, compares: bool) -> usize {
    let of_keys = |range| snapshot.estimate(&RangeQuery::new(range)).bytes;
    let of_op = |op| returned_bytes(snapshot, op, compares);
    match op {
        Op::Range(query) => snapshot.estimate(query).bytes,
        Op::Put(put) if put.prev_kv => of_keys(KeyRange::key(put.key.clone())),
        Op::DeleteRange(delete) if delete.prev_kv => of_keys(delete.range.clone()),
        Op::Txn(txn) => {
            let of_branch = |is_success: bool| {
                let ops = if is_success { &txn.success } else { &txn.failure };
                ops.iter().map(of_op).fold(0, usize::saturating_add)
            };
            let likely = compares.then(|| succeeds(snapshot, txn)).flatten();
            likely.map_or_else(|| of_branch(true).max(of_branch(false)), of_branch)
        }
        _ => 0,
    }
}

/// Whether a transaction's conditions hold now. `None` if finding that out would take long.
fn succeeds(snapshot: &Snapshot, txn: &Txn) -> Option<bool> {
    let conditions = Txn { compare: txn.compare.clone(), ..Txn::default() };
    let is_quick = Cost::of_txn(snapshot, &conditions).may_run_here();
    Some(is_quick.then(|| snapshot.txn_read_only(&conditions))?.ok()?.succeeded)
}

/// A read that may run now.
pub(crate) struct Admitted<'a> {
    pub(crate) reader: &'a Arc<Reader>,
    pub(crate) authority: Authority,
    pub(crate) snapshot: Snapshot,
    pub(crate) cost: Cost,
}

impl Admitted<'_> {
    fn run<Q, T>(self, query: Q, read: Read<Q, T>) -> Result<T, Status> {
        let reader = self.reader;
        let began = Instant::now();
        let result = read(self, query);
        reader.cluster.metrics.requests.range_read(result.is_ok(), began);
        result
    }
}

type Read<Q, T> = fn(Admitted<'_>, Q) -> Result<T, Status>;

/// Runs `read` once there is room for it. Only the caller's deadline ends the wait.
pub(crate) async fn run<Q: Send + 'static, T: Send + 'static>(
    reader: &Arc<Reader>,
    caller: &Caller,
    authority: Authority,
    query: Q,
    cost: impl FnOnce(&Snapshot, &Q) -> Cost,
    read: Read<Q, T>,
) -> Result<T, Status> {
    let snapshot = reader.snapshot(&authority)?;
    let cost = cost(&snapshot, &query);
    let is_counted = authority.tenant().is_some() && cost.counts_for_rate();
    let has_memory = || caller.memory().is_none_or(|memory| memory.try_expect(cost.bytes));
    if cost.may_run_here() && !is_counted && has_memory() {
        turn::examine(cost.keys);
        return Admitted { reader, authority, snapshot, cost }.run(query, read);
    }
    // A snapshot that is held while waiting would keep compacted records in the store.
    drop(snapshot);
    // Boxed, so that the future of each usual call is small.
    Box::pin(async move {
        // For all parts at once, so that the read holds no memory while it waits.
        if let Some(tenant) = authority.tenant().filter(|_| is_counted) {
            reader.cluster.wait_to_read(tenant, cost.whole_work).await;
        }
        if let Some(memory) = caller.memory() {
            memory.expect(cost.bytes).await?;
        }
        let client = authority.client();
        let own = reader.clone();
        let work = move || {
            let snapshot = own.snapshot(&authority)?;
            Admitted { reader: &own, authority, snapshot, cost }.run(query, read)
        };
        if cost.may_run_here() {
            turn::examine(cost.keys);
            return work();
        }
        reader.range_pool.run(client, cost.work(), work).await?
    })
    .await
}
