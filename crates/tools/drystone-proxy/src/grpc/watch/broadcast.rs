//! The watchers that share one watch of the cluster, as a state machine without I/O.
//!
//! A watcher may join when it has received every event that the shared watch has delivered. Later
//! events then reach it in order, and none that it already has.

use std::collections::BTreeMap;

/// Something with a revision.
pub(crate) trait Dated {
    fn revision(&self) -> i64;
}

/// The receiving end of one watcher.
pub(crate) trait Member<E> {
    /// Takes all events, or none if there is no room.
    fn offer(&mut self, events: &[E]) -> bool;
    /// Is called when the watcher no longer belongs to the broadcast. It has every event up to `at`.
    fn detach(self, at: i64);
}

/// The watchers of one shared watch.
#[derive(Debug)]
pub(crate) struct Broadcast<M> {
    /// The revision of the last delivered event, or the revision after which the watch started.
    last: i64,
    members: BTreeMap<u64, (i64, M)>,
    next: u64,
}

impl<M> Broadcast<M> {
    /// The broadcast of a watch that delivers every event after revision `last`.
    pub(crate) fn new(last: i64) -> Self {
        Self { last, members: BTreeMap::new(), next: 0 }
    }

    /// The revision that a watcher must have reached to join.
    pub(crate) fn last(&self) -> i64 {
        self.last
    }

    /// Adds a watcher that has every event up to `at`. Fails if it would miss events.
    pub(crate) fn join(&mut self, at: i64, member: M) -> Result<u64, M> {
        if at < self.last {
            return Err(member);
        }
        self.next += 1;
        self.members.insert(self.next, (at, member));
        Ok(self.next)
    }

    /// Removes a watcher that no longer wants events.
    pub(crate) fn contains(&self, id: u64) -> bool {
        self.members.contains_key(&id)
    }

    pub(crate) fn leave(&mut self, id: u64) {
        self.members.remove(&id);
    }

    pub(crate) fn members(&mut self) -> impl Iterator<Item = (i64, &mut M)> {
        self.members.values_mut().map(|(at, member)| (*at, member))
    }

    /// Delivers events, ordered by revision. Watchers without room for them are detached.
    pub(crate) fn deliver<E: Dated>(&mut self, events: &[E])
    where
        M: Member<E>,
    {
        let Some(last) = events.last().map(Dated::revision) else { return };
        let mut full = Vec::new();
        for (id, (at, member)) in &mut self.members {
            let new = &events[events.partition_point(|event| event.revision() <= *at)..];
            if new.is_empty() {
                continue;
            }
            if member.offer(new) {
                *at = last;
            } else {
                full.push(*id);
            }
        }
        self.last = self.last.max(last);
        for id in full {
            if let Some((at, member)) = self.members.remove(&id) {
                member.detach(at);
            }
        }
    }

    /// Detaches all watchers.
    pub(crate) fn detach_all<E>(&mut self)
    where
        M: Member<E>,
    {
        for (at, member) in std::mem::take(&mut self.members).into_values() {
            member.detach(at);
        }
    }
}

#[cfg(test)]
mod tests;
