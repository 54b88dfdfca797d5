//! The cases in which a member may refuse to serve although etcd serves.

use crate::operator::node::{Data, Node};
use crate::operator::plan::Mistake;

/// The sentence of `docs/reference/differences.md` that allows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Exemption(pub(super) &'static str);

type Condition = fn(&Node) -> bool;

pub(super) const EXEMPTIONS: [(Exemption, Condition); 4] = [
    (Exemption("A member with a corrupted or missing file stops serving"), |node| {
        matches!(node.data, Data::Repairable | Data::Harmed)
    }),
    (Exemption("A member that has lost acknowledged log entries does not vote"), |node| {
        node.data == Data::Outdated || node.mistake == Some(Mistake::WalDir)
    }),
    (Exemption("A member exits when a write fails because its disk is full"), |node| {
        node.is_full && node.exits > 0
    }),
    (Exemption("Members of different cluster lineages refuse each other"), |node| {
        node.data == Data::Restored
    }),
];

impl Exemption {
    pub(super) fn of(node: &Node) -> Option<Exemption> {
        EXEMPTIONS.iter().find(|(_, applies)| applies(node)).map(|(exemption, _)| *exemption)
    }
}
