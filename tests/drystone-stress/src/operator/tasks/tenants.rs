//! A tenant, its commands, and the second cluster. The tenant's clients keep trying the members of both.

use super::{EXISTS, TASK_LEVEL};
use crate::operator::clients::Clients;
use crate::operator::cluster::{Operator, Setup};
use crate::operator::plan::{Move, Options, Order, Overlap, Security, TenantSource};
use crate::operator::security::{CHEAP_PASSWORDS, TARGET_FILES, TENANT};
use anyhow::Context as _;
use drystone_judge::promises::{Ledger, Promise};
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::time::Instant;

/// So that every backup has all keys of the ledger.
const FIRST_WRITES: u64 = 40;
/// Enough for a few writes.
const PAUSE: Duration = Duration::from_secs(1);

/// The tenant as one cluster knows it.
pub(in crate::operator) struct Tenant {
    pub(in crate::operator) clients: Clients,
    /// The revisions at which this cluster may have served it, including the moves at either end.
    stays: Vec<RangeInclusive<i64>>,
    /// When the last move ended.
    settled_at: i64,
}

impl Operator {
    pub(super) async fn add_tenants(&mut self) -> anyhow::Result<()> {
        let mut setup = Setup::new(&self.setup.program, 1, &self.setup.flags).with_load();
        setup.options = Options { security: Security::Auth, ..Options::default() };
        setup.load.first_writes = FIRST_WRITES;
        setup.load.records_segments &= self.setup.load.records_segments;
        setup.volume_bytes = self.setup.volume_bytes;
        setup.flags.push(CHEAP_PASSWORDS.to_owned());
        setup.coverage = self.setup.coverage.clone();
        let mut second = Operator::found(
            setup,
            1,
            self.dir.join("second"),
            self.certificates.clone(),
            self.begun,
        )?;
        second.prepare().await?;

        // Without any tenant, a cluster would answer the renewals of an unknown user, as etcd does.
        let clients = Clients::new(TENANT, self.certificates.of(TENANT), self.begun);
        for cluster in [&mut *self, &mut second] {
            cluster.until_feature_level(TASK_LEVEL).await?;
            cluster
                .accomplish(&["ctl", "tenant", "add", "neighbor", "--quota=1MiB"], EXISTS)
                .await?;
            clients.state().endpoints.extend_from_slice(&cluster.clients.state().endpoints);
            let stays = Vec::from_iter((cluster.number == 0).then_some(0..=i64::MAX));
            cluster.tenant = Some(Tenant { clients: clients.clone(), stays, settled_at: 0 });
            cluster.add_pool_accounts().await?;
        }
        second.take_first_backup().await?;
        second.setup.options.has_similar_values = self.setup.options.has_similar_values;
        second.setup.load.saves_snapshots &= self.setup.load.saves_snapshots;
        second.restart_load();
        self.second = Some(Box::new(second));

        let quota = if self.setup.options.has_similar_values { "1GiB" } else { "1MiB" };
        self.accomplish(&["ctl", "tenant", "add", TENANT, "--quota", quota], EXISTS).await?;
        while clients.acknowledged() < FIRST_WRITES {
            self.until_tenant_is_served().await?;
        }
        self.restart_load();
        Ok(())
    }

    pub(in crate::operator) async fn on_second(&mut self, order: Order) -> anyhow::Result<()> {
        let done = self.cluster(1).task(order).await;
        let notes = std::mem::take(&mut self.cluster(1).journal);
        self.journal.extend(notes);
        done
    }

    fn cluster(&mut self, number: usize) -> &mut Operator {
        if number == 0 {
            self
        } else {
            self.second.as_mut().expect("the plan has a second cluster")
        }
    }

    fn tenant(&mut self) -> &mut Tenant {
        self.tenant.as_mut().expect("the plan has a tenant")
    }

    fn home(&mut self) -> usize {
        self.tenant().clients.state().home.destination
    }

    fn endpoints_of(&mut self, number: usize) -> String {
        let cluster = self.cluster(number);
        cluster.endpoints(&cluster.members()).join(",")
    }

    /// The tenant's clients, if this cluster should serve them.
    pub(in crate::operator) fn resident_tenant(&self) -> Option<Clients> {
        let clients = &self.tenant.as_ref()?.clients;
        (clients.state().home.destination == self.number).then(|| clients.clone())
    }

    /// Announces a switch to the tenant that this cluster serves. Also returns whether its keys must go back. They must
    /// not if it was elsewhere at those revisions.
    pub(super) fn announce_to_tenant(
        &self,
        sources: &RangeInclusive<i64>,
    ) -> Option<(Clients, bool)> {
        let (clients, Tenant { stays, settled_at, .. }) =
            self.resident_tenant().zip(self.tenant.as_ref())?;
        let was_here =
            stays.iter().any(|it| it.start() <= sources.end() && sources.start() <= it.end());
        clients.announce(if was_here { sources.clone() } else { Ledger::NO_SOURCE });
        Some((clients, settled_at <= sources.start()))
    }

    /// Tries every member of both clusters, so that the judge also sees one that should refuse.
    pub(in crate::operator) async fn until_tenant_is_served(&mut self) -> anyhow::Result<()> {
        let Some(clients) = self.tenant.as_ref().map(|it| it.clients.clone()) else {
            return Ok(());
        };
        let home = self.home();
        let endpoints = clients.state().endpoints.clone();

        let write = async |_: &mut Operator| {
            let mut served = Err(anyhow::anyhow!("it has no members"));
            for (n, endpoint) in endpoints.iter().enumerate() {
                if endpoint.cluster != home {
                    let _ = clients.read(n).await;
                } else if served.is_err() {
                    served = clients.write(n, &clients.of(n)).await.and(clients.read(n).await);
                }
            }
            served.map(drop)
        };
        let unserved = || Promise::OneTenantHome.violation(format!("cluster {home} refuses it"));
        self.until("a write of the tenant", write).await.with_context(unserved)
    }

    /// A fault hits the first cluster, whether that is the source or the target.
    pub(super) async fn move_tenant(&mut self, how: Move) -> anyhow::Result<()> {
        let (source, target) = (self.home(), 1 - self.home());
        let [from, to] = [source, target].map(|it| self.endpoints_of(it));
        let args = ["ctl", "tenant", "move", TENANT, "--endpoints", &from, "--to", &to, "--yes"];
        let mut line = self.draw(&args).await?;
        if self.coin() {
            line.extend(self.certificates.flags(TARGET_FILES));
        }

        // With --yes, a move prints nothing before its end. Its first change comes after the work of a dry run.
        let began = Instant::now();
        self.rehearse(&mut line).await?;
        if let Some(Overlap::Abort { delay } | Overlap::Fault { delay: Some(delay), .. }) =
            &mut self.overlap
        {
            *delay += began.elapsed();
        }

        self.has_skipped_revisions = true;
        self.tenant().clients.state().home.destination = target;
        self.tenant().clients.announce(Ledger::NO_SOURCE);
        let begins_at = self.cluster(target).clients.newest();
        self.cluster(target).tenant().stays.push(begins_at..=i64::MAX);
        if self.execute(&line.args()).await?.status.success() {
            self.until_tenant_is_served().await?;
        }
        if how.backs_up {
            self.cluster(target).check_all().await?;
            self.cluster(source).check_all().await?;
        }
        self.accomplish(&line.args(), None).await?;
        self.until_tenant_is_served().await?;

        self.tenant().clients.conclude(0..=0)?;
        self.cluster(target).tenant().settled_at = self.tenant().clients.newest();
        let left_at = self.cluster(source).until_it_serves(0).await?;
        let stay = self.cluster(source).tenant().stays.last_mut().expect("it was served there");
        *stay = *stay.start()..=left_at;

        for verb in ["remove", "purge"].into_iter().filter(|_| how.purges_source) {
            self.cluster(source).has_purged_tenant = true;
            let args = ["ctl", "tenant", verb, TENANT, "--endpoints", &from, "--yes"];
            self.accomplish(&args, Some("not found")).await?;
        }
        Ok(())
    }

    pub(super) async fn restore_tenant(&mut self, source: TenantSource) -> anyhow::Result<()> {
        let (home, clients) = (self.home(), self.tenant().clients.clone());
        let endpoints = self.endpoints_of(home);
        let tenant = |verb| vec!["ctl", "tenant", verb, TENANT, "--endpoints", endpoints.as_str()];
        self.until_tenant_is_served().await?;

        let oldest = clients.newest();
        let (revision, file) = (oldest.to_string(), self.path(&format!("tenant-{oldest}.db")));
        let snapshot = self.cluster(home).path("snapshot.db");
        let args = match source {
            TenantSource::History => [tenant("restore"), vec!["--yes", "--to", &revision]],
            TenantSource::Snapshot => {
                self.cluster(home).check_all().await?;
                [tenant("restore"), vec!["--yes", "--to", &snapshot]]
            }
            TenantSource::Export => {
                self.expect_success(&[tenant("export"), vec![&file]].concat()).await?;
                clients.load_as_etcd(std::fs::read(&file)?)?;
                [tenant("import"), vec!["--yes", &file]]
            }
        };
        self.until_tenant_is_served().await?;
        let newest = if source == TenantSource::History { oldest } else { clients.newest() };
        self.wait(PAUSE).await?;

        let mut line = self.draw(&args.concat()).await?;
        if source == TenantSource::History && home == 0 {
            self.offer_archive(&mut line).await?;
        }

        let streams = self.open_streams(&clients, home).await?;

        // A run that was interrupted may have finished, and then the next one restores again.
        self.has_skipped_revisions = true;
        clients.announce(oldest..=newest);
        let is_undisturbed = self.overlap.is_none();
        let (begun, mut outcome) = (Instant::now(), self.execute(&line.args()).await?);
        let restores_max = if is_undisturbed && outcome.status.success() { 1 } else { 2 };
        while !outcome.status.success() {
            self.pause_after(&outcome, begun).await?;
            line.rename_new_file();
            outcome = self.execute(&line.args()).await?;
        }
        self.until_tenant_is_served().await?;
        clients.conclude(1..=restores_max)?;
        self.check_streams(streams).await
    }

    pub(super) async fn suspend_tenant(&mut self, verb: &str) -> anyhow::Result<()> {
        let (home, clients) = (self.home(), self.tenant().clients.clone());
        let endpoints = self.endpoints_of(home);
        let mut args = vec!["ctl", "tenant", verb, TENANT, "--endpoints", &endpoints];
        args.extend((verb == "remove").then_some("--yes"));
        let line = self.draw(&args).await?;
        let is_second_main = self.coin();
        self.arm(!is_second_main);
        self.accomplish(&line.args(), None).await?;

        self.wait(PAUSE).await?;
        let n = if home == 0 { 0 } else { self.nodes.len() };
        if clients.write(n, &clients.of(n)).await.is_ok() {
            anyhow::bail!(Promise::HonestCommands.violation(format!("it writes after `{verb}`")));
        }

        self.arm(is_second_main);
        let line =
            self.draw(&["ctl", "tenant", "resume", TENANT, "--endpoints", &endpoints]).await?;
        self.accomplish(&line.args(), None).await?;
        self.until_tenant_is_served().await
    }
}
