//! What a revert does with one key. Nothing here does I/O.

use crate::diff::{Change, content};
use bytes::Bytes;
use drystone_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::request_op::Request;
use drystone_api::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RequestOp};
use drystone_api::mvccpb::KeyValue;
use drystone_values::{is_being_deleted, is_encrypted, stored_as};

/// What happens to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// It was deleted, and is put again.
    Create,
    /// It gets its earlier value and lease.
    Update,
    /// It did not exist.
    Delete,
    /// It is put without its lease, which is gone. So it never expires.
    Detach,
    /// It is left as it is, because its lease is gone.
    LeaseGone,
    /// It is left as it is, because it changed after [`Options::unchanged_since`](super::Options).
    Newer,
    /// It is left as it is, because a running program owns it, as with a lock.
    Owned,
    /// It is left as it is, because Kubernetes may no longer be able to read its old value.
    Unreadable,
}

impl Action {
    pub(super) const ALL: [Self; 8] = [
        Self::Create,
        Self::Update,
        Self::Delete,
        Self::Detach,
        Self::LeaseGone,
        Self::Newer,
        Self::Owned,
        Self::Unreadable,
    ];

    /// Whether the key is written.
    #[must_use]
    pub fn writes(self) -> bool {
        matches!(self, Self::Create | Self::Update | Self::Delete | Self::Detach)
    }

    /// For people.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
            Self::Detach => "put without lease",
            Self::LeaseGone => "skip (lease is gone)",
            Self::Newer => "skip (changed since)",
            Self::Owned => "skip (owned by a running program)",
            Self::Unreadable => "skip (may be unreadable now)",
        }
    }
}

/// One key of a plan.
#[derive(Clone, Debug)]
pub struct Step {
    /// The key.
    pub key: Bytes,
    /// What happens to it.
    pub action: Action,
    /// The key as the plan saw it, and as the step leaves it. Of the latter only value and lease count.
    pub(super) current: Option<KeyValue>,
    pub(super) wanted: Option<KeyValue>,
}

/// What a step depends on besides the key's two states.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Circumstances {
    pub(super) is_newer: bool,
    /// Of the wanted state.
    pub(super) is_lease_gone: bool,
    pub(super) is_unreadable: bool,
    /// Whether a running program owns the key if it exists, with or without a lease.
    pub(super) is_owned: bool,
    pub(super) may_detach: bool,
    pub(super) may_write_owned: bool,
}

impl Step {
    /// The step from the current state to the wanted one; `None` if an earlier revert has done it.
    pub(super) fn decide(change: Change, given: Circumstances) -> Option<Self> {
        let Change { key, before: current, after: wanted } = change;
        let action = match (&current, &wanted) {
            (_, None) => Action::Delete,
            (None, _) => Action::Create,
            _ => Action::Update,
        };
        let mut step = Self { key, action, current, wanted };
        if given.is_lease_gone && given.may_detach {
            step.detach();
        }
        if step.is_done(step.current.as_ref()) {
            return None;
        }
        if given.is_newer {
            step.action = Action::Newer;
        } else if step.is_owned(given) && !given.may_write_owned {
            step.action = Action::Owned;
        } else if given.is_lease_gone && !given.may_detach {
            step.action = Action::LeaseGone;
        } else if given.is_unreadable {
            step.action = Action::Unreadable;
        }
        Some(step)
    }

    /// A program holds a lock or a leadership with a key on its lease. Writing such a key takes that from it,
    /// or gives it to a second one. Kubernetes uses objects of its own for the same.
    fn is_owned(&self, given: Circumstances) -> bool {
        let Some(current) = &self.current else { return self.lease() != 0 && !given.is_lease_gone };
        current.lease != 0 || (self.lease() != 0 && !given.is_lease_gone) || given.is_owned
    }

    /// Of the wanted state; 0 for none.
    pub(super) fn lease(&self) -> i64 {
        self.wanted.as_ref().map_or(0, |pair| pair.lease)
    }

    /// Makes it put the key without a lease.
    pub(super) fn detach(&mut self) {
        self.action = Action::Detach;
        self.wanted.iter_mut().for_each(|pair| pair.lease = 0);
    }

    /// 0 if the key did not exist.
    pub(super) fn mod_revision(&self) -> i64 {
        self.current.as_ref().map_or(0, |pair| pair.mod_revision)
    }

    /// Whether the key is as the step would leave it.
    pub(super) fn is_done(&self, current: Option<&KeyValue>) -> bool {
        content(current) == content(self.wanted.as_ref())
    }

    /// From the key's current state to the wanted one.
    #[must_use]
    pub fn change(&self) -> Change {
        Change { key: self.key.clone(), before: self.current.clone(), after: self.wanted.clone() }
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = &'static str> + use<> {
        let value = self.wanted.as_ref().map_or(&[][..], |pair| &pair.value);
        let is_of_kubernetes = self.key.starts_with(b"/registry/") || stored_as(value).is_some();
        let writes = self.action.writes();
        let warnings = [
            (
                self.action == Action::Create && is_of_kubernetes,
                "Stop every kube-controller-manager before the revert, and start them again \
                 afterward. Otherwise the garbage collector may delete restored objects again, \
                 because it remembers that their owners were deleted.",
            ),
            (
                self.action == Action::Create
                    && is_encrypted(value)
                    && self.wanted.as_ref().is_some_and(|pair| pair.version > 1),
                "Some objects are encrypted, so Drystone cannot tell whether they were already \
                 marked for deletion. If Kubernetes deletes an object again, restore an earlier \
                 version from its history.",
            ),
            (
                writes && is_of_kubernetes && is_being_deleted(value),
                "Some objects were already marked for deletion at the point you are reverting \
                 to, so Kubernetes will delete them again. Choose an earlier point to restore \
                 them intact.",
            ),
            (
                writes
                    && (self.lease() != 0
                        || self.current.as_ref().is_some_and(|pair| pair.lease != 0)),
                "Some of these keys have a lease. A running program may be using them to hold a lock.",
            ),
        ];
        warnings.into_iter().filter_map(|(applies, warning)| applies.then_some(warning))
    }

    pub(super) fn guard(&self) -> Compare {
        Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Mod.into(),
            key: self.key.clone(),
            target_union: Some(TargetUnion::ModRevision(self.mod_revision())),
            ..Default::default()
        }
    }

    /// `None` for a deletion.
    pub(super) fn put(&self) -> Option<PutRequest> {
        let KeyValue { value, lease, .. } = self.wanted.clone()?;
        Some(PutRequest { key: self.key.clone(), value, lease, ..Default::default() })
    }

    pub(super) fn write(&self) -> RequestOp {
        let delete = || {
            Request::RequestDeleteRange(DeleteRangeRequest {
                key: self.key.clone(),
                ..Default::default()
            })
        };
        RequestOp { request: Some(self.put().map_or_else(delete, Request::RequestPut)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_of_a_running_program_is_written_only_if_that_is_asked_for() {
        const OBJECT: &str = r#"{"apiVersion":"coordination.k8s.io/v1","metadata":{}}"#;
        let pair = |value: &'static str, lease| {
            Some(KeyValue { value: value.into(), lease, ..KeyValue::default() })
        };
        for (key, before, after, is_lease_gone, expected) in [
            ("/held", pair("a", 1), None, false, Action::Owned),
            ("/released", None, pair("a", 1), false, Action::Owned),
            ("/leader", pair("b", 2), pair("a", 1), false, Action::Owned),
            ("/leader", pair("b", 2), pair("a", 1), true, Action::Owned),
            ("/leader", pair("b", 2), pair("a", 0), false, Action::Owned),
            ("/leader", pair("b", 0), pair("a", 1), false, Action::Owned),
            (
                "/registry/leases/kube-system/scheduler",
                pair(OBJECT, 0),
                pair("a", 0),
                false,
                Action::Owned,
            ),
            ("/registry/leases/shop/operator", None, pair(OBJECT, 0), false, Action::Create),
            ("/dhcp/leases/a", pair("b", 0), pair("a", 0), false, Action::Update),
            ("/tenants/a/compact_rev_key", pair("2", 0), pair("1", 0), false, Action::Owned),
            ("/expired", None, pair("a", 1), true, Action::LeaseGone),
        ] {
            let change = Change { key: key.into(), before, after };
            let is_owned = drystone_common::owned::owned(key.as_bytes(), 0, |_| false).is_some();
            let given = Circumstances { is_lease_gone, is_owned, ..Circumstances::default() };
            assert_eq!(Step::decide(change.clone(), given).unwrap().action, expected, "{change:?}");
            let asked = Step::decide(
                change,
                Circumstances { may_write_owned: true, may_detach: true, ..given },
            );
            assert!(asked.unwrap().action.writes());
        }
    }
}
