//! `--join`, `member replace` and `utl recover`.

use crate::operator::cluster::Operator;
use crate::operator::files;
use crate::operator::ledger::everything;
use crate::operator::node::{Membership, free_address};
use crate::operator::plan::{Condition, Kill, Who};
use crate::operator::property::Property;
use anyhow::{Context as _, anyhow, bail, ensure};
use drystone_cluster::Stop;
use std::time::Duration;

impl Operator {
    pub(super) fn join_flag(&self, members: &[usize]) -> String {
        format!("--join=http://{}", self.endpoints(members).join(",http://"))
    }

    pub(super) async fn join_by_flag(
        &mut self,
        who: Who,
        life: Option<Duration>,
    ) -> anyhow::Result<()> {
        let n = self.find(who).await;
        self.nodes[n].stop(Stop::Terminate).await?;
        self.remove(n).await?;
        files::remove(&self.nodes[n].data_dir())?;

        self.nodes[n].flags = vec![self.join_flag(&self.others(n))];
        self.nodes[n].membership = Membership::Joining;
        self.start(n)?;
        if let Some(life) = life {
            self.wait(life).await?;
            self.nodes[n].stop(Stop::Kill).await?;
            self.start(n)?;
        }
        let id = self.until_it_votes(n).await?;

        self.nodes[n].stop(Stop::Kill).await?;
        self.start(n)?;
        ensure!(
            self.until_it_votes(n).await? == id,
            "a restart with --join made member {n} join again"
        );
        self.forget_join_flag(n);
        Ok(())
    }

    /// Later steps may start etcd with this member's flags.
    fn forget_join_flag(&mut self, n: usize) {
        self.nodes[n].flags = vec!["--initial-cluster-state=existing".to_owned()];
    }

    /// Waits until a member has got itself promoted and serves. Returns its ID.
    async fn until_it_votes(&mut self, n: usize) -> anyhow::Result<u64> {
        let votes = async |it: &mut Operator| {
            let member = it.listed(n).await?.context("it is not listed")?;
            ensure!(!member.is_learner, "it is a learner");
            Ok(member.id)
        };
        let id = self.until(&format!("member {n} to become a voter"), votes).await?;
        self.until_it_serves(n).await?;
        self.nodes[n].membership = Membership::Voter;
        Ok(id)
    }

    pub(super) async fn replace_member(
        &mut self,
        who: Who,
        condition: Condition,
        kill: Option<Kill>,
    ) -> anyhow::Result<()> {
        let n = self.find(who).await;
        let old = self.until("its ID", async |it| it.id(n).await).await?;
        self.replace_by_command(n, old, condition, kill).await
    }

    /// Replaces member `n`, whose ID is `old`. The cluster may have removed it already.
    async fn replace_by_command(
        &mut self,
        n: usize,
        old: u64,
        condition: Condition,
        kill: Option<Kill>,
    ) -> anyhow::Result<()> {
        self.put_in_condition(n, condition).await?;
        let name = self.name(n);
        let old = format!("{old:x}");
        let url = format!("--peer-urls={}", self.nodes[n].peer_url);
        let mut args = vec!["ctl", "member", "replace", &name, "--yes", "--write-out=json"];
        if condition == Condition::Moved {
            args.push(&url);
        }
        self.dry_run(&args).await?;

        self.nodes[n].membership = Membership::Joining;
        self.nodes[n].exits = 0;
        let first = self.invoke(&args, kill).await?;
        if kill.is_none() && first.status.success() {
            ensure!(self.nodes[n].exits == 0, "member {n} exited instead of rejoining by itself");
        }

        // The replacement of a running member may be complete by now, and then the name means the new member.
        if condition == Condition::Running {
            args[3] = &old;
        }
        let again = self.expect_success(&args).await?;
        self.start(n)?;
        let new = format!("{:x}", self.until_it_votes(n).await?);
        ensure!(new != old, "member {n} still has its old ID after {again}");
        for outcome in [first, again].into_iter().filter(|it| it.status.success()) {
            ensure!(outcome.json()?["id"] == new.as_str(), "member {n} is {new} after {outcome}");
        }

        match condition {
            Condition::Running | Condition::Stopped => self.discard_replaced_data(n, &old)?,
            Condition::Emptied => {}
            Condition::Moved => self.forget_join_flag(n),
        }
        Ok(())
    }

    async fn put_in_condition(&mut self, n: usize, condition: Condition) -> anyhow::Result<()> {
        self.note(format!("member {n} is replaced: {condition:?}"));
        if condition != Condition::Running {
            self.nodes[n].stop(Stop::Kill).await?;
        }
        if matches!(condition, Condition::Emptied | Condition::Moved) {
            files::remove(&self.nodes[n].data_dir())?;
        }
        if condition == Condition::Moved {
            self.nodes[n].peer_url = self.peer_url(n, &free_address()?);
            self.nodes[n].flags = vec![self.join_flag(&self.others(n))];
            self.update_initial_urls();
        }
        Ok(())
    }

    /// The old store must have been kept. It is deleted here, so that later faults hit files in use.
    fn discard_replaced_data(&mut self, n: usize, old: &str) -> anyhow::Result<()> {
        let data_dir = self.nodes[n].data_dir();
        let store = data_dir.join(format!("member/replaced-{old}"));
        if !files::has_store(&store) {
            let error = anyhow!("{} lacks the old store of member {n}", store.display());
            return Err(Property::LastCopy.broken_by(error));
        }

        files::remove(&store)?;
        files::remove(&data_dir.join(format!("member/wal/replaced-{old}")))?;
        self.nodes[n].store_bytes = files::store_bytes(&data_dir);
        Ok(())
    }

    pub(super) async fn lose_quorum(
        &mut self,
        who: Who,
        condition: Condition,
    ) -> anyhow::Result<()> {
        let members = self.members();
        let mut ids = Vec::new();
        for n in members.iter().copied() {
            ids.push((n, self.until("its ID", async |it| it.id(n).await).await?));
        }
        let (survivors, lost) = self.split_around(self.find(who).await);
        let applied = self.until_it_serves(survivors[0]).await?;
        self.kill_at_once(&lost).await?;
        self.load.shutdown().await;
        self.expect_status(2).await?;

        let best = self.best_survivor(&survivors).await?;
        self.recover_by_command(best, applied).await?;
        for (n, old) in ids.into_iter().filter(|(n, _)| *n != best) {
            self.replace_by_command(n, old, condition, None).await?;
        }

        // A restart must not repeat the recovery. It also gives the new history its own archive.
        self.kill_at_once(&members).await?;
        self.history += 1;
        members.into_iter().try_for_each(|n| self.start(n))
    }

    /// The first survivor on which a dry run of `utl recover` does not point to another.
    async fn best_survivor(&mut self, survivors: &[usize]) -> anyhow::Result<usize> {
        for n in survivors.iter().copied() {
            let data_dir = self.data_dir_flag(n);
            let args = ["utl", "recover", &data_dir, "--yes", "--dry-run"];
            let plan = self
                .invoke_until(&args, |it| {
                    it.status.success() || it.stderr.contains("best survivor")
                })
                .await?;
            self.note(plan.to_string());

            let args = ["ctl", "cluster", "status", &data_dir, "--write-out=json"];
            let local = self.invoke_until(&args, |it| it.stdout.contains("has_quorum")).await?;
            let has_quorum = local.json()?["has_quorum"].as_bool();
            ensure!(
                has_quorum == Some(false) && local.status.code() == Some(2),
                "expected no quorum after a dry run, but got {local}"
            );
            if plan.status.success() {
                return Ok(n);
            }
        }
        bail!("each survivor names another as the best")
    }

    /// Some survivor has `applied` that revision, so it must not be lost.
    async fn recover_by_command(&mut self, best: usize, applied: i64) -> anyhow::Result<()> {
        let others = self.others(best);
        others.iter().for_each(|n| self.nodes[*n].membership = Membership::Removed);
        let data_dir = self.data_dir_flag(best);
        let args = ["utl", "recover", &data_dir, "--yes"];
        self.expect_success(&args).await?;
        self.kill_at_once(&others).await?;

        let read =
            async |it: &mut Operator| Ok(it.clients.of(best).range(everything(false)).await?);
        let state = self.until("the recovered keys", read).await?;
        let revision = state.header.unwrap_or_default().revision;
        self.clients.with_ledger(|ledger| ledger.recover(applied, revision, &state.kvs))?;
        self.has_skipped_revisions = true;
        self.until_it_serves(best).await?;
        self.begin_history(revision);
        self.expect_refusal(&args, "has a quorum").await
    }
}
