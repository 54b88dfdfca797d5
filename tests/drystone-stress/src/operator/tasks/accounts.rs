//! Tenants, users and quotas that come and go. Their names are from small pools, so that they meet their namesakes
//! in earlier states.

use crate::operator::cluster::Operator;
use crate::operator::security::{POOL_TENANTS, POOL_USERS};
use anyhow::Context as _;
use drystone_api::etcdserverpb as pb;
use drystone_client::Keys;
use drystone_judge::promises::{Access, Account, Census};
use rand::RngExt as _;
use std::collections::BTreeSet;

/// The last one is inside the first, so only a later tenant gets it.
const PREFIXES: [&str; 3] = ["/pool/a/", "/pool/b/", "/pool/a/inner/"];
/// The keys below its prefix in which a tenant keeps the ID of its account. That ID is its lease limit.
const SECRETS: [&str; 2] = ["secret", "inner/secret"];
/// All pool users log in with their certificates. This one also has a password.
const PASSWORD_USER: &str = POOL_USERS[0];
const PASSWORDS: [&str; 2] = ["first", "second"];
/// The role of all pool users. It may read one of the shared keys.
const ROLE: &str = "reader";
const SHARED_KEYS: [&str; 2] = ["shared/a", "shared/b"];

/// A command, and the error with which it says that an earlier run has done its work.
type Change = (Vec<String>, Option<&'static str>);

fn change(line: &str, has_done: Option<&'static str>) -> Change {
    (line.split(' ').map(str::to_owned).collect(), has_done)
}

fn new_user(name: &str, password: &str) -> [Change; 2] {
    let account = if name == PASSWORD_USER {
        format!("{name}:{password}")
    } else {
        format!("{name} --no-password")
    };
    [
        change(&format!("ctl user add {account}"), Some("already exists")),
        change(&format!("ctl user grant-role {name} {ROLE}"), None),
    ]
}

impl Operator {
    /// The name, the prefix and the ID of each tenant.
    async fn list_tenants(&mut self) -> anyhow::Result<Vec<(String, String, u64)>> {
        let listed = self.expect_success(&["ctl", "tenant", "list", "--write-out=json"]).await?;
        let parse = |line: &str| {
            let row: serde_json::Value = serde_json::from_str(line).ok()?;
            let text = |field: &str| row[field].as_str().map(str::to_owned);
            Some((text("tenant")?, text("prefix")?, row["max_leases"].as_u64()?))
        };
        let rows = listed.stdout.lines().map(parse).collect::<Option<_>>();
        rows.with_context(|| format!("cannot parse {listed}"))
    }

    /// Lists the accounts, and tries the credentials of those from the pools.
    pub(super) async fn census(&mut self) -> anyhow::Result<Census> {
        let mut census = Census::default();
        for (name, _, id) in self.list_tenants().await? {
            let mut authors = BTreeSet::new();
            if POOL_TENANTS.contains(&name.as_str()) {
                authors = self.until("a tenant's key", async |it| it.authors(&name).await).await?;
            }
            census.tenants.insert(name, Account { id, authors });
        }

        let list = async |it: &mut Operator| {
            Ok(it.clients.of(0).user_list(pb::AuthUserListRequest {}).await?)
        };
        let users = self.until("the users", list).await?.users;
        census.users.extend(users.into_iter().map(|name| (name, BTreeSet::new())));

        // Also those that are not listed, because their credentials must not work.
        if self.tenant.is_some() {
            for name in POOL_USERS {
                let access =
                    self.until("a user's access", async |it| it.access(name).await).await?;
                census.users.entry(name.to_owned()).or_default().extend(access);
            }
        }
        Ok(census)
    }

    async fn authors(&self, tenant: &str) -> anyhow::Result<BTreeSet<u64>> {
        let login = self.clients.with_certificate(self.certificates.of(tenant));
        let secrets = login.read(Keys::all()).await?;
        secrets.iter().map(|it| Ok(String::from_utf8_lossy(&it.value).parse()?)).collect()
    }

    async fn access(&self, user: &str) -> anyhow::Result<BTreeSet<Access>> {
        let mut access = BTreeSet::new();
        let login = self.clients.with_certificate(self.certificates.of(user));
        for key in SHARED_KEYS {
            if !login.read(key.into()).await?.is_empty() {
                access.insert(Access::Key(key));
            }
        }

        for password in PASSWORDS {
            if user == PASSWORD_USER && self.clients.accepts_password(user, password).await? {
                access.insert(Access::Password(password));
            }
        }
        Ok(access)
    }

    pub(super) async fn add_pool_accounts(&mut self) -> anyhow::Result<()> {
        for (name, prefix) in POOL_TENANTS.into_iter().zip(PREFIXES) {
            let changes = self.new_tenant(name, prefix);
            self.make_changes(changes).await?;
        }

        let mut changes = vec![
            change(&format!("ctl role add {ROLE}"), Some("already exists")),
            change(&format!("ctl role grant-permission {ROLE} read {}", SHARED_KEYS[0]), None),
        ];
        changes.extend(SHARED_KEYS.map(|key| change(&format!("ctl put {key} value"), None)));
        changes.extend(POOL_USERS.into_iter().flat_map(|name| new_user(name, PASSWORDS[0])));
        self.make_changes(changes).await?;

        // A credential that never works could not be seen to return.
        let census = self.census().await?;
        let expected =
            BTreeSet::from([Access::Password(PASSWORDS[0]), Access::Key(SHARED_KEYS[0])]);
        let is_working = census.users[PASSWORD_USER] == expected
            && POOL_TENANTS.iter().all(|name| !census.tenants[*name].authors.is_empty());
        anyhow::ensure!(is_working, "the new accounts do not work: {census:?}");
        Ok(())
    }

    /// Purges the tenants that have one name or overlap one prefix, and mostly adds a new tenant with both.
    pub(super) async fn replace_tenant(&mut self) -> anyhow::Result<()> {
        let (name, prefix) = (self.choose(&POOL_TENANTS), self.choose(&PREFIXES));
        let mut changes = Vec::new();
        for (old, old_prefix, _) in self.list_tenants().await? {
            if old == name || old_prefix.starts_with(prefix) || prefix.starts_with(&old_prefix) {
                self.has_purged_tenant = true;
                changes.push(change(&format!("ctl tenant remove {old} --yes"), Some("not found")));
                changes.push(change(&format!("ctl tenant purge {old} --yes"), Some("not found")));
            }
        }

        if changes.is_empty() || self.setup.options.is_sweep || self.dice.random_bool(0.8) {
            changes.extend(self.new_tenant(name, prefix));
        }
        self.make_changes(changes).await
    }

    fn new_tenant(&mut self, name: &str, prefix: &str) -> Vec<Change> {
        let id = self.dice.random_range(10_001..1_000_000);
        let add = format!("ctl tenant add {name} --quota=1MiB --prefix={prefix} --max-leases=1");
        let mut changes = vec![
            change(&add, Some("choose a different name")),
            change(&format!("ctl tenant update {name} --max-leases={id}"), None),
        ];
        changes.extend(SECRETS.map(|key| change(&format!("ctl put {prefix}{key} {id}"), None)));
        changes
    }

    /// Deletes the users, and may add them again with another password and another permission. Sets or removes a quota.
    pub(super) async fn change_accounts(&mut self) -> anyhow::Result<()> {
        let mut changes = vec![change("ctl quota set mistake/ 64KiB", None)];
        if self.coin() {
            changes.push(change("ctl quota remove mistake/", Some("no quota")));
        }

        for name in POOL_USERS {
            changes.push(change(&format!("ctl user delete {name}"), Some("not found")));
            if self.coin() {
                changes.extend(new_user(name, self.choose(&PASSWORDS)));
            }
        }

        let [one, other] = SHARED_KEYS;
        let (revoked, granted) = self.choose(&[(one, other), (other, one)]);
        let revoke = format!("ctl role revoke-permission {ROLE} {revoked}");
        changes.push(change(&revoke, Some("not granted")));
        changes.push(change(&format!("ctl role grant-permission {ROLE} read {granted}"), None));
        self.make_changes(changes).await
    }

    /// Any of the generated commands may be the one that meets the task's circumstances.
    async fn make_changes(&mut self, changes: Vec<Change>) -> anyhow::Result<()> {
        let mut lines = Vec::new();
        for (args, has_done) in &changes {
            let line = self.draw(&Vec::from_iter(args.iter().map(String::as_str))).await?;
            lines.push((line, *has_done));
        }
        let catalog = &self.setup.coverage.catalog;
        let generated = (0..lines.len()).filter(|at| catalog.is_generated(&lines[*at].0.args()));
        let generated = Vec::from_iter(generated);
        let main = self.choose(&generated);

        for (at, (line, has_done)) in lines.iter().enumerate() {
            if generated.contains(&at) {
                self.arm(at == main);
                self.accomplish(&line.args(), *has_done).await?;
            } else {
                self.invoke_until(&line.args(), |outcome| outcome.is_done(*has_done)).await?;
            }
        }
        Ok(())
    }
}
