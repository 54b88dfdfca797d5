//! Finds the root of a Kubernetes object's key, which is its API server's `--etcd-prefix`.
//!
//! The shape of a key does not say where the root ends. So a prefix counts as a root only if the user has named it,
//! if it has the default name, or if it has namespaces.

use crate::error::Result;
use crate::inspector::Inspector;
use crate::view::View;
use bytes::Bytes;
use drystone_common::KeySelection;
use drystone_common::kubernetes::{DEFAULT_ROOT, ObjectKey, root_of_prefix};
use drystone_common::owned::{is_namespace, namespaces_of, owned, root_in_question};
use std::collections::BTreeMap;

const NAMESPACES: &[u8] = b"namespaces/";
const PREFIXES_MAX: usize = 10_000;

#[derive(Debug)]
pub(crate) struct Roots {
    /// Where namespaces are looked for.
    views: Vec<View>,
    named: Option<Vec<u8>>,
    /// Whether each prefix that was looked at has namespaces.
    probed: BTreeMap<Bytes, bool>,
}

/// Whether a key has the shape of a namespace's, below any root.
pub fn may_be_namespace(key: &[u8]) -> bool {
    key.rsplit(|byte| *byte == b'/').nth(1) == NAMESPACES.strip_suffix(b"/")
}

/// The ways to read a key as an object's, which has two to four names after its root. The shortest root first.
fn candidates(key: &[u8]) -> Vec<ObjectKey<'_>> {
    let ends = Vec::from_iter((1..=key.len()).rev().filter(|end| key[end - 1] == b'/').take(4));
    ends.iter().rev().filter_map(|end| ObjectKey::below(&key[..*end], key)).collect()
}

impl Inspector {
    /// Whether an API server would try to read this key as an object. False if the user may not find that out.
    ///
    /// # Errors
    /// If the cluster cannot be read.
    pub async fn belongs_to_kubernetes(&self, key: &[u8]) -> Result<bool> {
        let now = match self.now(key).await {
            Err(error) if error.is_denied() => return Ok(false),
            now => now?,
        };
        Roots { views: vec![now], named: None, probed: BTreeMap::new() }.covers(key).await
    }
}

impl Roots {
    pub(crate) fn new(views: Vec<View>, selection: &KeySelection) -> Self {
        let named = selection.namespace().map(|_| root_of_prefix(selection.prefix()));
        Self { views, named, probed: BTreeMap::new() }
    }

    /// The parts of a key whose value is a Kubernetes object. `None` if its root is unknown.
    pub(crate) async fn parse<'a>(&mut self, key: &'a [u8]) -> Result<Option<ObjectKey<'a>>> {
        if let Some(root) = &self.named {
            return Ok(ObjectKey::below(root, key));
        }

        let candidates = candidates(key);
        for object in &candidates {
            if object.root.ends_with(DEFAULT_ROOT) || self.has_namespaces(object.root).await? {
                return Ok(Some(*object));
            }
        }

        // The last namespace may be gone.
        Ok(candidates.into_iter().find(ObjectKey::is_namespace))
    }

    /// Whether a running program owns this key even without a lease. `is_object` says whether its value is a
    /// Kubernetes object.
    pub(crate) async fn is_owned(&mut self, key: &[u8], is_object: bool) -> Result<bool> {
        let mut is_root = false;
        if let Some(root) = root_in_question(key) {
            // The user may be unable to read the namespaces. In doubt, an object is left alone.
            is_root = self.has_namespaces(root).await?
                || is_object && self.parse(key).await?.is_none_or(|object| object.root == root);
        }
        Ok(owned(key, 0, |_| is_root).is_some())
    }

    /// Whether a key is below a root that has namespaces, whatever its value is.
    pub(crate) async fn covers(&mut self, key: &[u8]) -> Result<bool> {
        for object in candidates(key) {
            if self.has_namespaces(object.root).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn has_namespaces(&mut self, root: &[u8]) -> Result<bool> {
        if let Some(known) = self.probed.get(root) {
            return Ok(*known);
        }

        let mut has_any = false;
        for view in &self.views {
            let pairs = match view.page(namespaces_of(root), 1, false).await {
                Err(error) if error.is_denied() => break,
                page => page?.pairs,
            };
            has_any |= pairs.iter().any(|pair| is_namespace(root, &pair.key, &pair.value));
        }

        if self.probed.len() == PREFIXES_MAX {
            self.probed.clear();
        }
        self.probed.insert(Bytes::copy_from_slice(root), has_any);
        Ok(has_any)
    }
}
