//! Where a tenant is in its life, derived from the flags and the transfer in its stored record.

use super::{Phase, Tenant, TenantState};

/// What a tenant is to its clients and to an operator. Admission, listings and messages match on this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "`is_frozen` means that writes are refused")]
pub enum Lifecycle {
    /// All requests are served.
    Active,
    /// Writes are refused.
    Frozen,
    /// Writes wait for a restore or a move.
    Held { is_frozen: bool },
    /// An export may be running elsewhere, so leases are not renewed here.
    Exported { is_frozen: bool },
    /// A restore is rewriting the keys. Only watches and lease renewals continue.
    Restoring,
    /// The keys are incomplete until an import finishes. Only lease renewals continue.
    Importing,
    /// A move is copying the tenant here, or has not opened the copy yet.
    Arriving,
    /// The tenant has moved to another cluster, and this copy is stale.
    Moved,
    /// All requests are rejected, but the keys are complete.
    Removed,
    /// The tenant is removed, and an unfinished import or purge has left only some of its keys.
    PartlyDeleted,
    /// Another cluster serves the tenant, and this copy is removed.
    RemovedCopy,
}

impl Tenant {
    /// Log entries are admitted by this, so the result for a stored record must never change.
    #[must_use]
    pub fn lifecycle(&self) -> Lifecycle {
        use TenantState::{Active, Frozen, Importing, Removed};

        let is_frozen = self.state == Frozen;
        match (self.state, self.phase()) {
            (Removed { .. }, Phase::Arriving | Phase::Ready | Phase::Moved { .. }) => {
                Lifecycle::RemovedCopy
            }
            (Removed { import: Some(_), .. }, _) => Lifecycle::PartlyDeleted,
            (Removed { import: None, .. }, _) => Lifecycle::Removed,
            (_, Phase::Arriving | Phase::Ready) => Lifecycle::Arriving,
            (_, Phase::Moved { .. }) => Lifecycle::Moved,
            (Importing { .. }, Phase::Restoring) => Lifecycle::Restoring,
            (Importing { .. }, _) => Lifecycle::Importing,
            (Active | Frozen, Phase::Held { .. }) => Lifecycle::Held { is_frozen },
            (Active | Frozen, Phase::Exported) => Lifecycle::Exported { is_frozen },
            (Frozen, _) => Lifecycle::Frozen,
            (Active, _) => Lifecycle::Active,
        }
    }
}

impl Lifecycle {
    /// The state in `tenant list` and in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Active | Self::Exported { is_frozen: false } => "active",
            Self::Frozen | Self::Exported { is_frozen: true } => "frozen",
            Self::Held { .. } => "held",
            Self::Restoring | Self::Importing => "importing",
            Self::Arriving => "arriving",
            Self::Moved => "moved",
            Self::Removed | Self::RemovedCopy => "removed",
            Self::PartlyDeleted => "partly deleted",
        }
    }

    /// Whether the tenant's user may read its keys.
    #[must_use]
    pub fn is_online(self) -> bool {
        matches!(self, Self::Active | Self::Frozen | Self::Held { .. } | Self::Exported { .. })
    }

    /// Whether another cluster serves the tenant.
    #[must_use]
    pub fn is_elsewhere(self) -> bool {
        matches!(self, Self::Arriving | Self::Moved | Self::RemovedCopy)
    }

    /// Whether an operator has removed the tenant.
    #[must_use]
    pub fn is_removed(self) -> bool {
        matches!(self, Self::Removed | Self::PartlyDeleted | Self::RemovedCopy)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tenancy::Transfer;

    #[test]
    fn every_reachable_record_keeps_its_released_name() {
        let offline = TenantState::Active.incomplete(7);
        for (state, phase, name, once_removed) in [
            (TenantState::Active, Phase::Done, "active", "removed"),
            (TenantState::Active, Phase::Held { seconds: 1 }, "held", "removed"),
            (TenantState::Active, Phase::Exported, "active", "removed"),
            (TenantState::Frozen, Phase::Done, "frozen", "removed"),
            (TenantState::Frozen, Phase::Held { seconds: 1 }, "held", "removed"),
            (TenantState::Frozen, Phase::Exported, "frozen", "removed"),
            (offline, Phase::Done, "importing", "partly deleted"),
            (offline, Phase::Restoring, "importing", "partly deleted"),
            (offline, Phase::Importing, "importing", "partly deleted"),
            (offline, Phase::Arriving, "arriving", "removed"),
            (offline, Phase::Ready, "arriving", "removed"),
            (offline, Phase::Moved { revision: 5 }, "moved", "removed"),
        ] {
            let transfer = Some(Transfer { id: 7, phase });
            let [present, removed] = [state, state.removed()]
                .map(|state| Tenant { state, transfer, ..Tenant::default() }.lifecycle());

            assert_eq!((present.name(), removed.name()), (name, once_removed));
            assert_eq!((present.is_online(), removed.is_online()), (state != offline, false));
            assert_eq!((present.is_removed(), removed.is_removed()), (false, true));
            assert_eq!(present.is_elsewhere(), removed.is_elsewhere(), "{phase:?}");
        }
    }
}
