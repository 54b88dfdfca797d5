//! Histograms by the kind of request.

use drystone_metrics::{Histogram, Registry};
use std::sync::{Arc, OnceLock};

/// A command's [label](drystone_machine::command::Command::label), or etcd's name for a read.
pub type Kind = &'static str;

/// The histograms of one kind, for failure and success. They form a list that is searched without a lock.
/// Kinds are literals, which bounds its length.
#[derive(Debug, Default)]
struct Node {
    kind: Kind,
    series: [OnceLock<Histogram>; 2],
    next: OnceLock<Box<Node>>,
}

/// Histograms of one family by kind and success. Each one is created at its first use.
#[derive(Debug)]
pub(crate) struct ByKind {
    registry: Arc<Registry>,
    /// Creates the series for a kind and for success or failure.
    make: fn(&Registry, &str, &str) -> Histogram,
    first: Node,
}

impl ByKind {
    pub(crate) fn new(
        registry: &Arc<Registry>,
        make: fn(&Registry, &str, &str) -> Histogram,
    ) -> Self {
        // Reads are the cheapest requests, so a search would slow them down most.
        Self { registry: registry.clone(), make, first: Node { kind: "Range", ..Node::default() } }
    }

    pub(crate) fn of(&self, kind: Kind, success: bool) -> &Histogram {
        let mut node = &self.first;
        while node.kind != kind {
            node = node.next.get_or_init(|| Box::new(Node { kind, ..Node::default() }));
        }

        let label = if success { "true" } else { "false" };
        node.series[usize::from(success)].get_or_init(|| (self.make)(&self.registry, kind, label))
    }
}
