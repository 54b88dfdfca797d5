//! Finds the keys that stay as they are in a switch because running programs own them, although they have no lease.

use bytes::Bytes;
use drystone_common::owned::{
    is_namespace, namespaces_of, owned, root_in_question, root_of_namespace,
};
use drystone_mvcc::KeyValue;
use drystone_types::KeyRange;
use std::collections::{BTreeMap, BTreeSet};

/// Clients choose the roots, and a kept state records them. A plan does not count the Lease objects of further ones,
/// although the switch keeps them.
const ROOTS_MAX: usize = 1_024;
const ROOT_BYTES_MAX: usize = 256;

/// Whether a running program may own this key, judging by its name alone.
pub(crate) fn is_candidate(key: &[u8]) -> bool {
    owned(key, 0, |_| true).is_some()
}

/// Whether this key may be a Namespace object that [`kubernetes_roots`] needs.
pub(crate) fn is_namespace_candidate(key: &[u8]) -> bool {
    root_of_namespace(key).is_some_and(|root| root.len() <= ROOT_BYTES_MAX)
}

/// Whether `root` has Namespace objects in a state. `first_pair` returns the first pair of a range in that state.
pub(crate) fn has_namespaces<E>(
    root: &[u8],
    first_pair: impl Fn(&KeyRange) -> Result<Option<KeyValue>, E>,
) -> Result<bool, E> {
    let first = first_pair(&namespaces_of(root))?;
    Ok(first.is_some_and(|pair| is_namespace(root, &pair.key, &pair.value)))
}

/// The roots of the `candidates` that have Namespace objects.
pub(crate) fn kubernetes_roots<E>(
    candidates: &[Bytes],
    first_pair: impl Fn(&KeyRange) -> Result<Option<KeyValue>, E>,
) -> Result<Vec<Bytes>, E> {
    let possible = BTreeSet::from_iter(candidates.iter().filter_map(|key| root_of_namespace(key)));

    let mut roots = Vec::new();
    for root in possible.into_iter().take(ROOTS_MAX) {
        if has_namespaces(root, &first_pair)? {
            roots.push(Bytes::copy_from_slice(root));
        }
    }
    Ok(roots)
}

/// The candidates that are owned. `is_kubernetes` says whether a root has Namespace objects in either state.
pub(crate) fn confirm<E>(
    candidates: Vec<Bytes>,
    is_kubernetes: impl Fn(&[u8]) -> Result<bool, E>,
) -> Result<Vec<Bytes>, E> {
    let mut answers = BTreeMap::new();
    for root in candidates.iter().filter_map(|key| root_in_question(key)) {
        if !answers.contains_key(root) {
            answers.insert(root.to_vec(), is_kubernetes(root)?);
        }
    }

    let is_owned = |key: &Bytes| owned(key, 0, |root| answers[root]).is_some();
    Ok(candidates.into_iter().filter(is_owned).collect())
}
