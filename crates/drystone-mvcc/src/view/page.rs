//! A read in key order, page by page.

use super::{Row, View, without_value};
use crate::error::{Error, OpError};
use crate::outcome::Page;
use crate::request::RangeQuery;
use bytes::Bytes;
use drystone_types::Revision;
use std::ops::ControlFlow;

/// How many pairs are fetched at once, and so how many a page may fetch without using them.
pub(super) const GROUP_PAIRS: usize = 16;

impl View<'_> {
    /// The first pairs of a range, bounded in number and bytes.
    pub(crate) fn page(
        &self,
        query: &RangeQuery,
        pairs_max: usize,
        bytes_max: usize,
    ) -> Result<Page, OpError> {
        let at = self.resolve(&query.range, query.revision)?;
        let pairs_max = pairs_max.max(1);
        let mut rows = Vec::new();
        let mut beyond = None;
        let mut known_bytes = 0;
        self.each(&query.range, at == self.revision, &mut |name, entry| {
            let Some(row) = Row::new(name, entry, at) else { return ControlFlow::Continue(()) };
            if rows.len() == pairs_max || known_bytes >= bytes_max.max(1) {
                beyond = Some(key(&row));
                return ControlFlow::Break(());
            }
            if !query.keys_only {
                known_bytes += entry.length_of(row.at).unwrap_or(0);
            }
            rows.push(row);
            ControlFlow::Continue(())
        });

        let mut kvs = Vec::with_capacity(rows.len());
        let mut bytes = 0;
        while kvs.len() < rows.len() {
            let end = rows.len().min(kvs.len() + GROUP_PAIRS);
            for pair in self.group(&mut rows[kvs.len()..end], query, at)? {
                bytes += pair.len();
                kvs.push(pair);
                if bytes >= bytes_max {
                    let next = rows.get(kvs.len()).map(key).or(beyond);
                    return Ok(Page { kvs, next });
                }
            }
        }
        // Short lists are repeated; a long one must not fill the cache.
        if beyond.is_none() && !query.keys_only {
            // The index has the numbers of newest pairs only.
            for (row, pair) in rows.iter().zip(&kvs).filter(|(row, _)| row.numbers.is_some()) {
                self.values.cache.fill(row.at, pair);
            }
        }
        Ok(Page { kvs, next: beyond })
    }

    /// Visits the first pairs of a range, as far as they are cached; returns the key to continue with.
    pub(crate) fn visit_cached(
        &self,
        query: &RangeQuery,
        pairs_max: usize,
        bytes_max: usize,
        visit: &mut dyn FnMut(&[u8]),
    ) -> Result<Option<Bytes>, OpError> {
        let at = self.resolve(&query.range, query.revision)?;
        let mut keys = Vec::new();
        let mut revisions = Vec::new();
        let mut bytes = 0;
        self.each(&query.range, at == self.revision, &mut |key, entry| {
            let Some(version) = entry.live_at(at) else { return ControlFlow::Continue(()) };
            keys.push(key);
            match entry.length_of(version.revision()) {
                Some(length) if revisions.len() < pairs_max && bytes + length <= bytes_max => {
                    bytes += length;
                    revisions.push(version.revision());
                    ControlFlow::Continue(())
                }
                _ => ControlFlow::Break(()),
            }
        });
        let visited = self.values.cache.visit(&revisions, visit);
        Ok(keys.get(visited).map(|key| key.to_vec().into()))
    }

    fn group(
        &self,
        rows: &mut [Row<'_>],
        query: &RangeQuery,
        at: i64,
    ) -> Result<Vec<Bytes>, OpError> {
        if !query.keys_only {
            return Ok(self.values.get_many(rows.iter().map(|row| row.at), false)?);
        }
        self.complete(rows, query, false, at)?;
        Ok(rows.iter().map(without_value).collect())
    }
}

impl View<'_> {
    /// The sum of `cost` over the lengths of the first stored pairs of a range.
    pub(crate) fn measure(
        &self,
        query: &RangeQuery,
        pairs_max: usize,
        cost: fn(usize) -> usize,
    ) -> Result<usize, OpError> {
        let at = self.resolve(&query.range, query.revision)?;
        let mut total = 0_usize;
        let mut pairs = 0;
        let mut unknown = Vec::with_capacity(GROUP_PAIRS);
        let mut failure = None;
        self.each(&query.range, at == self.revision, &mut |_, entry| {
            let Some(version) = entry.live_at(at) else { return ControlFlow::Continue(()) };
            if pairs == pairs_max {
                return ControlFlow::Break(());
            }
            pairs += 1;
            match entry.length_of(version.revision()) {
                Some(length) => total = total.saturating_add(cost(length)),
                None => unknown.push(version.revision()),
            }
            if unknown.len() < GROUP_PAIRS {
                return ControlFlow::Continue(());
            }
            match self.costs(&mut unknown, cost) {
                Ok(more) => total = total.saturating_add(more),
                Err(error) => {
                    failure = Some(error);
                    return ControlFlow::Break(());
                }
            }
            ControlFlow::Continue(())
        });
        match failure {
            Some(error) => Err(error.into()),
            None => Ok(total.saturating_add(self.costs(&mut unknown, cost)?)),
        }
    }

    /// Reads pairs for their lengths alone.
    fn costs(&self, unknown: &mut Vec<Revision>, cost: fn(usize) -> usize) -> Result<usize, Error> {
        let pairs = self.values.get_many(unknown.drain(..), false)?;
        Ok(pairs.iter().map(|pair| cost(pair.len())).sum())
    }
}

fn key(row: &Row<'_>) -> Bytes {
    row.key.to_vec().into()
}
