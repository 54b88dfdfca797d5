//! Finds the keys that stay as they are in a switch because running programs own them, although they have no lease.

use bytes::Bytes;
use drystone_mvcc::KeyValue;
use drystone_types::KeyRange;
use drystone_types::owned::{is_namespace, namespaces_of, owned, root_in_question};
use std::collections::BTreeMap;

/// Whether a running program may own this key, judging by its name alone.
pub(crate) fn is_candidate(key: &[u8]) -> bool {
    owned(key, 0, |_| true).is_some()
}

/// The candidates that are owned. `first_pairs` returns the first pair of a range in each state that has one.
pub(crate) fn confirm<E>(
    candidates: Vec<Bytes>,
    first_pairs: impl Fn(&KeyRange) -> Result<Vec<KeyValue>, E>,
) -> Result<Vec<Bytes>, E> {
    let mut has_namespaces = BTreeMap::new();
    for root in candidates.iter().filter_map(|key| root_in_question(key)) {
        if !has_namespaces.contains_key(root) {
            let pairs = first_pairs(&namespaces_of(root))?;
            let found = pairs.iter().any(|pair| is_namespace(root, &pair.key, &pair.value));
            has_namespaces.insert(root.to_vec(), found);
        }
    }

    let is_owned = |key: &Bytes| owned(key, 0, |root| has_namespaces[root]).is_some();
    Ok(candidates.into_iter().filter(is_owned).collect())
}
