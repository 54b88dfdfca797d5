//! etcd's procedures for recovery and membership changes, and the migration of `docs/migration.md`.

use super::cluster::Operator;
use super::files;
use super::node::{Data, Membership};
use super::plan::Source;
use super::property::Property;
use crate::members::metric;
use anyhow::{Context as _, anyhow, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use drystone_cluster::{Program, Stop};
use std::ops::RangeInclusive;
use std::time::Duration;

/// The feature level from which members repair themselves.
const REPAIR_LEVEL: f64 = 4.0;
/// For how long harmed members run before they are replaced, and before the cluster is given up.
const BEFORE_REPLACING: Duration = Duration::from_secs(4);
const BEFORE_GIVING_UP: Duration = Duration::from_secs(12);

/// Limit on one hash, which reads the whole store.
const HASH_MAX: Duration = Duration::from_secs(600);

impl Operator {
    /// All members must have the same hash at this revision, or else at the newest. Returns both.
    pub(super) async fn check_hashes(&mut self, at: Option<i64>) -> anyhow::Result<(i64, u32)> {
        let hash_all = async |it: &mut Operator| {
            let mut at = at;
            let mut found = Vec::new();
            for n in it.members() {
                let client = it.clients.patient(n, HASH_MAX);
                let read = pb::RangeRequest { key: "settle".into(), ..Default::default() };
                let newest = client.range(read).await?.header.unwrap_or_default().revision;
                let revision = *at.get_or_insert(newest);
                let response = client.hash_kv(pb::HashKvRequest { revision }).await?;
                found.push((response.compact_revision, (revision, response.hash)));
            }
            ensure!(found.iter().all(|it| it.0 == found[0].0), "compactions differ: {found:?}");
            Ok(found)
        };

        let found = self.until("hashes", hash_all).await?;
        if found.iter().any(|it| *it != found[0]) {
            return Err(Property::RightAnswers.broken_by(anyhow!("hashes differ: {found:?}")));
        }
        Ok(found[0].1)
    }

    /// Checks that all members are voters, take writes, and have the same data.
    pub(super) async fn check_members(&mut self) -> anyhow::Result<i64> {
        self.until_acknowledged(self.setup.load.first_writes).await?;
        let revision = self.clients.newest();
        self.write_through_all().await?;
        self.check_hashes(None).await?;
        self.check_member_lists().await.map(|()| revision)
    }

    /// All members must have the same list, without learners or strangers.
    pub(super) async fn check_member_lists(&mut self) -> anyhow::Result<()> {
        let members = self.members();
        let listed = self.member_list(members[0]).await?;
        let are_voters = listed.iter().all(|member| !member.is_learner);
        ensure!(are_voters && listed.len() == members.len(), "the members are {listed:?}");
        for n in members {
            let own = self.member_list(n).await?;
            ensure!(own == listed, "member {n} lists {own:?} instead of {listed:?}");
        }
        Ok(())
    }

    pub(super) async fn member_list(&mut self, n: usize) -> anyhow::Result<Vec<pb::Member>> {
        let mut members = self.until("a list", async |it| list(&it.clients.of(n)).await).await?;
        members.sort_by_key(|member| member.id);
        Ok(members)
    }

    /// Checks the members, waits until they could repair themselves, and takes a backup.
    pub(super) async fn check_all(&mut self) -> anyhow::Result<()> {
        let revision = self.check_members().await?;
        if !self.setup.is_baseline {
            self.until_feature_level(REPAIR_LEVEL).await?;
        }
        for node in &mut self.nodes {
            node.had_disk_fault = false;
            node.may_lack_room = false;
            node.sync()?;
        }
        self.back_up(revision).await
    }

    pub(super) async fn until_feature_level(&mut self, needed: f64) -> anyhow::Result<()> {
        for n in self.members() {
            let endpoint = self.nodes[n].metrics_address.clone();
            self.until("the newest feature level", async |_| {
                let level = metric(&endpoint, "drystone_feature_level").await?;
                ensure!(level >= needed, "{endpoint} is at level {level}");
                Ok(())
            })
            .await?;
        }
        Ok(())
    }

    /// Gets a working cluster again, whatever was done to it.
    pub(super) async fn recover(&mut self) -> anyhow::Result<()> {
        for n in self.members() {
            self.resume(n).await?;
        }
        if self.has_intact_majority() {
            self.replace_the_harmed().await?;
        } else {
            self.wait(BEFORE_GIVING_UP).await?;
            match self.intact().first() {
                Some(survivor) => self.force_new_cluster(*survivor).await?,
                None if self.put_missing_file_back().await? => {}
                None => self.restore_all(Source::ArchiveByRevision).await?,
            }
        }
        self.until_tenant_is_served().await?;
        self.supervise()?;

        // A client that is stuck would never see anything wrong.
        let mut jobs = vec![(self.clients.clone(), "events")];
        for what in ["locks", "terms"] {
            jobs.extend(self.setup.load.locks.then(|| (self.clients.clone(), what)));
            jobs.extend(self.tenant.as_ref().map(|it| (it.clients.clone(), what)));
        }
        let counts = Vec::from_iter(jobs.iter().map(|(clients, what)| clients.count(what)));

        if let Some(second) = &mut self.second {
            second.check_all().await.context("in the second cluster")?;
        }
        self.check_all().await?;
        for ((clients, what), before) in jobs.into_iter().zip(counts) {
            self.until_true(&format!("more {what}"), |_| clients.count(what) > before).await?;
        }
        Ok(())
    }

    /// An intact majority must serve beside whatever the others do, and must repair them if the manual
    /// says so. They are replaced all the same: damage that nobody has met yet would spoil later verdicts.
    async fn replace_the_harmed(&mut self) -> anyhow::Result<()> {
        let intact = self.intact();
        for n in &intact {
            self.until_it_serves(*n).await.map_err(|error| Property::Quorum.broken_by(error))?;
        }
        self.until_writes_go_on().await.map_err(|error| Property::Quorum.broken_by(error))?;
        let harmed: Vec<usize> =
            self.members().into_iter().filter(|n| !intact.contains(n)).collect();
        let repairs = !self.setup.options.no_auto_repair && !self.setup.is_baseline;
        for n in harmed.iter().copied() {
            if self.nodes[n].data == Data::Repairable && repairs {
                let served = self.until_it_serves(n).await;
                served.map_err(|error| Property::RepairEnds.broken_by(error))?;
            } else {
                self.wait(BEFORE_REPLACING).await?;
            }
        }
        self.replace(&harmed).await
    }

    /// Stops members, removes them, and adds them again with empty directories.
    pub(super) async fn replace(&mut self, members: &[usize]) -> anyhow::Result<()> {
        for n in members {
            self.note(format!("member {n} is replaced"));
            self.nodes[*n].stop(Stop::Kill).await?;
        }
        for n in members {
            self.remove(*n).await?;
        }
        for n in members {
            self.join(*n).await?;
        }
        Ok(())
    }

    /// A client of a running voter other than `n`.
    fn client_beside(&self, n: usize) -> anyhow::Result<Client> {
        let mut others = self.others(n).into_iter();
        let other = others.find(|other| self.nodes[*other].process.is_running());
        Ok(self.clients.of(other.context("no other member runs")?))
    }

    /// What the cluster lists for a member's URL. An error may come after a change was made, so
    /// changes are repeated until this shows them.
    pub(super) async fn listed(&self, n: usize) -> anyhow::Result<Option<pb::Member>> {
        let listed = list(&self.client_beside(n)?).await?;
        Ok(listed.into_iter().find(|member| member.peer_ur_ls.contains(&self.nodes[n].peer_url)))
    }

    /// Removes a member from the cluster.
    pub(super) async fn remove(&mut self, n: usize) -> anyhow::Result<()> {
        self.nodes[n].membership = Membership::Removed;
        self.until("member remove", async |operator| {
            // A member that replaces itself with `--auto-join` may get a new id meanwhile.
            while let Some(pb::Member { id, .. }) = operator.listed(n).await? {
                operator.client_beside(n)?.member_remove(pb::MemberRemoveRequest { id }).await?;
            }
            Ok(())
        })
        .await
    }

    /// Adds a node to the cluster, and starts it with an empty directory.
    pub(super) async fn add(&mut self, n: usize, is_learner: bool) -> anyhow::Result<()> {
        self.forget_harm(n);
        files::remove(&self.nodes[n].data_dir())?;
        let request =
            pb::MemberAddRequest { peer_ur_ls: vec![self.nodes[n].peer_url.clone()], is_learner };
        self.until("member add", async |operator| {
            let client = operator.client_beside(n)?;
            let Err(error) = client.member_add(request.clone()).await else { return Ok(()) };
            // Not linearizable: a cluster of one has no quorum once the change is made.
            let listed = client.member_list(pb::MemberListRequest { linearizable: false }).await?;
            let is_added = listed.members.iter().any(|it| it.peer_ur_ls == request.peer_ur_ls);
            if is_added { Ok(()) } else { Err(error.into()) }
        })
        .await?;
        // A new member compares its flags with the list of any other.
        for other in self.others(n).into_iter().filter(|_| is_learner) {
            self.member_list(other).await?;
        }

        self.update_initial_urls();
        self.nodes[n].membership = Membership::Joining;
        self.nodes[n].flags = vec!["--initial-cluster-state=existing".to_owned()];
        self.start(n)
    }

    /// Adds a node as a learner, promotes it, and waits until it serves.
    pub(super) async fn join(&mut self, n: usize) -> anyhow::Result<()> {
        self.add(n, true).await?;
        self.until("member promote", async |operator| {
            let pb::Member { id, is_learner, .. } =
                operator.listed(n).await?.context("not listed")?;
            if is_learner {
                operator.client_beside(n)?.member_promote(pb::MemberPromoteRequest { id }).await?;
            }
            Ok(())
        })
        .await?;
        self.until_it_serves(n).await?;
        self.nodes[n].membership = Membership::Voter;
        Ok(())
    }

    /// Takes a member for intact again.
    pub(super) fn forget_harm(&mut self, n: usize) {
        let node = &mut self.nodes[n];
        node.data = Data::Intact;
        node.missing = None;
        self.clients.set_restored_from(n, None);
    }

    /// Stops clients and members. What was written after the last backup may be lost from here on.
    pub(super) async fn give_up_cluster(&mut self) -> anyhow::Result<()> {
        self.load.shutdown().await;
        self.supervise()?;
        for clients in [Some(self.clients.clone()), self.resident_tenant()].into_iter().flatten() {
            clients.forget_leaders();
        }

        for n in self.members() {
            self.nodes[n].stop(Stop::Kill).await?;
            self.clients.set_restored_from(n, Some(0));
        }
        Ok(())
    }

    /// Lets the clients go on from the state that the members have now, which is not older than the backup.
    pub(super) async fn begin_history(&mut self) -> anyhow::Result<()> {
        let (n, sources) = (self.members()[0], self.backup.oldest..=i64::MAX);
        for clients in [Some(self.clients.clone()), self.resident_tenant()].into_iter().flatten() {
            let read = async |_: &mut Operator| clients.read_copy(n, &sources).await;
            let (revision, head) = self.until("the restored keys", read).await?;
            self.note(format!("clients go on from write {head} at revision {revision}"));
            clients.state().ledger.rewind(revision, head);
        }

        self.members().into_iter().for_each(|n| self.forget_harm(n));
        self.restart_load();
        Ok(())
    }

    /// Recovers from the loss of the quorum. The survivor must have what it had at the last check.
    async fn force_new_cluster(&mut self, survivor: usize) -> anyhow::Result<()> {
        self.note(format!("member {survivor} is started with --force-new-cluster"));
        self.give_up_cluster().await?;
        self.history += 1;
        let others = self.others(survivor);
        others.iter().for_each(|n| self.nodes[*n].membership = Membership::Removed);
        self.nodes[survivor].flags = vec!["--force-new-cluster".to_owned()];
        self.start(survivor)?;
        let served = self.until_it_serves(survivor).await;
        let revision = served.map_err(|error| Property::LastCopy.broken_by(error))?;
        if revision < self.backup.oldest {
            let error = anyhow!("it has revision {revision}, and had {}", self.backup.oldest);
            return Err(Property::LastCopy.broken_by(error));
        }
        self.nodes[survivor].stop(Stop::Terminate).await?;
        self.nodes[survivor].flags.clear();
        self.start(survivor)?;
        self.begin_history().await?;
        for n in others {
            self.join(n).await?;
        }
        Ok(())
    }

    /// If a single member has refused to start since a file went missing, puts that back. Then nothing
    /// may be lost.
    async fn put_missing_file_back(&mut self) -> anyhow::Result<bool> {
        let [n] = self.members()[..] else { return Ok(false) };
        let node = &mut self.nodes[n];
        let Some(missing) = node.missing.take() else { return Ok(false) };
        let has_disk_failed = node.had_disk_fault || node.may_lack_room;
        if node.exits == 0 || has_disk_failed || self.clients.answers(n) > missing.answers {
            return Ok(false);
        }
        node.stop(Stop::Kill).await?;
        let moved = std::fs::rename(node.beside("missing"), &missing.path);
        let moved = moved.context("the place of the missing file is gone");
        moved.map_err(|error| Property::LastCopy.broken_by(error))?;
        self.note("the missing file is put back");
        self.start(n)?;
        self.until_it_serves(n).await.map_err(|error| Property::LastCopy.broken_by(error))?;
        self.forget_harm(n);
        Ok(true)
    }

    /// Restores the last backup on all members. They must have exactly the state that was asked for.
    pub(super) async fn restore_all(&mut self, source: Source) -> anyhow::Result<()> {
        self.note("all members are restored");
        self.give_up_cluster().await?;
        let source = self.restore(&self.members(), source).await?;

        self.start_restored(self.backup.revisions(source)).await?;
        if source != Source::Snapshot {
            let seen = self.clients.newest();
            let revision =
                self.status(self.members()[0]).await?.header.unwrap_or_default().revision;
            ensure!(
                revision > seen,
                "the restore is at revision {revision}, but clients saw {seen}"
            );
        }
        self.begin_history().await
    }

    /// Starts all members together. They must agree on the state of one of the expected revisions.
    pub(super) async fn start_restored(
        &mut self,
        expected: RangeInclusive<i64>,
    ) -> anyhow::Result<()> {
        let members = self.members();
        self.history += 1;
        for n in &members {
            self.nodes[*n].data = Data::Intact;
            self.start(*n)?;
        }

        for n in members {
            let read = async |it: &mut Operator| it.clients.read_copy(n, &expected).await;
            let (revision, _) =
                self.until("the restored keys", read).await.context(Property::RightRestore)?;
            // Leases expire, so the revision may have moved on.
            ensure!(revision >= *expected.start(), "member {n} is at revision {revision}");
        }
        self.check_hashes(None).await.map(drop)
    }

    pub(super) async fn status(&mut self, n: usize) -> anyhow::Result<pb::StatusResponse> {
        let ask =
            async |it: &mut Operator| Ok(it.clients.of(n).status(pb::StatusRequest {}).await?);
        self.until(&format!("the status of member {n}"), ask).await
    }

    pub(super) async fn id(&self, n: usize) -> anyhow::Result<u64> {
        let status = self.clients.of(n).status(pb::StatusRequest {}).await?;
        Ok(status.header.context("no header")?.member_id)
    }

    /// Asks the leader to hand over to a member. That may fail.
    pub(super) async fn move_leader(&self, n: usize) -> anyhow::Result<()> {
        let leader = self.leader().await.context("there is no leader")?;
        let request = pb::MoveLeaderRequest { target_id: self.id(n).await? };
        self.clients.of(leader).move_leader(request).await?;
        Ok(())
    }

    pub(super) async fn change_peer_url(&mut self, n: usize) -> anyhow::Result<()> {
        let url = self.new_peer_url(n)?;
        let id = self.until("its id", async |operator| operator.id(n).await).await?;
        let asked = self.others(n).first().copied().unwrap_or(n);
        let request = pb::MemberUpdateRequest { id, peer_ur_ls: vec![url.clone()] };
        self.until("member update", async |operator| {
            let client = operator.clients.of(asked);
            if !list(&client).await?.iter().any(|it| it.peer_ur_ls == request.peer_ur_ls) {
                client.member_update(request.clone()).await?;
            }
            Ok(())
        })
        .await?;
        self.nodes[n].stop(Stop::Terminate).await?;
        self.nodes[n].peer_url = url;
        self.start(n)
    }

    /// Goes back to etcd in place, and converts its directory again. The conversion is killed once.
    pub(super) async fn visit_etcd(&mut self, n: usize, life: Duration) -> anyhow::Result<()> {
        let etcd = self.setup.etcd.clone().context("there is no etcd")?;
        if self.has_skipped_revisions {
            // etcd cannot keep staged or previous states.
            self.expect_success(&["ctl", "cluster", "drop", "all", "--yes"]).await?;
        }
        self.reopen_for(&etcd).await?;
        self.nodes[n].stop(Stop::Terminate).await?;
        self.export_in_place(n).await?;
        let drystone = std::mem::replace(&mut self.nodes[n].program, etcd);
        self.start(n)?;
        self.until_it_serves(n).await?;
        self.until_writes_go_on().await?;
        self.nodes[n].stop(Stop::Terminate).await?;
        self.nodes[n].program = drystone;
        self.start(n)?;
        self.wait(life).await?;
        self.nodes[n].stop(Stop::Kill).await?;
        self.start(n)?;
        self.until_it_serves(n).await?;
        self.expect_success(&["ctl", "migrate", "finish"]).await.map(drop)
    }

    pub(super) async fn reopen_for(&mut self, etcd: &Program) -> anyhow::Result<()> {
        let minor = etcd.version().split('.').take(2).collect::<Vec<_>>().join(".");
        self.expect_success(&["ctl", "migrate", "reopen", "--to", &minor]).await.map(drop)
    }

    /// Converts the directory of a stopped member for etcd.
    pub(super) async fn export_in_place(&self, n: usize) -> anyhow::Result<()> {
        let paths = [self.nodes[n].data_dir(), self.nodes[n].beside("exported")];
        let [from, to] = paths.each_ref().map(|path| path.display().to_string());
        self.command(&["utl", "export", "--data-dir", &from, "--to-data-dir", &to]).await?;
        files::replace(&paths[1], &paths[0])
    }
}

async fn list(client: &Client) -> anyhow::Result<Vec<pb::Member>> {
    Ok(client.member_list(pb::MemberListRequest { linearizable: true }).await?.members)
}
