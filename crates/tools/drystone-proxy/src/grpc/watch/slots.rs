//! The shared watches, by what they watch.

use super::feed::Subject;
use super::group::Group;
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::sync::Arc;

/// The place for the shared watch of one subject.
#[derive(Debug, Default)]
pub(crate) struct Slot {
    group: Mutex<Option<Arc<Group>>>,
    /// Held while the first watch of a subject is opened, so that others wait for it and join.
    opening: tokio::sync::Mutex<()>,
}

/// All slots.
#[derive(Clone, Debug, Default)]
pub(crate) struct Slots(Arc<Mutex<HashMap<Subject, Arc<Slot>>>>);

/// A slot in use. When the last use ends, its shared watch ends too.
#[derive(Debug)]
pub(crate) struct SlotUse {
    slots: Slots,
    pub(crate) subject: Subject,
    slot: Arc<Slot>,
}

impl Slots {
    pub(crate) fn of(&self, subject: Subject) -> SlotUse {
        let slot = self.0.lock().entry(subject.clone()).or_default().clone();
        SlotUse { slots: self.clone(), subject, slot }
    }

    /// How many different subjects are watched.
    pub(crate) fn count(&self) -> usize {
        self.0.lock().len()
    }
}

impl SlotUse {
    /// The shared watch, if there is one that can be joined.
    pub(crate) fn group(&self) -> Option<Arc<Group>> {
        let group = self.slot.group.lock();
        group.clone().filter(|group| group.is_live())
    }

    /// The shared watch. Starts one if there is none that can be joined.
    pub(crate) fn group_or(&self, start: impl FnOnce() -> Arc<Group>) -> Arc<Group> {
        let mut group = self.slot.group.lock();
        group.take_if(|group| !group.is_live());
        group.get_or_insert_with(start).clone()
    }

    /// Locks the place of the shared watch, if there is none. So only one watcher starts it.
    pub(crate) fn vacancy(&self) -> Option<MutexGuard<'_, Option<Arc<Group>>>> {
        let group = self.slot.group.lock();
        group.as_ref().is_none_or(|group| !group.is_live()).then_some(group)
    }

    pub(crate) fn opening(&self) -> &tokio::sync::Mutex<()> {
        &self.slot.opening
    }
}

impl Drop for SlotUse {
    fn drop(&mut self) {
        let mut map = self.slots.0.lock();
        // One count is the map's and one is this value's.
        if Arc::strong_count(&self.slot) <= 2 {
            map.remove(&self.subject);
        }
    }
}
