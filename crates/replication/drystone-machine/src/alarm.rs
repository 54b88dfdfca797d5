//! Alarms: replicated, stored, and checked before writes.

use drystone_api::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmType, alarm_request::AlarmAction,
};
use drystone_backend::own::records;
use drystone_backend::{BackendError, Batch, Read, Table};
use drystone_probe::mutant;
use drystone_types::MemberId;
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};

/// The kind of an alarm that can be set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Alarm {
    /// A member's store has reached its quota.
    NoSpace,
    /// A member's data differs from the others'.
    Corrupt,
}

impl Alarm {
    /// The kind with this number of etcd's `AlarmType`; `None` for NONE and unknown numbers.
    #[must_use]
    pub fn from_number(number: i32) -> Option<Self> {
        match AlarmType::try_from(number) {
            Ok(AlarmType::Nospace) => Some(Self::NoSpace),
            Ok(AlarmType::Corrupt) => Some(Self::Corrupt),
            Ok(AlarmType::None) | Err(_) => None,
        }
    }

    /// The number of etcd's `AlarmType`.
    #[must_use]
    pub fn number(self) -> i32 {
        match self {
            Self::NoSpace => AlarmType::Nospace as i32,
            Self::Corrupt => AlarmType::Corrupt as i32,
        }
    }

    /// etcd's name, as used in texts and paths.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::NoSpace => "NOSPACE",
            Self::Corrupt => "CORRUPT",
        }
    }
}

/// The origin of an alarm. It determines who may clear it: a member clears only alarms that it
/// raised by itself; one that was set by an operator stays until an operator clears it, also when
/// it was set for that same member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RaisedBy {
    /// The member itself, by its own decision: a command of the log without a waiting client.
    Itself,
    /// A client of the API.
    Operator,
}

impl RaisedBy {
    /// The value of the alarm's record. etcd's are empty, and it does not read them.
    fn value(self) -> Vec<u8> {
        match self {
            Self::Itself => b"itself".to_vec(),
            Self::Operator => Vec::new(),
        }
    }

    fn from_value(value: &[u8]) -> Self {
        if value == b"itself" { Self::Itself } else { Self::Operator }
    }
}

/// The set of alarms, by member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Alarms {
    set: BTreeMap<(MemberId, Alarm), RaisedBy>,
    /// Alarms of numbers that mean nothing. etcd stores and lists them.
    unknown: BTreeSet<(u64, i32)>,
}

impl Alarms {
    /// Reads the alarms that a store holds.
    ///
    /// # Errors
    /// [`BackendError::Corrupt`] when a record cannot be read.
    pub fn load(store: &dyn Read) -> Result<Self, BackendError> {
        let mut alarms = Self::default();
        for (key, value) in records(store, Table::Alarm, b"")? {
            let record = AlarmMember::decode(&*key).ok().filter(|record| record.alarm != 0);
            let AlarmMember { member_id, alarm } = record.ok_or_else(|| BackendError::Corrupt {
                place: format!("table alarm, key {:02x?}", &*key),
                reason: "not an alarm".to_owned(),
            })?;

            if let Some(alarm) = Alarm::from_number(alarm) {
                alarms.set.insert((MemberId(member_id), alarm), RaisedBy::from_value(&value));
            } else {
                alarms.unknown.insert((member_id, alarm));
            }
        }
        Ok(alarms)
    }

    /// True when `alarm` is set for any member.
    #[must_use]
    pub fn is_set(&self, alarm: Alarm) -> bool {
        self.set.keys().any(|(_, set)| *set == alarm)
    }

    /// The origin of `alarm` for `member`, if it is set.
    #[must_use]
    pub fn raised_by(&self, member: MemberId, alarm: Alarm) -> Option<RaisedBy> {
        self.set.get(&(member, alarm)).copied()
    }

    /// The alarms of one kind, or all, by member.
    pub fn list(&self, kind: Option<Alarm>) -> impl Iterator<Item = (MemberId, Alarm)> + '_ {
        self.set.keys().copied().filter(move |(_, alarm)| kind.is_none_or(|kind| kind == *alarm))
    }

    /// Sets an alarm. If an operator sets it, or has set it before, its origin is the operator.
    pub fn activate(&mut self, member: MemberId, alarm: Alarm, by: RaisedBy, out: &mut Batch) {
        let before = self.raised_by(member, alarm);
        if before.is_none() || (by == RaisedBy::Operator && before != Some(by)) {
            self.set.insert((member, alarm), by);
            if !mutant!("machine.alarm_not_recorded") {
                out.put(Table::Alarm, record(member, alarm), by.value());
            }
        }
    }

    /// Clears an alarm and returns whether it was set. Only an exact match is cleared, and a member
    /// by itself clears only what it raised by itself.
    pub fn deactivate(
        &mut self,
        member: MemberId,
        alarm: Alarm,
        by: RaisedBy,
        out: &mut Batch,
    ) -> bool {
        let clears = match self.raised_by(member, alarm) {
            None => false,
            Some(RaisedBy::Operator) => by == RaisedBy::Operator,
            Some(RaisedBy::Itself) => true,
        };
        if clears {
            self.set.remove(&(member, alarm));
            out.delete(Table::Alarm, record(member, alarm));
        }
        clears
    }

    /// Applies `request` to the alarms of unknown kinds, and returns those for its response.
    pub(crate) fn apply_unknown(
        &mut self,
        request: &AlarmRequest,
        out: &mut Batch,
    ) -> Vec<AlarmMember> {
        let AlarmRequest { action, member_id, alarm } = *request;
        let named = AlarmMember { member_id, alarm };
        match AlarmAction::try_from(action) {
            Ok(AlarmAction::Get) => {
                let all =
                    self.unknown.iter().map(|&(member_id, alarm)| AlarmMember { member_id, alarm });
                return all.filter(|set| alarm == 0 || alarm == set.alarm).collect();
            }
            Ok(AlarmAction::Activate) if AlarmType::try_from(alarm).is_err() => {
                self.unknown.insert((member_id, alarm));
                out.put(Table::Alarm, named.encode_to_vec(), Vec::new());
            }
            Ok(AlarmAction::Deactivate) if self.unknown.remove(&(member_id, alarm)) => {
                out.delete(Table::Alarm, named.encode_to_vec());
            }
            _ => return Vec::new(),
        }
        vec![named]
    }
}

fn record(member: MemberId, alarm: Alarm) -> Vec<u8> {
    AlarmMember { member_id: member.0, alarm: alarm.number() }.encode_to_vec()
}
