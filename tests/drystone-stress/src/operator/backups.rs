//! Snapshots, restores and drills, with the program's own commands.

use super::cluster::{Backup, Operator};
use super::files;
use super::node::{Node, WAIT_MAX};
use super::plan::Source;
use super::security::CTL_FILES;
use crate::tools;
use anyhow::Context as _;
use drystone_cluster::Stop;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};
use tokio::process::Command;

impl Operator {
    /// The program with these arguments. For etcd, `ctl` and `utl` are programs beside it. By default, `ctl`
    /// gets the endpoints of all members, including those that are down.
    pub(super) fn command_line(&self, args: &[&str]) -> anyhow::Result<Command> {
        let program = std::path::absolute(self.setup.program.path())?;
        let (program, rest) = match args {
            [tool, rest @ ..] if self.setup.is_baseline => {
                (program.with_file_name(format!("etcd{tool}")), rest)
            }
            _ => (program, args),
        };

        // A member's local socket is in its network namespace.
        let host = (0..self.nodes.len()).find(|n| args.contains(&&*self.data_dir_flag(*n)));
        let enter = host.zip(self.network().ok()).map(|(n, network)| network.launcher(n));
        let mut command = Command::new("env");
        command.args(enter.unwrap_or_default()).arg(program).args(rest);
        if args[0] == "ctl" {
            command.args(["--dial-timeout=5s", "--command-timeout=15s"]);
            command.args(self.certificates.flags(CTL_FILES));
            if !args.contains(&"--endpoints") {
                command.args(["--endpoints", &self.endpoints(&self.members()).join(",")]);
            }
        }
        Ok(command)
    }

    /// Runs a command once, and returns what it printed.
    pub(super) async fn command(&self, args: &[&str]) -> anyhow::Result<String> {
        let mut command = self.command_line(args)?;
        let done = tokio::time::timeout(WAIT_MAX, tools::finish(&mut command)).await;
        done.with_context(|| format!("{args:?} does not end"))?
    }

    /// Saves a snapshot. Every member must have applied revision `oldest`.
    pub(super) async fn back_up(&mut self, oldest: i64) -> anyhow::Result<()> {
        let file = self.path("snapshot.db");
        let endpoint = self.endpoints(&self.members()).remove(0);
        self.expect_success(&["ctl", "snapshot", "save", &file, "--endpoints", &endpoint]).await?;
        if self.setup.load.saves_snapshots {
            let saved = self.clients.check_snapshot("snapshots", std::fs::read(&file)?, oldest)?;
            let n = self.members()[0];
            let compare = async |it: &mut Operator| it.clients.compare_snapshot(n, &saved).await;
            self.until("the keys of the snapshot", compare).await?;

            // The archive may have begun later, or been the victim of a mistake. A wrong state is noted.
            let _ = self.check_archive(self.backup.oldest).await;
        }
        let time = UNIX_EPOCH.elapsed()?;
        let index = self.status(self.members()[0]).await?.raft_applied_index;
        self.until_writes_go_on().await?;
        self.backup = Backup { oldest, newest: self.clients.newest(), time, index };
        Ok(())
    }

    /// Exports a revision from the continuous backup, if there is one.
    pub(super) async fn check_archive(&self, at: i64) -> anyhow::Result<()> {
        let (url, file, key) = (self.archive_url(), self.path("export.db"), self.path("key"));
        let revision = format!("--to-revision={at}");
        let mut args = vec!["utl", "backup", "export", &url, &file, &revision];
        if self.setup.options.has_key {
            args.extend(["--key-file", &key]);
        }

        if self.setup.options.has_archive {
            self.command(&args).await?;
            let bytes = std::fs::read(&file)?;
            std::fs::remove_file(file)?;
            self.clients.check_snapshot("backups", bytes, at)?;
        }
        Ok(())
    }

    /// Writes the `--initial` flags of all members anew, with the URLs that they have now.
    pub(super) fn update_initial_urls(&mut self) {
        for node in &mut self.nodes {
            node.initial_peer_url.clone_from(&node.peer_url);
        }
    }

    /// Restores the last backup for one member, with more flags.
    pub(super) async fn restore_into(
        &self,
        n: usize,
        source: Source,
        to: &Path,
        more: &[&str],
    ) -> anyhow::Result<()> {
        let file = self.path("snapshot.db");
        let archive = self.archive_url();
        let revision = format!("--to-revision={}", self.backup.oldest);
        let time = format!("--to-time={}", self.backup.unix_time());
        let mut args = match source {
            Source::Snapshot => vec!["utl", "snapshot", "restore", &file],
            Source::ArchiveByRevision => vec!["utl", "backup", "restore", &archive, &revision],
            Source::ArchiveByTime => vec!["utl", "backup", "restore", &archive, &time],
        };
        let key = self.path("key");
        if source != Source::Snapshot && self.setup.options.has_key {
            args.extend(["--key-file", &key]);
        }
        let node = &self.nodes[n];
        let initial = self.initial_cluster();
        args.extend(["--name", node.process.name(), "--initial-cluster", &initial]);
        args.extend(["--initial-advertise-peer-urls", &node.initial_peer_url]);
        args.extend(["--data-dir", tools::path_arg(to)?]);
        files::remove(to)?;
        self.command(&[&args, more].concat()).await.map(drop)
    }

    /// Stops members, and gives them restored directories; what they were restored from. If the
    /// archive refuses, that is the snapshot.
    pub(super) async fn restore(
        &mut self,
        members: &[usize],
        source: Source,
    ) -> anyhow::Result<Source> {
        self.update_initial_urls();
        for n in members {
            self.nodes[*n].stop(Stop::Kill).await?;
            self.nodes[*n].drain()?;
        }
        let mut source = if self.setup.options.has_archive { source } else { Source::Snapshot };
        while let Err(refusal) = self.restore_each(members, source).await {
            if source == Source::Snapshot {
                return Err(refusal);
            }
            let refusal = refusal.to_string();
            let reason = refusal.split_once(" fails: ").map_or(&*refusal, |(_, reason)| reason);
            self.note(format!("the snapshot is used, as the archive refuses: {reason}"));
            source = Source::Snapshot;
        }
        self.has_skipped_revisions |= source != Source::Snapshot;
        Ok(source)
    }

    async fn restore_each(&self, members: &[usize], source: Source) -> anyhow::Result<()> {
        for n in members {
            self.restore_into(*n, source, &self.nodes[*n].data_dir(), &[]).await?;
        }
        Ok(())
    }

    /// Runs a cluster from the last snapshot beside the real one, with its id and its archive.
    pub(super) async fn drill(&mut self, time: Duration) -> anyhow::Result<()> {
        let dir = self.dir.join("drill");
        let mut drill = Node::new(&self.setup.program, 0, self.host(self.nodes.len()), &dir)?;
        self.restore_into(0, Source::Snapshot, &drill.data_dir(), &[]).await?;
        let common = self.common_flags();
        let mut flags: Vec<&str> = common.iter().map(String::as_str).collect();
        flags.extend(["--force-new-cluster", "--backup-base-interval=2s", "--backup-retention=2s"]);
        drill.process.set_flags(&flags);
        drill.process.expect_cluster(&drill.process.entry());
        drill.process.spawn()?;
        self.wait(time).await?;
        if drill.process.reap().is_some() {
            self.note(format!("the drill has exited: {}", drill.last_line()));
        }
        drill.stop(Stop::Kill).await
    }
}
