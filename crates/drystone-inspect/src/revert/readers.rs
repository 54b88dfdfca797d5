//! Finds old values that Kubernetes may no longer be able to read.
//!
//! An API server cannot list a resource if one of its values has an encryption key that was dropped, or an API
//! version that was removed. Only the API servers know which those are. So an old value counts as readable if a
//! current value of the same resource is stored in the same way.

use crate::error::Result;
use crate::text::escape;
use crate::view::{FIRST_PAGE_KEYS, View};
use bytes::Bytes;
use drystone_types::KeyRange;
use drystone_types::kubernetes::ObjectKey;
use drystone_values::stored_as;
use std::collections::{BTreeMap, BTreeSet};

/// Resources that are remembered, and notes that are kept.
const RESOURCES_MAX: usize = 10_000;
const NOTES_MAX: usize = 20;

pub(super) struct Readers {
    now: View,
    /// By the prefix of their keys.
    resources: BTreeMap<Bytes, Resource>,
    /// Sentences about the values that are unreadable, or that nothing is known of.
    pub(super) notes: BTreeSet<String>,
}

/// What was read so far of a resource's current values.
struct Resource {
    stored_as: BTreeSet<String>,
    /// The first key that was not read.
    next: Option<Bytes>,
    limit: usize,
}

impl Readers {
    pub(super) fn new(now: View) -> Self {
        Self { now, resources: BTreeMap::new(), notes: BTreeSet::new() }
    }

    /// Whether the resource has current values, and all of them are stored in another way than `value`.
    pub(super) async fn is_unreadable(&mut self, key: &[u8], value: &[u8]) -> Result<bool> {
        let Some(object) = ObjectKey::parse(key) else { return Ok(false) };
        let Some(wanted) = stored_as(value) else { return Ok(false) };
        if self.resources.len() == RESOURCES_MAX {
            self.resources.clear();
        }
        let prefix = Bytes::copy_from_slice(object.resource_prefix);
        let unread = || Resource {
            stored_as: BTreeSet::new(),
            next: Some(prefix.clone()),
            limit: FIRST_PAGE_KEYS,
        };
        let resource = self.resources.entry(prefix.clone()).or_insert_with(unread);
        if resource.has(&wanted, &prefix, &self.now).await? {
            return Ok(false);
        }
        let prefix = escape(&prefix);
        let note = match resource.stored_as.first() {
            Some(current) => Some(format!(
                "Old values under {prefix} have {wanted}, and the current ones have {current}. If the API servers no longer know the former, they could not list that resource."
            )),
            None if value.starts_with(b"k8s:enc:") => Some(format!(
                "Old values under {prefix} have {wanted}, and there is no current one to compare with. Check that the API servers still have that key."
            )),
            None => None,
        };
        if self.notes.len() < NOTES_MAX {
            self.notes.extend(note);
        }
        Ok(!resource.stored_as.is_empty())
    }
}

impl Resource {
    /// Reads on until a value is stored in the wanted way. Usually the first one is.
    async fn has(&mut self, wanted: &str, prefix: &[u8], now: &View) -> Result<bool> {
        while !self.stored_as.contains(wanted) {
            let Some(start) = self.next.take() else { return Ok(false) };
            let page = match now
                .page(KeyRange { start, ..KeyRange::prefix(prefix) }, self.limit, false)
                .await
            {
                // The user may read only a part of the resource.
                Err(error) if error.is_denied() => return Ok(false),
                page => page?,
            };
            self.stored_as.extend(page.pairs.iter().filter_map(|pair| stored_as(&pair.value)));
            (self.limit, self.next) = (page.next_limit(), page.next);
        }
        Ok(true)
    }
}
