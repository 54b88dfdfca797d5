//! Tenants, users and quotas that come and go. Their names are from small pools, so that they meet their namesakes
//! in earlier states.

use crate::operator::cluster::Operator;
use anyhow::Context as _;
use drystone_api::etcdserverpb as pb;
use drystone_judge::promises::{Account, Census};
use rand::Rng as _;

const TENANTS: [&str; 2] = ["bank", "farm"];
const PREFIXES: [&str; 2] = ["/pool/a/", "/pool/b/"];
const USERS: [&str; 2] = ["alice", "bob"];
/// The key below its prefix in which a tenant keeps the ID of its account. That ID is its lease limit.
const SECRET: &str = "secret";

/// A command, and the error with which it says that an earlier run has done its work.
type Change = (Vec<String>, Option<&'static str>);

fn change(line: &str, has_done: Option<&'static str>) -> Change {
    (line.split(' ').map(str::to_owned).collect(), has_done)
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

    pub(super) async fn census(&mut self) -> anyhow::Result<Census> {
        let mut census = Census::default();
        for (name, prefix, id) in self.list_tenants().await? {
            let key = prefix + SECRET;
            let get = async |it: &mut Operator| Ok(it.clients.of(0).kv().get(&key).await?);
            let secret = self.until("a tenant's key", get).await?;
            let authors =
                secret.map(|it| String::from_utf8_lossy(&it.value).parse()).transpose()?;
            census.tenants.insert(name, Account { id, authors: authors.into_iter().collect() });
        }

        let list = async |it: &mut Operator| {
            Ok(it.clients.of(0).user_list(pb::AuthUserListRequest {}).await?)
        };
        census.users.extend(self.until("the users", list).await?.users);
        Ok(census)
    }

    pub(super) async fn add_pool_tenants(&mut self) -> anyhow::Result<()> {
        for (name, prefix) in TENANTS.into_iter().zip(PREFIXES) {
            let changes = self.new_tenant(name, prefix);
            self.make_changes(changes).await?;
        }
        Ok(())
    }

    /// Purges the tenants that have one name or one prefix, and mostly adds a new tenant with both.
    pub(super) async fn replace_tenant(&mut self) -> anyhow::Result<()> {
        let (name, prefix) = (self.choose(&TENANTS), self.choose(&PREFIXES));
        let mut changes = Vec::new();
        for (old, old_prefix, _) in self.list_tenants().await? {
            if old == name || old_prefix == prefix {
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
        vec![
            // A restore may have brought back keys without their tenant.
            change(&format!("ctl del {prefix} --prefix"), None),
            change(&add, Some("already")),
            change(&format!("ctl tenant update {name} --max-leases={id}"), None),
            change(&format!("ctl put {prefix}{SECRET} {id}"), None),
        ]
    }

    /// Adds or deletes a user, and sets or removes a quota.
    pub(super) async fn change_accounts(&mut self) -> anyhow::Result<()> {
        let user = self.choose(&USERS);
        let mut changes = vec![
            change(&format!("ctl user add {user} --no-password"), Some("already exists")),
            change("ctl quota set mistake/ 64KiB", None),
        ];
        if self.coin() {
            changes.push(change(&format!("ctl user delete {user}"), Some("not found")));
            changes.push(change("ctl quota remove mistake/", Some("no quota")));
        }
        self.make_changes(changes).await
    }

    /// Any of the generated commands may be the one that meets the task's circumstances.
    async fn make_changes(&mut self, changes: Vec<Change>) -> anyhow::Result<()> {
        let is_generated = |at: &usize| !["del", "put"].contains(&changes[*at].0[1].as_str());
        let main = self.choose(&Vec::from_iter((0..changes.len()).filter(is_generated)));

        for (at, (args, has_done)) in changes.iter().enumerate() {
            let line = self.draw(&Vec::from_iter(args.iter().map(String::as_str))).await?;
            if is_generated(&at) {
                self.arm(at == main);
                self.accomplish(&line.args(), *has_done).await?;
            } else {
                self.expect_success(&line.args()).await?;
            }
        }
        Ok(())
    }
}
