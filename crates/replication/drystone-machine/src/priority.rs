//! Leader priorities: which members should lead (`docs/operate/zones.md`). No other entry depends on them.

use crate::corrupt::corrupt;
use crate::extension::SetPriority;
use drystone_backend::own::{OwnRecord, meta_records};
use drystone_backend::{BackendError, Batch, Read, Table};
use drystone_types::{LeaderPriorities, LeaderPriority, MemberId};
use std::collections::BTreeMap;

/// In [`Table::Meta`], with the eight bytes of a member's id behind it.
const RECORD: &[u8] = OwnRecord::LeaderPriority.key();

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Setting {
    priority: LeaderPriority,
    /// The last value of the member's flag. A restart with the same one leaves alone what an operator has set since.
    flag: LeaderPriority,
}

/// The priorities of a cluster's members.
#[derive(Clone, Debug, Default)]
pub struct Priorities(BTreeMap<MemberId, Setting>);

impl Priorities {
    pub(crate) fn load(store: &dyn Read) -> Result<Self, BackendError> {
        let damaged =
            |id: &[u8]| corrupt(Table::Meta, &[RECORD, id].concat(), "not a valid leader priority");
        let records = meta_records(store, RECORD)?;
        let decoded = records.iter().map(|(id, it)| decode(id, it).ok_or_else(|| damaged(id)));
        decoded.collect::<Result<_, _>>().map(Self)
    }

    /// Those that count in elections.
    #[must_use]
    pub fn current(&self) -> LeaderPriorities {
        self.0.iter().map(|(id, setting)| (*id, setting.priority)).collect()
    }

    /// The value of a member's flag that was applied last.
    #[must_use]
    pub fn flag_of(&self, member: MemberId) -> LeaderPriority {
        self.0.get(&member).copied().unwrap_or_default().flag
    }

    pub(crate) fn set(&mut self, set: SetPriority, out: &mut Batch) {
        let member = MemberId(set.member);
        let Ok(priority) = LeaderPriority::try_from(u64::from(set.priority)) else { return };
        let flag = if set.is_flag { priority } else { self.flag_of(member) };
        out.put(Table::Meta, key(member), vec![priority.get(), flag.get()]);
        self.0.insert(member, Setting { priority, flag });
    }

    pub(crate) fn remove(&mut self, member: MemberId, out: &mut Batch) {
        if self.0.remove(&member).is_some() {
            out.delete(Table::Meta, key(member));
        }
    }

    pub(crate) fn clear(&mut self, out: &mut Batch) {
        for member in std::mem::take(&mut self.0).into_keys() {
            out.delete(Table::Meta, key(member));
        }
    }
}

fn key(member: MemberId) -> Vec<u8> {
    [RECORD, &member.0.to_be_bytes()].concat()
}

fn decode(id: &[u8], value: &[u8]) -> Option<(MemberId, Setting)> {
    let id = MemberId(u64::from_be_bytes(id.try_into().ok()?));
    let [priority, flag] = <[u8; 2]>::try_from(value).ok()?.map(|it| u64::from(it).try_into().ok());
    Some((id, Setting { priority: priority?, flag: flag? }))
}
