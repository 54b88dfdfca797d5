//! Responses to `KV.Range` that are too large to hold in memory. Their total size is computed
//! first, since gRPC sends a message's length before its content. Then they are read page by page
//! as the client receives them.

use crate::member::reader::Reader;
use crate::range::admit::{Admitted, Cost};
use crate::range::budget::response_budget;
use crate::range::read_error;
use bytes::Bytes;
use drystone_access::Authority;
use drystone_api::etcdserverpb::ResponseHeader;
use drystone_api::raw::RangeResponse;
use drystone_machine::convert;
use drystone_machine::tenancy::pairs_to_tenant;
use drystone_mvcc::deferred::is_placeholder;
use drystone_mvcc::{Page, RangeQuery, Snapshot, SortOrder, SortTarget};
use parking_lot::Mutex;
use prost::encoding::encoded_len_varint;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::AbortHandle;
use tonic::Status;

/// Larger responses are not held in memory.
const HELD_BYTES_MAX: usize = 4 << 20;
/// Maximum number of pairs of a response in memory, and of a page.
const PAGE_PAIRS_MAX: usize = 4_096;
/// Approximate size of a page.
pub(crate) const PAGE_BYTES: usize = 1 << 20;
/// Maximum number of pairs that are copied from the cache at once, on a worker.
pub(crate) const COPY_PAIRS_MAX: usize = 256;
/// How long a response may keep its snapshot, which keeps removed data in memory and on disk. After
/// that it reads its revision from the current state, and fails if that revision was compacted.
const HOLD_MAX: Duration = Duration::from_secs(600);

/// The response to a range read.
#[derive(Debug)]
pub(crate) enum RangeReply {
    /// In memory.
    Whole(RangeResponse),
    /// Read page by page.
    Streamed(Box<StreamedRange>),
    /// With deferred pairs, and not yet translated for a tenant.
    Deferred(Box<(RangeResponse, Authority)>),
}

impl RangeReply {
    /// The number of pairs in the range, ignoring the limit.
    pub(crate) fn count(&self) -> i64 {
        match self {
            Self::Whole(response) => response.count,
            Self::Streamed(range) => range.count,
            Self::Deferred(deferred) => deferred.0.count,
        }
    }
}

/// A large response of which only the first page was read.
#[derive(Debug)]
pub(crate) struct StreamedRange {
    pub(crate) header: Option<ResponseHeader>,
    pub(crate) more: bool,
    pub(crate) count: i64,
    /// Size of all pairs in the message.
    pub(crate) pairs_bytes: usize,
    /// The first page.
    pub(crate) first: Vec<Bytes>,
    pub(crate) rest: RemainingPages,
}

/// The pages of a large response that are not read yet.
#[derive(Debug)]
pub(crate) struct RemainingPages {
    pages: Pages,
    /// The rest of the range, at the response's revision.
    query: RangeQuery,
    /// Remaining pairs of the request's limit.
    left: usize,
}

/// True if the response may have many pairs, in key order and unfiltered.
fn is_pageable(query: &RangeQuery) -> bool {
    let in_key_order =
        query.sort_order != SortOrder::Descend && query.sort_target == SortTarget::Key;
    let whole = query.range.is_single() || query.count_only;
    in_key_order && !whole && !query.filters()
}

/// Bytes of a pair in `RangeResponse.kvs`: its tag, its length, itself.
pub(crate) fn framed_bytes(length: usize) -> usize {
    1 + encoded_len_varint(length as u64) + length
}

/// The cost of [`begin`].
pub(crate) fn cost(snapshot: &Snapshot, query: &RangeQuery) -> Cost {
    let whole = Cost::of_range(snapshot, query);
    if whole.bytes > HELD_BYTES_MAX && is_pageable(query) {
        // A page ends with the pair that fills it.
        return Cost { bytes: 2 * PAGE_BYTES, ..whole };
    }
    whole
}

/// Reads a range. Of a large one it reads the first page, and computes the size of the others.
pub(crate) fn begin(read: Admitted<'_>, query: RangeQuery) -> Result<RangeReply, Status> {
    if read.cost.is_small() || !is_pageable(&query) {
        return at_once(read, &query);
    }
    first_page(read, query)
}

/// Reads a range in one pass over the index.
fn at_once(read: Admitted<'_>, query: &RangeQuery) -> Result<RangeReply, Status> {
    let result = read.snapshot.range_within(query, &mut response_budget()).map_err(read_error)?;
    let header = read.reader.cluster.header(result.revision);
    let mut response = RangeResponse { header, ..convert::range_response(result) };
    if response.kvs.last().is_some_and(|last| is_placeholder(last)) {
        return Ok(RangeReply::Deferred(Box::new((response, read.authority))));
    }
    read.authority.translate(&mut response)?;
    Ok(RangeReply::Whole(response))
}

/// A page as its caller gets it. [`Page::next`] is a key of the store.
fn page_for(
    authority: &Authority,
    snapshot: &Snapshot,
    query: &RangeQuery,
    pairs_max: usize,
    bytes_max: usize,
) -> Result<Page, Status> {
    let mut page =
        snapshot.page(query, pairs_max.min(PAGE_PAIRS_MAX), bytes_max).map_err(read_error)?;
    if let Some(tenant) = authority.tenant() {
        pairs_to_tenant(&mut page.kvs, tenant)?;
    }
    Ok(page)
}

/// The size of the first `pairs` pairs of a range in the message.
fn measure(
    authority: &Authority,
    snapshot: &Snapshot,
    query: &RangeQuery,
    mut pairs: usize,
) -> Result<usize, Status> {
    if authority.tenant().is_none() && !query.keys_only {
        return snapshot.measure(query, pairs, framed_bytes).map_err(read_error);
    }
    // The index has the lengths of the stored pairs, not of those that a tenant gets or without values.
    let mut rest = query.clone();
    let mut bytes = 0;
    loop {
        let page = page_for(authority, snapshot, &rest, pairs, PAGE_BYTES)?;
        bytes += page.kvs.iter().map(|pair| framed_bytes(pair.len())).sum::<usize>();
        pairs -= page.kvs.len();
        let (Some(next), 1..) = (page.next, pairs) else { return Ok(bytes) };
        rest.range.start = next;
    }
}

fn first_page(read: Admitted<'_>, mut query: RangeQuery) -> Result<RangeReply, Status> {
    let Admitted { reader, authority, snapshot, cost } = read;
    let limit = usize::try_from(query.limit).ok().filter(|limit| *limit > 0);
    let limit = limit.unwrap_or(usize::MAX);
    let page = page_for(&authority, &snapshot, &query, limit, cost.bytes)?;
    let whole =
        snapshot.range(&RangeQuery { count_only: true, ..query.clone() }).map_err(read_error)?;
    let count = usize::try_from(whole.count).unwrap_or(usize::MAX);
    let more = count > limit;
    let header = reader.cluster.header(whole.revision);
    let left = limit - page.kvs.len();
    let (Some(next), 1..) = (page.next, left) else {
        let response = RangeResponse { header, kvs: page.kvs, more, count: whole.count };
        return Ok(RangeReply::Whole(response));
    };
    query.range.start = next;
    if query.revision <= 0 {
        query.revision = whole.revision;
    }
    let first: usize = page.kvs.iter().map(|pair| framed_bytes(pair.len())).sum();
    let pairs_bytes = first.saturating_add(measure(&authority, &snapshot, &query, left)?);
    let pages = Pages::of(reader.clone(), authority, &snapshot)?;
    let rest = RemainingPages { pages, query, left };
    let count = whole.count;
    let first = page.kvs;
    Ok(RangeReply::Streamed(Box::new(StreamedRange {
        header,
        more,
        count,
        pairs_bytes,
        first,
        rest,
    })))
}

impl RemainingPages {
    /// Reads the next page. Returns no rest with the last one.
    ///
    /// # Errors
    /// The revision was compacted, or the store failed.
    pub(crate) async fn next(self) -> Result<(Option<Self>, Vec<Bytes>), Status> {
        let reader = self.pages.reader.clone();
        let client = self.pages.authority.client();
        reader.range_pool.run(client, PAGE_BYTES, move || self.read()).await?
    }

    /// Calls `copy` for the next pairs, as far as they are cached and have at most `bytes_max`. Does
    /// not block. Returns no rest after the last pair.
    ///
    /// # Errors
    /// The revision was compacted.
    pub(crate) fn copy_cached(
        mut self,
        bytes_max: usize,
        mut copy: impl FnMut(&[u8]),
    ) -> Result<Option<Self>, Status> {
        // These responses do not have the pairs as they are stored.
        if self.pages.authority.tenant().is_some() || self.query.keys_only {
            return Ok(Some(self));
        }
        let snapshot = self.pages.snapshot()?;
        let pairs_max = self.left.min(COPY_PAIRS_MAX);
        let next = snapshot.visit_cached(&self.query, pairs_max, bytes_max, &mut |pair| {
            self.left -= 1;
            copy(pair);
        });
        Ok(self.continue_at(next.map_err(read_error)?))
    }

    fn continue_at(mut self, next: Option<Bytes>) -> Option<Self> {
        if self.left == 0 {
            return None;
        }
        self.query.range.start = next?;
        Some(self)
    }

    fn read(mut self) -> Result<(Option<Self>, Vec<Bytes>), Status> {
        let page = page_for(
            &self.pages.authority,
            &self.pages.snapshot()?,
            &self.query,
            self.left,
            PAGE_BYTES,
        )?;
        self.left -= page.kvs.len();
        Ok((self.continue_at(page.next), page.kvs))
    }
}

/// Reads the rest of one response. Its snapshot is released after a timeout, even if the client reads nothing.
#[derive(Debug)]
pub(crate) struct Pages {
    pub(super) reader: Arc<Reader>,
    pub(super) authority: Authority,
    held: Arc<Mutex<Option<Snapshot>>>,
    timer: AbortHandle,
}

impl Pages {
    pub(super) fn of(
        reader: Arc<Reader>,
        authority: Authority,
        snapshot: &Snapshot,
    ) -> Result<Self, Status> {
        let held = Arc::new(Mutex::new(Some(snapshot.detach().map_err(read_error)?)));
        let expiring = held.clone();
        let timer = tokio::spawn(async move {
            tokio::time::sleep(HOLD_MAX).await;
            expiring.lock().take();
        });
        Ok(Self { reader, authority, held, timer: timer.abort_handle() })
    }

    /// All pages have the same revision, which the caller was allowed to read. So its permissions are not
    /// checked again.
    pub(super) fn snapshot(&self) -> Result<Snapshot, Status> {
        let held = self.held.lock().clone();
        Ok(held.map_or_else(|| self.reader.snapshot_for_rest(&self.authority), Ok)?)
    }
}

impl Drop for Pages {
    fn drop(&mut self) {
        self.timer.abort();
    }
}
