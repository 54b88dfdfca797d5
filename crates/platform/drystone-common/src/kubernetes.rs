//! How Kubernetes lays out its keys below the API server's `--etcd-prefix`, which is the *root* here.
//!
//! | object | key after the root |
//! |---|---|
//! | built in | `RESOURCE/[NAMESPACE/]NAME` |
//! | of an API group, such as a custom resource | `GROUP/RESOURCE/[NAMESPACE/]NAME` |
//! | Service, Endpoints | `services/specs/NAMESPACE/NAME`, `services/endpoints/NAMESPACE/NAME` |
//!
//! A group has a dot, and a resource has none. No name has a slash.

/// The root prefix of an API server that runs without `--etcd-prefix`.
pub const DEFAULT_ROOT: &[u8] = b"/registry/";

/// The parts of an object's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObjectKey<'a> {
    /// The root prefix, including its trailing slash.
    pub root: &'a [u8],
    /// The prefix of all objects of its resource, with the root.
    pub resource_prefix: &'a [u8],
    /// `None` if the resource has no namespaces.
    pub namespace: Option<&'a [u8]>,
    /// The object's name.
    pub name: &'a [u8],
}

impl<'a> ObjectKey<'a> {
    /// Parses a key, taking its first path segment as the root, together with `registry/` if that
    /// comes next. Keys written by other programs can have the same form.
    #[must_use]
    pub fn parse(key: &'a [u8]) -> Option<Self> {
        let first_name = key.strip_prefix(b"/")?.iter().position(|byte| *byte == b'/')?;
        let mut root = &key[..first_name + 2];
        if root != DEFAULT_ROOT && key[root.len() - 1..].starts_with(DEFAULT_ROOT) {
            root = &key[..root.len() - 1 + DEFAULT_ROOT.len()];
        }
        Self::below(root, key)
    }

    /// `None` if the key is not below `root`, or does not look like an object key.
    #[must_use]
    pub fn below(root: &[u8], key: &'a [u8]) -> Option<Self> {
        let mut names = key.strip_prefix(root)?.split(|byte| *byte == b'/');
        let first = names.next()?;
        let mut resource_end = root.len() + first.len() + 1;
        if first.contains(&b'.') || first == b"services" {
            resource_end += names.next()?.len() + 1;
        }
        let (namespace, name) = match (names.next()?, names.next(), names.next()) {
            (name, None, _) => (None, name),
            (namespace, Some(name), None) => (Some(namespace), name),
            _ => return None,
        };
        let root = &key[..root.len()];
        let resource_prefix = &key[..resource_end];
        Some(Self { root, resource_prefix, namespace, name })
    }

    /// Such as `pods/` or `example.com/widgets/`.
    #[must_use]
    pub fn resource(&self) -> &'a [u8] {
        &self.resource_prefix[self.root.len()..]
    }

    /// Whether the object is a Namespace.
    #[must_use]
    pub fn is_namespace(&self) -> bool {
        self.resource() == b"namespaces/" && self.namespace.is_none()
    }

    /// Whether the object is in the given namespace, or is that Namespace.
    #[must_use]
    pub fn belongs_to(&self, namespace: &[u8]) -> bool {
        self.namespace == Some(namespace) || (self.is_namespace() && self.name == namespace)
    }
}

/// The root that a prefix refers to: `/registry/` if the prefix leads there or has that name,
/// otherwise the prefix itself.
#[must_use]
pub fn root_of_prefix(prefix: &[u8]) -> Vec<u8> {
    if DEFAULT_ROOT.starts_with(prefix) {
        return DEFAULT_ROOT.to_vec();
    }
    let mut root = prefix.to_vec();
    if !root.ends_with(b"/") {
        root.push(b'/');
    }
    if let Some(at) = root.windows(DEFAULT_ROOT.len()).position(|name| name == DEFAULT_ROOT) {
        root.truncate(at + DEFAULT_ROOT.len());
    }
    root
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_has_its_own_objects_and_none_that_share_its_name() {
        for (key, belongs) in [
            ("namespaces/shop", true),
            ("pods/shop/web", true),
            ("services/specs/shop/web", true),
            ("services/endpoints/shop/web", true),
            ("example.com/widgets/shop/a", true),
            ("example.com/shop/shop/a", true),
            ("example.com/shop/other/a", false),
            ("example.com/shop/a", false),
            ("example.com/widgets/shop", false),
            ("example.com/namespaces/shop", false),
            ("apiextensions.k8s.io/customresourcedefinitions/shop", false),
            ("pods/other/shop", false),
            ("pods/shop2/web", false),
            ("minions/shop", false),
            ("services/specs/other/shop", false),
            ("namespaces/shop2", false),
        ] {
            for root in ["/registry/", "/kubernetes.io/", "/tenant/registry/"] {
                let key = format!("{root}{key}");
                let object = ObjectKey::parse(key.as_bytes()).unwrap();
                assert_eq!(object.root, root.as_bytes());
                assert_eq!(object.belongs_to(b"shop"), belongs, "{key}");
            }
        }
        let service = ObjectKey::parse(b"/registry/services/specs/other/a").unwrap();
        assert!(!service.belongs_to(b"specs"));
        for key in
            ["", "/", "/registry/", "/registry/a", "/registry/a.b/c", "/registry/a/b/c/d", "a/b/c"]
        {
            assert_eq!(ObjectKey::parse(key.as_bytes()), None, "{key}");
        }
    }

    #[test]
    fn a_prefix_names_its_root() {
        for prefix in ["", "/", "/registry", "/registry/", "/registry/secrets/sh"] {
            assert_eq!(root_of_prefix(prefix.as_bytes()), b"/registry/");
        }
        assert_eq!(root_of_prefix(b"/tenant"), b"/tenant/");
        assert_eq!(root_of_prefix(b"/tenant/registry"), b"/tenant/registry/");
    }
}
