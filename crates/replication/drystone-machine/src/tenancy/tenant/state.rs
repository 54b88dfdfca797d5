//! The flags in a tenant's stored record, and how commands change them.

use serde::{Deserialize, Serialize};

/// What a tenant's clients may do. `was_frozen` has no effect; it is part of the stored record and
/// the API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Flags", into = "Flags")]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum TenantState {
    /// All requests are served.
    #[default]
    Active,
    /// Writes are refused.
    Frozen,
    /// The import `id` is replacing the keys, so reads and writes are refused.
    Importing { id: u64, was_frozen: bool },
    /// All requests are rejected. `import` identifies an unfinished import or purge that has left
    /// only some of the keys.
    Removed { import: Option<u64>, was_frozen: bool },
}

/// The stored form.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Flags {
    is_frozen: bool,
    is_removed: bool,
    import: Option<u64>,
}

impl From<Flags> for TenantState {
    fn from(Flags { is_frozen: was_frozen, is_removed, import }: Flags) -> Self {
        match import {
            _ if is_removed => Self::Removed { import, was_frozen },
            Some(id) => Self::Importing { id, was_frozen },
            None if was_frozen => Self::Frozen,
            None => Self::Active,
        }
    }
}

impl From<TenantState> for Flags {
    fn from(state: TenantState) -> Self {
        let (is_frozen, is_removed, import) = match state {
            TenantState::Active => (false, false, None),
            TenantState::Frozen => (true, false, None),
            TenantState::Importing { id, was_frozen } => (was_frozen, false, Some(id)),
            TenantState::Removed { import, was_frozen } => (was_frozen, true, import),
        };
        Self { is_frozen, is_removed, import }
    }
}

impl TenantState {
    /// Whether the tenant was frozen and has not been resumed.
    pub fn is_frozen(self) -> bool {
        Flags::from(self).is_frozen
    }

    /// Whether all requests are rejected.
    pub fn is_removed(self) -> bool {
        Flags::from(self).is_removed
    }

    /// The ID of an unfinished import or purge.
    pub fn import(self) -> Option<u64> {
        Flags::from(self).import
    }

    /// The state after a freeze, or after a canceled import has ended its freeze.
    pub fn frozen(self, is_frozen: bool) -> Self {
        Flags { is_frozen, ..self.into() }.into()
    }

    /// The state after `tenant remove`.
    pub fn removed(self) -> Self {
        Flags { is_removed: true, ..self.into() }.into()
    }

    /// The state after `tenant resume`. A tenant with only part of its keys stays offline.
    pub fn resumed(self) -> Self {
        Flags { is_frozen: false, is_removed: false, ..self.into() }.into()
    }

    /// The state once the tenant has all its keys again.
    pub fn complete(self) -> Self {
        Flags { import: None, ..self.into() }.into()
    }

    /// The state once the import or purge `id` has begun.
    pub fn incomplete(self, id: u64) -> Self {
        Flags { import: Some(id), ..self.into() }.into()
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_released_record_is_written_back_unchanged() {
        for bits in 0..8 {
            let (frozen, removed) = (bits & 1 > 0, bits & 2 > 0);
            let import = if bits & 4 > 0 { "18446744073709551615" } else { "null" };
            let record = format!(
                r#"{{"name":"a","prefix":"a/","id":1,"leasesMax":2,"watchersMax":3,"writeRateMax":4,"readRateMax":5,"isFrozen":{frozen},"isRemoved":{removed},"import":{import},"version":6}}"#
            );
            let tenant: crate::tenancy::Tenant = serde_json::from_str(&record).unwrap();
            assert_eq!(serde_json::to_string(&tenant).unwrap(), record);
            assert_eq!(tenant.is_online(), bits < 2);
        }
    }
}
