//! `--join`, `member replace` and `utl recover`.

use crate::operator::cluster::Operator;
use crate::operator::files;
use crate::operator::node::Membership;
use crate::operator::plan::{Condition, Overlap, Recovery, Who};
use crate::operator::property::Property;
use crate::operator::security::JOIN_FILES;
use anyhow::{Context as _, anyhow, bail, ensure};
use drystone_cluster::Stop;
use drystone_judge::promises::Promise;
use std::time::Duration;

/// For how long survivors miss writes. The lock changes hands meanwhile.
const LAG: Duration = Duration::from_secs(4);

impl Operator {
    pub(super) fn join_flags(&self, members: &[usize]) -> Vec<String> {
        let join = format!("--join={}", self.endpoints(members).join(","));
        [vec![join], self.certificates.flags(JOIN_FILES)].concat()
    }

    /// The first member keeps the flags with which it started alone.
    pub(super) async fn grow(&mut self) -> anyhow::Result<()> {
        self.nodes[0].initial_cluster = Some(self.initial_cluster());
        for n in 1..self.nodes.len() {
            self.start_joining(n)?;
            self.until_it_votes(n).await?;
            self.forget_join_flag(n);
        }
        Ok(())
    }

    fn start_joining(&mut self, n: usize) -> anyhow::Result<()> {
        self.nodes[n].flags = self.join_flags(&self.others(n));
        self.nodes[n].initial_cluster = None;
        self.nodes[n].membership = Membership::Joining;
        self.start(n)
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

        self.start_joining(n)?;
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
    pub(in crate::operator) async fn until_it_votes(&mut self, n: usize) -> anyhow::Result<u64> {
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
    ) -> anyhow::Result<()> {
        let n = self.find(who).await;
        let old = self.until("its ID", async |it| it.id(n).await).await?;
        self.replace_by_command(n, old, condition).await
    }

    /// Replaces member `n`, whose ID is `old`. The cluster may have removed it already.
    async fn replace_by_command(
        &mut self,
        n: usize,
        old: u64,
        condition: Condition,
    ) -> anyhow::Result<()> {
        self.put_in_condition(n, condition).await?;
        let name = self.name(n);
        let old = format!("{old:x}");
        let url = format!("--peer-urls={}", self.nodes[n].peer_url);
        let mut args = vec!["ctl", "member", "replace", &name, "--yes", "--write-out=json"];
        if condition == Condition::Moved {
            args.push(&url);
        }
        // To the slower of two runs, the name might mean the new member already.
        if self.overlap == Some(Overlap::Twice) {
            args[3] = &old;
        }
        // A member that is down is started only after the command.
        if condition == Condition::Running && self.coin() {
            args.push("--wait");
        }
        let mut line = self.draw(&args).await?;
        self.rehearse(&mut line).await?;

        self.nodes[n].membership = Membership::Joining;
        self.nodes[n].exits = 0;
        let is_undisturbed = self.overlap.is_none();
        let first = self.execute(&line.args()).await?;
        if is_undisturbed && first.status.success() {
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
            self.nodes[n].sync()?;
        }
        if condition == Condition::Moved {
            self.nodes[n].peer_url = self.new_peer_url(n)?;
            self.nodes[n].flags = self.join_flags(&self.others(n));
            self.nodes[n].initial_cluster = None;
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
        how: Recovery,
    ) -> anyhow::Result<()> {
        let members = self.members();
        let mut ids = Vec::new();
        for n in members.iter().copied() {
            ids.push((n, self.until("its ID", async |it| it.id(n).await).await?));
        }
        let (survivors, lost) = self.split_around(self.find(who).await);
        let applied = self.until_it_serves(survivors[0]).await?;
        if how.survivors_lag {
            self.kill_at_once(&survivors).await?;
            self.until_writes_go_on().await?;
            self.wait(LAG).await?;
        }
        self.kill_at_once(&lost).await?;
        for n in survivors.iter().copied() {
            self.start(n)?;
            let args = ["ctl", "cluster", "status", &self.data_dir_flag(n), "--write-out=json"];
            self.invoke_until(&args, |it| it.stdout.contains("has_quorum")).await?;
        }
        self.expect_status(2).await?;

        let best = self.best_survivor(&survivors).await?;
        let candidates = if how.runs_everywhere { survivors } else { vec![best] };
        let best = self.recover_by_command(&candidates, applied).await?;
        self.end_tightness()?;
        for (n, old) in ids.into_iter().filter(|(n, _)| *n != best) {
            self.replace_by_command(n, old, condition).await?;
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

    /// Returns the recovered member. Some survivor has `applied` that revision, so it must not be lost.
    async fn recover_by_command(
        &mut self,
        candidates: &[usize],
        applied: i64,
    ) -> anyhow::Result<usize> {
        let keyspaces = [Some(self.clients.clone()), self.resident_tenant()];
        for clients in keyspaces.iter().flatten() {
            clients.announce(applied..=clients.newest().max(applied));
            clients.state().lock.announce_expiry();
            clients.forget_leaders();
        }

        self.has_skipped_revisions = true;
        let members = self.members();
        members.iter().for_each(|n| self.nodes[*n].membership = Membership::Removed);
        let recovered = if let [only] = *candidates {
            self.recover_on(only).await.map(|()| vec![only])?
        } else {
            let recover = async |it: &mut Operator| it.recover_on_each(candidates).await;
            self.until("`utl recover` to succeed", recover).await?
        };
        for n in recovered.iter().copied() {
            self.nodes[n].membership = Membership::Voter;
            self.write_through(n, 1).await?;
        }
        let [best] = recovered[..] else {
            bail!(
                Promise::OneHistory.violation(format!("members {recovered:?} each accept writes"))
            );
        };

        self.kill_at_once(&Vec::from_iter(members.into_iter().filter(|n| *n != best))).await?;
        self.until_it_serves(best).await?;
        self.until_tenant_is_served().await?;
        keyspaces.iter().flatten().try_for_each(|clients| clients.conclude(1..=1))?;

        let args = ["utl", "recover", &self.data_dir_flag(best), "--yes"];
        self.expect_refusal(&args, "has a quorum").await.map(|()| best)
    }

    async fn recover_on(&mut self, n: usize) -> anyhow::Result<()> {
        self.nodes[n].membership = Membership::Voter;
        match &mut self.overlap {
            Some(Overlap::Fault { who, .. }) => *who = Who::Member(n),
            Some(Overlap::Outage { cut, unplugged, .. }) => {
                (cut.0, *unplugged) = (Who::Member(n), Who::Member(n));
            }
            _ => {}
        }
        let line = self.draw(&["utl", "recover", &self.data_dir_flag(n), "--yes"]).await?;
        self.accomplish(&line.args(), Some("has a quorum")).await
    }

    /// Runs the command on these members at once, and returns those on which it succeeded.
    async fn recover_on_each(&mut self, members: &[usize]) -> anyhow::Result<Vec<usize>> {
        let launch = |n: &usize| self.launch(&["utl", "recover", &self.data_dir_flag(*n), "--yes"]);
        let mut recovered = Vec::new();
        for (n, running) in members.iter().zip(Vec::from_iter(members.iter().map(launch))) {
            let outcome = self.outcome(running?).await?;
            self.note(outcome.to_string());
            recovered.extend(outcome.status.success().then_some(*n));
        }
        ensure!(!recovered.is_empty(), "it fails on every member");
        Ok(recovered)
    }
}
