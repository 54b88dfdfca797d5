//! The accounts of a cluster, and what the printed plan of a restore or a rollback promises about them.

use super::Promise::{HonestCommands, TenantsApart};
use crate::Violation;
use std::collections::{BTreeMap, BTreeSet};

/// Phrases with which a plan says that it leaves all accounts as they are.
const KEEPS_ACCOUNTS: [&str; 2] = ["tenants are kept", "tenants are not changed"];

/// One tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// Tells it from earlier and later tenants with the same name.
    pub id: u64,
    /// The IDs of the accounts that wrote the keys that it can read.
    pub authors: BTreeSet<u64>,
}

/// All accounts of a cluster at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Census {
    /// By name.
    pub tenants: BTreeMap<String, Account>,
    /// The names of all users.
    pub users: BTreeSet<String>,
}

impl Census {
    /// Checks that each tenant has only its own keys.
    pub fn check(&self) -> Result<(), Violation> {
        for (name, Account { id, authors }) in &self.tenants {
            let is_own = authors.iter().all(|author| author == id);
            require!(is_own, TenantsApart, "tenant {name} ({id}) can read keys of {authors:?}");
        }
        Ok(())
    }

    /// Checks that a command, which printed this `plan`, has led from these accounts to those `after` it.
    pub fn check_plan(&self, plan: &str, after: &Census) -> Result<(), Violation> {
        let keeps_accounts = KEEPS_ACCOUNTS.iter().any(|phrase| plan.contains(phrase));
        let (old, new) = (&self.users, &after.users);
        require!(!keeps_accounts || old == new, HonestCommands, "users {old:?} became {new:?}");

        for name in self.tenants.keys().chain(after.tenants.keys()) {
            let (old, new) = (self.tenants.get(name), after.tenants.get(name));
            let is_same = old.map(|it| it.id) == new.map(|it| it.id);
            let is_kept = |effect: &str| match effect {
                _ if effect.starts_with("will be deleted") => !is_same,
                _ if effect.starts_with("will be restored") => new.is_some(),
                _ if effect.starts_with("will lose") => new.is_some_and(|it| it.authors.is_empty()),
                _ if effect.starts_with("keep their") => old == new,
                _ => true,
            };

            let effects = Vec::from_iter(effects_on(name, plan));
            let is_announced = is_same || !keeps_accounts && !effects.is_empty();
            require!(
                is_announced && effects.iter().copied().all(is_kept),
                HonestCommands,
                "the plan says {effects:?} of tenant {name}, but {old:?} became {new:?}"
            );
        }
        Ok(())
    }
}

/// The effects of the lines "Tenants that EFFECT: NAME, NAME." that list this name.
fn effects_on<'a>(name: &'a str, plan: &'a str) -> impl Iterator<Item = &'a str> {
    plan.lines().filter_map(move |line| {
        let (effect, names) = line.strip_prefix("Tenants that ")?.rsplit_once(": ")?;
        names.trim_end_matches('.').split(", ").any(|it| it == name).then_some(effect)
    })
}
