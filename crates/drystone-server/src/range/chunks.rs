//! `KV.RangeStream`: a range in chunks. Each is read when the client has received the previous one.
//!
//! Between two chunks only a key and a revision are kept. Each chunk is read at that revision from
//! the current state, so a slow client blocks neither writers nor compaction. If its revision is
//! compacted meanwhile, the stream ends with that error, as in etcd.
//!
//! A range that is not sorted by key has to be read and sorted as a whole. Its first pairs and
//! the order of the rest are held in memory until the client has received them.

use crate::member::reader::Reader;
use crate::range::admit::{self, Admitted, Cost};
use crate::range::budget::response_budget;
use crate::range::paged::check_fits;
use crate::range::read_error;
use crate::range::streamed::Pages;
use bytes::Bytes;
use drystone_access::{Authority, Caller};
use drystone_api::errors::EtcdError;
use drystone_api::raw::{RangeResponse, RangeStreamResponse};
use drystone_machine::convert;
use drystone_machine::tenancy::ToTenant as _;
use drystone_mvcc::deferred::DeferredPairs;
use drystone_mvcc::{RangeQuery, Snapshot, SortOrder, SortTarget};
use std::sync::Arc;
use tokio_stream::Stream;
use tonic::Status;

/// Size of the first chunk in pairs (etcd's).
const PAIRS_FIRST: usize = 10;
/// Maximum size of a chunk in pairs, which limits the memory for reading it.
const PAIRS_MAX: usize = 16_384;

/// Refuses options that a stream does not support, with etcd's errors. As in a plain read, a sort
/// target without an order sorts ascending. (etcd sorts each chunk separately, so that longer
/// streams miss keys or repeat them.)
///
/// # Errors
/// [`EtcdError::RangeStreamSort`], [`EtcdError::RangeStreamFilters`].
pub(crate) fn check(query: &RangeQuery) -> Result<(), EtcdError> {
    let plain = match query.sort_order {
        SortOrder::None => true,
        SortOrder::Ascend => query.sort_target == SortTarget::Key,
        SortOrder::Descend | SortOrder::Unknown(_) => false,
    };
    if !plain {
        return Err(EtcdError::RangeStreamSort);
    }
    if query.filters() {
        return Err(EtcdError::RangeStreamFilters);
    }
    Ok(())
}

/// Reads the first chunk and returns the stream of all chunks. Errors that concern the whole read,
/// such as a compacted revision, are returned here.
pub(crate) async fn stream(
    reader: Arc<Reader>,
    caller: &Caller,
    authority: Authority,
    query: RangeQuery,
) -> Result<impl Stream<Item = Result<RangeStreamResponse, Status>> + Send + use<>, Status> {
    let client = authority.client();
    let chunk_bytes = reader.cluster.config.max_request_bytes;
    let cost = |snapshot: &Snapshot, query: &RangeQuery| {
        let whole = Cost::of_range(snapshot, query);
        let is_held = query.sort_target != SortTarget::Key;
        if is_held { whole } else { Cost { bytes: whole.bytes.min(chunk_bytes), ..whole } }
    };
    let first = |read: Admitted<'_>, query| ChunkedRange::begin(read, query)?.next();
    let (mut rest, mut chunk) = admit::run(&reader, caller, authority, query, cost, first).await?;
    Ok(async_stream::try_stream! {
        loop {
            yield RangeStreamResponse { range_response: Some(chunk) };
            let Some(range) = rest else { return };
            if range.reader.cluster.lifecycle.is_stopping() {
                Err(EtcdError::Stopped)?;
            }
            (rest, chunk) = reader.range_pool.run(client, chunk_bytes, move || range.next()).await??;
        }
    })
}

/// The rest of a range that is streamed.
#[derive(Debug)]
struct ChunkedRange {
    reader: Arc<Reader>,
    /// Checked again for each chunk: the stream ends when the caller loses its permission.
    authority: Authority,
    /// The rest of the range, at the revision of all chunks.
    query: RangeQuery,
    /// Remaining pairs of the request's limit.
    left: usize,
    /// The remaining pairs, if they are not sorted by key.
    sorted: Option<std::vec::IntoIter<Bytes>>,
    /// The sorted pairs after those, if they did not fit into memory.
    deferred: Option<(DeferredPairs, Pages)>,
    /// Size of the next chunk in pairs.
    pairs: usize,
    /// The header and totals that the last chunk contains.
    end: RangeResponse,
}

impl ChunkedRange {
    /// Counts the range and sets the revision.
    fn begin(read: Admitted<'_>, mut query: RangeQuery) -> Result<Self, Status> {
        let Admitted { reader, authority, snapshot, .. } = read;
        let count = RangeQuery { count_only: true, ..query.clone() };
        let whole = snapshot.range(&count).map_err(read_error)?;
        if query.revision <= 0 {
            query.revision = whole.revision;
        }
        let limit = usize::try_from(query.limit).ok().filter(|limit| *limit > 0);
        let end = RangeResponse {
            header: reader.cluster.header(whole.revision),
            kvs: Vec::new(),
            more: !query.count_only && limit.is_some() && whole.count > query.limit,
            count: whole.count,
        };
        let left = limit.unwrap_or(usize::MAX);
        let is_sorted = !query.count_only && query.sort_target != SortTarget::Key;
        let mut deferred = None;
        let sorted = if is_sorted {
            let result =
                snapshot.range_within(&query, &mut response_budget()).map_err(read_error)?;
            let mut all = convert::range_response(result);
            check_fits(&all)?;
            if let Some(rest) = all.kvs.last().and_then(|last| DeferredPairs::of(last)) {
                deferred = Some((rest, Pages::new(reader.clone(), authority.clone())?));
                all.kvs.pop();
            }
            Some(all.kvs.into_iter())
        } else {
            None
        };
        Ok(Self {
            reader: reader.clone(),
            authority,
            query,
            left,
            sorted,
            deferred,
            pairs: PAIRS_FIRST,
            end,
        })
    }

    /// Reads a chunk. Returns no rest with the last one.
    fn next(self) -> Result<(Option<Self>, RangeResponse), Status> {
        let tenant = self.authority.tenant().cloned();
        let (rest, mut chunk) = self.read()?;
        if let Some(tenant) = tenant {
            chunk.to_tenant(&tenant)?;
        }
        Ok((rest, chunk))
    }

    fn read(mut self) -> Result<(Option<Self>, RangeResponse), Status> {
        if self.query.count_only {
            return Ok((None, self.end));
        }
        let target = self.reader.cluster.config.max_request_bytes.max(1);
        if let Some(sorted) = &mut self.sorted {
            self.authority.holds(&self.reader.cluster.auth())?;
            if let (Some((rest, pages)), []) = (&mut self.deferred, sorted.as_slice()) {
                *sorted = pages.stored(rest)?.into_iter();
            }
            self.deferred.take_if(|(rest, _)| rest.is_empty());
            let kvs = first_of(sorted, target);
            let is_last = sorted.as_slice().is_empty() && self.deferred.is_none();
            return Ok(if is_last {
                (None, RangeResponse { kvs, ..self.end })
            } else {
                (Some(self), RangeResponse { kvs, ..RangeResponse::default() })
            });
        }
        let pairs = self.pairs.min(self.left);
        let snapshot = self.reader.snapshot(&self.authority)?;
        let page = snapshot.page(&self.query, pairs, target.saturating_mul(2));
        let page = page.map_err(read_error)?;
        self.left -= page.kvs.len();
        let bytes: usize = page.kvs.iter().map(Bytes::len).sum();
        match page.next {
            Some(next) if self.left > 0 => {
                self.query.range.start = next;
                self.pairs = pairs_after(pairs, bytes, target);
                Ok((Some(self), RangeResponse { kvs: page.kvs, ..RangeResponse::default() }))
            }
            _ => Ok((None, RangeResponse { kvs: page.kvs, ..self.end })),
        }
    }
}

/// The next pairs, up to the one that brings their bytes to `target`.
fn first_of(pairs: &mut impl Iterator<Item = Bytes>, target: usize) -> Vec<Bytes> {
    let mut bytes = 0;
    let mut first = Vec::new();
    while bytes < target
        && let Some(pair) = pairs.next()
    {
        bytes += pair.len();
        first.push(pair);
    }
    first
}

/// How many pairs the next chunk has, after one of `pairs` pairs and `bytes` bytes (etcd's rule).
fn pairs_after(pairs: usize, bytes: usize, target: usize) -> usize {
    if bytes < target / 2 {
        return (pairs * 2).min(PAIRS_MAX);
    }
    if bytes >= target.saturating_mul(2) { (pairs / 2).max(1) } else { pairs }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_types::KeyRange;

    #[test]
    fn chunks_grow_and_shrink_towards_the_target() {
        assert_eq!(pairs_after(10, 100, 1000), 20);
        assert_eq!(pairs_after(10, 500, 1000), 10);
        assert_eq!(pairs_after(10, 1999, 1000), 10);
        assert_eq!(pairs_after(10, 2000, 1000), 5);
        assert_eq!(pairs_after(1, 9000, 1000), 1);
        assert_eq!(pairs_after(PAIRS_MAX, 0, 1000), PAIRS_MAX);
    }

    #[test]
    fn only_ascending_keys_without_filters_are_streamed() {
        let plain = RangeQuery::new(KeyRange::all());
        let sorted = |sort_order, sort_target| {
            check(&RangeQuery { sort_order, sort_target, ..plain.clone() })
        };
        assert_eq!(sorted(SortOrder::None, SortTarget::Key), Ok(()));
        assert_eq!(sorted(SortOrder::None, SortTarget::Value), Ok(()));
        assert_eq!(sorted(SortOrder::Ascend, SortTarget::Key), Ok(()));
        for (order, target) in [
            (SortOrder::Ascend, SortTarget::Mod),
            (SortOrder::Descend, SortTarget::Key),
            (SortOrder::Descend, SortTarget::Version),
        ] {
            assert_eq!(sorted(order, target), Err(EtcdError::RangeStreamSort));
        }
        for filtered in [
            RangeQuery { min_mod_revision: 1, ..plain.clone() },
            RangeQuery { max_mod_revision: 1, ..plain.clone() },
            RangeQuery { min_create_revision: 1, ..plain.clone() },
            RangeQuery { max_create_revision: -1, ..plain.clone() },
        ] {
            assert_eq!(check(&filtered), Err(EtcdError::RangeStreamFilters));
        }
    }
}
