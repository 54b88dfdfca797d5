//! Finds old values that Kubernetes may no longer be able to read.
//!
//! An API server cannot list a resource if one of its values has an encryption key that was dropped, or an API
//! version that was removed. Only the API servers know which those are. So an old value counts as readable if a
//! current value of the same resource is stored in the same way.

use crate::error::Result;
use crate::text::{escape, folder};
use crate::view::{Pages, View};
use bytes::Bytes;
use drystone_common::kubernetes::ObjectKey;
use drystone_types::KeyRange;
use drystone_values::{is_encrypted, stored_as};
use std::collections::{BTreeMap, BTreeSet};

/// Resources that are remembered, and notes that are kept.
const RESOURCES_MAX: usize = 10_000;
const NOTES_MAX: usize = 20;

const UNKNOWN_ROOT: &str = "The --etcd-prefix of some Kubernetes objects could not be determined, because no Namespace \
     objects are stored with them. Nearby keys were used instead to check whether these objects \
     use the current encryption keys and API versions.";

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
    unread: Pages,
}

impl Readers {
    pub(super) fn new(now: View) -> Self {
        Self { now, resources: BTreeMap::new(), notes: BTreeSet::new() }
    }

    /// Whether the resource has current values, and all of them are stored in another way than `value`. `object` is
    /// `None` if the key's root is unknown.
    pub(super) async fn is_unreadable(
        &mut self,
        key: &Bytes,
        object: Option<ObjectKey<'_>>,
        value: &[u8],
    ) -> Result<bool> {
        let Some(wanted) = stored_as(value) else { return Ok(false) };
        let prefixes = match object {
            Some(object) => vec![key.slice_ref(object.resource_prefix)],
            None => {
                self.notes.insert(UNKNOWN_ROOT.to_owned());
                neighborhoods(key, value)
            }
        };

        for prefix in &prefixes {
            if self.resources.len() == RESOURCES_MAX {
                self.resources.clear();
            }
            let prefix = Bytes::copy_from_slice(prefix);
            let unread = || Resource {
                stored_as: BTreeSet::new(),
                unread: Pages::new(&self.now, KeyRange::prefix(&prefix)),
            };
            let resource = self.resources.entry(prefix.clone()).or_insert_with(unread);
            if resource.has(&wanted).await? {
                return Ok(false);
            }

            if let Some(current) = resource.stored_as.first().cloned() {
                self.note(format!(
                    "Old values under {} use {wanted}, but current values use {current}. If the \
                     API servers can no longer read the old values, restoring them would make \
                     list requests for that resource fail.",
                    escape(&prefix)
                ));
                return Ok(true);
            }
        }

        if is_encrypted(value) {
            self.note(format!(
                "Old values under {} use {wanted}, and there are no current values to compare \
                 them with. Check that the API servers still have that encryption key.",
                escape(&prefixes[0])
            ));
        }
        Ok(false)
    }

    fn note(&mut self, note: String) {
        if self.notes.len() < NOTES_MAX {
            self.notes.insert(note);
        }
    }
}

/// Where objects of the same resource are likely to be, the nearest first.
fn neighborhoods(key: &Bytes, value: &[u8]) -> Vec<Bytes> {
    let own = folder(key);
    let wider = match ObjectKey::parse(key) {
        Some(guess) => Some(key.slice_ref(guess.resource_prefix)),
        None if is_encrypted(value) && own.len() > 1 => Some(folder(&own.slice(..own.len() - 1))),
        None => None,
    };
    [own].into_iter().chain(wider).collect()
}

impl Resource {
    /// Reads on until a value is stored in the wanted way. Usually the first one is.
    async fn has(&mut self, wanted: &str) -> Result<bool> {
        while !self.stored_as.contains(wanted) {
            let pairs = match self.unread.next().await {
                // The user may read only a part of the resource.
                Err(error) if error.is_denied() => None,
                pairs => pairs?,
            };
            let Some(pairs) = pairs else { return Ok(false) };
            self.stored_as.extend(pairs.iter().filter_map(|pair| stored_as(&pair.value)));
        }
        Ok(true)
    }
}
