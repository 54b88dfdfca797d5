//! Which keys belong to a running program, so that bringing back their earlier values would disturb it.
//!
//! Restores, reverts and the console all ask [`owned`]. Log entries are applied by its results, so they must not
//! change once they are released.

use crate::kubernetes::DEFAULT_ROOT;
use crate::lease_rule::{is_compactor_key, queue_of};
use drystone_types::KeyRange;

const NAMESPACES: &[u8] = b"namespaces/";

/// How a value begins that an API server stores as protobuf, encrypted, compressed or as CBOR.
const OBJECT_PREFIXES: [&[u8]; 4] = [b"k8s\0", b"k8s:enc:", b"\0k8s", b"\xd9\xd9\xf7"];
const JSON_OBJECT_FIELD: &[u8] = b"\"apiVersion\"";

/// What a running program uses a key for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owned<'a> {
    /// A client holds or awaits a lock, or campaigns in an election.
    Lock {
        /// The prefix that all keys of this lock or election share.
        name: &'a [u8],
    },
    /// Kubernetes API servers agree on compactions through it, and panic if it disappears.
    Compactor,
    /// A Kubernetes Lease object. It has no etcd lease, and a candidate that reads its own name there leads at once.
    LeaseObject,
}

/// What a running program would use this key for, if anything.
///
/// `key` includes the prefix of its tenant. `lease` is the ID of its lease as the client knows it, or 0.
/// `has_namespaces` is asked only about the [`root_in_question`]; see [`is_namespace`].
#[must_use]
pub fn owned(
    key: &[u8],
    lease: i64,
    has_namespaces: impl FnOnce(&[u8]) -> bool,
) -> Option<Owned<'_>> {
    if lease != 0
        && let Some(name) = queue_of(key, lease)
    {
        return Some(Owned::Lock { name });
    }
    if is_compactor_key(key) {
        return Some(Owned::Compactor);
    }

    let root = root_of_lease_object(key)?;
    (root.ends_with(DEFAULT_ROOT) || has_namespaces(root)).then_some(Owned::LeaseObject)
}

/// The prefix that [`owned`] asks about for this key, for callers that must look it up beforehand.
#[must_use]
pub fn root_in_question(key: &[u8]) -> Option<&[u8]> {
    root_of_lease_object(key).filter(|root| !root.ends_with(DEFAULT_ROOT))
}

/// The [`root_in_question`] whose Namespace object this key may be, judging by its name alone.
#[must_use]
pub fn root_of_namespace(key: &[u8]) -> Option<&[u8]> {
    let folder = &key[..=key.iter().rposition(|byte| *byte == b'/')?];
    let root = folder.strip_suffix(NAMESPACES)?;
    (root.ends_with(b"/") && !root.ends_with(DEFAULT_ROOT)).then_some(root)
}

/// The keys among which an API server with this `--etcd-prefix` stores its Namespace objects.
#[must_use]
pub fn namespaces_of(root: &[u8]) -> KeyRange {
    KeyRange::prefix(&[root, NAMESPACES].concat())
}

/// Whether a pair is a Namespace object of this root. A root has namespaces if the first pair in [`namespaces_of`]
/// is one, either now or in the state that comes back.
#[must_use]
pub fn is_namespace(root: &[u8], key: &[u8], value: &[u8]) -> bool {
    let name = key.strip_prefix(root).and_then(|rest| rest.strip_prefix(NAMESPACES));
    let is_json_object = || {
        value.starts_with(b"{")
            && value.windows(JSON_OBJECT_FIELD.len()).any(|it| it == JSON_OBJECT_FIELD)
    };
    name.is_some_and(|name| !name.is_empty() && !name.contains(&b'/'))
        && (OBJECT_PREFIXES.iter().any(|it| value.starts_with(it)) || is_json_object())
}

/// `ROOT/` of a key `ROOT/leases/NAMESPACE/NAME`.
fn root_of_lease_object(key: &[u8]) -> Option<&[u8]> {
    let mut segments = key.rsplitn(4, |byte| *byte == b'/');
    let name = segments.next()?;
    let namespace = segments.next()?;
    if name.is_empty() || namespace.is_empty() || segments.next()? != b"leases" {
        return None;
    }
    Some(&key[..=segments.next()?.len()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_of_running_programs_are_recognized_below_any_prefix() {
        for (key, lease, expected) in [
            ("/lock/1f", 0x1f, Some(Owned::Lock { name: b"/lock/" })),
            ("/lock/1f", 0x2f, None),
            ("/lock/0", 0, None),
            ("compact_rev_key", 0, Some(Owned::Compactor)),
            ("/tenants/a/compact_rev_key", 0, Some(Owned::Compactor)),
            ("/registry/leases/kube-system/scheduler", 0, Some(Owned::LeaseObject)),
            ("/tenants/a//registry/leases/shop/operator", 0, Some(Owned::LeaseObject)),
            ("/k8s/leases/shop/operator", 0, Some(Owned::LeaseObject)),
            ("/dhcp/leases/office/printer", 0, None),
            ("/myregistry/leases/shop/operator", 0, None),
            ("/registry/example.com/leases/shop/operator", 0, None),
            ("/registry/secrets/leases/operator", 0, None),
            ("/registry/leases/shop/", 0, None),
            ("/registry/leases/shop/a/b", 0, None),
            ("leases/shop/operator", 0, None),
        ] {
            assert_eq!(owned(key.as_bytes(), lease, |root| root == b"/k8s/"), expected, "{key}");
        }

        assert_eq!(root_in_question(b"/k8s/leases/a/b"), Some(&b"/k8s/"[..]));
        assert_eq!(root_in_question(b"/leases/a/b"), Some(&b"/"[..]));
        assert_eq!(root_in_question(b"/registry/leases/a/b"), None);

        assert_eq!(root_of_namespace(b"/k8s/namespaces/a"), Some(&b"/k8s/"[..]));
        for key in ["/registry/namespaces/a", "/mynamespaces/a", "/k8s/namespaces/a/b", "a"] {
            assert_eq!(root_of_namespace(key.as_bytes()), None, "{key}");
        }
    }

    #[test]
    fn another_programs_folder_of_namespaces_is_not_kubernetes() {
        for (key, value, expected) in [
            ("/k8s/namespaces/default", "k8s\0\n\x0f", true),
            ("/k8s/namespaces/default", "k8s:enc:aescbc:v1:key:", true),
            ("/k8s/namespaces/default", r#"{"kind":"Namespace","apiVersion":"v1"}"#, true),
            ("/k8s/namespaces/default", r#"{"owner":"ada"}"#, false),
            ("/k8s/namespaces/default/a", "k8s\0", false),
            ("/k8s/pods/default", "k8s\0", false),
        ] {
            assert_eq!(is_namespace(b"/k8s/", key.as_bytes(), value.as_bytes()), expected, "{key}");
        }
    }
}
