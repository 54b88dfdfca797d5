//! What each credential can do in a cluster, and how a restore or a rollback may change that.

use super::Promise::{HonestCommands, RevokedStaysRevoked, TenantsApart};
use crate::Violation;
use std::collections::{BTreeMap, BTreeSet};

/// The words by which a plan announces that an account or its access comes back.
const RETURNS: [&str; 2] = ["return", "will be restored"];

/// One tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// Tells it from earlier and later tenants with the same name.
    pub id: u64,
    /// The IDs of the accounts that wrote the keys that a certificate with its name can read.
    pub authors: BTreeSet<u64>,
}

/// Something that a user has tried with success.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// Logging in with this password.
    Password(&'static str),
    /// Reading this key.
    Key(&'static str),
}

/// What the operator has asked a restore or a rollback to do with the accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Accounts {
    /// The default.
    Kept,
    /// The earlier accounts return.
    Restored,
}

/// All accounts of a cluster at one moment. The checks compare it with the census `after` a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Census {
    /// By name.
    pub tenants: BTreeMap<String, Account>,
    /// By name.
    pub users: BTreeMap<String, BTreeSet<Access>>,
}

impl Census {
    /// Checks that each tenant's certificate reads only that tenant's keys. A certificate has only a name, so it stays
    /// with the customer who had that name before the command.
    pub fn check_tenants(&self, after: &Census) -> Result<(), Violation> {
        for (name, account @ Account { authors, .. }) in &after.tenants {
            let holder = self.tenants.get(name).unwrap_or(account).id;
            require!(
                authors.iter().all(|author| *author == holder),
                TenantsApart,
                "the certificate of tenant {name} ({holder}) reads keys of {authors:?}"
            );
        }
        Ok(())
    }

    /// Checks that no password or permission has returned, unless the operator asked for that.
    pub fn check_access(&self, after: &Census, accounts: Accounts) -> Result<(), Violation> {
        let gains = self.gains(after);
        let is_allowed = gains.is_empty() || accounts == Accounts::Restored;
        require!(is_allowed, RevokedStaysRevoked, "this works again: {gains:?}");
        Ok(())
    }

    /// Checks that kept accounts are unchanged. Otherwise, every tenant must stay, and the `plan` that the command has
    /// printed must name everyone who gains access.
    pub fn check_plan(
        &self,
        after: &Census,
        accounts: Accounts,
        plan: &str,
    ) -> Result<(), Violation> {
        if accounts == Accounts::Kept {
            require!(self == after, HonestCommands, "the kept accounts {self:?} became {after:?}");
        }
        for (name, old) in &self.tenants {
            let new = after.tenants.get(name);
            require!(new == Some(old), HonestCommands, "tenant {name}, {old:?}, became {new:?}");
        }

        let users = self.gains(after).into_iter().map(|(name, _)| name);
        let tenants = after.tenants.iter().filter(|(_, account)| !account.authors.is_empty());
        let returned = tenants.map(|(name, _)| name).filter(|it| !self.tenants.contains_key(*it));
        let lines = plan.lines().filter(|line| RETURNS.iter().any(|words| line.contains(words)));
        for name in users.chain(returned) {
            let is_named = lines.clone().any(|line| line.contains(name.as_str()));
            require!(is_named, HonestCommands, "{name} gains access, but the plan is: {plan}");
        }
        Ok(())
    }

    /// Checks a rollback to the `earlier` accounts that was given neither flag. It uses up that state, so it must not
    /// have had the only copy of a tenant's keys.
    pub fn check_unasked_rollback(&self, earlier: &Census) -> Result<(), Violation> {
        for (name, old) in earlier.tenants.iter().filter(|(_, it)| !it.authors.is_empty()) {
            let exists = self.tenants.get(name).is_some_and(|now| now.id == old.id);
            require!(exists, HonestCommands, "a rollback discards tenant {name} without asking");
        }
        Ok(())
    }

    fn gains<'a>(&self, after: &'a Census) -> Vec<(&'a String, Access)> {
        let had =
            |name: &String, access| self.users.get(name).is_some_and(|it| it.contains(&access));
        let all = after.users.iter().flat_map(|(name, all)| all.iter().map(move |it| (name, *it)));
        all.filter(|(name, access)| !had(name, *access)).collect()
    }
}
