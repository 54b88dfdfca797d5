//! The cost of a read, from the index alone.

use super::View;
use crate::index::Span;
use crate::outcome::Estimate;
use crate::request::{RangeQuery, SortOrder, SortTarget};
use std::ops::ControlFlow;

/// Keys that are examined. The others of a range are taken to be like them.
const SAMPLE_KEYS: usize = 1024;
/// The index has no length of a replaced pair. This is more than most have, so that a read of many
/// such pairs never counts as small.
const REPLACED_BYTES: usize = 64 << 10;
/// Memory of a pair besides its stored bytes: its handle, and its framing in a message.
const OVERHEAD_BYTES: usize = 40;

impl View<'_> {
    pub(crate) fn estimate(&self, query: &RangeQuery) -> Estimate {
        if query.count_only {
            return Estimate::default();
        }
        let at = if query.revision > 0 { query.revision.min(self.revision) } else { self.revision };
        let limit = usize::try_from(query.limit).ok().filter(|limit| *limit > 0);
        let limit = limit.unwrap_or(usize::MAX);
        let ends_at_limit = query.sort_order != SortOrder::Descend
            && query.sort_target == SortTarget::Key
            && !query.filters();
        let read_max = if ends_at_limit { limit } else { usize::MAX };
        let by_value = query.sort_target == SortTarget::Value;

        let mut keys = 0;
        let mut pairs = 0;
        let mut bytes = 0_usize;
        self.each(&query.range, at == self.revision, &mut |key, entry| {
            keys += 1;
            if let Some(version) = entry.live_at(at) {
                let (newest, length) = entry.newest_pair();
                pairs += 1;
                bytes += OVERHEAD_BYTES;
                bytes += match version.revision() == newest {
                    false => REPLACED_BYTES,
                    true if query.keys_only && !by_value => key.bytes().count() + OVERHEAD_BYTES,
                    true => length,
                };
            }
            let is_done = keys == SAMPLE_KEYS || pairs == read_max;
            if is_done { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });

        let mut read = pairs;
        if keys == SAMPLE_KEYS {
            read = self.tree.count(Span::of(&query.range)).clamp(pairs, read_max);
        }
        // Only a sort by value fetches pairs that the answer does not have.
        let fetched = if by_value { read } else { read.min(limit) };
        if fetched != pairs {
            bytes = bytes.div_ceil(pairs.max(1)).saturating_mul(fetched);
        }
        Estimate { keys: keys.max(read), bytes }
    }
}
