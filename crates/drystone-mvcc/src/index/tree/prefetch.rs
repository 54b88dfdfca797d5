//! Looks up several keys together.
//!
//! A lookup in a large tree misses the processor's cache about ten times, each after the one before.
//! Here all lookups take each step in one short loop, so that their misses overlap.

use super::{Keys, Node, Tree};
use std::hint::black_box;

impl Node {
    fn keys(&self) -> &Keys {
        match self {
            Self::Leaf(leaf) => &leaf.keys,
            Self::Inner(inner) => &inner.separators,
        }
    }
}

impl Tree {
    pub(crate) fn prefetch<'a, 't>(&'t self, keys: impl Iterator<Item = &'a [u8]>) {
        let mut lookups = Vec::from_iter(keys.map(|key| (key, &*self.root)));
        while let Some((_, Node::Inner(_))) = lookups.first() {
            for (key, node) in &mut lookups {
                if let Node::Inner(inner) = *node {
                    *node = &inner.children[inner.separators.not_above(key)];
                }
            }
            lookups.iter().for_each(|(_, node)| node.keys().prefetch());
        }
        let find = |(key, node): (&[u8], &'t Node)| match node {
            // Only the writer itself takes this lock for writing.
            Node::Leaf(leaf) => Some((leaf.keys.search(key).ok()?, leaf.entries.read())),
            Node::Inner(_) => None,
        };
        let found = Vec::from_iter(lookups.into_iter().filter_map(find));
        black_box(found.iter().fold(0, |sum, (at, entries)| sum ^ entries[*at].touch()));
    }
}
