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
             authentication. Pass --restore-users, and {}",
            login_flags(&plan.source)
        )),
        (false, true, false) => Some(format!(
            "{state} has authentication disabled, so any client could access the cluster without \
             authentication. Pass --keep-users to keep the current users"
        )),
        _ => None,
    }
}

/// How to log in as root to a state with these accounts.
fn login_flags(auth: &Auth) -> &'static str {
    if auth.user(ROOT).is_some_and(|root| root.password_hash().is_empty()) {
        "--cert and --key with a client certificate for root, who has no password in that state \
         (the members need --client-cert-auth)"
    } else {
        "--user with the root password of that state"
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
            "Log in as a root user that both states have, pass --keep-users".to_owned()
        } else {
            format!("Pass {}", login_flags(&plan.source))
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

        let (password, hash) = (self.password?, user.password_hash());
        if hash.is_empty() {
            return Some(format!("user {name} has no password in that state"));
        }

        let matches = password_matches(password.as_bytes(), hash, BCRYPT_COST_MAX);
        (!matches).then(|| format!("user {name} has a different password in that state"))
    }
}
