//! Changes of the membership, in etcd's encoding.

use crate::error::{ConfChangeError, MembershipError};
use bytes::Bytes;
use drystone_common::field::{self, Value};
use drystone_common::varint;
use drystone_types::{ConfState, MemberId};

/// The maximum number of members in a configuration. It bounds the cost of a message, and is far
/// above any practical group size.
pub const MEMBERS_MAX: usize = 1024;

/// What a [`ConfChange`] does. The numbers are those of etcd's raftpb `ConfChangeType`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum ConfChangeKind {
    /// Add a voter, or promote a learner.
    #[default]
    AddNode = 0,
    /// Remove a member.
    RemoveNode = 1,
    /// Change a member's addresses. This has no effect on consensus.
    UpdateNode = 2,
    /// Add a learner.
    AddLearnerNode = 3,
}

impl ConfChangeKind {
    /// The kind with this raftpb number, if there is one.
    #[must_use]
    pub fn from_number(number: u64) -> Option<Self> {
        match number {
            0 => Some(Self::AddNode),
            1 => Some(Self::RemoveNode),
            2 => Some(Self::UpdateNode),
            3 => Some(Self::AddLearnerNode),
            _ => None,
        }
    }
}

/// A membership change: raftpb's `ConfChange`, carried by entries of kind
/// [`EntryKind::ConfChange`](drystone_types::EntryKind::ConfChange).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfChange {
    /// The ID of the request that proposed the change.
    pub id: u64,
    /// What it does.
    pub kind: ConfChangeKind,
    /// The member to change. Zero makes the change a no-op.
    pub member: MemberId,
    /// Application data; etcd stores the member's JSON here.
    pub context: Bytes,
}

/// raftpb's field keys: number and wire type.
const KEY_ID: u64 = 1 << 3;
const KEY_KIND: u64 = 2 << 3;
const KEY_MEMBER: u64 = 3 << 3;
const KEY_CONTEXT: u64 = (4 << 3) | 2;

impl ConfChange {
    /// A no-op change. Apply it for an entry whose change was rejected.
    #[must_use]
    pub fn nothing() -> Self {
        Self::default()
    }

    /// Encodes the change as raftpb. Zero-valued fields are omitted, as in etcd 3.7; every decoder
    /// reads them as zero.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(32 + self.context.len());
        for (key, value) in
            [(KEY_ID, self.id), (KEY_KIND, self.kind as u64), (KEY_MEMBER, self.member.0)]
        {
            if value != 0 {
                varint::put(&mut out, key);
                varint::put(&mut out, value);
            }
        }
        if !self.context.is_empty() {
            varint::put(&mut out, KEY_CONTEXT);
            varint::put(&mut out, self.context.len() as u64);
            out.extend_from_slice(&self.context);
        }
        out.into()
    }

    /// Decodes a raftpb change. The context shares memory with `data`. Unknown fields are skipped.
    ///
    /// # Errors
    /// When the bytes are not a configuration change, or the change is of an unknown kind.
    pub fn decode(data: &Bytes) -> Result<Self, ConfChangeError> {
        let mut change = Self::default();
        let mut rest = &data[..];
        while !rest.is_empty() {
            let malformed = ConfChangeError::Malformed { at: data.len() - rest.len() };
            let key = varint::take(&mut rest).ok_or(malformed)?;
            // `take_value` would drop the bits of a number or a length above the 64th.
            if matches!(key & 7, 0 | 2) {
                let mut ahead = rest;
                varint::take(&mut ahead).ok_or(malformed)?;
            }

            match (key, field::take_value(&mut rest, key & 7).map_err(|_| malformed)?) {
                (KEY_ID, Value::Number(id)) => change.id = id,
                (KEY_KIND, Value::Number(kind)) => {
                    change.kind = ConfChangeKind::from_number(kind)
                        .ok_or(ConfChangeError::UnknownKind(kind))?;
                }
                (KEY_MEMBER, Value::Number(member)) => change.member = MemberId(member),
                (KEY_CONTEXT, Value::Bytes(context)) => change.context = data.slice_ref(context),
                _ => {}
            }
        }
        Ok(change)
    }
}

/// Checks whether `conf` can be a group's configuration. An empty one is valid: a new member has it
/// until it receives the group's.
pub(crate) fn check_membership(conf: &ConfState) -> Result<(), MembershipError> {
    let count = conf.voters.len() + conf.learners.len();
    if count > MEMBERS_MAX {
        return Err(MembershipError::TooMany { count, max: MEMBERS_MAX });
    }
    if conf.voters.is_empty() && count > 0 {
        return Err(MembershipError::NoVoter);
    }
    let mut all: Vec<_> = conf.voters.iter().chain(&conf.learners).copied().collect();
    all.sort_unstable();
    if all.first().is_some_and(|id| id.is_none()) {
        return Err(MembershipError::MemberZero);
    }
    match all.windows(2).find(|pair| pair[0] == pair[1]) {
        Some(pair) => Err(MembershipError::Repeated(pair[0])),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests;
