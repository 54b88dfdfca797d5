//! Commands that must change nothing: status checks, dry runs, and whatever has to be refused.

use crate::operator::cluster::Operator;
use crate::operator::files;
use crate::operator::node::Node;
use crate::operator::plan::Who;
use crate::operator::property::Property;
use anyhow::{Context as _, anyhow, ensure};
use drystone_api::adminpb::Restores;
use drystone_api::etcdserverpb as pb;
use drystone_cluster::Stop;
use std::time::Duration;

/// For how long `member can-stop --wait` is watched while it must keep waiting.
const WAITING_TIME: Duration = Duration::from_secs(4);

/// What commands can change besides keys and revisions, which the ledger checks.
pub(super) type Metadata = (Vec<pb::Member>, Restores);

impl Operator {
    pub(super) async fn metadata(&mut self) -> anyhow::Result<Metadata> {
        Ok((self.member_list(self.started()[0]).await?, self.restores().await?))
    }

    pub(super) async fn expect_metadata(
        &mut self,
        before: &Metadata,
        args: &[&str],
    ) -> anyhow::Result<()> {
        let after = self.metadata().await?;
        if after != *before {
            let error = anyhow!("`{}` changed {before:?} to {after:?}", args.join(" "));
            return Err(Property::Guards.broken_by(error));
        }
        Ok(())
    }

    /// `cluster status` may report a worse state for a while, but never a better one.
    pub(super) async fn expect_status(&mut self, code: i32) -> anyhow::Result<()> {
        let args = ["ctl", "cluster", "status"];
        let outcome = self.invoke_until(&args, |it| it.status.code() <= Some(code)).await?;
        ensure!(outcome.status.code() == Some(code), "expected exit code {code} from {outcome}");
        Ok(())
    }

    /// The error must contain `reason`, so that a timeout does not pass for a refusal.
    pub(super) async fn expect_refusal(
        &mut self,
        args: &[&str],
        reason: &str,
    ) -> anyhow::Result<()> {
        let before = self.metadata().await?;
        let outcome =
            self.invoke_until(args, |it| it.status.success() || it.stderr.contains(reason)).await;
        let outcome = outcome.with_context(|| format!("expected a refusal with {reason:?}"))?;
        if outcome.status.success() {
            return Err(Property::Guards.broken_by(anyhow!("not refused: {outcome}")));
        }
        self.expect_metadata(&before, args).await
    }

    pub(super) async fn risk_quorum(&mut self, who: Who) -> anyhow::Result<()> {
        let (down, needed) = self.split_around(self.find(who).await);
        self.kill_at_once(&down).await?;
        self.expect_status(1).await?;
        let spare = self.name(down[0]);
        self.expect_success(&["ctl", "member", "can-stop", &spare]).await?;

        let name = self.name(needed[0]);
        let data_dir = self.data_dir_flag(needed[0]);
        let reason = format!("{spare} is unreachable");
        self.expect_refusal(&["ctl", "member", "can-stop", &name], &reason).await?;
        self.expect_refusal(&["ctl", "member", "can-stop", &data_dir], &reason).await?;
        self.expect_refusal(&["ctl", "member", "replace", &name, "--yes"], &reason).await?;
        self.expect_refusal(&["utl", "recover", &data_dir, "--yes"], "has a quorum").await?;

        let mut waiting = self.launch(&["ctl", "member", "can-stop", &name, "--wait"])?;
        self.wait(WAITING_TIME).await?;
        let has_waited = waiting.is_running()?;
        down.into_iter().try_for_each(|n| self.start(n))?;
        let outcome = self.outcome(waiting).await?;
        ensure!(has_waited && outcome.status.success(), "no wait for {spare} in {outcome}");
        Ok(())
    }

    pub(super) async fn rolling_restart(&mut self) -> anyhow::Result<()> {
        for n in self.members() {
            let name = self.name(n);
            let args = ["ctl", "member", "can-stop", &name, "--wait"];
            if self.members().len() == 1 {
                return self.expect_refusal(&args, "cannot stop").await;
            }

            self.expect_success(&args).await?;
            self.nodes[n].stop(Stop::Terminate).await?;
            self.until_writes_go_on().await.map_err(|error| Property::Guards.broken_by(error))?;
            self.start(n)?;
        }
        Ok(())
    }

    pub(super) async fn give_bad_input(&mut self, who: Who) -> anyhow::Result<()> {
        let n = self.find(who).await;
        self.restore_bad_sources(n).await?;
        for verb in ["rollback", "drop"] {
            self.expect_refusal(&["ctl", "cluster", verb, "1", "--yes"], "has no previous state")
                .await?;
        }

        self.expect_refusal(&["ctl", "member", "replace", "nobody", "--yes"], "no member").await?;
        let name = self.name(n);
        if let Some(other) = self.others(n).first().copied() {
            let taken = format!("--peer-urls={}", self.nodes[other].peer_url);
            let args = ["ctl", "member", "replace", &name, &taken, "--yes"];
            self.expect_refusal(&args, "already uses that URL").await?;
            self.expect_refusal(&args[..4], "nothing was changed").await?;
        } else {
            let args = ["ctl", "member", "replace", &name, "--yes"];
            self.expect_refusal(&args, "cannot replace").await?;
        }

        let data_dir = self.data_dir_flag(n);
        self.expect_refusal(&["utl", "recover", &data_dir, "--yes"], "has a quorum").await?;
        self.join_as_namesake(n).await
    }

    async fn restore_bad_sources(&mut self, n: usize) -> anyhow::Result<()> {
        let snapshot = self.path("snapshot.db");
        let mut bytes = std::fs::read(&snapshot)?;
        let middle = bytes.len() / 2;
        std::fs::write(self.path("empty.db"), "")?;
        std::fs::write(self.path("truncated.db"), &bytes[..middle])?;
        bytes[middle] ^= 1;
        std::fs::write(self.path("flipped.db"), &bytes)?;

        let unreadable = ["missing.db", "empty.db", "truncated.db", "flipped.db"];
        let mut cases = Vec::from(unreadable.map(|file| (vec![self.path(file)], "cannot read")));
        cases.push((vec![self.nodes[n].data_dir().display().to_string()], "data directory"));
        cases.push((vec![snapshot.clone(), "--to-time=1m".to_owned()], "continuous backup"));
        cases.push((vec![format!("file://{}", self.path("no-archive"))], "cannot read"));
        if self.setup.options.has_archive {
            let future = format!("--to-revision={}", self.clients.newest() + 1_000_000);
            let source = [vec![self.archive_url(), future], self.archive_flags().await?].concat();
            cases.push((source, "cannot read"));
        }
        if self.setup.options.has_archive && self.setup.options.has_key {
            let key = format!("--backup-key-file={}", self.path("other-key"));
            cases.push((vec![self.archive_url(), key], "cannot read"));
        }

        for (source, reason) in cases {
            let mut args = vec!["ctl", "cluster", "restore", "--yes"];
            args.extend(source.iter().map(String::as_str));
            self.expect_refusal(&args, reason).await?;
        }
        self.expect_refusal(&["ctl", "cluster", "restore", &snapshot], "nothing was changed").await
    }

    /// A server with the name of member `n` must neither join nor bootstrap a cluster of its own.
    async fn join_as_namesake(&mut self, n: usize) -> anyhow::Result<()> {
        let before = self.metadata().await?;
        let dir = self.dir.join("namesake");
        let flags = self.join_flags(&self.members());
        let flags = Vec::from_iter(flags.iter().map(String::as_str));
        let mut node = Node::new(&self.setup.program, n, self.host(self.nodes.len()), &dir)?;
        node.process.set_flags(&flags);
        node.process.expect_cluster(&node.process.entry());

        let is_refused = async |_: &mut Operator| {
            if !node.process.is_running() {
                node.process.spawn()?;
            }
            let has_failed = node.process.reap().is_some_and(|status| !status.success());
            let has_reason = node.process.log_tail().contains("already has a member");
            ensure!(has_failed && has_reason, "its last message is: {}", node.last_line());
            Ok(())
        };
        let refused = self.until("--join to refuse a name that is taken", is_refused).await;
        refused.map_err(|error| Property::Guards.broken_by(error))?;
        self.expect_metadata(&before, &flags).await?;
        files::remove(&dir)
    }
}
