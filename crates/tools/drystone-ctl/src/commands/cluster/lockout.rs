//! Finds out whether the users of another state would lock the caller out, or open the cluster to everyone.

use drystone_api::adminpb::{Account, RestoresDescription};
use drystone_auth::password_matches;
use drystone_client::Credentials;

/// A costlier hash would take minutes to check.
const BCRYPT_COST_MAX: u32 = 18;

pub(super) struct Caller<'a> {
    pub(super) name: &'a str,
    password: Option<&'a str>,
    is_auth_enabled: bool,
}

impl<'a> Caller<'a> {
    pub(super) fn new(credentials: &'a Credentials, cluster: &'a RestoresDescription) -> Self {
        let (name, password) = match credentials {
            Credentials::Password { user, password } => (user, Some(password.as_str())),
            _ => (&cluster.caller, None),
        };
        Self { name, password, is_auth_enabled: cluster.is_auth_enabled }
    }

    /// Why switching to `state` needs `--force`. `account` is the caller's user in that state.
    pub(super) fn objection(
        &self,
        state: &str,
        has_auth: bool,
        account: Option<Account>,
    ) -> Option<String> {
        let problem = match (self.is_auth_enabled, has_auth) {
            (false, false) => return None,
            (true, false) => {
                "has authentication disabled, so any client could access the cluster".to_owned()
            }
            (_, true) => format!("would lock you out: {}", self.lockout(account)?),
        };
        Some(format!("{state} {problem}. Add --keep-users to keep the current users"))
    }

    fn lockout(&self, account: Option<Account>) -> Option<String> {
        let name = self.name;
        if name.is_empty() {
            return Some(
                "it has authentication enabled, and you did not pass --user with the root password \
                 that was valid in that state"
                    .to_owned(),
            );
        }
        let Some(account) = account else { return Some(format!("it has no user named {name}")) };
        if !account.is_root {
            return Some(format!("user {name} does not have the root role in that state"));
        }

        let matches =
            password_matches(self.password?.as_bytes(), &account.password_hash, BCRYPT_COST_MAX);
        (!matches).then(|| format!("user {name} has a different password in that state"))
    }
}
