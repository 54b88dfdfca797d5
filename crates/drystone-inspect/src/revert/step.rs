//! What a revert does with one key. Nothing here does I/O.

use crate::diff::{Change, content};
use bytes::Bytes;
use drystone_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::request_op::Request;
use drystone_api::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RequestOp};
use drystone_api::mvccpb::KeyValue;

/// What happens to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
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
}

impl Action {
    pub(super) const ALL: [Self; 6] =
        [Self::Create, Self::Update, Self::Delete, Self::Detach, Self::LeaseGone, Self::Newer];

    /// Whether the key is written.
    #[must_use]
    pub fn writes(self) -> bool {
        !matches!(self, Self::LeaseGone | Self::Newer)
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
    /// Its modification revision in the plan; 0 if it did not exist.
    pub(super) mod_revision: i64,
    pub(super) value: Bytes,
    pub(super) lease: i64,
}

/// What a step depends on besides the key's two states.
#[derive(Clone, Copy, Debug)]
pub(super) struct Circumstances {
    pub(super) is_newer: bool,
    pub(super) is_lease_gone: bool,
    pub(super) may_detach: bool,
}

impl Step {
    /// The step from the current state to the wanted one; `None` if an earlier revert has done it.
    pub(super) fn decide(change: &Change, given: Circumstances) -> Option<Self> {
        let Change { key, before: current, after: wanted } = change;
        let action = match (current, wanted) {
            _ if given.is_lease_gone && given.may_detach => Action::Detach,
            _ if given.is_lease_gone => Action::LeaseGone,
            (_, None) => Action::Delete,
            (None, _) => Action::Create,
            _ => Action::Update,
        };
        let KeyValue { value, lease, .. } = wanted.clone().unwrap_or_default();
        let step = Self {
            key: key.clone(),
            action,
            mod_revision: current.as_ref().map_or(0, |pair| pair.mod_revision),
            value,
            lease: if action == Action::Detach { 0 } else { lease },
        };
        let action = if given.is_newer { Action::Newer } else { action };
        (!step.is_done(current.as_ref())).then_some(Self { action, ..step })
    }

    /// Whether the key is as the step would leave it.
    pub(super) fn is_done(&self, current: Option<&KeyValue>) -> bool {
        content(current) == (self.action != Action::Delete).then_some((&self.value, self.lease))
    }

    pub(super) fn warning(&self, current: Option<&KeyValue>) -> Option<&'static str> {
        let is_of_kubernetes =
            self.key.starts_with(b"/registry/") || self.value.starts_with(b"k8s\0");
        let has_lease = self.lease != 0 || current.is_some_and(|pair| pair.lease != 0);
        match self.action {
            Action::Create if is_of_kubernetes => Some(
                "Stop each kube-controller-manager first, and start it afterwards. Its garbage collector \
                 remembers deleted owners, and may delete their restored dependents again.",
            ),
            action if action.writes() && has_lease => {
                Some("Some of the keys have a lease. A running program may hold a lock with them.")
            }
            _ => None,
        }
    }

    pub(super) fn guard(&self) -> Compare {
        Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Mod.into(),
            key: self.key.clone(),
            target_union: Some(TargetUnion::ModRevision(self.mod_revision)),
            ..Default::default()
        }
    }

    pub(super) fn write(&self) -> RequestOp {
        let Self { key, value, lease, .. } = self.clone();
        let request = match self.action {
            Action::Delete => {
                Request::RequestDeleteRange(DeleteRangeRequest { key, ..Default::default() })
            }
            _ => Request::RequestPut(PutRequest { key, value, lease, ..Default::default() }),
        };
        RequestOp { request: Some(request) }
    }
}
