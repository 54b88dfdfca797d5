//! What the entries of restores, rollbacks and recoveries do at each feature level.
//!
//! Logs and backups are replayed, so the rules of a released level must never change.

use crate::FeatureLevel;
use drystone_mvcc::RENUMBERED_BYTES_MAX;

/// How a switch decides what becomes of a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tenants {
    /// A tenant that has moved away keeps its record.
    MovedStay,
    /// A tenant that has moved here keeps its keys too, and one that has left is remembered.
    MovesRespected,
    /// In addition, a tenant that the source lacks gets none of its keys.
    NewOnesEmptied,
    /// See [`super::tenants::fates`].
    SharedOnly,
}

/// Which keys without a lease stay as they are, because running programs own them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OwnedKeys {
    None,
    Compactor,
    All,
}

/// Which of the keys that a switch changes are newer than every read before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Renumbering {
    None,
    Limited,
    All,
}

impl Renumbering {
    pub(crate) fn bytes_max(self) -> Option<usize> {
        match self {
            Self::None => None,
            Self::Limited => Some(RENUMBERED_BYTES_MAX),
            Self::All => Some(usize::MAX),
        }
    }
}

/// Which lease keeps a lock whose own lease is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LostLocks {
    Unmarked,
    /// Later restores recognize it.
    Marked,
    /// In addition, nobody can be granted the ID of the lost lease meanwhile.
    KeepTheirIds,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    pub(crate) tenants: Tenants,
    pub(crate) owned_keys: OwnedKeys,
    pub(crate) renumbering: Renumbering,
    pub(crate) lost_locks: LostLocks,
    /// No key's modification revision decreases, so a rollback copies its state first.
    pub(crate) keeps_mod_revisions: bool,
    /// The live state keeps counting below the revisions of a standby state, so that a switch renumbers nothing.
    pub(crate) stages_ahead: bool,
    /// A switch heeds `includes_owned` and `is_acknowledged`, and counts the keys that it omits.
    pub(crate) has_options: bool,
    /// A kept state records the size of its leased keys.
    pub(crate) measures_leased_keys: bool,
    /// A kept state records the sizes of its tenants, and its Kubernetes roots.
    pub(crate) records_contents: bool,
    /// A switch records whether it has replaced the accounts.
    pub(crate) reports_accounts: bool,
    /// After `auth disable`, authentication still counts as disabled on purpose.
    pub(crate) remembers_auth_disable: bool,
}

impl Rules {
    const LEVEL_8: Self = Self {
        tenants: Tenants::MovedStay,
        owned_keys: OwnedKeys::None,
        renumbering: Renumbering::None,
        lost_locks: LostLocks::Unmarked,
        keeps_mod_revisions: false,
        stages_ahead: false,
        has_options: false,
        measures_leased_keys: false,
        records_contents: false,
        reports_accounts: false,
        remembers_auth_disable: false,
    };
    const LEVEL_9: Self = Self {
        tenants: Tenants::MovesRespected,
        lost_locks: LostLocks::Marked,
        keeps_mod_revisions: true,
        has_options: true,
        ..Self::LEVEL_8
    };
    const LEVEL_10: Self = Self {
        tenants: Tenants::NewOnesEmptied,
        owned_keys: OwnedKeys::Compactor,
        renumbering: Renumbering::Limited,
        lost_locks: LostLocks::KeepTheirIds,
        measures_leased_keys: true,
        ..Self::LEVEL_9
    };
    const LEVEL_11: Self = Self {
        tenants: Tenants::SharedOnly,
        owned_keys: OwnedKeys::All,
        renumbering: Renumbering::All,
        stages_ahead: true,
        records_contents: true,
        reports_accounts: true,
        remembers_auth_disable: true,
        ..Self::LEVEL_10
    };

    pub(crate) fn at(level: FeatureLevel) -> Self {
        match level.0 {
            ..=8 => Self::LEVEL_8,
            9 => Self::LEVEL_9,
            10 => Self::LEVEL_10,
            11.. => Self::LEVEL_11,
        }
    }
}
