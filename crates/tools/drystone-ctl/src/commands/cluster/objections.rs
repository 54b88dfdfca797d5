//! Finds out whether a restore or a rollback would open the cluster to everyone, or lock its caller out.

use drystone_admin::restore::plan::Plan;
use drystone_api::adminpb::RestoresDescription;
use drystone_auth::{Auth, ROOT, password_matches};
use drystone_client::Credentials;

/// A costlier hash would take minutes to check.
const BCRYPT_COST_MAX: u32 = 18;

/// Objects if authentication would be off, although one of the states has it on. `state` names the other one.
pub(super) fn exposure(plan: &Plan, state: &str) -> Option<String> {
    match (plan.keeps_users, plan.present.is_enabled(), plan.source.is_enabled()) {
        (true, false, true) => Some(format!(
            "{state} has authentication enabled, but this cluster would serve its keys without \
             authentication. Pass --restore-users, and --user with the root password of that state"
        )),
        (false, true, false) => Some(format!(
            "{state} has authentication disabled, so any client could access the cluster without \
             authentication. Pass --keep-users to keep the current users"
        )),
        _ => None,
    }
}

pub(super) struct Caller<'a> {
    name: &'a str,
    password: Option<&'a str>,
}

impl<'a> Caller<'a> {
    pub(super) fn new(credentials: &'a Credentials, cluster: &'a RestoresDescription) -> Self {
        match credentials {
            Credentials::Password { user, password } => {
                Self { name: user, password: Some(password.as_str()) }
            }
            _ => Self { name: &cluster.caller, password: None },
        }
    }

    /// Objects if the caller's login would no longer work.
    pub(super) fn lockout(&self, plan: &Plan, state: &str) -> Option<String> {
        if plan.keeps_users || !plan.source.is_enabled() {
            return None;
        }

        // Without authentication here, keeping the users would expose the keys.
        let advice = if plan.present.is_enabled() {
            "Log in as a root user that both states have, pass --keep-users"
        } else {
            "Pass --user with the root password of that state"
        };
        Some(format!("{state} would lock you out: {}. {advice}", self.obstacle(&plan.source)?))
    }

    fn obstacle(&self, auth: &Auth) -> Option<String> {
        let name = self.name;
        if name.is_empty() {
            return Some("it has authentication enabled".to_owned());
        }
        let Some(user) = auth.user(name) else {
            return Some(format!("it has no user named {name}"));
        };
        if !user.has_role(ROOT) {
            return Some(format!("user {name} does not have the root role in that state"));
        }

        let matches =
            password_matches(self.password?.as_bytes(), user.password_hash(), BCRYPT_COST_MAX);
        (!matches).then(|| format!("user {name} has a different password in that state"))
    }
}
