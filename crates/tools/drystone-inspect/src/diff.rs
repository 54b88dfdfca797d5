//! The keys that differ between two views.

use crate::cluster::request;
use crate::error::Result;
use crate::view::{FIRST_PAGE_KEYS, View};
use bytes::Bytes;
use drystone_api::drystonepb::NextChangeRequest;
use drystone_api::etcdserverpb::RangeRequest;
use drystone_api::mvccpb::KeyValue;
use drystone_common::KeySelection;
use drystone_types::{KeyRange, RangeEnd};
use std::sync::Arc;

/// A key in two states.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// The key.
    pub key: Bytes,
    /// `None` if it did not exist.
    pub before: Option<KeyValue>,
    /// `None` if it was deleted.
    pub after: Option<KeyValue>,
}

impl Change {
    /// The change that a put of `value` would make.
    #[must_use]
    pub fn by_put(before: KeyValue, value: Bytes) -> Self {
        let after = KeyValue { value, ..before.clone() };
        Self { key: before.key.clone(), before: Some(before), after: Some(after) }
    }

    /// `added`, `changed` or `deleted`.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match (&self.before, &self.after) {
            (_, None) => "deleted",
            (None, _) => "added",
            _ => "changed",
        }
    }
}

/// What counts as the state of a key. Its revisions do not.
pub(crate) fn content(pair: Option<&KeyValue>) -> Option<(&Bytes, i64)> {
    pair.map(|pair| (&pair.value, pair.lease))
}

/// Compares two views, a page at a time.
#[derive(Debug)]
pub struct Diff {
    from: View,
    to: View,
    selection: KeySelection,
    /// The first key that is not compared yet; `None` at the end.
    next: Option<Bytes>,
    limit: usize,
    can_skip: bool,
    compared: u64,
}

impl Diff {
    /// Starts at the first selected key.
    #[must_use]
    pub fn new(from: View, to: View, selection: KeySelection) -> Self {
        let clusters = from.cluster().zip(to.cluster());
        let can_skip = clusters.is_some_and(|(a, b)| Arc::ptr_eq(&a.connected, &b.connected));
        let next = Some(selection.prefix().clone());
        Self { from, to, selection, next, limit: FIRST_PAGE_KEYS, can_skip, compared: 0 }
    }

    /// Leaves out the keys before this one.
    #[must_use]
    pub fn starting_at(self, key: Bytes) -> Self {
        Self { next: self.next.max(Some(key)), ..self }
    }

    /// The changes among the next keys, in their order. There may be none. `None` at the end.
    ///
    /// # Errors
    /// If a view cannot be read. The call may be repeated.
    pub async fn next_page(&mut self) -> Result<Option<Vec<Change>>> {
        self.skip_unchanged().await?;
        let Some(mut range) = self.rest() else { return Ok(None) };
        let before = self.from.page(range.clone(), self.limit, false).await?;
        range.end = before.next.clone().map_or(range.end, RangeEnd::Before);
        let after = self.to.page(range, self.limit, false).await?;
        // Both pages are complete up to the end of the one that was cut first.
        let cut = if after.next.is_some() { &after } else { &before };
        (self.next, self.limit) = (cut.next.clone(), cut.next_limit());
        let mut before = before.pairs.into_iter().peekable();
        let mut after = after.pairs.into_iter().peekable();
        let mut changes = Vec::new();
        let mut written = 0;
        while let Some(key) =
            before.peek().into_iter().chain(after.peek()).map(|it| &it.key).min().cloned()
            && self.next.as_ref().is_none_or(|next| key < next)
        {
            let before = before.next_if(|it| it.key == key);
            let after = after.next_if(|it| it.key == key);
            let revision = |pair: &Option<KeyValue>| pair.as_ref().map(|pair| pair.mod_revision);
            written += usize::from(revision(&before) != revision(&after));
            if content(before.as_ref()) != content(after.as_ref()) && self.selection.contains(&key)
            {
                changes.push(Change { key, before, after });
            }
            self.compared += 1;
        }
        if self.can_skip {
            // Where few keys were written, skipping is cheaper than reading on.
            self.limit = self.limit.min(FIRST_PAGE_KEYS * written.max(1));
        }
        self.from.progress.set("keys compared", self.compared);
        Ok(Some(changes))
    }

    fn rest(&self) -> Option<KeyRange> {
        Some(KeyRange { start: self.next.clone()?, ..self.selection.range() })
    }

    /// Asks a member for the next key that was written, so that no other values are read.
    async fn skip_unchanged(&mut self) -> Result<()> {
        let (Some(cluster), Some(rest), true) = (self.from.cluster(), self.rest(), self.can_skip)
        else {
            return Ok(());
        };
        let RangeRequest { key, range_end, .. } = request(&rest, 0);
        let request = NextChangeRequest {
            key,
            range_end,
            from_revision: self.from.revision,
            to_revision: self.to.revision,
        };
        match cluster
            .inspect(request, |mut it, request| async move { it.next_change(request).await })
            .await?
        {
            Some(found) => self.next = Some(found.key).filter(|key| !key.is_empty()),
            None => self.can_skip = false,
        }
        Ok(())
    }
}
