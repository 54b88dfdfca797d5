//! `cluster restore`, `rollback` and `drop`, while clients keep writing.
//!
//! Before each run, the judge is told which state may come back. Afterward the cluster says what has
//! happened, and that is compared with what was asked for and with what the clients saw.

use super::command_line::{CommandLine, RESTORE_USERS};
use crate::operator::clients::{Clients, Streams};
use crate::operator::cluster::{Backup, Operator};
use crate::operator::plan::{Dropped, Overlap, Source};
use crate::operator::{files, patience};
use anyhow::{Context as _, ensure};
use drystone_api::adminpb::admin_client::AdminClient;
use drystone_api::adminpb::restore_step::Action;
use drystone_api::adminpb::{DescribeRestoresRequest, Empty, RestoreStep, Restores, Switched};
use drystone_api::etcdserverpb as pb;
use drystone_client::raw::Watch;
use drystone_client::{Client, WatchOptions};
use drystone_judge::promises::{Accounts, Census, Promise};
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Lets the archive reach the moment of the last backup.
const ARCHIVE_DELAY: Duration = Duration::from_secs(3);
/// Lets a member propose the last request of a command that has died.
const REQUEST_DELAY: Duration = Duration::from_secs(1);
/// The cluster refuses a restore while it keeps so many previous states.
const KEPT_MAX: usize = 8;
/// A command whose dry run passes may still meet an election, but not so often in a row.
const FAILURES_MAX: u32 = 5;

/// One restore or rollback, over all runs of its command.
struct Attempt {
    line: CommandLine,
    /// It must bring back the state of one of these revisions.
    sources: RangeInclusive<i64>,
    /// What its last dry run has printed.
    plan: String,
    has_switched: bool,
    /// A run has reported the switch. From then on, the same restore would count as a new one.
    is_complete: bool,
}

impl Operator {
    pub(super) async fn restores(&mut self) -> anyhow::Result<Restores> {
        let n = self.started()[0];
        self.until("the state of restores", async |it| describe(&it.clients.of(n)).await).await
    }

    /// Draws the flags, and rehearses the command.
    async fn attempt(
        &mut self,
        verb: &str,
        more: &[String],
        sources: RangeInclusive<i64>,
    ) -> anyhow::Result<Attempt> {
        let mut line = self.draw(&["ctl", "cluster", verb, "--yes"]).await?;
        line.extend(more);
        let plan = self.rehearse(&mut line).await?;
        Ok(Attempt { line, sources, plan, has_switched: false, is_complete: false })
    }

    /// The archive may lack the moment of the backup. If an offline restore finds it, an online one must too.
    async fn usable_source(&mut self, source: Source) -> anyhow::Result<Source> {
        if source == Source::Snapshot || !self.setup.options.has_archive {
            return Ok(Source::Snapshot);
        }

        self.wait(ARCHIVE_DELAY).await?;
        let dir = self.dir.join("trial");
        if let Err(refusal) = self.restore_into(0, source, &dir, &[]).await {
            self.note(format!("the snapshot is used, as the archive refuses: {refusal}"));
            return Ok(Source::Snapshot);
        }
        files::remove(&dir).map(|()| source)
    }

    pub(super) async fn restore_online(&mut self, source: Source) -> anyhow::Result<()> {
        let flag = match self.usable_source(source).await? {
            Source::Snapshot => return self.restore_snapshot("snapshot.db", self.backup).await,
            Source::ArchiveByTime if self.coin() => "--to-index",
            _ if self.coin() => "--to",
            Source::ArchiveByRevision => "--to-revision",
            Source::ArchiveByTime => "--to-time",
        };
        self.restore_archive(source, flag).await
    }

    pub(super) async fn restore_archive(
        &mut self,
        source: Source,
        flag: &str,
    ) -> anyhow::Result<()> {
        let backup = self.backup;
        let point = match source {
            _ if flag == "--to-index" => backup.index.to_string(),
            Source::ArchiveByRevision => backup.oldest.to_string(),
            _ => backup.unix_time(),
        };

        let args =
            [vec![self.archive_url(), format!("{flag}={point}")], self.archive_flags().await?];
        let attempt = self.attempt("restore", &args.concat(), backup.revisions(source)).await?;
        self.complete(attempt).await.map(drop)
    }

    pub(super) async fn restore_first(&mut self) -> anyhow::Result<()> {
        self.restore_snapshot("first.db", self.first_backup).await
    }

    async fn restore_snapshot(&mut self, file: &str, backup: Backup) -> anyhow::Result<()> {
        let sources = backup.revisions(Source::Snapshot);
        let attempt = self.attempt("restore", &[self.path(file)], sources).await?;
        self.complete(attempt).await.map(drop)
    }

    pub(super) async fn abandon_restore(&mut self) -> anyhow::Result<()> {
        let (args, sources) = ([self.path("snapshot.db")], self.backup.revisions(Source::Snapshot));
        let mut attempt = self.attempt("restore", &args, sources).await?;
        self.run_attempt(&mut attempt).await?;
        if attempt.has_switched {
            self.complete(attempt).await?;
        }
        Ok(())
    }

    /// Undoes the last restore. After a rollback, goes to the oldest state that is kept.
    pub(super) async fn roll_back_online(&mut self) -> anyhow::Result<()> {
        let state = self.restores().await?;
        let (last, oldest) =
            state.last.as_ref().zip(state.kept.first()).context("no state is kept")?;
        let is_default = last.source.is_some() && kept(&state).contains(&last.kept_revision);
        let target = if is_default { last.kept_revision } else { oldest.revision };
        let args = if is_default { Vec::new() } else { vec![target.to_string()] };

        let attempt = self.attempt("rollback", &args, target..=target).await?;
        let mut attempt = self.complete(attempt).await?;

        // Repeating a rollback must not undo it.
        self.run_attempt(&mut attempt).await
    }

    /// Runs the command until it has reported its switch.
    async fn complete(&mut self, mut attempt: Attempt) -> anyhow::Result<Attempt> {
        let mut runs = 0..=FAILURES_MAX;
        while !attempt.is_complete {
            let text = || format!("it keeps failing, although its dry run says: {}", attempt.plan);
            runs.next().ok_or_else(|| Promise::HonestCommands.violation(text()))?;
            self.run_attempt(&mut attempt).await?;

            if !attempt.has_switched {
                attempt.plan = self.rehearse(&mut attempt.line).await?;
            }
        }

        self.end_tightness()?;
        if self.restores().await?.kept.len() == KEPT_MAX {
            self.drop_states(Dropped::Oldest).await?;
        }
        Ok(attempt)
    }

    /// Runs the command once, and checks what it has done.
    async fn run_attempt(&mut self, attempt: &mut Attempt) -> anyhow::Result<()> {
        let before = self.restores().await?;
        let accounts = self.census().await?;
        let watch = self.open_idle_watch().await?;

        self.clients.announce(attempt.sources.clone());
        let keyspaces =
            [Some((self.clients.clone(), true)), self.announce_to_tenant(&attempt.sources)];
        let mut streams = Vec::new();
        for (clients, _) in keyspaces.iter().flatten() {
            streams.push(self.open_streams(clients, self.number).await?);
        }

        self.has_skipped_revisions = true;
        let overlap = self.overlap;
        let outcome = self.execute(&attempt.line.args()).await?;
        if attempt.has_switched && outcome.stderr.contains("an interrupted run already restored") {
            // Otherwise the next restore of this source would ask for confirmation.
            let (n, id) = (self.started()[0], before.last.as_ref().map_or(0, |last| last.id));
            self.until("the acknowledgement", async |it| acknowledge(&it.clients.of(n), id).await)
                .await?;
        }
        let after = self.settled_restores().await?;

        self.until_tenant_is_served().await?;

        let mut expected = kept(&before);
        let mut switches = 0;
        let previous = before.last.as_ref().map(|last| last.id);
        if let Some(last) = after.last.as_ref().filter(|last| Some(last.id) != previous) {
            ensure!(!attempt.has_switched, "a rerun has switched the cluster again");
            attempt.has_switched = true;
            self.check_switch(last, &attempt.sources).await?;
            self.check_accounts(accounts, attempt, last).await?;
            expect_compaction(watch).await?;
            for streams in streams {
                self.check_streams(streams).await?;
            }

            expected.retain(|state| *state != last.rolled_back_to);
            // The slower of two simultaneous restores may begin after the other has finished.
            let is_doubled = overlap == Some(Overlap::Twice)
                && last.source.is_some()
                && after.kept.len() == expected.len() + 2;
            expected.extend(is_doubled.then(|| after.kept[expected.len()].revision));
            expected.push(last.kept_revision);
            switches = 1 + usize::from(is_doubled);
        }
        for (clients, is_certain) in keyspaces.into_iter().flatten() {
            clients.conclude(if is_certain { switches } else { 0 }..=switches)?;
        }

        ensure!(kept(&after) == expected, "expected the states {expected:?} in {after:?}");
        ensure!(attempt.has_switched || !outcome.status.success(), "no switch after {outcome}");
        attempt.is_complete =
            attempt.has_switched && after.last.is_some_and(|last| last.is_acknowledged);
        Ok(())
    }

    /// A write through each member follows whatever that member has proposed for the command.
    async fn settled_restores(&mut self) -> anyhow::Result<Restores> {
        self.wait(REQUEST_DELAY).await?;
        self.write_through_all().await?;
        self.restores().await
    }

    async fn check_switch(
        &mut self,
        last: &Switched,
        sources: &RangeInclusive<i64>,
    ) -> anyhow::Result<()> {
        let source = last.source.as_ref().map_or(last.rolled_back_to, |source| source.revision);
        let revision = last.revision;
        self.note(format!(
            "revision {revision} follows {}, with the state of {source}",
            last.kept_revision
        ));
        ensure!(sources.contains(&source), "revision {source} is back, instead of {sources:?}");

        for n in self.members() {
            let read = async |it: &mut Operator| it.clients.read_switch(n, revision, source).await;
            self.until("the restored keys", read).await?;
        }
        Ok(())
    }

    async fn check_accounts(
        &mut self,
        before: Census,
        attempt: &Attempt,
        switch: &Switched,
    ) -> anyhow::Result<()> {
        let after = self.census().await?;
        let accounts =
            if attempt.line.has(RESTORE_USERS) { Accounts::Restored } else { Accounts::Kept };
        self.has_restored_users |= accounts == Accounts::Restored;

        // The run's verdict will have the violations.
        let _ = self.clients.judge("tenant censuses", |_| before.check_tenants(&after));
        let _ = self.clients.judge("user censuses", |_| before.check_access(&after, accounts));
        let _ = self.clients.judge("plans", |_| before.check_plan(&after, accounts, &attempt.plan));
        if let Some(earlier) = self.kept_accounts.remove(&switch.rolled_back_to)
            && !attempt.line.chooses_accounts()
        {
            let _ = self.clients.judge("rollbacks", |_| before.check_unasked_rollback(&earlier));
        }

        self.kept_accounts.insert(switch.kept_revision, before);
        Ok(())
    }

    pub(super) async fn open_streams(
        &mut self,
        clients: &Clients,
        cluster: usize,
    ) -> anyhow::Result<Streams> {
        self.until("watch streams", async |_| clients.open_streams(cluster).await).await
    }

    pub(super) async fn check_streams(&mut self, mut streams: Streams) -> anyhow::Result<()> {
        self.until("a write for the watch streams", async |_| streams.check().await).await
    }

    /// Watches a key that nobody writes. Such a watcher is up to date, so a plain compaction would miss it.
    async fn open_idle_watch(&self) -> anyhow::Result<Watch> {
        let request = pb::WatchCreateRequest {
            key: "idle".into(),
            start_revision: self.clients.newest(),
            ..Default::default()
        };
        let options = WatchOptions { created_notify: true, ..WatchOptions::default() };
        let mut watch = Client::new(self.clients.config(&self.members()))?.watch(request, options);
        let created =
            timeout(patience::current(), watch.next()).await.context("cannot watch")??;
        ensure!(created.is_some_and(|it| !it.canceled), "a new watch was canceled");
        Ok(watch)
    }

    pub(super) async fn drop_states(&mut self, dropped: Dropped) -> anyhow::Result<()> {
        let mut expected = self.restores().await?;
        let gone = match dropped {
            Dropped::Staged => 0,
            Dropped::Oldest => 1,
            Dropped::All => expected.kept.len(),
        };
        let oldest = expected.kept.first().context("no state is kept")?.revision.to_string();
        let argument = match dropped {
            Dropped::Staged => "staged",
            Dropped::Oldest => oldest.as_str(),
            Dropped::All => "all",
        };
        expected.kept.drain(..gone);
        if dropped != Dropped::Oldest {
            expected.staged = None;
        }

        let mut line = self.draw(&["ctl", "cluster", "drop", argument, "--yes"]).await?;
        self.rehearse(&mut line).await?;
        self.accomplish(&line.args(), Some("has no previous state")).await?;
        let after = self.settled_restores().await?;
        ensure!(after == expected, "the drop has left {after:?}, instead of {expected:?}");

        if gone > 0 {
            self.expect_refusal(
                &["ctl", "cluster", "rollback", &oldest, "--yes"],
                "has no previous state",
            )
            .await?;
        }
        Ok(())
    }
}

async fn describe(client: &Client) -> anyhow::Result<Restores> {
    let description = client
        .read_with("admin", DescribeRestoresRequest::default(), |to, request| async {
            AdminClient::new(to).describe_restores(request).await
        })
        .await?;
    Ok(description.restores.unwrap_or_default())
}

async fn acknowledge(client: &Client, id: u64) -> anyhow::Result<Restores> {
    let step = RestoreStep { id, action: Some(Action::Acknowledge(Empty {})) };
    let attempt = |to, step| async { AdminClient::new(to).advance_restore(step).await };
    Ok(client.read_with("admin", step, attempt).await?)
}

fn kept(state: &Restores) -> Vec<i64> {
    state.kept.iter().map(|kept| kept.revision).collect()
}

async fn expect_compaction(mut watch: Watch) -> anyhow::Result<()> {
    let until = Instant::now() + patience::current();
    loop {
        let response = tokio::time::timeout_at(until, watch.next()).await;
        let response = response.context("a watcher was not told to list again")??;
        if response.context("a watch ended without a compaction")?.compact_revision > 0 {
            return Ok(());
        }
    }
}
